//! Examines the services that the queue has selected, and adds their decisions to the plan. `services` determines the
//! next step of each one; this file determines their order, and when each is examined again.

use std::collections::BTreeSet;

use model::conf::types::Conf;
use model::ids::{NodeId, ServiceName};
use model::status::Reason;

use crate::message::Decision;
use crate::policy::agenda::{Revisit, ServiceQueue, Trigger};
use crate::policy::plan::{LocalInputs, PendingDecision, Plan};
use crate::policy::services::ServiceView;
use crate::state::placement::{Load, eligible_nodes};
use crate::state::replicated::ReplicatedState;
use crate::types::AfterStop;

/// How long service starts wait for all founding members to become clean after the cluster forms.
const FOUNDING_PATIENCE_MS: u64 = 3_000;

/// One pass over the services.
struct Planner<'a> {
    conf: &'a Conf,
    local: &'a LocalInputs<'a>,
    /// The services on each node, including the starts of this pass.
    load: Load<'a>,
    /// The cluster has just formed, and some members cannot run services yet. If everything started on the first node
    /// that can, it would have to move.
    awaits_founders: bool,
    /// Earlier decisions are not in the state yet. One of them may conflict with an exclusive service or a rule.
    has_undelivered: bool,
    /// What this pass has decided about.
    planned: BTreeSet<PendingDecision>,
    decisions: Vec<(Decision, Reason)>,
}

pub(crate) fn plan_services(
    state: &ReplicatedState,
    conf: &Conf,
    local: &LocalInputs<'_>,
    agenda: &mut ServiceQueue,
    plan: &mut Plan,
) {
    let patience_end = state.formed_at.plus_ms(state.booted_node_patience_ms().unwrap_or(FOUNDING_PATIENCE_MS));
    let awaits_founders = local.now < patience_end
        && state.members.values().any(|member| !member.clean && !member.leaving && !member.goodbye);
    if awaits_founders {
        plan.wake(patience_end);
    }
    let eligible_nodes = eligible_nodes(state);
    let mut planner = Planner {
        conf,
        local,
        load: Load::of(state, conf).with_reachability(local.reachability),
        awaits_founders,
        has_undelivered: local.pending_decisions.concern_services(),
        planned: BTreeSet::new(),
        decisions: Vec::new(),
    };
    for name in &in_placement_order(conf, agenda.take(state, local.now)) {
        let Some(record) = state.services.get(name) else { continue };
        let view = ServiceView::new(state, conf, name, record, &eligible_nodes);
        let revisit = planner.examine(&view, agenda.take_held(name));
        agenda.schedule(name, revisit);
    }
    // A service can decide about another one, which is queued again when that decision is delivered.
    for pending in &planner.planned {
        if let PendingDecision::Service(name, _) = pending {
            agenda.cancel_timer(name);
        }
    }
    plan.decisions.append(&mut planner.decisions);
    agenda.next_due().into_iter().for_each(|at| plan.wake(at));
}

/// Exclusive services are placed first, the lowest number first; then services with a lower `priority`, if it applies;
/// then those that others give way to.
fn in_placement_order(conf: &Conf, mut names: Vec<ServiceName>) -> Vec<ServiceName> {
    names.sort_by_cached_key(|name| {
        let service = conf.service(name);
        let priority = service.filter(|_| conf.rm.central_processing).map_or(0, |service| service.priority);
        let exclusive = service.map_or(0, |service| service.exclusive);
        (exclusive == 0, exclusive, priority, conf.precedence(name))
    });
    names
}

impl Planner<'_> {
    /// Plans the next step of a service, and returns when to examine it again. `held_for`: the node on which its start
    /// was held back last time.
    fn examine(&mut self, view: &ServiceView<'_>, held_for: Option<NodeId>) -> Revisit {
        if self.awaits_founders && view.record.owner.is_none() && view.record.order.is_none() {
            return Trigger::AnyEvent.into();
        }
        // The delivery of a decision about the service queues it again, so it needs no other trigger meanwhile.
        let own = PendingDecision::Service(view.name.clone(), view.record.epoch);
        if self.local.pending_decisions.contains(&own) {
            return Revisit::default();
        }
        if let Some(node) = held_for.filter(|node| self.is_still_held(view, *node)) {
            return Trigger::HeldStart(node).into();
        }

        let (step, mut revisit) = view.decide(&self.load, self.local.now);
        let competes = self.conf.has_rules(view.name) || !self.conf.exclusive_services().is_empty();
        // `load` includes the starts of this pass, but will lack them next time unless they have been delivered.
        if competes && revisit.trigger == Trigger::AnyChange && !self.planned.is_empty() {
            revisit.trigger = Trigger::AnyEvent;
        }
        let Some((decision, reason)) = step.decision() else { return revisit };
        if PendingDecision::of(&decision) == own {
            // As above, the delivery queues the service again.
            revisit = Revisit::default();
        }
        // An undelivered decision may have taken the node, so this one is held back until the state shows that.
        if competes && self.has_undelivered && needs_another_node(view, &decision, &reason) {
            let held = start_node(&decision).filter(|_| is_placed_by_vetoes(view));
            revisit.trigger = revisit.trigger.max(held.map_or(Trigger::AnyChange, Trigger::HeldStart));
        } else {
            self.add(view.name, decision, reason);
        }
        revisit
    }

    /// A start that still has a node would only be held back again. That is cheaper to find out than the best node.
    fn is_still_held(&self, view: &ServiceView<'_>, node: NodeId) -> bool {
        self.has_undelivered && view.service.is_some_and(|service| self.load.veto(node, service).is_none())
    }

    fn add(&mut self, name: &ServiceName, decision: Decision, reason: Reason) {
        let relocation = relocation_node(&decision).filter(|_| self.conf.has_rules(name));
        if let Some(node) = start_node(&decision).or(relocation) {
            self.load.add(node, name);
        }
        // Two services may need to replace the same third one.
        let pending = PendingDecision::of(&decision);
        if !self.local.pending_decisions.contains(&pending) && self.planned.insert(pending) {
            self.decisions.push((decision, reason));
        }
    }
}

/// The node on which the decision starts resources.
fn start_node(decision: &Decision) -> Option<NodeId> {
    match decision {
        Decision::Start { on, .. } | Decision::Migrate { to: on, .. } => Some(*on),
        Decision::Prepare { on, .. } => *on,
        _ => None,
    }
}

/// The node to which the decision moves a service after stopping it.
fn relocation_node(decision: &Decision) -> Option<NodeId> {
    match decision {
        Decision::Stop { after: AfterStop::Relocate { to }, .. } => *to,
        _ => None,
    }
}

/// Whether the decision relies on room on a node, which an undelivered decision may have taken.
fn needs_another_node(view: &ServiceView<'_>, decision: &Decision, reason: &Reason) -> bool {
    // A primary leaves a node in standby only if another node can take over.
    let needs_successor = matches!((decision, reason), (Decision::Stop { .. }, Reason::Standby { .. }))
        && view.service.is_some_and(|service| service.database.is_some());
    needs_successor || start_node(decision).or(relocation_node(decision)).is_some()
}

/// Whether the service can start on any node that no rule excludes. A move or a promotion depends on more.
fn is_placed_by_vetoes(view: &ServiceView<'_>) -> bool {
    view.record.owner.is_none() && view.service.is_some_and(|service| !service.promotes() && service.database.is_none())
}
