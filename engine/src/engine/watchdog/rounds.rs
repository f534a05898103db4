//! The rounds with which this node renews its lease (decisions.md#watchdog-fencing, rules 1 and 4).
//!
//! A round consists of two beats; the second is sent when the first is delivered. If both are delivered in one ring,
//! the token has passed every node of that ring since the round began. No other daemon takes part, so one that hangs
//! costs no other node its lease. A round in a quorate ring renews the lease. It also proves that this node was not
//! paused, so its countdowns for lost nodes (`countdown`) may advance to the time at which the round began.

use std::sync::Arc;

use model::ids::{NodeId, Time};

use crate::engine::watchdog::timers::{LeaseKind, LeaseRound, RoundPhase};
use crate::engine::{Engine, EngineOutput};
use crate::message::Message;
use crate::state::fencing::watchdogs::{WatchdogPromise, watchdog_method};
use crate::types::Incarnation;

/// Time between the beginnings of two rounds.
pub(super) const ROUND_MS: u64 = 1_000;

impl Engine {
    /// Rounds renew this node's lease, withdraw its promise, and confirm its countdowns for lost nodes.
    pub(super) fn needs_rounds(&self, promise: Option<&WatchdogPromise>) -> bool {
        promise.is_some()
            || self.lease.kind != LeaseKind::None
            || self.replicated().is_some_and(|state| state.watchdogs.contains_key(&self.me))
            || self.next_reset().is_some()
    }

    /// Begins a round if one is due, and sets the timer for the next one. `length_ms`: the lease that is in use.
    pub(super) fn follow_rounds(
        &mut self,
        now: Time,
        promise: Option<WatchdogPromise>,
        length_ms: u64,
        out: &mut EngineOutput,
    ) {
        // A beat is lost only if the daemon could not pass it to corosync, so an open round gets the whole lease.
        let timeout_ms = length_ms.max(ROUND_MS);
        if let Some(due) = self.next_round_at(promise.as_ref(), timeout_ms).filter(|due| *due > now) {
            self.lease.next_round = Some(due);
            return;
        }
        self.lease.next_round = Some(now.plus_ms(timeout_ms));
        self.lease.round =
            Some(LeaseRound { began: now, ring_seq: self.ring.seq, promise, phase: RoundPhase::FirstBeat });
        self.send_beat(out);
        self.request_long_lease(length_ms, out);
    }

    /// When the next round is due. `None`: at once, because this ring has not had a round with this promise.
    fn next_round_at(&self, promise: Option<&WatchdogPromise>, timeout_ms: u64) -> Option<Time> {
        let is_current = |round: &&LeaseRound| round.ring_seq == self.ring.seq && round.promise.as_ref() == promise;
        let round = self.lease.round.as_ref().filter(is_current)?;
        Some(match round.phase {
            RoundPhase::FirstBeat | RoundPhase::SecondBeat => round.began.plus_ms(timeout_ms),
            RoundPhase::Complete => {
                // A countdown ends only with a round that begins after the lost node's reset.
                let usual = round.began.plus_ms(ROUND_MS);
                self.next_reset().filter(|reset| *reset > round.began).map_or(usual, |reset| reset.min(usual))
            }
        })
    }

    fn send_beat(&mut self, out: &mut EngineOutput) {
        self.lease.last_beat += 1;
        let promise = self.lease.round.as_ref().and_then(|round| round.promise.clone());
        out.multicast(Message::Beat { incarnation: self.incarnation, number: self.lease.last_beat, promise });
    }

    pub(in crate::engine) fn handle_beat(
        &mut self,
        now: Time,
        from: NodeId,
        (incarnation, number): (Incarnation, u64),
        promise: Option<WatchdogPromise>,
        out: &mut EngineOutput,
    ) {
        self.restart_countdown(now, from);
        self.countdown.last_beats.insert(from, now);
        if !self.is_current_member(from, incarnation) {
            return;
        }
        self.record_promise(from, incarnation, promise, out);
        if (from, incarnation, number) == (self.me, self.incarnation, self.lease.last_beat) && self.may_renew() {
            self.continue_round(out);
        }
    }

    /// Puts the promise of a member into the shared state, and confirms it if it announces a restart.
    fn record_promise(
        &mut self,
        node: NodeId,
        incarnation: Incarnation,
        promise: Option<WatchdogPromise>,
        out: &mut EngineOutput,
    ) {
        let Some(joined) = &self.joined else { return };
        let promise = promise.filter(|_| watchdog_method(&joined.conf, node).is_some());
        if node != self.me && promise.as_ref().is_some_and(|promise| promise.restarting) {
            out.multicast(Message::RestartSeen { node, incarnation });
        }
        if joined.state.watchdogs.get(&node) != promise.as_ref() {
            self.fold(out, |state, _, _| state.fold_promise(node, promise));
        }
    }

    /// This node's newest beat has been delivered.
    fn continue_round(&mut self, out: &mut EngineOutput) {
        let Some(round) = self.lease.round.as_mut().filter(|round| round.ring_seq == self.ring.seq) else { return };
        match round.phase {
            RoundPhase::FirstBeat => {
                round.phase = RoundPhase::SecondBeat;
                self.send_beat(out);
            }
            RoundPhase::SecondBeat => {
                round.phase = RoundPhase::Complete;
                let began = round.began;
                let had_promise = round.promise.is_some();
                self.complete_round(began, had_promise, out);
            }
            RoundPhase::Complete => {}
        }
    }

    fn complete_round(&mut self, began: Time, had_promise: bool, out: &mut EngineOutput) {
        let Some(conf) = self.conf().map(Arc::clone) else { return };
        let result = self.judge_round(began, &conf);
        if self.has_sole_quorum() {
            self.countdown.confirmed = self.countdown.confirmed.max(result.confirmed);
        }
        if had_promise {
            self.renew_lease(result.lease_from);
        } else if self.promise().is_none() {
            // All members have seen that the promise is withdrawn.
            self.set_lease(LeaseKind::None, out);
        }
    }
}
