//! A planned move without an outage, in the shared state: the overlapping resources (`model::conf::services::overlap`)
//! start on the next node while the service still runs on its owner.
//!
//! The service itself always has one owner. It stops and starts as in any other move.

use model::conf::services::overlap::has_overlap;
use model::ids::NodeId;
use model::rhel6_text::{ResultCode, shell_word};
use model::sentence;
use model::sentence::Sentence;
use model::status::{FactKind, FactSeverity, Failure, Reason};

use crate::fold::step::Step;
use crate::message::ReportOutcome;
use crate::state::copies::{Preparation, PreparationStep};
use crate::state::record::ServiceRecord;
use crate::state::replicated::ReplicatedState;

impl ServiceRecord {
    /// Starts the overlapping resources on the next node. `None`: the service stays, and the node stops them again.
    pub(crate) fn prepare(&mut self, step: &mut Step<'_>, on: Option<NodeId>, reason: Reason) {
        self.copies.next = on.map(|on| Preparation { on, step: PreparationStep::Starting, switchover_since: None });
        let Some(on) = on else { return };
        self.cut_lingering();
        let service = step.service;
        let text = sentence!("Preparing {service} on {node} before it moves there", service, node = step.name_of(on));
        step.fact(FactSeverity::Info, FactKind::ServiceMigrating, text, Some(reason));
    }

    /// Called after `prepare`. The primary of a database now waits for the standby on that node.
    pub(crate) fn begin_switchover(&mut self, step: &Step<'_>) {
        let Some(next) = self.copies.next.as_mut().filter(|_| self.database.is_some()) else { return };
        next.switchover_since = Some(step.at);
        if !step.conf.service(step.service).is_some_and(has_overlap) {
            next.step = PreparationStep::Started;
        }
    }

    /// Refuses an operator's move of a database, because no standby has caught up.
    pub(crate) fn decline_switchover(&mut self, step: &mut Step<'_>) {
        // Another request may have replaced it before the decision was delivered.
        if self.database.is_none() || !self.is_asked_to_relocate() {
            return;
        }
        let name = step.service.bare();
        let text = match self.copies.next.take() {
            Some(next) => sentence!(
                "{name} was left running where it is, because the replica on {node} has not caught up with the \
                     primary. Try again later, or allow a longer pause: ccs --setdatabase {word} switchover_lag=1m",
                name,
                node = step.name_of(next.on),
                word = shell_word(step.service)
            ),
            None => sentence!("{name} was left running where it is, because no replica can take over now", name),
        };
        self.leave_running(step, FactKind::DatabaseChanged, text);
    }

    fn leave_running(&mut self, step: &mut Step<'_>, kind: FactKind, text: Sentence) {
        self.end_order(step.folded, ResultCode::OriginalOwner, self.owner.map(|it| step.name_of(it)), text.text());
        step.fact(FactSeverity::Warning, kind, text, None);
    }

    /// Applies the next node's report. Reports from other nodes are stale: those nodes no longer hold the service.
    pub(crate) fn preparation_reported(&mut self, step: &mut Step<'_>, from: NodeId, outcome: &ReportOutcome) {
        let Some(preparation) = self.copies.next.as_mut().filter(|it| it.on == from) else { return };
        match outcome {
            ReportOutcome::Started => preparation.step = PreparationStep::Started,
            ReportOutcome::StartFailed { failure } => {
                preparation.step = PreparationStep::Failed;
                // Servers that only `__overlap` marks may start once the rest of their service is there.
                let needs_nothing_else = step.conf.service(step.service).is_some_and(|it| it.overlap.is_some());
                if needs_nothing_else && self.is_asked_to_relocate() {
                    let text = sentence!(
                        "{name} was left running where it is, because it did not start on {node}: {failure}",
                        name = step.service.bare(),
                        node = step.name_of(from),
                        failure = failure.sentence()
                    );
                    return self.leave_running(step, FactKind::ResourceFailed, text);
                }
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
        self.cut_lingering_with(node);
        self.forget_lingering(|on| on == node);
    }

    /// A member of the previous release has joined. Its state has neither lingering nor prepared switchovers.
    pub(crate) fn forget_unsupported_moves(&mut self) {
        self.forget_lingering(|_| true);
        for name in self.services.select(|_, record| record.copies.next.is_some_and(|it| it.switchover_since.is_some()))
        {
            self.services.get_mut(&name).into_iter().for_each(|mut record| record.copies.next = None);
        }
    }
}
