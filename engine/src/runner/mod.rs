//! The services on this node, as assigned by the shared state: starts and stops their resources in order, checks
//! them, and reports the results.
//!
//! The runner follows the state and makes no decisions. Its own data (progress, running agents) stays on this node.

pub(crate) mod assignment;
mod attempts;
mod change;
pub(crate) mod checks;
mod copies;
pub(crate) mod databases;
mod demotion;
mod in_place;
mod isolation;
mod lingering;
pub(crate) mod local;
mod migration;
mod preparation;
mod probe;
mod ready;
mod renames;
mod sequence;
mod service;
pub(crate) mod subtree;
mod timetable;
mod uses;
pub(crate) mod without_fencing;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::conf::types::{Conf, Service};
use model::ids::{Epoch, NodeName, ResourceName, ServiceName, Time};
use model::rhel6_text::ServiceState;
use model::status::{Failure, ResourceState};

use crate::event::{Action, Operation, RunId};
use crate::runner::assignment::{
    Assignment, AssignmentContext, Grants, LocalQuorum, LocalReport, StopPurpose, assignment,
};
use crate::runner::change::RunningService;
use crate::runner::isolation::Repair;
use crate::runner::probe::StartupProbe;
use crate::runner::ready::ReadyResources;
use crate::runner::sequence::{Agents, Runs, Sequence, run_agent, statuses};
use crate::runner::service::{LocalService, ServiceActivity};
use crate::runner::timetable::Timetable;
use crate::state::dependency::reachable;
use crate::state::migration::can_migrate;
use crate::types::Claim;

/// The services on this node.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Runner {
    pub(crate) services: BTreeMap<ServiceName, LocalService>,
    pub(crate) runs: Runs,
    probing: StartupProbe,
    /// The results of the initial probes have been processed.
    claimed: bool,
    /// The content of `Action::KeepStarted`.
    kept: BTreeMap<ServiceName, Vec<Arc<Service>>>,
    /// Services that have changed on this node since `reconcile`, or that wait for others.
    noted: BTreeSet<ServiceName>,
    timetable: Timetable,
}

/// What keeps running on a node that has discarded its state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ServicesToKeep {
    Nothing,
    /// Services that run completely, and always-ready resources. The next state decides about them, as after a restart
    /// of the daemon.
    Running,
}

impl Runner {
    /// Checks whether resources already run on this node: those in cluster.conf, and those started since the node
    /// booted.
    pub(crate) fn probe(
        &mut self,
        conf: &Conf,
        started: BTreeMap<ServiceName, Vec<Service>>,
        actions: &mut Vec<Action>,
    ) {
        let kept = |trees: &Vec<Service>| trees.iter().cloned().map(Arc::new).collect();
        self.kept = started.iter().map(|(name, trees)| (name.clone(), kept(trees))).collect();
        let started = renames::started_as_in(conf, started);
        let trees = conf.services.iter().chain(started.values().filter_map(|trees| trees.first()));
        let instances: BTreeMap<_, _> = trees.map(|tree| (tree.name.clone(), tree.instance().clone())).collect();
        self.probing = StartupProbe::new(conf, started);
        for (id, service, resource) in self.probing.ask(|| self.runs.new_id()) {
            let names = (&service, instances.get(&service).unwrap_or(&service));
            actions.push(run_agent(id, names, &resource, Operation::Monitor, 0, None));
        }
    }

    /// Whether all initial probes have finished.
    pub(crate) fn is_probed(&self) -> bool {
        self.probing.is_complete()
    }

    /// Services that already run are kept until the state decides.
    pub(crate) fn claim_probed(&mut self) {
        for (name, found) in self.probing.take_found() {
            let mut entry = LocalService::new(found.tree);
            entry.work = match found.claim {
                Claim::Part if found.is_ready => {
                    self.runs.uses.take_all(&entry.local.service);
                    entry.local.resources = statuses(&entry.local.service, ResourceState::Started, Time(0));
                    ServiceActivity::Ready(ReadyResources::new(Sequence::start(&Service::empty(name.clone()))))
                }
                Claim::Full => {
                    self.runs.uses.take_all(&entry.local.service);
                    let mut running = RunningService::new(Epoch(u64::MAX));
                    // If a part runs only partially, its running resources are stopped.
                    running.queue.extend(found.stopped_parts.iter().cloned().map(Repair::Rest));
                    entry.local.parts.stopped = found.stopped_parts;
                    ServiceActivity::Running(running)
                }
                Claim::Part => ServiceActivity::StartFailed { epoch: Epoch(u64::MAX) },
            };
            self.services.insert(name, entry);
        }
        self.claimed = true;
    }

