//! What happens next to each service: start, stop, migrate or settle, and on which node.

use std::cell::Cell;
use std::collections::BTreeSet;

use model::conf::types::{Conf, Service};
use model::ids::{NodeId, NodeName, ServiceName, Time};
use model::placement::level;
use model::rhel6_text::ServiceState;
use model::status::{AddressReason, Command, DatabaseReason, Placement, Reason};

use crate::message::Decision;
use crate::policy::agenda::ServiceQueue;
use crate::policy::eviction::evict;
use crate::policy::fencing::RESTART_GRACE_MS;
use crate::policy::next::{NextStep, Wait};
use crate::policy::obstacles::{blocked_by, fencing_pending, obstacle};
use crate::policy::plan::{LocalInputs, PendingDecision, Plan};
use crate::policy::standby;
use crate::state::dependency;
use crate::state::migration::can_migrate;
use crate::state::placement::{Criterion, Load, Rank, eligible_nodes, is_no_worse, rank, situation, unequipped};
use crate::state::record::{ServiceRecord, has_restarts_left};
use crate::state::replicated::{ReplicatedState, node_name};
use crate::state::rivals;
use crate::types::AfterStop;

/// How long service starts wait for all founding members to become clean after the cluster forms.
const FOUNDING_PATIENCE_MS: u64 = 3_000;

