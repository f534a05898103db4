//! Changes the record of one service. Consequences for the rest of the state go into `FoldEffects`.
//!
//! `migration` and `resource_failures` contain their own changes. Nothing here depends on another service.

use model::conf::types::Conf;
use model::ids::{Epoch, NodeId, NodeName, Time};
use model::rhel6_text::{ResultCode, ServiceState};
use model::sentence;
use model::sentence::Sentence;
use model::status::{Command, FactDetail, FactKind, FactSeverity, Failure, Outcome, Reason};

use crate::fold::step::{FoldEffects, Step};
use crate::state::copies::CopyState;
use crate::state::record::{
    IMMEDIATE_MS, Migration, PlacementRound, ServiceRecord, StopAttempt, TargetMove, has_exceeded,
};
use crate::state::replicated::node_name;
use crate::types::{AfterStop, Intent};

impl ServiceRecord {
    /// The only function that changes the state of a service.
    pub(crate) fn enter(&mut self, state: ServiceState, at: Time, reason: Reason) {
        self.state = state;
        self.reason = reason;
        self.last_transition = Some(at);
        self.epoch = Epoch(self.epoch.0 + 1);
        self.addresses.verdicts.clear();
        if !matches!(state, ServiceState::Stopping | ServiceState::Recovering) {
            self.copies.next = None;
        }
        let continues_move = match state {
            ServiceState::Recovering => self.copies.next.is_some(),
            ServiceState::Starting | ServiceState::Started => {
                self.owner == self.copies.lingering.map(|it| it.next_owner)
            }
            _ => false,
        };
        if !continues_move {
            self.cut_lingering();
        }
        if state == ServiceState::Disabled {
            self.pause.split_brain_with = None;
            self.forget_early_failures();
        }
        if matches!(state, ServiceState::Stopped | ServiceState::Disabled) {
            // Copies that are stopping must finish before the service starts again.
            self.copies.nodes.retain(|_, copy| *copy == CopyState::Stopping);
        }
    }

    /// The service is on this node. If standby had moved it away from here, it no longer needs to return.
    pub(crate) fn forget_home_on(&mut self, node: NodeId) {
        self.moves.home = self.moves.home.filter(|home| *home != node);
    }

    /// Why a finished stop left resources running; `None`: everything has stopped. Returned once.
    pub(crate) fn take_unstopped(&mut self) -> Option<Sentence> {
        if self.stop.attempt != StopAttempt::FailedOnOneNode {
            return None;
        }
        self.stop.attempt = StopAttempt::Repeated;
        self.failure.as_ref().map(Failure::sentence)
    }

    /// The service no longer has an owner.
    pub(crate) fn release(&mut self, step: &mut Step<'_>) {
        self.last_owner = self.owner.take().or(self.last_owner);
        self.migration = Migration::default();
        self.resources.clear();
        self.stopped_parts.clear();
        step.folded.released.push(step.service.clone());
    }

    /// Completes the current request of the service, if any. Without a text, its first failure explains the result.
    pub(crate) fn end_order(
        &mut self,
        folded: &mut FoldEffects,
        code: ResultCode,
        owner: Option<NodeName>,
        text: String,
    ) {
        let Some(order) = self.order.take() else { return };
        let text = order.failure.filter(|_| text.is_empty()).map_or(text, |failure| failure.with_node().text());
        folded.ended.push((order.request.id, Outcome { code, owner, text }));
    }
}

impl ServiceRecord {
    /// The administrators' intent for the service when the cluster was formed.
    pub(crate) fn with_intent(intent: Intent) -> Self {
        let mut record = Self { frozen: intent.frozen, enabled_by_hand: intent.enabled, ..Self::default() };
        if intent.disabled {
            record.state = ServiceState::Disabled;
            record.reason = Reason::KeptDisabled;
        }
        record
    }

