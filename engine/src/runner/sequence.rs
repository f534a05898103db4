//! One operation on the resource tree of a service, or on a part of it: the agents still to run, in order, and the
//! failures so far. The runner creates operations, runs their agents and passes on the results.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;

use model::conf::changes::renames::{self, Renames};
use model::conf::services::start_order;
use model::conf::types::{Resource, Service};
use model::ids::{NodeName, ResourceName, ServiceName, Time};
use model::status::{Failure, ResourceState, ResourceStatus};

use crate::event::{Action, Operation, Run, RunId};
use crate::runner::checks::Check;
use crate::runner::subtree::{non_critical_part, subtree_of, without_children};
use crate::runner::uses::ResourceUses;

/// The agents still to run, in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Sequence {
    pub(crate) operation: Operation,
    pub(crate) todo: VecDeque<Resource>,
    pub(crate) current: Option<(RunId, Resource)>,
    pub(crate) failure: Option<Failure>,
    /// Non-critical parts that failed to start; the operation continued without them.
    pub(crate) skipped: Vec<(ResourceName, Failure)>,
    /// In progress: the operation was canceled, and the result of its current agent has no effect. Finished: the
    /// result was reported.
    pub(crate) cancelled: bool,
    /// The other node of a migration.
    pub(crate) peer: Option<NodeName>,
    /// For a stop: the number of overlapping resources at the end of `todo`. When only these are left, the service
    /// can start on another node.
    pub(crate) overlapping: Option<usize>,
    /// For a stop: the overlapping resources wait for the open connections.
    pub(crate) lingering: Option<Box<LocalLingering>>,
    /// For a stop: the always-ready resources of a service with `<replicated>` are left out.
    pub(crate) spares_replicas: bool,
    /// For a start: resources that were already running.
    pub(crate) started_before: BTreeSet<ResourceName>,
    /// For a stop: if an agent fails, its status check shows whether the resource still runs.
    pub(crate) asks_failed: bool,
    /// Why the next resource did not stop, while its status check runs.
    pub(crate) doubt: Option<Failure>,
}

/// The pause in a stop (`runner::lingering`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LocalLingering {
    pub(crate) limit_ms: u64,
    pub(crate) addresses: Vec<IpAddr>,
    /// The number of resources that stop after the pause.
    pub(crate) resources_left: usize,
    /// From when the addresses have stopped.
    pub(crate) until: Option<Time>,
    pub(crate) step: LingeringStep,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LingeringStep {
    /// The servers still take the connections that reach this node.
    AwaitingOwner,
    Finishing,
    Finished,
}

impl Sequence {
    pub(crate) fn new(operation: Operation, resources: Vec<&Resource>) -> Self {
        let todo = resources.into_iter().map(without_children).collect();
        Self {
            operation,
            todo,
            current: None,
            failure: None,
            skipped: Vec::new(),
            cancelled: false,
            peer: None,
            overlapping: None,
            lingering: None,
            spares_replicas: false,
            started_before: BTreeSet::new(),
            asks_failed: false,
            doubt: None,
        }
    }

    pub(crate) fn start(service: &Service) -> Self {
        Self::new(Operation::Start, start_order::start_order(service))
    }

    pub(crate) fn stop(service: &Service) -> Self {
        Self::new(Operation::Stop, start_order::stop_order(service))
    }

    /// Migrates the only resource of a virtual machine.
    pub(crate) fn migrate(service: &Service, operation: Operation, peer: NodeName) -> Self {
        Self { peer: Some(peer), ..Self::new(operation, start_order::start_order(service)) }
    }

    /// Starts only these, in the order of the tree.
    pub(crate) fn start_of(service: &Service, names: &BTreeSet<ResourceName>) -> Self {
        let mut sequence = Self::start(service);
        sequence.todo.retain(|resource| names.contains(&resource.name));
        sequence
    }

    /// Stops only these, in the order of the tree.
    pub(crate) fn stop_of(service: &Service, names: &BTreeSet<ResourceName>) -> Self {
        let mut sequence = Self::stop(service);
        sequence.todo.retain(|resource| names.contains(&resource.name));
        sequence
    }

    /// It waits for another operation: the stop of another service, or the vote count.
    pub(crate) fn is_waiting(&self) -> bool {
        self.current.is_none() && !self.todo.is_empty()
    }

    /// Whether only overlapping resources are left to stop. Returns true once.
    pub(crate) fn has_only_overlapping(&mut self) -> bool {
        let stopped = self.current.is_none() && self.failure.is_none();
        self.overlapping.take_if(|left| stopped && self.todo.len() <= *left).is_some()
    }

