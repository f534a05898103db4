//! Compares the running corosync with cluster.conf. The quorum of another corosync means nothing for this cluster: a
//! node that trusted it would fence the others and start their services.
//!
//! `admission` refuses to join after a difference; `alarms` reports a later one.

use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use model::conf::cluster::corosync::{DIGEST_KEY, MADE};
use model::conf::cluster::watchdog::{self, CorosyncTimes};
use model::conf::types::{Conf, Node};
use model::ids::{NodeId, Time};
use model::sentence;
use model::sentence::Sentence;
use model::status::{Alarm, AlarmKind};

use super::conf::is_host;
use super::query::{self, QueryError};
use super::{NodeListEntry, RuntimeConf};

/// How corosync differs from cluster.conf, most serious first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Difference {
    Name,
    /// corosync runs as a node that cluster.conf does not have.
    OwnId(NodeId),
    Nodes,
    /// This setting of corosync changes who has quorum.
    Votes(&'static str),
}

/// The most serious difference. Timeouts, links and logging may differ: they do not decide who has quorum.
pub fn difference(conf: &Conf, running: &RuntimeConf, local: NodeId) -> Option<Difference> {
    if running.name() != conf.name.trim() {
        return Some(Difference::Name);
    }
    let listed = running.nodes();
    let entry = |node: &Node| listed.iter().find(|entry| entry.id == Some(node.id) && is_same(entry, node));
    if conf.machine_by_id(local).and_then(entry).is_none() {
        return Some(Difference::OwnId(local));
    }
    if listed.len() != conf.machines().count() || conf.machines().any(|node| entry(node).is_none()) {
        return Some(Difference::Nodes);
    }
    let is_on = |key: &str| running.number(key).map(|value| value != 0);
    let two_node = conf.cman.two_node && conf.qdevice.is_none();
    let expected = running.number("quorum.expected_votes").and_then(|votes| u32::try_from(votes).ok());
    let settings = [
        ("provider", running.text("quorum.provider") != Some("corosync_votequorum")),
        ("quorum_votes", conf.machines().any(|node| entry(node).is_some_and(|it| it.votes != u64::from(node.votes)))),
        ("two_node", is_on("quorum.two_node").unwrap_or(false) != two_node),
        (
            "wait_for_all",
            conf.cman.wait_for_all.unwrap_or(two_node) && !is_on("quorum.wait_for_all").unwrap_or(two_node),
        ),
        // Release 0.1.0 passed on any value of cluster.conf.
        (
            "expected_votes",
            expected.is_some_and(|votes| conf.allows_two_quorums(votes)) && expected != conf.cman.votes_expected,
        ),
        ("device", running.text("quorum.device.model").is_some() != conf.qdevice.is_some()),
    ];
    settings.into_iter().find(|(_, differs)| *differs).map(|(setting, _)| Difference::Votes(setting))
}

/// A handwritten corosync.conf may have a name where cluster.conf has an address, or the reverse. Then the ID decides.
fn is_same(entry: &NodeListEntry, node: &Node) -> bool {
    let is_address = |text: &str| text.parse::<IpAddr>().is_ok();
    let known = entry.name.iter().chain([&entry.address]);
    let mut comparable = known.filter(|text| is_address(text) == is_address(node.name.as_str())).peekable();
    comparable.peek().is_none()
        || comparable.any(|text| is_host(node, text) || text.eq_ignore_ascii_case(node.name.as_str()))
}

impl Difference {
    /// Whether the node can join nevertheless. While a change of nodes or votes is in progress, corosync and
    /// cluster.conf are one version apart. That is safe if the current members are a majority by cluster.conf, too.
    pub fn is_tolerable(self, conf: &Conf, running: &RuntimeConf) -> bool {
        let members = conf.machines().filter(|node| running.has_member(node.id));
        let present: u64 = members.map(|node| u64::from(node.votes)).sum();
        let all: u64 = conf.machines().map(|node| u64::from(node.votes)).sum();
        matches!(self, Self::Nodes | Self::Votes(_)) && present * 2 > all
    }

