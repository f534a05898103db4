//! Shared storage of a cluster: what nodes report (`facts`), what an administrator can request (`Plan`), and the steps
//! that carry it out (`steps`).
//!
//! Pure. ricci reads the facts of its node and runs single steps. luci and `ccs` collect the facts of all nodes, run
//! the `checks`, have them inspect the place of a new file system, run the steps, and compare the nodes afterwards. Disks are identified by world-wide name or serial
//! number, because device names differ between nodes.

mod checks;
pub mod drbd;
mod edits;
mod facts;
mod inspection;
mod paths;
pub mod sbd;
mod steps;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use model::ids::{NodeName, ServiceName};

pub use checks::{check, check_edits, check_inspections, check_sbd, compare};
pub(super) use checks::{check_drbd_node, check_hostnames, check_mount_point};
pub(super) use edits::{attributes, in_start_order, inside_drbd, mount_of_drbd, resource};
pub use edits::{edits, nodes_without_mount};
pub(super) use facts::StorageByNode;
pub use facts::{Disk, LockManagers, Lockspace, NodeFacts, NodeStorage, Session, Volume, VolumeGroup};
pub use inspection::{Inspection, InspectionRequest, MountPoint, ReceivedInspection, source_of_files};
pub use paths::{multipath_advice, split_portal};
pub use steps::{Step, StepRequest, stages};

/// File systems for one node at a time, and GFS2 for all.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum FileSystem {
    Ext4,
    Xfs,
    Gfs2,
}

impl FileSystem {
    pub const ALL: [Self; 3] = [Self::Ext4, Self::Xfs, Self::Gfs2];

    pub fn name(self) -> &'static str {
        match self {
            Self::Ext4 => "ext4",
            Self::Xfs => "xfs",
            Self::Gfs2 => "gfs2",
        }
    }

    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|one| one.name() == name)
    }
}

/// What an administrator asks for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "plan", rename_all = "kebab-case", deny_unknown_fields)]
#[schemars(rename = "StoragePlan")]
pub enum Plan {
    /// Log in to an iSCSI target on all nodes, now and at boot.
    LogIn {
        portal: String,
        target: String,
        /// For CHAP; the password is never part of a plan.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        user: Option<String>,
    },
    /// Create a volume with a file system on a shared disk, and add it to a service.
    CreateVolume {
        disk: String,
        group: String,
        volume: String,
        /// The whole disk if absent.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        size_mb: Option<u64>,
        file_system: FileSystem,
        mountpoint: String,
        /// Absent for a GFS2 file system that every node mounts.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        service: Option<ServiceName>,
        /// The ID of the disk again, to erase what is on it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        erase: Option<String>,
        /// Multiple mount protection of ext4. It delays the mount after a crash.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        mmp: bool,
    },
    /// Enlarge a volume and its file system while the service runs.
    GrowVolume { group: String, volume: String, add_mb: u64 },
    /// Prepare a GFS2 file system for nodes that were added: add journals, and mount it there.
    AddNodes { group: String, volume: String },
    /// Convert a clustered volume group of RHEL 6. Its data is kept.
    ConvertGroup {
        group: String,
        /// For all nodes at once (GFS2) instead of one node at a time.
        shared: bool,
        /// The name of the group again, to confirm that the old cluster has stopped.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        confirm: Option<String>,
    },
    /// Create a DRBD resource with a file system from two local disks, and add it to a service.
    CreateDrbd(NewDrbd),
    /// Fence through shared disks: write their headers, start sbd on all nodes, and add the fence methods.
    SetUpSbd(sbd::NewSbd),
    /// Reconnect a DRBD resource after a split brain.
    ResolveSplitBrain {
        resource: String,
        /// The node whose changes are lost.
        discard: NodeName,
        /// The name of that node again.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        confirm: Option<String>,
    },
}

/// The settings of a new DRBD resource.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(inline)]
pub struct NewDrbd {
    pub resource: String,
    /// The ID of a disk for each of two nodes.
    pub disks: BTreeMap<NodeName, String>,
    pub file_system: FileSystem,
    pub mountpoint: String,
    pub service: ServiceName,
    /// The IDs of the disks whose data may be erased.
    #[serde(default)]
    pub erase: Vec<String>,
}

/// `500M`, `2G`, `1T`; a number alone means GB.
pub fn parse_size_mb(text: &str) -> Option<u64> {
    let text = text.trim().to_ascii_lowercase();
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let unit_mb: u64 = match unit {
        "m" | "mb" | "mi" | "mib" => 1,
        "" | "g" | "gb" | "gi" | "gib" => 1 << 10,
        "t" | "tb" | "ti" | "tib" => 1 << 20,
        _ => return None,
    };
    let (whole, fraction) = number.trim_end().split_once(['.', ',']).unwrap_or((number.trim_end(), "0"));
    // With three digits, the mark may separate thousands.
    if !(1..=2).contains(&fraction.len()) || !fraction.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    let part_mb = (format!("{fraction:0<2}").parse::<u64>().ok()? * unit_mb).div_ceil(100);
    whole.parse::<u64>().ok()?.checked_mul(unit_mb)?.checked_add(part_mb).filter(|mb| *mb > 0)
}

/// A size as administrators read it.
pub fn size_text(bytes: u64) -> String {
    match bytes >> 20 {
        mb @ 0..10_240 => format!("{mb} MB"),
        mb => format!("{} GB", mb >> 10),
    }
}
