//! One service that runs, or may run, on this node: its current operation and the next one.

use std::sync::Arc;

use model::agents::footprint::FootprintItem;
use model::agents::mapping;
use model::conf::services::overlap::{has_overlap, is_only_ready, overlapping};
use model::conf::services::start_order::start_order;
use model::conf::types::{Resource, Service};
use model::ids::{Epoch, NodeName, ResourceName, Time};
use model::status::{Failure, ResourceState};

use crate::event::{Action, Operation, RunId};
use crate::message::{PartRemedy, ReportOutcome};
use crate::runner::assignment::{Assignment, AssignmentContext, LocalQuorum, LocalReport, StopPurpose};
use crate::runner::attempts::Attempts;
use crate::runner::change::{ChangePurpose, RunningService};
use crate::runner::checks::Check;
use crate::runner::isolation::Parts;
use crate::runner::local::LocalServiceData;
use crate::runner::ready::ReadyResources;
use crate::runner::sequence::{Agents, Sequence};
use crate::state::record::{ServiceRecord, StopAttempt};
use crate::state::removed_resources::{Leftover, held};

/// Retry interval for a failed stop that blocks this node.
const STOP_AGAIN_MS: u64 = 10_000;

/// How much of an agent's output is kept with a failure: enough for the last lines, small enough for a message.
const OUTPUT_KEPT_BYTES: usize = 2_000;

/// A service that runs, or may run, on this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LocalService {
    pub(crate) local: LocalServiceData,
    pub(crate) work: ServiceActivity,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ServiceActivity {
    Starting {
        epoch: Epoch,
        sequence: Sequence,
    },
    Stopping {
        purpose: StopPurpose,
        sequence: Sequence,
    },
    Running(RunningService),
    /// Starts the overlapping resources of a service that will move here. After the report, it waits for the state.
    Preparing {
        epoch: Epoch,
        sequence: Sequence,
    },
    /// Always-ready resources are running or starting.
    Ready(ReadyResources),
    /// The service migrates from or to this node. A completed and reported migration waits for the state.
    Moving {
        epoch: Epoch,
        sequence: Sequence,
    },
    /// The stop has finished; waits for the state to confirm it.
    Stopped {
        purpose: StopPurpose,
    },
    /// The start in this epoch failed, or only parts were running: waits for the state to request the stop.
    StartFailed {
        epoch: Epoch,
    },
    /// A stop failed. It is repeated at the time `again`; `None`: not automatically.
    StopFailed {
        epoch: Epoch,
        again: Option<Time>,
    },
}

impl LocalService {
    pub(crate) fn new(service: Arc<Service>) -> Self {
        let local = LocalServiceData {
            service,
            resources: Vec::new(),
            parts: Parts::default(),
            convalesced: None,
            is_untried: false,
            attempts: Attempts::default(),
            stop_failure: None,
            is_needed: false,
        };
        Self { local, work: ServiceActivity::Stopped { purpose: StopPurpose::Foreign } }
    }

    /// Reconciles the service with its assigned task.
    pub(crate) fn follow(
        &mut self,
        now: Time,
        ask: AssignmentContext<'_>,
        agents: &mut Agents<'_>,
        reports: &mut Vec<LocalReport>,
    ) {
        let was_stopping = matches!(self.work, ServiceActivity::Stopping { .. });
        // A first start is refused if its address answers, as that of a holder that hangs does.
        let replaces_hung_holder = |record: &ServiceRecord| record.addresses.taken_from.is_some_and(|it| it.hangs);
        self.local.is_untried = ask.record.is_some_and(|record| record.is_untried() && !replaces_hung_holder(record));
        self.take_assignment(now, ask, agents, reports);
        self.follow_lingering(now, ask, agents);
        self.advance(now, ask.quorum, agents, reports);
        if was_stopping && !matches!(self.work, ServiceActivity::Stopping { .. }) {
            // An older stop has finished. The new task can start now, because no other event may follow.
            return self.follow(now, ask, agents, reports);
        }
        // Another part may have failed while the previous one was restarted.
        while let (Assignment::Run(epoch), ServiceActivity::Running(running)) = (ask.assignment, &mut self.work)
            && !ask.is_frozen()
            && running.has_queued_change()
        {
            running.follow(&mut self.local, now, epoch, ask, agents, reports);
            self.advance(now, ask.quorum, agents, reports);
        }
        self.local.parts.extend_pauses(now);
        if !matches!(ask.assignment, Assignment::Copy(_)) {
            self.local.attempts = Attempts::default();
        }
        reports.extend(self.report_preparation(ask));
        reports.extend(self.report_copy(ask));
        reports.extend(self.report_lingering(ask));
    }