    /// An agent has failed. A non-critical part that fails to start is left out; any other failed start ends the
    /// operation. A stop continues with the other resources.
    pub(crate) fn note_failure(&mut self, service: &Service, resource: &ResourceName, failure: Failure) {
        let starts = self.operation == Operation::Start;
        match non_critical_part(service, resource).filter(|_| starts) {
            Some(part) => {
                let inside = subtree_of(service, &part);
                self.todo.retain(|resource| !inside.contains(&resource.name));
                self.skipped.push((part, failure));
            }
            None => {
                self.failure.get_or_insert(failure);
                if starts {
                    self.todo.clear();
                }
            }
        }
    }
}

/// The running agents, except for the initial probes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Runs {
    services: BTreeMap<RunId, ServiceName>,
    next: u64,
    pub(crate) uses: ResourceUses,
}

impl Runs {
    /// Creates a new run ID.
    pub(crate) fn new_id(&mut self) -> RunId {
        self.next += 1;
        RunId(self.next - 1)
    }

    /// The results of running agents count for the new names.
    pub(crate) fn rename(&mut self, renames: &Renames) {
        self.services.values_mut().for_each(|name| renames::follow(renames, name));
        self.uses.rename(renames);
    }

    /// The agent run has finished. Returns its service; `None`: the result is no longer needed.
    pub(crate) fn end(&mut self, id: RunId) -> Option<ServiceName> {
        self.uses.end(id);
        self.services.remove(&id)
    }
}

/// Starts agent runs by emitting actions.
pub(crate) struct Agents<'a> {
    pub(crate) runs: &'a mut Runs,
    pub(crate) actions: &'a mut Vec<Action>,
}

impl Agents<'_> {
    /// Starts an agent and returns its run ID.
    pub(crate) fn run(
        &mut self,
        service: &Service,
        resource: &Resource,
        operation: Operation,
        depth: u32,
        peer: Option<&NodeName>,
    ) -> RunId {
        let id = self.runs.new_id();
        let instance = service.instance();
        let service = &service.name;
        self.runs.services.insert(id, service.clone());
        let still_used_by = match operation {
            Operation::Stop => self.runs.uses.release(id, service, resource),
            Operation::Start => {
                self.runs.uses.take(service, resource);
                None
            }
            Operation::Monitor | Operation::MigrateTo | Operation::MigrateFrom => None,
        };
        self.actions.push(run_agent(id, (service, instance), resource, operation, depth, peer));
        if let Some(run) = self.last_run() {
            run.still_used_by = still_used_by;
        }
        id
    }

    /// The last run that was started.
    pub(crate) fn last_run(&mut self) -> Option<&mut Run> {
        match self.actions.last_mut() {
            Some(Action::RunAgent { run, .. }) => Some(run),
            _ => None,
        }
    }

    /// The results of these checks are no longer needed.
    pub(crate) fn abort_checks<'c>(&mut self, checks: impl IntoIterator<Item = &'c Check>) {
        for id in checks.into_iter().filter_map(|check| check.run) {
            self.actions.push(Action::AbortRun { id });
            self.runs.services.remove(&id);
        }
    }
}

pub(crate) fn run_agent(
    id: RunId,
    (service, instance): (&ServiceName, &ServiceName),
    resource: &Resource,
    operation: Operation,
    depth: u32,
    peer: Option<&NodeName>,
) -> Action {
    let peer = peer.cloned();
    let resource = without_children(resource);
    let run = Run {
        service: service.clone(),
        instance: instance.clone(),
        resource,
        operation,
        depth,
        peer,
        still_used_by: None,
        is_first: false,
        hands_over: false,
        lingering_ms: None,
    };
    Action::RunAgent { id, run: Box::new(run) }
}

/// The resources of a service in start order, all in one state.
pub(crate) fn statuses(service: &Service, state: ResourceState, at: Time) -> Vec<ResourceStatus> {
    let mut depths = BTreeMap::new();
    measure_depth(&service.tree, 0, &mut depths);
    start_order::start_order(service)
        .into_iter()
        .map(|resource| ResourceStatus {
            name: resource.name.clone(),
            depth: depths.get(&resource.name).copied().unwrap_or(0),
            state,
            at,
        })
        .collect()
}

fn measure_depth(resources: &[Resource], depth: u32, depths: &mut BTreeMap<ResourceName, u32>) {
    for resource in resources {
        depths.insert(resource.name.clone(), depth);
        measure_depth(&resource.children, depth + 1, depths);
    }
}
