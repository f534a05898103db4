//! Changes to a part of a running service: an independent subtree is restarted, a non-critical one is stopped or
//! started again, changed resources are replaced by those of a new configuration (rhel6.md#cluster-events,
//! #fault-isolation). The runner creates and carries out these changes; the service stays started.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use model::conf::changes::delta::TreeDelta;
use model::conf::services::start_order;
use model::conf::types::Service;
use model::ids::{Epoch, RequestId, ResourceName, Time};

use crate::runner::checks::Check;
use crate::runner::isolation::{Parts, Repair};
use crate::runner::sequence::{Agents, Sequence};
use crate::runner::subtree::{non_critical_part, subtree_of};

/// The reason for a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ChangePurpose {
    Repair(Repair),
    /// An operator requested the start of the stopped resources.
    Convalesce(RequestId),
    /// A new configuration changed the tree.
    Reload(Arc<Service>),
}

/// A change in progress: first resources are stopped, then resources are started. Either part may be empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RunningChange {
    pub(crate) aim: ChangePurpose,
    pub(crate) stop: Sequence,
    pub(crate) start: Sequence,
    /// The stop has finished, the start is in progress.
    pub(crate) starting: bool,
    /// Resources that are not checked meanwhile.
    pub(crate) touched: BTreeSet<ResourceName>,
}

impl RunningChange {
    pub(crate) fn sequence(&self) -> &Sequence {
        if self.starting { &self.start } else { &self.stop }
    }

    pub(crate) fn sequence_mut(&mut self) -> &mut Sequence {
        if self.starting { &mut self.start } else { &mut self.stop }
    }

    pub(crate) fn new(
        aim: ChangePurpose,
        old: &Service,
        stop: &BTreeSet<ResourceName>,
        new: &Service,
        start: &BTreeSet<ResourceName>,
    ) -> Self {
        Self {
            aim,
            stop: Sequence::stop_of(old, stop),
            start: Sequence::start_of(new, start),
            starting: false,
            touched: stop.union(start).cloned().collect(),
        }
    }

    /// `None`: the subtree no longer exists, or must be restarted although it is already stopped.
    pub(crate) fn repair(service: &Service, parts: &Parts, repair: Repair) -> Option<Self> {
        let names = subtree_of(service, repair.top());
        let started = match &repair {
            Repair::Restart(top) => {
                // Stopped resources inside stay stopped: only an operator starts them again.
                let resting = parts.resting(service);
                (!resting.contains(top)).then(|| names.difference(&resting).cloned().collect())?
            }
            Repair::Rest(_) => BTreeSet::new(),
        };
        (!names.is_empty()).then(|| Self::new(ChangePurpose::Repair(repair), service, &names, service, &started))
    }

    /// Starts all stopped parts and resets their restart counts.
    pub(crate) fn convalesce(service: &Service, parts: &mut Parts, request: RequestId) -> Self {
        let names = parts.resting(service);
        for part in std::mem::take(&mut parts.stopped) {
            parts.revive(&part);
        }
        Self::new(ChangePurpose::Convalesce(request), service, &BTreeSet::new(), service, &names)
    }

    pub(crate) fn reload(old: &Service, parts: &mut Parts, next: Arc<Service>) -> Self {
        let delta = TreeDelta::between(old, &next);
        let mut start: BTreeSet<ResourceName> = delta.start.into_iter().collect();
        let stop = delta.stop.into_iter().collect();
        // A stopped part starts with the new configuration if that changes it or no longer marks it as non-critical.
        for part in parts.stopped.clone() {
            let kept = !start.contains(&part) && non_critical_part(&next, &part).as_ref() == Some(&part);
            if !kept {
                parts.revive(&part);
                start.extend(subtree_of(&next, &part));
            }
        }
        let resting = parts.resting(&next);
        start.retain(|name| !resting.contains(name));
        Self::new(ChangePurpose::Reload(Arc::clone(&next)), old, &stop, &next, &start)
    }
}

/// A service that runs on this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RunningService {
    pub(crate) epoch: Epoch,
    pub(crate) checks: Vec<Check>,
    pub(crate) change: Option<Box<RunningChange>>,
    /// Failed subtrees that are queued for recovery.
    pub(crate) queue: VecDeque<Repair>,
}

impl RunningService {
    pub(crate) fn new(epoch: Epoch) -> Self {
        Self { epoch, checks: Vec::new(), change: None, queue: VecDeque::new() }
    }

    /// These resources were started before the service moved here: a check shows whether they still run.
    pub(crate) fn check_soon(&mut self, names: &BTreeSet<ResourceName>, now: Time) {
        self.checks.iter_mut().filter(|check| names.contains(&check.resource.name)).for_each(|check| check.soon(now));
    }

    /// One change at a time. Duplicate requests are carried out once.
    pub(crate) fn enqueue(&mut self, repair: Repair) {
        if !self.queue.contains(&repair) {
            self.queue.push_back(repair);
        }
    }

    /// Checks exactly the resources that should run and are not being changed. Existing checks keep their schedule;
    /// running checks of other resources are aborted.
    pub(crate) fn plan_checks(&mut self, service: &Service, parts: &Parts, now: Time, agents: &mut Agents<'_>) {
        let resting = parts.resting(service);
        let touched = self.change.as_ref().map(|change| change.touched.clone()).unwrap_or_default();
        let mut known = std::mem::take(&mut self.checks);
        for resource in start_order::start_order(service) {
            if resting.contains(&resource.name) || touched.contains(&resource.name) {
                continue;
            }
            let check = match known.iter().position(|check| check.resource.name == resource.name) {
                Some(at) => {
                    let mut check = known.swap_remove(at);
                    check.refresh(resource, now);
                    check
                }
                None => Check::new(resource, now),
            };
            self.checks.push(check);
        }
        agents.abort_checks(&known);
    }
}
