//! The services that the policy examines. Most events change one service, and the result for the others stays the
//! same.

use std::collections::{BTreeMap, BTreeSet};

use model::conf::types::Conf;
use model::ids::{NodeId, ServiceName, Time};

use crate::state::dependency::reachable;
use crate::state::replicated::ReplicatedState;

/// The services to examine next.
#[derive(Debug, Clone, Default)]
pub(crate) struct ServiceQueue {
    /// A change affects all services: members, losses, the configuration.
    everything: bool,
    changed: BTreeSet<ServiceName>,
    /// Their next step depends on where others run, so they are examined after every change.
    waiting: BTreeSet<ServiceName>,
    /// Waiting services that have found a node.
    held: BTreeMap<ServiceName, NodeId>,
    /// Their next step is due at this time.
    due: BTreeMap<ServiceName, Time>,
}

impl ServiceQueue {
    pub(crate) fn everything() -> Self {
        Self { everything: true, ..Self::default() }
    }

    /// A service has changed. It is examined, with the services that start or stop with it.
    pub(crate) fn note(&mut self, conf: &Conf, service: &ServiceName) {
        if self.everything {
            return;
        }
        self.changed.insert(service.clone());
        if !conf.dependents(service).is_empty() {
            // A copy stops only after its users, so its record does not change before they have been examined.
            let passes_on = |name: &ServiceName| name == service || conf.services_with_copies().contains(name);
            let users = |name| if passes_on(name) { conf.dependents(name) } else { &[] };
            self.changed.extend(reachable(service, users).into_iter().cloned());
        }
        if conf.has_rules(service) {
            self.changed.extend(conf.apart_from(service, true).chain(conf.apart_from(service, false)).cloned());
            self.changed.extend(conf.partners(service).map(|other| other.name.clone()));
        }
        let rivals = conf.rivals.get(service).into_iter().flatten();
        self.changed.extend(rivals.map(|rival| rival.service.clone()));
    }

    /// Examine it again next time, even without a change.
    pub(crate) fn postpone(&mut self, service: &ServiceName) {
        self.changed.insert(service.clone());
    }

    /// Examine it again when any service has changed.
    pub(crate) fn wait(&mut self, service: &ServiceName) {
        self.waiting.insert(service.clone());
    }

    /// Its start on the node waits until the decisions about other services have been delivered.
    pub(crate) fn hold(&mut self, service: &ServiceName, node: NodeId) {
        self.wait(service);
        self.held.insert(service.clone(), node);
    }

    /// The node of `hold`, unless the service or a related one has changed since.
    pub(crate) fn take_held(&mut self, service: &ServiceName) -> Option<NodeId> {
        self.held.remove(service)
    }

    /// Examine it again at this time, or earlier if it changes.
    pub(crate) fn wait_until(&mut self, service: &ServiceName, at: Time) {
        self.due.insert(service.clone(), at);
    }

    /// Ends a wait of `wait_until`.
    pub(crate) fn forget_due(&mut self, service: &ServiceName) {
        self.due.remove(service);
    }

    /// When to examine a service even without a change.
    pub(crate) fn next_due(&self) -> Option<Time> {
        self.due.values().min().copied()
    }

    /// The services to examine now, by name.
    pub(crate) fn take(&mut self, state: &ReplicatedState, now: Time) -> Vec<ServiceName> {
        if std::mem::take(&mut self.everything) {
            *self = Self::default();
            return state.services.keys().cloned().collect();
        }
        for service in &self.changed {
            self.held.remove(service);
        }
        if !self.changed.is_empty() || self.next_due().is_some_and(|at| at <= now) {
            self.changed.append(&mut self.waiting);
        }
        let changed = &self.changed;
        let due = self.due.extract_if(.., |service, at| *at <= now || changed.contains(service));
        let due: Vec<ServiceName> = due.map(|(service, _)| service).collect();
        self.changed.extend(due);
        std::mem::take(&mut self.changed).into_iter().collect()
    }
}