    /// The running services, for a hello.
    pub(crate) fn claims(&self) -> BTreeMap<ServiceName, Claim> {
        self.services
            .iter()
            // Always-ready resources may run alongside the service.
            .filter(|(_, entry)| !matches!(entry.work, ServiceActivity::Stopped { .. } | ServiceActivity::Ready(_)))
            .map(|(name, entry)| (name.clone(), if entry.work.runs_completely() { Claim::Full } else { Claim::Part }))
            .collect()
    }

    /// Whether no resource is still stopping or has failed to stop.
    pub(crate) fn is_idle(&self) -> bool {
        self.services.values().all(|entry| matches!(entry.work, ServiceActivity::Stopped { .. }))
    }

    /// No agent starts, stops or changes resources on this node, and none is about to.
    pub(crate) fn is_steady(&self) -> bool {
        self.services.values().all(|entry| match &entry.work {
            ServiceActivity::Starting { .. } => false,
            // The service that needs a copy may be waiting for an operator.
            ServiceActivity::Stopping { sequence, .. } => {
                entry.local.is_needed && sequence.current.is_none() && !sequence.todo.is_empty()
            }
            // After a failed migration, `Moving` lasts until an operator disables the service.
            ServiceActivity::Moving { sequence, .. }
            | ServiceActivity::Preparing { sequence, .. }
            | ServiceActivity::Ready(ReadyResources { sequence, .. }) => {
                sequence.current.is_none() && sequence.todo.is_empty()
            }
            // A frozen service keeps its resting parts in the queue.
            ServiceActivity::Running(running) => {
                running.change.as_ref().is_none_or(|change| self.awaits_leftover(entry, change.sequence()))
                    && running.queue.iter().all(|repair| matches!(repair, Repair::Rest(_)))
            }
            ServiceActivity::Stopped { .. }
            | ServiceActivity::StartFailed { .. }
            | ServiceActivity::StopFailed { .. } => true,
        })
    }

    /// Whether the next resource to start is still with another service, which may be waiting for an operator.
    fn awaits_leftover(&self, entry: &LocalService, sequence: &Sequence) -> bool {
        let next =
            sequence.todo.front().filter(|_| sequence.operation == Operation::Start && sequence.current.is_none());
        next.is_some_and(|next| self.runs.uses.is_going(&entry.local.service.name, next))
    }

    /// Services that run, or may run, on this node.
    pub(crate) fn not_stopped(&self) -> Vec<ServiceName> {
        let running = self.services.iter().filter(|(_, entry)| !matches!(entry.work, ServiceActivity::Stopped { .. }));
        running.map(|(name, _)| name.clone()).collect()
    }

    /// Whether the resource has started, and neither it nor its service is stopping or has failed.
    pub(crate) fn keeps_started(&self, service: &ServiceName, resource: &ResourceName) -> bool {
        let Some(LocalService { local, work }) = self.services.get(service) else { return false };
        let stays = matches!(
            work,
            ServiceActivity::Starting { .. }
                | ServiceActivity::Running(_)
                | ServiceActivity::Preparing { .. }
                | ServiceActivity::Ready(_)
        );
        stays && local.resources.iter().any(|it| it.name == *resource && it.state == ResourceState::Started)
    }

    /// Services whose stop failed.
    pub(crate) fn failed_to_stop(&self) -> Vec<ServiceName> {
        self.services
            .iter()
            .filter(|(_, entry)| matches!(entry.work, ServiceActivity::StopFailed { .. }))
            .map(|(name, _)| name.clone())
            .collect()
    }

    /// Whether the last stop of the service has failed, also while it is repeated.
    pub(crate) fn is_unstopped(&self, name: &ServiceName) -> bool {
        self.services.get(name).is_some_and(|entry| {
            entry.local.stop_failure.is_some()
                && matches!(entry.work, ServiceActivity::StopFailed { .. } | ServiceActivity::Stopping { .. })
        })
    }

    /// Every stop has finished, successfully or not.
    pub(crate) fn is_settled(&self) -> bool {
        self.services
            .values()
            .all(|entry| matches!(entry.work, ServiceActivity::Stopped { .. } | ServiceActivity::StopFailed { .. }))
    }

