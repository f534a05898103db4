//! How this member counts down for the watchdogs of lost nodes (decisions.md#watchdog-fencing).
//!
//! Only time in which the lost node cannot have renewed its lease counts: this member was quorate throughout, and the
//! node sent no beat. Every member counts, so that a new coordinator need not begin again.

use std::collections::BTreeSet;

use model::conf::types::Conf;
use model::ids::{NodeId, Time};
use model::status::Reason;

use crate::engine::Engine;
use crate::engine::watchdog::timers::{Countdown, StablePeriod};
use crate::event::{GroupMember, LeftReason};
use crate::message::Decision;
use crate::policy::plan::PendingDecision;
use crate::runner::assignment::LocalQuorum;

impl Engine {
    /// Called before the hellos of the previous membership are dropped.
    pub(in crate::engine) fn note_departures(&mut self, now: Time, left: &[(GroupMember, LeftReason)]) {
        for (GroupMember { node, .. }, reason) in left {
            self.lease.is_parted |= *reason == LeftReason::NodeDown;
            if let Some(steady) = &mut self.countdown.steady {
                steady.together.remove(node);
            }
            // Its last beats may not have arrived. A node without a state sends none.
            if self.joining.hellos.get(node).is_none_or(|hello| hello.state.is_some()) {
                self.restart_count(now, *node);
            }
        }
    }

    pub(super) fn restart_count(&mut self, now: Time, node: NodeId) {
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
        let ring_seq = self.ring.seq;
        match (quorum, steady.as_mut()) {
            (LocalQuorum::Unknown, _) => {}
            (LocalQuorum::No, _) => *steady = None,
            (LocalQuorum::Yes, Some(known))
                if known.ring_seq == ring_seq || is_majority(&joined.conf, &known.together) =>
            {
                known.ring_seq = ring_seq;
            }
            (LocalQuorum::Yes, _) => {
                let together = self.view.iter().map(|member| member.node).collect();
                *steady = Some(StablePeriod { since: now, ring_seq, together });
            }
        }
    }

    /// When the countdown for a lost node began, and its length. `None` while it does not count.
    pub(crate) fn count_of(&self, node: NodeId) -> Option<(Time, u64)> {
        let since = (*self.countdown.counts.get(&node)?).max(self.countdown.steady.as_ref()?.since);
        let joined = self.joined.as_ref().filter(|joined| !joined.state.awaits_hypervisor(&joined.conf, node))?;
        Some((since, joined.state.watchdog_wait_ms(&joined.conf, node)?))
    }

    /// The countdowns that this node will end with a decision.
    fn own_counts(&self) -> impl Iterator<Item = (NodeId, Time, u64)> {
        let state = self.replicated().filter(|state| state.coordinator() == Some(self.me));
        let victims = state.into_iter().flat_map(|state| &state.lost).filter(|(_, it)| it.victim && !it.unwitnessed);
        victims.filter_map(|(&node, _)| self.count_of(node).map(|(since, wait_ms)| (node, since, wait_ms)))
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

/// Whether these nodes deny quorum to all others, whatever a quorum device does.
fn is_majority(conf: &Conf, nodes: &BTreeSet<NodeId>) -> bool {
    let votes = nodes.iter().filter_map(|id| conf.node_by_id(*id)).map(|node| node.votes).fold(0, u32::saturating_add);
    votes >= Conf::quorum_of(conf.votes())
}
