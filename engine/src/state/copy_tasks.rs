//! Which nodes run a copy of a service (`state::copies`), and when a copy must stay or go.

use std::collections::BTreeSet;

use model::conf::types::{Conf, Service};
use model::ids::{NodeId, ServiceName};
use model::placement::constraints::{Breach, unmet_requirement};
use model::rhel6_text::ServiceState;
use model::status::Reason;

use crate::state::copies::{CopyState, is_in_domain};
use crate::state::dependency;
use crate::state::placement::Load;
use crate::state::record::ServiceRecord;
use crate::state::replicated::{ReplicatedState, node_name};

/// What a node does with its copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CopyTask {
    /// Starts it if it does not run.
    Start,
    /// Keeps running resources, but starts none.
    Keep,
}

/// Why a service runs on more than one node. Databases have their own rules (`state::databases`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CopyKind {
    /// `copies="all"`: the service has no owner, and each node runs all of it.
    WholeService,
    /// `__overlap="always"`: the nodes beside the owner run the marked resources.
    AlwaysReady,
    /// `<replicated>`: the nodes beside the owner run an instance that is not promoted.
    Replica,
}

impl CopyKind {
    fn of(conf: &Conf, name: &ServiceName) -> Option<Self> {
        if conf.services_with_copies().contains(name) {
            return Some(Self::WholeService);
        }
        let service = conf.always_ready_services().get(name).and_then(|name| conf.service(name))?;
        Some(if service.promotes() { Self::Replica } else { Self::AlwaysReady })
    }
}

impl ServiceRecord {
    /// For `copies="all"`: the service is started, or is about to be. Copies that a new cluster finds keep running.
    pub(crate) fn wants_copies(&self) -> bool {
        let is_new = self.state == ServiceState::Stopped && !self.pause.parked && !self.is_ordered_down();
        self.owner.is_none() && (self.state == ServiceState::Started || is_new)
    }
}

impl ReplicatedState {
    /// What the node does with its copy of a service. `None`: no copy may run there.
    pub(crate) fn copy_task(&self, conf: &Conf, name: &ServiceName, node: NodeId) -> Option<CopyTask> {
        let kind = CopyKind::of(conf, name)?;
        let service = conf.service(name)?;
        let record = self.services.get(name)?;
        let member = self.members.get(&node)?;
        let is_wanted = match kind {
            CopyKind::WholeService => self.wants_copy(conf, name, node),
            CopyKind::AlwaysReady => record.is_in_use() && self.has_room_beside_owner(conf, service, record, node),
            CopyKind::Replica => {
                record.wants_replicas(service)
                    && !self.is_banned(conf, service, node)
                    && self.has_room_beside_owner(conf, service, record, node)
            }
        };
        if is_wanted {
            let may_start = self.is_start_due(conf, kind, service, record) && self.allows_start(service, record, node);
            return Some(if may_start { CopyTask::Start } else { CopyTask::Keep });
        }
        // A copy that is no longer wanted stays while its service is frozen, or another one on the node needs it.
        let stays = kind == CopyKind::WholeService
            && record.owner.is_none()
            && ((record.frozen && !member.leaving) || self.is_copy_needed(conf, name, node));
        stays.then_some(CopyTask::Keep)
    }

    /// For a service with an owner: whether this other node may run a copy.
    fn has_room_beside_owner(&self, conf: &Conf, service: &Service, record: &ServiceRecord, node: NodeId) -> bool {
        record.owner != Some(node)
            && self.can_host_copy(conf, &service.name, node)
            && !service.needs.iter().any(|needed| self.is_copy_going(conf, needed, node))
            && !conf.exclusive_services().iter().any(|other| self.services.on(node).contains(other))
    }

    /// Whether the service as a whole is far enough for copies to start.
    fn is_start_due(&self, conf: &Conf, kind: CopyKind, service: &Service, record: &ServiceRecord) -> bool {
        let is_started = record.state == ServiceState::Started;
        // Law 2: nothing that may write starts while a lost node is not fenced.
        let is_safe = || !self.awaits_fencing(conf, &service.name);
        match kind {
            CopyKind::AlwaysReady => is_started,
            // Replicas run before one of them is promoted, so their service need not be started.
            CopyKind::Replica => is_safe(),
            CopyKind::WholeService => {
                (is_started || service.promotes())
                    && is_safe()
                    && dependency::missing(self, conf, &service.name).is_none()
            }
        }
    }

