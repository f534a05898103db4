//! What a member remembers for watchdog fencing: its own lease, and its countdowns for lost nodes. The rules are in
//! the other files of this folder.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use model::conf::cluster::watchdog::CorosyncTimes;
use model::ids::{BootId, NodeId, Time};

use crate::state::fencing::watchdogs::WatchdogPromise;
use crate::types::WatchdogDevice;

/// The lease of this node.
#[derive(Debug, Clone, Default)]
pub(in crate::engine) struct Lease {
    pub(in crate::engine) device: Option<WatchdogDevice>,
    pub(in crate::engine) kind: LeaseKind,
    /// The newest round; `None` while this node makes no rounds.
    pub(in crate::engine) round: Option<LeaseRound>,
    /// The number of the newest beat.
    pub(in crate::engine) last_beat: u64,
    pub(in crate::engine) next_round: Option<Time>,
    /// A daemon that has this node's promise may be running in another partition.
    pub(in crate::engine) is_parted: bool,
    /// The lease is from an earlier daemon or an abandoned state, and a node that may have its promise is still missing.
    pub(in crate::engine) is_older_than_state: bool,
    /// Members that have confirmed the longer lease for a restart.
    pub(in crate::engine) restart_seen_by: BTreeSet<NodeId>,
    /// The lease includes the time for a restart of the daemon.
    pub(in crate::engine) has_restart_time: bool,
    /// What corosync runs with.
    pub(in crate::engine) running: CorosyncTimes,
    pub(in crate::engine) long: LongLease,
    pub(in crate::engine) witness: WitnessRecord,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::engine) enum LeaseKind {
    /// No member relies on the watchdog, so it is fed without a limit.
    #[default]
    None,
    /// The lease of an earlier daemon. This one has not made a promise yet.
    Inherited { until: Time },
    /// `from`: the time of the last renewal.
    Own { from: Time, until: Time },
}

impl LeaseKind {
    /// When feeding ends.
    pub(in crate::engine) fn until(self) -> Option<Time> {
        match self {
            Self::None => None,
            Self::Inherited { until } | Self::Own { until, .. } => Some(until),
        }
    }

    pub(in crate::engine) fn renewed_at(self) -> Option<Time> {
        match self {
            Self::None | Self::Inherited { .. } => None,
            Self::Own { from, .. } => Some(from),
        }
    }
}

impl Lease {
    pub(super) fn stop_rounds(&mut self) {
        self.round = None;
        self.next_round = None;
    }

    /// The node has no shared state. Its lease keeps running, but earlier confirmations no longer count.
    pub(super) fn forget_state(&mut self) {
        self.is_older_than_state |= self.kind != LeaseKind::None;
        self.restart_seen_by.clear();
        self.long.want(0);
        self.stop_rounds();
    }

    pub(in crate::engine) fn check_invariants(&self) {
        assert_eq!(self.round.is_some(), self.next_round.is_some(), "rounds and their timer end together");
        assert!(self.long.granted_ms <= self.long.wanted_ms, "the lease is longer than the promise");
        let is_promised = self.round.as_ref().is_some_and(|round| round.promise.is_some());
        assert!(!is_promised || self.kind.renewed_at().is_some(), "a promise is made without a lease");
    }
}

/// What this node needs to judge the vote of a witness.
#[derive(Debug, Clone, Default)]
pub(in crate::engine) struct WitnessRecord {
    /// When a node last left the ring, or this daemon inherited its lease.
    pub(in crate::engine) split_at: Option<Time>,
    /// The beginning of the last round during which no node was away.
    pub(in crate::engine) united_at: Option<Time>,
    /// The length of an outdated vote that the node promised then.
    pub(in crate::engine) promised_stale_ms: u64,
    pub(in crate::engine) quorum: Option<UnbrokenQuorum>,
}

/// A time in which this node has had quorum in one ring.
#[derive(Debug, Clone)]
pub(in crate::engine) struct UnbrokenQuorum {
    pub(in crate::engine) ring_seq: u64,
    pub(in crate::engine) since: Time,
    /// The beginning of the last complete round.
    pub(in crate::engine) last_round: Time,
    /// The times between the latest rounds, oldest first.
    pub(in crate::engine) gaps_ms: VecDeque<u64>,
}

/// A lease that is longer than cluster.conf says.
#[derive(Debug, Clone, Default)]
pub(in crate::engine) struct LongLease {
    /// The length in the current promise; 0 without one.
    pub(in crate::engine) wanted_ms: u64,
    /// Changes with `wanted_ms`, so that a late confirmation does not count.
    pub(in crate::engine) request: u64,
    pub(in crate::engine) seen_by: BTreeSet<NodeId>,
    /// The length that all members wait for.
    pub(in crate::engine) granted_ms: u64,
}

/// A query of the hypervisor of a lost guest.
#[derive(Debug, Clone)]
pub(in crate::engine) struct GuestQuery {
    pub(in crate::engine) boot: Option<BootId>,
    pub(in crate::engine) attempt: u32,
    /// When it is repeated; `None` while it runs.
    pub(in crate::engine) next_at: Option<Time>,
}

#[derive(Debug, Clone)]
pub(in crate::engine) struct LeaseRound {
    pub(in crate::engine) began: Time,
    pub(in crate::engine) ring_seq: u64,
    pub(in crate::engine) promise: Option<WatchdogPromise>,
    pub(in crate::engine) phase: RoundPhase,
}

/// The beat whose delivery a round waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::engine) enum RoundPhase {
    FirstBeat,
    SecondBeat,
    Complete,
}

/// The countdowns of this member.
#[derive(Debug, Clone, Default)]
pub(in crate::engine) struct Countdown {
    /// By lost node with an armed watchdog: the last time at which it may have renewed its lease in this partition.
    pub(in crate::engine) counts: BTreeMap<NodeId, Time>,
    pub(in crate::engine) steady: Option<StablePeriod>,
    /// This member was in a quorate ring after this time (`lease`). Its clock alone proves nothing: it may have paused.
    pub(in crate::engine) confirmed: Time,
    /// When the token of the current ring was last here, once corosync has given that ring up.
    pub(in crate::engine) last_token: Option<Time>,
    /// When the last beat of each node arrived.
    pub(in crate::engine) last_beats: BTreeMap<NodeId, Time>,
    pub(in crate::engine) split: Option<Split>,
}

/// The latest loss of nodes from the ring.
#[derive(Debug, Clone)]
pub(in crate::engine) struct Split {
    /// The ring that has lost them.
    pub(in crate::engine) ring_seq: u64,
    /// Those of them that have not returned.
    pub(in crate::engine) lost: BTreeSet<NodeId>,
    /// The members that have come from that ring with this one.
    pub(in crate::engine) stayed: BTreeSet<NodeId>,
    /// The lost nodes were still in a ring with this one after this time.
    pub(in crate::engine) united_at: Time,
    /// The token has not completed a rotation that began after this time.
    pub(in crate::engine) last_token: Time,
}

/// A time in which no other partition can have had quorum.
#[derive(Debug, Clone)]
pub(in crate::engine) struct StablePeriod {
    pub(in crate::engine) since: Time,
    pub(in crate::engine) ring_seq: u64,
    /// The nodes that have stayed with this one.
    pub(in crate::engine) together: BTreeSet<NodeId>,
}
