//! The answer of a node that is missing when the cluster forms: whether it has left the cluster cleanly.

use model::ids::NodeId;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CleanLeaveAnswer {
    /// Of the corosync key.
    pub proof: String,
    /// The node ID with which it has left. `null` if it has not left cleanly since it booted, or may run services again.
    pub left_as: Option<NodeId>,
}
