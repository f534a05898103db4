//! Which nodes run a copy of a service (`state::copies`), and when a copy must stay or go.

use shared::conf::model::Conf;
use shared::feature::Feature;
use shared::ids::{NodeId, ServiceName};
use shared::text::ServiceState;

use crate::state::copies::CopyState;
use crate::state::record::Record;
use crate::state::replicated::Replicated;

/// What a node does with its copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CopyTask {
    /// Starts it if it does not run.
    Start,
    /// Keeps running resources, but starts none.
    Keep,
}

impl Record {
    /// For `copies="all"`: the service is started, or is about to be. Copies that a new cluster finds keep running.
    pub(crate) fn wants_copies(&self) -> bool {
        let is_new = self.state == ServiceState::Stopped && !self.pause.parked && !self.is_ordered_down();
        self.owner.is_none() && (self.state == ServiceState::Started || is_new)
    }
}

impl Replicated {
    /// What the node does with its copy of a service. `None`: no copy may run there.
    pub(crate) fn copy_task(&self, conf: &Conf, name: &ServiceName, node: NodeId) -> Option<CopyTask> {
        let is_everywhere = conf.services_with_copies().contains(name);
        if !is_everywhere && !conf.always_ready_services().contains(name) {
            return None;
        }
        let (record, member) = (self.services.get(name)?, self.members.get(&node)?);
        let promoting = conf.service(name).filter(|service| service.promotes());
        let is_due = if promoting.is_some() { self.lost.is_empty() } else { record.state == ServiceState::Started };
        let may_start = is_due && !record.frozen && !self.locked && member.clean && !member.restarting;
        let task = |may_start| Some(if may_start { CopyTask::Start } else { CopyTask::Keep });
        if !is_everywhere {
            let exclusive = conf.exclusive_services().iter().any(|other| self.services.on(node).contains(other));
            let is_in_use = match promoting {
                Some(service) => record.wants_replicas(service) && !self.is_banned(conf, service, node),
                None => record.is_in_use(),
            };
            let is_wanted = record.owner != Some(node) && is_in_use && self.is_copy_node(conf, name, node);
            let needs = conf.service(name).map(|service| service.needs.as_slice()).unwrap_or_default();
            let has_copy = |needed| self.services.get(needed).is_some_and(|it| it.copies.runs_on(node));
            let may_start = may_start && needs.iter().all(has_copy);
            let is_wanted = is_wanted && !needs.iter().any(|needed| self.is_copy_going(conf, needed, node));
            return task(may_start).filter(|_| is_wanted && !exclusive && self.supports(Feature::ReadyCopies));
        }
        if self.wants_copy(conf, name, node) {
            // Law 2: nothing starts while a lost node is not fenced.
            return task(may_start && self.lost.is_empty());
        }
        let stays = (record.frozen && !member.leaving) || self.is_copy_needed(conf, name, node);
        task(false).filter(|_| stays && record.owner.is_none())
    }

    /// For `copies="all"`: whether the node should run a copy.
    pub(crate) fn wants_copy(&self, conf: &Conf, name: &ServiceName, node: NodeId) -> bool {
        self.services.get(name).is_some_and(Record::wants_copies) && self.is_copy_node(conf, name, node)
    }

    /// A member in the failover domain that is not leaving and not in standby.
    fn is_copy_node(&self, conf: &Conf, name: &ServiceName, node: NodeId) -> bool {
        let stays = self.members.get(&node).is_some_and(|member| !member.leaving && !member.goodbye);
        stays && !self.standby.contains(&node) && is_in_domain(conf, name, node)
    }

    /// Whether the node runs a service that needs its copy. A service that failed to stop does not count: it could
    /// block the node forever.
    fn is_copy_needed(&self, conf: &Conf, name: &ServiceName, node: NodeId) -> bool {
        self.services.on(node).iter().any(|other| {
            let has_failed = |record: &Record| record.state == ServiceState::Failed || record.is_stuck();
            conf.service(other).is_some_and(|other| other.needs.contains(name))
                && !self.services.get(other).is_some_and(has_failed)
        })
    }

    /// For `copies="all"`: whether the node should run a copy, and has neither started it nor failed to.
    pub(crate) fn is_copy_pending(&self, conf: &Conf, name: &ServiceName, node: NodeId) -> bool {
        let copy = self.services.get(name).and_then(|record| record.copies.nodes.get(&node));
        self.wants_copy(conf, name, node) && !matches!(copy, Some(CopyState::Running | CopyState::Failed(_)))
    }

    /// For `<replicated>`: whether the node is starting its copy.
    pub(crate) fn is_replica_pending(&self, conf: &Conf, name: &ServiceName, node: NodeId) -> bool {
        let copy = self.services.get(name).and_then(|record| record.copies.nodes.get(&node));
        self.copy_task(conf, name, node) == Some(CopyTask::Start) && matches!(copy, None | Some(CopyState::Starting))
    }

    /// Whether a service that needs the copy must leave the node. After a restart of the daemon, the copy is unknown
    /// for a moment; that is no reason.
    pub(crate) fn is_copy_going(&self, conf: &Conf, name: &ServiceName, node: NodeId) -> bool {
        if let Some(database) = self.database(conf, name) {
            return database.is_copy_going(node);
        }
        let Some(record) = self.services.get(name) else { return true };
        let has_ended = matches!(record.copies.nodes.get(&node), Some(CopyState::Failed(_) | CopyState::Stopping));
        has_ended || !record.wants_copies() || !is_in_domain(conf, name, node)
    }
}

/// Whether the failover domain of the service contains the node, restricted or not.
pub(crate) fn is_in_domain(conf: &Conf, service: &ServiceName, node: NodeId) -> bool {
    let domain = conf.service(service).and_then(|service| service.domain.as_ref()).and_then(|name| conf.domain(name));
    let is_it = |name| conf.node(name).is_some_and(|it| it.id == node);
    domain.is_none_or(|domain| domain.nodes.iter().any(|(name, _)| is_it(name)))
}