    /// The node owns a service that runs there completely.
    pub(crate) fn take_over(&mut self, at: Time, conf: &Conf, node: NodeId) {
        self.owner = Some(node);
        self.enter(ServiceState::Started, at, Reason::TakenOver { node: node_name(conf, node) });
    }

    pub(crate) fn start(&mut self, step: &mut Step<'_>, on: NodeId, reason: Reason) {
        if self.is_crowded_out() && self.round.tried.contains(&on) {
            self.round.tried.clear();
        }
        let recovering = self.state == ServiceState::Recovering;
        self.restarts.count = if recovering { self.restarts.count + 1 } else { 0 };
        if self.round.check_failed && self.last_owner == Some(on) {
            self.restarts.times.push(step.at);
        } else if self.round.check_failed {
            if let Some(service) = step.conf.service(step.service).filter(|it| has_exceeded(it, self, step.at)) {
                let text = sentence!(
                    "Restart threshold for {service} exceeded; attempting to relocate",
                    service = service.name
                );
                step.fact(FactSeverity::Warning, FactKind::ServiceRecovering, text, None);
            }
            self.restarts.times.clear();
            // The recovery policy moves the service: if no other node can start it, it is stopped and does not return
            // (rhel6.md#recovery).
            self.round.tried.extend(self.last_owner);
        }
        if !self.round.check_failed || self.last_owner != Some(on) {
            self.restarts.immediate = 0;
        }
        if matches!(&self.order, Some(order) if matches!(order.request.command, Command::Enable { .. })) {
            self.enabled_by_hand = true;
            step.folded.intents_changed += 1;
        }
        // A new request outdates the decisions about a service without an owner, so this one was made for it.
        if let Some(order) = self.order.as_mut().filter(|order| !order.wants_down()) {
            order.begun = true;
        }
        self.note_next_holder(step, on);
        self.owner = Some(on);
        self.copies.nodes.remove(&on);
        self.forget_home_on(on);
        self.resources.clear();
        self.stopped_parts.clear();
        if !recovering || self.order.is_some() {
            self.moves.newcomers.clear();
        }
        self.enter(ServiceState::Starting, step.at, reason.clone());
        let service = step.service;
        let text = sentence!("Starting service {service} on {node}", service, node = step.name_of(on));
        step.fact(FactSeverity::Info, FactKind::ServiceStarting, text, Some(reason));
    }

    pub(crate) fn stop(&mut self, step: &mut Step<'_>, after: AfterStop, reason: Reason) {
        self.remember_home(&reason);
        if let AfterStop::Relocate { to: Some(to) } = after {
            self.remember_target_move(step, to, &reason);
        }
        if !matches!(after, AfterStop::Relocate { .. } | AfterStop::Recover) {
            self.copies.next = None;
        }
        self.stop.after = after;
        let has_failed = self.state == ServiceState::Failed || self.is_stuck();
        self.stop.attempt = if has_failed { StopAttempt::Repeated } else { StopAttempt::First };
        if let Some(order) = &mut self.order {
            order.begun = true;
        }
        self.enter(ServiceState::Stopping, step.at, reason.clone());
        if after == AfterStop::Disabled {
            step.folded.intents_changed += 1;
        }
        let owner = self.owner.map(|owner| step.name_of(owner)).unwrap_or_default();
        let service = step.service;
        let text = sentence!("Stopping service {service} on {node}", service, node = owner);
        step.fact(FactSeverity::Info, FactKind::ServiceStopping, text, Some(reason));
    }

    /// Records the home node when the service moves for standby, or clears it on return.
    pub(crate) fn remember_home(&mut self, reason: &Reason) {
        match reason {
            // Keep the original node: the service may be moved again from its new node.
            Reason::Standby { .. } => self.moves.home = self.moves.home.or(self.owner),
            Reason::HomeAgain { .. } => self.moves.home = None,
            // It must not lead its partners back afterwards.
            Reason::Together { .. } => {
                self.moves.home = None;
                self.moves.newcomers.clear();
            }
            _ => {}
        }
    }

