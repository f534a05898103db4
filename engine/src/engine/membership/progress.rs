//! This node's progress in joining and leaving the group.

use std::collections::{BTreeMap, BTreeSet};

use model::ids::{NodeId, RequestId, Time};

use crate::engine::membership::merging::Parting;
use crate::message::{Hello, Message, Partition, Rejoin, StateTag};

/// The phase of the daemon.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DaemonPhase {
    /// Nothing has happened yet.
    New,
    /// Agents are checking what runs on this node.
    Probing,
    /// In the group, or joining it.
    InGroup,
    /// corosync stopped; all services on this node are being stopped.
    Cut,
    /// `Action::Exit` was returned.
    Ended,
}

/// Maximum messages that a node keeps while it waits for a snapshot. With more, it waits for its next hello.
const BACKLOG_MAX: usize = 10_000;

/// How far this node is on its way to the shared state.
///
/// ```text
/// Greeting ──own hello──▶ AwaitingState ──snapshot, or any proposal──▶ Member
///                            │     ▲                                     ▲
///                     propose▼     │own proposal is outdated             │
///                           Proposing ──snapshot, or any proposal────────┘
/// ```
///
/// A node returns to `Greeting` when it discards its state, and when the membership changes while it has none.
#[derive(Debug, Clone, Default)]
pub(crate) enum JoinPhase {
    /// No hello of this node has been delivered yet, so no snapshot can be meant for it.
    #[default]
    Greeting,
    /// Its hello was delivered. The coordinator answers with a snapshot, or the lowest node proposes a new cluster.
    AwaitingState(Backlog),
    /// Like `AwaitingState`, and this node's own proposal of a cluster is on its way.
    Proposing(Backlog),
    /// It has the state: `Engine::joined` is set.
    Member,
}

/// What was delivered since this node's newest hello. A snapshot contains the state as of that hello.
#[derive(Debug, Clone, Default)]
pub(crate) struct Backlog {
    /// The messages to apply on top of the snapshot, with their senders.
    pub(crate) messages: Vec<(NodeId, Message)>,
    /// The pieces of the snapshot, by sender: members of two histories may both send one.
    pub(crate) pieces: BTreeMap<NodeId, Vec<String>>,
}

impl JoinPhase {
    /// Whether the node has no state, and has not proposed a cluster either.
    pub(crate) fn is_waiting(&self) -> bool {
        matches!(self, Self::Greeting | Self::AwaitingState(_))
    }

    pub(super) fn backlog(&mut self) -> Option<&mut Backlog> {
        match self {
            Self::AwaitingState(backlog) | Self::Proposing(backlog) => Some(backlog),
            Self::Greeting | Self::Member => None,
        }
    }

    /// The newest hello of this node was delivered.
    pub(super) fn start_backlog(&mut self) {
        match self.backlog() {
            Some(backlog) => *backlog = Backlog::default(),
            None => *self = Self::AwaitingState(Backlog::default()),
        }
    }

    pub(super) fn add_to_backlog(&mut self, from: NodeId, message: Message) {
        match self.backlog() {
            Some(backlog) if backlog.messages.len() >= BACKLOG_MAX => *self = Self::Greeting,
            Some(backlog) => backlog.messages.push((from, message)),
            None => {}
        }
    }

    pub(super) fn begin_proposal(&mut self) {
        if let Self::AwaitingState(backlog) = self {
            *self = Self::Proposing(std::mem::take(backlog));
        }
    }

    pub(super) fn end_proposal(&mut self) {
        if let Self::Proposing(backlog) = self {
            *self = Self::AwaitingState(std::mem::take(backlog));
        }
    }
}

/// What this node needs to join, and to compare its history with those of other nodes.
#[derive(Debug, Clone, Default)]
pub(crate) struct JoinProgress {
    pub(crate) phase: JoinPhase,
    pub(crate) attempt: JoinAttempt,
    /// The ID of this node's newest hello.
    pub(crate) nonce: u64,
    /// As in this node's newest hello. Both sides must compare the same values.
    pub(crate) own_partition: Option<Partition>,
    /// Likewise: the lowest member changes when a joining node reports that it has the state.
    pub(crate) own_tag: Option<StateTag>,
    /// The newest hello of each node in the current membership.
    pub(crate) hellos: BTreeMap<NodeId, Hello>,
    /// Other nodes in the group that have a state, as far as this node knows.
    pub(crate) members_with_state: BTreeSet<NodeId>,
    /// A new member may have another history, and not all members have reported theirs yet.
    pub(crate) histories_open: bool,
    /// The state of this node when each of the other nodes last left the group.
    pub(crate) partings: BTreeMap<NodeId, Parting>,
    /// An option of the daemon: no cluster is formed until every node that corosync has is ready.
    pub(crate) awaits_all: bool,
}

impl JoinProgress {
    /// The membership has changed. Hellos and proposals count only in the membership in which they were sent.
    pub(crate) fn forget_hellos(&mut self) {
        self.hellos.clear();
        if !matches!(self.phase, JoinPhase::Member) {
            self.phase = JoinPhase::Greeting;
        }
    }
}

/// Data that this node keeps only until it has a state.
#[derive(Debug, Clone, Default)]
pub(crate) struct JoinAttempt {
    /// When to repeat the hello.
    pub(crate) repeat_at: Option<Time>,
    /// Sent with every hello, if this node has discarded its state after a split.
    pub(crate) rejoin: Option<Rejoin>,
    /// Requests that were in progress in the state that this node has discarded.
    pub(crate) open_requests: Vec<RequestId>,
    pub(crate) conflict: Option<ReleaseConflict>,
}

/// Why the releases in the group keep this node out. It has logged that already.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReleaseConflict {
    /// Its release is too old for the members.
    TurnedAway,
    /// The members work with a node that is too old for this one, which has therefore stopped its services.
    SteppedAside,
}

/// This node's progress in leaving the group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum LeaveProgress {
    /// The node is not leaving.
    #[default]
    None,
    /// Stop requested. `announced`: the members have been notified and move its services away.
    Leaving { announced: bool },
    /// The node runs no services and has sent its goodbye.
    Goodbye,
    /// The daemon will be replaced. `announced`: the members have been notified.
    Restarting { announced: bool },
}

impl LeaveProgress {
    /// Stop requested. This also cancels a restart.
    pub(crate) fn leave(&mut self) {
        if !self.is_leaving() {
            *self = Self::Leaving { announced: false };
        }
    }

    /// Restart requested.
    pub(crate) fn restart(&mut self) {
        if *self == Self::None {
            *self = Self::Restarting { announced: false };
        }
    }

    pub(crate) fn is_leaving(self) -> bool {
        matches!(self, Self::Leaving { .. } | Self::Goodbye)
    }
}
