//! What a member remembers for watchdog fencing: its own lease, and its countdowns for lost nodes. The rules are in
//! `lease` and `countdown`.

use std::collections::{BTreeMap, BTreeSet};

use shared::conf::watchdog::CorosyncTimes;
use shared::ids::{BootId, NodeId, Time};

use crate::state::watchdogs::WatchdogPromise;
use crate::types::WatchdogDevice;

/// The lease of this node.
#[derive(Debug, Clone, Default)]
pub(super) struct Lease {
    pub(super) device: Option<WatchdogDevice>,
    /// When feeding ends. `None`: no member relies on the watchdog.
    pub(super) until: Option<Time>,
    /// The time from which `until` is computed; `None` for the lease of an earlier daemon.
    pub(super) from: Option<Time>,
    /// The newest round, and whether it is still under way.
    pub(super) round: Option<(LeaseRound, bool)>,
    /// The number of the newest beat.
    pub(super) number: u64,
    pub(super) next_round: Option<Time>,
    /// A daemon that has this node's promise may be running in another partition.
    pub(super) is_parted: bool,
    /// Members that have confirmed the longer lease for a restart.
    pub(super) restart_seen_by: BTreeSet<NodeId>,
    pub(super) is_extended: bool,
    /// What corosync runs with.
    pub(super) running: CorosyncTimes,
    pub(super) long: LongLease,
}

/// A lease that is longer than cluster.conf says.
#[derive(Debug, Clone, Default)]
pub(super) struct LongLease {
    /// The length in the current promise; 0 without one.
    pub(super) wanted_ms: u64,
    /// Changes with `wanted_ms`, so that a late confirmation does not count.
    pub(super) request: u64,
    pub(super) seen_by: BTreeSet<NodeId>,
    /// The length that all members wait for.
    pub(super) granted_ms: u64,
}

/// A query of the hypervisor of a lost guest.
#[derive(Debug, Clone)]
pub(super) struct GuestQuery {
    pub(super) boot: Option<BootId>,
    pub(super) attempt: u32,
    /// When it is repeated; `None` while it runs.
    pub(super) next_at: Option<Time>,
}

#[derive(Debug, Clone)]
pub(super) struct LeaseRound {
    pub(super) began: Time,
    pub(super) ring_seq: u64,
    pub(super) promise: Option<WatchdogPromise>,
    pub(super) is_first_beat: bool,
}

/// The countdowns of this member.
#[derive(Debug, Clone, Default)]
pub(super) struct Countdown {
    /// By lost node with an armed watchdog: the last time at which it may have renewed its lease in this partition.
    pub(super) counts: BTreeMap<NodeId, Time>,
    pub(super) steady: Option<StablePeriod>,
    /// This member was in a quorate ring after this time (`lease`). Its clock alone proves nothing: it may have paused.
    pub(super) confirmed: Time,
}

/// A time in which no other partition can have had quorum.
#[derive(Debug, Clone)]
pub(super) struct StablePeriod {
    pub(super) since: Time,
    pub(super) ring_seq: u64,
    /// The nodes that have stayed with this one.
    pub(super) together: BTreeSet<NodeId>,
}
