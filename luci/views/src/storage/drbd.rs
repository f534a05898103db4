//! DRBD on the Storage page: the state of each resource on its nodes, and the form for a new one.

use std::collections::BTreeMap;

use backend::app::storage::reports::StorageNode;
use management::setup::storage::drbd::Condition;
use management::setup::storage::{Disk, FileSystem, NewDrbd, NodeFacts, size_text};
use model::sentence::Text;

use crate::components::badge::{Badge, Kind};

/// A resource.
#[derive(Debug, Default)]
pub struct DrbdLine {
    pub copies: Vec<CopyLine>,
    pub is_split: bool,
}

/// A resource on one node.
#[derive(Debug)]
pub struct CopyLine {
    pub node: String,
    pub is_primary: bool,
    pub badge: Badge,
    pub text: Text,
}

/// The resources by name.
pub(crate) fn drbd_lines(nodes: &[NodeFacts]) -> BTreeMap<String, DrbdLine> {
    let mut lines: BTreeMap<String, DrbdLine> = BTreeMap::new();
    for (node, storage) in nodes.iter().filter_map(NodeFacts::known) {
        for resource in &storage.drbd {
            let line = lines.entry(resource.name.clone()).or_default();
            line.is_split |= resource.condition == Condition::Disconnected;
            line.copies.push(CopyLine {
                node: node.to_string(),
                is_primary: resource.primary,
                badge: badge(resource.condition),
                text: resource.describe().into(),
            });
        }
    }
    lines
}

fn badge(condition: Condition) -> Badge {
    let (kind, word) = match condition {
        Condition::InSync => (Kind::Ok, "in sync"),
        Condition::Sending | Condition::Receiving => (Kind::Busy, "synchronizing"),
        Condition::Alone => (Kind::Warn, "not replicating"),
        Condition::Outdated | Condition::Disconnected | Condition::Stopped => (Kind::Bad, "not replicating"),
        Condition::DiskFailed => (Kind::Bad, "failed"),
    };
    Badge { kind, word }
}

/// The form for a new resource, with the entered values.
#[derive(Debug)]
pub struct DrbdForm {
    pub resource: String,
    pub is_xfs: bool,
    pub mountpoint: String,
    pub service: String,
    pub services: Vec<String>,
    /// The unused local disks of each node.
    pub nodes: Vec<(String, Vec<DiskChoice>)>,
}

/// A disk that the form offers.
#[derive(Debug)]
pub struct DiskChoice {
    pub id: String,
    pub details: String,
    pub has_data: bool,
    pub is_selected: bool,
}

impl DrbdForm {
    pub fn new(seen: &[StorageNode], services: Vec<String>, entered: Option<&NewDrbd>) -> Self {
        let known = || seen.iter().filter_map(|node| node.facts.known());
        let is_local = |disk: &Disk| known().filter(|(_, storage)| storage.disk(&disk.id).is_some()).count() == 1;
        let nodes = known().map(|(node, storage)| {
            let selected = entered.and_then(|new| new.disks.get(node));
            let choice = |disk: &Disk| DiskChoice {
                id: disk.id.clone(),
                details: [&[disk.name.clone(), size_text(disk.size_bytes)], &disk.content[..]].concat().join(", "),
                has_data: !disk.content.is_empty(),
                is_selected: selected == Some(&disk.id),
            };
            let unused = storage.disks.iter().filter(|disk| disk.users.is_empty() && is_local(disk));
            (node.to_string(), unused.map(choice).collect())
        });
        Self {
            resource: entered.map(|new| new.resource.clone()).unwrap_or_default(),
            is_xfs: entered.is_some_and(|new| new.file_system == FileSystem::Xfs),
            mountpoint: entered.map(|new| new.mountpoint.clone()).unwrap_or_default(),
            service: entered.map(|new| new.service.to_string()).unwrap_or_default(),
            services,
            nodes: nodes.collect(),
        }
    }
}
