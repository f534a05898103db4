//! The record of one service, which all members keep, and its current request.
//!
//! Read only here; `fold` changes it.

use std::collections::BTreeSet;

use model::conf::types::Service;
use model::ids::{Epoch, NodeId, NodeName, ResourceName, Time};
use model::rhel6_text::ServiceState;
use model::status::{Command, Failure, Reason, Request, ResourceStatus};
use serde::{Deserialize, Serialize};

use crate::state::address_record::AddressRecord;
use crate::state::copies::{Copies, CopyState};
use crate::state::databases::replication::Replication;
use crate::types::{AfterStop, Intent};

/// One service. The groups are flattened, because released members expect one JSON object.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ServiceRecord {
    pub state: ServiceState,
    pub reason: Reason,
    pub epoch: Epoch,
    pub last_transition: Option<Time>,
    #[serde(rename = "holder")]
    pub owner: Option<NodeId>,
    pub last_owner: Option<NodeId>,
    pub order: Option<ActiveRequest>,
    pub frozen: bool,
    /// An operator enabled it manually.
    pub enabled_by_hand: bool,
    pub failure: Option<Failure>,
    /// The resources on the owner.
    pub resources: Vec<ResourceStatus>,
    /// Non-critical parts that the owner has stopped, identified by their root resource. If there are any, the service
    /// is partial.
    pub stopped_parts: BTreeSet<ResourceName>,
    /// The copies of its `<database>`. The owner has the primary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub database: Option<Box<Replication>>,
    /// For `require_fencing="0"`.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub addresses: AddressRecord,
    #[serde(flatten)]
    pub copies: Copies,
    #[serde(flatten)]
    pub stop: Stop,
    #[serde(flatten)]
    pub pause: Pause,
    #[serde(flatten)]
    pub round: PlacementRound,
    #[serde(flatten)]
    pub restarts: Restarts,
    #[serde(flatten)]
    pub migration: Migration,
    #[serde(flatten)]
    pub moves: Moves,
}

/// The current or last stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Stop {
    /// The state after it.
    pub after: AfterStop,
    #[serde(flatten)]
    pub attempt: StopAttempt,
}

/// Whether a stop follows one that failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "StopFlags", into = "StopFlags")]
pub enum StopAttempt {
    First,
    /// A stop had failed when this one was decided.
    Repeated,
    /// The repeated stop failed on one of the two nodes of a migration, and continues on the other one.
    FailedOnOneNode,
}

/// `StopAttempt` on the wire.
#[derive(Serialize, Deserialize)]
struct StopFlags {
    was_failed: bool,
    #[serde(default)]
    unstopped: bool,
}

impl From<StopFlags> for StopAttempt {
    fn from(flags: StopFlags) -> Self {
        match (flags.was_failed, flags.unstopped) {
            (_, true) => Self::FailedOnOneNode,
            (true, false) => Self::Repeated,
            (false, false) => Self::First,
        }
    }
}

impl From<StopAttempt> for StopFlags {
    fn from(attempt: StopAttempt) -> Self {
        Self { was_failed: attempt != StopAttempt::First, unstopped: attempt == StopAttempt::FailedOnOneNode }
    }
}

/// Why a stopped service does not start now.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct Pause {
    /// Stopped by an operator, or after it failed to start on every node: not started before the next change of
    /// membership or configuration, or before `retry`.
    pub parked: bool,
    /// Kept until the service has started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry: Option<Retry>,
    /// This node ran services on the other side of a split, so the service is being disabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub split_brain_with: Option<NodeId>,
}

/// The next attempt to start a service that failed to start on every node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Retry {
    pub at: Time,
    /// Consecutive rounds in which no node could start it.
    pub failed_rounds: u32,
}

/// One search for a node, from a failure or a request until the service has started or no node is left.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct PlacementRound {
    /// The failure of the `recovering` service was found by a check (not by a start).
    pub check_failed: bool,
    /// Nodes on which the service failed to start.
    pub tried: BTreeSet<NodeId>,
    /// Prefer this node at the next start.
    pub prefer: Option<NodeId>,
    /// Use this node only if no other can run it.
    pub avoid: Option<NodeId>,
}

