//! On which node a service without an owner starts, and what it waits for if there is none yet.

use model::conf::types::Service;
use model::ids::{NodeId, Time};
use model::rhel6_text::ServiceState;
use model::status::{AddressReason, Command, Placement, Reason};

use crate::message::Decision;
use crate::policy::eviction::evict;
use crate::policy::next::{NextStep, Wait};
use crate::policy::obstacles::blocked_by;
use crate::policy::services::ServiceView;
use crate::state::placement::{Criterion, Load, Rank, is_no_worse, rank};
use crate::state::replicated::node_name;

/// Why a node was chosen.
#[derive(Debug, Clone, Copy)]
pub(super) enum Choice {
    /// It was selected before: by an operator, by the recovery policy or by an earlier decision.
    Given(Placement),
    /// No other node can run the service.
    Only,
    /// It is better than the node `over`.
    Ranked { by: Criterion, over: NodeId },
}

impl ServiceView<'_> {
    /// Selects the node, or waits until something changes.
    pub(super) fn place(&self, service: &Service, load: &Load<'_>, now: Time) -> NextStep {
        let queue = self.queue(load);
        let turn = queue.awaited(service).cloned().map(Wait::Start);
        let turn = turn.or_else(|| queue.leaving_dependency(service).cloned().map(Wait::Move));
        if let Some(wait) = turn.or_else(|| self.await_reload(self.wanted_node(), now)) {
            return NextStep::Wait(wait);
        }
        let mut ranked = match self.promotable(service, load, now) {
            Ok(ranked) => ranked,
            Err(instead) => return *instead,
        };
        if let Err(obstacle) = self.keep_cleared(service, &mut ranked) {
            return NextStep::Wait(Wait::Addresses(obstacle));
        }
        // A first start waits for all copies, so that the fastest node does not get every service.
        let copies = if self.waits_quietly() || ranked.is_empty() { self.await_copies(service) } else { None };
        if let Some(wait) = copies.or_else(|| self.await_replicas(service, &ranked, now)) {
            return NextStep::Wait(wait);
        }
        let gives_way = self.keep_clear(service, &mut ranked, load);
        let Some((node, choice)) = self.choose(service, &ranked, now) else {
            return gives_way.map_or_else(|| self.without_node(service, load, now), NextStep::Wait);
        };
        if let Some((decision, reason)) = self.pause_recovery(node) {
            return NextStep::Do(decision, reason);
        }
        if let Some(wait) = self.await_partners(service, node) {
            return NextStep::Wait(wait);
        }
        let reason = self.start_reason(service, node, choice, load);
        let decision = Decision::Start { service: self.name.clone(), epoch: self.record.epoch, on: node };
        NextStep::Do(decision, reason)
    }

    /// No request and no recovery needs a result if the service cannot start.
    fn waits_quietly(&self) -> bool {
        self.record.state == ServiceState::Stopped && self.record.order.is_none()
    }

    /// No node can run the service now. Makes room for it, waits, or gives up with the reason.
    fn without_node(&self, service: &Service, load: &Load<'_>, now: Time) -> NextStep {
        if let Some(wait) = self.await_room(load) {
            return NextStep::Wait(wait);
        }
        if let Some((decision, reason)) = self.bring_partners(service, load) {
            return NextStep::Do(decision, reason);
        }
        if let Some(next) = evict(self.state, self.conf, service, self.record, self.eligible_nodes, load) {
            return next;
        }
        if self.waits_quietly() {
            return Wait::Node.unless(self.retry_beside_others(service, load, now));
        }
        let reason = if let Some(reason) = blocked_by(service, self.record, self.eligible_nodes, load) {
            reason
        } else if self.record.round.tried.is_empty() {
            Reason::NoNodeAllowed
        } else {
            Reason::NoNodeLeft {
                tried: self.record.round.tried.iter().map(|&id| node_name(self.conf, id)).collect(),
                after_start: false,
            }
        };
        self.settle(ServiceState::Stopped, reason).into()
    }

    /// Why the service starts, and why on this node.
    fn start_reason(&self, service: &Service, node: NodeId, choice: Choice, load: &Load<'_>) -> Reason {
        let (placement, ready, targets) = match choice {
            Choice::Given(placement) => (placement, false, None),
            Choice::Only => (Placement::OnlyNode, false, None),
            Choice::Ranked { by, over } => match by {
                Criterion::Connectivity => (Placement::DomainScore, false, load.more_targets(service, node, over)),
                Criterion::Promotion => (Placement::Promotion, false, None),
                Criterion::Together => (Placement::Together, false, None),
                Criterion::Prefer => (Placement::Prefer, false, None),
                Criterion::Apart => (Placement::Apart, false, None),
                Criterion::Domain => (Placement::DomainScore, false, None),
                Criterion::Ready => (Placement::FewestServices, true, None),
                Criterion::Load => (Placement::FewestServices, false, None),
                Criterion::NodeId => (Placement::LowestId, false, None),
            },
        };
        let name = node_name(self.conf, node);
        let because = Box::new(self.requested().unwrap_or_else(|| self.cause()));
        Reason::Placed { node: name, because, placement, ready, targets }
    }

    /// The nodes that can run it now, best first.
    pub(crate) fn ranked(&self, service: &Service, load: &Load<'_>) -> Vec<Rank> {
        let mut ranked = rank(self.conf, service, self.record, self.eligible_nodes, load);
        ranked.retain(|rank| !self.record.round.tried.contains(&rank.node));
        ranked
    }

    fn cause(&self) -> Reason {
        match self.record.state {
            ServiceState::Stopped
                if matches!(self.record.reason, Reason::ExclusiveConflict { .. } | Reason::Excluded { .. }) =>
            {
                Reason::NodeFree
            }
            ServiceState::Stopped if self.record.next_attempt().is_some() => self.record.reason.clone(),
            ServiceState::Stopped if let Some(node) = self.record.addresses.yielded_to => {
                Reason::WithoutFencing { node: node_name(self.conf, node), why: AddressReason::OwnerSilent }
            }
            ServiceState::Stopped if self.record.enabled_by_hand => Reason::EnabledByHand,
            ServiceState::Stopped if self.service.is_some_and(|it| !it.autostart) => Reason::NodeFree,
            ServiceState::Stopped => Reason::Autostart,
            _ => self.record.reason.clone(),
        }
    }

    pub(super) fn choose(&self, service: &Service, ranked: &[Rank], now: Time) -> Option<(NodeId, Choice)> {
        let candidate = |node: NodeId| ranked.iter().any(|rank| rank.node == node);
        if let Some(node) = self.wanted_node().filter(|&node| candidate(node)) {
            let placement = match &self.record.reason {
                Reason::BetterNode { .. } if self.record.order.is_none() => Placement::DomainScore,
                Reason::HomeAgain { .. } => Placement::Requested,
                _ if self.record.last_owner == Some(node) => Placement::SameNode,
                _ => Placement::Requested,
            };
            return Some((node, Choice::Given(placement)));
        }
        let mut avoid = self.record.round.avoid;
        if self.record.round.check_failed {
            let here = self.record.last_owner.filter(|&node| candidate(node));
            // A standby takes over sooner than a crashed server recovers.
            let in_place = service.recovery.restarts_in_place()
                && self.restarts_left(service, now)
                && !self.has_database_crashed()
                && !self.record.has_primary_failed();
            match here {
                Some(node) if in_place && avoid != here => return Some((node, Choice::Given(Placement::SameNode))),
                _ => avoid = avoid.or(self.record.last_owner),
            }
        }
        let mut elsewhere: Vec<Rank> = ranked.iter().filter(|rank| Some(rank.node) != avoid).copied().collect();
        if !elsewhere.iter().all(|rank| self.has_failed_on(rank.node)) {
            elsewhere.retain(|rank| !self.has_failed_on(rank.node));
        }
        let [first, second, ..] = elsewhere[..] else {
            return elsewhere.first().or(ranked.first()).map(|only| (only.node, Choice::Only));
        };
        // A planned move keeps its destination. After a failure, the failover domain comes first.
        let is_planned = !matches!(self.record.reason, Reason::OwnerFenced { .. } | Reason::WithoutFencing { .. });
        let is_kept = |node| is_planned || is_no_worse(self.conf, service, node, first.node, self.eligible_nodes);
        let prepared = elsewhere.iter().find(|rank| self.record.copies.is_prepared_on(rank.node) && is_kept(rank.node));
        if let Some(prepared) = prepared.filter(|prepared| prepared.node != first.node) {
            return Some((prepared.node, Choice::Ranked { by: Criterion::Ready, over: first.node }));
        }
        // Connectivity decided if another node would win without it.
        let without_targets = elsewhere.iter().min_by_key(|rank| rank.without_targets());
        let choice = match without_targets.filter(|other| other.node != first.node) {
            Some(other) => Choice::Ranked { by: first.decisive(other), over: other.node },
            None => Choice::Ranked { by: first.decisive(&second), over: second.node },
        };
        Some((first.node, choice))
    }

    /// The node that an operator or an earlier decision selected.
    pub(super) fn wanted_node(&self) -> Option<NodeId> {
        if let Some(node) = self.record.round.prefer {
            return Some(node);
        }
        let order = self.record.order.as_ref()?;
        match &order.request.command {
            Command::Enable { on: Some(name), .. } | Command::Relocate { to: Some(name), .. } => {
                self.conf.node(name).map(|node| node.id)
            }
            // The agent knows better which copy has the newest data.
            Command::Enable { on: None, .. } if self.service.is_some_and(Service::promotes) => None,
            Command::Enable { on: None, by_domain: false, .. } => Some(order.asked_on),
            Command::Restart { .. } => self.record.last_owner,
            _ => None,
        }
    }
}

/// The nodes for the service if it had to be placed now, best first.
pub(crate) fn choose_node(view: &ServiceView<'_>, service: &Service, load: &Load<'_>, now: Time) -> Vec<NodeId> {
    let ranked = view.ranked(service, load);
    let first = view.choose(service, &ranked, now).map(|(node, _)| node);
    let others = ranked.iter().map(|rank| rank.node).filter(|node| Some(*node) != first);
    first.into_iter().chain(others).collect()
}
