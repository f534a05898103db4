//! How the owner gives up a service with `<replicated>`: it stops everything but the copy, which becomes a standby.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::conf::services::overlap::always_ready;
use model::conf::services::start_order::start_order;
use model::ids::{ResourceName, Time};
use model::status::ResourceState;

use crate::event::Operation;
use crate::message::ReportOutcome;
use crate::runner::assignment::{AssignmentContext, LocalQuorum, LocalReport, StopPurpose};
use crate::runner::ready::ReadyResources;
use crate::runner::sequence::{Agents, Sequence, statuses};
use crate::runner::service::{LocalService, ServiceActivity};
use crate::state::record::ServiceRecord;

impl LocalService {
    /// Takes the always-ready resources out of the stop that has just begun.
    pub(crate) fn spare_replicas(&mut self, ask: AssignmentContext<'_>) {
        let stays = ask.quorum == LocalQuorum::Yes && ask.record.is_some_and(ServiceRecord::stop_spares_replicas);
        let ServiceActivity::Stopping { sequence, .. } = &mut self.work else { return };
        if stays && self.local.service.promotes() {
            let part = always_ready(&self.local.service);
            let names: BTreeSet<&ResourceName> =
                start_order(&part).into_iter().map(|resource| &resource.name).collect();
            sequence.todo.retain(|resource| !names.contains(&resource.name));
            sequence.spares_replicas = true;
        }
    }

    /// Some agents stop their server to demote it, so the copy counts as running only after a check.
    pub(crate) fn end_demotion(
        &mut self,
        now: Time,
        purpose: StopPurpose,
        agents: &mut Agents<'_>,
        reports: &mut Vec<LocalReport>,
    ) {
        let part = Arc::new(always_ready(&self.local.service));
        let check = ReadyResources::new(Sequence::new(Operation::Monitor, start_order(&part)));
        self.local.resources = statuses(&part, ResourceState::Started, now);
        self.local.service = part;
        self.work = ServiceActivity::Ready(ReadyResources { demoted_in: purpose.epoch(), ..check });
        match purpose {
            StopPurpose::Assignment(epoch) => reports.push(self.local.report(epoch, ReportOutcome::Stopped)),
            // The reason has changed meanwhile, and now covers the copy, too.
            StopPurpose::Inquorate(_) | StopPurpose::Again(_) | StopPurpose::Foreign => {
                self.begin_stop(purpose, agents);
                self.advance(now, LocalQuorum::Unknown, agents, reports);
            }
        }
    }
}