/// Restarts by the recovery policy.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct Restarts {
    /// Consecutive restarts (rhel6.md#states).
    #[serde(rename = "restarts")]
    pub count: u32,
    /// When it was restarted in place after a failure; counts against `max_restarts`.
    #[serde(rename = "restart_times")]
    pub times: Vec<Time>,
    /// Consecutive failures on its node directly after the start.
    #[serde(rename = "immediate_failures", default, skip_serializing_if = "is_zero")]
    pub immediate: u32,
    #[serde(rename = "early_failures", default, skip_serializing_if = "is_zero")]
    pub early: EarlyFailures,
}

/// Consecutive failures soon after a start, on any node. They end when the service has run for `EARLY_MS`, or with a
/// request.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct EarlyFailures {
    pub count: u32,
    pub last: Option<Failure>,
    /// Where they occurred since the last pause.
    pub nodes: BTreeSet<NodeId>,
    pub pauses: u32,
}

/// A service or a part that fails within this time after its start has failed early.
pub(crate) const EARLY_MS: u64 = 30_000;

/// After more early failures in a row than this, the recovery slows down.
pub(crate) const EARLY_MAX: u32 = 5;

/// The pause before the next attempt to start something that has had this many pauses before.
pub(crate) fn retry_pause_ms(earlier_pauses: u32) -> u64 {
    const FIRST_MS: u64 = 10_000;
    const LONGEST_MS: u64 = 300_000;
    (FIRST_MS << earlier_pauses.min(16)).min(LONGEST_MS)
}

fn is_zero<T: Default + PartialEq>(count: &T) -> bool {
    *count == T::default()
}

/// Live migration of a virtual machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Migration {
    /// The service migrates to this node, or the migration ended with an unknown result: it may run there and on its
    /// owner.
    pub arriving: Option<NodeId>,
    /// Its agent failed to migrate it; until it is started again, it migrates only on request.
    pub immobile: bool,
    /// It arrived while its new owner was lost, and so possibly after a reboot of that node.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub may_outlive_loss: bool,
    /// The target has not confirmed the migration yet. In a breaking ring, it may never learn of the decision.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_unconfirmed: bool,
}

/// What decides whether a running service moves by itself.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct Moves {
    /// The node that the service left because of standby; it returns when standby ends.
    pub home: Option<NodeId>,
    /// Members that the failover domain preferred to the current owner when they joined.
    pub newcomers: BTreeSet<NodeId>,
    /// Moves to nodes that reached more connectivity targets, oldest first. Holds only the moves that still count
    /// against the limit.
    #[serde(rename = "target_moves", default, skip_serializing_if = "Vec::is_empty")]
    pub for_targets: Vec<TargetMove>,
    /// The nodes from and to which its `<together>` partners have moved because it failed to start. Kept until all have
    /// started, so that a service that can start nowhere moves them to each node only once.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub searched: BTreeSet<NodeId>,
}

/// The service moved to a node that reached more connectivity targets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TargetMove {
    pub at: Time,
    pub to: NodeId,
    /// It failed to start there.
    pub failed: bool,
}

/// The current request of a service.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ActiveRequest {
    pub request: Request,
    /// The member that received the request.
    pub asked_on: NodeId,
    pub since: Time,
    /// The owner of the service when the request came, or when an earlier move had ended.
    pub owner_before: Option<NodeId>,
    /// A stop, start or migration was decided for it.
    pub begun: bool,
    /// The first failure since the request. It explains the result, even if the service then starts elsewhere.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<Failure>,
}

impl ActiveRequest {
    /// Whether the request is a disable or a stop.
    pub fn wants_down(&self) -> bool {
        matches!(self.request.command, Command::Disable { .. } | Command::Stop { .. })
    }
}

impl Default for ServiceRecord {
    /// A new service in the configuration: it has not been started.
    fn default() -> Self {
        Self {
            state: ServiceState::Stopped,
            reason: Reason::New,
            epoch: Epoch(0),
            last_transition: None,
            owner: None,
            last_owner: None,
            order: None,
            frozen: false,
            enabled_by_hand: false,
            failure: None,
            resources: Vec::new(),
            stopped_parts: BTreeSet::new(),
            database: None,
            addresses: AddressRecord::default(),
            copies: Copies::default(),
            stop: Stop { after: AfterStop::Stopped, attempt: StopAttempt::First },
            pause: Pause::default(),
            round: PlacementRound::default(),
            restarts: Restarts::default(),
            migration: Migration::default(),
            moves: Moves::default(),
        }
    }
}

