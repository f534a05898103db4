//! This node's progress in joining and leaving the group.

use std::collections::{BTreeMap, BTreeSet};

use model::ids::{NodeId, RequestId, Time};

use crate::engine::membership::merging::Parting;
use crate::message::{Hello, Message, Partition, Rejoin};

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

/// Data that a node keeps until it has the shared state and can run services.
#[derive(Debug, Clone, Default)]
pub(crate) struct JoinProgress {
    /// Hellos delivered in the current membership.
    pub(crate) hellos: BTreeMap<NodeId, Hello>,
    /// Other members that have a state, as far as this node knows.
    pub(crate) members_with_state: BTreeSet<NodeId>,
    /// The ID of this node's newest hello.
    pub(crate) nonce: u64,
    /// When to repeat the hello.
    pub(crate) repeat_at: Option<Time>,
    pub(crate) own_hello_seen: bool,
    /// Messages delivered after this node's own hello, while it waits for the snapshot.
    pub(crate) buffer: Vec<(NodeId, Message)>,
    /// Pieces of the snapshots for this node's newest hello, by sender: members of two histories may both respond.
    pub(crate) pieces: BTreeMap<NodeId, Vec<String>>,
    pub(crate) found_sent: bool,
    /// No cluster is formed until every node that corosync has is ready.
    pub(crate) awaits_all: bool,
    /// The log says that the release of this node is too old for the members.
    pub(crate) is_turned_away: bool,
    /// This node has stopped its services, because the members work with a node that is too old for it.
    pub(crate) has_stepped_aside: bool,
    /// A new member may have another history, and not all members have reported theirs yet.
    pub(crate) histories_open: bool,
    /// As in this node's newest hello. Both sides must compare the same values.
    pub(crate) own_partition: Option<Partition>,
    /// The state of this node when each of the other nodes last left the group.
    pub(crate) partings: BTreeMap<NodeId, Parting>,
    /// Sent with every hello until this node has a state again.
    pub(crate) rejoin: Option<Rejoin>,
    /// Requests that were in progress in the state that this node has discarded.
    pub(crate) open_requests: Vec<RequestId>,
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
