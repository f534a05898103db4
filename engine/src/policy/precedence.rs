//! Which services start first: those that another one starts `after`, and those that others give way to. A service only
//! waits for one with a lower `Conf::precedence`, so two services never wait for each other.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use model::conf::types::{Conf, Service};
use model::ids::{NodeId, ServiceName};
use model::placement::constraints::{Breach, standing};
use model::placement::level;
use model::placement::rules::Veto;
use model::rhel6_text::ServiceState;
use model::status::{DatabaseReason, Reason};

use crate::policy::obstacles::obstacle;
use crate::state::dependency;
use crate::state::placement::{Load, situation};
use crate::state::record::ServiceRecord;
use crate::state::replicated::ReplicatedState;
use crate::types::AfterStop;

/// The services that are about to start.
pub(crate) struct Queue<'a, 'l> {
    pub(crate) state: &'a ReplicatedState,
    pub(crate) conf: &'a Conf,
    pub(crate) eligible_nodes: &'a [NodeId],
    pub(crate) load: &'a Load<'l>,
}

/// It has no owner and should get one. A service that has failed on every node only retries, and displaces nothing.
fn wants_start(service: &Service, record: &ServiceRecord) -> bool {
    let is_enabled = service.autostart || record.enabled_by_hand || record.last_transition.is_some();
    let by_itself = match record.state {
        ServiceState::Stopped => !record.pause.parked && is_enabled,
        state => state == ServiceState::Recovering,
    };
    record.owner.is_none() && record.order.as_ref().map_or(by_itself, |order| !order.wants_down())
}

