//! The request with which `ccs --sync` replaces the files of a node, whatever they hold.

use model::conf::finding::Finding;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::wire::api::CorosyncKey;

/// The files that a node should have.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RepairNode {
    /// cluster.conf.
    pub text: String,
    pub key: CorosyncKey,
    /// Author and reason, for the log.
    pub origin: String,
    /// The text is in force in a quorate cluster, so it also replaces a higher version.
    #[serde(default)]
    pub active: bool,
}

/// What the repair did.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Repaired")]
pub struct RepairResult {
    /// Copies of replaced files that were not simply an earlier version.
    pub backups: Vec<String>,
    /// The cluster was stopped on the node and is starting again; the node report shows the result.
    pub restarting: bool,
    /// Warnings of the node's agents.
    pub findings: Vec<Finding>,
}