    /// The alarm of `node`. Reads corosync.conf to choose the remedy.
    pub fn alarm(self, node: &str, (conf, running): (&Conf, &RuntimeConf), corosync_conf: &Path, at: Time) -> Alarm {
        let cause = match self {
            Self::Name => sentence!(
                "corosync on {node} runs the cluster \"{running}\", but cluster.conf describes \"{configured}\"",
                node,
                running = running.name(),
                configured = conf.name
            ),
            Self::OwnId(id) => sentence!(
                "corosync on {node} uses the node ID {id}, which differs from the ID of this node in cluster.conf",
                node,
                id = id.0
            ),
            Self::Nodes => sentence!(
                "corosync on {node} is running with the node list {running}, but cluster.conf lists {configured}",
                node,
                running = list(running.nodes().iter().map(|entry| (entry.label(), entry.id))),
                configured = list(conf.machines().map(|node| (node.name.as_str(), Some(node.id))))
            ),
            Self::Votes(setting) => {
                sentence!(
                    "corosync on {node} is running with quorum settings that differ from cluster.conf ({setting})",
                    node,
                    setting
                )
            }
        };
        Alarm::new(AlarmKind::CorosyncDiffers, cause, remedy(node, corosync_conf), at)
    }
}

fn list<'a>(nodes: impl Iterator<Item = (&'a str, Option<NodeId>)>) -> String {
    let named = nodes.map(|(name, id)| id.map_or_else(|| name.to_owned(), |id| format!("{name} ({id})")));
    named.collect::<Vec<_>>().join(", ")
}

/// Whether corosync.conf was written by an administrator or a package. A restart of corosync regenerates any other.
pub fn is_handwritten(corosync_conf: &Path) -> bool {
    std::fs::read(corosync_conf).is_ok_and(|text| !text.starts_with(MADE.as_bytes()))
}

const RESTART: &str = "systemctl restart corosync rgmanager";

/// How to make corosync use cluster.conf and the key on disk.
pub fn remedy(node: &str, corosync_conf: &Path) -> Sentence {
    let file = corosync_conf.display();
    let aside = if is_handwritten(corosync_conf) { format!("mv {file} {file}.old && ") } else { String::new() };
    Alarm::remedy_with(sentence!("If cluster.conf is right, run on {host}:", host = node), format!("{aside}{RESTART}"))
}

/// The alarm for a timeout that differs from cluster.conf. Without watchdogs, only the token timeout in a generated file
/// counts: a corosync that was taken over keeps its own file.
pub fn other_times(node: &str, conf: &Conf, running: &RuntimeConf, at: Time) -> Option<Alarm> {
    let wanted = CorosyncTimes::configured(conf);
    let found = running.times();
    let all = [
        ("token", found.token_ms, wanted.token_ms),
        ("consensus", found.consensus_ms, wanted.consensus_ms),
        ("device.timeout", found.device_ms, wanted.device_ms),
        ("device.sync_timeout", found.device_sync_ms, wanted.device_sync_ms),
    ];
    let count = if watchdog::is_used(conf) { all.len() } else { usize::from(running.text(DIGEST_KEY).is_some()) };
    let (setting, found, wanted) = all.into_iter().take(count).find(|(_, found, wanted)| found != wanted)?;
    let cause = sentence!(
        "corosync on {node} is running with {setting} set to {found} ms, but cluster.conf specifies {wanted} ms",
        node,
        setting,
        found,
        wanted
    );
    let advice = sentence!(
        "Set timeouts in cluster.conf, not in corosync.conf. To discard the manual change to corosync.conf, \
             run on {host}:",
        host = node
    );
    let remedy = Alarm::remedy_with(advice, "ccs --incversion && corosync-cfgtool -R".to_owned());
    Some(Alarm::new(AlarmKind::CorosyncDiffers, cause, remedy, at))
}

/// Whether corosync reads its key from `authkey` beside corosync.conf.
pub fn uses_key_file(running: &RuntimeConf) -> bool {
    running.is_encrypted() && running.text("totem.keyfile").is_none() && running.text("totem.key").is_none()
}

/// The alarm for a key file that does not exist.
pub fn missing_key(node: &str, key: &Path, at: Time) -> Alarm {
    let file = key.display().to_string();
    let cause = sentence!("The cluster key {file} is missing on {node}", file, node);
    let remedy = sentence!(
        "Copy the key from another node. For a new cluster, create the key on one node with: corosync-keygen"
    );
    Alarm::new(AlarmKind::CorosyncDiffers, cause, remedy, at)
}

