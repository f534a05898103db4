//! Where services are, and where they are going. The placement rules count a moving service on its next node, so that
//! no other service takes its place meanwhile.

use model::conf::types::Conf;
use model::ids::{NodeId, ServiceName};
use model::placement::usage::Position;
use model::rhel6_text::ServiceState;
use model::status::Command;

use crate::state::record::ServiceRecord;
use crate::state::replicated::ReplicatedState;
use crate::types::AfterStop;

impl ReplicatedState {
    /// Whether the node can run new services: a clean member that is not about to leave and not in standby.
    pub(crate) fn is_eligible(&self, node: NodeId) -> bool {
        self.members.get(&node).is_some_and(|member| member.takes_services()) && !self.standby.contains(&node)
    }

    /// The node to which a service is moving, or on which it restarts.
    pub(crate) fn heading(&self, conf: &Conf, record: &ServiceRecord) -> Option<NodeId> {
        let prepared = record.copies.next.map(|it| it.on);
        let round = &record.round;
        let to = match (record.state, record.stop.after) {
            (ServiceState::Migrating, _) => return record.migration.arriving,
            (ServiceState::Started, _) => match record.order.as_ref().map(|order| &order.request.command) {
                Some(Command::Relocate { to: Some(to), .. } | Command::Migrate { to, .. }) => {
                    conf.node(to).map(|it| it.id)
                }
                _ => prepared,
            },
            (ServiceState::Stopping, AfterStop::Relocate { to }) => to.or(prepared),
            (ServiceState::Stopping, AfterStop::Restart { on }) => Some(on),
            (ServiceState::Stopping, AfterStop::Recover) => prepared,
            // After a failed move, it returns.
            (ServiceState::Recovering, _) if !round.tried.is_empty() => record.returns_to(),
            (ServiceState::Recovering, _) => {
                round.prefer.or(prepared).or(record.last_owner.filter(|_| round.check_failed))
            }
            _ => None,
        };
        to.filter(|to| !record.frozen && self.is_eligible(*to) && !round.tried.contains(to))
    }

    pub(crate) fn position(&self, conf: &Conf, service: &ServiceName) -> Position {
        let Some(record) = self.services.get(service) else { return Position::Nowhere };
        if let Some(to) = self.heading(conf, record) {
            return Position::Heading(to);
        }
        let Some(owner) = record.owner else { return Position::Nowhere };
        let keeps = self.members.get(&owner).is_some_and(|member| !member.leaving) && !self.standby.contains(&owner);
        let command = record.order.as_ref().map(|order| &order.request.command);
        match record.state {
            _ if record.frozen => Position::Fixed(owner),
            ServiceState::Stopping | ServiceState::Recoverable => Position::Leaving,
            ServiceState::Started | ServiceState::Starting if !keeps || record.is_ordered_down() => Position::Leaving,
            ServiceState::Started if matches!(command, None | Some(Command::Relocate { .. })) => {
                Position::Movable(owner)
            }
            _ => Position::Fixed(owner),
        }
    }

    /// The node on which a service stays for now.
    pub(crate) fn stays_on(&self, conf: &Conf, service: &ServiceName) -> Option<NodeId> {
        match self.position(conf, service) {
            Position::Movable(node) | Position::Fixed(node) => Some(node),
            Position::Nowhere | Position::Leaving | Position::Heading(_) => None,
        }
    }

    /// A service of the same `<together>` that must leave another node before this one starts on `node`.
    pub(crate) fn straggler<'a>(
        &self,
        conf: &'a Conf,
        service: &'a ServiceName,
        node: NodeId,
    ) -> Option<&'a ServiceName> {
        let is_elsewhere = |record: &ServiceRecord| {
            let arrives = record.state == ServiceState::Migrating && record.migration.arriving == Some(node);
            record.owner.is_some_and(|owner| owner != node) && !arrives
        };
        conf.partners(service).map(|it| &it.name).find(|name| self.services.get(*name).is_some_and(is_elsewhere))
    }

    /// A service that stays on the node and that this one gives way to, always or if possible.
    pub(crate) fn gives_way_on<'a>(
        &self,
        conf: &'a Conf,
        service: &'a ServiceName,
        (node, always): (NodeId, bool),
    ) -> Option<&'a ServiceName> {
        let mut earlier = conf.apart_from(service, always).filter(|it| conf.precedence(it) < conf.precedence(service));
        earlier.find(|other| self.stays_on(conf, other) == Some(node))
    }

    /// Whether another service decides where the `<together>` of this one runs. Otherwise services that prefer different
    /// nodes would move back and forth.
    pub(crate) fn is_follower(&self, conf: &Conf, service: &ServiceName) -> bool {
        conf.partners(service).any(|other| {
            conf.precedence(&other.name) < conf.precedence(service)
                && self.position(conf, &other.name) != Position::Nowhere
        })
    }
}
