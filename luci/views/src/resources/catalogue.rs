//! The choice of a resource: the usual types, then the other types and the installed agents by subject.

use askama::Template;
use backend::app::resources::agents::AgentChoice;
use backend::language::{filters, plain_told};
use backend::url::part;

use super::kinds::{KindChoice, agent_matches, kind_choices, kind_matches, matches};

/// The usual types, and what each is for.
const USUAL: [(&str, &str); 4] = [
    ("ip", "The address that clients connect to"),
    ("fs", "A disk that moves with the service"),
    ("script", "A program with start, stop and status commands"),
    ("systemd", "Any program that systemd starts, on one node at a time"),
];

/// Each subject with the beginnings of the names of its types and agents. The last one takes all others.
const SUBJECTS: [(&str, &str); 8] = [
    (
        "Servers",
        "apache,asterisk,dhcpd,dovecot,edir,jboss,jira,kamailio,minio,named,nginx,openldap,postfix,pound,rabbitmq,\
        rsyslog,sapinstance,slapd,sphinx,squid,syslog,tomcat,varnish,was,xinetd,zabbix",
    ),
    ("Databases", "aseha,db2,galera,garbd,ids,mariadb,mysql,ora,pg,postgres,redis,sapdatabase,saphana,sybase"),
    (
        "Storage",
        "aoe,bind-mount,clusterfs,clvm,crypt,drbd,evms,filesystem,fs,icp,iscsi,linuxscsi,lvm,manageraid,mdraid,mpath,\
        netfs,nvmet,raid,scsi,serveraid,sfex,sg_,storage,vdo,zfs",
    ),
    ("File sharing", "ctdb,exportfs,nfs,proftpd,pure-ftpd,rsyncd,samba,smb,vsftpd"),
    ("Network", "conntrack,dns,ethmonitor,iface,ip,ldirectord,lvs,ovs,ping,portblock,probe,route,sendarp,vip"),
    ("Containers and guests", "compose,docker,lxc,lxd,machine,manageve,podman,rkt,virtualdomain,vmware,xen"),
    ("Clouds", "aliyun,aws,azure,gcp,ocivip,openstack"),
    ("Other resources", ""),
];

#[derive(Debug)]
pub struct CatalogueSection {
    pub title: &'static str,
    pub kinds: Vec<KindChoice>,
    pub agents: Vec<AgentChoice>,
}

#[derive(Debug, Template)]
#[template(path = "resources/catalogue.html")]
pub struct Catalogue {
    /// The search text.
    pub query: String,
    /// Those that have a match.
    pub subjects: Vec<CatalogueSection>,
    /// Shared resources that match: `kind:name` and label.
    pub shared: Vec<(String, String)>,
    /// The nodes have reported their agents.
    pub has_agents: bool,
    /// The address of the form, up to its last `?` or `&`. Empty: the choices are buttons of the surrounding form.
    pub link: String,
}

pub fn usual_kinds() -> Vec<(KindChoice, &'static str)> {
    let all = kind_choices();
    USUAL.iter().filter_map(|&(kind, line)| Some((all.iter().find(|it| it.kind == kind)?.clone(), line))).collect()
}

fn subject_of(name: &str) -> usize {
    let name = name.rsplit(':').next().unwrap_or(name).to_lowercase();
    SUBJECTS.iter().position(|(_, stems)| stems.split(',').any(|stem| name.starts_with(stem))).unwrap_or_default()
}

impl Catalogue {
    /// Without a search, the usual types are left out: the page offers them above.
    pub fn new(query: &str, agents: Vec<AgentChoice>, mut shared: Vec<(String, String)>) -> Self {
        let query = query.trim();
        let has_agents = !agents.is_empty();
        let mut subjects = SUBJECTS.map(|(title, _)| CatalogueSection { title, kinds: Vec::new(), agents: Vec::new() });
        let is_named = SUBJECTS.map(|(title, _)| plain_told(title).eq_ignore_ascii_case(query));
        for kind in kind_choices() {
            let at = subject_of(kind.kind);
            let is_usual = USUAL.iter().any(|(usual, _)| *usual == kind.kind);
            let is_listed = if query.is_empty() { !is_usual } else { is_named[at] || kind_matches(&kind, query) };
            subjects[at].kinds.extend(is_listed.then_some(kind));
        }
        for agent in agents {
            let at = subject_of(&agent.name);
            let is_listed = is_named[at] || agent_matches(&agent, query);
            subjects[at].agents.extend(is_listed.then_some(agent));
        }
        shared.retain(|(value, label)| matches(query, &[value.as_str(), label.as_str()]));
        let subjects = subjects.into_iter().filter(|it| !it.kinds.is_empty() || !it.agents.is_empty()).collect();
        Self { query: query.to_owned(), subjects, shared, has_agents, link: String::new() }
    }

    /// The address of the form for a type, or for an agent such as `ocf:heartbeat:nginx`.
    pub fn address(&self, name: &str) -> String {
        match name.contains(':') {
            true => format!("{}kind=ocf&agent={}", self.link, part(name)),
            false => format!("{}kind={name}", self.link),
        }
    }
}
