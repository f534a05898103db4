//! What the placement rules make a service do: follow its partners, give way, or wait. Which nodes they exclude is in
//! `model::placement::constraints`.
//!
//! A started service queries `Load` only once a rule is broken, so that it is not examined after every event.

use model::conf::types::Service;
use model::ids::{NodeId, ServiceName, Time};
use model::placement::constraints::{fits_alone, misfit, standing, unmet_requirement};
use model::placement::promotion::score;
use model::placement::usage::{Position, Usage as _};
use model::rhel6_text::ServiceState;
use model::status::Reason;

use crate::message::Decision;
use crate::policy::next::Wait;
use crate::policy::obstacles::obstacle;
use crate::policy::precedence::Queue;
use crate::policy::services::ServiceView;
use crate::state::placement::{Load, Rank, rank};
use crate::state::replicated::node_name;
use crate::types::AfterStop;

type OptionalDecision = Option<(Decision, Reason)>;

impl ServiceView<'_> {
    pub(crate) fn queue<'a, 'l>(&'a self, load: &'a Load<'l>) -> Queue<'a, 'l> {
        Queue { state: self.state, conf: self.conf, eligible_nodes: self.eligible_nodes, load }
    }

    /// Moves or stops a started service that a rule no longer allows on its node.
    pub(super) fn keep_rules(&self, service: &Service, owner: NodeId, load: &Load<'_>) -> OptionalDecision {
        // It could not start again.
        if !self.conf.has_rules(self.name) || !self.state.lost.is_empty() || self.state.locked {
            return None;
        }
        let heading =
            self.conf.partners(self.name).find_map(|other| match self.state.position(self.conf, &other.name) {
                Position::Heading(to) if to != owner => Some((to, &other.name)),
                _ => None,
            });
        if let Some((to, other)) = heading {
            let reason = Reason::Together { service: other.clone() };
            return self.move_to(service, to, reason).filter(|_| load.veto(to, service).is_none());
        }
        if let Some((to, other)) = self.first_partner().filter(|(node, _)| *node != owner) {
            let reason = Reason::Together { service: other.clone() };
            let joins = self.eligible_nodes.contains(&to) && fits_alone(self.conf, service, to, load);
            return if joins { self.move_to(service, to, reason) } else { self.stop(AfterStop::Wait, reason) };
        }
        let reason = self.broken_rule(service, owner, load)?;
        match self.best_other(service, load) {
            Some(to) => self.move_to(service, to, reason),
            None => self.stop(AfterStop::Recover, reason),
        }
    }

    /// Partners follow a move from its preparation on, so it outlasts its cause. Otherwise each would in turn end its
    /// own preparation and follow that of the other.
    pub(super) fn finish_followed_move(&self, service: &Service, owner: NodeId, load: &Load<'_>) -> OptionalDecision {
        let state = self.state;
        let conf = self.conf;
        let to = state.heading(conf, self.record).filter(|_| state.lost.is_empty() && !state.locked)?;
        let other = conf.partners(self.name).find(|it| state.position(conf, &it.name) == Position::Movable(owner))?;
        let reason = Reason::Together { service: other.name.clone() };
        self.move_to(service, to, reason).filter(|_| load.veto(to, service).is_none())
    }

    /// The first earlier service of its `<together>` that stays on a node.
    fn first_partner(&self) -> Option<(NodeId, &ServiceName)> {
        let precedence = |name: &ServiceName| self.conf.precedence(name);
        let earlier = self.conf.partners(self.name).filter(|other| precedence(&other.name) < precedence(self.name));
        let placed = earlier.filter_map(|other| Some((self.state.stays_on(self.conf, &other.name)?, &other.name)));
        placed.min_by_key(|(_, name)| precedence(name))
    }

    fn broken_rule(&self, service: &Service, owner: NodeId, load: &Load<'_>) -> Option<Reason> {
        // The agents of a joining node set their attributes before it is clean.
        let is_known = self.state.members.get(&owner).is_some_and(|member| member.clean);
        if is_known && unmet_requirement(self.conf, service, owner, load).is_some() {
            return Some(Reason::Unsuitable { node: node_name(self.conf, owner) });
        }
        let queue = self.queue(load);
        let claimant = || queue.claims(self.name).find(|(_, node)| *node == owner).map(|(other, _)| other.clone());
        let neighbour = self.state.gives_way_on(self.conf, self.name, (owner, true)).cloned();
        neighbour.or_else(claimant).map(|service| Reason::GivesWay { service })
    }

    fn best_other(&self, service: &Service, load: &Load<'_>) -> Option<NodeId> {
        let ranked = rank(self.conf, service, self.record, self.eligible_nodes, load);
        ranked.into_iter().map(|rank| rank.node).find(|node| Some(*node) != self.record.owner)
    }

    /// Partners can follow a relocation only if it names a node.
    pub(super) fn with_destination(&self, service: &Service, after: AfterStop, load: &Load<'_>) -> AfterStop {
        match after {
            AfterStop::Relocate { to: None } if self.conf.partners(self.name).next().is_some() => {
                AfterStop::Relocate { to: self.best_other(service, load) }
            }
            _ => after,
        }
    }

    /// `<apart>` without `always`: once the earlier service has started on its node, a service moves to a node that it
    /// need not share.
    pub(super) fn give_way(&self, service: &Service, owner: NodeId, load: &Load<'_>, now: Time) -> OptionalDecision {
        let newcomers = Some(&self.record.moves.newcomers).filter(|nodes| !nodes.is_empty())?;
        let other = self.state.gives_way_on(self.conf, self.name, (owner, false))?;
        let is_calm = self.state.services.get(other).is_some_and(|record| record.state == ServiceState::Started)
            && self.eligible_nodes.contains(&owner);
        load.note_asked();
        if !is_calm || obstacle(self.state, self.conf, self.name, self.record).is_some() {
            return None;
        }
        let here = standing(self.conf, service, owner, load);
        let to = rank(self.conf, service, self.record, self.eligible_nodes, load)
            .into_iter()
            .filter(|rank| rank.standing.neighbours == 0 || self.ignores_neighbours(rank.node))
            .filter(|rank| rank.standing.unmet <= here.unmet)
            .map(|rank| rank.node)
            .find(|node| newcomers.contains(node) && self.may_return_to(service, *node, owner, load, now))?;
        self.move_to(service, to, Reason::GivesWay { service: other.clone() })
    }

    /// Whether `<prefer>`, `<apart>` and the promotion score rate the node at least as well as the owner.
    pub(super) fn suits(&self, service: &Service, node: NodeId, owner: NodeId, load: &Load<'_>) -> bool {
        let [there, here] = [node, owner].map(|node| standing(self.conf, service, node, load));
        (there <= here || (self.ignores_neighbours(node) && there.unmet <= here.unmet))
            && score(service, owner, load).is_ok_and(|here| score(service, node, load).is_ok_and(|there| there >= here))
    }

    /// A new neighbour does not end a prepared move. It may have started there only because that move keeps a third
    /// service away; it would then give way to that one, and all would begin again.
    fn ignores_neighbours(&self, node: NodeId) -> bool {
        self.record.copies.next.is_some_and(|next| next.on == node)
    }

    /// Removes the nodes that other services need for their start. Returns the wait for one of those.
    pub(super) fn keep_clear(&self, service: &Service, ranked: &mut Vec<Rank>, load: &Load<'_>) -> Option<Wait> {
        let queue = self.queue(load);
        // A request is made only once, so it causes no loop.
        let rooms = queue.awaited_room(service).filter(|_| self.record.order.is_none());
        let starts = queue.claims(self.name).chain(rooms);
        let starts = starts.map(|(other, node)| (Wait::Start(other.clone()), node));
        let moves = self.prepared_exclusive_moves(load).chain(self.moves_with_apart_followers(load));
        let moves = moves.map(|(other, node)| (Wait::Move(other.clone()), node));
        let mut wait = None;
        for (reason, node) in starts.chain(moves) {
            if let Some(at) = ranked.iter().position(|rank| rank.node == node) {
                ranked.remove(at);
                wait = Some(reason);
            }
        }
        wait
    }

    /// For a service that is down anyway: the nodes on which exclusive services are prepared. Its start would end such
    /// a move, and its next stop would begin the move again, without end.
    fn prepared_exclusive_moves(&self, load: &Load<'_>) -> impl Iterator<Item = (&ServiceName, NodeId)> {
        let is_down = self.record.state == ServiceState::Stopped && self.record.order.is_none();
        let others = self.conf.exclusive_services().iter().filter(move |_| is_down);
        others.filter_map(move |other| {
            let record = self.state.services.get(other).filter(|it| it.owner.is_some() && it.copies.next.is_some())?;
            load.note_asked();
            Some((other, self.state.heading(self.conf, record)?))
        })
    }

    /// The moves that a service from which this one is always apart is about to follow, with their nodes. A start there
    /// would end such a move, and the next stop would begin it again, without end.
    fn moves_with_apart_followers(&self, load: &Load<'_>) -> Vec<(&ServiceName, NodeId)> {
        // Once it has stopped, the leader may wait for this service to start first.
        let has_owner = |it: &&Service| self.state.services.get(&it.name).is_some_and(|it| it.owner.is_some());
        let mut moves = Vec::new();
        for other in self.conf.apart_from(self.name, true).filter(|_| self.record.order.is_none()) {
            for leader in self.conf.partners(other).filter(has_owner) {
                if let (Position::Movable(from), Position::Heading(to)) =
                    (load.position(other), load.position(&leader.name))
                    && from != to
                {
                    moves.push((&leader.name, to));
                }
            }
        }
        moves
    }

    /// A partner must first leave another node, or the decision that brings it to this one must be delivered.
    pub(super) fn await_partners(&self, service: &Service, node: NodeId) -> Option<Wait> {
        let first = &self.conf.partners(self.name).next()?.name;
        let undelivered = || Load::of(self.state, self.conf).veto(node, service).map(|_| first);
        self.state.straggler(self.conf, self.name, node).or_else(undelivered).cloned().map(Wait::Move)
    }

    /// Whether a partner is following the requested move of this service, and has not failed to start.
    pub(super) fn is_followed_by(&self, other: &ServiceName, load: &Load<'_>) -> bool {
        self.record.order.is_some()
            && self.record.state == ServiceState::Recovering
            && self.conf.partners(self.name).any(|partner| partner.name == *other)
            && self.state.services.get(other).is_some_and(|record| record.round.tried.is_empty())
            && self.queue(load).waits_for(self.name, other)
    }

    /// The service has failed to start beside its partners: moves the first of them to a node that is left to try. The
    /// others follow.
    pub(super) fn bring_partners(&self, service: &Service, load: &Load<'_>) -> OptionalDecision {
        let state = self.state;
        let conf = self.conf;
        let round = &self.record.round;
        // After a failed move, all return instead.
        if round.tried.is_empty() || self.record.returns_to().is_some() {
            return None;
        }
        let is_placed = |other: &&Service| state.position(conf, &other.name) != Position::Nowhere;
        let partners: Vec<&Service> = conf.partners(self.name).filter(is_placed).collect();
        let first = *partners.iter().min_by_key(|other| conf.precedence(&other.name))?;
        let record = state.services.get(&first.name).filter(|record| record.order.is_none())?;
        load.note_asked();
        if !partners.iter().all(|other| matches!(state.position(conf, &other.name), Position::Movable(_))) {
            return None;
        }
        let is_left = |node: &NodeId| {
            record.owner != Some(*node)
                && !round.tried.contains(node)
                && !self.record.moves.searched.contains(node)
                && fits_alone(conf, service, *node, load)
                && misfit(conf, service, &partners, *node, load).is_none()
        };
        let to =
            rank(conf, first, record, self.eligible_nodes, load).into_iter().map(|rank| rank.node).find(is_left)?;
        let view = ServiceView::new(state, conf, &first.name, record, self.eligible_nodes);
        view.move_to(first, to, Reason::Together { service: self.name.clone() })
    }

    /// A service without a node may get one soon: others give way, or its partners are still on their way.
    pub(super) fn await_room(&self, load: &Load<'_>) -> Option<Wait> {
        let is_busy = |other: &&Service| {
            self.state.services.get(&other.name).is_some_and(|record| {
                use ServiceState::{Migrating, Recoverable, Starting, Stopping};
                !record.frozen && matches!(record.state, Starting | Stopping | Recoverable | Migrating)
            })
        };
        if let Some(partner) = self.conf.partners(self.name).find(is_busy) {
            return Some(Wait::Move(partner.name.clone()));
        }
        self.conf.apart_from(self.name, true).next()?;
        let there = self.state.services.on(self.queue(load).needed_node(self.name)?);
        Some(
            self.conf
                .apart_from(self.name, true)
                .find(|other| there.contains(*other))
                .cloned()
                .map_or(Wait::Node, Wait::Move),
        )
    }
}
