//! Checks that "Success" is true: the goal of the request holds on the member that announces it.
//!
//! As in RHEL 6, a service may start on another node than the requested one, but only if that node could not run it.

use engine::{
    Action, Decision, Engine, Event, Message, PreparationStep, ReplicatedState, ReportOutcome, ServiceRecord,
};
use model::ids::{NodeId, RequestId, ServiceName, Time};
use model::placement::why::NodeEligibility;
use model::rhel6_text::{ResultCode, ServiceState};
use model::status::{Command, FactKind, Subject};

use crate::checks::excuses::Excuse;
use crate::sim::{Sim, TrackedRequest};
use crate::world::operator;

/// A node that only reloads its daemon is no reason for a fallback within this time.
const RELOAD_MS: u64 = 10_000;

/// A switchover is refused only after its replica has had this time to catch up.
const CATCH_UP_MS: u64 = 40_000;

/// The request whose stopped parts have all started, according to this event.
pub(crate) fn convalesced(event: &Event) -> Option<RequestId> {
    let Event::Delivered { message, .. } = event else { return None };
    let Message::Report(report) = &**message else { return None };
    match &report.outcome {
        ReportOutcome::Convalesced { request, stopped } if stopped.is_empty() => Some(request.clone()),
        _ => None,
    }
}

fn has_failed_on_next_node(engine: &Engine, command: &Command) -> bool {
    let record = engine.replicated().and_then(|state| state.services.get(command.service()?));
    record.and_then(|it| it.copies.next).is_some_and(|it| it.step == PreparationStep::Failed)
}

impl Sim {
    /// Notes the starts that a coordinator decides while their service has a request.
    pub(crate) fn note_attempts(&mut self, id: NodeId, actions: &[Action]) {
        let now = self.time_on(id);
        let Some(engine) = self.nodes.get(&id).and_then(|node| Some(&node.daemon.as_ref()?.engine)) else { return };
        let decisions = actions.iter().filter_map(|action| match action {
            Action::Multicast(message) if let Message::Decide(decide) = &**message => Some(&decide.decision),
            _ => None,
        });
        for (index, decision) in decisions.enumerate() {
            let (Decision::Start { service, .. } | Decision::Decline { service, .. }) = decision else { continue };
            let order = engine.replicated().and_then(|state| state.services.get(service)?.order.as_ref());
            let Some((order, asked)) = order.and_then(|it| Some((it, self.asked.get_mut(&it.request.id)?))) else {
                continue;
            };
            asked.was_attempted = true;
            asked.may_fall_back |=
                matches!(decision, Decision::Decline { .. }) && now >= order.since.plus_ms(CATCH_UP_MS);
            let node = wanted_node(engine, asked, order.owner_before);
            asked.may_fall_back |= node.and_then(|node| could_run(engine, now, service, node, index > 0)) != Some(true);
        }
    }

    /// `owners`: the result of `owners_at_requests` before the event.
    pub(crate) fn check_outcomes(
        &mut self,
        id: NodeId,
        actions: &[Action],
        owners: &[(RequestId, NodeId)],
        convalesced: Option<&RequestId>,
    ) {
        for action in actions {
            let Action::Finish { id: request, outcome } = action else { continue };
            let Some(asked) = self.asked.get(request) else { continue };
            let Some(engine) = self.daemon(id).map(|daemon| &daemon.engine) else { return };
            let before = owners.iter().find(|(known, _)| known == request).map(|(_, owner)| *owner);
            let is_true = match (outcome.code, &asked.command) {
                (ResultCode::Success, Command::Convalesce { .. }) => Some(convalesced == Some(request)),
                (ResultCode::Success, command) if command.service().is_some() => {
                    let falls_back = || self.excuse(Excuse::Fallback, asked.may_fall_back);
                    service_goal(engine, asked, before, falls_back)
                }
                (ResultCode::Success, command) => cluster_goal(engine, command, actions),
                (ResultCode::OriginalOwner, Command::Migrate { .. }) => None,
                (ResultCode::OriginalOwner, command) if has_failed_on_next_node(engine, command) => Some(true),
                (ResultCode::OriginalOwner, _) => Some(asked.was_attempted && asked.may_fall_back),
                _ => None,
            };
            if is_true == Some(false) {
                let (command, result) = (operator::describe(&asked.command), outcome.code.text());
                let place = outcome.owner.as_ref().map(|owner| format!(" on {owner}")).unwrap_or_default();
                self.violate(|| format!("\"{command}\" was not carried out, but ends with \"{result}\"{place}"));
            }
        }
    }

    /// The nodes that the requests in progress found their services on.
    pub(crate) fn owners_at_requests(&self, id: NodeId) -> Vec<(RequestId, NodeId)> {
        let state = self.daemon(id).and_then(|daemon| daemon.engine.replicated()).filter(|_| !self.asked.is_empty());
        let orders = state.into_iter().flat_map(|state| state.services.values()).filter_map(|it| it.order.as_ref());
        orders.filter_map(|order| Some((order.request.id.clone(), order.owner_before?))).collect()
    }
}

