//! The events that corosync reports, as plain data. Created by `ffi`, sent by the actor, used by the daemon's driver
//! and by `cpg_trace`.

use model::ids::NodeId;
use serde::Serialize;

/// One process in the group. The pid distinguishes a restarted daemon from its predecessor on the same node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub struct Member {
    pub node: NodeId,
    /// As the process itself sees it, i.e. inside its own pid namespace.
    pub pid: u32,
}

/// Why a process is no longer in the group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum LeftReason {
    /// It left voluntarily.
    Leave,
    /// Its node is no longer in our ring: dead, cut off, or its corosync ended.
    NodeDown,
    /// The process ended without leaving, on a node that is still in the ring.
    ProcDown,
    /// A reason unknown to this release.
    Other(u32),
}

/// Why a process is now in the group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum JoinReason {
    /// It joined explicitly.
    Join,
    /// It was in the group already when its node came into our ring.
    NodeUp,
    /// A reason unknown to this release.
    Other(u32),
}

/// Identifies one ring (one totem membership). `seq` increases with every new ring that a node joins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub struct RingId {
    /// The node that formed the ring: the lowest id in it.
    pub node: NodeId,
    pub seq: u64,
}

/// One event from corosync.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// The processes in the group changed. `members` is the state afterwards, in corosync's order.
    MembershipChanged { members: Vec<Member>, left: Vec<(Member, LeftReason)>, joined: Vec<(Member, JoinReason)> },
    /// The nodes of the ring changed; also reported once right after joining.
    RingChanged { ring: RingId, members: Vec<NodeId> },
    /// A group message, including our own, in the total order that all members of a ring share.
    Delivered { from: Member, payload: Vec<u8> },
    /// Quorum was gained, lost, or recalculated in a new ring; also reported once right after joining. It uses a
    /// different connection from the three events above, so its order relative to them is undefined.
    QuorumChanged { ring_seq: u64, quorate: bool, members: Vec<NodeId> },
    /// Corosync exited or disconnected us. Always the last event; it invalidates all earlier state.
    Lost { reason: String },
}