    /// Records a connectivity-driven move; the number of such moves is limited.
    pub(crate) fn remember_target_move(&mut self, step: &Step<'_>, to: NodeId, reason: &Reason) {
        if matches!(reason, Reason::BetterNode { targets: Some(_), .. }) {
            let at = step.at;
            let window_ms = step.conf.connectivity.window_ms;
            self.moves.for_targets.retain(|made| made.at.plus_ms(window_ms) > at);
            self.moves.for_targets.push(TargetMove { at, to, failed: false });
        }
    }

    /// The service has no owner and should not start: stopped or disabled.
    pub(crate) fn settle(&mut self, step: &mut Step<'_>, state: ServiceState, reason: Reason) {
        self.enter(state, step.at, reason.clone());
        let dependency_missing = matches!(reason, Reason::DependencyMissing { .. });
        let crowded_out = matches!(reason, Reason::ExclusiveConflict { .. });
        let lacks_data = matches!(reason, Reason::Database { .. });
        let is_excluded = matches!(reason, Reason::Excluded { .. });
        // The service may have been disabled, and now starts as soon as it can.
        step.folded.intents_changed += u64::from(lacks_data || is_excluded);
        self.pause.parked = !dependency_missing && !crowded_out && !lacks_data && !is_excluded;
        if !crowded_out {
            self.round.tried.clear();
        }
        // After a pause, the recovery policy continues where it was.
        self.round.check_failed &= self.is_paused_after_start() && self.keeps_failing();
        self.round.prefer = None;
        self.round.avoid = None;
        let disabled = state == ServiceState::Disabled;
        if disabled {
            self.enabled_by_hand = false;
            step.folded.intents_changed += 1;
        }
        let failed = matches!(reason, Reason::NoNodeLeft { .. } | Reason::NoNodeAllowed | Reason::Database { .. })
            || dependency_missing
            || crowded_out
            || is_excluded
            || reason.is_split_brain();
        let kind = if disabled { FactKind::ServiceDisabled } else { FactKind::ServiceStopped };
        let severity = if failed { FactSeverity::Error } else { FactSeverity::Info };
        let service = step.service;
        let text = sentence!(
            "Service {service} is {state}: {reason}",
            service,
            state = state.name(),
            reason = reason.sentence()
        );
        if let Reason::RestartsUsedUp { .. } = &reason {
            let text = sentence!("Restart threshold for {service} exceeded; disabling", service);
            step.fact(FactSeverity::Warning, FactKind::ServiceRecovering, text, None);
        }
        step.fact(severity, kind, text, Some(reason.clone()));
        self.plan_retry(step);
        let why = match &reason {
            Reason::ExclusiveConflict { rival: Some(_) } | Reason::Database { .. } | Reason::Excluded { .. } => {
                reason.text()
            }
            _ => String::new(),
        };
        let code = match reason {
            _ if self.is_ordered_down() => return self.judge_order(step, why),
            Reason::DependencyMissing { .. } => ResultCode::Dependency,
            Reason::ExclusiveConflict { .. } => ResultCode::Exclusive,
            _ => ResultCode::Failure,
        };
        self.end_order(step.folded, code, None, why);
    }

