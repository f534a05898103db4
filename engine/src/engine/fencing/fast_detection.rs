//! Protects the other nodes while corosync drops a failed node without its usual timeouts
//! (architecture.md#fast-failure-detection). A node that pauses at that moment is dropped too, although it is healthy.

use model::conf::cluster::corosync::consensus_ms;
use model::ids::{NodeId, Time};

use crate::engine::Engine;
use crate::event::LeftReason;

/// A node that continues after a pause needs this long to merge with the others.
const MERGE_MS: u64 = 1000;

/// The last forced gather.
#[derive(Debug, Clone, Copy)]
pub(in crate::engine) struct ForcedGather {
    node: NodeId,
    at: Time,
    /// When corosync's usual timeouts would have ended.
    until: Time,
}

impl Engine {
    pub(in crate::engine) fn handle_announced_failure(&mut self, now: Time, node: NodeId) {
        let Some(joined) = &self.joined else { return };
        let usual_ms = joined
            .conf
            .totem
            .token_ms
            .saturating_add(consensus_ms(&joined.conf))
            .max(self.lease.running.membership_ms());
        self.forced_gather = Some(ForcedGather { node, at: now, until: now.plus_ms(usual_ms).plus_ms(MERGE_MS) });
    }

    /// When the delays before fencing begin for a node that is lost now.
    pub(in crate::engine) fn loss_counts_from(&self, now: Time, node: NodeId, reason: LeftReason) -> Time {
        match self.forced_gather {
            Some(gather) if gather.node != node && reason == LeftReason::NodeDown => now.max(gather.until),
            _ => now,
        }
    }

    /// The time of a loss for the status, from the result of `loss_counts_from`.
    pub(crate) fn lost_since(&self, counts_from: Time) -> Time {
        self.forced_gather.filter(|gather| gather.until == counts_from).map_or(counts_from, |gather| gather.at)
    }
}
