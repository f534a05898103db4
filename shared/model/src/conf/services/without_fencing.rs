//! `require_fencing="0"`: a service without shared data, which fails over without waiting for fencing
//! (decisions.md#failover-without-fencing). Says which services qualify, and which addresses the nodes probe.

use std::net::IpAddr;

use crate::agents::footprint::{FootprintItem, cloud_address, things};
use crate::agents::mapping::{self, Runner};
use crate::conf::services::start_order::start_order;
use crate::conf::services::{compose, replicated};
use crate::conf::types::{Conf, Recovery, Resource, Service};
use crate::ids::ServiceName;
use crate::sentence;
use crate::sentence::Sentence;

/// The attribute of a service.
pub const REQUIRE_FENCING: &str = "require_fencing";

/// The attribute of `<rm>`: how long a node that boots alone waits for the other one.
pub const START_ALONE_AFTER: &str = "start_alone_after";
pub const START_ALONE_DEFAULT_MS: u64 = 30_000;

/// The token timeout of a cluster without fence methods. A needless failover costs no reboot there.
pub const SHORT_TOKEN_MS: u64 = 500;

/// Resource types that manage or export storage, or manage a guest.
const STORAGE_KINDS: [&str; 11] = [
    "bind-mount",
    "clusterfs",
    "drbd",
    "fs",
    "lvm",
    "netfs",
    "nfsclient",
    "nfsexport",
    "nfsserver",
    "vm",
    replicated::ELEMENT,
];

/// Agents, scripts and units that do the same, and have no footprint that shows it.
const STORAGE_PROGRAMS: [&str; 27] = [
    "Filesystem",
    "LVM",
    "LVM-activate",
    "ManageRAID",
    "Raid1",
    "VirtualDomain",
    "Xen",
    "ZFS",
    "crypt",
    "drbd",
    "drbddisk",
    "drbdupper",
    "exportfs",
    "iSCSILogicalUnit",
    "iSCSITarget",
    "iscsi",
    "lxc",
    "mdraid",
    "mpathpersist",
    "nfs",
    "nfs-kernel-server",
    "nfs-server",
    "nfsserver",
    "rbd",
    "sfex",
    "sg_persist",
    "zpool",
];

/// The beginnings of the names of servers that write their clients' data to local files, in lowercase.
const DATA_SERVERS: [&str; 22] = [
    "couchdb",
    "db2",
    "dovecot",
    "elasticsearch",
    "etcd",
    "influxdb",
    "mariadb",
    "mongo",
    "mysql",
    "opensearch",
    "oracle",
    "oralsnr",
    "pgsql",
    "postgres",
    "rabbitmq",
    "redis",
    "samba",
    "sap",
    "slapd",
    "smb",
    "sybase",
    "valkey",
];

/// Agents that are harmless on two nodes at once.
const STATELESS_AGENTS: [&str; 15] = [
    "Delay",
    "Dummy",
    "IPaddr",
    "IPaddr2",
    "IPsrcaddr",
    "IPv6addr",
    "Route",
    "SendArp",
    "Squid",
    "apache",
    "haproxy",
    "ldirectord",
    "named",
    "nginx",
    "varnish",
];

/// An address at which clients reach a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FloatingAddress {
    pub address: IpAddr,
    /// The link that cluster.conf names for it.
    pub link: Option<String>,
}

/// The addresses of a service that neighbors can resolve. Those on the loopback are left out.
pub fn floating_addresses(service: &Service) -> Vec<FloatingAddress> {
    let of_resource = |resource: &Resource| {
        let link = ["nic", "prefer_interface"].iter().find_map(|name| resource.attributes.get(*name));
        let link = link.map(|name| name.trim().to_owned()).filter(|name| !name.is_empty());
        let address = things(resource).into_iter().find_map(|thing| match thing {
            FootprintItem::Address(address) => Some(address),
            _ => None,
        })?;
        let is_on_loopback = address.is_loopback() || link.as_deref() == Some("lo");
        (!is_on_loopback).then_some(FloatingAddress { address, link })
    };
    start_order(service).into_iter().filter_map(of_resource).collect()
}

