//! The required state after the faults have stopped: every node is a clean member, every runnable service runs once on
//! a node that its domain prefers, and every request is answered and finished.

use std::collections::BTreeSet;

use engine::{CopyState, ReplicatedState};
use model::conf::services::start_order;
use model::conf::types::{Conf, Resource};
use model::ids::{NodeId, ResourceName, ServiceName};
use model::rhel6_text::ServiceState;
use model::status::ResourceState;

use crate::checks::excuses::Excuse;
use crate::sim::Sim;

impl Sim {
    /// The conditions that are not met yet. Excuses count only once all conditions are met.
    pub fn unmet(&mut self) -> Vec<String> {
        let used = self.excuses.get().clone();
        let unmet = self.find_unmet();
        if !unmet.is_empty() {
            *self.excuses.get() = used;
        }
        unmet
    }

    fn find_unmet(&mut self) -> Vec<String> {
        let mut unmet = Vec::new();
        let all: Vec<NodeId> = self.nodes.keys().copied().collect();
        let Some(state) = self.daemon(all[0]).and_then(|daemon| daemon.engine.replicated()).cloned() else {
            return vec![format!("n{} has no state", all[0])];
        };
        for &id in &all {
            let Some(engine) = self.daemon(id).map(|daemon| &daemon.engine) else {
                unmet.push(format!("n{id} has no daemon"));
                continue;
            };
            match engine.replicated() {
                None => unmet.push(format!("n{id} has no state")),
                Some(theirs) if theirs.branch != state.branch => unmet.push(format!("n{id} has another history")),
                Some(theirs) if theirs.voter_id() == Some(id) => {}
                Some(theirs) if !theirs.members.get(&id).is_some_and(|member| member.clean) => {
                    unmet.push(format!("n{id} is not a clean member"));
                }
                Some(_) => {}
            }
            if !engine.is_quorate() {
                unmet.push(format!("n{id} is not quorate"));
            }
        }
        for id in state.lost.keys() {
            unmet.push(format!("n{id} is still lost"));
        }
        for id in &state.standby {
            unmet.push(format!("n{id} is still in standby"));
        }
        unmet.extend(self.unfinished_lingering());
        if state.offer.is_some() {
            unmet.push("a configuration is still on offer".to_owned());
        }
        let Some(conf) = self.conf(&state.conf) else { return vec!["the configuration cannot be used".to_owned()] };
        for service in conf.services.iter().filter(|service| !self.has_lost_all_copies(&conf, service)) {
            unmet.extend(self.unmet_by_service(&state, &conf, service));
            if self.checks_rules || conf.has_rules(&service.name) {
                unmet.extend(crate::rules::wrong_at_rest(&state, &conf, service));
            }
            unmet.extend(self.unmet_by_database(&state, &conf, service));
        }
        for (name, record) in state.services.iter().filter(|(name, _)| conf.service(name).is_none()) {
            if matches!(record.state, ServiceState::Stopping | ServiceState::Failed) {
                unmet.push(format!("{name} was removed, but is still {}", record.state.name()));
            }
        }
        self.unmet_requests(&state, &mut unmet);
        if unmet.is_empty() {
            unmet.extend(all.iter().find_map(|id| self.unrest(*id)));
        }
        unmet
    }

