//! For how long this node may feed its watchdog.
//!
//! The node sends the members a *promise*: its watchdog resets it unless it renews its *lease* in time (`rounds`). When
//! they lose the node, they *count down* the promised time, and then treat it as fenced. The node must therefore never
//! renew or lengthen its lease while another one may be counting down.
//!
//! The numbers of the rules are those of decisions.md#watchdog-fencing.

use model::conf::cluster::watchdog::{CorosyncTimes, lease_ms};
use model::conf::types::Conf;
use model::ids::{NodeId, Time};

use crate::engine::membership::progress::LeaveProgress;
use crate::engine::watchdog::timers::LeaseKind;
use crate::engine::{Engine, EngineOutput};
use crate::event::Action;
use crate::state::fencing::watchdogs::{RESTART_LEASE_MS, WatchdogPromise, watchdog_method};
use crate::types::{Incarnation, WatchdogDevice};

// Queries.
impl Engine {
    /// Rule 1: whether the quorum report belongs to the current ring, and no member can be counting down for this node
    /// in another partition.
    pub(super) fn may_renew(&self) -> bool {
        let is_settled = !self.ring.stale && self.quorum.is_some_and(|report| report.ring_seq == self.ring.seq);
        is_settled && self.is_current_member(self.me, self.incarnation) && !self.may_be_counted_down()
    }

    /// Whether the nodes that are cut off from this one could have quorum, which they need for a countdown.
    fn may_be_counted_down(&self) -> bool {
        self.lease.is_parted && !self.has_sole_quorum()
    }

    /// Rule 2: whether this ring is quorate and no other one can be. A corosync that has failed to reload its
    /// configuration may still have `two_node`, which gives quorum to half of the votes.
    pub(super) fn has_sole_quorum(&self) -> bool {
        let counted = self.quorum.and_then(|report| report.votes.zip(report.votes_expected));
        self.is_quorate() && counted.is_none_or(|(votes, expected)| votes > expected / 2)
    }

    pub(super) fn is_current_member(&self, node: NodeId, incarnation: Incarnation) -> bool {
        let member = self.replicated().and_then(|state| state.members.get(&node));
        member.is_some_and(|member| member.incarnation == incarnation && !member.goodbye)
    }

    /// The lost nodes that may have received the promise of this node. One without a boot ID has never joined this
    /// state, so it can have the promise only if the lease is older than the state.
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

    /// Rule 5: what this node promises the others now. If they have left cleanly and taken the quorum with them, the
    /// promise ends as soon as the services have stopped.
    pub(super) fn promise(&self) -> Option<WatchdogPromise> {
        let conf = &self.joined.as_ref()?.conf;
        let device = self.lease.device.as_ref()?;
        watchdog_method(conf, self.me)?;
        let runs_anything = || !self.runner.is_idle() || self.databases.may_write();
        let is_needed = self.is_quorate() || (self.lease.kind != LeaseKind::None && runs_anything());
        let configured = CorosyncTimes::configured(conf);
        let running = self.lease.running;
        is_needed.then(|| WatchdogPromise {
            device: device.clone(),
            lease_ms: configured.lease_ms().max(running.lease_ms()),
            stale_vote_ms: Some(configured.stale_vote_ms().max(running.stale_vote_ms())).filter(|ms| *ms > 0),
            restarting: matches!(self.departure, LeaveProgress::Restarting { .. }),
            allows_early_start: true,
        })
    }

    /// Rules 5 and 6: whether all members have confirmed the longer lease for a restart, and none is cut off. Unlike a
    /// lost beat, a lost announcement of a longer lease would make the others wait too briefly.
    fn is_restart_confirmed(&self) -> bool {
        let Some(state) = self.replicated() else { return false };
        !self.joining.histories_open
            && self.cut_off().next().is_none()
            && state.watchdogs.get(&self.me).is_some_and(|promise| promise.restarting)
            && state.members_with_state().all(|node| node == self.me || self.lease.restart_seen_by.contains(&node))
    }

    /// Whether the next daemon has enough time to join.
    pub(in crate::engine) fn lease_allows_restart(&self) -> bool {
        self.lease.kind == LeaseKind::None || self.lease.has_restart_time || self.joined.is_none()
    }
}

