//! Planned moves of services with overlapping resources (`model::conf::services::overlap`): these start on the next
//! node before the service stops.

use model::conf::services::overlap::has_overlap;
use model::conf::types::Service;
use model::ids::NodeId;
use model::status::Reason;

use crate::message::Decision;
use crate::policy::next::{NextStep, Wait};
use crate::policy::obstacles::obstacle;
use crate::policy::services::ServiceView;
use crate::state::copies::PreparationStep;
use crate::state::placement::{Load, rank};
use crate::types::AfterStop;

impl ServiceView<'_> {
    /// Prepares the next node before a planned move. `decided`: the next step without preparation.
    pub(super) fn prepare_move(&self, load: &Load<'_>, decided: NextStep) -> NextStep {
        let NextStep::Do(decision, reason) = decided else { return decided.or_do(|| self.end_preparation()) };
        let to = match &decision {
            Decision::Stop { after: AfterStop::Relocate { to }, .. } => *to,
            Decision::Stop { after: AfterStop::Recover, .. } => None,
            _ => return NextStep::Do(decision, reason),
        };
        // The copies of a `<replicated>` already run.
        let Some(service) = self.service.filter(|service| has_overlap(service) && !service.promotes()) else {
            return NextStep::Do(decision, reason);
        };
        match obstacle(self.state, self.conf, self.name, self.record) {
            // A node must first stop resources that it does not own. Until then the service keeps running.
            Some(claim @ Reason::ClaimedBy { .. }) => return NextStep::Wait(Wait::Obstacle(claim)),
            Some(_) => return NextStep::Do(decision, reason),
            None => {}
        }
        let Some(next) = self.next_node(service, to, load) else { return NextStep::Do(decision, reason) };
        match self.record.copies.next.filter(|it| it.on == next).map(|it| it.step) {
            Some(PreparationStep::Starting) => NextStep::Wait(Wait::Preparation(next)),
            Some(PreparationStep::Started | PreparationStep::Failed) => NextStep::Do(decision, reason),
            None => NextStep::Do(self.prepare(Some(next)), reason),
        }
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
