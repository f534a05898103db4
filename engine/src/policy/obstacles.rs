//! Why a service that should start cannot start now.

use model::conf::types::{Conf, Service};
use model::ids::{NodeId, ServiceName};
use model::placement::is_allowed;
use model::placement::rules::Veto;
use model::sentence;
use model::sentence::Text;
use model::status::{DatabaseReason, Reason};

use crate::state::dependency;
use crate::state::placement::{Load, blocking_vetoes, eligible_nodes};
use crate::state::record::ServiceRecord;
use crate::state::replicated::{ReplicatedState, node_name};
use crate::state::rivals;

/// A reason names this many nodes; the explanation of the service has all.
const NODES_NAMED: usize = 3;

/// Why a service that should start does not: the first reason, in the order of the checks.
pub(crate) fn obstacle(
    state: &ReplicatedState,
    conf: &Conf,
    name: &ServiceName,
    record: &ServiceRecord,
) -> Option<Reason> {
    if record.frozen {
        return Some(Reason::Frozen);
    }
    if state.locked {
        return Some(Reason::Locked);
    }
    if state.awaits_fencing(conf, name) {
        return Some(fencing_pending(state, conf));
    }
    let claimant = state.members.iter().find(|(_, member)| member.claims.contains_key(name));
    if let Some(node) = claimant.map(|(&node, _)| node).or_else(|| record.copies.stopping_on()) {
        return Some(Reason::ClaimedBy { node: node_name(conf, node), split_brain: false });
    }
    if let Some(rival) = rivals::precedes(state, conf, name) {
        return Some(Reason::ExclusiveConflict { rival: Some(rival) });
    }
    dependency::missing(state, conf, name).map(|service| Reason::DependencyMissing { service })
}

pub(crate) fn fencing_pending(state: &ReplicatedState, conf: &Conf) -> Reason {
    Reason::FencingPending { nodes: state.lost.keys().map(|&id| node_name(conf, id)).collect() }
}

/// Why no member can run the service now; `None`: at least one can.
pub(crate) fn no_place(
    state: &ReplicatedState,
    conf: &Conf,
    service: &Service,
    record: &ServiceRecord,
) -> Option<Reason> {
    let eligible_nodes = eligible_nodes(state);
    let load = Load::of(state, conf);
    if eligible_nodes.iter().any(|node| load.veto(*node, service).is_none()) {
        return None;
    }
    Some(blocked_by(service, record, &eligible_nodes, &load).unwrap_or(Reason::NoNodeAllowed))
}

/// Why other services, or their absence, exclude every node that is left; `None`: they are not the reason.
pub(crate) fn blocked_by(
    service: &Service,
    record: &ServiceRecord,
    nodes: &[NodeId],
    load: &Load<'_>,
) -> Option<Reason> {
    let mut vetoes = blocking_vetoes(service, record, nodes, load);
    let is_rule = |veto: &Veto<'_>| matches!(veto, Veto::Rule(_) | Veto::Unpromotable(_) | Veto::Lacks(_));
    let lacks_data = vetoes.contains(&Veto::NoData) && record.round.tried.is_empty();
    // After a failed start, the service is tried again on that node.
    let is_ruled_out = vetoes.iter().any(is_rule) && record.round.tried.is_empty();
    vetoes.retain(|veto| *veto != Veto::NoData && !is_rule(veto));
    let specific = vetoes.iter().find_map(|veto| match *veto {
        Veto::SameFiles(rival) => Some(Reason::ExclusiveConflict { rival: Some(rival.clone()) }),
        Veto::NoCopy(needed) => Some(Reason::DependencyMissing { service: needed.clone() }),
        _ => None,
    });
    let crowded = (!vetoes.is_empty()).then_some(Reason::ExclusiveConflict { rival: None });
    let ruled_out = is_ruled_out.then(|| excluded(service, nodes, load));
    specific
        .or(ruled_out)
        .or(lacks_data.then_some(Reason::Database { why: DatabaseReason::NoCurrentCopy { commits_wait: false } }))
        .or(crowded)
}

fn excluded(service: &Service, nodes: &[NodeId], load: &Load<'_>) -> Reason {
    let conf = load.conf();
    let allowed: Vec<NodeId> = nodes.iter().copied().filter(|node| is_allowed(conf, service, *node)).collect();
    let of_node = |node: &NodeId| Some(load.veto(*node, service)?.sentence(&node_name(conf, *node)));
    let named = allowed.iter().take(NODES_NAMED).filter_map(of_node);
    let more = (allowed.len() > NODES_NAMED).then(|| sentence!("the remaining nodes cannot run the service either"));
    Reason::Excluded { why: Text::clauses(named.chain(more).map(Text::from)) }
}
