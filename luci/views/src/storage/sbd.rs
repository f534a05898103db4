//! SBD on the Storage page: daemon, watchdog and slots of each node, and the form that sets it up.

use management::setup::storage::sbd::{NewSbd, NodeSbd, TIMEOUT_S};
use management::setup::storage::{NodeFacts, check_sbd, size_text};
use model::agents::sbd::SbdUse;
use model::conf::types::Conf;
use model::ids::NodeName;
use model::sentence::Text;

use crate::components::badge::{self, Badge, Kind};

/// SBD in a cluster.
#[derive(Debug, Default)]
pub struct SbdState {
    /// Empty if cluster.conf does not use SBD.
    pub nodes: Vec<SbdLine>,
    /// Watchdog timeout and msgwait of the first disk, in seconds.
    pub timeouts: Option<(u64, u64)>,
    /// Problem and remedy.
    pub problems: Vec<(Text, Text)>,
}

/// SBD on a node.
#[derive(Debug)]
pub struct SbdLine {
    pub node: String,
    pub daemon: Badge,
    pub watchdog: String,
    /// For each disk: its path, and the message in the node's slot.
    pub slots: Vec<(String, String)>,
}

impl SbdState {
    pub(crate) fn new(nodes: &[NodeFacts], conf: &Conf) -> Self {
        let Some(first) = conf.nodes.iter().find_map(SbdUse::of_node) else { return Self::default() };
        let mut disks = nodes.iter().filter_map(reported).filter_map(|sbd| sbd.disk(first.disks.first()?));
        Self {
            nodes: nodes.iter().map(|node| line(&node.name, reported(node), conf)).collect(),
            timeouts: disks.next().map(|disk| (disk.timeout_s, disk.msgwait_s)),
            problems: check_sbd(nodes, conf).into_iter().map(|finding| (finding.text, finding.remedy)).collect(),
        }
    }
}

fn reported(node: &NodeFacts) -> Option<&NodeSbd> {
    node.storage.as_ref().ok()?.sbd.as_ref()
}

fn line(node: &NodeName, sbd: Option<&NodeSbd>, conf: &Conf) -> SbdLine {
    let used = conf.node(node).and_then(SbdUse::of_node);
    let slots = used.iter().flat_map(|used| {
        let slot = move |path: &&str| Some(((*path).to_owned(), sbd?.disk(path)?.slot(used.slot)?.message.clone()));
        used.disks.iter().filter_map(slot)
    });
    SbdLine {
        node: node.to_string(),
        daemon: match sbd {
            None => badge::UNKNOWN,
            Some(sbd) if sbd.is_running => Badge { kind: Kind::Ok, word: "running" },
            Some(_) => Badge { kind: Kind::Bad, word: "not running" },
        },
        watchdog: sbd.filter(|sbd| sbd.is_armed).and_then(|sbd| sbd.watchdog.clone()).unwrap_or_default(),
        slots: slots.collect(),
    }
}

/// The form, with the entered values.
#[derive(Debug)]
pub struct SbdForm {
    /// The unused disks that all nodes see: ID, size with content, and whether it is selected.
    pub disks: Vec<(String, String, bool)>,
    pub timeout_s: u64,
    /// Whether watchdogs that pause are accepted; `None` if no node needs that.
    pub softdog: Option<bool>,
}

impl SbdForm {
    /// Without entered values, the disks that the cluster's daemons read are selected.
    pub fn new(nodes: &[NodeFacts], entered: Option<&NewSbd>) -> Self {
        let storages = || nodes.iter().filter_map(|node| node.storage.as_ref().ok());
        let is_free = |id: &str| storages().all(|storage| storage.disk(id).is_some_and(|disk| disk.users.is_empty()));
        let watched = |id: &str| storages().filter_map(|storage| storage.sbd_disk(id)).find(|it| it.watched.is_some());
        let offered: Vec<_> = storages().take(1).flat_map(|it| &it.disks).filter(|disk| is_free(&disk.id)).collect();
        let present_s = offered.iter().find_map(|disk| watched(&disk.id)).map_or(TIMEOUT_S, |disk| disk.timeout_s);
        let choices = offered.iter().map(|disk| {
            let details = [vec![size_text(disk.size_bytes)], disk.content.clone()].concat().join(", ");
            let is_selected = entered.map_or_else(|| watched(&disk.id).is_some(), |new| new.disks.contains(&disk.id));
            (disk.id.clone(), details, is_selected)
        });
        let needs_consent = nodes.iter().filter_map(reported).any(|sbd| sbd.is_virtual);
        Self {
            disks: choices.collect(),
            timeout_s: entered.map_or(present_s, |new| new.timeout_s),
            softdog: needs_consent.then(|| entered.is_some_and(|new| new.softdog)),
        }
    }
}