    /// Starts the required operation if it is not in progress.
    fn take_assignment(
        &mut self,
        now: Time,
        ask: AssignmentContext<'_>,
        agents: &mut Agents<'_>,
        reports: &mut Vec<LocalReport>,
    ) {
        let Self { local, work } = self;
        match (ask.assignment, &mut *work) {
            (Assignment::Wait | Assignment::Leave, ServiceActivity::StopFailed { again: Some(again), .. })
                if *again <= now =>
            {
                *again = now.plus_ms(STOP_AGAIN_MS);
            }
            (Assignment::Wait | Assignment::Leave, _) => {}
            (
                Assignment::Start(epoch)
                | Assignment::Run(epoch)
                | Assignment::MigrateTo(epoch)
                | Assignment::MigrateFrom(epoch),
                ServiceActivity::Starting { .. }
                | ServiceActivity::Running(_)
                | ServiceActivity::Moving { .. }
                | ServiceActivity::Preparing { .. }
                | ServiceActivity::Ready(_),
            ) if ask.quorum == LocalQuorum::No => self.begin_stop(StopPurpose::Inquorate(epoch), agents),
            (Assignment::Prepare(epoch), _) => self.prepare(now, epoch, ask, agents),
            (Assignment::Start(epoch), ServiceActivity::Preparing { .. } | ServiceActivity::Ready(_)) => {
                self.start_prepared(now, epoch, ask, agents);
            }
            (Assignment::Start(epoch), _) => self.start(now, epoch, ask, agents),
            // The service is marked as started because the completed start was reported.
            (
                Assignment::Run(epoch),
                ServiceActivity::Starting { sequence, .. } | ServiceActivity::Moving { sequence, .. },
            ) => {
                let mut running = local.run(now, epoch, std::mem::take(&mut sequence.skipped), agents);
                running.check_soon(&sequence.started_before, now);
                *work = ServiceActivity::Running(running);
            }
            (Assignment::MigrateTo(epoch) | Assignment::MigrateFrom(epoch), _) => {
                self.follow_migration(now, epoch, ask, agents, reports);
            }
            (Assignment::Run(epoch), ServiceActivity::Preparing { .. } | ServiceActivity::Ready(_)) => {
                self.begin_stop(StopPurpose::Inquorate(epoch), agents)
            }
            (Assignment::Run(epoch), ServiceActivity::Running(running)) => {
                running.follow(local, now, epoch, ask, agents, reports)
            }
            (Assignment::Run(epoch), ServiceActivity::Stopped { purpose })
                if *purpose != StopPurpose::Inquorate(epoch) =>
            {
                // Stopped on this node in an earlier epoch: repeat the report.
                *purpose = StopPurpose::Inquorate(epoch);
                reports.push(local.report(epoch, ReportOutcome::StoppedInquorate));
            }
            // A failed check has no effect while the service is frozen; it is reported when the service is unfrozen.
            (Assignment::Run(_), ServiceActivity::StartFailed { .. } | ServiceActivity::StopFailed { .. })
                if ask.is_frozen() => {}
            (Assignment::Run(epoch), ServiceActivity::StartFailed { .. }) => {
                // The service is marked as running, but some resources are not running.
                *work = ServiceActivity::StopFailed { epoch, again: None };
                reports.push(local.report(epoch, ReportOutcome::CheckFailed { failure: local.not_whole(now) }));
            }
            (Assignment::Run(epoch), ServiceActivity::StopFailed { epoch: failed, .. }) if *failed != epoch => {
                // The report in the earlier epoch was too late; the service is still marked as running.
                *failed = epoch;
                reports.push(local.report(epoch, ReportOutcome::CheckFailed { failure: local.not_whole(now) }));
            }
            // This failure does not belong to the requested stop, which comes next.
            (Assignment::Stop(_), ServiceActivity::Stopping { purpose: StopPurpose::Again(_), .. }) => {}
            (Assignment::Stop(epoch), ServiceActivity::Stopping { purpose, .. }) => {
                *purpose = StopPurpose::Assignment(epoch)
            }
            (Assignment::Stop(epoch), ServiceActivity::Stopped { purpose })
                if *purpose == StopPurpose::Assignment(epoch) => {}
            (Assignment::Stop(epoch), ServiceActivity::Stopped { purpose }) => {
                *purpose = StopPurpose::Assignment(epoch);
                reports.push(local.report(epoch, ReportOutcome::Stopped));
            }
            // The report is being sent; the resulting task will have another epoch.
            (Assignment::Stop(epoch), ServiceActivity::StopFailed { epoch: failed, .. }) if *failed == epoch => {}
            (Assignment::Stop(epoch), ServiceActivity::Ready(ready)) if ready.demoted_in == Some(epoch) => {}
            (Assignment::Stop(epoch), _) => {
                self.begin_stop(StopPurpose::Assignment(epoch), agents);
                self.ask_failed(ask);
                self.spare_replicas(ask);
                if ask.record.is_some_and(|record| record.copies.has_prepared()) && has_overlap(&self.local.service) {
                    self.stop_overlapping_last();
                    self.begin_lingering(ask);
                }
            }
            (Assignment::StopAgain(_), ServiceActivity::Stopping { .. }) => {}
            (Assignment::StopAgain(_), ServiceActivity::StopFailed { again: Some(again), .. }) if *again > now => {}
            (Assignment::StopAgain(epoch), ServiceActivity::Stopped { purpose }) => {
                if *purpose != StopPurpose::Again(epoch) {
                    *purpose = StopPurpose::Again(epoch);
                    reports.push(local.report(epoch, ReportOutcome::Stopped));
                }
            }
            (Assignment::StopAgain(epoch), _) => {
                self.begin_stop(StopPurpose::Again(epoch), agents);
                self.ask_failed(ask);
            }
            (
                Assignment::Copy(task),
                ServiceActivity::Preparing { .. } | ServiceActivity::Ready(_) | ServiceActivity::Stopped { .. },
            ) => {
                self.keep_copy(now, task, ask, agents);
            }
            (
                Assignment::Foreign | Assignment::Copy(_),
                ServiceActivity::Stopping { .. } | ServiceActivity::Stopped { .. },
            ) => {}
            // An operator disabled the service and was warned that it did not stop. Nothing waits for the stop any
            // more.
            (Assignment::Foreign | Assignment::Copy(_), ServiceActivity::StopFailed { again: None, .. })
                if ask.is_given_up() =>
            {
                *work = ServiceActivity::Stopped { purpose: StopPurpose::Foreign };
            }
            // This node gets no services until this one has stopped, so the stop is repeated.
            (Assignment::Foreign | Assignment::Copy(_), ServiceActivity::StopFailed { again: Some(again), .. })
                if *again > now => {}
            (Assignment::Foreign | Assignment::Copy(_), _) => self.begin_stop(StopPurpose::Foreign, agents),
            // Already stopping, or the result is already reported.
            (
                Assignment::Run(_),
                ServiceActivity::Stopping { .. } | ServiceActivity::Stopped { .. } | ServiceActivity::StopFailed { .. },
            ) => {}
        }
    }

