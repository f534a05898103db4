//! Decides what should happen next, and why. Runs after every event, on the coordinator only.
//!
//! It never changes the state. Its decisions are sent as messages, and every member checks them against the law.

pub(crate) mod agenda;
mod connectivity;
mod copies;
mod databases;
pub(crate) mod eviction;
pub(crate) mod fencing;
mod moves;
pub(crate) mod next;
pub(crate) mod node_choice;
pub(crate) mod obstacles;
pub(crate) mod plan;
mod planner;
pub(crate) mod precedence;
mod preparation;
pub(crate) mod rebalance;
mod replicas;
mod retry;
mod rules;
pub(crate) mod services;
mod standby;
mod without_fencing;

use model::conf::types::Conf;
use model::status::Reason;

use crate::message::Decision;
use crate::policy::agenda::ServiceQueue;
use crate::policy::fencing::plan_fencing;
use crate::policy::plan::{LocalInputs, PendingDecision, Plan};
use crate::policy::planner::plan_services;
use crate::state::replicated::ReplicatedState;

/// All decisions that are due now, for the cluster and the services in the queue.
pub(crate) fn make_plan(
    state: &ReplicatedState,
    conf: &Conf,
    local: &LocalInputs<'_>,
    agenda: &mut ServiceQueue,
) -> Plan {
    let mut plan = Plan::default();
    if !state.is_alone {
        plan_fencing(state, conf, local, &mut plan);
    }
    plan_switch(state, local, &mut plan);
    plan_services(state, conf, local, agenda, &mut plan);
    plan
}

fn plan_switch(state: &ReplicatedState, local: &LocalInputs<'_>, plan: &mut Plan) {
    let Some(offer) = &state.offer else { return };
    let stored_by_all = state.members.keys().all(|node| offer.stored_by.contains(node));
    if stored_by_all && !local.pending_decisions.contains(&PendingDecision::Switch(offer.conf.version)) {
        let decision = Decision::Switch { version: offer.conf.version, digest: offer.conf.digest.clone() };
        plan.decisions.push((decision, Reason::ConfChanged { version: offer.conf.version }));
    }
}
