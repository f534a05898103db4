//! How the runner changes a part of a running service (rhel6.md#cluster-events, #fault-isolation): the effect of a
//! failed check, when a change starts, and what follows it. The runner runs the agents.

use std::sync::Arc;

use model::conf::types::Service;
use model::ids::{Epoch, ResourceName, Time};
use model::status::{Failure, ResourceState, ResourceStatus};

use crate::message::{PartRemedy, ReportOutcome};
use crate::runner::assignment::{AssignmentContext, LocalQuorum, LocalReport};
use crate::runner::change::{ChangePurpose, RunningChange, RunningService};
use crate::runner::checks::Check;
use crate::runner::isolation::{FailureEffect, Repair};
use crate::runner::local::LocalServiceData;
use crate::runner::sequence::{Agents, Sequence, statuses};
use crate::runner::subtree::{find, subtree_of};
use crate::runner::uses::ResourceUses;

impl LocalServiceData {
    /// The service has started and the state reflects that: parts that failed to start are handled, the others are
    /// checked.
    pub(crate) fn run(
        &mut self,
        now: Time,
        epoch: Epoch,
        skipped: Vec<(ResourceName, Failure)>,
        agents: &mut Agents<'_>,
    ) -> RunningService {
        let mut running = RunningService::new(epoch);
        for (part, _) in skipped {
            running.enqueue(self.parts.handle_failed_start(&self.service, &part, now));
        }
        running.plan_checks(&self.service, &self.parts, now, agents);
        running
    }
}

impl RunningService {
    /// The service is marked as started on this node: update the checks, report stopped parts, start the next change.
    pub(crate) fn follow(
        &mut self,
        local: &mut LocalServiceData,
        now: Time,
        epoch: Epoch,
        ask: AssignmentContext<'_>,
        agents: &mut Agents<'_>,
        reports: &mut Vec<LocalReport>,
    ) {
        if self.take_epoch(local, now, epoch, agents) {
            reports.push(local.progress(epoch));
        } else if let Some(record) = ask.record.filter(|_| self.change.is_none()) {
            reports.extend(local.unlisted(epoch, &record.resources));
        }
        if !ask.is_frozen() && ask.quorum == LocalQuorum::Yes {
            local.parts.resume(now).into_iter().for_each(|restart| self.enqueue(restart));
        }
        // Parts that are being started again count as running only when they have started.
        let convalesces = self.change.as_ref().is_some_and(|change| matches!(change.aim, ChangePurpose::Convalesce(_)));
        if ask.record.is_some_and(|record| record.stopped_parts != local.parts.stopped) && !convalesces {
            reports.push(local.lacking(epoch, ReportOutcome::PartsStopped { parts: local.parts.stopped.clone() }));
        }
        if ask.is_frozen() {
            // The service is frozen: earlier failures are checked again when it is unfrozen, and a new tree waits.
            self.queue.retain(|repair| matches!(repair, Repair::Rest(_)));
            self.checks.iter_mut().for_each(Check::look_again);
            return;
        }
        let Some(change) = self.next_change(local, epoch, ask, &agents.runs.uses) else { return };
        self.change = Some(Box::new(change));
        self.plan_checks(&local.service, &local.parts, now, agents);
    }

    /// Adopts the epoch from the state. The first epoch after a takeover starts the checks. Returns whether it is the
    /// first.
    fn take_epoch(&mut self, local: &mut LocalServiceData, now: Time, epoch: Epoch, agents: &mut Agents<'_>) -> bool {
        let adopted = self.epoch != epoch && self.checks.is_empty() && self.change.is_none();
        self.epoch = epoch;
        if !adopted {
            return false;
        }
        local.list_found_resources(now);
        self.plan_checks(&local.service, &local.parts, now, agents);
        true
    }

    /// The next change: failed parts first, then those of a new configuration, then requests of an operator.
    fn next_change(
        &mut self,
        local: &mut LocalServiceData,
        epoch: Epoch,
        ask: AssignmentContext<'_>,
        uses: &ResourceUses,
    ) -> Option<RunningChange> {
        if self.change.is_some() {
            return None;
        }
        while let Some(repair) = self.queue.pop_front() {
            let change = RunningChange::repair(&local.service, &local.parts, repair);
            if change.is_some() {
                return change;
            }
        }
        if let Some(conf) = ask.conf
            && let Some(next) = conf.service(&local.service.name).filter(|next| **next != *local.service)
            && !uses.must_wait(conf, next)
        {
            return Some(RunningChange::reload(&local.service, &mut local.parts, Arc::new(next.clone())));
        }
        let request = ask.convalesce()?.clone();
        if local.convalesced.as_ref() == Some(&(epoch, request.clone())) {
            return None;
        }
        Some(RunningChange::convalesce(&local.service, &mut local.parts, request))
    }

    /// Whether a failed part waits for a change that could start.
    pub(crate) fn has_queued_change(&self) -> bool {
        self.change.is_none() && !self.queue.is_empty()
    }