impl ServiceRecord {
    /// The node that it came from, to which it returns if its start fails.
    pub(crate) fn returns_to(&self) -> Option<NodeId> {
        self.round.avoid.filter(|node| !self.moves.searched.contains(node))
    }

    /// It has never run, or its last start failed.
    pub(crate) fn is_untried(&self) -> bool {
        self.last_owner.is_none() || (self.failure.is_some() && !self.round.check_failed)
    }

    /// It runs, or is about to run on a node.
    pub fn is_in_use(&self) -> bool {
        !matches!(self.state, ServiceState::Stopped | ServiceState::Disabled | ServiceState::Uninitialized)
    }

    /// It is disabled, but has not stopped: parts of it may still run on its owner.
    pub fn is_stuck(&self) -> bool {
        self.state == ServiceState::Disabled && self.owner.is_some()
    }

    /// Whether the always-ready resources run on the node.
    pub(crate) fn is_ready_on(&self, node: NodeId) -> bool {
        self.owner == Some(node) || self.copies.nodes.get(&node) == Some(&CopyState::Running)
    }

    /// When the service is started again after it failed to start on every node.
    pub fn next_attempt(&self) -> Option<Time> {
        self.pause.retry.filter(|_| self.state == ServiceState::Stopped && self.pause.parked).map(|retry| retry.at)
    }

    /// It has failed early so often that it is tried only once on each node between two pauses.
    pub fn keeps_failing(&self) -> bool {
        self.restarts.early.count > EARLY_MAX
    }

    /// It has failed to start on some nodes, and other services occupy the rest.
    pub(crate) fn is_crowded_out(&self) -> bool {
        let is_crowded = matches!(self.reason, Reason::ExclusiveConflict { .. });
        self.state == ServiceState::Stopped && is_crowded && !self.round.tried.is_empty()
    }

    /// Whether an operator has stopped or disabled it.
    pub(crate) fn is_ordered_down(&self) -> bool {
        self.order.as_ref().is_some_and(ActiveRequest::wants_down)
    }

    /// The intent to save on disk.
    pub(crate) fn intent(&self) -> Intent {
        Intent {
            disabled: self.state == ServiceState::Disabled
                || (self.state == ServiceState::Stopping && self.stop.after == AfterStop::Disabled),
            frozen: self.frozen,
            enabled: self.enabled_by_hand,
        }
    }
}

impl ServiceRecord {
    /// Whether an operator has requested a relocation whose stop is not decided yet.
    pub(crate) fn is_asked_to_relocate(&self) -> bool {
        self.order.as_ref().is_some_and(|it| !it.begun && matches!(it.request.command, Command::Relocate { .. }))
    }

    /// The migration target that an operator requested, until the migration is decided.
    pub(crate) fn asked_to_migrate(&self) -> Option<&NodeName> {
        match self.order.as_ref().filter(|order| !order.begun).map(|order| &order.request.command) {
            Some(Command::Migrate { to, .. }) => Some(to),
            _ => None,
        }
    }
}

/// Restarts in place that have not expired (rhel6.md#recovery).
pub(crate) fn restarts_used(service: &Service, record: &ServiceRecord, now: Time) -> u32 {
    let counts = |at: &&Time| service.restart_expire_ms == 0 || now.since_ms(**at) < service.restart_expire_ms;
    u32::try_from(record.restarts.times.iter().filter(counts).count()).unwrap_or(u32::MAX)
}

/// Its recovery policy restarts it in place, but it has reached the limit (rhel6.md#recovery).
pub(crate) fn has_exceeded(service: &Service, record: &ServiceRecord, at: Time) -> bool {
    service.recovery.restarts_in_place() && !has_restarts_left(service, record, at)
}

/// A failure counts as immediate within this time after the start.
pub(crate) const IMMEDIATE_MS: u64 = 10_000;
/// Without `max_restarts`, a service is restarted in place after this many immediate failures in a row.
const IMMEDIATE_MAX: u32 = 3;

pub(crate) fn has_restarts_left(service: &Service, record: &ServiceRecord, at: Time) -> bool {
    match service.max_restarts {
        0 if service.restarts_forever || service.recovery.ends_disabled() => true,
        0 => record.restarts.immediate <= IMMEDIATE_MAX && !record.keeps_failing(),
        max => restarts_used(service, record, at) < max,
    }
}
