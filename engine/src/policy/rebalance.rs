//! The moves that would bring services to better nodes and even out their numbers. The cluster never makes them by
//! itself: an operator sees them, and sends them as ordinary requests.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use model::conf::types::{Conf, Service};
use model::ids::{NodeId, ServiceName};
use model::placement::usage::Position;

use crate::policy::obstacles::obstacle;
use crate::state::placement::{Load, eligible_nodes, rank};
use crate::state::reachability::Reachability;
use crate::state::record::ServiceRecord;
use crate::state::replicated::ReplicatedState;

/// The most moves at a time.
const MOVES_MAX: usize = 32;

struct Balance<'a> {
    state: &'a ReplicatedState,
    conf: &'a Conf,
    nodes: Vec<NodeId>,
    /// Counts a moved service on both nodes, so that no move depends on another one.
    load: Load<'a>,
    /// The number of services on each node after the moves.
    counts: BTreeMap<NodeId, usize>,
    moved: BTreeSet<&'a ServiceName>,
    /// Nodes that a service has left because it did not fit. The others may fit now.
    relieved: BTreeSet<NodeId>,
}

/// The services to move, and their new nodes. The moves can be made in any order, or at once.
pub(crate) fn moves(state: &ReplicatedState, conf: &Conf, reachability: &Reachability) -> Vec<(ServiceName, NodeId)> {
    let nodes = eligible_nodes(state);
    let counts = nodes.iter().map(|node| (*node, state.services.on(*node).len())).collect();
    let load = Load::of(state, conf).with_reachability(reachability);
    let mut balance = Balance { state, conf, nodes, load, counts, moved: BTreeSet::new(), relieved: BTreeSet::new() };
    let mut services: Vec<&Service> = conf.services.iter().collect();
    services.sort_by_key(|service| Reverse(conf.precedence(&service.name)));
    let mut moves = Vec::new();
    for evens_out in [false, true] {
        for service in &services {
            if moves.len() < MOVES_MAX {
                moves.extend(balance.try_move(service, evens_out).map(|to| (service.name.clone(), to)));
            }
        }
    }
    moves
}

impl<'a> Balance<'a> {
    /// A move that would restart other services or switch a database over is left to the operator.
    fn may_move(&self, service: &Service) -> bool {
        let conf = self.conf;
        let name = &service.name;
        let mut related = conf.apart_from(name, true).chain(conf.apart_from(name, false)).chain([name]);
        service.database.is_none()
            && service.exclusive == 0
            && conf.dependents(name).iter().all(|other| conf.service(other).is_none_or(|other| !other.depend_hard))
            && !related.any(|other| self.moved.contains(other))
            && self.state.services.get(name).is_some_and(|record| obstacle(self.state, conf, name, record).is_none())
    }

    fn try_move(&mut self, service: &'a Service, evens_out: bool) -> Option<NodeId> {
        let state = self.state;
        let conf = self.conf;
        let Position::Movable(owner) = state.position(conf, &service.name) else { return None };
        let partners = conf.partners(&service.name).filter(|it| state.stays_on(conf, &it.name) == Some(owner));
        let group: Vec<&Service> = partners.chain([service]).collect();
        if state.is_follower(conf, &service.name) || !group.iter().all(|one| self.may_move(one)) {
            return None;
        }
        let crowd = *self.counts.get(&owner)?;
        // Rated as if it were stopped, so that `nofailback` does not count.
        let ranked = rank(conf, service, &ServiceRecord::default(), &self.nodes, &self.load);
        let count = |node: NodeId| self.counts.get(&node).copied().unwrap_or_default();
        let best =
            ranked.iter().filter(|it| it.node != owner).min_by_key(|it| (it.merit(), count(it.node), it.node))?;
        let is_better = match ranked.iter().find(|it| it.node == owner) {
            Some(here) if here.merit() == best.merit() => evens_out && count(best.node) + group.len() < crowd,
            Some(here) => best.merit() < here.merit(),
            None => self.relieved.insert(owner),
        };
        let to = is_better.then_some(best.node)?;
        self.counts.insert(owner, crowd.saturating_sub(group.len()));
        *self.counts.entry(to).or_default() += group.len();
        for one in group {
            self.load.add(to, &one.name);
            self.moved.insert(&one.name);
        }
        Some(to)
    }
}
