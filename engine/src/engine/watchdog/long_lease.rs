//! A lease that is longer than cluster.conf says, because corosync runs with longer timeouts. The other members know
//! its length only from the promise, so the node uses it when all of them have confirmed it.
//!
//! No lease grows while a node is cut off, not for a reload and not by a new configuration. That node can regain quorum
//! with a rebooted one, and then counts down with the times that it knows.

use model::conf::types::Conf;
use model::ids::NodeId;
use model::sentence::Sentence;

use crate::engine::watchdog::timers::LongLease;
use crate::engine::{Engine, EngineOutput};
use crate::message::Message;
use crate::state::fencing::watchdogs::relies_on_times;
use crate::types::Incarnation;

impl LongLease {
    /// A shorter lease applies at once.
    pub(super) fn want(&mut self, length_ms: u64) {
        if std::mem::replace(&mut self.wanted_ms, length_ms) != length_ms {
            self.request += 1;
            self.seen_by.clear();
            self.granted_ms = self.granted_ms.min(length_ms);
        }
    }
}

impl Engine {
    /// The lost nodes whose daemon may continue with an earlier state.
    pub(in crate::engine) fn cut_off(&self) -> impl Iterator<Item = NodeId> {
        self.lost_with_promise().filter(|node| {
            !self.ring.members.contains(node) || self.joining.hellos.get(node).is_some_and(|it| it.state.is_some())
        })
    }

    /// Whether a reload waits for the longer lease. Until then, this daemon works as usual.
    pub(in crate::engine) fn defers_restart(&self) -> bool {
        !self.lease_allows_restart() && self.cut_off().next().is_some()
    }

    /// If a node that is cut off would wait too briefly under a new configuration: the reason, and what to do.
    pub(in crate::engine) fn outlasts_wait(&self, next: &Conf) -> Option<(Sentence, Sentence)> {
        let state = self.replicated()?;
        let conf = self.conf()?;
        let node = self.cut_off().next()?;
        state.lengthens_wait(conf, next).then(|| relies_on_times(&self.name_of(node)))
    }

    /// Called after the beat with the promise. `length_ms`: the lease that is in use.
    pub(super) fn request_long_lease(&self, length_ms: u64, out: &mut EngineOutput) {
        let long = &self.lease.long;
        if long.wanted_ms > length_ms && self.joined.is_some() {
            out.multicast(Message::LongLease { incarnation: self.incarnation, request: long.request });
        }
    }

    pub(in crate::engine) fn confirm_long_lease(
        &self,
        node: NodeId,
        incarnation: Incarnation,
        request: u64,
        out: &mut EngineOutput,
    ) {
        if let Some(promise) = self.replicated().and_then(|state| state.watchdogs.get(&node)) {
            out.multicast(Message::LongLeaseSeen { node, incarnation, request, lease_ms: promise.lease_ms });
        }
    }

    pub(in crate::engine) fn handle_long_lease_seen(
        &mut self,
        from: NodeId,
        request: (NodeId, Incarnation, u64),
        lease_ms: u64,
    ) {
        let is_settled = self.may_renew() && !self.joining.histories_open;
        // A lost node has the previous promise, and counts down with it if its history continues.
        let is_anyone_lost = self.lost_with_promise().next().is_some();
        let (long, Some(joined)) = (&mut self.lease.long, &self.joined) else { return };
        if is_settled && request == (self.me, self.incarnation, long.request) && lease_ms >= long.wanted_ms {
            long.seen_by.insert(from);
            if !is_anyone_lost && joined.state.members_with_state().all(|node| long.seen_by.contains(&node)) {
                long.granted_ms = long.wanted_ms;
            }
        }
    }
}