    /// Whether the node may start resources of the service, and runs the copies that the service needs.
    fn allows_start(&self, service: &Service, record: &ServiceRecord, node: NodeId) -> bool {
        let is_ready = self.members.get(&node).is_some_and(|member| member.clean && !member.restarting);
        let runs_here = |needed| self.services.get(needed).is_some_and(|it| it.copies.runs_on(node));
        is_ready && !record.frozen && !self.locked && service.needs.iter().all(runs_here)
    }

    /// For `copies="all"`: whether the node should run a copy.
    pub(crate) fn wants_copy(&self, conf: &Conf, name: &ServiceName, node: NodeId) -> bool {
        self.services.get(name).is_some_and(ServiceRecord::wants_copies)
            && self.can_host_copy(conf, name, node)
            && !self.lacks_support(conf, name, node)
    }

    pub(super) fn is_frozen(&self, name: &ServiceName) -> bool {
        self.services.get(name).is_some_and(|record| record.frozen)
    }

    /// A service with copies and those that it needs, directly or through others. The needs of a frozen service are
    /// left out, because it neither starts nor stops with them.
    fn with_needed<'a>(&self, conf: &'a Conf, name: &'a ServiceName) -> BTreeSet<&'a ServiceName> {
        let needs = |name| conf.service(name).filter(|_| !self.is_frozen(name)).into_iter().flat_map(|it| &it.needs);
        dependency::reachable(name, needs)
    }

    /// Whether the node cannot start its copy, or one that it needs, before another service has started.
    pub(crate) fn awaits_dependency(&self, conf: &Conf, name: &ServiceName, node: NodeId) -> bool {
        let runs = |it: &ServiceName| self.services.get(it).is_some_and(|record| record.copies.runs_on(node));
        self.with_needed(conf, name).into_iter().any(|it| !runs(it) && dependency::missing(self, conf, it).is_some())
    }

    /// Whether a copy must stop because of a `needs`, `depend` or `<require>`, of its own or of a copy that it needs.
    fn lacks_support(&self, conf: &Conf, name: &ServiceName, node: NodeId) -> bool {
        let is_independent = |it: &Service| it.needs.is_empty() && it.depend.is_empty() && it.rules.require.is_empty();
        let breaks_rule =
            |it: &Service| dependency::lost(self, conf, it).is_some() || !self.meets_requirements(conf, it, node);
        conf.service(name).is_some_and(|service| !is_independent(service))
            && self.with_needed(conf, name).into_iter().any(|it| {
                (it != name && self.has_copy_ended(conf, it, node))
                    || (!self.is_frozen(it) && conf.service(it).is_some_and(breaks_rule))
            })
    }

    /// Whether the node meets each `<require>`. A joining node passes, because its agents are still setting attributes.
    pub(super) fn meets_requirements(&self, conf: &Conf, service: &Service, node: NodeId) -> bool {
        service.rules.require.is_empty()
            || self.members.get(&node).is_some_and(|member| !member.clean)
            || unmet_requirement(conf, service, node, &Load::of(self, conf)).is_none()
    }

    /// Why a started service with `copies="all"` has no copy.
    pub(crate) fn why_no_copy(&self, conf: &Conf, name: &ServiceName) -> Reason {
        let mut needs = conf.service(name).into_iter().flat_map(|service| &service.needs);
        let needed = needs.find(|needed| !dependency::is_started(self, conf, needed)).cloned();
        if let Some(service) = dependency::missing(self, conf, name).or(needed) {
            return Reason::DependencyMissing { service };
        }
        let unmet = |node: &NodeId| {
            let condition = unmet_requirement(conf, conf.service(name)?, *node, &Load::of(self, conf))?;
            Some(Reason::Excluded { why: Breach::Unmet(condition).sentence(&node_name(conf, *node)).into() })
        };
        let mut nodes = self.members.keys().filter(|node| self.can_host_copy(conf, name, **node));
        nodes.find_map(unmet).unwrap_or(Reason::NoNodeAllowed)
    }