/// The alarm for a key file that the running corosync has not read.
pub fn replaced_key(node: &str, key: &Path, at: Time) -> Alarm {
    let file = key.display().to_string();
    let cause = sentence!("The cluster key {file} on {node} was replaced after corosync started", file, node);
    let remedy = Alarm::remedy_with(
        sentence!("Make sure that all nodes have the new cluster key, then run on {host}:", host = node),
        RESTART.to_owned(),
    );
    Alarm::new(AlarmKind::CorosyncDiffers, cause, remedy, at)
}

/// Timeout for each query.
pub const DEADLINE: Duration = Duration::from_secs(2);

/// The ID of this node and the configuration of its corosync.
pub async fn ask() -> Result<(NodeId, RuntimeConf), QueryError> {
    Ok((query::local_node(DEADLINE).await?, RuntimeConf::query(DEADLINE).await?))
}

#[cfg(test)]
mod tests {
    use super::*;

    const OURS: &str = "totem.cluster_name=lab\nquorum.provider=corosync_votequorum\n\
        nodelist.node.0.name=a\nnodelist.node.0.nodeid=1\nnodelist.node.0.ring0_addr=10.0.0.1\n\
        nodelist.node.1.name=b\nnodelist.node.1.nodeid=2\nnodelist.node.1.ring0_addr=b\n\
        runtime.members.1.status=joined\n";
    const THIRD: &str = "nodelist.node.2.nodeid=3\nnodelist.node.2.ring0_addr=10.0.0.3\n";

    fn conf(cman: &str) -> Conf {
        let text = format!(
            "<cluster name='lab' config_version='1'>{cman}<clusternodes><clusternode name='a' nodeid='1'/>\
             <clusternode name='b.example.com' nodeid='2'/><clusternode name='c' nodeid='3'/></clusternodes></cluster>"
        );
        model::conf::load_view(&text).unwrap()
    }

    #[test]
    fn every_setting_that_decides_about_quorum_is_compared() {
        for (changed, expected) in [
            ("", None),
            ("totem.token=5000", None),
            ("quorum.expected_votes=3", None),
            ("totem.cluster_name=debian", Some(Difference::Name)),
            ("nodelist.node.0.name=b", Some(Difference::OwnId(NodeId(1)))),
            ("nodelist.node.2.nodeid=4", Some(Difference::Nodes)),
            ("nodelist.node.2.name=d", Some(Difference::Nodes)),
            ("nodelist.node.3.ring0_addr=d", Some(Difference::Nodes)),
            ("nodelist.node.0.quorum_votes=3", Some(Difference::Votes("quorum_votes"))),
            ("quorum.two_node=1", Some(Difference::Votes("two_node"))),
            ("quorum.expected_votes=1", Some(Difference::Votes("expected_votes"))),
            ("quorum.device.model=net", Some(Difference::Votes("device"))),
            ("quorum.provider=none", Some(Difference::Votes("provider"))),
        ] {
            let running = RuntimeConf::of(&format!("{OURS}{THIRD}{changed}"));
            assert_eq!(difference(&conf(""), &running, NodeId(1)), expected, "{changed}");
        }
    }

    #[test]
    fn expected_votes_that_the_first_release_passed_on_are_no_difference() {
        let running = RuntimeConf::of(&format!("{OURS}{THIRD}quorum.expected_votes=1"));
        assert_eq!(difference(&conf("<cman expected_votes='1'/>"), &running, NodeId(1)), None);
    }

    #[test]
    fn older_node_list_is_tolerated_only_with_a_majority_of_the_new_one() {
        let (conf, alone) = (conf(""), RuntimeConf::of(OURS));
        let two = RuntimeConf::of(&format!("{OURS}runtime.members.2.status=joined"));
        assert_eq!(difference(&conf, &two, NodeId(1)), Some(Difference::Nodes));
        assert!(Difference::Nodes.is_tolerable(&conf, &two));
        assert!(!Difference::Nodes.is_tolerable(&conf, &alone) && !Difference::Name.is_tolerable(&conf, &two));
    }
}
