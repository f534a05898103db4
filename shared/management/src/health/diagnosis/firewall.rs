//! The commands that open ports in the firewall of a node, for the diagnosis and for the setup of clusters and services.

use std::net::SocketAddr;

use model::conf::services::client_checks::CheckKind;
use model::ids::NodeName;
use model::sentence;
use model::sentence::Sentence;
use model::status::{CheckCode, ClientCheckStatus, ClusterStatus};

use super::facts::Firewall;
use super::{Cause, Cluster, word};
use crate::wire::api::PORT;

/// The code of two nodes that are up, while corosync gets no packets through.
pub const LINK_BLOCKED: &str = "link-blocked";

/// The code of a service that does not serve its clients. It has a command only if a firewall may be the reason.
pub const CLIENT_CHECK_FAILS: &str = "client-check-fails";

/// The port of the first link, unless cluster.conf has another.
const COROSYNC_PORT: u32 = 5405;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct PortRange {
    protocol: &'static str,
    first: u32,
    last: u32,
}

impl PortRange {
    fn single(protocol: &'static str, port: u16) -> Self {
        Self { protocol, first: port.into(), last: port.into() }
    }

    fn numbers(self, separator: char) -> String {
        let Self { first, last, .. } = self;
        if first == last { first.to_string() } else { format!("{first}{separator}{last}") }
    }
}

/// The command takes effect at once. With ufw and firewalld, it also lasts beyond a reboot.
fn open_command(firewall: &Firewall, ranges: &[PortRange]) -> String {
    let each = |rule: &dyn Fn(PortRange) -> String| Vec::from_iter(ranges.iter().copied().map(rule));
    let commands = match firewall {
        Firewall::Firewalld => {
            let ports = each(&|it| format!("--add-port={}/{}", it.numbers('-'), it.protocol)).join(" ");
            vec![format!("firewall-cmd {ports}"), format!("firewall-cmd {ports} --permanent")]
        }
        Firewall::Ufw => each(&|it| format!("ufw prepend allow {}/{}", it.numbers(':'), it.protocol)),
        Firewall::Iptables => {
            each(&|it| format!("iptables -I INPUT -p {} --dport {} -j ACCEPT", it.protocol, it.numbers(':')))
        }
        Firewall::Nftables { chains } => {
            let insert = |chain: &Vec<String>| {
                let chain = Vec::from_iter(chain.iter().map(word)).join(" ");
                each(&|it| format!("nft insert rule {chain} {} dport {} accept", it.protocol, it.numbers('-')))
            };
            chains.iter().flat_map(insert).collect()
        }
    };
    commands.join(" && ")
}

/// Opens the ports of the heartbeats, of both links and of ricci. `port`: that of the first link.
pub(super) fn open_cluster_ports(firewall: &Firewall, port: u32) -> String {
    let links = PortRange { protocol: "udp", first: port.saturating_sub(1), last: port + 1 };
    open_command(firewall, &[links, PortRange::single("tcp", PORT)])
}

/// For a node whose ricci cannot be reached, so that its firewall is unknown.
pub fn advice_for_ricci(node: &NodeName) -> Sentence {
    let chains = vec![["inet", "filter", "input"].map(str::to_owned).to_vec()];
    sentence!(
        "If {node} is up, its firewall may block ricci. To open the ports of the cluster there, run `{ufw}` for ufw, \
         `{firewalld}` for firewalld, or `{nftables}` for nftables.",
        node,
        ufw = open_cluster_ports(&Firewall::Ufw, COROSYNC_PORT),
        firewalld = open_cluster_ports(&Firewall::Firewalld, COROSYNC_PORT),
        nftables = open_cluster_ports(&Firewall::Nftables { chains }, COROSYNC_PORT)
    )
}

/// Whether the cause is a member whose ricci the node of the diagnosis cannot connect to.
pub fn is_blocked_ricci(cause: &Cause) -> bool {
    cause.node.as_ref().zip(cause.advice.sentence()).is_some_and(|(node, it)| it.has_form_of(&advice_for_ricci(node)))
}

/// Adds the command that opens the ports of these client checks, if the node has a firewall.
pub(super) fn with_client_ports(
    cause: Cause,
    cluster: &Cluster<'_>,
    node: &NodeName,
    checks: &[ClientCheckStatus],
) -> Cause {
    let mut ranges = Vec::new();
    for check in checks {
        let Ok(target) = check.target.parse::<SocketAddr>() else { continue };
        ranges.push(PortRange::single("tcp", target.port()));
        ranges.extend((check.kind == CheckKind::Dns.name()).then(|| PortRange::single("udp", target.port())));
    }
    ranges.sort();
    ranges.dedup();
    let firewall = cluster.known.iter().find(|(name, _)| name == node).and_then(|(_, facts)| facts.firewall.as_ref());
    let Some(firewall) = firewall.filter(|_| !ranges.is_empty()) else { return cause };
    let advice = sentence!(
        "{node} has a firewall. Every node that can run the service must allow connections from its clients, \
             so run on {node}:",
        node
    );
    cause.run_on(node, open_command(firewall, &ranges)).advise(advice)
}

/// Adds that command to the cause of a problem, if `key` is that of a failover node that blocks a port.
pub(super) fn with_failover_ports(cause: Cause, cluster: &Cluster<'_>, status: &ClusterStatus, key: &str) -> Cause {
    for service in &status.services {
        let mut failed = service.evidence.iter().flat_map(|it| &it.standbys).flat_map(|trial| trial.problems());
        if let Some(check) = failed.find(|it| it.code == CheckCode::Firewall && it.key(&service.name) == key) {
            return with_client_ports(cause, cluster, &check.node, &service.checks);
        }
    }
    cause
}