    /// A member that is not leaving and not in standby.
    pub(super) fn is_in_service(&self, node: NodeId) -> bool {
        let stays = self.members.get(&node).is_some_and(|member| !member.leaving && !member.goodbye);
        stays && !self.standby.contains(&node)
    }

    /// A node of the failover domain that is in service.
    pub(super) fn can_host_copy(&self, conf: &Conf, name: &ServiceName, node: NodeId) -> bool {
        self.is_in_service(node) && is_in_domain(conf, name, node)
    }

    /// Whether the node runs a service that needs its copy. A service that failed to stop does not count: it could
    /// block the node forever.
    fn is_copy_needed(&self, conf: &Conf, name: &ServiceName, node: NodeId) -> bool {
        let mut users = conf.dependents(name).iter().filter_map(|other| conf.service(other));
        users.any(|user| {
            let is_there = |record: &ServiceRecord| match record.owner {
                None if user.copies => record.copies.is_active_on(node),
                _ => {
                    self.services.on(node).contains(&user.name)
                        && record.state != ServiceState::Failed
                        && !record.is_stuck()
                }
            };
            user.needs.contains(name) && self.services.get(&user.name).is_some_and(is_there)
        })
    }

    /// For `copies="all"`: whether the node starts its copy, or will when the copies that it needs have started.
    pub(crate) fn is_copy_pending(&self, conf: &Conf, name: &ServiceName, node: NodeId) -> bool {
        let copy = self.services.get(name).and_then(|record| record.copies.nodes.get(&node));
        let can_start = |it: &ServiceName| {
            self.services.get(it).is_some_and(|record| record.copies.is_active_on(node))
                || (dependency::missing(self, conf, it).is_none() && (it == name || !self.is_frozen(it)))
        };
        // `needs` can also name a database, which has no such copies.
        !conf.services_with_database().contains(name)
            && !matches!(copy, Some(CopyState::Running | CopyState::Failed(_)))
            && self.wants_copy(conf, name, node)
            && self.with_needed(conf, name).into_iter().all(can_start)
    }

    /// Whether the copy is pending, and a wait for it cannot deadlock. A copy that restarts waits for the resources that
    /// are prepared for a move, and those stop only when their service no longer waits for the copy.
    pub(crate) fn is_copy_worth_awaiting(&self, conf: &Conf, name: &ServiceName, node: NodeId) -> bool {
        let copy = self.services.get(name).and_then(|record| record.copies.nodes.get(&node));
        let is_prepared = |user: &ServiceName| {
            self.services.get(user).is_some_and(|record| record.owner.is_none() && record.copies.is_prepared_on(node))
        };
        let is_held = matches!(copy, Some(CopyState::Stopping)) && conf.dependents(name).iter().any(is_prepared);
        !is_held && self.is_copy_pending(conf, name, node)
    }

    /// For `<replicated>`: whether the node is starting its copy.
    pub(crate) fn is_replica_pending(&self, conf: &Conf, name: &ServiceName, node: NodeId) -> bool {
        let copy = self.services.get(name).and_then(|record| record.copies.nodes.get(&node));
        self.copy_task(conf, name, node) == Some(CopyTask::Start) && matches!(copy, None | Some(CopyState::Starting))
    }

    /// Whether the copy has ended or must stop, so that a service that needs it must leave the node. A copy that is
    /// unknown for a moment, after a restart of the daemon, is not going.
    pub(crate) fn is_copy_going(&self, conf: &Conf, name: &ServiceName, node: NodeId) -> bool {
        if let Some(database) = self.database(conf, name) {
            return database.is_copy_going(node);
        }
        self.has_copy_ended(conf, name, node) || self.lacks_support(conf, name, node)
    }

    /// Whether the copy has failed, is stopping, cannot start for lack of a dependency, or is no longer wanted there.
    fn has_copy_ended(&self, conf: &Conf, name: &ServiceName, node: NodeId) -> bool {
        let Some(record) = self.services.get(name) else { return true };
        let has_ended = match record.copies.nodes.get(&node) {
            Some(copy) => matches!(copy, CopyState::Failed(_) | CopyState::Stopping),
            // A joining node reports its copies before it is clean.
            None => {
                self.members.get(&node).is_some_and(|member| member.clean)
                    && dependency::missing(self, conf, name).is_some()
            }
        };
        has_ended || !record.wants_copies() || !is_in_domain(conf, name, node)
    }
}
