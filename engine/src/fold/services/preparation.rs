//! A planned move without an outage, in the shared state: the overlapping resources (`model::conf::services::overlap`)
//! start on the next node while the service still runs on its owner.
//!
//! The service itself always has one owner. It stops and starts as in any other move.

use model::ids::NodeId;
use model::sentence;
use model::status::{FactKind, FactSeverity, Failure, Reason};

use crate::fold::step::Step;
use crate::message::ReportOutcome;
use crate::state::copies::{Preparation, PreparationStep};
use crate::state::record::ServiceRecord;
use crate::state::replicated::ReplicatedState;

impl ServiceRecord {
    /// Starts the overlapping resources on the next node. `None`: the service stays, and the node stops them again.
    pub(crate) fn prepare(&mut self, step: &mut Step<'_>, on: Option<NodeId>, reason: Reason) {
        self.copies.next = on.map(|on| Preparation { on, step: PreparationStep::Starting });
        let Some(on) = on else { return };
        let service = step.service;
        let text = sentence!("Preparing {service} on {node} before it moves there", service, node = step.name_of(on));
        step.fact(FactSeverity::Info, FactKind::ServiceMigrating, text, Some(reason));
    }

    /// Applies the next node's report. Reports from other nodes are stale: those nodes no longer hold the service.
    pub(crate) fn preparation_reported(&mut self, step: &mut Step<'_>, from: NodeId, outcome: &ReportOutcome) {
        let Some(preparation) = self.copies.next.as_mut().filter(|it| it.on == from) else { return };
        match outcome {
            ReportOutcome::Started => preparation.step = PreparationStep::Started,
            ReportOutcome::StartFailed { failure } => {
                preparation.step = PreparationStep::Failed;
                let text = sentence!(
                    "{service}: {failure}; the service could not be prepared on the new node in advance, but \
                         will move there anyway",
                    service = step.service,
                    failure = failure.sentence()
                );
                step.fact(FactSeverity::Warning, FactKind::ResourceFailed, text, None);
            }
            _ => {}
        }
    }
}

impl Step<'_> {
    /// A node could not stop everything after the service had moved away.
    pub(crate) fn rest_not_stopped(&mut self, failure: &Failure) {
        let text = sentence!(
            "{service}: {failure}; the service has already moved and is not affected, and its previous node \
                 will try again to stop the resources left behind",
            service = self.service,
            failure = failure.sentence()
        );
        self.fact(FactSeverity::Warning, FactKind::ResourceFailed, text, None);
    }
}

impl ReplicatedState {
    /// Drops the preparations on a node that left, was lost or is rejoining.
    pub(crate) fn forget_preparations(&mut self, node: NodeId) {
        for name in self.services.select(|_, record| record.copies.next.is_some_and(|it| it.on == node)) {
            if let Some(mut record) = self.services.get_mut(&name) {
                record.copies.next = None;
            }
        }
        self.forget_copies(node);
    }
}
