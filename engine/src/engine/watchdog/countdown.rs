//! How this member counts down for the watchdogs of lost nodes (decisions.md#watchdog-fencing).
//!
//! Only time in which the lost node cannot have renewed its lease counts: this member was quorate throughout, and the
//! node sent no beat. Every member counts, so that a new coordinator need not begin again.

use std::collections::BTreeSet;

use model::ids::{NodeId, Time};
use model::status::Reason;

use crate::engine::Engine;
use crate::engine::watchdog::timers::{Countdown, StablePeriod};
use crate::event::{GroupMember, LeftReason};
use crate::message::Decision;
use crate::policy::plan::PendingDecision;
use crate::runner::assignment::LocalQuorum;
use crate::state::fencing::watchdogs::is_majority;

impl Engine {
    /// Called before the hellos of the previous membership are dropped.
    pub(in crate::engine) fn note_departures(&mut self, now: Time, left: &[(GroupMember, LeftReason)]) {
        for (GroupMember { node, .. }, reason) in left {
            // The voter keeps no promise without a member, so nobody counts down on its side.
            self.lease.is_parted |= *reason == LeftReason::NodeDown && !self.is_known_voter(*node);
            if let Some(steady) = &mut self.countdown.steady {
                steady.together.remove(node);
            }
            // Its last beats may not have arrived. A node without a state sends none.
            if self.joining.hellos.get(node).is_none_or(|hello| hello.state.is_some()) {
                self.restart_countdown(now, *node);
            }
        }
        let dropped = left.iter().filter(|(_, reason)| *reason == LeftReason::NodeDown);
        let dropped = BTreeSet::from_iter(dropped.map(|(member, _)| member.node));
        if !dropped.is_empty() {
            self.note_split(now, dropped);
        }
    }

    pub(super) fn restart_countdown(&mut self, now: Time, node: NodeId) {
        if let Some(split) = &mut self.countdown.split {
            split.lost.remove(&node);
        }
        if let Some(since) = self.countdown.counts.get_mut(&node) {
            *since = now;
            self.dirty = true;
        }
    }

    pub(in crate::engine) fn follow_countdown(&mut self, now: Time) {
        let quorum = self.quorum_here();
        let Some(joined) = self.joined.as_ref().filter(|joined| !joined.state.watchdogs.is_empty()) else {
            self.countdown = Countdown::default();
            return;
        };
        let Countdown { counts, steady, .. } = &mut self.countdown;
        let is_awaited =
            |node: &NodeId| joined.state.lost.contains_key(node) && joined.state.watchdogs.contains_key(node);
        counts.retain(|node, _| is_awaited(node));
        for &node in joined.state.lost.keys().filter(|node| is_awaited(node)) {
            counts.entry(node).or_insert(now);
        }
        // A period that includes new members survives more losses.
        let has_grown = |known: &mut StablePeriod| self.view.iter().any(|it| !known.together.contains(&it.node));
        steady.take_if(|known| counts.is_empty() && has_grown(known));
        let ring_seq = self.ring.seq;
        match (quorum, steady.as_mut()) {
            (LocalQuorum::Unknown, _) => {}
            (LocalQuorum::No, _) => *steady = None,
            (LocalQuorum::Yes, Some(known))
                if known.ring_seq == ring_seq || is_majority(&joined.conf, known.together.iter().copied()) =>
            {
                known.ring_seq = ring_seq;
            }
            (LocalQuorum::Yes, _) => {
                let together = self.view.iter().map(|member| member.node).collect();
                *steady = Some(StablePeriod { since: now, ring_seq, together });
            }
        }
    }

    /// Since when a lost node has been away while this member had quorum, and when its countdown began.
    fn count_times(&self, node: NodeId) -> Option<(Time, Time)> {
        let quorate_since = self.countdown.steady.as_ref()?.since;
        let lost_at = quorate_since.max(*self.countdown.counts.get(&node)?);
        Some((lost_at, self.early_start(node, quorate_since).unwrap_or(lost_at)))
    }

    /// How much of the countdown for a lost node had passed when its loss was known.
    pub(crate) fn head_start_ms(&self, node: NodeId) -> Option<u64> {
        self.count_times(node).map(|(lost_at, since)| lost_at.since_ms(since))
    }

    /// When the countdown for a lost node began, and its length. `None` while it does not count.
    pub(crate) fn count_of(&self, node: NodeId) -> Option<(Time, u64)> {
        let (_, since) = self.count_times(node)?;
        let joined = self.joined.as_ref().filter(|joined| !joined.state.awaits_hypervisor(&joined.conf, node))?;
        Some((since, joined.state.watchdog_wait_ms(&joined.conf, node)?))
    }

    /// The countdowns that this node will end with a decision.
    fn own_counts(&self) -> impl Iterator<Item = (NodeId, Time, u64)> {
        let state = self.replicated().filter(|state| state.coordinator() == Some(self.me));
        let victims = state.into_iter().flat_map(|state| &state.lost).filter(|(_, it)| it.victim && !it.unwitnessed);
        // The countdown is still over then, so a second reset would end every attempt before it begins.
        let is_retrying = |node| self.joined.as_ref().is_some_and(|it| it.state.retries_after_reset(&it.conf, node));
        victims
            .filter(move |(node, _)| !is_retrying(**node))
            .filter_map(|(&node, _)| self.count_of(node).map(|(since, wait_ms)| (node, since, wait_ms)))
    }

    /// When a round must confirm the end of the next countdown.
    pub(super) fn next_reset(&self) -> Option<Time> {
        let ends = self.own_counts().map(|(_, since, wait_ms)| since.plus_ms(wait_ms));
        ends.filter(|end| *end > self.countdown.confirmed).min()
    }

    /// The decisions for the nodes that have reset. A fence agent that is still running does not delay them.
    pub(in crate::engine) fn resets(&self) -> Vec<(Decision, Reason)> {
        let is_blocked = self.replicated().is_none_or(|state| state.offer.is_some());
        let over = self.own_counts().filter_map(|(victim, since, wait_ms)| {
            let waited_ms = self.countdown.confirmed.since_ms(since);
            let is_sent = self.pending_decisions.contains(&PendingDecision::Node(victim));
            (waited_ms >= wait_ms && !is_sent && !is_blocked)
                .then(|| (Decision::Reset { victim, waited_ms }, Reason::NodeLost { node: self.name_of(victim) }))
        });
        over.collect()
    }
}
