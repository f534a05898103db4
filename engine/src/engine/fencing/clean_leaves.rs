//! Before the coordinator fences a node that was missing when the cluster formed, it queries that node for a clean
//! leave (decisions.md#a-clean-leave-is-believed-only-from-the-node-itself).

use std::collections::BTreeMap;

use model::ids::{NodeId, Time};
use model::status::Reason;

use crate::engine::{Engine, EngineOutput};
use crate::event::Action;
use crate::message::Decision;
use crate::policy::plan::{PendingDecision, Plan};
use crate::types::Branch;

/// How long fencing waits for the answer. Shorter than the default of `post_join_delay`.
const ANSWER_WAIT_MS: u64 = 5_000;

#[derive(Debug, Clone, Default)]
pub(in crate::engine) struct LeaveQueries {
    last_number: u64,
    by_node: BTreeMap<NodeId, LeaveQuery>,
}

#[derive(Debug, Clone)]
struct LeaveQuery {
    number: u64,
    /// The history and the ring in which it was sent. The answer counts for no other: the node may have run services
    /// in between.
    sent_in: (Branch, u64),
    /// A repeated query keeps this time, so that changes of the membership cannot delay fencing forever.
    awaited_until: Time,
    /// `None`: no answer yet.
    has_left: Option<bool>,
}

impl LeaveQueries {
    pub(in crate::engine) fn take_answer(&mut self, node: NodeId, number: u64, has_left: bool) {
        if let Some(query) = self.by_node.get_mut(&node).filter(|query| query.number == number) {
            query.has_left = Some(has_left);
        }
    }
}

impl Engine {
    pub(in crate::engine) fn query_leaves(&mut self, now: Time, out: &mut EngineOutput) {
        let is_quorate = self.is_quorate();
        let queries = &mut self.leave_queries;
        let state = self.joined.as_ref().map(|joined| &joined.state);
        let Some(state) = state.filter(|state| state.coordinator() == Some(self.me)) else {
            return queries.by_node.clear();
        };
        queries.by_node.retain(|node, _| state.accepts_clean_leave(*node));
        let sent_in = (state.branch, self.ring.seq);
        for &node in state.lost.keys().filter(|node| is_quorate && state.accepts_clean_leave(**node)) {
            let earlier = queries.by_node.get(&node);
            if earlier.is_some_and(|query| query.sent_in == sent_in) {
                continue;
            }
            let awaited_until = earlier.map_or(now.plus_ms(ANSWER_WAIT_MS), |query| query.awaited_until);
            queries.last_number += 1;
            let number = queries.last_number;
            queries.by_node.insert(node, LeaveQuery { number, sent_in, awaited_until, has_left: None });
            out.actions.push(Action::QueryLeave { node, query: number });
        }
    }

    /// Replaces the fencing of nodes that have left cleanly, and postpones that of nodes whose answer is still due.
    pub(in crate::engine) fn plan_clean_leaves(&self, now: Time, plan: &mut Plan) {
        for (&node, query) in &self.leave_queries.by_node {
            let is_awaited = query.has_left.is_none() && now < query.awaited_until;
            if !is_awaited && query.has_left != Some(true) {
                continue;
            }
            plan.decisions.retain(|(decision, _)| !begins_fencing(decision, node));
            let pending = PendingDecision::Node(node);
            // `clean_start` needs no answer.
            let is_decided = self.pending_decisions.contains(&pending)
                || plan.decisions.iter().any(|(decision, _)| PendingDecision::of(decision) == pending);
            if is_awaited {
                plan.wake(query.awaited_until);
            } else if !is_decided {
                plan.decisions.push((Decision::LeftCleanly { node }, Reason::NodeLost { node: self.name_of(node) }));
            }
        }
    }
}

fn begins_fencing(decision: &Decision, node: NodeId) -> bool {
    matches!(decision, Decision::Fence { victim, .. } | Decision::Unfenceable { victim } if *victim == node)
}