    /// Ends the current operation of the tree (checks and starts immediately, changes and migrations after the
    /// current agent) and stops the tree.
    pub(crate) fn begin_stop(&mut self, purpose: StopPurpose, agents: &mut Agents<'_>) {
        let mut stop = Sequence::stop(&self.local.service);
        match &mut self.work {
            ServiceActivity::Stopping { purpose: known, .. } => {
                *known = purpose;
                return;
            }
            ServiceActivity::Stopped { .. } => return,
            ServiceActivity::Starting { sequence, .. }
            | ServiceActivity::Moving { sequence, .. }
            | ServiceActivity::Preparing { sequence, .. } => {
                stop.current = sequence.current.take();
                // A start may hang until its timeout, and the stop reverts it anyway. A migration is not interrupted.
                if let Some((id, _)) = stop.current.as_ref().filter(|_| sequence.operation == Operation::Start) {
                    agents.actions.push(Action::AbortRun { id: *id });
                }
            }
            ServiceActivity::Running(running) => {
                agents.abort_checks(&running.checks);
                stop.current = running.change.as_mut().and_then(|change| change.sequence_mut().current.take());
            }
            ServiceActivity::Ready(ready) => {
                agents.abort_checks(&ready.checks);
                stop.current = ready.sequence.current.take();
                if let Some((id, _)) = &stop.current {
                    agents.actions.push(Action::AbortRun { id: *id });
                }
            }
            ServiceActivity::StartFailed { .. } | ServiceActivity::StopFailed { .. } => {}
        }
        stop.cancelled = stop.current.is_some();
        self.work = ServiceActivity::Stopping { purpose, sequence: stop };
    }

