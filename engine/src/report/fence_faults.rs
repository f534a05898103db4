//! The faults of fence devices that a prediction assumes, and what they have caused so far.

use std::collections::BTreeSet;

use model::ids::{NodeId, Time};

/// What is wrong with the fence devices. By default, all of them work.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct FenceFaults {
    /// Methods whose agents fail, by node and position.
    pub(super) methods: BTreeSet<(NodeId, u32)>,
    /// Guests that their hypervisor does not report as gone.
    pub(super) unconfirmed_guests: BTreeSet<NodeId>,
}

/// The fencing of a prediction so far.
#[derive(Debug, Clone, Default)]
pub(super) struct FencingProgress {
    /// The methods that have failed, by node and position.
    pub(super) failed: BTreeSet<(NodeId, u32)>,
    /// When an agent first acted on a node.
    pub(super) first_effect: Option<Time>,
    /// An agent failed before that, which takes an unknown time.
    pub(super) is_late: bool,
}
