//! When a countdown may begin before corosync has reported the loss
//! (decisions.md#the-countdown-begins-at-the-last-token).

use std::collections::BTreeSet;

use model::conf::cluster::watchdog::DRIFT_PERCENT;
use model::ids::{NodeId, Time};

use crate::engine::membership::ring::Ring;
use crate::engine::watchdog::timers::Split;
use crate::engine::watchdog::witness::EARLY_QUORUM_MS;
use crate::engine::{Engine, EngineOutput};
use crate::message::Message;

/// corosync numbers a new ring this much higher than the newest one of its nodes (`memb_state_commit_token_create`).
const RING_STEP: u64 = 4;

impl Engine {
    /// A report about an earlier ring says nothing about the current one.
    pub(in crate::engine) fn handle_token_lost(&mut self, last_token: Time) {
        if last_token > self.ring.since && !self.ring.stale {
            self.countdown.last_token.get_or_insert(last_token);
        }
    }

    /// corosync has dropped these members. Its next ring is not known yet.
    pub(super) fn note_split(&mut self, now: Time, lost: BTreeSet<NodeId>) {
        self.countdown.split = Some(Split {
            ring_seq: self.ring.seq,
            stayed: self.view.iter().map(|member| member.node).filter(|node| !lost.contains(node)).collect(),
            lost,
            united_at: self.countdown.confirmed,
            last_token: self.countdown.last_token.unwrap_or(now),
        });
    }

    pub(in crate::engine) fn note_ring_for_countdown(&mut self, now: Time, before: &Ring, out: &mut EngineOutput) {
        let last_token = self.countdown.last_token.take();
        if self.ring.seq > before.seq.saturating_add(RING_STEP) {
            // A lost node may have renewed its lease in a ring that corosync did not report to this daemon.
            self.countdown.counts.values_mut().for_each(|since| *since = now);
            self.countdown.split = None;
        }
        let has_state = self.joined.is_some();
        let Some(split) = &mut self.countdown.split else { return };
        split.lost.retain(|node| !self.ring.members.contains(node));
        if let Some(at) = last_token.filter(|_| has_state && split.ring_seq == before.seq && split.stayed.len() > 1) {
            out.multicast(Message::LastToken { ring_seq: before.seq, age_ms: now.since_ms(at) });
        }
    }

    /// Only the node behind a lost one gets no repetitions of the token, and so knows the earliest time.
    pub(in crate::engine) fn handle_last_token(&mut self, now: Time, from: NodeId, ring_seq: u64, age_ms: u64) {
        let Some(split) = &mut self.countdown.split else { return };
        if split.ring_seq == ring_seq && split.stayed.contains(&from) {
            // The clock of the sender may be faster.
            let age_ms = age_ms.saturating_sub(age_ms.saturating_mul(DRIFT_PERCENT).div_ceil(100));
            split.last_token = split.last_token.min(Time(now.0.saturating_sub(age_ms))).max(split.united_at);
            self.dirty = true;
        }
    }

    /// When the countdown for a lost node begins, if that may be before its loss. `quorate_since`: the time since which
    /// no other partition has had quorum.
    pub(super) fn early_start(&self, node: NodeId, quorate_since: Time) -> Option<Time> {
        let joined = self.joined.as_ref()?;
        let promise = joined.state.watchdogs.get(&node).filter(|promise| promise.allows_early_start)?;
        let split = self.countdown.split.as_ref().filter(|split| split.lost.contains(&node) && !self.ring.stale)?;
        let is_soon = quorate_since <= split.united_at.plus_ms(EARLY_QUORUM_MS);
        let discount_ms = if is_soon { promise.vote_discount_ms(&joined.conf, node) } else { 0 };
        // The first lease of a node begins with a single beat.
        let last_beat = *self.countdown.last_beats.get(&node)?;
        Some(split.last_token.max(last_beat).max(Time(quorate_since.0.saturating_sub(discount_ms))))
    }
}