    /// An operator has disabled the service although it did not stop. If the agent's stop fails although the resource
    /// does not run, the service does not stay on this node forever.
    fn ask_failed(&mut self, ask: AssignmentContext<'_>) {
        if let ServiceActivity::Stopping { sequence, .. } = &mut self.work {
            sequence.asks_failed =
                ask.record.is_some_and(|record| record.stop.attempt != StopAttempt::First || record.is_stuck());
        }
    }

    /// Starts the next agent of the current operation, or completes the operation.
    pub(crate) fn advance(
        &mut self,
        now: Time,
        quorum: LocalQuorum,
        agents: &mut Agents<'_>,
        reports: &mut Vec<LocalReport>,
    ) {
        let Self { local, work } = self;
        let (epoch, outcome) = match work {
            ServiceActivity::Starting { epoch, sequence } => {
                let epoch = *epoch;
                if !local.step(sequence, Some(epoch), now, quorum, agents, reports) {
                    return;
                }
                for (part, failure) in &sequence.skipped {
                    let part = part.clone();
                    let failure = failure.clone();
                    reports.push(
                        local.report(epoch, ReportOutcome::PartFailed { part, failure, remedy: PartRemedy::Stop }),
                    );
                }
                match sequence.failure.take() {
                    // Parts that failed to start are handled once the service is marked as started.
                    None => (epoch, ReportOutcome::Started),
                    Some(failure) => {
                        *work = ServiceActivity::StartFailed { epoch };
                        (epoch, ReportOutcome::StartFailed { failure })
                    }
                }
            }
            ServiceActivity::Preparing { epoch, sequence } => {
                let epoch = *epoch;
                let has_ended = local.step(sequence, None, now, quorum, agents, reports);
                let Some(failure) = sequence.failure.take_if(|_| has_ended) else { return };
                *work = ServiceActivity::StartFailed { epoch };
                (epoch, ReportOutcome::StartFailed { failure })
            }
            ServiceActivity::Ready(ready) => {
                let has_ended = local.step(&mut ready.sequence, None, now, quorum, agents, reports);
                if has_ended && !ready.has_failed() {
                    ready.begin_checks(local, now);
                }
                return;
            }
            ServiceActivity::Stopping { purpose, sequence } => {
                let purpose = *purpose;
                if let Some(epoch) = purpose.epoch().filter(|_| sequence.has_only_overlapping()) {
                    // The other resources can now start on another node. A repeated stop must not run their agents
                    // here.
                    local.service = Arc::new(overlapping(&local.service));
                    reports.push(local.report(epoch, ReportOutcome::Stopped));
                }
                if sequence.is_lingering() || !local.step(sequence, purpose.epoch(), now, quorum, agents, reports) {
                    return;
                }
                let failure = sequence.failure.take();
                local.stop_failure.clone_from(&failure);
                if sequence.spares_replicas && failure.is_none() {
                    return self.end_demotion(now, purpose, agents, reports);
                }
                let repeated = matches!(purpose, StopPurpose::Foreign | StopPurpose::Again(_));
                *work = match &failure {
                    None => ServiceActivity::Stopped { purpose },
                    Some(_) => ServiceActivity::StopFailed {
                        epoch: purpose.epoch().unwrap_or(Epoch(u64::MAX)),
                        again: repeated.then(|| now.plus_ms(STOP_AGAIN_MS)),
                    },
                };
                match (failure, purpose) {
                    (failure, StopPurpose::Foreign) => return local.attempts.note_stop(failure),
                    (Some(_), StopPurpose::Again(_)) => return,
                    (Some(failure), StopPurpose::Assignment(epoch) | StopPurpose::Inquorate(epoch)) => {
                        (epoch, ReportOutcome::StopFailed { failure })
                    }
                    (None, StopPurpose::Assignment(epoch) | StopPurpose::Again(epoch)) => {
                        (epoch, ReportOutcome::Stopped)
                    }
                    (None, StopPurpose::Inquorate(epoch)) => (epoch, ReportOutcome::StoppedInquorate),
                }
            }
            ServiceActivity::Running(running) => {
                let epoch = running.epoch;
                let Err(failure) = running.advance(local, now, quorum, agents, reports) else { return };
                agents.abort_checks(&running.checks);
                // Waits for the state to request the stop.
                *work = ServiceActivity::StopFailed { epoch, again: None };
                (epoch, ReportOutcome::CheckFailed { failure })
            }
            ServiceActivity::Moving { epoch, sequence } => {
                let epoch = *epoch;
                if !local.step(sequence, Some(epoch), now, quorum, agents, reports) {
                    return;
                }
                match sequence.failure.take() {
                    Some(failure) => (epoch, ReportOutcome::MigrationFailed { failure }),
                    None if sequence.operation == Operation::MigrateTo => {
                        *work = ServiceActivity::Stopped { purpose: StopPurpose::Assignment(epoch) };
                        (epoch, ReportOutcome::Migrated)
                    }
                    None => (epoch, ReportOutcome::Started),
                }
            }
            ServiceActivity::Stopped { .. }
            | ServiceActivity::StartFailed { .. }
            | ServiceActivity::StopFailed { .. } => return,
        };
        reports.push(local.report(epoch, outcome));
    }

