//! What a node examines for one new file system, beyond the storage that it always reports.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{FileSystem, Plan};
use model::agents::mapping::{self, Runner};
use model::conf::services::start_order::start_order;
use model::conf::types::Conf;
use model::ids::NodeName;

/// The subjects of an inspection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Inspect")]
pub struct InspectionRequest {
    /// The ID of the disk.
    pub disk: String,
    pub mountpoint: String,
    /// The systemd units of the service that gets the file system.
    #[serde(default)]
    pub units: BTreeSet<String>,
}

impl InspectionRequest {
    /// `None` if the plan creates no file system that this node can mount.
    pub fn of(plan: &Plan, node: &NodeName, conf: &Conf) -> Option<Self> {
        let (disk, mountpoint, service) = match plan {
            Plan::CreateVolume { disk, mountpoint, service, .. } => (disk, mountpoint, service.as_ref()),
            Plan::CreateDrbd(new) => (new.disks.get(node)?, &new.mountpoint, Some(&new.service)),
            Plan::LogIn { .. }
            | Plan::GrowVolume { .. }
            | Plan::AddNodes { .. }
            | Plan::ConvertGroup { .. }
            | Plan::SetUpSbd(_)
            | Plan::ResolveSplitBrain { .. } => return None,
        };
        let resources = service.and_then(|service| conf.service(service)).into_iter().flat_map(start_order);
        let units = resources.filter_map(|resource| match mapping::map(resource).ok()?.runner {
            Runner::Systemd { unit } => Some(unit),
            _ => None,
        });
        Some(Self { disk: disk.clone(), mountpoint: mountpoint.clone(), units: units.collect() })
    }
}

/// The result on one node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Inspection {
    pub mountpoint: MountPoint,
    /// The node can copy the files at the mount point to a new volume. Release 0.6.0 cannot.
    pub copies_files: bool,
    /// A mount or automount unit of systemd for the mount point.
    pub mount_unit: Option<String>,
    pub sector_bytes: u64,
    /// The entry of /etc/fstab that names the disk or one of its partitions.
    pub fstab_source: Option<String>,
    /// The disk or partition whose file system is marked as mounted.
    pub marked_mounted: Option<String>,
    /// Devices that the kernel holds, and programs that write to them.
    pub users: Vec<String>,
    /// multipath holds I/O back for ever, or for a minute or more, when all paths fail.
    pub multipath_queues: bool,
    /// A filter in lvm.conf rejects the disk.
    pub filtered: bool,
    /// How long iSCSI holds I/O back when the connection is lost.
    pub iscsi_timeout_s: Option<u64>,
    /// The name by which LVM records this node as an owner. `None` until `system_id_source` is set.
    pub system_id: Option<String>,
    /// Units of the service that systemd also starts at boot.
    pub units_at_boot: Vec<String>,
    /// No fence method of this node has a current proof.
    pub fencing_untested: bool,
    /// The clock of the node when it responded, in milliseconds since 1970.
    pub clock_ms: u64,
}

/// What is at the path of a mount point.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum MountPoint {
    /// An empty directory, or nothing yet.
    #[default]
    Empty,
    HasFiles,
    Mounted,
    /// A file or a symbolic link is in the way.
    NotADirectory,
}

/// An inspection as luci or `ccs` received it.
#[derive(Debug, Clone)]
pub struct ReceivedInspection {
    pub node: NodeName,
    pub subjects: InspectionRequest,
    pub result: Result<Inspection, String>,
    /// By the clock of the receiver, in milliseconds since 1970.
    pub received_ms: u64,
}

/// The node whose files a new volume gets: the one where the service last ran, or else the only one that has files.
pub fn source_of_files<'a>(
    plan: &Plan,
    nodes: &'a [ReceivedInspection],
    last_node: Option<&NodeName>,
) -> Option<&'a NodeName> {
    if !matches!(plan, Plan::CreateVolume { file_system: FileSystem::Ext4 | FileSystem::Xfs, .. }) {
        return None;
    }
    let found = nodes.iter().filter_map(|it| Some((&it.node, it.result.as_ref().ok()?)));
    let candidates =
        found.filter(|(node, it)| it.mountpoint == MountPoint::HasFiles && last_node.is_none_or(|last| last == *node));
    match Vec::from_iter(candidates)[..] {
        [(node, found)] if found.copies_files => Some(node),
        _ => None,
    }
}
