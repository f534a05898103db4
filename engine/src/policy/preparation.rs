//! Planned moves of services with overlapping resources (`model::conf::services::overlap`): these start on the next
//! node before the service stops. The primary of a database keeps serving until its successor has caught up.

use model::conf::services::overlap::has_overlap;
use model::conf::types::Service;
use model::feature::Feature;
use model::ids::{NodeId, Time};
use model::status::Reason;

use crate::message::Decision;
use crate::policy::next::{NextStep, Wait};
use crate::policy::obstacles::obstacle;
use crate::policy::services::ServiceView;
use crate::state::copies::PreparationStep;
use crate::state::placement::{Load, rank};
use crate::types::AfterStop;

/// A requested switchover is refused after this time. Queries may block PostgreSQL's replay for 30 s.
const REQUEST_WAIT_MS: u64 = 40_000;

/// A node that shuts down stops its primary after this time.
const LEAVE_WAIT_MS: u64 = 10_000;

impl ServiceView<'_> {
    /// Prepares the next node before a planned move. `decided`: the next step without preparation.
    pub(super) fn prepare_move(&self, load: &Load<'_>, now: Time, decided: NextStep) -> NextStep {
        let NextStep::Do(decision, reason) = decided else { return decided.or_do(|| self.end_preparation()) };
        let to = match &decision {
            Decision::Stop { after: AfterStop::Relocate { to }, .. } => *to,
            Decision::Stop { after: AfterStop::Recover, .. } => None,
            _ => return NextStep::Do(decision, reason),
        };
        // The copies of a `<replicated>` already run.
        let is_switchover = self.state.supports(Feature::PreparedSwitchovers)
            && self.record.database.as_ref().is_some_and(|it| it.vacancy.is_none());
        let Some(service) = self.service.filter(|it| is_switchover || (has_overlap(it) && !it.promotes())) else {
            return NextStep::Do(decision, reason);
        };
        match obstacle(self.state, self.conf, self.name, self.record) {
            // A node must first stop resources that it does not own. Until then the service keeps running.
            Some(claim @ Reason::ClaimedBy { .. }) => return NextStep::Wait(Wait::Obstacle(claim)),
            Some(_) => return NextStep::Do(decision, reason),
            None => {}
        }
        let next = self.next_node(service, to, load);
        let has_lost_target = next.is_none() || (to.is_some() && next != to && self.record.copies.next.is_some());
        if is_switchover && has_lost_target && self.record.is_asked_to_relocate() {
            return NextStep::Do(self.decline(), reason);
        }
        let Some(next) = next else { return NextStep::Do(decision, reason) };
        match self.record.copies.next.filter(|it| it.on == next).map(|it| it.step) {
            Some(PreparationStep::Starting) => NextStep::Wait(Wait::Preparation(next)),
            Some(PreparationStep::Started | PreparationStep::Failed) => self.await_successor(now, decision, reason),
            None => NextStep::Do(self.prepare(Some(next)), reason),
        }
    }

    /// Holds the stop of a primary while its successor is behind. A move that nobody waits for has no limit, because
    /// the primary keeps serving.
    fn await_successor(&self, now: Time, stop: Decision, reason: Reason) -> NextStep {
        let next = self.record.copies.next.and_then(|it| Some((it.on, it.switchover_since?)));
        let view = self.state.database(self.conf, self.name).filter(|view| view.replication.vacancy.is_none());
        let behind = next.filter(|(node, _)| {
            view.is_some_and(|view| {
                !view.is_ready_successor(*node) && self.record.owner.is_some_and(|it| view.replication.can_write(it))
            })
        });
        let Some((node, since)) = behind else { return NextStep::Do(stop, reason) };
        let is_leaving = self.record.owner.and_then(|it| self.state.members.get(&it)).is_some_and(|it| it.leaving);
        let (until, overdue) = match &self.record.order {
            _ if is_leaving => (since.plus_ms(LEAVE_WAIT_MS), stop),
            Some(order) => (since.max(order.since).plus_ms(REQUEST_WAIT_MS), self.decline()),
            None => return NextStep::Wait(Wait::CatchUp(node)),
        };
        if now >= until {
            return NextStep::Do(overdue, reason);
        }
        self.look_again(Some(until));
        NextStep::Wait(Wait::CatchUp(node))
    }

    fn decline(&self) -> Decision {
        Decision::Decline { service: self.name.clone(), epoch: self.record.epoch }
    }

    /// Ends a preparation that is no longer needed.
    fn end_preparation(&self) -> Option<(Decision, Reason)> {
        self.record.copies.next.map(|_| (self.prepare(None), self.record.reason.clone()))
    }

    fn prepare(&self, on: Option<NodeId>) -> Decision {
        Decision::Prepare { service: self.name.clone(), epoch: self.record.epoch, on }
    }

    /// The next owner: the requested node, the prepared node, or the best one.
    fn next_node(&self, service: &Service, to: Option<NodeId>, load: &Load<'_>) -> Option<NodeId> {
        let ranked = rank(self.conf, service, self.record, self.eligible_nodes, load);
        let others: Vec<NodeId> =
            ranked.into_iter().map(|rank| rank.node).filter(|node| Some(*node) != self.record.owner).collect();
        let wanted = to.or(self.record.copies.next.map(|it| it.on));
        wanted.filter(|node| others.contains(node)).or(others.first().copied())
    }
}