// Changes.
impl Engine {
    /// `inherited`: the end of the lease of an earlier daemon.
    pub(in crate::engine) fn handle_watchdog_changed(
        &mut self,
        now: Time,
        device: Option<WatchdogDevice>,
        inherited: Option<Time>,
    ) {
        self.lease.device = device;
        let Some(until) = inherited else { return };
        self.lease.witness.split_at = Some(now);
        if self.lease.kind == LeaseKind::None {
            self.lease.kind = LeaseKind::Inherited { until };
        }
    }

    pub(in crate::engine) fn handle_restart_seen(&mut self, from: NodeId, node: NodeId, incarnation: Incarnation) {
        if (node, incarnation) == (self.me, self.incarnation) {
            self.lease.restart_seen_by.insert(from);
        }
    }

    /// After every event: passes the end of the lease to the driver, and begins a round when one is due.
    pub(in crate::engine) fn follow_lease(&mut self, now: Time, out: &mut EngineOutput) {
        self.follow_quorum(now);
        let Some(conf) = self.joined.as_ref().map(|joined| joined.conf.clone()) else {
            return self.lease.forget_state();
        };
        self.note_cut_off_nodes();
        let promise = self.promise();
        if !self.may_renew() || !self.needs_rounds(promise.as_ref()) {
            return self.lease.stop_rounds();
        }
        self.lease.long.want(promise.as_ref().map_or(0, |promise| promise.lease_ms));
        let length_ms = self.lease_length_ms(&conf);
        self.update_lease_end(now, promise.as_ref(), length_ms, out);
        self.follow_rounds(now, promise, length_ms, out);
    }

    /// Rule 6: remembers whether a node that has this node's promise may be running in another partition.
    fn note_cut_off_nodes(&mut self) {
        let is_nobody_lost = self.replicated().is_some_and(|state| state.lost.is_empty());
        if is_nobody_lost && self.is_current_member(self.me, self.incarnation) {
            self.lease.is_older_than_state = false;
        }
        // Once it is set, it stays set until this ring has the only quorum.
        self.lease.is_parted = self.is_anyone_away() || self.may_be_counted_down();
    }

    /// The lease ends `length_ms` after its last renewal, or later for a confirmed restart. It begins with the first
    /// promise.
    fn update_lease_end(
        &mut self,
        now: Time,
        promise: Option<&WatchdogPromise>,
        length_ms: u64,
        out: &mut EngineOutput,
    ) {
        let is_restarting = promise.is_some_and(|promise| promise.restarting);
        self.lease.has_restart_time = is_restarting && (self.lease.has_restart_time || self.is_restart_confirmed());
        let from = match self.lease.kind {
            LeaseKind::Own { from, .. } => from,
            LeaseKind::None | LeaseKind::Inherited { .. } if promise.is_none() => return,
            LeaseKind::None => now,
            // The lease of an earlier daemon may be longer than the new promise, and is never made longer.
            LeaseKind::Inherited { until } => Time(until.0.saturating_sub(length_ms)).min(now),
        };
        let restart_ms = if self.lease.has_restart_time { RESTART_LEASE_MS } else { 0 };
        self.set_lease(LeaseKind::Own { from, until: from.plus_ms(length_ms).plus_ms(restart_ms) }, out);
    }

    /// Rule 1: a complete round lets the lease run from a later time. `follow_lease` then moves its end.
    pub(super) fn renew_lease(&mut self, renewed_at: Option<Time>) {
        if let (LeaseKind::Own { from, .. }, Some(renewed_at)) = (&mut self.lease.kind, renewed_at) {
            *from = renewed_at;
        }
    }

    /// Ends the lease after a clean leave, unless a node that is cut off has missed the goodbye and may count down.
    pub(in crate::engine) fn end_lease(&mut self, out: &mut EngineOutput) {
        let has_left = self.replicated().and_then(|state| state.members.get(&self.me)).is_some_and(|it| it.goodbye);
        if has_left && !self.may_be_counted_down() {
            self.set_lease(LeaseKind::None, out);
        }
    }

    pub(super) fn set_lease(&mut self, kind: LeaseKind, out: &mut EngineOutput) {
        if std::mem::replace(&mut self.lease.kind, kind).until() != kind.until() {
            out.actions.push(Action::FeedWatchdog { until: kind.until() });
        }
    }
}
