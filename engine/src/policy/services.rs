//! What happens next to each service: start, stop, migrate or settle, and on which node.

use std::cell::Cell;
use std::collections::BTreeSet;

use shared::conf::model::{Conf, Service};
use shared::feature::Feature;
use shared::ids::{NodeId, ServiceName, Time};
use shared::placement::level;
use shared::status::{Command, DatabaseReason, Placement, Reason};
use shared::text::ServiceState;

use crate::message::Decision;
use crate::policy::agenda::Agenda;
use crate::policy::eviction::{Eviction, evict};
use crate::policy::obstacles::{blocked_by, obstacle};
use crate::policy::plan::{Local, PendingDecision, Plan};
use crate::policy::standby;
use crate::state::dependency;
use crate::state::migration::can_migrate;
use crate::state::placement::{Criterion, Load, Rank, eligible_nodes, is_no_worse, rank, situation, unequipped};
use crate::state::record::{Record, has_restarts_left};
use crate::state::replicated::{Replicated, node_name};
use crate::state::rivals;
use crate::types::AfterStop;

/// How long service starts wait for all founding members to become clean after the cluster forms.
const FOUNDING_PATIENCE_MS: u64 = 3_000;

pub(crate) fn plan_services(state: &Replicated, conf: &Conf, local: &Local<'_>, agenda: &mut Agenda, plan: &mut Plan) {
    let eligible_nodes = eligible_nodes(state);
    let mut load = Load::of(state, conf).with_reachability(local.reachability);
    // Founding members become clean within moments. If everything started on the first one, it would have to move.
    let patience = state.formed_at.plus_ms(FOUNDING_PATIENCE_MS);
    let founding = local.now < patience
        && state.members.values().any(|member| !member.clean && !member.leaving && !member.goodbye);
    if founding {
        plan.wake(patience);
    }
    let mut names = agenda.take(state, local.now);
    // Exclusive services are placed first, the lowest number first; then services with a lower `priority`, if it
    // applies; then those that others give way to.
    names.sort_by_cached_key(|name| {
        let service = conf.service(name);
        let priority = service.filter(|_| conf.rm.central_processing).map_or(0, |service| service.priority);
        (service.map_or(0, |service| service.exclusive).wrapping_sub(1), priority, conf.precedence(name))
    });
    // Starts that were decided but not delivered are not in the state yet, and one of them may conflict with an
    // exclusive service or a placement rule.
    let is_undecided = local.pending_decisions.concern_services();
    let has_exclusive = !conf.exclusive_services().is_empty();
    let mut planned = BTreeSet::new();
    for name in &names {
        let Some(record) = state.services.get(name) else { continue };
        if founding && record.owner.is_none() && record.order.is_none() {
            agenda.postpone(name);
            continue;
        }
        // The service is on the agenda again when that decision is delivered.
        let own = PendingDecision::Service(name.clone(), record.epoch);
        if local.pending_decisions.contains(&own) {
            continue;
        }
        let view = ServiceView::new(state, conf, name, record, &eligible_nodes);
        // While it has a node, its start is only postponed again. That is cheaper to find out than the best node.
        let held = agenda.take_held(name).filter(|_| is_undecided).zip(view.service);
        if let Some((node, _)) = held.filter(|(node, service)| load.veto(*node, service).is_none()) {
            load.take_asked();
            agenda.hold(name, node);
            continue;
        }
        let decided = view.decide(&load, local.now);
        let pending = decided.as_ref().map(|(decision, _)| PendingDecision::of(decision));
        if let Some(at) = view.due.get().filter(|_| pending.as_ref() != Some(&own)) {
            agenda.wait_until(name, at);
        }
        let starts = match &decided {
            Some((
                Decision::Start { on, .. } | Decision::Migrate { to: on, .. } | Decision::Prepare { on: Some(on), .. },
                _,
            )) => Some(*on),
            _ => None,
        };
        let relocates = match &decided {
            Some((Decision::Stop { after: AfterStop::Relocate { to }, .. }, _)) => *to,
            _ => None,
        };
        let has_rules = conf.has_rules(name);
        let competes = has_exclusive || has_rules;
        let postponed = competes && is_undecided && starts.or(relocates).is_some();
        let asked = load.take_asked() && pending.as_ref() != Some(&own);
        if postponed || asked {
            agenda.wait(name);
        }
        // `load` includes the starts of this plan, but will lack them next time unless they have been delivered.
        if asked && !planned.is_empty() && competes {
            agenda.postpone(name);
        }
        if postponed {
            let is_plain =
                record.owner.is_none() && view.service.is_some_and(|it| !it.promotes() && it.database.is_none());
            starts.filter(|_| is_plain).into_iter().for_each(|node| agenda.hold(name, node));
            continue;
        }
        if let Some(node) = starts.or(relocates.filter(|_| has_rules)) {
            load.add(node, name);
        }
        // Two services may need to replace the same third one.
        let is_new = |pending: PendingDecision| !local.pending_decisions.contains(&pending) && planned.insert(pending);
        plan.decisions.extend(decided.filter(|_| pending.is_some_and(is_new)));
    }
    agenda.next_due().into_iter().for_each(|at| plan.wake(at));
}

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

