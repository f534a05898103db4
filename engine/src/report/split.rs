//! Predicts the failure of the only link. Every node is alone then, and each one that keeps quorum runs the policy on
//! its own copy of the state.

use model::conf::types::Conf;
use model::ids::NodeId;

use crate::engine::Engine;
use crate::engine::membership::merging::wins_by_actions;
use crate::report::fence_faults::FenceFaults;
use crate::report::predict::Simulation;

/// Of two agents that act within this time, each can switch the other's node off.
const RACE_MS: u64 = 1_000;

impl Engine {
    /// The sides that continue: those with quorum that no other side may fence first.
    pub(super) fn sides_of_split<'a>(&self, before: &Simulation<'a>, faults: &FenceFaults) -> Vec<Simulation<'a>> {
        let members: Vec<NodeId> = before.state.members.keys().copied().collect();
        let alone = |id: NodeId| {
            let mut side = before.clone();
            side.lose_all(&Vec::from_iter(members.iter().copied().filter(|other| *other != id)));
            side.settle(faults);
            side
        };
        // A node can get the vote of the quorum device although its rgmanager is stopped.
        let quorate = self.quorate_alone(&before.conf, &before.ring);
        let mut sides: Vec<_> = quorate.into_iter().filter(|id| members.contains(id)).map(alone).collect();
        let shots: Vec<_> = sides.iter().map(|side| (side.ring.clone(), side.fencing.first_effect)).collect();
        sides.retain(|side| {
            let own = side.fencing.first_effect.filter(|_| !side.fencing.is_late);
            let mut others = shots.iter().filter(|(ring, _)| *ring != side.ring).filter_map(|(_, at)| *at);
            others.all(|theirs| own.is_some_and(|own| own.plus_ms(RACE_MS) <= theirs))
        });
        sides
    }

    /// A quorum device votes for one side only.
    fn quorate_alone(&self, conf: &Conf, nodes: &[NodeId]) -> Vec<NodeId> {
        let quorate = |device_votes| {
            Vec::from_iter(nodes.iter().copied().filter(|id| self.keeps_quorum(conf, &[*id], device_votes)))
        };
        let by_own_votes = quorate(false);
        match conf.qdevice.as_ref().filter(|_| by_own_votes.is_empty()) {
            Some(device) => Vec::from_iter(device.winner_of_tie(&quorate(true))),
            None => by_own_votes,
        }
    }
}

/// Whether the sides keep their services when they meet again (law 6).
pub(super) fn sides_merge(sides: &[Simulation<'_>]) -> bool {
    let spares_all = |side: &Simulation<'_>| side.state.lost.keys().all(|node| side.state.is_spared(*node));
    sides.iter().all(spares_all)
}

/// The cluster once the link has returned. A service that has outlasted the split can stop then: with a dependency that
/// ran on the other side, or for a placement rule. `None` unless other nodes simply rejoin.
pub(super) fn after_reunion<'a>(before: &Simulation<'a>, sides: &[Simulation<'a>]) -> Option<Simulation<'a>> {
    if !sides_merge(sides) || sides.iter().all(|side| side.state.lost.is_empty()) {
        return None;
    }
    let wins = |one: &Simulation<'_>, other: &Simulation<'_>| {
        wins_by_actions(&one.state.partition(), &other.state.partition())
    };
    let winner =
        sides.iter().reduce(|first, second| if wins(first, second) == Some(false) { second } else { first })?;
    let mut reunited = winner.clone();
    for (&node, member) in before.state.members.iter().filter(|(node, _)| winner.state.lost.contains_key(node)) {
        reunited.rejoin(node, member, sides.iter().find(|side| side.state.members.contains_key(&node)));
    }
    reunited.settle(&FenceFaults::default());
    Some(reunited)
}
