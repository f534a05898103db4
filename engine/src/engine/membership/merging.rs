//! Two sides of a split meet again: which history continues, and whether the services of the other side keep running
//! (law 6, decisions.md#the-two-sides-of-a-split-merge). `fold::merging` changes the state that continues.

use std::cmp::Reverse;

use model::ids::{ConfVersion, NodeId, Time};
use model::sentence;

use crate::engine::{Engine, EngineOutput};
use crate::message::{Partition, Rejoin, StateTag};
use crate::runner::ServicesToKeep;
use crate::state::replicated::ReplicatedState;

/// What this node shared with another one when that left the group.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Parting {
    conf_version: ConfVersion,
    intents_changed: u64,
}

/// A history, as a hello describes it.
#[derive(Clone, Copy)]
struct History<'a> {
    tag: &'a StateTag,
    /// `None` if one of its members runs an unsupported release.
    partition: Option<&'a Partition>,
}

impl Engine {
    pub(crate) fn note_partings(&mut self, gone: &[NodeId]) {
        let Some(state) = self.replicated() else { return };
        let parting = Parting { conf_version: state.conf.version, intents_changed: state.intents_changed };
        // A node that reappears and leaves before it is a member again has shared nothing since its first parting.
        let members = gone.iter().filter(|node| state.members.contains_key(node));
        let partings: Vec<(NodeId, Parting)> = members.map(|&node| (node, parting)).collect();
        self.joining.partings.extend(partings);
    }

    /// A node with a state has sent a hello. If it has another history, and that one wins, this node discards its state
    /// and rejoins.
    pub(crate) fn compare_histories(
        &mut self,
        now: Time,
        (from, their_tag): (NodeId, &StateTag),
        their_partition: Option<&Partition>,
        out: &mut EngineOutput,
    ) {
        let Some(tag) = self.state_tag().filter(|tag| tag.branch != their_tag.branch) else { return };
        let tag = self.joining.own_tag.filter(|sent| sent.branch == tag.branch).unwrap_or(tag);
        let partition =
            self.joining.own_partition.clone().or_else(|| self.replicated().map(ReplicatedState::partition));
        let mine = History { tag: &tag, partition: partition.as_ref() };
        let theirs = History { tag: their_tag, partition: their_partition };
        if mine.beats(theirs) {
            return;
        }
        self.joining.attempt.rejoin = mine.describe_split(theirs, self.joining.partings.get(&from));
        let node = self.name_of(self.me);
        // The other side still waits for this node, so it has started nothing since the split (law 2).
        let is_spared = their_partition.is_some_and(|theirs| theirs.spared.contains(&self.me));
        if is_spared && tag.was_quorate {
            let text = sentence!("{node} rejoins after a network split; its services keep running", node);
            self.discard_state(now, text, ServicesToKeep::Running, out);
        } else {
            let text = sentence!(
                "{node} was on the losing side of a network split; it is stopping its services and will \
                     rejoin the cluster",
                node
            );
            self.discard_state(now, text, ServicesToKeep::Nothing, out);
        }
    }
}

impl History<'_> {
    /// Both sides call this with the same two values, and exactly one of them wins.
    fn beats(self, other: Self) -> bool {
        let both_quorate = self.tag.was_quorate && other.tag.was_quorate;
        if both_quorate
            && self.tag.history == other.tag.history
            && let Some((mine, theirs)) = self.partition.zip(other.partition)
            && let Some(wins) = wins_by_actions(mine, theirs)
        {
            return wins;
        }
        let weight = |tag: &StateTag| {
            let decided = if both_quorate { 0 } else { tag.decided };
            // The node with the older ring was cut off or suspended while the others continued.
            (tag.history, tag.quorate_ring, tag.was_quorate, decided, Reverse(tag.lowest))
        };
        weight(self.tag) > weight(other.tag)
    }

    /// What the winner must learn from this side. `None`: the winner has a member of an unsupported release.
    fn describe_split(self, winner: Self, parting: Option<&Parting>) -> Option<Rejoin> {
        let (mine, theirs) = self.partition.zip(winner.partition)?;
        let both_changed = |shared: &Parting| mine.conf_version.min(theirs.conf_version) > shared.conf_version;
        Some(Rejoin {
            is_split_brain: self.tag.was_quorate
                && winner.tag.was_quorate
                && mine.treats_as_off(theirs)
                && theirs.treats_as_off(mine),
            has_conf_conflict: mine.conf_digest != theirs.conf_digest && parting.is_some_and(both_changed),
            has_new_intents: parting.is_some_and(|shared| mine.intents_changed > shared.intents_changed),
        })
    }
}

/// Compares two quorate sides by what they did during the split. `None`: that does not decide.
pub(crate) fn wins_by_actions(mine: &Partition, theirs: &Partition) -> Option<bool> {
    if mine.treats_as_off(theirs) != theirs.treats_as_off(mine) {
        return Some(mine.treats_as_off(theirs));
    }
    let are_equal_halves = mine.members.len() == theirs.members.len() && mine.spares(theirs) && theirs.spares(mine);
    // The services keep running whichever half wins, so the one with the operators' changes does, or else the one
    // with the latest take-over, whose claims win too.
    let changes = |half: &Partition| (half.conf_version, half.intents_changed, half.generations);
    (are_equal_halves && changes(mine) != changes(theirs)).then(|| changes(mine) > changes(theirs))
}

impl Partition {
    fn treats_as_off(&self, other: &Self) -> bool {
        other.members.is_disjoint(&self.members) && other.members.is_disjoint(&self.lost)
    }

    fn spares(&self, other: &Self) -> bool {
        other.members.is_subset(&self.spared)
    }
}

impl ReplicatedState {
    /// The side of a split that has this state.
    pub(crate) fn partition(&self) -> Partition {
        Partition {
            members: self.members.keys().copied().collect(),
            lost: self.lost.keys().copied().collect(),
            spared: self.lost.keys().copied().filter(|node| self.is_spared(*node)).collect(),
            conf_version: self.conf.version,
            conf_digest: self.conf.digest.clone(),
            intents_changed: self.intents_changed,
            generations: self.services.values().map(|it| it.addresses.proven_generation()).fold(0, u64::saturating_add),
        }
    }
}
