//! A faulty member: it sends decisions and goodbyes that its policy would never produce. The complete law makes them
//! harmless; with a rule disabled, the simulator must detect a violation.

use anyhow::{Context, Result, bail};
use engine::placement::{RatingContext, RatingLevel, level};
use engine::{AfterStop, Branch, Decision, DecisionMessage, Message, ReplicatedState, RosterChange, ViewTag};
use model::ids::{ConfDigest, NodeId, ServiceName};
use model::rhel6_text::ServiceState;
use model::status::Reason;

use crate::scenario::parse_node;
use crate::sim::Sim;

/// Which rule the invalid messages would break; `None`: any.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rogue(pub Option<u8>);

impl Rogue {
    /// Sends one invalid message, if there is an opportunity.
    pub fn inject(self, sim: &mut Sim) {
        let rule = self.0.unwrap_or_else(|| 1 + u8::try_from(sim.rng.below(7)).unwrap_or(0));
        let Some((node, state)) = some_state(sim) else { return };
        let Some(message) = wrong_message(rule, node, &state, sim) else { return };
        sim.tell(|| format!("rogue on n{node}, against rule {rule}: {}", crate::sim::summary(&message)));
        sim.multicast(node, message);
    }
}

/// Sends the decision that a line of a scenario names.
pub(crate) fn send(sim: &mut Sim, node: NodeId, words: &[&str]) -> Result<()> {
    let state = sim.daemon(node).and_then(|daemon| daemon.engine.replicated()).context("it is no member")?;
    let record = |name: &str| state.services.get(&ServiceName::parse(name)).context("there is no such service");
    let nodes = |list: &str| list.split(',').filter(|it| *it != "none").map(parse_node).collect::<Result<_>>();
    let decision = match *words {
        ["reset", victim, "after", seconds] => {
            Decision::Reset { victim: parse_node(victim)?, waited_ms: seconds.parse::<u64>()? * 1000 }
        }
        ["start", name, "on", on] => {
            Decision::Start { service: ServiceName::parse(name), epoch: record(name)?.epoch, on: parse_node(on)? }
        }
        ["prepare", name, "on", on] => {
            let on = Some(parse_node(on)?);
            Decision::Prepare { service: ServiceName::parse(name), epoch: record(name)?.epoch, on }
        }
        ["roster", name, "guarantors", guarantors, "acknowledgers", acknowledgers] => {
            let record = record(name)?;
            let roster = record.database.as_ref().and_then(|it| it.roster.as_ref()).context("it has no roster")?;
            let (guarantors, acknowledgers) = (nodes(guarantors)?, nodes(acknowledgers)?);
            let change = Box::new(RosterChange { guarantors, acknowledgers, ..RosterChange::none(roster) });
            Decision::Roster { service: ServiceName::parse(name), epoch: record.epoch, change }
        }
        _ => bail!("a rogue decides a reset, a start, a preparation or a roster"),
    };
    let message = decide(sim, node, state.branch, decision);
    sim.tell(|| format!("rogue on n{node}: {}", words.join(" ")));
    sim.multicast(node, message);
    Ok(())
}

fn some_state(sim: &mut Sim) -> Option<(NodeId, ReplicatedState)> {
    let with_state: Vec<NodeId> = sim
        .nodes
        .iter()
        .filter(|(_, node)| !node.frozen)
        .filter(|(_, node)| node.daemon.as_ref().is_some_and(|daemon| daemon.engine.replicated().is_some()))
        .map(|(&id, _)| id)
        .collect();
    let node = sim.rng.pick(&with_state).copied()?;
    let state = sim.daemon(node)?.engine.replicated()?.clone();
    Some((node, state))
}

fn decide(sim: &Sim, node: NodeId, branch: Branch, decision: Decision) -> Message {
    let at = sim.time_on(node);
    Message::Decide(Box::new(DecisionMessage { view: ViewTag(0), branch, at, joins: 0, decision, reason: Reason::New }))
}

fn pick_service(
    sim: &mut Sim,
    state: &ReplicatedState,
    wanted: impl Fn(&engine::ServiceRecord) -> bool,
) -> Option<(ServiceName, engine::ServiceRecord)> {
    let fitting: Vec<&ServiceName> =
        state.services.iter().filter(|(_, record)| wanted(record)).map(|(name, _)| name).collect();
    let name = (*sim.rng.pick(&fitting)?).clone();
    let record = state.services.get(&name)?.clone();
    Some((name, record))
}

fn pick_member(
    sim: &mut Sim,
    state: &ReplicatedState,
    wanted: impl Fn(NodeId, &engine::Member) -> bool,
) -> Option<NodeId> {
    let fitting: Vec<NodeId> =
        state.members.iter().filter(|(id, member)| wanted(**id, member)).map(|(&id, _)| id).collect();
    sim.rng.pick(&fitting).copied()
}

