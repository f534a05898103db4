//! The Storage page: disks and volumes as the nodes see them, and the forms that change them.

use std::collections::{BTreeMap, BTreeSet};

use askama::Template;
use backend::app::Principal;
use backend::app::storage::reports::StorageNode;
use backend::language::filters;
use backend::repo::accounts::users::Role;
use management::setup::review::Finding;
use management::setup::storage::{FileSystem, LockManagers, NodeFacts, NodeStorage, nodes_without_mount, size_text};
use model::conf::services::start_order::start_order;
use model::conf::types::Conf;
use model::sentence::Text;

use super::drbd::{DrbdForm, DrbdLine, drbd_lines};
use super::sbd::{SbdForm, SbdState};
use crate::Shell;
use crate::layout::header::HeadPanel;

/// A node with its iSCSI sessions.
#[derive(Debug)]
pub struct NodeLine {
    pub name: String,
    pub initiator: String,
    pub targets: Vec<String>,
    /// Why its storage is unknown.
    pub problem: Option<String>,
    pub drbd_problem: Option<String>,
    /// Each folder without a service, and what can be done with it.
    pub unused_folders: Vec<Text>,
}

/// A disk that all nodes can reach.
#[derive(Debug)]
pub struct DiskLine {
    pub id: String,
    pub model: String,
    pub size: String,
    pub content: Vec<String>,
    /// Device names by node.
    pub seen: Vec<String>,
    /// Nodes where it is in use.
    pub used_on: Vec<String>,
}

/// A logical volume.
#[derive(Debug)]
pub struct VolumeLine {
    pub group: String,
    pub volume: String,
    pub size: String,
    pub free: String,
    pub active_on: Vec<String>,
    /// Nodes that were added after this GFS2 file system was mounted on every node.
    pub missing_on: Vec<String>,
}

/// The form for a new volume, with the entered values.
#[derive(Debug, Default)]
pub struct VolumeForm {
    pub disk: String,
    /// Existing disk contents that would be erased.
    pub content: Vec<String>,
    pub group: String,
    pub volume: String,
    pub size: String,
    pub file_system: String,
    pub mountpoint: String,
    pub mmp: bool,
    pub service: String,
    pub services: Vec<String>,
    /// The distribution of a node has no GFS2.
    pub lacks_gfs2: bool,
}

impl VolumeForm {
    /// Adds what the nodes report about the disk and their software.
    #[must_use]
    pub fn for_nodes<'a>(self, mut storages: impl Iterator<Item = &'a NodeStorage> + Clone) -> Self {
        let content = storages.clone().filter_map(|storage| storage.disk(&self.disk)).map(|disk| disk.content.clone());
        let content = content.max_by_key(Vec::len).unwrap_or_default();
        Self { content, lacks_gfs2: storages.any(|storage| storage.cannot_get("mkfs.gfs2")), ..self }
    }

    pub fn file_systems(&self) -> Vec<&'static str> {
        let offered = FileSystem::ALL.into_iter().filter(|kind| *kind != FileSystem::Gfs2 || !self.lacks_gfs2);
        offered.map(FileSystem::name).collect()
    }

    pub fn is_for_every_node(&self) -> bool {
        self.file_system == FileSystem::Gfs2.name() && self.service.is_empty()
    }
}

/// Volumes, disks and iSCSI sessions; they update live.
#[derive(Debug, Template)]
#[template(path = "storage/panel.html")]
pub struct StoragePanel {
    pub cluster: String,
    pub csrf: String,
    pub may_change: bool,
    /// Nodes that have not responded yet.
    pub awaited: Vec<String>,
    pub nodes: Vec<NodeLine>,
    pub disks: Vec<DiskLine>,
    pub volumes: Vec<VolumeLine>,
    pub clustered_groups: BTreeSet<String>,
    pub drbd: BTreeMap<String, DrbdLine>,
    /// Fewer than two nodes have a distribution with DRBD.
    pub lacks_drbd: bool,
    pub sbd: SbdState,
    /// By node; empty if no node has a lockspace.
    pub locks: Vec<(String, LockManagers)>,
}

impl StoragePanel {
    pub fn new(cluster: &str, who: &Principal, seen: &[StorageNode], conf: Option<&Conf>) -> Self {
        let facts: Vec<NodeFacts> = seen.iter().map(|node| node.facts.clone()).collect();
        let awaited = seen.iter().filter(|node| node.is_awaited).map(|node| node.facts.name.to_string());
        let known = || facts.iter().filter_map(NodeFacts::known);
        let uses_locks = known().any(|(_, storage)| !storage.locks.lockspaces.is_empty());
        let locks = known().filter(|_| uses_locks).map(|(node, storage)| (node.to_string(), storage.locks.clone()));
        Self {
            cluster: cluster.to_owned(),
            csrf: who.csrf().to_owned(),
            may_change: who.may(Role::Administrator),
            awaited: awaited.collect(),
            nodes: node_lines(&facts),
            disks: disk_lines(&facts),
            volumes: volume_lines(&facts, conf),
            clustered_groups: known().flat_map(|(_, storage)| storage.clustered_groups.clone()).collect(),
            drbd: drbd_lines(&facts),
            lacks_drbd: facts.len() - known().filter(|(_, storage)| storage.cannot_get("drbdadm")).count() < 2,
            sbd: conf.map(|conf| SbdState::new(&facts, conf)).unwrap_or_default(),
            locks: locks.collect(),
        }
    }
}