    /// Reconciles this node with any changes in the state. Called after every event.
    pub(crate) fn reconcile(
        &mut self,
        now: Time,
        grants: Grants<'_>,
        actions: &mut Vec<Action>,
        reports: &mut Vec<LocalReport>,
    ) {
        let first = actions.len();
        if let Some((state, _)) = grants.state {
            self.runs.uses.note_leftovers(&state.leftovers);
        }
        let names = self.concerned(now, grants);
        for name in &names {
            let Some((_, conf)) = grants.state.filter(|_| !self.services.contains_key(name)) else { continue };
            if grants.waits_for_database(name) {
                continue;
            }
            if let Some(record) = grants.granted(name) {
                self.take_up(now, conf, name, record.state, record.epoch, grants.quorum);
            } else if let Some(service) = conf.service(name).filter(|_| grants.concerns_me(name)) {
                self.services.insert(name.clone(), LocalService::new(Arc::new(service.clone())));
            }
        }
        // Copies come last: their stop waits for the services that need them.
        let is_copy = |name: &&ServiceName| self.services.get(*name).is_some_and(|entry| entry.local.service.copies);
        let (copies, others): (Vec<_>, Vec<_>) = names.iter().partition(is_copy);
        for name in others {
            self.follow(now, name, grants, actions, reports);
        }
        let mut open = copies.clone();
        while !open.is_empty() {
            for name in open {
                let is_needed = self.is_needed(name);
                self.services.get_mut(name).into_iter().for_each(|entry| entry.local.is_needed = is_needed);
                self.follow(now, name, grants, actions, reports);
            }
            // A copy that has just stopped may have been the last user of an earlier one.
            let was_needed = |name: &ServiceName| self.services.get(name).is_some_and(|entry| entry.local.is_needed);
            open = copies.iter().copied().filter(|name| was_needed(name) && !self.is_needed(name)).collect();
        }
        let kept = self.keep_started(&names);
        // Returned before the starts that it records.
        actions.splice(first..first, kept);
        if grants.quorum != LocalQuorum::No {
            self.start_checks(now, grants, &names, actions);
        }
        for name in &names {
            self.timetable.set(name, self.services.get(name).and_then(LocalService::next_check));
        }
    }

    /// Whether a service that needs this copy still runs here. A failed stop does not count: it could block the node
    /// forever.
    fn is_needed(&self, name: &ServiceName) -> bool {
        // Copies from different versions of cluster.conf can need each other.
        let below = reachable(name, |it| self.services.get(it).into_iter().flat_map(|it| &it.local.service.needs));
        self.services.iter().filter(|(user, _)| !below.contains(user)).any(|(_, entry)| {
            let has_ended = match entry.work {
                ServiceActivity::Stopped { .. } => true,
                ServiceActivity::StopFailed { .. } => entry.local.stop_failure.is_some(),
                _ => false,
            };
            !has_ended && entry.local.service.needs.contains(name)
        })
    }

    /// The services that have changed, in the state or on this node, or have something due.
    fn concerned(&mut self, now: Time, grants: Grants<'_>) -> BTreeSet<ServiceName> {
        let mut names = std::mem::take(&mut self.noted);
        match grants.changed {
            Some(changed) => {
                let is_here = |name: &&ServiceName| self.services.contains_key(*name) || grants.concerns_me(name);
                names.extend(changed.iter().filter(is_here).cloned());
                names.extend(self.timetable.due(now).cloned());
                // Always-ready resources stop for an exclusive service, and follow the copies that they need.
                if let Some((_, conf)) = grants.state
                    && let supports = conf.services_with_copies().iter().filter_map(|it| conf.service(it))
                    && (conf.exclusive_services().iter().chain(conf.services_with_copies()))
                        .chain(supports.flat_map(|it| &it.depend))
                        .any(|service| changed.contains(service))
                {
                    names.extend(conf.always_ready_services().iter().cloned());
                }
                // A copy stays for as long as a service on this node needs it.
                if let Some((_, conf)) = grants.state.filter(|_| !changed.is_empty()) {
                    names.extend(conf.services_with_copies().iter().filter(is_here).cloned());
                }
            }
            None => names.extend(self.services.keys().chain(self.kept.keys()).chain(grants.mine()).cloned()),
        }
        names
    }

