//! How the owner gives up a service with `<replicated>`: it stops everything but the copy, which becomes a standby.

use std::collections::BTreeSet;
use std::sync::Arc;

use shared::conf::overlap::always_ready;
use shared::ids::{ResourceName, Time};
use shared::status::ResourceState;
use shared::tree::start_order;

use crate::event::Operation;
use crate::message::ReportOutcome;
use crate::runner::assignment::{Ask, LocalReport, QuorumHere, StopFor};
use crate::runner::ready::Ready;
use crate::runner::sequence::{Agents, Sequence, statuses};
use crate::runner::service::{LocalService, Work};
use crate::state::record::Record;

impl LocalService {
    /// Takes the always-ready resources out of the stop that has just begun.
    pub(crate) fn spare_replicas(&mut self, ask: Ask<'_>) {
        let stays = ask.quorum == QuorumHere::Yes && ask.record.is_some_and(Record::stop_spares_replicas);
        let Work::Stopping { sequence, .. } = &mut self.work else { return };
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
        purpose: StopFor,
        agents: &mut Agents<'_>,
        reports: &mut Vec<LocalReport>,
    ) {
        let part = Arc::new(always_ready(&self.local.service));
        let check = Ready::new(Sequence::new(Operation::Monitor, start_order(&part)));
        self.local.resources = statuses(&part, ResourceState::Started, now);
        self.local.service = part;
        self.work = Work::Ready(Ready { demoted_in: purpose.epoch(), ..check });
        match purpose {
            StopFor::Assignment(epoch) => reports.push(self.local.report(epoch, ReportOutcome::Stopped)),
            // The reason has changed meanwhile, and now covers the copy, too.
            StopFor::Inquorate(_) | StopFor::Again(_) | StopFor::Foreign => {
                self.begin_stop(purpose, agents);
                self.advance(now, QuorumHere::Unknown, agents, reports);
            }
        }
    }
}