pub(crate) fn plan_services(
    state: &ReplicatedState,
    conf: &Conf,
    local: &LocalInputs<'_>,
    agenda: &mut ServiceQueue,
    plan: &mut Plan,
) {
    let eligible_nodes = eligible_nodes(state);
    let mut load = Load::of(state, conf).with_reachability(local.reachability);
    // Founding members become clean within moments. If everything started on the first one, it would have to move.
    let patience = state.formed_at.plus_ms(state.booted_node_patience_ms().unwrap_or(FOUNDING_PATIENCE_MS));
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
        // The service is queued again when that decision is delivered.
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
        let decided = view.decide(&load, local.now).decision();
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
        // A primary leaves a node in standby only if another node can take over.
        let needs_successor = matches!(decided, Some((Decision::Stop { .. }, Reason::Standby { .. })))
            && view.service.is_some_and(|it| it.database.is_some());
        let postponed = competes && is_undecided && (starts.or(relocates).is_some() || needs_successor);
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
    // A service can decide about another one, which is then queued again when that decision is delivered.
    for pending in &planned {
        if let PendingDecision::Service(name, _) = pending {
            agenda.forget_due(name);
        }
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
    pub(crate) state: &'a ReplicatedState,
    pub(crate) conf: &'a Conf,
    pub(crate) name: &'a ServiceName,
    pub(crate) record: &'a ServiceRecord,
    /// `None`: removed from the configuration.
    pub(crate) service: Option<&'a Service>,
    pub(crate) eligible_nodes: &'a [NodeId],
    /// When to examine it again.
    pub(super) due: Cell<Option<Time>>,
}

impl<'a> ServiceView<'a> {
    pub(crate) fn new(
        state: &'a ReplicatedState,
        conf: &'a Conf,
        name: &'a ServiceName,
        record: &'a ServiceRecord,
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
    pub(crate) fn decide(&self, load: &Load<'_>, now: Time) -> NextStep {
        if self.state.is_alone && !self.conf.starts_without_fencing(self.name) {
            return NextStep::Wait(Wait::Obstacle(Reason::NotQuorate));
        }
        // Only a live member can stop a service; a lost one is fenced first.
        if let Some(owner) = self.record.owner.filter(|owner| !self.state.members.contains_key(owner)) {
            return match self.service.filter(|service| service.skips_fencing) {
                Some(service) => self.replace_lost_owner(service, owner),
                None => self.await_fencing(),
            };
        }
        if let Some(service) = self.service.filter(|service| service.copies) {
            return self.decide_copies(service);
        }
        if let Some((decision, reason)) = self.disable_after_split_brain() {
            return NextStep::Do(decision, reason);
        }
        let Some(owner) = self.record.owner else { return self.decide_unowned(load, now) };
        match self.record.state {
            ServiceState::Started => {
                let next = self.prepare_move(load, self.decide_started(owner, load, now));
                self.decide_database(load, now, next).or_do(|| self.confirm_stable(now))
            }
            ServiceState::Disabled => self.decide_stuck(owner, load, now),
            ServiceState::Failed => self.decide_failed().into(),
            ServiceState::Starting => self.decide_database(load, now, self.decide_starting(owner)),
            _ => NextStep::Wait(Wait::Agents(owner)),
        }
    }

    /// A start or stop in progress ends first. A frozen service is disabled when it is unfrozen.
    fn disable_after_split_brain(&self) -> Option<(Decision, Reason)> {
        let node = self.record.pause.split_brain_with.filter(|_| !self.record.frozen && self.record.order.is_none())?;
        let reason = Reason::ClaimedBy { node: node_name(self.conf, node), split_brain: true };
        match (self.record.owner, self.record.state) {
            (None, _) => self.settle(ServiceState::Disabled, reason),
            (Some(_), ServiceState::Started) => self.stop(AfterStop::Disabled, reason),
            (Some(_), _) => None,
        }
    }

    fn await_fencing(&self) -> NextStep {
        NextStep::Wait(Wait::Obstacle(fencing_pending(self.state, self.conf)))
    }

    /// A request does not fall back to another node just because the daemon of its own node restarts.
    fn await_reload(&self, node: Option<NodeId>, now: Time) -> Option<Wait> {
        let order = self.record.order.as_ref()?;
        let node = node?;
        let member = self.state.members.get(&node).filter(|member| !member.leaving && !member.goodbye)?;
        let until = order.since.max(self.record.last_transition.unwrap_or_default()).plus_ms(RESTART_GRACE_MS);
        let is_excluded = self.state.standby.contains(&node) || self.record.round.tried.contains(&node);
        if member.takes_services() || is_excluded || until <= now {
            return None;
        }
        self.look_again(Some(until));
        Some(Wait::Reload(node))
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
    pub(super) fn decide_starting(&self, owner: NodeId) -> NextStep {
        let after = self.after_order(owner).filter(|_| self.record.is_ordered_down());
        Wait::Agents(owner).unless(after.and_then(|after| self.stop(after, self.requested()?)))
    }

    fn decide_started(&self, owner: NodeId, load: &Load<'_>, now: Time) -> NextStep {
        let Some(service) = self.service else { return self.stop(AfterStop::Removed, Reason::Removed).into() };
        if self.record.frozen {
            return NextStep::Rest;
        }
        if self.record.order.is_some() {
            return self.carry_out_order(service, owner, load, now);
        }
        if let Some(needs) = dependency::lost(self.state, self.conf, service) {
            return self.stop(AfterStop::Wait, Reason::DependencyMissing { service: needs.clone() }).into();
        }
        if let Some(rival) = rivals::runs_elsewhere(self.state, self.conf, self.name, owner) {
            return self.stop(AfterStop::Wait, Reason::ExclusiveConflict { rival: Some(rival.clone()) }).into();
        }
        if self.state.members.get(&owner).is_some_and(|member| member.leaving) {
            let node = node_name(self.conf, owner);
            let reason = Reason::OwnerLeft { node };
            // This is not a relocation: if the node returns before the service is placed, it is as good as any other.
            return self.migrate_away(service, load, &reason).or_else(|| self.stop(AfterStop::Recover, reason)).into();
        }
        if self.state.standby.contains(&owner) {
            if unequipped(service, owner, self.eligible_nodes, load).is_some() {
                return NextStep::Wait(Wait::Successor);
            }
            let node = node_name(self.conf, owner);
            let reason = Reason::Standby { node };
            let awaits_fencing = self.state.awaits_fencing(self.conf, self.name);
            let stop = || self.stop(AfterStop::Recover, reason.clone()).filter(|_| !awaits_fencing);
            return self.await_fencing().or_do(|| self.migrate_away(service, load, &reason).or_else(stop));
        }
        self.move_by_itself(service, owner, load, now)
            .or_else(|| self.finish_followed_move(service, owner, load))
            .into()
    }

    fn carry_out_order(&self, service: &Service, owner: NodeId, load: &Load<'_>, now: Time) -> NextStep {
        let Some((order, reason)) = self.record.order.as_ref().zip(self.requested()) else { return NextStep::Rest };
        if let Some(to) = self.record.asked_to_migrate() {
            return NextStep::Do(self.migrate_order(service, to), reason);
        }
        if let Command::Convalesce { .. } = order.request.command {
            return NextStep::Wait(Wait::Agents(owner));
        }
        let Some(after) = self.after_order(owner) else { return NextStep::Rest };
        match self.with_destination(service, after, load) {
            // If the service stopped now, it could not start before the lost node is fenced.
            AfterStop::Relocate { .. } | AfterStop::Restart { .. }
                if self.state.awaits_fencing(self.conf, self.name) =>
            {
                self.await_fencing()
            }
            AfterStop::Relocate { to } if let Some(wait) = self.await_reload(to, now) => NextStep::Wait(wait),
            after => self.stop(after, reason).into(),
        }
    }

    /// The moves that copies, rules and better nodes cause.
    fn move_by_itself(
        &self,
        service: &Service,
        owner: NodeId,
        load: &Load<'_>,
        now: Time,
    ) -> Option<(Decision, Reason)> {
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
        if let Some(moved) = self.leave_dead_link(service, owner, load) {
            return Some(moved);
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
    fn migrate_order(&self, service: &Service, to: &NodeName) -> Decision {
        let to = self.conf.node(to).map(|node| node.id);
        let service_name = self.name.clone();
        let epoch = self.record.epoch;
        match to {
            Some(to) if self.state.refuse_migration(self.conf, service, to).is_none() => {
                Decision::Migrate { service: service_name, epoch, to }
            }
            _ => Decision::Decline { service: service_name, epoch },
        }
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
        self.stop(AfterStop::Disabled, self.requested()?)
    }

    /// The service is disabled but may still run on its owner. It can start there directly; before it starts on
    /// another node, its owner stops it.
    fn decide_stuck(&self, owner: NodeId, load: &Load<'_>, now: Time) -> NextStep {
        if self.record.is_ordered_down() {
            return self.decide_failed().into();
        }
        match self.decide_unowned(load, now) {
            NextStep::Do(Decision::Start { on, .. }, _) if on != owner => self.decide_failed().into(),
            NextStep::Do(Decision::Settle { .. }, reason) => self.settle(ServiceState::Disabled, reason).into(),
            next => next,
        }
    }

    fn decide_unowned(&self, load: &Load<'_>, now: Time) -> NextStep {
        let Some(service) = self.service.filter(|_| !self.record.frozen) else { return NextStep::Rest };
        let order = self.record.order.as_ref();
        if let Some(order) = order.filter(|order| order.wants_down()) {
            let disable = matches!(order.request.command, Command::Disable { .. });
            let state = if disable { ServiceState::Disabled } else { ServiceState::Stopped };
            return self.requested().and_then(|reason| self.settle(state, reason)).into();
        }
        match self.record.state {
            ServiceState::Disabled if order.is_none() => return NextStep::Rest,
            ServiceState::Stopped if order.is_none() => {
                if !service.autostart && !self.record.enabled_by_hand && self.record.last_transition.is_none() {
                    return self.settle(ServiceState::Disabled, Reason::NoAutostart).into();
                }
                let next_attempt = self.record.next_attempt();
                if self.record.pause.parked && next_attempt.is_none_or(|at| at > now) {
                    self.look_again(next_attempt);
                    return next_attempt.map_or(NextStep::Rest, |_| NextStep::Wait(Wait::NextAttempt));
                }
            }
            _ => {}
        }
        if let Some((decision, reason)) = self.give_up_by_policy(service, now) {
            return NextStep::Do(decision, reason);
        }
        match obstacle(self.state, self.conf, self.name, self.record) {
            None => self.place(service, load, now),
            Some(Reason::DependencyMissing { service }) if self.is_followed_by(&service, load) => {
                NextStep::Wait(Wait::Start(service))
            }
            // The request gets a result, and a recovering service is stopped; it starts when its dependency has
            // started (rhel6.md#service-attributes).
            Some(reason @ (Reason::DependencyMissing { .. } | Reason::ExclusiveConflict { .. }))
                if order.is_some() || self.record.state == ServiceState::Recovering =>
            {
                let disabled = self.record.state == ServiceState::Disabled;
                self.settle(if disabled { ServiceState::Disabled } else { ServiceState::Stopped }, reason).into()
            }
            Some(reason) => NextStep::Wait(Wait::Obstacle(reason)),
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
        let because = self.requested().unwrap_or_else(|| self.cause());
        let waits_quietly = self.record.state == ServiceState::Stopped && self.record.order.is_none();
        // A first start waits for all copies, so that the fastest node does not get every service.
        let copies = if waits_quietly || ranked.is_empty() { self.await_copies(service) } else { None };
        if let Some(wait) = copies.or_else(|| self.await_replicas(service, &ranked, now)) {
            return NextStep::Wait(wait);
        }
        let gives_way = self.keep_clear(service, &mut ranked, load);
        let Some((node, choice)) = self.choose(service, &ranked, now) else {
            if let Some(wait) = gives_way.or_else(|| self.await_room(load)) {
                return NextStep::Wait(wait);
            }
            if let Some((decision, reason)) = self.bring_partners(service, load) {
                return NextStep::Do(decision, reason);
            }
            if let Some(next) = evict(self.state, self.conf, service, self.record, self.eligible_nodes, load) {
                return next;
            }
            if waits_quietly {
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
            return self.settle(ServiceState::Stopped, reason).into();
        };
        if let Some((decision, reason)) = self.pause_recovery(node) {
            return NextStep::Do(decision, reason);
        }
        if let Some(wait) = self.await_partners(service, node) {
            return NextStep::Wait(wait);
        }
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
        let because = Box::new(because);
        let reason = Reason::Placed { node: name, because, placement, ready, targets };
        let decision = Decision::Start { service: self.name.clone(), epoch: self.record.epoch, on: node };
        NextStep::Do(decision, reason)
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