    fn follow(
        &mut self,
        now: Time,
        name: &ServiceName,
        grants: Grants<'_>,
        actions: &mut Vec<Action>,
        reports: &mut Vec<LocalReport>,
    ) {
        let Some(entry) = self.services.get_mut(name) else { return };
        let Grants { state, me, quorum, .. } = grants;
        let assignment = match state {
            None if grants.lone_conf.is_some_and(|conf| conf.starts_without_fencing(name)) => Assignment::Wait,
            // A daemon that restarts without quorum must stop the services that the previous one had to stop
            // (architecture.md#quorum).
            None if quorum == LocalQuorum::No => Assignment::Foreign,
            None => Assignment::Wait,
            Some(_) if grants.waits_for_database(name) => Assignment::Wait,
            Some((state, conf)) => assignment(state, conf, name, me),
        };
        let ask = AssignmentContext {
            assignment,
            record: grants.record(name),
            conf: state.map(|(_, conf)| conf),
            quorum,
            me,
        };
        let had_sequence = entry.work.sequence().is_some();
        let earlier = reports.len();
        entry.follow(now, ask, &mut Agents { runs: &mut self.runs, actions }, reports);
        if let Some(left) =
            state.and_then(|(state, _)| state.leftovers.get(name)).filter(|_| grants.granted(name).is_some())
        {
            entry.report_cleared(left, reports);
        }
        // The next change of a running service starts when the previous one is complete. One that needs no agent leaves
        // only its progress. A change that has just begun may have altered the stopped parts, which must be reported.
        let has_ended = had_sequence || reports[earlier..].iter().any(|it| matches!(it, LocalReport::Progress { .. }));
        if entry.work.sequence().map_or(has_ended, |sequence| !had_sequence || sequence.is_waiting()) {
            self.noted.insert(name.clone());
        }
        // Resources that wait for their next attempt are kept.
        let waits = matches!(assignment, Assignment::Copy(_));
        if !waits && grants.granted(name).is_none() && matches!(entry.work, ServiceActivity::Stopped { .. }) {
            self.services.remove(name);
        }
    }

    /// Changes to the record of started services, for the next daemon.
    fn keep_started(&mut self, names: &BTreeSet<ServiceName>) -> Vec<Action> {
        if !self.claimed {
            return Vec::new();
        }
        let mut gone = Vec::new();
        let mut changed = Vec::new();
        for service in names {
            let trees = self.services.get(service).map(LocalService::trees).unwrap_or_default();
            let known = self.kept.get(service);
            if known.map_or(trees.is_empty(), |known| *known == trees) {
                continue;
            }
            if trees.is_empty() {
                self.kept.remove(service);
                gone.push(Action::KeepStarted { service: service.clone(), trees });
            } else {
                self.kept.insert(service.clone(), trees.clone());
                changed.push(Action::KeepStarted { service: service.clone(), trees });
            }
        }
        gone.extend(changed);
        gone
    }

    /// Stops the services on this node, regardless of the state; for a node that has discarded its state.
    pub(crate) fn stop_all(&mut self, keep: ServicesToKeep, actions: &mut Vec<Action>) {
        let mut agents = Agents { runs: &mut self.runs, actions };
        for (name, entry) in &mut self.services {
            let is_running = entry.work.runs_completely() || matches!(entry.work, ServiceActivity::Ready(_));
            if keep == ServicesToKeep::Nothing || !is_running {
                entry.begin_stop(StopPurpose::Foreign, &mut agents);
            }
            self.noted.insert(name.clone());
        }
        self.timetable = Timetable::default();
    }

    /// The state assigns a service that this node does not know: start it, or stop it if it was taken over from a
    /// report.
    fn take_up(
        &mut self,
        now: Time,
        conf: &Conf,
        name: &ServiceName,
        state: ServiceState,
        epoch: Epoch,
        quorum: LocalQuorum,
    ) {
        if matches!(state, ServiceState::Starting | ServiceState::Migrating) && quorum != LocalQuorum::Yes {
            return;
        }
        // The service was removed while it was failed, under an earlier daemon. No running resource was found, but
        // the state still waits for the stop.
        let service = Arc::new(conf.service(name).cloned().unwrap_or_else(|| Service::empty(name.clone())));
        let mut entry = LocalService::new(Arc::clone(&service));
        entry.local.resources = statuses(&service, ResourceState::Stopped, now);
        entry.work = match state {
            ServiceState::Starting => ServiceActivity::Starting { epoch, sequence: Sequence::start(&service) },
            // A virtual machine that has migrated here is handled first.
            ServiceState::Migrating => ServiceActivity::Stopped { purpose: StopPurpose::Foreign },
            // The state expects a service here that this node does not know: stop it before anything else.
            ServiceState::Failed => ServiceActivity::StopFailed { epoch, again: None },
            _ => ServiceActivity::StartFailed { epoch: Epoch(u64::MAX) },
        };
        self.services.insert(name.clone(), entry);
    }

