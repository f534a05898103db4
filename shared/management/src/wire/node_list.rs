//! The answer to a node that is not a member: which nodes the running cluster has.

use model::ids::{ConfVersion, NodeName};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeListAnswer {
    /// Of the corosync key.
    pub proof: String,
    /// `null` unless this node is a member of a cluster with quorum.
    pub active: Option<NodeList>,
}

/// The nodes of the active cluster.conf.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeList {
    pub cluster: String,
    pub version: ConfVersion,
    pub nodes: Vec<NodeName>,
}
