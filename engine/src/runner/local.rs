//! Node-local data about a service, in any state.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::conf::types::Service;
use model::ids::{Epoch, NodeName, RequestId, ResourceName, Time};
use model::status::{Failure, ResourceState, ResourceStatus};

use crate::event::Operation;
use crate::message::ReportOutcome;
use crate::runner::assignment::{LocalQuorum, LocalReport};
use crate::runner::attempts::Attempts;
use crate::runner::isolation::Parts;
use crate::runner::sequence::{Agents, Sequence, statuses};

/// Node-local data about a service, in any state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LocalServiceData {
    /// The service as it was started or found, under the name of its record.
    pub(crate) service: Arc<Service>,
    pub(crate) resources: Vec<ResourceStatus>,
    pub(crate) parts: Parts,
    /// The convalesce request that was last reported as complete, and in which epoch.
    pub(crate) convalesced: Option<(Epoch, RequestId)>,
    /// It has never run, or did not start the last time.
    pub(crate) is_untried: bool,
    /// For always-ready resources while the service runs on another node.
    pub(crate) attempts: Attempts,
    /// Why the last stop failed.
    pub(crate) stop_failure: Option<Failure>,
    /// For `copies="all"`: a service that needs the copy has not stopped on this node.
    pub(crate) is_needed: bool,
}

impl LocalServiceData {
    /// Starts the next agent of an operation, unless one is running. Returns whether the operation has just finished.
    pub(crate) fn step(
        &mut self,
        sequence: &mut Sequence,
        epoch: Option<Epoch>,
        now: Time,
        quorum: LocalQuorum,
        agents: &mut Agents<'_>,
        reports: &mut Vec<LocalReport>,
    ) -> bool {
        // A start waits while votes are being counted.
        let waits = sequence.operation != Operation::Stop && quorum != LocalQuorum::Yes && !sequence.todo.is_empty();
        let waits = waits || (sequence.operation == Operation::Stop && self.is_needed && !sequence.todo.is_empty());
        if sequence.current.is_some() || waits {
            return false;
        }
        let starts = sequence.operation == Operation::Start;
        if sequence.todo.front().is_some_and(|next| starts && agents.runs.uses.is_going(&self.service.name, next)) {
            return false;
        }
        let Some(resource) = sequence.todo.pop_front() else {
            // Reported once: a finished operation with this flag waits for the state.
            return !std::mem::replace(&mut sequence.cancelled, true);
        };
        let state = match sequence.operation {
            Operation::Stop => ResourceState::Stopping,
            Operation::MigrateTo | Operation::Monitor => ResourceState::Started,
            Operation::Start | Operation::MigrateFrom => ResourceState::Starting,
        };
        self.mark(&resource.name, state, now);
        let operation = if sequence.doubt.is_some() { Operation::Monitor } else { sequence.operation };
        let id = agents.run(&self.service, &resource, operation, 0, sequence.peer.as_ref());
        if let Some(run) = agents.last_run() {
            run.is_first = starts && self.is_untried;
            let has_standbys = operation == Operation::Stop && self.service.database.is_some();
            run.hands_over = sequence.overlapping.is_some() || has_standbys;
            run.lingering_ms = sequence.lingering.as_ref().map(|lingering| lingering.limit_ms);
        }
        sequence.current = Some((id, resource));
        reports.extend(epoch.map(|epoch| self.progress(epoch)));
        false
    }

    /// A service that the first probe found running has no list of its resources yet.
    pub(crate) fn list_found_resources(&mut self, now: Time) {
        if !self.resources.is_empty() {
            return;
        }
        self.resources = statuses(&self.service, ResourceState::Started, now);
        for resource in self.parts.resting(&self.service) {
            self.mark(&resource, ResourceState::Stopped, now);
        }
    }

    /// Records a change to one of the service's resources.
    pub(crate) fn mark(&mut self, name: &ResourceName, state: ResourceState, at: Time) {
        for resource in self.resources.iter_mut().filter(|resource| resource.name == *name) {
            resource.state = state;
            resource.at = at;
        }
    }

    /// The running resources.
    pub(crate) fn started(&self) -> BTreeSet<ResourceName> {
        let started = self.resources.iter().filter(|resource| resource.state == ResourceState::Started);
        started.map(|resource| resource.name.clone()).collect()
    }

    /// Reports the result of a task.
    pub(crate) fn report(&self, epoch: Epoch, outcome: ReportOutcome) -> LocalReport {
        LocalReport::Report { service: self.service.name.clone(), epoch, outcome }
    }

    /// Reports a condition that the state lacks.
    pub(crate) fn lacking(&self, epoch: Epoch, outcome: ReportOutcome) -> LocalReport {
        LocalReport::Lacking { service: self.service.name.clone(), epoch, outcome }
    }

    /// Reports the progress of the service's resources.
    pub(crate) fn progress(&self, epoch: Epoch) -> LocalReport {
        LocalReport::Progress { service: self.service.name.clone(), epoch, resources: self.resources.clone() }
    }

    /// Reports the resources again if one is started that the state does not list so, as after a merge. The daemon
    /// watches only those that are listed.
    pub(crate) fn unlisted(&self, epoch: Epoch, listed: &[ResourceStatus]) -> Option<LocalReport> {
        if listed == self.resources || started(&self.resources).is_subset(&started(listed)) {
            return None;
        }
        Some(LocalReport::Unlisted { service: self.service.name.clone(), epoch, resources: self.resources.clone() })
    }

    /// Like a failed check of a resource that does not run.
    pub(crate) fn not_whole(&self, at: Time) -> Failure {
        let words = "some resources of the service are not running";
        not_running(NodeName::default(), &ResourceName(self.service.name.to_string()), at, words.to_owned())
    }
}

fn started(resources: &[ResourceStatus]) -> BTreeSet<&ResourceName> {
    resources.iter().filter(|it| it.state == ResourceState::Started).map(|it| &it.name).collect()
}

/// The result of a check that need not be run.
pub(crate) fn not_running(node: NodeName, resource: &ResourceName, at: Time, output: String) -> Failure {
    let resource = resource.clone();
    let operation = Operation::Monitor.name().to_owned();
    Failure { at, node, resource, operation, code: Some(7), output }
}