    /// The resource trees that may run: none after a stop, two while one is replaced by the other.
    pub(crate) fn trees(&self) -> Vec<Arc<Service>> {
        let next = match &self.work {
            ServiceActivity::Stopped { .. } => return Vec::new(),
            ServiceActivity::Running(running) => running.change.as_ref().and_then(|change| match &change.aim {
                ChangePurpose::Reload(next) if *next != self.local.service => Some(Arc::clone(next)),
                _ => None,
            }),
            _ => None,
        };
        std::iter::once(Arc::clone(&self.local.service)).chain(next).collect()
    }

    /// Reports resources of earlier configurations that the state still expects on this node, but that have stopped.
    pub(crate) fn report_cleared(&self, leftovers: &[Leftover], reports: &mut Vec<LocalReport>) {
        let trees = self.trees();
        let has: Vec<FootprintItem> = trees.iter().flat_map(|tree| start_order(tree)).flat_map(held).collect();
        let gone = leftovers.iter().filter(|left| !has.contains(&left.thing));
        let gone: Vec<Leftover> = gone.cloned().collect();
        if !gone.is_empty() {
            reports.push(LocalReport::Cleared { service: self.local.service.name.clone(), leftovers: gone });
        }
    }

    /// When the next check or the next attempt to stop the service is due.
    pub(crate) fn next_check(&self) -> Option<Time> {
        match &self.work {
            ServiceActivity::Running(RunningService { checks, .. }) => {
                checks.iter().filter_map(Check::next_due).chain(self.local.parts.next_resumption()).min()
            }
            ServiceActivity::Ready(ReadyResources { checks, .. }) => checks.iter().filter_map(Check::next_due).min(),
            ServiceActivity::Stopped { .. } => self.local.attempts.next,
            ServiceActivity::StopFailed { again, .. } => *again,
            ServiceActivity::Stopping { sequence, .. } => sequence.lingering_deadline(),
            _ => None,
        }
    }

