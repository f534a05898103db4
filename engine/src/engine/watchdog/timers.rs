//! What a member remembers for watchdog fencing: its own lease, and its countdowns for lost nodes. The rules are in
//! `lease` and `countdown`.

use std::collections::{BTreeMap, BTreeSet};

use model::conf::cluster::watchdog::CorosyncTimes;
use model::ids::{BootId, NodeId, Time};

use crate::state::fencing::watchdogs::WatchdogPromise;
use crate::types::WatchdogDevice;

/// The lease of this node.
#[derive(Debug, Clone, Default)]
pub(in crate::engine) struct Lease {
    pub(in crate::engine) device: Option<WatchdogDevice>,
    /// When feeding ends. `None`: no member relies on the watchdog.
    pub(in crate::engine) until: Option<Time>,
    /// The time from which `until` is computed; `None` for the lease of an earlier daemon.
    pub(in crate::engine) from: Option<Time>,
    /// The newest round, and whether it is still under way.
    pub(in crate::engine) round: Option<(LeaseRound, bool)>,
    /// The number of the newest beat.
    pub(in crate::engine) number: u64,
    pub(in crate::engine) next_round: Option<Time>,
    /// A daemon that has this node's promise may be running in another partition.
    pub(in crate::engine) is_parted: bool,
    /// Members that have confirmed the longer lease for a restart.
    pub(in crate::engine) restart_seen_by: BTreeSet<NodeId>,
    pub(in crate::engine) is_extended: bool,
    /// What corosync runs with.
    pub(in crate::engine) running: CorosyncTimes,
    pub(in crate::engine) long: LongLease,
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
    pub(in crate::engine) is_first_beat: bool,
}

/// The countdowns of this member.
#[derive(Debug, Clone, Default)]
pub(in crate::engine) struct Countdown {
    /// By lost node with an armed watchdog: the last time at which it may have renewed its lease in this partition.
    pub(in crate::engine) counts: BTreeMap<NodeId, Time>,
    pub(in crate::engine) steady: Option<StablePeriod>,
    /// This member was in a quorate ring after this time (`lease`). Its clock alone proves nothing: it may have paused.
    pub(in crate::engine) confirmed: Time,
}

/// A time in which no other partition can have had quorum.
#[derive(Debug, Clone)]
pub(in crate::engine) struct StablePeriod {
    pub(in crate::engine) since: Time,
    pub(in crate::engine) ring_seq: u64,
    /// The nodes that have stayed with this one.
    pub(in crate::engine) together: BTreeSet<NodeId>,
}
