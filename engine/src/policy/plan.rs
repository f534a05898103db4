//! The policy's decisions, and its inputs other than the shared state.

use std::collections::{BTreeMap, BTreeSet};

use model::ids::{ConfVersion, Epoch, NodeId, ServiceName, Time};
use model::status::Reason;

use crate::event::LeftReason;
use crate::message::Decision;
use crate::state::reachability::Reachability;

/// A decision that was sent and not delivered yet. It is not sent twice.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum PendingDecision {
    Service(ServiceName, Epoch),
    Fence(NodeId, u32),
    Node(NodeId),
    Switch(ConfVersion),
}

impl PendingDecision {
    pub(crate) fn of(decision: &Decision) -> Self {
        match decision {
            Decision::Start { service, epoch, .. }
            | Decision::Stop { service, epoch, .. }
            | Decision::Migrate { service, epoch, .. }
            | Decision::Prepare { service, epoch, .. }
            | Decision::Decline { service, epoch, .. }
            | Decision::Stable { service, epoch }
            | Decision::Roster { service, epoch, .. }
            | Decision::TakeOver { service, epoch, .. }
            | Decision::Settle { service, epoch, .. } => Self::Service(service.clone(), *epoch),
            Decision::Fence { victim, attempt, .. } => Self::Fence(*victim, *attempt),
            Decision::Unfenceable { victim: node }
            | Decision::Reset { victim: node, .. }
            | Decision::LeftCleanly { node }
            | Decision::Assume { node, .. } => Self::Node(*node),
            Decision::Switch { version, .. } => Self::Switch(*version),
        }
    }
}

/// Decisions that were not delivered yet, and unlawful ones that are not repeated for a while.
#[derive(Debug, Clone, Default)]
pub(crate) struct PendingDecisions {
    sent: BTreeSet<PendingDecision>,
    held_back: BTreeMap<PendingDecision, Time>,
}

impl PendingDecisions {
    pub(crate) fn contains(&self, pending: &PendingDecision) -> bool {
        self.sent.contains(pending) || self.held_back.contains_key(pending)
    }

    /// Whether any of these decisions is about a service.
    pub(crate) fn concern_services(&self) -> bool {
        self.sent.iter().chain(self.held_back.keys()).any(|pending| matches!(pending, PendingDecision::Service(..)))
    }

    pub(crate) fn send(&mut self, pending: PendingDecision) {
        self.sent.insert(pending);
    }

    /// Marks a decision as delivered.
    pub(crate) fn mark_delivered(&mut self, pending: &PendingDecision) {
        self.sent.remove(pending);
    }

    pub(crate) fn hold_back(&mut self, pending: PendingDecision, until: Time) {
        self.held_back.insert(pending, until);
    }

    /// When the next one may be sent again.
    pub(crate) fn next_release(&self) -> Option<Time> {
        self.held_back.values().min().copied()
    }

    /// Removes those that may be sent again.
    pub(crate) fn release(&mut self, now: Time) -> Vec<PendingDecision> {
        self.held_back.extract_if(.., |_, until| *until <= now).map(|(pending, _)| pending).collect()
    }
}

/// When this member detected a loss. This differs between members, so only the timing of decisions depends on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct LossDetection {
    /// When the node was first lost. A brief return does not restart the delay.
    pub(crate) at: Time,
    pub(crate) reason: LeftReason,
    /// When quorum was first restored after the loss.
    pub(crate) quorum_back: Option<Time>,
}

/// The policy's inputs other than the shared state.
pub(crate) struct LocalInputs<'a> {
    pub(crate) now: Time,
    pub(crate) losses: &'a BTreeMap<NodeId, LossDetection>,
    /// When the fence devices of a node reported that it is off.
    pub(crate) found_off: &'a BTreeMap<NodeId, Time>,
    pub(crate) pending_decisions: &'a PendingDecisions,
    /// The nodes in the corosync ring.
    pub(crate) ring: &'a [NodeId],
    /// This node's service network is up.
    pub(crate) service_link_works: bool,
    pub(crate) reachability: &'a Reachability,
}

/// The decisions.
#[derive(Debug, Default)]
pub(crate) struct Plan {
    pub(crate) decisions: Vec<(Decision, Reason)>,
    /// When to run again even without an event.
    pub(crate) wake_at: Option<Time>,
}

impl Plan {
    pub(crate) fn wake(&mut self, at: Time) {
        self.wake_at = Some(self.wake_at.map_or(at, |earlier| earlier.min(at)));
    }
}
