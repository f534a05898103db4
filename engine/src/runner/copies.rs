//! How this node runs its copy of a service (`state::copies`): it starts and checks the resources, and restarts them
//! after a failure. The owner of the service and the other copies are not affected.

use std::sync::Arc;

use model::conf::services::overlap::always_ready;
use model::conf::types::Service;
use model::ids::Time;
use model::status::ResourceState;

use crate::runner::assignment::{Assignment, AssignmentContext, LocalQuorum, LocalReport, StopPurpose};
use crate::runner::ready::ReadyResources;
use crate::runner::sequence::{Agents, Sequence, statuses};
use crate::runner::service::{LocalService, ServiceActivity};
use crate::state::copies::CopyState;
use crate::state::copy_tasks::CopyTask;

impl LocalService {
    /// Keeps the resources ready. No other resources of the service run here.
    pub(crate) fn keep_copy(&mut self, now: Time, task: CopyTask, ask: AssignmentContext<'_>, agents: &mut Agents<'_>) {
        let Some(part) = ask.service(&self.local.service.name).map(always_ready) else { return };
        let is_same_kind = part.copies == self.local.service.copies;
        // A frozen service gets its new tree when it is unfrozen.
        let is_known = is_same_kind && (part.tree == self.local.service.tree || (part.copies && ask.is_frozen()));
        if is_known && part.needs != self.local.service.needs {
            self.local.service = Arc::new(part.clone());
        }
        if let ServiceActivity::Preparing { sequence, .. } = &self.work {
            // The planned move was canceled. The completed start is recorded only on the other nodes.
            let cancelled = sequence.cancelled && sequence.current.is_some();
            self.work = ServiceActivity::Ready(ReadyResources::new(Sequence { cancelled, ..sequence.clone() }));
        }
        match &self.work {
            ServiceActivity::Ready(ready) => {
                let has_failed = ready.has_failed();
                if has_failed {
                    self.local.attempts.note(ready.since, ready.first_failure().cloned(), now);
                }
                if has_failed || !is_known || ask.quorum == LocalQuorum::No {
                    self.begin_stop(StopPurpose::Foreign, agents);
                }
            }
            _ if task == CopyTask::Keep || ask.quorum != LocalQuorum::Yes => self.local.attempts.next = None,
            _ if is_known && self.local.attempts.next.is_some_and(|next| next > now) => {}
            _ => {
                self.local.attempts.next = None;
                self.work = ServiceActivity::Ready(ReadyResources::new(Sequence::start(&part)));
                self.local.resources = statuses(&part, ResourceState::Stopped, now);
                self.local.service = Arc::new(part);
            }
        }
    }

    /// The state of the copy. For `copies="all"`, that includes its stop, which other services wait for.
    pub(crate) fn report_copy(&self, ask: AssignmentContext<'_>) -> Option<LocalReport> {
        let record = ask.record?;
        let service = &self.local.service;
        let known = record.copies.nodes.get(&ask.me);
        let is_whole = record.owner.is_none() && (service.copies || known == Some(&CopyState::Stopping));
        let is_assigned = matches!(ask.assignment, Assignment::Copy(_));
        let copy = match (&self.work, &self.local.attempts.failure) {
            _ if !is_whole && (service.copies || !is_assigned) => return None,
            (ServiceActivity::StopFailed { .. }, _) if is_whole => {
                self.local.stop_failure.clone().map_or(CopyState::Stopping, CopyState::Failed)
            }
            (ServiceActivity::Ready(ready), None) if ready.since.is_some() => CopyState::Running,
            (_, Some(failure)) if is_assigned => CopyState::Failed(failure.clone()),
            _ if !is_whole => CopyState::Starting,
            (ServiceActivity::Ready(_), _) => CopyState::Starting,
            (ServiceActivity::Stopped { .. }, _) => CopyState::Stopped,
            _ => CopyState::Stopping,
        };
        let is_known = copy == *known.unwrap_or(if is_whole { &CopyState::Stopped } else { &CopyState::Starting });
        Some(LocalReport::Copy { service: service.name.clone(), copy, is_known })
    }

    /// A start of the service that omits the resources that already run.
    pub(crate) fn start_rest(&mut self, service: &Service, now: Time, agents: &mut Agents<'_>) -> Sequence {
        let mut sequence = Sequence::start(service);
        let current = match &mut self.work {
            ServiceActivity::Preparing { sequence, .. } => sequence.current.take(),
            ServiceActivity::Ready(ready) => {
                agents.abort_checks(&ready.checks);
                ready.sequence.current.take()
            }
            _ => {
                self.local.resources = statuses(service, ResourceState::Stopped, now);
                return sequence;
            }
        };
        sequence.started_before = self.local.started();
        sequence.todo.retain(|resource| !sequence.started_before.contains(&resource.name));
        // The running agent finishes first. Starting its resource again has no effect.
        sequence.cancelled = current.is_some();
        sequence.current = current;
        self.local.resources = statuses(service, ResourceState::Stopped, now);
        sequence.started_before.iter().for_each(|name| self.local.mark(name, ResourceState::Started, now));
        sequence
    }
}
