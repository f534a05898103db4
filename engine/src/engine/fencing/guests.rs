//! This member's queries of the hypervisors of lost guests. They run while only the watchdog is left to fence a guest.

use model::ids::{NodeId, Time};

use crate::engine::watchdog::timers::GuestQuery;
use crate::engine::{Engine, EngineOutput};
use crate::event::Action;
use crate::message::{GuestReport, Message};
use crate::types::GuestPower;

/// The pause between two queries. A host that has only stalled may respond again before the countdown is over.
const PAUSE_MS: u64 = 2_000;

impl Engine {
    pub(in crate::engine) fn query_guests(&mut self, now: Time, out: &mut EngineOutput) {
        let mut before = std::mem::take(&mut self.guest_queries);
        if let Some(joined) = self.joined.as_ref().filter(|_| self.is_quorate()) {
            let state = &joined.state;
            let conf = &joined.conf;
            for (&victim, lost) in state.lost.iter().filter(|(_, lost)| lost.victim) {
                let Some(node) = conf.node_by_id(victim) else { continue };
                let is_watchdog =
                    |(_, index): (NodeId, u32)| node.methods.get(index as usize).is_some_and(|it| it.is_watchdog());
                if !lost.running.map_or(state.is_fenced_by_hand(victim), is_watchdog)
                    || state.watchdog_wait_ms(conf, victim).is_none()
                    || !state.guest_queriers(conf, victim).contains(&self.me)
                {
                    continue;
                }
                let query = before.remove(&victim).filter(|query| query.next_at.is_none_or(|at| now < at));
                let query = query.unwrap_or_else(|| {
                    let devices = node.hypervisors().into_iter().cloned().collect();
                    out.actions.push(Action::QueryGuest { victim, devices });
                    GuestQuery { boot: lost.boot.clone(), attempt: lost.attempt, next_at: None }
                });
                self.guest_queries.insert(victim, query);
            }
        }
        self.guest_queries.extend(before.into_iter().filter(|(_, query)| query.next_at.is_none()));
    }

    pub(in crate::engine) fn handle_guest_queried(
        &mut self,
        now: Time,
        victim: NodeId,
        power: GuestPower,
        out: &mut EngineOutput,
    ) {
        let Some(query) = self.guest_queries.get_mut(&victim) else { return };
        query.next_at = Some(now.plus_ms(PAUSE_MS));
        if self.joined.is_some() {
            let report = GuestReport { at: now, victim, boot: query.boot.clone(), attempt: query.attempt, power };
            out.multicast(Message::GuestReport(Box::new(report)));
        }
    }
}