fn runner(resource: &Resource) -> Option<Runner> {
    mapping::map(resource).ok().map(|mapped| mapped.runner)
}

/// The name of an agent, script or unit, without a folder, an instance and a suffix.
fn program(runner: &Runner) -> &str {
    let full_name = match runner {
        Runner::Ocf { agent, .. } => agent.as_str(),
        Runner::Lsb { script } => script.rsplit('/').next().unwrap_or_default(),
        Runner::Systemd { unit } => unit.as_str(),
        Runner::Builtin => "",
    };
    full_name.split(['@', '.']).next().unwrap_or_default()
}

/// Whether two nodes could damage data together if both ran the resource.
fn has_shared_data(resource: &Resource) -> bool {
    let is_storage = |runner: Runner| {
        matches!(&runner, Runner::Systemd { unit } if unit.ends_with(".mount"))
            || STORAGE_PROGRAMS.contains(&program(&runner))
    };
    let is_disk = |thing: &FootprintItem| matches!(thing, FootprintItem::Disk(_) | FootprintItem::Volume { .. });
    STORAGE_KINDS.contains(&resource.kind.as_str())
        || runner(resource).is_some_and(is_storage)
        || things(resource).iter().any(is_disk)
        || compose::Application::of(resource).is_some_and(|application| application.store.is_some())
}

/// What may happen twice while two nodes run the service, as clauses. An administrator confirms them first.
pub fn risks_of_two_owners(service: &Service) -> Vec<Sentence> {
    start_order(service).into_iter().filter_map(risk_of_two_owners).collect()
}

fn risk_of_two_owners(resource: &Resource) -> Option<Sentence> {
    let runner = runner(resource)?;
    let lowercase_name = program(&runner).to_ascii_lowercase();
    let is_compose = resource.kind == compose::ELEMENT;
    let is_known = matches!(resource.kind.as_str(), "ip" | "lvs" | "probe");
    let resource = &resource.name;
    match &runner {
        _ if is_compose => Some(sentence!(
            "the containers of {resource} may run on two nodes, so they must not write to volumes or shared folders",
            resource
        )),
        Runner::Systemd { unit } if unit.ends_with(".timer") || unit.ends_with(".path") => {
            Some(sentence!("the jobs of {resource} may run twice, once on each of two nodes", resource))
        }
        _ if lowercase_name.contains("cron") => {
            Some(sentence!("the jobs of {resource} may run twice, once on each of two nodes", resource))
        }
        _ if DATA_SERVERS.iter().any(|server| lowercase_name.starts_with(server)) => Some(sentence!(
            "{resource} may accept writes on two nodes, and the data of the nodes is never merged",
            resource
        )),
        Runner::Ocf { agent, .. } if !is_known && !STATELESS_AGENTS.contains(&agent.as_str()) => Some(sentence!(
            "{resource} may run on two nodes at once, and the cluster cannot tell whether that is safe for \
                 this resource agent",
            resource
        )),
        _ => None,
    }
}

/// Whether a client check lets the standby take over from an owner that hangs while its kernel answers.
pub fn detects_hanging_owner(service: &Service) -> bool {
    service.checks.iter().any(|check| check.recovers)
}

/// What such a service does not promise.
pub fn caveat() -> Sentence {
    sentence!(
        "A service that fails over without fencing may run on two nodes at once if the nodes cannot reach each \
         other, or if one of them hangs."
    )
}

/// Whether the service has a disk, a replicated folder or a replicated database.
pub fn has_storage(service: &Service) -> bool {
    shared_data_of(service).is_some()
}

/// Why the contents of a service need fencing, as a clause. `None`: they do not.
fn shared_data_of(service: &Service) -> Option<Sentence> {
    if service.database.is_some() {
        return Some(sentence!("it has a replicated database"));
    }
    let resource = start_order(service).into_iter().find(|resource| has_shared_data(resource))?;
    Some(sentence!("{resource} has shared or replicated data", resource = resource.name))
}

