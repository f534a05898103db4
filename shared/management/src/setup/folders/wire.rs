//! What ricci is asked about a replicated folder, its steps, and the file that configures DRBD for it.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use shared::ids::NodeName;

use super::Space;
use crate::setup::storage::drbd::Definition;

/// The first line of the file. Only a resource with this line is grown or removed.
const HEADING: &str = "# Replicated folder of the cluster: ";

/// A node that returns catches up at a useful speed while clients write.
const DISK: &str = "on-io-error detach; c-min-rate 10M; c-fill-target 1M; ";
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
    pub backing: Option<Backing>,
}

/// The space of an existing folder.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Backing {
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
    /// Makes a new file system with the files at the mount point. Refused once cluster.conf uses the folder.
    Fill { name: String },
    /// Enlarges the space of this node.
    Enlarge { name: String, size_mb: u64 },
    /// Lets DRBD and the file system use the enlarged space.
    Resize { name: String },
    /// Copies the files out of the folder: to the mount point, whose files are renamed, or else beside it.
    Unpack { name: String, in_place: bool },
    /// Stops DRBD, and frees the space. Refused while cluster.conf uses the folder.
    Destroy { name: String },
}

/// The secret with which the two nodes authenticate each other.
pub fn secret_name(folder: &str) -> String {
    format!("{folder}.folder-key")
}

/// The file for /etc/drbd.d; `None` if it cannot hold one of the values.
pub fn render(definition: &Definition, mountpoint: &str, secret: &str) -> Option<String> {
    let is_plain = (1..64).contains(&secret.len()) && secret.chars().all(|letter| letter.is_ascii_alphanumeric());
    let text = definition.render_with(DISK, &format!("{NET}shared-secret \"{secret}\"; "))?;
    (is_plain && super::wanted::check_mountpoint(mountpoint).is_none())
        .then(|| format!("{HEADING}{mountpoint}\n{text}"))
}

/// The mount point in a file that `render` has made.
pub fn mountpoint_of(file: &str) -> Option<&str> {
    file.lines().next()?.strip_prefix(HEADING).filter(|path| super::wanted::check_mountpoint(path).is_none())
}
