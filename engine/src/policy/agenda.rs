//! The services that the policy examines. Most events change one service, and the result for the others stays the
//! same.

use std::collections::{BTreeMap, BTreeSet};

use model::conf::types::Conf;
use model::ids::{NodeId, ServiceName, Time};

use crate::state::dependency::reachable;
use crate::state::replicated::ReplicatedState;

/// When a service must be examined again: at a time or after a trigger, whichever comes first.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Revisit {
    pub(crate) at: Option<Time>,
    pub(crate) trigger: Trigger,
}

/// What may change the next step of a service. Each variant includes the earlier ones.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Trigger {
    /// A change of the service, or of one that it depends on or competes with.
    #[default]
    OwnChange,
    /// A change of any service, because the step depends on where the others run.
    AnyChange,
    /// The same, for a start on this node that waits until the decisions about other services have been delivered.
    HeldStart(NodeId),
    AnyEvent,
}

impl From<Trigger> for Revisit {
    fn from(trigger: Trigger) -> Self {
        Self { at: None, trigger }
    }
}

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

    /// Notes when a service that has just been examined must be examined again.
    pub(crate) fn schedule(&mut self, service: &ServiceName, revisit: Revisit) {
        if let Some(at) = revisit.at {
            self.due.insert(service.clone(), at);
        }
        match revisit.trigger {
            Trigger::OwnChange => {}
            Trigger::AnyChange => _ = self.waiting.insert(service.clone()),
            Trigger::HeldStart(node) => {
                self.waiting.insert(service.clone());
                self.held.insert(service.clone(), node);
            }
            Trigger::AnyEvent => _ = self.changed.insert(service.clone()),
        }
    }

    /// The node of `Trigger::HeldStart`, unless the service or a related one has changed since.
    pub(crate) fn take_held(&mut self, service: &ServiceName) -> Option<NodeId> {
        self.held.remove(service)
    }

    pub(crate) fn cancel_timer(&mut self, service: &ServiceName) {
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
