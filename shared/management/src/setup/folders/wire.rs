//! What ricci is asked about a replicated folder, its steps, and the file that configures DRBD for it.

use std::collections::BTreeMap;

use model::ids::NodeName;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Contents, Space};
use crate::setup::storage::drbd::Definition;

/// The first line of the file. Only a resource with this line is grown or removed.
const HEADING: &str = "# Replicated folder of the cluster: ";

/// A node that returns catches up at a useful speed while clients write. By default, DRBD stops at 100 MB/s.
const DISK: &str = "on-io-error detach; c-min-rate 10M; c-max-rate 2G; c-fill-target 1M; ";
/// With the default of 0.5 s, a node that only pauses would be fenced.
const NET: &str = "ping-int 3; ping-timeout 30; connect-int 5; cram-hmac-alg sha256; ";

/// Everything that is decided about a new folder.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Layout {
    pub mountpoint: String,
    pub size_mb: u64,
    /// The node whose files are copied.
    pub source: NodeName,
    pub spaces: BTreeMap<NodeName, Space>,
    pub definition: Definition,
}

impl Layout {
    pub fn name(&self) -> &str {
        &self.definition.resource
    }

    /// The source first.
    pub fn nodes(&self) -> Vec<NodeName> {
        [&self.source].into_iter().chain(self.spaces.keys().filter(|node| **node != self.source)).cloned().collect()
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FolderQuery {
    /// The name of the DRBD resource.
    pub name: String,
    /// Default: that of the existing folder.
    pub mountpoint: Option<String>,
}

/// What one node has at the place of a folder.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FolderFacts {
    /// The space that the files at the mount point take; 0 if there are none.
    pub bytes: u64,
    /// Free space on the file system that contains the mount point.
    pub free_bytes: u64,
    /// The mount point without symbolic links, if it has any.
    pub real_path: Option<String>,
    /// File systems that are mounted there or below.
    pub mounts: Vec<String>,
    /// Free space for a file as the disk. `None` if the file system is not suitable.
    pub file_room_bytes: Option<u64>,
    /// `None`: the node has no such folder.
    pub backing: Option<BackingSpace>,
    /// `None` from a ricci of release 0.4.0.
    pub data: Option<FolderData>,
}

/// The data of a folder on one node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FolderData {
    pub contents: Contents,
    /// The directory of this node that got the files in the folder's last mount, if it still exists.
    pub copied_to: Option<String>,
    /// The files at the mount point of the query have changed since ricci copied them to a folder or a disk.
    pub has_newer_files: bool,
    /// Of a copy that is running.
    pub progress: Option<CopyProgress>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct CopyProgress {
    pub done_bytes: u64,
    pub total_bytes: u64,
}

/// The space of an existing folder.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
#[schemars(rename = "Backing")]
pub struct BackingSpace {
    pub mountpoint: String,
    /// The volume or the file.
    pub path: String,
    pub size_bytes: u64,
    /// By how much it can grow.
    pub room_bytes: u64,
}

/// A step on one node. Each can be repeated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "step", rename_all = "kebab-case")]
pub enum FolderStep {
    /// Takes the space, and starts DRBD now and at boot. The node must have the folder's secret.
    Create { definition: Box<Definition>, mountpoint: String, space: Space, size_mb: u64 },
    /// Copies the files at the mount point while they are in use, so that `Fill` has little left to do.
    PrepareFill { name: String },
    /// Gives the folder the files at the mount point. Refused once a service has used the folder.
    Fill { name: String },
    /// Gives a new volume on a shared disk the files at its mount point. Refused while cluster.conf uses the group.
    FillVolume { group: String, volume: String, mountpoint: String, pass: VolumePass },
    /// Enlarges the space of this node.
    Enlarge { name: String, size_mb: u64 },
    /// Lets DRBD and the file system use the enlarged space.
    Resize { name: String },
    /// Copies the files of a mounted folder while they are in use, so that `Unpack` has little left to do.
    PrepareUnpack { name: String },
    /// Copies the files out of the folder: to the mount point, whose files are renamed, or else beside it.
    Unpack { name: String, in_place: bool },
    /// Ends a running copy, and returns when its step has ended.
    Abort { name: String },
    /// Stops DRBD, and frees the space. Refused while cluster.conf uses the folder, and unless `Contents::may_free`.
    Destroy {
        name: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        given_up: Option<Contents>,
    },
}

/// The parts of the copy onto a new volume, in their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum VolumePass {
    /// Copies nothing. The other passes replace what the volume has.
    RequireEmpty,
    /// The files are in use.
    First,
    Last,
}

impl VolumePass {
    /// The name for the progress of the copy, and for `FolderStep::Abort`. No folder can have it.
    pub fn copy_name(group: &str, volume: &str) -> String {
        format!("{group}/{volume}")
    }
}

/// The secret with which the two nodes authenticate each other.
pub fn secret_name(folder: &str) -> String {
    format!("{folder}.folder-key")
}

/// The file for /etc/drbd.d; `None` if it cannot hold one of the values.
pub fn render(definition: &Definition, mountpoint: &str, secret: &str) -> Option<String> {
    let is_plain = (1..64).contains(&secret.len()) && secret.chars().all(|letter| letter.is_ascii_alphanumeric());
    let text = definition.render_with(DISK, &format!("{NET}shared-secret \"{secret}\"; "))?;
    (is_plain && super::input::check_mountpoint(mountpoint).is_none()).then(|| format!("{HEADING}{mountpoint}\n{text}"))
}

/// The mount point in a file that `render` has made.
pub fn mountpoint_of(file: &str) -> Option<&str> {
    file.lines().next()?.strip_prefix(HEADING).filter(|path| super::input::check_path(path).is_none())
}
