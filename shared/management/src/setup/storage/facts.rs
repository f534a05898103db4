//! The storage of a node as ricci reports it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::drbd;
use super::sbd::{NodeSbd, SbdDisk};
use model::agents::programs::Platform;
use model::ids::NodeName;

/// The storage of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeStorage {
    /// The name with which the node logs in to iSCSI targets.
    pub initiator: Option<String>,
    #[serde(default)]
    pub sessions: Vec<Session>,
    #[serde(default)]
    pub disks: Vec<Disk>,
    #[serde(default)]
    pub groups: Vec<VolumeGroup>,
    /// Mount points in /etc/fstab.
    #[serde(default)]
    pub fstab: Vec<String>,
    /// Programs that storage needs and that are not installed, for example `iscsiadm` or `mkfs.xfs`.
    #[serde(default)]
    pub missing: Vec<String>,
    /// Kernel modules that storage needs and that the running kernel does not have.
    #[serde(default)]
    pub missing_modules: Vec<String>,
    /// As `uname -n` prints it. LVM and DRBD identify the node by this name.
    #[serde(default)]
    pub hostname: String,
    /// The IP address of the node on each cluster link; empty while corosync is not running.
    #[serde(default)]
    pub addresses: Vec<String>,
    /// Names of clustered volume groups of RHEL 6, which LVM cannot use until they are converted.
    #[serde(default)]
    pub clustered_groups: Vec<String>,
    #[serde(default)]
    pub locks: LockManagers,
    #[serde(default)]
    pub drbd: Vec<drbd::Resource>,
    /// Replicated folders that no service uses, with their mount points.
    #[serde(default)]
    pub unused_folders: std::collections::BTreeMap<String, String>,
    /// Why the DRBD resources are unknown.
    #[serde(default)]
    pub drbd_problem: Option<String>,
    /// Decides which packages provide the missing programs.
    #[serde(default)]
    pub platform: Platform,
    /// `None` from a ricci that does not support several portals.
    #[serde(default)]
    pub multipath_running: Option<bool>,
    /// Names of volume groups that LVM ignores, because their disks are not in its devices file.
    #[serde(default)]
    pub unlisted_groups: Vec<String>,
    /// Always `false`. Release 0.6.0 treats a node that omits it as too old for GFS2.
    #[serde(default)]
    pub lacks_copies: bool,
    /// `None` from a ricci that does not support SBD.
    #[serde(default)]
    pub sbd: Option<NodeSbd>,
}

/// The state of dlm and lvmlockd on a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LockManagers {
    pub dlm_running: bool,
    pub lvmlockd_running: bool,
    pub lockspaces: Vec<Lockspace>,
}

/// The locks of one GFS2 file system or shared volume group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Lockspace {
    pub name: String,
    /// dlm grants no locks: it waits for fencing, quorum or recovery.
    pub blocked: bool,
}

/// A log-in to an iSCSI target.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "IscsiSession")]
pub struct Session {
    pub portal: String,
    pub target: String,
}

/// A whole disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Disk {
    /// World-wide name or serial number: the same on every node.
    pub id: String,
    /// Device name on this node.
    pub name: String,
    /// A path in /dev/disk/by-id, which stays the same after a reboot.
    #[serde(default)]
    pub link: Option<String>,
    pub size_bytes: u64,
    #[serde(default)]
    pub model: String,
    /// File systems, partitions and volume groups on it.
    #[serde(default)]
    pub content: Vec<String>,
    /// Mount points and active volumes.
    #[serde(default)]
    pub users: Vec<String>,
    /// Connections to it that no multipath device combines.
    pub paths: usize,
}

/// A volume group of LVM.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct VolumeGroup {
    pub name: String,
    pub uuid: String,
    pub size_bytes: u64,
    pub free_bytes: u64,
    /// The node that may use it; empty if all may.
    #[serde(default)]
    pub system_id: String,
    /// Several nodes can use it at the same time, with locks of dlm.
    #[serde(default)]
    pub shared: bool,
    #[serde(default)]
    pub volumes: Vec<Volume>,
}

/// A logical volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "LogicalVolume")]
pub struct Volume {
    pub name: String,
    pub uuid: String,
    pub size_bytes: u64,
    /// Whether this node has activated it.
    pub active: bool,
}

/// The storage of one node, or why it is unknown.
#[derive(Debug, Clone)]
pub struct NodeFacts {
    pub name: NodeName,
    pub storage: Result<NodeStorage, String>,
}

/// The nodes that have reported their storage.
pub(crate) type StorageByNode<'a> = [(&'a NodeName, &'a NodeStorage)];

impl NodeFacts {
    /// Name and storage, if the node has reported it.
    pub fn known(&self) -> Option<(&NodeName, &NodeStorage)> {
        self.storage.as_ref().ok().map(|storage| (&self.name, storage))
    }
}

impl NodeStorage {
    pub fn disk(&self, id: &str) -> Option<&Disk> {
        self.disks.iter().find(|disk| disk.id == id)
    }

    pub fn group(&self, name: &str) -> Option<&VolumeGroup> {
        self.groups.iter().find(|group| group.name == name)
    }

    pub fn drbd(&self, name: &str) -> Option<&drbd::Resource> {
        self.drbd.iter().find(|resource| resource.name == name)
    }

    /// The SBD header of a disk.
    pub fn sbd_disk(&self, id: &str) -> Option<&SbdDisk> {
        self.sbd.as_ref()?.disk(self.disk(id)?.link.as_ref()?)
    }

    /// A volume that this node has activated.
    pub(super) fn active(&self, group: &str, volume: &str) -> Option<&Volume> {
        self.group(group)?.volumes.iter().find(|one| one.name == volume && one.active)
    }
}