    /// The owner is off. Only the frozen flag remains (rhel6.md#states).
    pub(crate) fn lose_owner(&mut self, step: &mut Step<'_>, is_known: impl Fn(NodeId) -> bool, reason: Reason) {
        let state = self.state;
        let after = self.stop.after;
        if self.hand_over(is_known) {
            // The virtual machine may have reached the other node before this one failed.
            let next = match state {
                ServiceState::Migrating => ServiceState::Migrating,
                _ => ServiceState::Stopping,
            };
            self.stop.after = if state == ServiceState::Stopping { after } else { AfterStop::Recover };
            self.enter(next, step.at, reason);
            return;
        }
        self.stop.after = match self.order.as_ref().map(|order| &order.request.command) {
            // The node was off before the service stopped, but the requested state has been reached
            // (rhel6.md#admission).
            Some(Command::Disable { .. }) => AfterStop::Disabled,
            Some(Command::Stop { .. }) => AfterStop::Stopped,
            _ if self.state == ServiceState::Stopping => self.stop.after,
            _ if self.is_stuck() => AfterStop::Disabled,
            _ => AfterStop::Recover,
        };
        let next = match self.stop.after {
            _ if self.frozen => ServiceState::Stopped,
            AfterStop::Disabled => ServiceState::Disabled,
            AfterStop::Stopped | AfterStop::Wait => ServiceState::Stopped,
            _ => ServiceState::Recovering,
        };
        self.release(step);
        self.round = PlacementRound::default();
        self.pause.parked = next == ServiceState::Stopped && self.stop.after == AfterStop::Stopped && !self.frozen;
        if next == ServiceState::Disabled {
            self.enabled_by_hand = false;
            // Saved on the members' disks, so that autostart does not start the service after a restart of the whole
            // cluster.
            step.folded.intents_changed += 1;
        }
        self.enter(next, step.at, reason.clone());
        let service = step.service;
        let was = self.last_owner.map(|owner| step.name_of(owner)).unwrap_or_default();
        let unstopped = self.take_unstopped();
        let text = match &unstopped {
            Some(failure) => {
                sentence!(
                    "Service {service} is {state}; it failed to stop on {node}, where it last ran: {failure}",
                    service,
                    state = next.name(),
                    node = was,
                    failure
                )
            }
            None => sentence!("Service {service} is {state}, was on {node}", service, state = next.name(), node = was),
        };
        step.fact(FactSeverity::Warning, FactKind::ServiceRecovering, text, Some(reason));
        step.folded.detail(FactDetail::OwnerLost { node: was, state: next });
        let text = "the node failed while processing the request".to_owned();
        match unstopped {
            _ if !self.is_ordered_down() => self.end_order(step.folded, ResultCode::NodeDead, None, text),
            Some(failure) => self.end_order(step.folded, ResultCode::Warning, None, failure.text()),
            None => self.judge_order(step, text),
        }
    }

    pub(crate) fn started(&mut self, step: &mut Step<'_>, on: NodeId) {
        let reason = self.reason.clone();
        self.enter(ServiceState::Started, step.at, reason);
        self.complete_start(step, on);
    }

    /// A start succeeded: failed nodes are forgotten, and the request is judged.
    pub(crate) fn complete_start(&mut self, step: &mut Step<'_>, on: NodeId) {
        self.round = PlacementRound::default();
        self.failure = None;
        self.pause.retry = None;
        self.forget_home_on(on);
        let name = step.name_of(on);
        let service = step.service;
        let text = sentence!("Service {service} is now running on {node}", service, node = name);
        step.fact(FactSeverity::Info, FactKind::ServiceStarted, text, Some(self.reason.clone()));
        step.folded.detail(FactDetail::Running { node: name });
        if !self.is_ordered_down() {
            self.judge_order(step, String::new());
        }
    }

    /// A check of the started service has failed.
    pub(crate) fn count_immediate_failure(&mut self, step: &Step<'_>) {
        let is_immediate = self.last_transition.is_some_and(|started| step.at.since_ms(started) < IMMEDIATE_MS);
        self.restarts.immediate = if is_immediate { self.restarts.immediate.saturating_add(1) } else { 0 };
    }