#[derive(Debug, Template)]
#[template(path = "storage/storage.html")]
pub struct StoragePage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub panel: StoragePanel,
    /// Problem and remedy of each failed check.
    pub refused: Vec<(Text, Text)>,
    /// The fields of a form that had only warnings, to send it again.
    pub resend: Vec<(String, String)>,
    pub portal: String,
    /// CHAP user, as entered.
    pub user: String,
    /// The portal's targets; `None` if discovery has not run.
    pub targets: Option<Vec<String>>,
    pub form: Option<VolumeForm>,
    pub drbd_form: Option<DrbdForm>,
    pub sbd_form: Option<SbdForm>,
}

/// Problem and remedy of each finding.
pub fn refused(findings: Vec<Finding>) -> Vec<(Text, Text)> {
    findings.into_iter().map(|finding| (finding.text, finding.remedy)).collect()
}

fn node_lines(nodes: &[NodeFacts]) -> Vec<NodeLine> {
    let line = |node: &NodeFacts| {
        let storage = node.storage.as_ref().ok();
        let unused = |(name, mountpoint): (&String, &String)| {
            let text =
                model::sentence!("No service uses the files in the folder {name} on {node}", name, node = node.name);
            Text::sentences([
                text.into(),
                management::setup::folders::state_text::attach_or_remove(name, mountpoint).into(),
            ])
        };
        NodeLine {
            name: node.name.to_string(),
            initiator: storage.and_then(|it| it.initiator.clone()).unwrap_or_default(),
            targets: storage.map(|it| it.sessions.iter().map(|one| one.target.clone()).collect()).unwrap_or_default(),
            drbd_problem: storage.and_then(|it| it.drbd_problem.clone()),
            unused_folders: storage.into_iter().flat_map(|it| &it.unused_folders).map(unused).collect(),
            problem: node.storage.as_ref().err().cloned(),
        }
    };
    nodes.iter().map(line).collect()
}

/// Disks that several nodes see; a single node has no others to share with.
fn disk_lines(nodes: &[NodeFacts]) -> Vec<DiskLine> {
    let mut disks: BTreeMap<&str, DiskLine> = BTreeMap::new();
    for node in nodes {
        for disk in node.storage.iter().flat_map(|storage| &storage.disks) {
            let line = disks.entry(&disk.id).or_insert_with(|| DiskLine {
                id: disk.id.clone(),
                model: disk.model.clone(),
                size: size_text(disk.size_bytes),
                content: disk.content.clone(),
                seen: Vec::new(),
                used_on: Vec::new(),
            });
            line.seen.push(format!("{}: {}", node.name, disk.name));
            let has_sbd = |storage: &NodeStorage| storage.sbd_disk(&disk.id).is_some_and(|it| it.watched.is_some());
            if !disk.users.is_empty() || node.storage.as_ref().is_ok_and(has_sbd) {
                line.used_on.push(node.name.to_string());
            }
        }
    }
    disks.into_values().filter(|disk| disk.seen.len() > 1 || nodes.len() == 1).collect()
}

/// Volumes that several nodes see, or that the configuration uses. The latter stay listed while a node is down.
pub fn volume_lines(nodes: &[NodeFacts], conf: Option<&Conf>) -> Vec<VolumeLine> {
    let mut volumes: BTreeMap<&str, (usize, VolumeLine)> = BTreeMap::new();
    for node in nodes {
        for group in node.storage.iter().flat_map(|storage| &storage.groups) {
            for volume in &group.volumes {
                let (seen, line) = volumes.entry(&volume.uuid).or_insert_with(|| {
                    let missing =
                        conf.into_iter().flat_map(|conf| nodes_without_mount(conf, &group.name, &volume.name));
                    let line = VolumeLine {
                        group: group.name.clone(),
                        volume: volume.name.clone(),
                        size: size_text(volume.size_bytes),
                        free: size_text(group.free_bytes),
                        active_on: Vec::new(),
                        missing_on: missing.map(|node| node.0).collect(),
                    };
                    (0, line)
                });
                *seen += 1;
                if volume.active {
                    line.active_on.push(node.name.to_string());
                }
            }
        }
    }
    let resources: Vec<_> = conf.into_iter().flat_map(|conf| &conf.services).flat_map(start_order).collect();
    let is_used = |line: &VolumeLine| {
        let device = format!("/dev/{}/{}", line.group, line.volume);
        resources.iter().any(|one| one.attributes.get("device") == Some(&device))
    };
    let listed = volumes.into_values().filter(|(seen, line)| *seen > 1 || nodes.len() == 1 || is_used(line));
    listed.map(|(_, line)| line).collect()
}
