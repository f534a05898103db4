//! For how long this node may feed its watchdog (decisions.md#watchdog-fencing).
//!
//! A round consists of two beats; the second is sent when the first is delivered. If both are delivered in one ring,
//! the token has passed every node of that ring since the round began. No other daemon takes part, so one that hangs
//! costs no other node its lease. A round in a quorate ring renews the lease, and lets `countdown` count up to its
//! beginning.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::conf::cluster::watchdog::{CorosyncTimes, lease_ms};
use model::conf::types::Conf;
use model::ids::{NodeId, Time};

use crate::engine::membership::progress::LeaveProgress;
use crate::engine::watchdog::timers::LeaseRound;
use crate::engine::{Engine, EngineOutput};
use crate::event::Action;
use crate::message::Message;
use crate::state::fencing::watchdogs::{RESTART_LEASE_MS, WatchdogPromise, watchdog_method};
use crate::types::{Incarnation, WatchdogDevice};

/// Time between the beginnings of two rounds.
pub(super) const ROUND_MS: u64 = 1_000;

impl Engine {
    pub(in crate::engine) fn handle_watchdog_changed(
        &mut self,
        now: Time,
        device: Option<WatchdogDevice>,
        inherited: Option<Time>,
    ) {
        self.lease.device = device;
        self.lease.until = self.lease.until.or(inherited);
        if inherited.is_some() {
            self.lease.witness.split_at = Some(now);
        }
    }

    /// The lost nodes that may have the promise of this node. Only an earlier state knew those without a boot ID.
    pub(super) fn lost_with_promise(&self) -> impl Iterator<Item = NodeId> {
        let lost = self.replicated().into_iter().flat_map(|state| &state.lost);
        lost.filter(|(_, it)| it.boot.is_some() || self.lease.is_older_than_state).map(|(&node, _)| node)
    }

    /// Whether a node outside of the ring may be counting down for this one.
    pub(super) fn is_anyone_away(&self) -> bool {
        self.lost_with_promise().any(|node| !self.ring.members.contains(&node))
    }

    /// The lease that is in use, without the time for a restart.
    pub(super) fn lease_length_ms(&self, conf: &Conf) -> u64 {
        lease_ms(conf).max(self.lease.long.granted_ms)
    }

    /// Whether the quorum report belongs to the current ring, and no member can be counting down for this node in
    /// another partition.
    pub(super) fn may_renew(&self) -> bool {
        let is_settled = !self.ring.stale && self.quorum.is_some_and(|report| report.ring_seq == self.ring.seq);
        let is_member = self.is_current_member(self.me, self.incarnation);
        is_settled && is_member && (self.has_sole_quorum() || !self.lease.is_parted)
    }

    /// Whether this ring is quorate and no other one can be. A corosync that has failed to reload its configuration may
    /// still have `two_node`, which gives quorum to half of the votes.
    pub(super) fn has_sole_quorum(&self) -> bool {
        let counted = self.quorum.and_then(|report| report.votes.zip(report.votes_expected));
        self.is_quorate() && counted.is_none_or(|(votes, expected)| votes > expected / 2)
    }

    fn is_current_member(&self, node: NodeId, incarnation: Incarnation) -> bool {
        let member = self.replicated().and_then(|state| state.members.get(&node));
        member.is_some_and(|member| member.incarnation == incarnation && !member.goodbye)
    }

    /// What this node promises now. If the others have left cleanly and taken the quorum with them, the promise ends as
    /// soon as the services have stopped.
    fn promise(&self) -> Option<WatchdogPromise> {
        let conf = &self.joined.as_ref()?.conf;
        let device = self.lease.device.as_ref()?;
        watchdog_method(conf, self.me)?;
        let is_needed =
            self.is_quorate() || (self.lease.until.is_some() && (!self.runner.is_idle() || self.databases.may_write()));
        let restarting = matches!(self.departure, LeaveProgress::Restarting { .. });
        let configured = CorosyncTimes::configured(conf);
        let running = self.lease.running;
        is_needed.then(|| WatchdogPromise {
            device: device.clone(),
            lease_ms: configured.lease_ms().max(running.lease_ms()),
            stale_vote_ms: Some(configured.stale_vote_ms().max(running.stale_vote_ms())).filter(|ms| *ms > 0),
            restarting,
            allows_early_start: true,
        })
    }

