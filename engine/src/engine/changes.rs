//! Tracks what an event changed. Most events affect one service, so only that service is examined.

use std::collections::BTreeSet;

use model::ids::ServiceName;

use crate::engine::Engine;
use crate::engine::conditions::Conditions;
use crate::engine::outbox::Outbox;
use crate::policy::agenda::ServiceQueue;

impl Engine {
    /// The services that have changed since the last event; `None`: the change affects all services.
    pub(crate) fn take_changes(&mut self) -> Option<BTreeSet<ServiceName>> {
        let quorum = self.quorum_here();
        let reachability = self.connectivity.members.revision();
        let Some(joined) = &mut self.joined else {
            self.conditions = None;
            return None;
        };
        let changed = joined.state.services.take_changed();
        if self.conditions.as_ref().is_some_and(|known| known.are_those_of(&joined.state, quorum, reachability)) {
            changed.iter().for_each(|service| self.agenda.note(&joined.conf, service));
            return Some(changed);
        }
        self.conditions = Some(Conditions::of(&joined.state, quorum, reachability));
        self.agenda = ServiceQueue::everything();
        None
    }

    /// The same engine without its memory of what it has sent. At rest, the simulator expects no message from it.
    pub fn forgetful(&self) -> Self {
        let mut engine = self.afresh();
        engine.outbox = Outbox::default();
        engine.findings_sent.clear();
        engine.forget_pending_decisions();
        engine
    }

    /// The same engine without this optimization: it examines every service after every event. The simulator compares
    /// both.
    pub fn afresh(&self) -> Self {
        let mut engine = self.clone();
        engine.conditions = None;
        engine.runner.forget_timetable();
        if let Some(joined) = &mut engine.joined {
            joined.state.services = std::mem::take(&mut joined.state.services).afresh();
        }
        engine
    }
}