    /// The resource that a run checks.
    pub(crate) fn checked_by(&self, id: RunId) -> Option<&ResourceName> {
        let (ServiceActivity::Running(RunningService { checks, .. })
        | ServiceActivity::Ready(ReadyResources { checks, .. })) = &self.work
        else {
            return None;
        };
        checks.iter().find(|check| check.run == Some(id)).map(|check| &check.resource.name)
    }

    /// An agent run has finished, for the current operation or for a check.
    pub(crate) fn handle_run_finished(
        &mut self,
        now: Time,
        node: &NodeName,
        id: RunId,
        code: Option<i32>,
        output: &str,
        reports: &mut Vec<LocalReport>,
    ) {
        let Self { local, work } = self;
        let failure = |resource: &Resource, operation: Operation| Failure {
            at: now,
            node: node.clone(),
            resource: resource.name.clone(),
            operation: operation.name().to_owned(),
            code,
            output: tail(output),
        };
        if let Some((sequence, epoch)) = work.sequence_mut()
            && let Some((_, resource)) = sequence.current.take_if(|(current, _)| *current == id)
        {
            if std::mem::take(&mut sequence.cancelled) {
                // The run belongs to the canceled operation; its result has no effect, and the stop follows.
                return;
            }
            let doubt = sequence.doubt.take();
            // A stop succeeds if the agent is not installed, since nothing can be running (rhel6.md#agent-calls).
            let succeeded = match doubt {
                Some(_) => matches!(code, Some(7 | 5)),
                None => code == Some(0) || (sequence.operation == Operation::Stop && code == Some(5)),
            };
            if !succeeded && doubt.is_none() && sequence.asks_failed {
                sequence.doubt = Some(failure(&resource, sequence.operation));
                sequence.todo.push_front(resource);
                return;
            }
            let reboots = mapping::self_fences(&resource) || local.service.hard_recovery;
            if !succeeded
                && sequence.operation == Operation::Stop
                && reboots
                && (local.service.copies || !is_only_ready(&local.service))
            {
                let service = local.service.name.clone();
                reports.push(LocalReport::SelfFence { service, resource: resource.name.clone() });
            }
            let state = match (succeeded, sequence.operation) {
                (true, Operation::Stop | Operation::MigrateTo) => ResourceState::Stopped,
                (true, _) => ResourceState::Started,
                (false, _) => ResourceState::Failed,
            };
            if !succeeded {
                let failure = doubt.unwrap_or_else(|| failure(&resource, sequence.operation));
                sequence.note_failure(&local.service, &resource.name, failure);
            }
            local.mark(&resource.name, state, now);
            reports.extend(epoch.map(|epoch| local.progress(epoch)));
            return;
        }
        let Some(check) = work.checks_mut().iter_mut().find(|check| check.run == Some(id)) else { return };
        check.end(now);
        if code == Some(0) {
            // A start or migration can fail and still leave the resource running.
            let name = check.resource.name.clone();
            if local.resources.iter().any(|it| it.name == name && it.state == ResourceState::Failed) {
                local.mark(&name, ResourceState::Started, now);
            }
            return;
        }
        let failure = failure(&check.resource, Operation::Monitor);
        match work {
            ServiceActivity::Running(running) => running.take_check_failure(local, now, failure, reports),
            ServiceActivity::Ready(ready) => ready.failure = Some(failure),
            _ => {}
        }
    }