impl Conf {
    /// Why the service cannot have `require_fencing="0"`, as a clause. `None`: it qualifies.
    pub fn why_fencing_is_required(&self, service: &Service) -> Option<Sentence> {
        if let Some(why) = shared_data_of(service) {
            return Some(why);
        }
        if service.copies {
            return Some(sentence!("it runs on all nodes, and never fails over"));
        }
        if service.recovery == Recovery::Fence {
            return Some(sentence!("its recovery policy is {policy}", policy = service.recovery.name()));
        }
        if let Some(resource) = start_order(service).into_iter().find(|resource| cloud_address(resource).is_some()) {
            let resource = &resource.name;
            return Some(sentence!(
                "{resource} is a cloud IP address, so the other nodes cannot check whether the active node still \
                 answers on it",
                resource
            ));
        }
        if floating_addresses(service).is_empty() {
            return Some(sentence!(
                "it has no floating IP address, so the other nodes cannot check whether it is still running"
            ));
        }
        let needs_fencing = |other: &&Service| match other.copies {
            true => shared_data_of(other).is_some(),
            false => !other.skips_fencing,
        };
        let named = service.depend.iter().chain(&service.needs).filter_map(|name| self.service(name));
        if let Some(other) = named.chain(self.partners(&service.name)).find(needs_fencing) {
            return Some(sentence!(
                "it is linked by a rule to {other}, and that service needs fencing",
                other = other.name
            ));
        }
        let rivals = self.rivals.get(&service.name).into_iter().flatten();
        let other = rivals.filter_map(|rival| self.service(&rival.service)).find(needs_fencing)?;
        Some(sentence!(
            "it uses the same address or server program as {other}, and {other} needs fencing",
            other = other.name
        ))
    }

    /// Whether the service has `require_fencing="0"`.
    pub fn skips_fencing(&self, name: &ServiceName) -> bool {
        self.service(name).is_some_and(|service| service.skips_fencing)
    }

    pub fn services_without_fencing(&self) -> impl Iterator<Item = &Service> {
        self.services.iter().filter(|service| service.skips_fencing)
    }

    /// Whether the service may start while a lost node is not fenced: it has `require_fencing="0"`, or such a service
    /// needs its copies.
    pub fn starts_without_fencing(&self, name: &ServiceName) -> bool {
        let Some(service) = self.service(name) else { return false };
        let is_needed =
            || self.services_without_fencing().any(|it| it.needs.contains(name) || it.depend.contains(name));
        service.skips_fencing || (service.copies && shared_data_of(service).is_none() && is_needed())
    }

    /// Whether a failed node must be fenced for some service. Without services, that is assumed.
    pub fn needs_fencing(&self) -> bool {
        self.services.is_empty() || !self.services.iter().all(|service| self.starts_without_fencing(&service.name))
    }

