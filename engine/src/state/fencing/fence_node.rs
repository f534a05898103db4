//! Tracks a `fence_node` command that runs on this node.

use model::ids::{BootId, Time};

use crate::types::MethodAttempt;

/// A node that an operator fences from this node.
#[derive(Debug, Clone)]
pub(crate) struct ManualFencing {
    pub(crate) boot: Option<BootId>,
    /// The methods that were tried, and the deadline for the report.
    pub(crate) ended: Option<(Vec<MethodAttempt>, Time)>,
}
