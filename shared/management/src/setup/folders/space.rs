//! Where a node stores its copy of a folder.

use model::agents::footprint::{FootprintItem, things};
use model::conf::services::start_order::start_order;
use model::conf::types::Conf;
use model::ids::NodeName;
use model::sentence;
use model::sentence::Sentence;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{FolderFacts, FolderSpec};
use crate::setup::review::{Finding, error};
use crate::setup::storage::{Disk, NodeStorage, StorageByNode, VolumeGroup, size_text};

/// The files that serve as disks. `packaging/drbd/folder_space` has the same paths.
pub const FILES: &str = "/var/lib/cluster-folders";
const LOOP_LINKS: &str = "/dev/cluster-folders";

/// LVM needs room for its own data, and rounds a volume up.
const LVM_BYTES: u64 = 8 << 20;
/// What a file leaves free for the node itself.
pub(super) const RESERVE_BYTES: u64 = 256 << 20;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "kebab-case")]
#[schemars(inline)]
pub enum Space {
    /// A new volume in a local volume group.
    Volume { group: String },
    /// A new volume in a new volume group on this disk. The rest of the disk is for growth and further folders.
    Disk { id: String, erase: bool },
    /// A preallocated file on a loop device.
    File,
}

impl Space {
    /// The volume group that a folder creates on a disk.
    pub fn own_group(folder: &str) -> String {
        format!("cluster_{folder}")
    }

    /// Volume group and volume; `None` for a file.
    pub fn volume(&self, folder: &str) -> Option<(String, String)> {
        let group = match self {
            Self::Volume { group } => group.clone(),
            Self::Disk { .. } => Self::own_group(folder),
            Self::File => return None,
        };
        Some((group, format!("folder_{folder}")))
    }

    /// The disk of DRBD.
    pub fn device(&self, folder: &str) -> String {
        self.volume(folder)
            .map_or_else(|| format!("{LOOP_LINKS}/{folder}"), |(group, volume)| format!("/dev/{group}/{volume}"))
    }

    pub fn file(folder: &str) -> String {
        format!("{FILES}/{folder}.img")
    }

    /// The space that has this disk of DRBD.
    pub fn of_device(folder: &str, device: &str) -> Option<Self> {
        let group = device.strip_prefix("/dev/")?.split('/').next()?.to_owned();
        [Self::File, Self::Volume { group }].into_iter().find(|space| space.device(folder) == device)
    }

    /// As a change in a review.
    pub(super) fn describe(&self, folder: &str, node: &NodeName, size_mb: u64) -> Sentence {
        let size = size_text(size_mb << 20);
        let path = self.device(folder);
        match self {
            Self::Volume { .. } => sentence!("Create the volume {path} with {size} on {node}", path, size, node),
            Self::Disk { id, erase: false } => {
                sentence!("Create the volume {path} with {size} on the empty disk {id} of {node}", path, size, id, node)
            }
            Self::Disk { id, erase: true } => {
                sentence!(
                    "Erase the disk {id} of {node}, and create the volume {path} with {size} on it",
                    id,
                    node,
                    path,
                    size
                )
            }
            Self::File => {
                sentence!("Create the file {path} with {size} on {node}", path = Self::file(folder), size, node)
            }
        }
    }
}

/// One node's choice.
pub(super) struct Chooser<'a> {
    pub(super) wanted: &'a FolderSpec,
    pub(super) conf: &'a Conf,
    /// All nodes of the cluster that have responded.
    pub(super) known: &'a StorageByNode<'a>,
    pub(super) node: &'a NodeName,
    pub(super) storage: &'a NodeStorage,
    pub(super) facts: &'a FolderFacts,
}