    /// Begins a round when one is due, and passes the end of the lease to the driver.
    pub(in crate::engine) fn follow_lease(&mut self, now: Time, out: &mut EngineOutput) {
        self.lease.next_round = None;
        self.follow_quorum(now);
        let Some(joined) = &self.joined else {
            self.lease.is_older_than_state |= self.lease.until.is_some();
            self.lease.round = None;
            self.lease.restart_seen_by = BTreeSet::new();
            self.lease.long.want(0);
            return;
        };
        self.lease.is_older_than_state &=
            !joined.state.lost.is_empty() || !self.is_current_member(self.me, self.incarnation);
        self.lease.is_parted = self.is_anyone_away() || (self.lease.is_parted && !self.has_sole_quorum());
        let promise = self.promise();
        let deadline = self.next_reset();
        let is_reported = self.lease.until.is_some() || joined.state.watchdogs.contains_key(&self.me);
        if !self.may_renew() || !(promise.is_some() || is_reported || deadline.is_some()) {
            self.lease.round = None;
            return;
        }
        self.lease.long.want(promise.as_ref().map_or(0, |promise| promise.lease_ms));
        let length_ms = self.lease_length_ms(&joined.conf);
        let due = match self.lease.round.as_ref().filter(|(round, _)| round.ring_seq == self.ring.seq) {
            Some((round, _)) if round.promise != promise => now,
            // A beat is lost only if the daemon could not pass it to corosync.
            Some((round, true)) => round.began.plus_ms(length_ms.max(ROUND_MS)),
            Some((round, false)) => {
                let usual = round.began.plus_ms(ROUND_MS);
                deadline.filter(|at| *at > round.began).map_or(usual, |at| at.min(usual))
            }
            None => now,
        };
        let is_due = due <= now;
        self.lease.next_round = Some(if is_due { now.plus_ms(length_ms.max(ROUND_MS)) } else { due });
        if promise.is_some() && self.lease.from.is_none() {
            // The lease of an earlier daemon may be longer than the new promise, and is never made longer.
            let inherited = self.lease.until.map(|until| Time(until.0.saturating_sub(length_ms)));
            self.lease.from = Some(inherited.map_or(now, |from| from.min(now)));
        }
        self.lease.is_extended =
            promise.as_ref().is_some_and(|it| it.restarting) && (self.lease.is_extended || self.is_restart_seen());
        if let Some(from) = self.lease.from {
            let extra_ms = if self.lease.is_extended { RESTART_LEASE_MS } else { 0 };
            self.feed_until(Some(from.plus_ms(length_ms).plus_ms(extra_ms)), out);
        }
        if is_due {
            self.lease.round =
                Some((LeaseRound { began: now, ring_seq: self.ring.seq, promise, is_first_beat: true }, true));
            self.send_beat(out);
            self.request_long_lease(length_ms, out);
        }
    }

    /// Unlike a lost beat, a lost announcement of a longer lease would make the others wait too briefly.
    fn is_restart_seen(&self) -> bool {
        let Some(state) = self.replicated() else { return false };
        !self.joining.histories_open
            && self.cut_off().next().is_none()
            && state.watchdogs.get(&self.me).is_some_and(|promise| promise.restarting)
            && state.members_with_state().all(|node| node == self.me || self.lease.restart_seen_by.contains(&node))
    }

    /// Whether the next daemon has enough time to join.
    pub(in crate::engine) fn lease_allows_restart(&self) -> bool {
        self.lease.until.is_none() || self.lease.is_extended || self.joined.is_none()
    }

    fn feed_until(&mut self, until: Option<Time>, out: &mut EngineOutput) {
        if until.is_none() {
            self.lease.from = None;
        }
        if std::mem::replace(&mut self.lease.until, until) != until {
            out.actions.push(Action::FeedWatchdog { until });
        }
    }

    /// A node that has left cleanly needs no reset, unless its goodbye cannot have reached all members.
    pub(in crate::engine) fn end_lease(&mut self, out: &mut EngineOutput) {
        let has_left = self.replicated().and_then(|state| state.members.get(&self.me)).is_some_and(|it| it.goodbye);
        if has_left && (self.has_sole_quorum() || !self.lease.is_parted) {
            self.feed_until(None, out);
        }
    }

    fn send_beat(&mut self, out: &mut EngineOutput) {
        self.lease.number += 1;
        let promise = self.lease.round.as_ref().and_then(|(round, _)| round.promise.clone());
        out.multicast(Message::Beat { incarnation: self.incarnation, number: self.lease.number, promise });
    }

    pub(in crate::engine) fn handle_beat(
        &mut self,
        now: Time,
        from: NodeId,
        (incarnation, number): (Incarnation, u64),
        promise: Option<WatchdogPromise>,
        out: &mut EngineOutput,
    ) {
        self.restart_count(now, from);
        self.countdown.last_beats.insert(from, now);
        let Some(joined) = self.joined.as_ref().filter(|_| self.is_current_member(from, incarnation)) else { return };
        let promise = promise.filter(|_| watchdog_method(&joined.conf, from).is_some());
        if from != self.me && promise.as_ref().is_some_and(|promise| promise.restarting) {
            out.multicast(Message::RestartSeen { node: from, incarnation });
        }
        if joined.state.watchdogs.get(&from) != promise.as_ref() {
            self.fold(out, |state, _, _| state.fold_promise(from, promise));
        }
        if from == self.me && incarnation == self.incarnation && number == self.lease.number && self.may_renew() {
            self.continue_round(out);
        }
    }

    fn continue_round(&mut self, out: &mut EngineOutput) {
        let ring_seq = self.ring.seq;
        let current = self.lease.round.as_mut().filter(|(round, is_open)| *is_open && round.ring_seq == ring_seq);
        let Some((round, is_open)) = current else { return };
        if std::mem::take(&mut round.is_first_beat) {
            return self.send_beat(out);
        }
        *is_open = false;
        let began = round.began;
        let is_promised = round.promise.is_some();
        let Some(conf) = self.conf().map(Arc::clone) else { return };
        let result = self.judge_round(began, &conf);
        if self.has_sole_quorum() {
            self.countdown.confirmed = self.countdown.confirmed.max(result.confirmed);
        }
        if is_promised {
            self.lease.from = result.lease_from.or(self.lease.from);
        } else if self.promise().is_none() {
            self.feed_until(None, out);
        }
    }

    pub(in crate::engine) fn handle_restart_seen(&mut self, from: NodeId, node: NodeId, incarnation: Incarnation) {
        if (node, incarnation) == (self.me, self.incarnation) {
            self.lease.restart_seen_by.insert(from);
        }
    }
}
