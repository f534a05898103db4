//! When a lost node is fenced, by which member and with which method.

use model::conf::types::{Conf, FenceMethod, Node};
use model::ids::{NodeId, Time};
use model::status::{FenceConfirmationKind, Reason};

use crate::event::LeftReason;
use crate::message::Decision;
use crate::policy::plan::{LocalInputs, LossDetection, PendingDecision, Plan};
use crate::state::fencing::losses::LostNode;
use crate::state::record::ServiceRecord;
use crate::state::replicated::{ReplicatedState, node_name};

/// If rgmanager on a node fails while corosync still runs, the node has this long to restart it and to take over its
/// services (architecture.md#fencing).
pub const GRACE_MS: u64 = 10_000;

/// The grace period after an announced restart: a package may be installed meanwhile, and nothing has failed.
pub const RESTART_GRACE_MS: u64 = 30_000;

/// How long the half with fewer services waits before it fences the other half (architecture.md#fencing): longer than
/// the difference between the two sides in detecting the failure, plus the time a fence agent needs to reach its
/// device.
pub const HEAD_START_MS: u64 = 2_000;

/// How long a half without its service network waits before it fences the other half, in addition to the delay of its
/// own fence devices. By then the other half, which can serve its clients, has finished.
pub const NO_LINK_WAIT_MS: u64 = 15_000;

/// How long a report that a node is off counts: a node needs longer to boot and to become able to fence.
const FOUND_OFF_MS: u64 = 30_000;

pub(crate) fn plan_fencing(state: &ReplicatedState, conf: &Conf, local: &LocalInputs<'_>, plan: &mut Plan) {
    for (&id, lost) in &state.lost {
        let pending_decisions = [PendingDecision::Node(id), PendingDecision::Fence(id, lost.attempt + 1)];
        let under_way = lost.running.is_some() || state.is_fenced_by_hand(id);
        if under_way || pending_decisions.iter().any(|pending| local.pending_decisions.contains(pending)) {
            continue;
        }
        let node = conf.node_by_id(id);
        let methods = node.map_or(0, |node| node.methods.len());
        if let Some(how) = assumed(conf, lost, methods) {
            plan.decisions.push((Decision::Assume { node: id, how }, Reason::NodeLost { node: node_name(conf, id) }));
            continue;
        }
        let reason = Reason::NodeLost { node: node_name(conf, id) };
        match due(state, conf, local, id, lost, methods) {
            None => {}
            Some(at) if at > local.now => plan.wake(at),
            Some(_) if methods == 0 => plan.decisions.push((Decision::Unfenceable { victim: id }, reason)),
            Some(_) => {
                let attempt = next_attempt(state, id, lost, methods);
                plan.decisions.extend(attempt.map(|decision| (decision, reason)));
            }
        }
    }
}

/// `clean_start` and `skip_undefined` apply only to nodes that were missing when the cluster was formed
/// (rhel6.md#fence-methods).
fn assumed(conf: &Conf, lost: &LostNode, methods: usize) -> Option<FenceConfirmationKind> {
    let daemon = &conf.fence_daemon;
    let skip = lost.startup && !lost.victim && (daemon.clean_start || (daemon.skip_undefined && methods == 0));
    skip.then_some(FenceConfirmationKind::Assumed)
}

/// When the next attempt to fence a lost node is due; `None`: never automatically.
pub(crate) fn due(
    state: &ReplicatedState,
    conf: &Conf,
    local: &LocalInputs<'_>,
    id: NodeId,
    lost: &LostNode,
    methods: usize,
) -> Option<Time> {
    let due = due_by_itself(state, conf, local, id, lost, methods)?;
    match local.losses.get(&id).and_then(|seen| seen.quorum_back).filter(|_| !lost.victim) {
        // Nodes whose return has restored quorum have not reported yet that they are back (rhel6.md#fence-methods).
        // This delay applies only once: members that lose each other every few seconds must not delay the fencing
        // forever.
        Some(since) => state.join_delay_s(conf, id).map(|delay_s| due.max(since.plus_ms(in_ms(delay_s)))),
        None => Some(due),
    }
}

