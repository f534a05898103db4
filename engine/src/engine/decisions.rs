//! The coordinator's decisions: sent from here, and checked when they are delivered.

use model::conf::types::Conf;
use model::ids::{NodeId, Time};
use model::placement::rules::Veto;
use model::sentence;
use model::status::{FactKind, Subject};

use crate::engine::fencing::attempts::method_of;
use crate::engine::{Engine, EngineOutput, HELD_BACK_MS, JoinedState};
use crate::law::Proposal;
use crate::message::{Decision, DecisionMessage, Message};
use crate::policy::agenda::ServiceQueue;
use crate::policy::make_plan;
use crate::policy::plan::{LocalInputs, PendingDecision, PendingDecisions, Plan};
use crate::state::placement::Load;
use crate::state::replicated::{ReplicatedState, node_name};
use crate::types::Branch;

impl Engine {
    /// `None`: this node does not make decisions now.
    fn plan(&mut self, now: Time) -> Option<Plan> {
        let joined = self.joined.as_ref()?;
        if joined.state.coordinator() != Some(self.me) || !self.may_decide() {
            return None;
        }
        // Two histories in one quorate group would both make decisions.
        if self.awaits_histories(now) {
            return None;
        }
        let local = LocalInputs {
            now,
            losses: &self.losses,
            found_off: &self.found_off,
            pending_decisions: &self.pending_decisions,
            ring: &self.ring.members,
            service_link_works: self.serves_clients(),
            reachability: &self.connectivity.members,
        };
        let mut plan = make_plan(&joined.state, &joined.conf, &local, &mut self.agenda);
        plan.decisions.extend(self.resets());
        self.plan_clean_leaves(now, &mut plan);
        Some(plan)
    }

    pub(crate) fn decide(&mut self, now: Time, out: &mut EngineOutput) {
        for pending in self.pending_decisions.release(now) {
            self.look_again_at(&pending);
        }
        let plan = self.plan(now);
        self.plan_at = plan.as_ref().and_then(|plan| plan.wake_at);
        let Some(plan) = plan else {
            self.agenda = ServiceQueue::everything();
            return;
        };
        let branch = joined_branch(&self.joined);
        let joins = self.joined.as_ref().map_or(0, |joined| joined.state.joins);
        for (decision, reason) in plan.decisions {
            self.pending_decisions.send(PendingDecision::of(&decision));
            let decide = DecisionMessage { view: self.view_tag, branch, at: now, joins, decision, reason };
            out.multicast(Message::Decide(Box::new(decide)));
        }
    }

    /// This decision no longer blocks further decisions about its service.
    fn look_again_at(&mut self, pending: &PendingDecision) {
        if let (PendingDecision::Service(service, _), Some(joined)) = (pending, &self.joined) {
            self.agenda.note(&joined.conf, service);
        }
    }

    /// Drops in-flight decisions, which belong to the previous membership.
    pub(crate) fn forget_pending_decisions(&mut self) {
        self.pending_decisions = PendingDecisions::default();
        self.agenda = ServiceQueue::everything();
    }

    pub(crate) fn handle_decide(&mut self, now: Time, from: NodeId, decide: &DecisionMessage, out: &mut EngineOutput) {
        let pending = PendingDecision::of(&decide.decision);
        let against = self.joined.as_ref().and_then(|JoinedState { state, conf }| {
            let unlawful = || (self.law)(state, conf, Proposal::Decide(from, decide)).err().map(|why| why.to_string());
            outdated(state, conf, decide).or_else(unlawful)
        });
        if from == self.me {
            self.pending_decisions.mark_delivered(&pending);
            self.look_again_at(&pending);
        }
        if let Some(why) = against {
            if from == self.me {
                self.pending_decisions.hold_back(pending, now.plus_ms(HELD_BACK_MS));
            }
            let text = sentence!(
                "A decision made by {node} for the cluster was ignored: {why}",
                node = self.name_of(from),
                why
            );
            self.publish(now, out, Subject::Cluster, FactKind::DecisionIgnored, text);
            if decide.view == self.view_tag && decide.branch != joined_branch(&self.joined) {
                // A member with another history is in this membership: find out which history continues.
                if self.is_voter {
                    return self.doubt_branch(now, decide.branch, out);
                }
                self.send_hello(now, out);
            }
            return;
        }
        self.fold(out, |state, conf, folded| state.fold_decide(conf, decide, folded));
    }
}

fn joined_branch(joined: &Option<JoinedState>) -> Branch {
    joined.as_ref().map(|joined| joined.state.branch).unwrap_or_default()
}

/// A decision about a service contains the epoch for which it was made.
fn outdated(state: &ReplicatedState, conf: &Conf, decide: &DecisionMessage) -> Option<String> {
    match &decide.decision {
        Decision::Start { service, epoch, .. }
        | Decision::Stop { service, epoch, .. }
        | Decision::Migrate { service, epoch, .. }
        | Decision::Prepare { service, epoch, .. }
        | Decision::Decline { service, epoch, .. }
        | Decision::Stable { service, epoch }
        | Decision::Roster { service, epoch, .. }
        | Decision::TakeOver { service, epoch, .. }
        | Decision::Settle { service, epoch, .. } => match state.services.get(service) {
            None => Some(format!("{service} does not exist")),
            Some(record) if record.epoch != *epoch => Some(format!("{service} has changed since")),
            Some(_) => vetoed(state, conf, &decide.decision),
        },
        Decision::Fence { victim, by, method, attempt } => match state.lost.get(victim) {
            Some(lost) if lost.attempt + 1 == *attempt && lost.running.is_none() => {
                // An attempt that no member can make would never be reported as finished.
                let fencer = state.members.get(by).is_some_and(|member| member.has_state);
                let can = fencer && method_of(conf, *victim, *method).is_some();
                (!can).then(|| format!("node ID {by} or the fence method no longer exists"))
            }
            _ => Some(format!("node ID {victim} no longer needs to be fenced")),
        },
        Decision::Unfenceable { victim: node }
        | Decision::Reset { victim: node, .. }
        | Decision::LeftCleanly { node }
        | Decision::Assume { node, .. } => {
            (!state.lost.contains_key(node)).then(|| format!("node ID {node} is no longer lost"))
        }
        Decision::Switch { .. } => None,
    }
}

/// The rule that excludes the node of a decision at its delivery. Two successive coordinators may have chosen the same
/// node for two services, or the node or the configuration may have changed meanwhile.
pub(crate) fn vetoed(state: &ReplicatedState, conf: &Conf, decision: &Decision) -> Option<String> {
    let (Decision::Start { service, on, .. }
    | Decision::Migrate { service, to: on, .. }
    | Decision::Prepare { service, on: Some(on), .. }) = decision
    else {
        return None;
    };
    if matches!(decision, Decision::Start { .. })
        && let Some(other) = state.straggler(conf, service, *on)
    {
        return Some(format!("{other} is still on another node"));
    }
    let load = Load::of(state, conf);
    let veto = match conf.service(service) {
        Some(service) => load.vetoes(*on, service).next(),
        None => state.standby.contains(on).then_some(Veto::Standby),
    };
    Some(match veto? {
        Veto::Standby => format!("node ID {on} is in standby"),
        Veto::SameFiles(_) | Veto::Exclusive | Veto::ExclusiveThere => {
            format!("node ID {on} now runs services that cannot share a node with {service}")
        }
        veto => veto.sentence(&node_name(conf, *on)).text(),
    })
}
