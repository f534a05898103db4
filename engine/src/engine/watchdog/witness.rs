//! What a round proves while the quorum of this node depends on a witness, whose vote may be outdated here or on the
//! node that is away (decisions.md#watchdogs-and-a-witness).

use std::collections::VecDeque;

use model::conf::cluster::watchdog::{CorosyncTimes, vote_discount_ms, with_drift_ms};
use model::conf::types::Conf;
use model::ids::Time;

use crate::engine::Engine;
use crate::engine::membership::ring::Ring;
use crate::engine::watchdog::rounds::ROUND_MS;
use crate::engine::watchdog::timers::UnbrokenQuorum;
use crate::state::fencing::watchdogs::is_majority;

/// A node that has quorum this soon after a split may rely on the discount of the other side. Both sides must agree on
/// it, whatever their configuration is.
pub(super) const EARLY_QUORUM_MS: u64 = 30_000;

/// A longer time between two rounds contains a pause.
const USUAL_GAP_MS: u64 = ROUND_MS + 50;

/// The result of a complete round.
pub(super) struct RoundResult {
    /// Countdowns may count up to this time.
    pub(super) confirmed: Time,
    /// The lease may run from this time. `None`: it is not renewed.
    pub(super) lease_from: Option<Time>,
}

impl UnbrokenQuorum {
    /// Records a round. Returns for how long the node was paused during the last `window_ms` in which it ran.
    fn add_round(&mut self, began: Time, window_ms: u64) -> u64 {
        self.gaps_ms.push_back(began.since_ms(self.last_round));
        self.last_round = began;
        while self.gaps_ms.iter().skip(1).map(|gap| *gap.min(&USUAL_GAP_MS)).sum::<u64>() > window_ms {
            self.gaps_ms.pop_front();
        }
        self.gaps_ms.iter().map(|gap| gap.saturating_sub(USUAL_GAP_MS)).sum()
    }
}

impl Engine {
    pub(in crate::engine) fn note_ring_for_lease(&mut self, now: Time, before: &Ring) {
        if before.members.iter().any(|node| !self.ring.members.contains(node)) {
            self.lease.witness.split_at = Some(now);
        }
    }

    pub(super) fn follow_quorum(&mut self, now: Time) {
        let ring_seq = self.ring.seq;
        let has_quorum = self.has_sole_quorum();
        let quorum = &mut self.lease.witness.quorum;
        quorum.take_if(|known| !has_quorum || known.ring_seq != ring_seq);
        if has_quorum && quorum.is_none() {
            *quorum = Some(UnbrokenQuorum { ring_seq, since: now, last_round: now, gaps_ms: VecDeque::new() });
        }
    }

    /// Judges the round that began at this time and has just been completed.
    pub(super) fn judge_round(&mut self, began: Time, conf: &Conf) -> RoundResult {
        let configured_ms = CorosyncTimes::configured(conf).stale_vote_ms();
        let stale_ms = configured_ms.max(self.lease.running.stale_vote_ms());
        let is_away = self.is_anyone_away();
        if !is_away {
            self.lease.witness.united_at = Some(began);
            self.lease.witness.promised_stale_ms = stale_ms;
        }
        let is_in_doubt = stale_ms > 0 && is_away && !is_majority(conf, self.ring.members.iter().copied());
        let Some(quorum) = self.lease.witness.quorum.as_mut().filter(|_| is_in_doubt) else {
            return RoundResult { confirmed: began, lease_from: Some(began) };
        };
        let confirmed = Time(began.0.saturating_sub(quorum.add_round(began, stale_ms)));
        let voted_at = quorum.since;
        // The other side does not know of timeouts that were changed by hand since the split.
        let known_ms = configured_ms.max(self.lease.witness.promised_stale_ms);
        let mut discount_ms = stale_ms.saturating_sub(known_ms);
        let early_ms = with_drift_ms(EARLY_QUORUM_MS.saturating_add(stale_ms));
        if self.lease.witness.split_at.is_some_and(|at| confirmed < at.plus_ms(early_ms)) {
            discount_ms += vote_discount_ms(known_ms, self.lease_length_ms(conf));
        }
        let lease_from =
            Time(confirmed.0.saturating_sub(discount_ms)).max(self.lease.kind.renewed_at().unwrap_or_default());
        RoundResult { confirmed, lease_from: self.is_vote_in_time(voted_at, known_ms, conf).then_some(lease_from) }
    }

    /// Whether a node that had the vote before this time notices its loss before it counts this node as reset.
    fn is_vote_in_time(&self, voted_at: Time, own_stale_ms: u64, conf: &Conf) -> bool {
        let (Some(from), Some(device), Some(state)) =
            (self.lease.kind.renewed_at(), &self.lease.device, self.replicated())
        else {
            return true;
        };
        // A countdown that began while both were in one ring includes an outdated vote that this node has not used.
        let counted_from = self.lease.witness.united_at.map_or(from, |at| at.plus_ms(own_stale_ms).max(from));
        let awaited_until = counted_from.plus_ms(self.lease_length_ms(conf)).plus_ms(device.timeout_ms);
        let others = state.watchdogs.iter().filter(|(node, _)| **node != self.me);
        let stale_ms = others.filter_map(|(_, promise)| promise.stale_vote_ms).fold(own_stale_ms, u64::max);
        voted_at.plus_ms(stale_ms) <= awaited_until
    }
}