    /// An agent run has finished.
    pub(crate) fn handle_run_finished(
        &mut self,
        now: Time,
        node: &NodeName,
        id: RunId,
        code: Option<i32>,
        output: &str,
        reports: &mut Vec<LocalReport>,
    ) {
        if self.probing.handle_run_finished(id, code) {
            return;
        }
        let Some(name) = self.runs.end(id) else { return };
        let Some(entry) = self.services.get_mut(&name) else { return };
        self.noted.insert(name.clone());
        if let Some(resource) = entry.checked_by(id).filter(|_| code != Some(0)) {
            self.runs.uses.fail(&name, resource);
        }
        entry.handle_run_finished(now, node, id, code, output, reports);
    }

    /// The kernel reported a change to a resource. `failure`: the resource has certainly failed.
    pub(crate) fn handle_noticed(
        &mut self,
        now: Time,
        service: &ServiceName,
        resource: &ResourceName,
        failure: Option<Failure>,
        reports: &mut Vec<LocalReport>,
    ) {
        let Some(LocalService { local, work }) = self.services.get_mut(service) else { return };
        let mut checked = false;
        for check in work.checks_mut().iter_mut().filter(|check| check.resource.name == *resource) {
            checked = true;
            check.soon(now);
        }
        if checked {
            self.noted.insert(service.clone());
        }
        let Some(failure) = failure.filter(|_| checked) else { return };
        match work {
            // Resources are expected to disappear while their part is being changed.
            ServiceActivity::Running(running) if running.change.is_none() => {
                running.take_check_failure(local, now, failure, reports);
            }
            ServiceActivity::Ready(ready) => ready.failure = Some(failure),
            _ => {}
        }
    }

    /// A client check has failed. Clients are expected to get no answer while a part of the service is changed.
    pub(crate) fn handle_client_check(
        &mut self,
        now: Time,
        service: &ServiceName,
        failure: Failure,
        reports: &mut Vec<LocalReport>,
    ) {
        if let Some(LocalService { local, work: ServiceActivity::Running(running) }) = self.services.get_mut(service)
            && running.change.is_none()
        {
            running.take_check_failure(local, now, failure, reports);
            self.noted.insert(service.clone());
        }
    }

    /// Starts the checks that are due.
    fn start_checks(
        &mut self,
        now: Time,
        grants: Grants<'_>,
        names: &BTreeSet<ServiceName>,
        actions: &mut Vec<Action>,
    ) {
        let mut agents = Agents { runs: &mut self.runs, actions };
        for name in names {
            let Some(entry) = self.services.get_mut(name) else { continue };
            // Without a state, it is unknown whether the service is frozen.
            let frozen = grants.record(name).is_none_or(|record| record.frozen);
            for check in entry.work.checks_mut() {
                if !frozen {
                    check.make_up(now);
                }
                let Some(depth) = check.due(now) else { continue };
                if frozen {
                    check.pass_over(now);
                    continue;
                }
                let id = agents.run(&entry.local.service, &check.resource, Operation::Monitor, depth, None);
                check.begin(id, depth);
            }
        }
    }

    /// When the next check, or the next attempt to stop a service of another owner, is due.
    pub(crate) fn next_check(&self) -> Option<Time> {
        self.timetable.first()
    }

    /// Makes the next `reconcile` examine the service.
    pub(crate) fn note(&mut self, service: &ServiceName) {
        self.noted.insert(service.clone());
    }

    /// Makes the next event re-examine every service on this node.
    pub(crate) fn forget_timetable(&mut self) {
        self.timetable = Timetable::default();
    }
}

impl Runner {
    /// Stops every virtual machine that this node does not track. Discarding the state loses the record of incoming
    /// migrations, and the other nodes rely on this node's report that it runs nothing.
    pub(crate) fn stop_guests(&mut self, conf: &Conf, actions: &mut Vec<Action>) {
        for service in conf.services.iter().filter(|service| can_migrate(service)) {
            if self.services.contains_key(&service.name) {
                continue;
            }
            let mut entry = LocalService::new(Arc::new(service.clone()));
            entry.work = ServiceActivity::StartFailed { epoch: Epoch(u64::MAX) };
            entry.begin_stop(StopPurpose::Foreign, &mut Agents { runs: &mut self.runs, actions });
            self.services.insert(service.name.clone(), entry);
            self.noted.insert(service.name.clone());
        }
    }
}