impl Queue<'_, '_> {
    /// The first service in `after` that is starting, or about to.
    pub(crate) fn awaited<'s>(&self, service: &'s Service) -> Option<&'s ServiceName> {
        service.rules.after.iter().find(|other| self.waits_for(&service.name, other))
    }

    /// Whether a service waits for one of its `after`.
    pub(crate) fn waits_for(&self, service: &ServiceName, other: &ServiceName) -> bool {
        self.is_coming(other) && !self.has_evicted(service)
    }

    /// An exclusive service that has evicted another one neither waits nor gives way: that one would take the node
    /// again.
    fn has_evicted(&self, service: &ServiceName) -> bool {
        let is_evicted = |name: &ServiceName| {
            self.state
                .services
                .get(name)
                .is_some_and(|it| matches!(&it.reason, Reason::Evicted { by } if by == service))
        };
        self.conf.exclusive_services().iter().any(is_evicted)
    }

    /// Whether the service will start without outside help, and so will the services that it depends on.
    fn is_coming(&self, name: &ServiceName) -> bool {
        self.load.note_asked();
        let mut seen = BTreeSet::from([name]);
        let mut left = vec![name];
        while let Some(name) = left.pop() {
            let (Some(service), Some(record)) = (self.conf.service(name), self.state.services.get(name)) else {
                return false;
            };
            if record.frozen || !self.is_on_its_way(service, record) {
                return false;
            }
            let missing = service.depend.iter().filter(|other| !dependency::is_started(self.state, self.conf, other));
            left.extend(missing.filter(|other| record.owner.is_none() && seen.insert(*other)));
        }
        true
    }

    fn is_on_its_way(&self, service: &Service, record: &ServiceRecord) -> bool {
        let state = self.state;
        let conf = self.conf;
        let name = &service.name;
        if record.owner.is_some() {
            let returns = matches!(
                record.stop.after,
                AfterStop::Recover | AfterStop::Relocate { .. } | AfterStop::Restart { .. }
            );
            let is_down = matches!(record.state, ServiceState::Stopping | ServiceState::Recoverable);
            return record.state == ServiceState::Starting || (is_down && returns);
        }
        if service.copies {
            return wants_start(service, record)
                || state.members.keys().any(|id| state.is_copy_pending(conf, name, *id));
        }
        let is_free = matches!(obstacle(state, conf, name, record), None | Some(Reason::DependencyMissing { .. }));
        let is_passing = |node: NodeId, veto: Veto<'_>| match veto {
            Veto::NoCopy(needed) => {
                state.services.get(needed).is_some_and(|it| !it.frozen)
                    && state.is_copy_worth_awaiting(conf, needed, node)
            }
            _ => false,
        };
        let has_place =
            || self.untried(record).any(|node| self.load.vetoes(node, service).all(|veto| is_passing(node, veto)));
        wants_start(service, record)
            && is_free
            && match state.database(conf, name).and_then(|database| database.obstacle()) {
                None => has_place() || self.needed_node(name).is_some(),
                Some(
                    DatabaseReason::Reports { .. } | DatabaseReason::Saving { .. } | DatabaseReason::OldPrimary { .. },
                ) => self.load.ignoring_data(has_place),
                Some(_) => false,
            }
    }

    fn untried(&self, record: &ServiceRecord) -> impl Iterator<Item = NodeId> {
        self.eligible_nodes.iter().copied().filter(|node| !record.round.tried.contains(node))
    }

    /// The services that this one always gives way to, with the node that each needs for its start.
    pub(crate) fn claims<'s>(&'s self, service: &'s ServiceName) -> impl Iterator<Item = (&'s ServiceName, NodeId)> {
        let conf = self.conf;
        let earlier = conf.apart_from(service, true).filter(move |it| conf.precedence(it) < conf.precedence(service));
        earlier.filter_map(|other| Some((other, self.needed_node(other)?))).filter(|_| !self.has_evicted(service))
    }

    /// The earlier services for which others are leaving a node, with that node, if this one could take their memory or
    /// processors meanwhile. The others would then return, and might have to leave again and again.
    pub(crate) fn awaited_room<'s>(&'s self, service: &'s Service) -> impl Iterator<Item = (&'s ServiceName, NodeId)> {
        let conf = self.conf;
        let competitors = conf.sized_services().take_while(|_| !service.rules.demand.is_empty());
        let is_earlier = move |other: &&Service| conf.precedence(&other.name) < conf.precedence(&service.name);
        let displaces = move |other: &&Service| conf.apart_from(&other.name, true).next().is_some();
        competitors.filter(displaces).filter(is_earlier).filter_map(move |other| {
            let node = self.needed_node(&other.name).filter(|node| self.load.veto(*node, other).is_some())?;
            (!self.has_evicted(&service.name)).then_some((&other.name, node))
        })
    }

    /// A dependency that is about to give way. If the service started, it could take the room for which
    /// that one stops, and both would start and stop without end.
    pub(crate) fn leaving_dependency<'s>(&self, service: &'s Service) -> Option<&'s ServiceName> {
        service.depend.iter().find(|&other| {
            let owner = self.state.services.get(other).and_then(|record| record.owner);
            self.claims(other).any(|(_, node)| Some(node) == owner)
        })
    }

    /// The node that a service needs for its start: the only one that can run it, or else the best one from which only
    /// services that give way to it exclude it.
    pub(crate) fn needed_node(&self, name: &ServiceName) -> Option<NodeId> {
        let state = self.state;
        let conf = self.conf;
        let service = conf.service(name)?;
        let record = state.services.get(name)?;
        if !wants_start(service, record) || self.load.planned_on(name).is_some() {
            return None;
        }
        let lacks_data = state.database(conf, name).is_some_and(|database| database.obstacle().is_some());
        if lacks_data || obstacle(state, conf, name, record).is_some() {
            return None;
        }
        let mut free = self.untried(record).filter(|node| self.load.veto(*node, service).is_none());
        if let Some(only) = free.next() {
            return free.next().is_none().then_some(only);
        }
        // A member that is joining may have room in a moment.
        if state.members.values().any(|member| (!member.clean || member.restarting) && !member.leaving) {
            return None;
        }
        let situation = situation(record, self.eligible_nodes);
        let rate = |node: NodeId| {
            let others = self.load.vetoes(node, service).map(|veto| self.giving_way(name, node, veto));
            let costs_stop = others.collect::<Option<Vec<_>>>()?.iter().any(|it| it.state == ServiceState::Started);
            let unmet = standing(conf, service, node, self.load).unmet;
            Some((costs_stop, unmet, Reverse(level(conf, service, node, situation)), node))
        };
        self.untried(record).filter_map(rate).min().map(|(.., node)| node)
    }

    /// The service behind a veto, if it will leave the node for this one.
    fn giving_way(&self, name: &ServiceName, node: NodeId, veto: Veto<'_>) -> Option<&ServiceRecord> {
        let Veto::Rule(Breach::Apart(other)) = veto else { return None };
        let can_leave = |it: &&ServiceRecord| !it.frozen && !it.is_stuck() && it.state != ServiceState::Failed;
        let record = self.state.services.get(other).filter(|it| it.owner == Some(node)).filter(can_leave)?;
        // Placement rules stop no service until every lost node is fenced, which may never happen.
        let stays = record.state == ServiceState::Started && !self.state.lost.is_empty();
        (!stays && self.conf.precedence(other) > self.conf.precedence(name)).then_some(record)
    }
}