    /// How long a node that boots alone waits before it starts the services without fencing. `None`: it never does,
    /// because more nodes or a witness decide.
    pub fn start_alone_ms(&self) -> Option<u64> {
        let is_pair = self.nodes.len() == 2 && self.cman.two_node && self.qdevice.is_none();
        let applies = is_pair && self.services_without_fencing().next().is_some();
        applies.then(|| self.rm.start_alone_ms.unwrap_or(START_ALONE_DEFAULT_MS))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const IP: &str = "<ip address='192.0.2.80/24'/>";

    fn conf(services: &str) -> Conf {
        crate::conf::load_view(&format!(
            "<cluster name='c' config_version='1'><cman two_node='1' expected_votes='1'/><clusternodes>\
             <clusternode name='a' nodeid='1'/><clusternode name='b' nodeid='2'/></clusternodes>\
             <rm>{services}</rm></cluster>"
        ))
        .unwrap()
    }

    fn web(attributes: &str, resources: &str) -> String {
        format!("<service name='web' require_fencing='0' {attributes}>{resources}</service>")
    }

    /// Why web needs fencing; empty if it does not.
    fn refusal(services: &str) -> String {
        let conf = conf(services);
        let web = conf.service(&ServiceName::parse("web")).unwrap();
        conf.why_fencing_is_required(web).map(|why| why.text()).unwrap_or_default()
    }

    #[test]
    fn storage_is_refused_however_it_is_written() {
        for resource in [
            "<fs name='x' device='/dev/sdb1' mountpoint='/srv'/>",
            "<netfs name='x' host='filer' export='/x' mountpoint='/srv'/>",
            "<bind-mount name='x' source='/a' mountpoint='/b'/>",
            "<lvm name='x' vg_name='data'/>",
            "<drbd name='x'/>",
            "<nfsserver name='x'/>",
            "<ocf name='x' type='exportfs' directory='/srv' clientspec='*'/>",
            "<ocf name='x' type='drbd' provider='linbit' drbd_resource='r0'/>",
            "<script name='x' file='/etc/ha.d/resource.d/drbddisk'/>",
            "<systemd name='x' unit='srv-data.mount'/>",
            "<systemd name='x' unit='drbd@r0.service'/>",
            "<compose name='x' directory='/srv/a' store='/srv/a.cluster'/>",
            "<compose name='x' directory='/srv/a' store='none'/>",
            "<systemd name='outer' unit='nginx'><lvm name='x' vg_name='data'/></systemd>",
        ] {
            let why = refusal(&web("", &format!("{IP}{resource}")));
            assert!(why.ends_with(":x has shared or replicated data"), "{resource}: {why}");
        }
    }

    #[test]
    fn service_needs_an_address_that_neighbors_can_probe() {
        assert_eq!(refusal(&web("", &format!("{IP}<systemd unit='nginx'/>"))), "");
        assert_eq!(refusal(&web("", "<ip address='2001:db8::80/64'/>")), "");
        for resources in ["<systemd unit='nginx'/>", "<ip address='127.0.0.2'/>"] {
            assert!(refusal(&web("", resources)).starts_with("it has no floating IP"), "{resources}");
        }
        let cloud = format!("{IP}<ocf name='x' type='aws-vpc-move-ip' ip='192.0.2.80'/>");
        assert!(refusal(&web("", &cloud)).contains("cloud IP address"));
        assert_eq!(refusal(&web("recovery='fence'", IP)), "its recovery policy is fence");
    }

    #[test]
    fn dependency_must_not_need_fencing() {
        let both = |attributes: &str| {
            let other = format!("<service name='db' {attributes}><ip address='192.0.2.81/24'/></service>");
            web("depend='service:db'", IP) + &other
        };
        assert_eq!(refusal(&both("")), "it is linked by a rule to service:db, and that service needs fencing");
        assert_eq!(refusal(&both("require_fencing='0'")), "");
        assert!(conf(&both("")).needs_fencing());
        assert!(!conf(&both("require_fencing='0'")).needs_fencing());
        assert!(conf("").needs_fencing());
    }

    #[test]
    fn local_data_jobs_and_unknown_agents_are_risks() {
        for (resource, expected) in [
            ("<systemd unit='nginx'/>", ""),
            ("<script name='x' file='/etc/init.d/haproxy'/>", ""),
            ("<apache name='x'/>", ""),
            ("<systemd unit='postgresql@15-main'/>", "may accept writes on two nodes"),
            ("<mysql name='x'/>", "may accept writes on two nodes"),
            ("<systemd unit='report.timer'/>", "may run twice"),
            ("<compose name='x' directory='/srv/a'/>", "must not write to volumes"),
            ("<ocf name='x' type='own' provider='site'/>", "cannot tell whether that is safe"),
        ] {
            let conf = conf(&web("", &format!("{IP}{resource}")));
            let risks: String = risks_of_two_owners(&conf.services[0]).iter().map(Sentence::text).collect();
            assert!(risks.contains(expected) && risks.is_empty() == expected.is_empty(), "{resource}: {risks}");
        }
    }
}
