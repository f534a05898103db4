//! What must hold for services with `copies="all"` and for those that need them: at every start and stop of an agent,
//! and in the end.

use engine::{CopyState, ReplicatedState, Run, ServiceRecord};
use model::conf::services::placement::Condition;
use model::conf::types::{Conf, Service};
use model::ids::{NodeId, ServiceName};
use model::rhel6_text::ServiceState;

use crate::checks::excuses::Excuse;
use crate::checks::goal::waits_for_dependency;
use crate::sim::Sim;

impl Sim {
    /// Whether the node has started the service as a copy.
    pub(crate) fn is_copy(&self, id: NodeId, service: &ServiceName) -> bool {
        let trees = self.nodes.get(&id).and_then(|node| node.started.get(service));
        trees.is_some_and(|trees| trees.iter().all(|tree| tree.copies))
    }

    /// A copy starts only with quorum, in the failover domain, and while the service has no owner.
    pub(crate) fn check_copy_start(&mut self, id: NodeId, run: &Run) {
        let (name, conf) = (&run.service, self.conf_in_force(id));
        let state = self.daemon(id).and_then(|daemon| daemon.engine.replicated().filter(|_| self.may_start(id, name)));
        let is_allowed = state.zip(conf).is_some_and(|(state, conf)| {
            let is_ownerless = state.services.get(name).is_some_and(|record| record.owner.is_none());
            is_ownerless && conf.service(name).is_some_and(|service| service.copies && is_in_domain(&conf, service, id))
        });
        if !is_allowed {
            self.violate(|| format!("n{id} starts a copy of {name}, which may not run there"));
        }
    }

    /// A copy stops after the services that need it, unless their stop has failed.
    pub(crate) fn check_copy_stop(&mut self, id: NodeId, run: &Run) {
        let Some(node) = self.nodes.get(&id) else { return };
        let needs =
            |tree: &Service| tree.needs.contains(&run.service) || self.hidden_need.as_ref() == Some(&run.service);
        let user = node.started.iter().find(|(name, trees)| {
            let instance = trees.first().map_or(*name, Service::instance);
            let has_failed = self.failed_stops.contains(&(id, instance.clone()));
            *instance != run.instance
                && trees.iter().all(needs)
                && self.is_busy(id, instance)
                && !self.excuse(Excuse::FailedStop, has_failed)
        });
        if let Some(user) = user.map(|(name, _)| name.clone()) {
            self.violate(|| format!("n{id} stops its copy of {} while {user} needs it", run.service));
        }
    }

    /// In the end, an enabled service runs on exactly the nodes of its domain that have what it needs.
    pub(crate) fn unmet_by_copies(
        &self,
        (state, conf): (&ReplicatedState, &Conf),
        service: &Service,
        record: &ServiceRecord,
    ) -> Option<String> {
        let name = &service.name;
        let is_settled = matches!(record.state, ServiceState::Started | ServiceState::Disabled);
        if self.excuse(Excuse::FailedStop, record.is_stuck()) {
            return None;
        }
        if !is_settled || record.owner.is_some() {
            return Some(format!("{name} is {}, and its owner is {:?}", record.state.name(), record.owner));
        }
        self.nodes.keys().find_map(|&id| {
            let (runs, is_known) = (self.is_busy(id, service.instance()), record.copies.nodes.get(&id));
            // It tries again when the other service has started.
            let is_known =
                is_known.filter(|it| !(matches!(it, CopyState::Failed(_)) && is_delayed((state, conf), service, id)));
            let is_met = |it: &Condition| conf.node_by_id(id).is_some_and(|node| it.is_met_by(node));
            let should = record.state == ServiceState::Started
                && is_in_domain(conf, service, id)
                && service.rules.require.iter().all(is_met)
                && self.has_needed_copies(state, service, id)
                && (!waits_for_dependency(state, service) || (runs && !service.depend_hard));
            (runs != should || is_known != should.then_some(&CopyState::Running))
                .then(|| format!("the copy of {name} on n{id} is {is_known:?}; runs: {runs}, should run: {should}"))
        })
    }

    /// Whether every copy that the service needs really runs on the node.
    pub(crate) fn has_needed_copies(&self, state: &ReplicatedState, service: &Service, id: NodeId) -> bool {
        let is_started = |name| state.services.get(name).is_some_and(|record| record.state == ServiceState::Started);
        let is_database = |name| self.confs.values().any(|it| it.services_with_database().contains(name));
        let runs =
            |name| self.is_busy(id, &self.instance_of(id, name)) || (is_database(name) && self.runs_database(id));
        // A reader stays on its standby while the database has no primary.
        let stays =
            |name| is_database(name) && state.services.get(&service.name).is_some_and(|it| it.owner == Some(id));
        service.needs.iter().all(|needed| (is_started(needed) || stays(needed)) && runs(needed))
    }
}

/// Whether a soft dependency delays the copy on a node, or a copy that it needs.
fn is_delayed((state, conf): (&ReplicatedState, &Conf), service: &Service, id: NodeId) -> bool {
    let runs =
        state.services.get(&service.name).is_some_and(|it| it.copies.nodes.get(&id) == Some(&CopyState::Running));
    let mut needed = service.needs.iter().filter_map(|name| conf.service(name));
    !runs
        && ((!service.depend_hard && waits_for_dependency(state, service))
            || needed.any(|it| is_delayed((state, conf), it, id)))
}

fn is_in_domain(conf: &Conf, service: &Service, id: NodeId) -> bool {
    let domain = service.domain.as_ref().and_then(|name| conf.domain(name));
    let is_it = |name| conf.node(name).is_some_and(|node| node.id == id);
    !conf.is_voter(id) && domain.is_none_or(|domain| domain.nodes.iter().any(|(name, _)| is_it(name)))
}