/// Like `due`, but ignores how long the cluster has been quorate.
fn due_by_itself(
    state: &ReplicatedState,
    conf: &Conf,
    local: &LocalInputs<'_>,
    id: NodeId,
    lost: &LostNode,
    methods: usize,
) -> Option<Time> {
    if lost.unfenceable {
        return (methods > 0).then_some(local.now);
    }
    if let (true, true, Some(last)) = (lost.unwitnessed, conf.fence_daemon.require_witness || lost.ordered, &lost.last)
    {
        return Some(last.at.plus_ms(in_ms(conf.fence_daemon.witness_timeout_s)));
    }
    if let Some(last) = &lost.last {
        let sweep = methods.max(1) * fencers(state, id).len().max(1);
        let pause = (lost.attempt as usize).is_multiple_of(sweep) && lost.conf_version == state.conf.version;
        let pause_ms = if pause { in_ms(conf.fence_daemon.override_time_s) } else { 0 };
        return Some(last.at.plus_ms(pause_ms));
    }
    if lost.victim {
        return Some(local.now);
    }
    if lost.startup {
        let delay_s = state.join_delay_s(conf, id)?;
        return Some(state.formed_at.plus_ms(in_ms(delay_s)));
    }
    let seen = local.losses.get(&id).copied().unwrap_or(LossDetection {
        at: local.now,
        reason: LeftReason::NodeDown,
        quorum_back: None,
    });
    let daemon_only = seen.reason != LeftReason::NodeDown && local.ring.contains(&id);
    let delay_ms = if daemon_only {
        if lost.restarting { RESTART_GRACE_MS } else { GRACE_MS }
    } else {
        // Both halves wait for `post_fail_delay`, so it is no part of the head start.
        in_ms(conf.fence_daemon.post_fail_delay_s).saturating_add(head_start_ms(state, conf, local))
    };
    Some(seen.at.plus_ms(delay_ms))
}

/// Members that can fence `victim`, the coordinator first.
fn fencers(state: &ReplicatedState, victim: NodeId) -> Vec<NodeId> {
    state.members_with_state().filter(|&node| node != victim).collect()
}

/// All methods in document order by one member, then by the next one (architecture.md#fencing).
fn next_attempt(state: &ReplicatedState, victim: NodeId, lost: &LostNode, methods: usize) -> Option<Decision> {
    let fencers = fencers(state, victim);
    let made = lost.attempt as usize;
    let by = *fencers.get((made / methods) % fencers.len().max(1))?;
    let method = u32::try_from(made % methods).ok()?;
    Some(Decision::Fence { victim, by, method, attempt: lost.attempt + 1 })
}

/// Two equal halves must not fence each other at once: the half with fewer services waits, or with equal numbers the
/// one without the lowest node ID. An administrator's own `delay` on a fence device disables this. A half that
/// clients cannot reach waits longer. No half waits for one that is off.
fn head_start_ms(state: &ReplicatedState, conf: &Conf, local: &LocalInputs<'_>) -> u64 {
    let gone: Vec<NodeId> = state.lost.iter().filter(|(_, lost)| !lost.startup).map(|(&id, _)| id).collect();
    let here: Vec<NodeId> = state.members.keys().copied().collect();
    let votes =
        |nodes: &[NodeId]| -> u32 { nodes.iter().filter_map(|&id| conf.node_by_id(id)).map(|node| node.votes).sum() };
    // Both halves must count alike, so a service that this half has stopped since the split still counts.
    let split_at = gone.iter().filter_map(|id| local.losses.get(id)).map(|loss| loss.at).min();
    let has_changed =
        |record: &ServiceRecord| record.last_transition.zip(split_at).is_some_and(|(at, split)| at > split);
    let services = |nodes: &[NodeId]| {
        let records = state.services.values();
        let owners = records.filter_map(|it| state.owner_before_loss(it).or(it.last_owner.filter(|_| has_changed(it))));
        owners.filter(|owner| nodes.contains(owner)).count()
    };
    let is_off = |id: &NodeId| local.found_off.get(id).is_some_and(|at| local.now < at.plus_ms(FOUND_OFF_MS));
    if votes(&gone) != votes(&here) || gone.iter().all(is_off) {
        return 0;
    }
    let blind_ms = if local.service_link_works {
        0
    } else {
        let delays = here.iter().filter_map(|&id| conf.node_by_id(id)).map(longest_delay_ms);
        delays.max().unwrap_or(0).saturating_add(NO_LINK_WAIT_MS)
    };
    if conf.nodes.iter().any(|node| longest_delay_ms(node) > 0) {
        return blind_ms;
    }
    let waits = match services(&here).cmp(&services(&gone)) {
        std::cmp::Ordering::Less => true,
        std::cmp::Ordering::Greater => false,
        std::cmp::Ordering::Equal => here.iter().min() > gone.iter().min(),
    };
    // Both halves may be without their service network.
    blind_ms.saturating_add(if waits { HEAD_START_MS } else { 0 })
}

/// cluster.conf accepts any number of seconds. An overflow would turn a very long wait into a short one.
fn in_ms(seconds: u64) -> u64 {
    seconds.saturating_mul(1000)
}

/// The longest `delay` in the fence methods of the node.
fn longest_delay_ms(node: &Node) -> u64 {
    node.methods.iter().map(delay_ms).max().unwrap_or(0)
}

/// How long the agents of a method wait before they act.
pub(crate) fn delay_ms(method: &FenceMethod) -> u64 {
    let arguments = method.devices.iter().flat_map(|device| &device.arguments);
    // A value that is not a number also counts as a delay.
    let delays = arguments.filter(|(name, _)| name == "delay").map(|(_, value)| value.parse().unwrap_or(1));
    in_ms(delays.fold(0, u64::saturating_add))
}
