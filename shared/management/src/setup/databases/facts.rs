//! What a node reports before it gets a copy of a database: the bodies of `api::path::COPY_INSPECTION` and
//! `api::path::COPY_SET_ASIDE`.

use std::collections::BTreeMap;
use std::net::IpAddr;

use model::ids::NodeName;
use model::sentence::Text;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::wire::servers::{Listener, Server};

/// The server whose data folder is meant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CopyQuery {
    pub server: Server,
    /// Default: the folder of the distribution.
    #[serde(default)]
    pub directory: Option<String>,
    /// Default: the port in the configuration of the server.
    #[serde(default)]
    pub port: Option<u16>,
    /// The addresses of the service.
    #[serde(default)]
    pub addresses: Vec<IpAddr>,
}

/// What a node found.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct CopyFacts {
    /// The package of the server in the node's distribution.
    pub package: Option<String>,
    /// `None`: the server is not installed.
    pub installed: Option<InstalledServer>,
    /// The addresses of the query that are in no attached network.
    pub unattached: Vec<IpAddr>,
    /// The attached network that contains the first address: `192.0.2.0/24`.
    pub network: Option<String>,
}

/// An installed server and its data folder.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(inline)]
#[schemars(rename = "Installed")]
pub struct InstalledServer {
    /// The part of the version that all copies must share: `15`.
    pub version: String,
    /// The oldest version that the cluster can replicate, if the installed one is older.
    pub version_needed: Option<String>,
    /// As `uname -m` prints it.
    pub architecture: String,
    pub directory: String,
    pub contents: Contents,
    pub bytes: u64,
    /// Of the file system that holds the folder.
    pub free_bytes: u64,
    /// The folder is a mount point or on a network file system, so it cannot be renamed or is not the node's own.
    pub is_mounted: bool,
    pub port: u16,
    /// The unit of the distribution.
    pub unit: Option<String>,
    /// Other programs that listen on the port.
    pub listeners: Vec<Listener>,
    /// What data can depend on: `locale de_DE.utf8`, `extension citext`. Earlier releases do not report it.
    pub provides: Option<Vec<String>>,
    /// The settings of its configuration that must be in cluster.conf to apply to all instances.
    pub settings: BTreeMap<String, String>,
    /// The names of those that a replicated server cannot have.
    pub unsupported_settings: Vec<String>,
}

/// What a data folder contains.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "contents", rename_all = "kebab-case")]
#[schemars(inline)]
pub enum Contents {
    #[default]
    Nothing,
    /// The empty server that the package has created.
    Fresh,
    /// Data that the cluster does not manage.
    Data,
    /// A copy of a database that is or was in a cluster.
    Managed { database: String },
}

impl InstalledServer {
    /// Whether the folder contains anything that a user may need.
    pub fn has_data(&self) -> bool {
        matches!(self.contents, Contents::Data | Contents::Managed { .. })
    }
}

/// The answer of one node, or why there is none.
#[derive(Debug, Clone)]
pub struct Report {
    pub node: NodeName,
    pub facts: Result<CopyFacts, Text>,
}