pub(crate) struct ServiceView<'a> {
    pub(crate) state: &'a Replicated,
    pub(crate) conf: &'a Conf,
    pub(crate) name: &'a ServiceName,
    pub(crate) record: &'a Record,
    /// `None`: removed from the configuration.
    pub(crate) service: Option<&'a Service>,
    pub(crate) eligible_nodes: &'a [NodeId],
    /// When to examine it again.
    due: Cell<Option<Time>>,
}

impl<'a> ServiceView<'a> {
    pub(crate) fn new(
        state: &'a Replicated,
        conf: &'a Conf,
        name: &'a ServiceName,
        record: &'a Record,
        eligible_nodes: &'a [NodeId],
    ) -> Self {
        Self { state, conf, name, record, service: conf.service(name), eligible_nodes, due: Cell::new(None) }
    }

    /// A decision is due at this time if no event occurs first.
    pub(super) fn look_again(&self, at: Option<Time>) {
        self.due.set(self.due.get().into_iter().chain(at).min());
    }
}

impl ServiceView<'_> {
    pub(crate) fn decide(&self, load: &Load<'_>, now: Time) -> Option<(Decision, Reason)> {
        if let Some(service) = self.service.filter(|service| service.copies) {
            return self.decide_copies(service);
        }
        match self.record.state {
            ServiceState::Started => {
                self.decide_database(load, now, self.prepare_move(load, self.decide_started(load, now)))
            }
            ServiceState::Disabled if self.record.is_stuck() => self.decide_stuck(load, now),
            ServiceState::Stopped | ServiceState::Recovering | ServiceState::Disabled => self.decide_unowned(load, now),
            ServiceState::Failed => self.decide_failed(),
            ServiceState::Starting => self.decide_database(load, now, self.decide_starting()),
            // The owner is busy; its report follows.
            ServiceState::Stopping
            | ServiceState::Recoverable
            | ServiceState::Migrating
            | ServiceState::Uninitialized
            | ServiceState::Checking => None,
        }
    }

    pub(crate) fn stop(&self, after: AfterStop, reason: Reason) -> Option<(Decision, Reason)> {
        Some((Decision::Stop { service: self.name.clone(), epoch: self.record.epoch, after }, reason))
    }

    pub(crate) fn settle(&self, state: ServiceState, reason: Reason) -> Option<(Decision, Reason)> {
        Some((Decision::Settle { service: self.name.clone(), epoch: self.record.epoch, state }, reason))
    }

    pub(crate) fn requested(&self) -> Option<Reason> {
        let order = self.record.order.as_ref()?;
        Some(Reason::Requested { verb: order.request.command.verb().into(), origin: order.request.origin.clone() })
    }

    /// A disable or stop does not wait for a start, which may hang: the service is stopped immediately
    /// (rhel6.md#admission).
    pub(super) fn decide_starting(&self) -> Option<(Decision, Reason)> {
        let owner = self.record.owner.filter(|owner| self.state.members.contains_key(owner))?;
        self.record.order.as_ref().filter(|order| order.wants_down())?;
        self.stop(self.after_order(owner)?, self.requested()?)
    }

    fn decide_started(&self, load: &Load<'_>, now: Time) -> Option<(Decision, Reason)> {
        let owner = self.record.owner?;
        // Only a live member can stop a service; a lost one is fenced first.
        let member = self.state.members.get(&owner)?;
        let Some(service) = self.service else { return self.stop(AfterStop::Removed, Reason::Removed) };
        if self.record.frozen {
            return None;
        }
        if let Some(reason) = self.requested() {
            if let Some(migration) = self.migrate_order(service, reason.clone()) {
                return Some(migration);
            }
            let after = self.with_destination(service, self.after_order(owner)?, load);
            // A node was lost after the request: if the service stopped now, it could not start before that node is
            // fenced.
            let comes_back = matches!(after, AfterStop::Relocate { .. } | AfterStop::Restart { .. });
            return if comes_back && !self.state.lost.is_empty() { None } else { self.stop(after, reason) };
        }
        if let Some(needs) = dependency::lost(self.state, self.conf, service) {
            return self.stop(AfterStop::Wait, Reason::DependencyMissing { service: needs.clone() });
        }
        if let Some(rival) = rivals::runs_elsewhere(self.state, self.conf, self.name, owner) {
            return self.stop(AfterStop::Wait, Reason::ExclusiveConflict { rival: Some(rival.clone()) });
        }
        if member.leaving {
            let node = node_name(self.conf, owner);
            let reason = Reason::OwnerLeft { node };
            // This is not a relocation: if the node returns before the service is placed, it is as good as any other.
            return self.migrate_away(service, load, &reason).or_else(|| self.stop(AfterStop::Recover, reason));
        }
        if self.state.standby.contains(&owner) {
            // It stays until the other node has caught up.
            if unequipped(service, owner, self.eligible_nodes, load).is_some() {
                return None;
            }
            let node = node_name(self.conf, owner);
            let reason = Reason::Standby { node };
            let stop = || self.stop(AfterStop::Recover, reason.clone()).filter(|_| self.state.lost.is_empty());
            return self.migrate_away(service, load, &reason).or_else(stop);
        }
        if let Some(needed) = service.needs.iter().find(|needed| self.state.is_copy_going(self.conf, needed, owner)) {
            let reason = match self.state.database(self.conf, needed).filter(|database| database.is_wanted()) {
                Some(_) => Reason::Database { why: DatabaseReason::CopiesChanged { unwritable: None } },
                None => Reason::DependencyMissing { service: needed.clone() },
            };
            return self.migrate_away(service, load, &reason).or_else(|| self.stop(AfterStop::Recover, reason));
        }
        let by_rule = self.demote(service, owner, load).or_else(|| self.keep_rules(service, owner, load));
        if by_rule.is_some() || self.state.is_follower(self.conf, self.name) {
            return by_rule;
        }
        if let Some(moved) =
            self.follow_targets(service, owner, load, now).or_else(|| self.leave_primary(service, owner, load))
        {
            return Some(moved);
        }
        let may_return = |home: &NodeId| {
            self.suits(service, *home, owner, load) && self.may_return_to(service, *home, owner, load, now)
        };
        let home = standby::home(self.state, self.conf, service, self.record, self.eligible_nodes, load);
        if let Some(home) = home.filter(may_return) {
            let node = node_name(self.conf, home);
            return self.move_to(service, home, Reason::HomeAgain { node });
        }
        let Some(better) = self.better_newcomer(service, owner, load, now) else {
            return self.give_way(service, owner, load, now);
        };
        let node = node_name(self.conf, better);
        self.move_to(service, better, Reason::BetterNode { node, targets: None })
    }

    /// A virtual machine migrates; any other service stops and starts on the new node (rhel6.md#cluster-events).
    pub(super) fn move_to(&self, service: &Service, to: NodeId, reason: Reason) -> Option<(Decision, Reason)> {
        self.migrate(service, to, &reason).or_else(|| self.stop(AfterStop::Relocate { to: Some(to) }, reason))
    }

    /// Migrates the service to the best eligible node, if it can migrate.
    fn migrate_away(&self, service: &Service, load: &Load<'_>, reason: &Reason) -> Option<(Decision, Reason)> {
        let ranked = rank(self.conf, service, self.record, self.eligible_nodes, load);
        let to = ranked.into_iter().map(|rank| rank.node).find(|node| Some(*node) != self.record.owner)?;
        self.migrate(service, to, reason)
    }

    pub(crate) fn migrate(&self, service: &Service, to: NodeId, reason: &Reason) -> Option<(Decision, Reason)> {
        let movable = can_migrate(service) && !self.record.migration.immobile;
        if !movable || self.state.refuse_migration(self.conf, service, to).is_some() {
            return None;
        }
        Some((Decision::Migrate { service: self.name.clone(), epoch: self.record.epoch, to }, reason.clone()))
    }

    /// Carries out an operator's `migrate` request, or declines it if that is no longer possible.
    fn migrate_order(&self, service: &Service, reason: Reason) -> Option<(Decision, Reason)> {
        let to = self.record.asked_to_migrate()?;
        // A member of an older release has joined since and supports neither result: the request waits.
        if !self.state.supports(Feature::Migration) {
            return None;
        }
        let to = self.conf.node(to).map(|node| node.id);
        let (service_name, epoch) = (self.name.clone(), self.record.epoch);
        let decision = match to {
            Some(to) if self.state.refuse_migration(self.conf, service, to).is_none() => {
                Decision::Migrate { service: service_name, epoch, to }
            }
            _ => Decision::Decline { service: service_name, epoch },
        };
        Some((decision, reason))
    }

    fn after_order(&self, owner: NodeId) -> Option<AfterStop> {
        let order = self.record.order.as_ref().filter(|order| !order.begun)?;
        match &order.request.command {
            Command::Disable { .. } => Some(AfterStop::Disabled),
            Command::Stop { .. } => Some(AfterStop::Stopped),
            Command::Restart { .. } => Some(AfterStop::Restart { on: owner }),
            Command::Relocate { to, .. } => {
                let to = to.as_ref().and_then(|name| self.conf.node(name)).map(|node| node.id);
                // Relocating a service to its current node restarts it there (rhel6.md#requests).
                Some(if to == Some(owner) { AfterStop::Restart { on: owner } } else { AfterStop::Relocate { to } })
            }
            _ => None,
        }
    }

    /// Nodes that joined after the service was placed and that its failover domain prefers to the current one
    /// (rhel6.md#use-of-scores).
    fn better_newcomer(&self, service: &Service, owner: NodeId, load: &Load<'_>, now: Time) -> Option<NodeId> {
        // Do not rank the owner lower just because its restarted daemon has not reported yet.
        let ready = self.eligible_nodes.contains(&owner) && !self.record.moves.newcomers.is_empty();
        if !ready || obstacle(self.state, self.conf, self.name, self.record).is_some() {
            return None;
        }
        let situation = situation(self.record, self.eligible_nodes);
        let here = level(self.conf, service, owner, situation);
        let newcomer = |id: &NodeId| self.record.moves.newcomers.contains(id);
        rank(self.conf, service, self.record, self.eligible_nodes, load)
            .into_iter()
            .map(|rank| rank.node)
            .filter(|node| newcomer(node) && level(self.conf, service, *node, situation) > here)
            .find(|node| {
                self.suits(service, *node, owner, load) && self.may_return_to(service, *node, owner, load, now)
            })
    }

    pub(super) fn decide_failed(&self) -> Option<(Decision, Reason)> {
        // A failed service accepts only a disable request.
        let reason = self.requested()?;
        let owner = self.record.owner?;
        self.state.members.contains_key(&owner).then(|| self.stop(AfterStop::Disabled, reason))?
    }

    /// The service is disabled but may still run on its owner. It can start there directly; before it starts on
    /// another node, its owner stops it.
    fn decide_stuck(&self, load: &Load<'_>, now: Time) -> Option<(Decision, Reason)> {
        let (order, reason) = (self.record.order.as_ref()?, self.requested()?);
        let owner = self.record.owner.filter(|owner| self.state.members.contains_key(owner))?;
        if order.wants_down() {
            return self.stop(AfterStop::Disabled, reason);
        }
        match self.decide_unowned(load, now)? {
            (Decision::Start { on, .. }, _) if on != owner => self.stop(AfterStop::Disabled, reason),
            (Decision::Settle { .. }, reason) => self.settle(ServiceState::Disabled, reason),
            decided => Some(decided),
        }
    }

    fn decide_unowned(&self, load: &Load<'_>, now: Time) -> Option<(Decision, Reason)> {
        let service = self.service?;
        if self.record.frozen {
            return None;
        }
        let order = self.record.order.as_ref();
        if let Some(order) = order.filter(|order| order.wants_down()) {
            let disable = matches!(order.request.command, Command::Disable { .. });
            let state = if disable { ServiceState::Disabled } else { ServiceState::Stopped };
            return self.settle(state, self.requested()?);
        }
        match self.record.state {
            ServiceState::Disabled if order.is_none() => return None,
            ServiceState::Stopped if order.is_none() => {
                if !service.autostart && !self.record.enabled_by_hand && self.record.last_transition.is_none() {
                    return self.settle(ServiceState::Disabled, Reason::NoAutostart);
                }
                let next_attempt = self.record.next_attempt();
                if self.record.pause.parked && next_attempt.is_none_or(|at| at > now) {
                    self.look_again(next_attempt);
                    return None;
                }
            }
            _ => {}
        }
        if let Some(settled) = self.give_up_by_policy(service, now) {
            return Some(settled);
        }
        match obstacle(self.state, self.conf, self.name, self.record) {
            None => self.place(service, load, now),
            // The request gets a result, and a recovering service is stopped; it starts when its dependency has
            // started (rhel6.md#service-attributes).
            Some(reason @ (Reason::DependencyMissing { .. } | Reason::ExclusiveConflict { .. }))
                if order.is_some() || self.record.state == ServiceState::Recovering =>
            {
                let disabled = self.record.state == ServiceState::Disabled;
                self.settle(if disabled { ServiceState::Disabled } else { ServiceState::Stopped }, reason)
            }
            Some(_) => None,
        }
    }

    /// Recovery policies that end in `disabled` (rhel6.md#recovery).
    fn give_up_by_policy(&self, service: &Service, now: Time) -> Option<(Decision, Reason)> {
        if self.record.state != ServiceState::Recovering || !self.record.round.check_failed {
            return None;
        }
        let policy = service.recovery;
        if !policy.ends_disabled() {
            return None;
        }
        let reason = match policy.restarts_in_place() {
            false => Reason::RecoveryPolicy { policy },
            true if self.restarts_left(service, now) => return None,
            true => Reason::RestartsUsedUp { max: service.max_restarts },
        };
        self.settle(ServiceState::Disabled, reason)
    }

    fn restarts_left(&self, service: &Service, now: Time) -> bool {
        has_restarts_left(service, self.record, now)
    }

    /// Selects the node, or waits until something changes.
    pub(crate) fn place(&self, service: &Service, load: &Load<'_>, now: Time) -> Option<(Decision, Reason)> {
        let queue = self.queue(load);
        if queue.awaited(service).is_some() || queue.loses_dependency(service) {
            return None;
        }
        let mut ranked = match self.promotable(service, load, now) {
            Ok(ranked) => ranked,
            Err(instead) => return *instead,
        };
        let because = self.requested().unwrap_or_else(|| self.cause());
        let waits_quietly = self.record.state == ServiceState::Stopped && self.record.order.is_none();
        // A first start waits for all copies, so that the fastest node does not get every service.
        if (waits_quietly || ranked.is_empty()) && self.waits_for_copies(service) {
            return None;
        }
        if self.waits_for_replicas(service, &ranked, now) {
            return None;
        }
        let gives_way = self.keep_clear(&mut ranked, load);
        let Some((node, choice)) = self.choose(service, &ranked, now) else {
            if gives_way || self.expects_room(load) {
                return None;
            }
            if let Some(moved) = self.bring_partners(service, load) {
                return Some(moved);
            }
            match evict(self.state, self.conf, service, self.record, self.eligible_nodes, load) {
                Some(Eviction::Stop(decision)) => return Some(*decision),
                Some(Eviction::UnderWay) => return None,
                None => {}
            }
            if waits_quietly {
                return None;
            }
            let reason = if let Some(reason) = blocked_by(service, self.record, self.eligible_nodes, load) {
                reason
            } else if self.record.round.tried.is_empty() {
                Reason::NoNodeAllowed
            } else {
                Reason::NoNodeLeft {
                    tried: self.record.round.tried.iter().map(|&id| node_name(self.conf, id)).collect(),
                }
            };
            return self.settle(ServiceState::Stopped, reason);
        };
        if self.waits_for_partners(service, node) {
            return None;
        }
        // Released members and consoles do not know the values of `Placement` for placement rules.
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
        let (name, because) = (node_name(self.conf, node), Box::new(because));
        let reason = Reason::Placed { node: name, because, placement, ready, targets };
        let decision = Decision::Start { service: self.name.clone(), epoch: self.record.epoch, on: node };
        Some((decision, reason))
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
        let elsewhere: Vec<Rank> = ranked.iter().filter(|rank| Some(rank.node) != avoid).copied().collect();
        let [first, second, ..] = elsewhere[..] else {
            return elsewhere.first().or(ranked.first()).map(|only| (only.node, Choice::Only));
        };
        // A planned move keeps its destination. After a failure, the failover domain comes first.
        let is_planned = !matches!(self.record.reason, Reason::OwnerFenced { .. });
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
