//! The next step of one service, by its state and by the request for it. `node_choice` selects the node for a start,
//! and `moves` has the reasons to leave one.
//!
//! The *order* of a service is the operator's request that is in progress for it (`ServiceRecord::order`).

use std::cell::Cell;

use model::conf::types::{Conf, Service};
use model::ids::{NodeId, ServiceName, Time};
use model::rhel6_text::ServiceState;
use model::status::{Command, Reason};

use crate::message::Decision;
use crate::policy::agenda::{Revisit, Trigger};
use crate::policy::fencing::RESTART_GRACE_MS;
use crate::policy::next::{NextStep, Wait};
use crate::policy::obstacles::{fencing_pending, obstacle};
use crate::state::placement::{Load, unequipped};
use crate::state::record::{ServiceRecord, has_restarts_left};
use crate::state::replicated::{ReplicatedState, node_name};
use crate::state::{dependency, rivals};
use crate::types::AfterStop;

/// One service, with all that its next step depends on.
pub(crate) struct ServiceView<'a> {
    pub(crate) state: &'a ReplicatedState,
    pub(crate) conf: &'a Conf,
    pub(crate) name: &'a ServiceName,
    pub(crate) record: &'a ServiceRecord,
    /// `None`: removed from the configuration.
    pub(crate) service: Option<&'a Service>,
    pub(crate) eligible_nodes: &'a [NodeId],
    /// The earliest time that a rule has passed to `look_again`.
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

    /// Has the service examined again at this time, even if no event occurs. `decide` returns the earliest such time.
    pub(super) fn look_again(&self, at: Option<Time>) {
        self.due.set(self.due.get().into_iter().chain(at).min());
    }
}

impl ServiceView<'_> {
    /// The next step, and when that answer may change.
    pub(crate) fn decide(&self, load: &Load<'_>, now: Time) -> (NextStep, Revisit) {
        let (step, depends_on_others) = load.trace(|| self.next_step(load, now));
        let trigger = if depends_on_others { Trigger::AnyChange } else { Trigger::OwnChange };
        (step, Revisit { at: self.due.take(), trigger })
    }

    pub(crate) fn next_step(&self, load: &Load<'_>, now: Time) -> NextStep {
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
                let next = self.hold_database_move(load, owner, self.decide_started(owner, load, now));
                let next = self.prepare_move(load, now, next);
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
    pub(super) fn await_reload(&self, node: Option<NodeId>, now: Time) -> Option<Wait> {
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

    /// The decision to stop the service on its owner. Like `settle`, it returns `Some` so that rules can be chained.
    pub(crate) fn stop(&self, after: AfterStop, reason: Reason) -> Option<(Decision, Reason)> {
        Some((Decision::Stop { service: self.name.clone(), epoch: self.record.epoch, after }, reason))
    }

    /// The decision to leave a service without an owner stopped or disabled.
    pub(crate) fn settle(&self, state: ServiceState, reason: Reason) -> Option<(Decision, Reason)> {
        Some((Decision::Settle { service: self.name.clone(), epoch: self.record.epoch, state }, reason))
    }

    /// The order, as the reason for a decision.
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

    /// What follows the stop that the order asks for. `None`: it asks for no stop, or that stop has been decided.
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

    pub(super) fn restarts_left(&self, service: &Service, now: Time) -> bool {
        has_restarts_left(service, self.record, now)
    }
}