    /// Starts the service as configured. A service that was reported as stopped or failed in an epoch never starts in
    /// the same epoch: other nodes may already rely on the report.
    pub(crate) fn start(&mut self, now: Time, epoch: Epoch, ask: AssignmentContext<'_>, agents: &mut Agents<'_>) {
        let may_start = match &self.work {
            ServiceActivity::Stopped { purpose } => purpose.epoch() != Some(epoch),
            ServiceActivity::StartFailed { epoch: failed } | ServiceActivity::StopFailed { epoch: failed, .. } => {
                *failed != epoch
            }
            ServiceActivity::Preparing { .. } | ServiceActivity::Ready(_) => true,
            // It failed to stop under an earlier daemon, and was found running.
            ServiceActivity::Running(running) => running.checks.is_empty() && running.change.is_none(),
            ServiceActivity::Starting { .. } | ServiceActivity::Stopping { .. } | ServiceActivity::Moving { .. } => {
                false
            }
        };
        if !may_start || ask.quorum != LocalQuorum::Yes {
            return;
        }
        // The service may have been removed before its start could begin. The state still waits for a report.
        let is_stopped = matches!(self.work, ServiceActivity::Stopped { .. });
        let empty = ask.conf.filter(|_| is_stopped).map(|_| Service::empty(self.local.service.name.clone()));
        if let Some(service) = ask.service(&self.local.service.name).or(empty.as_ref()) {
            self.work = ServiceActivity::Starting { epoch, sequence: self.start_rest(service, now, agents) };
            self.local.parts = Parts::default();
            self.local.service = Arc::new(service.clone());
        }
    }
}

impl ServiceActivity {
    /// Whether the service has started, and no part of it is being changed.
    pub(crate) fn runs_completely(&self) -> bool {
        matches!(self, Self::Running(running) if running.change.is_none())
    }

    /// The checks of the running resources.
    pub(crate) fn checks_mut(&mut self) -> &mut [Check] {
        match self {
            Self::Running(RunningService { checks, .. }) | Self::Ready(ReadyResources { checks, .. }) => checks,
            _ => &mut [],
        }
    }

    pub(crate) fn sequence(&self) -> Option<&Sequence> {
        match self {
            Self::Ready(ready) => Some(&ready.sequence),
            Self::Starting { sequence, .. }
            | Self::Preparing { sequence, .. }
            | Self::Moving { sequence, .. }
            | Self::Stopping { sequence, .. } => Some(sequence),
            Self::Running(running) => running.change.as_ref().map(|change| change.sequence()),
            Self::Stopped { .. } | Self::StartFailed { .. } | Self::StopFailed { .. } => None,
        }
    }

    /// The current operation, and the epoch in which its progress is reported.
    pub(crate) fn sequence_mut(&mut self) -> Option<(&mut Sequence, Option<Epoch>)> {
        match self {
            Self::Starting { epoch, sequence } | Self::Moving { epoch, sequence } => Some((sequence, Some(*epoch))),
            Self::Preparing { sequence, .. } | Self::Ready(ReadyResources { sequence, .. }) => Some((sequence, None)),
            Self::Stopping { purpose, sequence } => Some((sequence, purpose.epoch())),
            Self::Running(RunningService { epoch, change, .. }) => {
                Some((change.as_mut()?.sequence_mut(), Some(*epoch)))
            }
            Self::Stopped { .. } | Self::StartFailed { .. } | Self::StopFailed { .. } => None,
        }
    }
}

fn tail(output: &str) -> String {
    let start = output.len().saturating_sub(OUTPUT_KEPT_BYTES);
    let start = (start..=output.len()).find(|&at| output.is_char_boundary(at)).unwrap_or(output.len());
    output[start..].to_owned()
}