fn wanted_node(engine: &Engine, asked: &TrackedRequest, before: Option<NodeId>) -> Option<NodeId> {
    let conf = engine.conf()?;
    match &asked.command {
        Command::Enable { on: Some(node), .. }
        | Command::Relocate { to: Some(node), .. }
        | Command::Migrate { to: node, .. } => Some(conf.node(node)?.id),
        Command::Enable { by_domain: false, .. } => {
            (!conf.service_by_instance(asked.instance.as_ref()?)?.promotes()).then_some(asked.node)
        }
        Command::Restart { .. } => before,
        _ => None,
    }
}

/// `follows_others`: earlier decisions of the same plan are not in the state yet, and may take the room.
fn could_run(engine: &Engine, now: Time, name: &ServiceName, node: NodeId, follows_others: bool) -> Option<bool> {
    let (state, conf) = (engine.replicated()?, engine.conf()?);
    let (record, member) = (state.services.get(name)?, state.members.get(&node)?);
    let waited_ms = now.since_ms(record.last_transition?.max(record.order.as_ref()?.since));
    if member.leaving || member.goodbye || state.standby.contains(&node) || record.round.tried.contains(&node) {
        return Some(false);
    }
    if member.restarting || !member.clean {
        return Some(waited_ms < RELOAD_MS);
    }
    let competes = conf.has_rules(name) || !conf.exclusive_services().is_empty() || conf.rivals.contains_key(name);
    let is_unplaced = |other| state.services.get(other).is_some_and(|it: &ServiceRecord| it.owner.is_none());
    let may_be_taken = (competes && follows_others) || conf.apart_from(name, true).any(is_unplaced);
    // Another copy may have commits that nobody has acknowledged.
    let has_crashed = |database: &engine::Replication| database.vacancy.as_ref().is_some_and(|it| it.has_crashed);
    let may_be_behind = record.database.as_deref().is_some_and(|it| has_crashed(it) || waited_ms >= RELOAD_MS);
    let shown = engine.explain(now, name)?.nodes.into_iter().find(|it| it.node.0 == format!("n{node}"))?;
    Some(shown.verdict != NodeEligibility::MayNot && !may_be_taken && !may_be_behind)
}

/// `None`: the service was removed, or its name has passed to another one.
fn service_goal(
    engine: &Engine,
    asked: &TrackedRequest,
    before: Option<NodeId>,
    falls_back: impl Fn() -> bool,
) -> Option<bool> {
    let conf = engine.conf()?;
    let service = conf.service_by_instance(asked.instance.as_ref()?)?;
    if conf.service(asked.command.service()?).is_some_and(|named| named.name != service.name) {
        return None;
    }
    let record = engine.replicated()?.services.get(&service.name)?;
    let has_copy = |test: fn(&engine::CopyState) -> bool| service.copies && record.copies.nodes.values().any(test);
    let is_down = record.owner.is_none() && !has_copy(|_| true);
    let (is_disabled, runs) = (record.state == ServiceState::Disabled, record.state == ServiceState::Started);
    let is_there = wanted_node(engine, asked, before).is_none_or(|node| record.owner == Some(node));
    Some(match &asked.command {
        Command::Disable { .. } => is_disabled && is_down,
        // RHEL 6: for a disabled service, it succeeds without effect.
        Command::Stop { .. } => {
            is_down && (is_disabled || (record.state == ServiceState::Stopped && record.pause.parked))
        }
        Command::Freeze { .. } => record.frozen,
        Command::Unfreeze { .. } => !record.frozen,
        Command::AcceptLoss { .. } | Command::StartEmpty { .. } => {
            record.database.as_ref()?.roster.as_ref().is_some_and(|it| it.version.forced > 0)
        }
        Command::RebuildCopy { node, .. } | Command::DiscardData { node, .. } => {
            record.database.as_ref()?.erasures.contains_key(&conf.node(node)?.id)
        }
        _ if record.owner.is_none() => runs && has_copy(|copy| *copy == engine::CopyState::Running),
        Command::Migrate { .. } => runs && is_there,
        Command::Relocate { to: None, .. } => runs && record.owner != before,
        Command::Restart { .. } => runs && asked.was_attempted && (is_there || falls_back()),
        _ => runs && (is_there || falls_back()),
    })
}

fn cluster_goal(engine: &Engine, command: &Command, actions: &[Action]) -> Option<bool> {
    let (ReplicatedState { locked, standby, .. }, conf) = (engine.replicated()?, engine.conf()?);
    Some(match command {
        Command::Lock => *locked,
        Command::Unlock => !locked,
        Command::Standby { node } => standby.contains(&conf.node(node)?.id),
        Command::Unstandby { node } => !standby.contains(&conf.node(node)?.id),
        Command::Fence { node } | Command::AcknowledgeFence { node, .. } => actions.iter().any(|action| {
            let subject = Subject::Node(node.clone());
            matches!(action, Action::Publish(fact) if fact.kind == FactKind::Fenced && fact.subject == subject)
        }),
        _ => return None,
    })
}