    /// A check has failed: it is tolerated, the part is restarted, or the service is reported as failed.
    pub(crate) fn take_check_failure(
        &mut self,
        local: &mut LocalServiceData,
        now: Time,
        failure: Failure,
        reports: &mut Vec<LocalReport>,
    ) {
        let covers = |repair: &Repair| subtree_of(&local.service, repair.top()).contains(&failure.resource);
        if self.queue.iter().any(covers) {
            return;
        }
        let outcome = match local.parts.handle_failed_check(&local.service, &failure.resource, now) {
            FailureEffect::Tolerated { count, max } => ReportOutcome::Tolerated { failure, count, max },
            FailureEffect::Repair(repair) => {
                local.mark(&failure.resource, ResourceState::Failed, now);
                let part = repair.top().clone();
                let remedy = repair.remedy();
                self.enqueue(repair);
                ReportOutcome::PartFailed { part, failure, remedy }
            }
            FailureEffect::Pause { part, pause_ms } => {
                local.mark(&failure.resource, ResourceState::Failed, now);
                self.enqueue(Repair::Rest(part.clone()));
                ReportOutcome::PartPaused { part, failure, pause_ms }
            }
            FailureEffect::Service => {
                local.mark(&failure.resource, ResourceState::Failed, now);
                // Further checks would only repeat the result; the state now requests the stop.
                self.checks.iter_mut().for_each(|check| check.postpone(now));
                ReportOutcome::CheckFailed { failure }
            }
        };
        reports.push(local.report(self.epoch, outcome));
    }

    /// Continues the current change, if any. An error: the service has failed.
    pub(crate) fn advance(
        &mut self,
        local: &mut LocalServiceData,
        now: Time,
        quorum: LocalQuorum,
        agents: &mut Agents<'_>,
        reports: &mut Vec<LocalReport>,
    ) -> Result<(), Failure> {
        while let Some(mut change) = self.change.take() {
            if !local.step(change.sequence_mut(), Some(self.epoch), now, quorum, agents, reports) {
                self.change = Some(change);
                return Ok(());
            }
            let outcomes = match change.starting {
                false => self.end_stop(change, local, now)?,
                true => self.end_start(*change, local, now, agents)?,
            };
            reports.extend(outcomes.into_iter().map(|outcome| local.report(self.epoch, outcome)));
            reports.push(local.progress(self.epoch));
        }
        Ok(())
    }

    /// The stop part of the change has finished, successfully or not; the start part follows.
    fn end_stop(
        &mut self,
        mut change: Box<RunningChange>,
        local: &mut LocalServiceData,
        now: Time,
    ) -> Result<Vec<ReportOutcome>, Failure> {
        let outcomes = match (&change.aim, change.stop.failure.take()) {
            (ChangePurpose::Reload(next), None) => {
                local.resources = carried_over(&local.resources, next, now);
                local.service = Arc::clone(next);
                Vec::new()
            }
            (_, None) => Vec::new(),
            // A failed stop of a part does not fail the service (rhel6.md#fault-isolation): the service runs without
            // it.
            (ChangePurpose::Repair(repair), Some(failure)) if is_non_critical(&local.service, repair.top()) => {
                change.start.todo.clear();
                let part = repair.top().clone();
                local.parts.give_up(&part);
                vec![ReportOutcome::PartFailed { part, failure, remedy: PartRemedy::Stop }]
            }
            (_, Some(failure)) => return Err(failure),
        };
        change.starting = true;
        self.change = Some(change);
        Ok(outcomes)
    }

    /// The start part of the change has finished, successfully or not: the change is complete.
    fn end_start(
        &mut self,
        change: RunningChange,
        local: &mut LocalServiceData,
        now: Time,
        agents: &mut Agents<'_>,
    ) -> Result<Vec<ReportOutcome>, Failure> {
        let Sequence { skipped, failure, .. } = change.start;
        let failure = match (&change.aim, failure) {
            (ChangePurpose::Reload(_), Some(failure)) => return Err(failure),
            (_, failure) => failure,
        };
        let mut outcomes = Vec::new();
        let whole = skipped.is_empty();
        for (part, failure) in skipped {
            let next = match change.aim {
                // The start requested by the operator failed: the part stays stopped.
                ChangePurpose::Convalesce(_) => local.parts.give_up(&part),
                ChangePurpose::Repair(_) | ChangePurpose::Reload(_) => {
                    local.parts.handle_failed_start(&local.service, &part, now)
                }
            };
            outcomes.push(ReportOutcome::PartFailed { part, failure, remedy: next.remedy() });
            self.enqueue(next);
        }
        match (change.aim, failure) {
            // Its next check fails, which counts against its restarts.
            (ChangePurpose::Repair(repair), Some(failure)) => {
                let part = repair.top().clone();
                outcomes.push(ReportOutcome::PartFailed { part, failure, remedy: PartRemedy::Check });
            }
            (ChangePurpose::Repair(Repair::Restart(part)), None) if whole && !local.parts.stopped.contains(&part) => {
                outcomes.push(ReportOutcome::PartRestarted { part });
            }
            (ChangePurpose::Convalesce(request), _) => {
                local.convalesced = Some((self.epoch, request.clone()));
                outcomes.push(ReportOutcome::Convalesced { request, stopped: local.parts.stopped.clone() });
            }
            _ => {}
        }
        self.plan_checks(&local.service, &local.parts, now, agents);
        Ok(outcomes)
    }
}

fn is_non_critical(service: &Service, top: &ResourceName) -> bool {
    find(service, top).is_some_and(|part| part.isolation.independent_subtree == 2)
}

/// Resource states for the new tree: resources that kept running keep their state, and the rest are stopped.
fn carried_over(before: &[ResourceStatus], service: &Service, now: Time) -> Vec<ResourceStatus> {
    let mut resources = statuses(service, ResourceState::Stopped, now);
    for resource in &mut resources {
        if let Some(known) = before.iter().find(|known| known.name == resource.name) {
            resource.state = known.state;
            resource.at = known.at;
        }
    }
    resources
}