impl Chooser<'_> {
    pub(super) fn choose(&self) -> Result<Space, Box<Finding>> {
        let node = self.node;
        let other = || sentence!("Choose another volume group or disk, or a smaller size.");
        let Some(named) = self.wanted.spaces.get(node) else {
            let mut groups: Vec<&VolumeGroup> = self.storage.groups.iter().collect();
            groups.sort_by_key(|group| std::cmp::Reverse(group.free_bytes));
            let disks = self.storage.disks.iter().map(|disk| self.on_disk(disk));
            let mut all = groups.into_iter().map(|group| self.in_group(group)).chain(disks).chain([self.in_file()]);
            return all.find_map(Result::ok).ok_or_else(|| {
                let text = sentence!(
                    "{node} has no volume group, empty disk or system disk with {size} free",
                    node,
                    size = self.size()
                );
                error(text, sentence!("Add a disk and install lvm2, or choose a smaller size.")).into()
            });
        };
        let found = match (self.storage.group(named), self.storage.disk(named)) {
            _ if named.eq_ignore_ascii_case("file") => self.in_file(),
            (Some(group), _) => self.in_group(group),
            (None, Some(disk)) => self.on_disk(disk),
            (None, None) => Err(sentence!("{node} has no volume group or disk {name}", node, name = named)),
        };
        found.map_err(|text| match self.storage.disk(named).filter(|disk| self.needs_erasing(disk)) {
            Some(disk) => {
                error(text, sentence!("To erase the disk, confirm by entering its ID: {id}", id = disk.id)).into()
            }
            None => error(text, other()).into(),
        })
    }

    fn size(&self) -> String {
        size_text(self.wanted.size_mb << 20)
    }

    fn require_room(&self, name: &str, room_bytes: u64) -> Result<(), Sentence> {
        let node = self.node;
        let free = size_text(room_bytes);
        match room_bytes >= self.wanted.size_mb << 20 {
            true => Ok(()),
            false => Err(sentence!("{name} on {node} has room for only {free}", name, node, free)),
        }
    }

    fn others(&self) -> impl Iterator<Item = &NodeStorage> {
        self.known.iter().filter(|(node, _)| *node != self.node).map(|(_, storage)| *storage)
    }

    fn not_local(&self, name: &str) -> Sentence {
        sentence!("{name} may be shared with another node, not local to {node}", name, node = self.node)
    }

    fn in_group(&self, group: &VolumeGroup) -> Result<Space, Sentence> {
        let mut used = self.conf.services.iter().flat_map(start_order).flat_map(things);
        let is_of_service =
            used.any(|thing| matches!(thing, FootprintItem::Volume { group: name, .. } if name == group.name));
        if group.shared || is_of_service || self.others().flat_map(|it| &it.groups).any(|it| it.uuid == group.uuid) {
            return Err(self.not_local(&group.name));
        }
        let space = Space::Volume { group: group.name.clone() };
        let (_, volume) = space.volume(&self.wanted.name).unwrap_or_default();
        if group.volumes.iter().any(|it| it.name == volume) {
            return Err(sentence!(
                "{what} {name} already exists",
                what = "volume",
                name = space.device(&self.wanted.name)
            ));
        }
        self.require_room(&group.name, group.free_bytes).map(|()| space)
    }

    fn needs_erasing(&self, disk: &Disk) -> bool {
        disk.users.is_empty() && !disk.content.is_empty() && !self.wanted.erase.contains(&disk.id)
    }

    fn on_disk(&self, disk: &Disk) -> Result<Space, Sentence> {
        let id = &disk.id;
        let node = self.node;
        let group = Space::own_group(&self.wanted.name);
        if !disk.users.is_empty() {
            return Err(sentence!(
                "The disk {id} is in use on {node}: {users}",
                id,
                node,
                users = disk.users.join(", ")
            ));
        }
        if self.needs_erasing(disk) {
            return Err(sentence!("The disk {id} contains data: {content}", id, content = disk.content.join(", ")));
        }
        if disk.paths > 1 || self.others().any(|other| other.disk(id).is_some()) {
            return Err(self.not_local(id));
        }
        if self.storage.missing.iter().any(|program| program == "lvm") {
            return Err(sentence!("{program} is not installed on {node}", program = "lvm2", node));
        }
        if self.storage.group(&group).is_some() {
            return Err(sentence!("{what} {name} already exists", what = "volume group", name = group));
        }
        let space = Space::Disk { id: id.clone(), erase: !disk.content.is_empty() };
        self.require_room(id, disk.size_bytes.saturating_sub(LVM_BYTES)).map(|()| space)
    }

    fn in_file(&self) -> Result<Space, Sentence> {
        let unsuitable = || sentence!("{path} on {node} is not on ext4 or xfs", path = FILES, node = self.node);
        let room_bytes = self.facts.file_room_bytes.ok_or_else(unsuitable)?.saturating_sub(RESERVE_BYTES);
        self.require_room(FILES, room_bytes).map(|()| Space::File)
    }
}
