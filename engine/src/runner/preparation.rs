//! How this node takes part in a planned move without an outage (`model::conf::services::overlap`): it starts the
//! overlapping resources before the service arrives, or stops them after the service has left.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::conf::services::overlap::{always_ready, overlapping};
use model::conf::services::start_order::start_order;
use model::conf::types::Service;
use model::ids::{Epoch, ResourceName, Time};

use crate::message::ReportOutcome;
use crate::runner::assignment::{Assignment, AssignmentContext, LocalQuorum, LocalReport, StopPurpose};
use crate::runner::sequence::Agents;
use crate::runner::service::{LocalService, ServiceActivity};

impl LocalService {
    /// Starts the overlapping resources of a service that will move here.
    pub(crate) fn prepare(&mut self, now: Time, epoch: Epoch, ask: AssignmentContext<'_>, agents: &mut Agents<'_>) {
        let may_start = match &mut self.work {
            // The policy cannot end the preparation of a frozen service while its owner waits to be fenced.
            ServiceActivity::Stopped { .. } | ServiceActivity::Ready(_)
                if ask.is_frozen() && ask.quorum == LocalQuorum::Yes =>
            {
                return;
            }
            ServiceActivity::Stopped { .. } => ask.quorum == LocalQuorum::Yes,
            ServiceActivity::Ready(_) if ask.quorum == LocalQuorum::Unknown => return,
            ServiceActivity::Ready(ready) => ask.quorum == LocalQuorum::Yes && !ready.has_failed(),
            // The failure was reported; the state will change soon.
            ServiceActivity::StartFailed { epoch: failed } if *failed == epoch => return,
            ServiceActivity::Preparing { epoch: known, .. } if ask.quorum != LocalQuorum::No => {
                *known = epoch;
                return;
            }
            ServiceActivity::Stopping { .. } => return,
            ServiceActivity::StopFailed { again: Some(again), .. } if *again > now => return,
            _ => false,
        };
        match ask.service(&self.local.service.name).filter(|_| may_start) {
            Some(service) => {
                let part = overlapping(service);
                self.work = ServiceActivity::Preparing { epoch, sequence: self.start_rest(&part, now, agents) };
                self.local.service = Arc::new(part);
            }
            None => self.begin_stop(StopPurpose::Foreign, agents),
        }
    }

    pub(crate) fn report_preparation(&self, ask: AssignmentContext<'_>) -> Option<LocalReport> {
        let Assignment::Prepare(epoch) = ask.assignment else { return None };
        let outcome = match &self.work {
            _ if ask.record?.copies.has_prepared() => return None,
            ServiceActivity::Preparing { sequence, .. } if sequence.current.is_none() && sequence.todo.is_empty() => {
                ReportOutcome::Started
            }
            // An earlier copy must stop first, and may never do so.
            ServiceActivity::StopFailed { .. } => {
                ReportOutcome::StartFailed { failure: self.local.stop_failure.clone()? }
            }
            _ => return None,
        };
        Some(self.local.lacking(epoch, outcome))
    }

    /// Starts the rest of the service. Prepared resources keep running.
    pub(crate) fn start_prepared(
        &mut self,
        now: Time,
        epoch: Epoch,
        ask: AssignmentContext<'_>,
        agents: &mut Agents<'_>,
    ) {
        let (part, has_failed): (fn(&Service) -> Service, bool) = match &self.work {
            ServiceActivity::Ready(ready) => (always_ready, ready.has_failed()),
            _ => (overlapping, false),
        };
        let part = ask.service(&self.local.service.name).map(part).filter(|_| !has_failed);
        if part.is_none_or(|part| part.tree != self.local.service.tree) {
            // If the configuration has changed, the new tree may lack running resources.
            return self.begin_stop(StopPurpose::Foreign, agents);
        }
        self.start(now, epoch, ask, agents);
    }

    /// Stops the overlapping resources last, while the service already starts on the next node.
    pub(crate) fn stop_overlapping_last(&mut self) {
        let part = overlapping(&self.local.service);
        let names: BTreeSet<&ResourceName> = start_order(&part).into_iter().map(|resource| &resource.name).collect();
        let ServiceActivity::Stopping { sequence, .. } = &mut self.work else { return };
        let todo = std::mem::take(&mut sequence.todo);
        let (last, first): (Vec<_>, Vec<_>) = todo.into_iter().partition(|resource| names.contains(&resource.name));
        sequence.overlapping = Some(last.len());
        sequence.todo = first.into_iter().chain(last).collect();
    }
}