    /// A start or check failed: the owner stops the service, then it is recovered (rhel6.md#start-failures,
    /// #recovery).
    pub(crate) fn fail(&mut self, step: &mut Step<'_>, on: NodeId, failure: &Failure) {
        let node = step.name_of(on);
        let resource = failure.resource.clone();
        let reason = if self.round.check_failed {
            Reason::CheckFailed { node, resource }
        } else {
            Reason::StartFailed { node, resource }
        };
        if let Some(made) = self.moves.for_targets.last_mut().filter(|made| made.to == on && !self.round.check_failed) {
            made.failed = true;
        }
        if let Some(order) = self.order.as_mut().filter(|order| !order.wants_down()) {
            order.failure.get_or_insert_with(|| failure.clone());
        }
        if self.state == ServiceState::Started {
            self.count_early_failure(step, on, failure);
        }
        self.failure = Some(failure.clone());
        self.stop.after = AfterStop::Recover;
        self.enter(ServiceState::Recoverable, step.at, reason.clone());
        let text = sentence!("{service}: {failure}", service = step.service, failure = failure.sentence());
        step.fact(FactSeverity::Error, FactKind::ResourceFailed, text, Some(reason));
        if let Some(cause) = failure.cause() {
            step.folded.detail(FactDetail::Failure { cause: cause.to_owned() });
        }
    }

    pub(crate) fn stopped(&mut self, step: &mut Step<'_>, is_known: impl Fn(NodeId) -> bool) {
        let reason = self.reason.clone();
        if self.hand_over(is_known) {
            // The other node of its migration stops it, too.
            let state = self.state;
            self.enter(state, step.at, reason);
            return;
        }
        let owner = self.owner;
        self.release(step);
        let (next, parked) = match self.stop.after {
            AfterStop::Stopped | AfterStop::Removed => (ServiceState::Stopped, true),
            AfterStop::Wait => (ServiceState::Stopped, false),
            AfterStop::Disabled => (ServiceState::Disabled, true),
            AfterStop::Recover | AfterStop::Relocate { .. } | AfterStop::Restart { .. } => {
                (ServiceState::Recovering, false)
            }
        };
        match self.stop.after {
            AfterStop::Relocate { to } => {
                self.round.prefer = to;
                self.round.avoid = owner;
            }
            AfterStop::Restart { on } => self.round.prefer = Some(on),
            AfterStop::Disabled => self.enabled_by_hand = false,
            AfterStop::Stopped | AfterStop::Wait | AfterStop::Removed | AfterStop::Recover => {}
        }
        if next == ServiceState::Recovering {
            self.aim_at_goal(step);
        } else {
            self.round.tried.clear();
            self.round.check_failed = false;
        }
        self.pause.parked = parked;
        self.enter(next, step.at, reason.clone());
        let kind = match next {
            ServiceState::Disabled => FactKind::ServiceDisabled,
            ServiceState::Recovering => FactKind::ServiceRecovering,
            _ => FactKind::ServiceStopped,
        };
        if self.stop.attempt == StopAttempt::FailedOnOneNode && next == ServiceState::Disabled {
            self.keep_unstopped(step);
        }
        let unstopped = self.take_unstopped();
        let (severity, text) = match &unstopped {
            Some(failure) => (
                FactSeverity::Warning,
                sentence!(
                    "Service {service} is disabled but failed to stop: {failure}",
                    service = step.service,
                    failure
                ),
            ),
            None => (
                if reason.is_split_brain() { FactSeverity::Error } else { FactSeverity::Info },
                sentence!("Service {service} is {state}", service = step.service, state = next.name()),
            ),
        };
        step.fact(severity, kind, text, Some(reason));
        let down = matches!(next, ServiceState::Stopped | ServiceState::Disabled);
        let wanted_down = self.is_ordered_down();
        // A stop that only waits for a dependency, or frees a node, does not complete the request: it is carried out
        // next.
        let goes_on = self.is_being_enabled() || (wanted_down && self.stop.after == AfterStop::Wait);
        if down && !goes_on {
            let code = match (wanted_down, &unstopped) {
                (true, None) => return self.judge_order(step, String::new()),
                (true, Some(_)) => ResultCode::Warning,
                (false, _) => ResultCode::Failure,
            };
            self.end_order(step.folded, code, None, unstopped.map(|failure| failure.text()).unwrap_or_default());
        }
    }