    fn unmet_by_service(
        &self,
        state: &ReplicatedState,
        conf: &Conf,
        service: &model::conf::types::Service,
    ) -> Option<String> {
        let (name, instance) = (&service.name, service.instance());
        let Some(record) = state.services.get(name) else { return Some(format!("{name} is not in the state")) };
        if service.copies {
            return self.unmet_by_copies((state, conf), service, record);
        }
        match record.state {
            ServiceState::Disabled => {
                let runs = self.nodes.keys().find(|id| self.is_busy(**id, instance))?;
                // Disabling a failed service completes even if its stop fails again.
                (!self.excuse(Excuse::FailedStop, record.owner == Some(*runs)))
                    .then(|| format!("{name} is disabled but runs on n{runs}"))
            }
            ServiceState::Started => {
                let owner = record.owner?;
                let Some(node) = self.nodes.get(&owner) else { return Some(format!("{name} has no such owner")) };
                let missing = start_order::start_order(service)
                    .into_iter()
                    .filter(|resource| !is_stopped_part(&service.tree, &resource.name, &record.stopped_parts))
                    .find(|resource| !node.running.contains(&(instance.clone(), resource.name.clone())));
                if let Some(resource) = missing {
                    return Some(format!("{name} is started on n{owner}, but {} does not run", resource.name));
                }
                // The daemon watches only the resources that the status lists. After a failed start or migration, one
                // that runs is listed as failed until its next check.
                let is_listed = |resource: &Resource| {
                    let state = record.resources.iter().find(|it| it.name == resource.name).map(|it| it.state);
                    matches!(state, Some(ResourceState::Started | ResourceState::Failed))
                };
                let unlisted = start_order::start_order(service)
                    .into_iter()
                    .filter(|resource| !is_stopped_part(&service.tree, &resource.name, &record.stopped_parts))
                    .find(|resource| !is_listed(resource));
                if let Some(resource) = unlisted.filter(|_| !record.frozen) {
                    return Some(format!("{name} is started on n{owner}, but {} is not shown so", resource.name));
                }
                if !self.has_needed_copies(state, service, owner) {
                    return Some(format!("{name} is started on n{owner} without the copies that it needs"));
                }
                let others = || self.nodes.keys().filter(|id| **id != owner);
                let is_spare = |id: NodeId| {
                    !record.frozen && keeps_ready(state, conf, name, id) && self.has_needed_copies(state, service, id)
                };
                // Always-ready resources are left alone while the service is frozen.
                let may_overlap = |id: NodeId| record.frozen || is_spare(id);
                let runs_too_much = |id: NodeId| {
                    if may_overlap(id) { self.is_busy_alone(id, instance) } else { self.is_busy(id, instance) }
                };
                if let Some(left) = others().find(|id| runs_too_much(**id)) {
                    return Some(format!("{name} is started on n{owner}, but a part of it still runs on n{left}"));
                }
                let is_ready = |id: NodeId| {
                    record.copies.nodes.get(&id) == Some(&CopyState::Running) && self.is_busy(id, instance)
                };
                if let Some(unready) = others().find(|id| is_spare(**id) && !is_ready(**id)) {
                    return Some(format!("{name} is started on n{owner}, but n{unready} is not ready to take over"));
                }
                let mut needs = service.depend.iter().filter(|_| service.depend_hard);
                let there = |needs| state.services.get(needs).is_some_and(|other| other.state == ServiceState::Started);
                if let Some(needs) = needs.find(|needs| !there(*needs)) {
                    return Some(format!("{name} is started although {needs}, on which it depends, is not"));
                }
                let better = self.missed_failback(state, conf, service)?;
                let reason = record.reason.text();
                Some(format!(
                    "{name} runs on n{owner} ({reason}), which is not where its domain wants it: on n{better}"
                ))
            }
            _ => self.needless_outage(state, conf, service),
        }
    }

    fn unmet_requests(&self, state: &ReplicatedState, unmet: &mut Vec<String>) {
        for record in &state.requests {
            if record.outcome.is_none() && record.refused.is_none() {
                unmet.push(format!("{} was accepted and has no outcome", record.id));
            }
        }
        for (id, asked) in self.asked.iter().filter(|(_, asked)| self.lives(asked.node, asked.pid)) {
            match asked.accepted {
                None => unmet.push(format!("{id} was never answered")),
                Some(true) if !asked.finished && state.requests.iter().all(|record| record.id != *id) => {
                    unmet.push(format!("{id} was accepted and is forgotten"));
                }
                Some(_) => {}
            }
        }
        for (node, _) in self.open_offers.values().filter(|(node, pid)| self.lives(*node, *pid)) {
            unmet.push(format!("a new configuration was never answered by n{node}"));
        }
    }
}

/// Whether the resource is in one of these subtrees.
fn is_stopped_part(tree: &[Resource], name: &ResourceName, parts: &BTreeSet<ResourceName>) -> bool {
    fn contains(resource: &Resource, name: &ResourceName) -> bool {
        resource.name == *name || resource.children.iter().any(|child| contains(child, name))
    }
    tree.iter().any(|resource| {
        (parts.contains(&resource.name) && contains(resource, name)) || is_stopped_part(&resource.children, name, parts)
    })
}

/// Whether the node runs the service's always-ready resources in addition to the owner.
pub(crate) fn keeps_ready(state: &ReplicatedState, conf: &Conf, service: &ServiceName, node: NodeId) -> bool {
    let domain = conf.service(service).and_then(|service| service.domain.as_ref()).and_then(|name| conf.domain(name));
    let in_domain = domain.is_none_or(|domain| {
        domain.nodes.iter().any(|(name, _)| conf.node(name).is_some_and(|configured| configured.id == node))
    });
    let runs_there = |other: &ServiceName| state.services.get(other).is_some_and(|record| record.owner == Some(node));
    conf.always_ready_services().contains(service)
        && in_domain
        && !conf.is_voter(node)
        && !state.standby.contains(&node)
        && !conf.exclusive_services().iter().any(runs_there)
}

/// Started, with an owner or a copy.
pub(crate) fn is_up(state: &ReplicatedState, service: &ServiceName) -> bool {
    state.services.get(service).is_some_and(|record| {
        let has_copy = record.copies.nodes.values().any(|copy| *copy == CopyState::Running);
        record.state == ServiceState::Started && (record.owner.is_some() || has_copy)
    })
}

pub(crate) fn waits_for_dependency(state: &ReplicatedState, service: &model::conf::types::Service) -> bool {
    service.depend.iter().any(|needs| !is_up(state, needs))
}
