//! What `ccs` exchanges with ricci to back up a cluster, and to rebuild it on fresh nodes.

use std::collections::{BTreeMap, BTreeSet};

use model::conf::services::service_files::FileSet;
use model::ids::{NodeName, ServiceName};
use model::sentence::Text;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The most that the files of one service take as JSON, with their paths, owners and served versions.
pub const PACKED_BYTES_MAX: usize = 128 << 20;

/// The files that follow a service, by their full paths.
pub type PackedFiles = BTreeMap<String, PackedFile>;

/// The files of a service on one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PackedService {
    /// As they are on the disk.
    pub files: PackedFiles,
    /// Newest first. Empty if the servers have started with `files`.
    pub served: Vec<PackedVersion>,
    /// Why the servers may not start with `files`.
    pub refusal: Option<Text>,
}

/// An earlier version with which the servers have run, as its differences from the files on the disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PackedVersion {
    pub id: String,
    /// The servers have started with it, and not only reloaded it.
    pub has_started: bool,
    pub files: PackedFiles,
    pub absent: BTreeSet<String>,
}

/// A file, folder or link with its contents.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PackedFile {
    pub kind: PackedKind,
    pub mode: u32,
    /// By name, because nodes can have different numbers.
    pub user: String,
    pub group: String,
    /// Its capabilities and ACLs, in a form that only ricci reads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attributes: Option<serde_json::Value>,
    /// The contents of a regular file.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub base64: String,
}

impl std::fmt::Debug for PackedFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("PackedFile(contents not shown)")
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum PackedKind {
    Folder,
    File,
    /// With its target.
    Link(String),
}

/// An unfinished rebuild. Only this record distinguishes its nodes from those of the original cluster, which have the
/// same key and configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RebuildState {
    /// Identifies the archive and the configuration. `None`: the node is not being rebuilt.
    pub id: Option<String>,
    /// The node has everything from the archive, and the cluster may have run on it since.
    pub is_prepared: bool,
}

/// A step of a rebuild on one node. Each can be repeated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RebuildStep {
    /// As in `RebuildState`.
    pub id: String,
    pub action: RebuildAction,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum RebuildAction {
    /// Refused on a node that has a cluster.conf, unless this rebuild has written it.
    Begin,
    /// Makes the paths of a service equal to `contents`. The node keeps its former files as a version, and
    /// the `served` versions for a failed start.
    InstallFiles {
        service: ServiceName,
        node: NodeName,
        files: FileSet,
        contents: PackedFiles,
        #[serde(default)]
        served: Vec<PackedVersion>,
    },
    /// Ends the preparation. The cluster will not start the `disabled` services, which are named by their instance.
    Prepare {
        disabled: BTreeSet<ServiceName>,
    },
    End,
}