    /// If the stop failed on one of the two nodes, the service stays assigned to that node.
    fn keep_unstopped(&mut self, step: &Step<'_>) {
        let node = self.failure.as_ref().and_then(|failure| step.conf.node(&failure.node));
        self.owner = node.map(|node| node.id);
    }

    /// An operator requested a start, and the service is stopped first because an earlier stop failed.
    fn is_being_enabled(&self) -> bool {
        self.stop.after == AfterStop::Disabled
            && matches!(&self.order, Some(order) if matches!(order.request.command, Command::Enable { .. }))
    }

    /// A leaving node has stopped a service that failed to stop before: unless the service is disabled, it is
    /// recovered on another node.
    pub(crate) fn stopped_by_leaver(&mut self, step: &mut Step<'_>, from: NodeId, is_known: impl Fn(NodeId) -> bool) {
        self.stop.after = if self.is_stuck() { AfterStop::Disabled } else { AfterStop::Recover };
        self.take_unstopped();
        self.enter(ServiceState::Stopping, step.at, Reason::OwnerLeft { node: step.name_of(from) });
        self.stopped(step, is_known);
    }

    /// A stop failed. Law 4: the service is failed and stays with its node. Only the disable request of a failed
    /// service ends in disabled anyway, with a warning (rhel6.md#requests); the service still stays with its node.
    pub(crate) fn stop_failed(
        &mut self,
        step: &mut Step<'_>,
        on: NodeId,
        is_known: impl Fn(NodeId) -> bool,
        failure: &Failure,
    ) {
        let again = self.stop.attempt != StopAttempt::First && self.stop.after == AfterStop::Disabled;
        self.failure = Some(failure.clone());
        let reason = self.reason.clone();
        if again && self.hand_over(is_known) {
            self.stop.attempt = StopAttempt::FailedOnOneNode;
            self.enter(ServiceState::Stopping, step.at, reason);
            return;
        }
        self.take_unstopped();
        if again {
            self.enabled_by_hand = false;
            self.enter(ServiceState::Disabled, step.at, reason.clone());
            let text = sentence!(
                "Service {service} is disabled but failed to stop: {failure}",
                service = step.service,
                failure = failure.sentence()
            );
            step.fact(FactSeverity::Warning, FactKind::ServiceDisabled, text, Some(reason));
            let code = if self.is_being_enabled() { ResultCode::Failure } else { ResultCode::Warning };
            self.end_order(step.folded, code, None, failure.text());
            return;
        }
        let reason = Reason::StopFailed { node: step.name_of(on), resource: failure.resource.clone() };
        self.enter(ServiceState::Failed, step.at, reason.clone());
        let text =
            sentence!("Service {service} is failed: {failure}", service = step.service, failure = failure.sentence());
        step.fact(FactSeverity::Error, FactKind::ServiceFailed, text, Some(reason));
        self.end_order(step.folded, ResultCode::Aborted, None, failure.text());
    }

    /// The owner has lost quorum and stopped the service.
    pub(crate) fn stopped_inquorate(&mut self, step: &mut Step<'_>, is_known: impl Fn(NodeId) -> bool) {
        if self.hand_over(is_known) {
            self.stop.after = AfterStop::Wait;
            self.enter(ServiceState::Stopping, step.at, Reason::NotQuorate);
            return;
        }
        self.release(step);
        self.enter(ServiceState::Stopped, step.at, Reason::NotQuorate);
        self.pause.parked = false;
        // The service is placed without regard to earlier requests or recoveries.
        self.round = PlacementRound::default();
        self.end_order(step.folded, ResultCode::NeedsQuorum, None, "the cluster lost quorum".into());
    }
}