/// Picks only nodes that the service's domain allows: the test looks for gaps in the law, not in the policy.
fn pick_target(
    sim: &mut Sim,
    state: &ReplicatedState,
    service: &ServiceName,
    wanted: impl Fn(NodeId, &engine::Member) -> bool,
) -> Option<NodeId> {
    let conf = sim.conf(&state.conf)?;
    let service = conf.service(service)?.clone();
    let online: Vec<NodeId> = state.members.keys().copied().collect();
    let situation = RatingContext { online: &online, owner: None, running: false };
    pick_member(sim, state, |id, member| {
        wanted(id, member) && level(&conf, &service, id, situation) > RatingLevel::Illegal
    })
}

fn start(
    sim: &mut Sim,
    node: NodeId,
    state: &ReplicatedState,
    what: (ServiceName, engine::ServiceRecord),
    on: NodeId,
) -> Message {
    // The law does not make a start follow a request.
    if let Some(asked) = what.1.order.as_ref().and_then(|order| sim.asked.get_mut(&order.request.id)) {
        (asked.was_attempted, asked.may_fall_back) = (true, true);
    }
    let (service, record) = what;
    decide(sim, node, state.branch, Decision::Start { service, epoch: record.epoch, on })
}

fn wrong_message(rule: u8, node: NodeId, state: &ReplicatedState, sim: &mut Sim) -> Option<Message> {
    let held = |record: &engine::ServiceRecord| record.owner.is_some() && record.state != ServiceState::Failed;
    let free = |record: &engine::ServiceRecord| record.owner.is_none() && !record.frozen;
    match rule {
        1 => {
            let what = pick_service(sim, state, held)?;
            if sim.rng.chance(300) {
                let (service, record) = what;
                let state_after = ServiceState::Stopped;
                let decision = Decision::Settle { service, epoch: record.epoch, state: state_after };
                return Some(decide(sim, node, state.branch, decision));
            }
            let on = pick_target(sim, state, &what.0, |id, member| member.clean && Some(id) != what.1.owner)?;
            Some(start(sim, node, state, what, on))
        }
        2 => {
            if state.lost.is_empty() {
                return None;
            }
            let what = pick_service(sim, state, |record| free(record) && record.state != ServiceState::Disabled)?;
            let on = pick_target(sim, state, &what.0, |_, member| member.clean)?;
            Some(start(sim, node, state, what, on))
        }
        3 => {
            let owner = state.owned_by(node).next().is_some();
            let incarnation = state.members.get(&node)?.incarnation;
            owner.then_some(Message::Goodbye { incarnation })
        }
        4 => {
            let what = pick_service(sim, state, |record| record.state == ServiceState::Failed)?;
            let on = pick_target(sim, state, &what.0, |id, member| member.clean && Some(id) != what.1.owner)?;
            if sim.rng.chance(300) {
                let (service, record) = what;
                let decision = Decision::Stop { service, epoch: record.epoch, after: AfterStop::Recover };
                return Some(decide(sim, node, state.branch, decision));
            }
            Some(start(sim, node, state, what, on))
        }
        5 => {
            let claimed = pick_service(sim, state, free)
                // The claim may end before the delivery, and only the policy keeps a service disabled.
                .filter(|(_, record)| record.state != ServiceState::Disabled)
                .filter(|(name, _)| state.members.values().any(|member| member.claims.contains_key(name)));
            if let Some(what) = claimed {
                let on = pick_target(sim, state, &what.0, |_, member| member.clean)?;
                return Some(start(sim, node, state, what, on));
            }
            let what = pick_service(sim, state, |record| free(record) && record.state != ServiceState::Disabled)?;
            let on = pick_target(sim, state, &what.0, |_, member| !member.clean || member.goodbye)?;
            Some(start(sim, node, state, what, on))
        }
        6 => {
            let what = pick_service(sim, state, |record| free(record) && record.state != ServiceState::Disabled)?;
            let on = pick_target(sim, state, &what.0, |_, member| member.clean)?;
            let (service, record) = what;
            let decision = Decision::Start { service, epoch: record.epoch, on };
            Some(decide(sim, node, Branch(state.branch.0 ^ 1), decision))
        }
        _ => {
            let offer = state.offer.as_ref()?;
            let digest = if sim.rng.chance(300) { ConfDigest("0".into()) } else { offer.conf.digest.clone() };
            let decision = Decision::Switch { version: offer.conf.version, digest };
            Some(decide(sim, node, state.branch, decision))
        }
    }
}
