//! The voter in the shared state (decisions.md#a-voter-follows-the-state). It is never a member and never lost, so no
//! decision concerns it or waits for it.

use model::conf::types::Conf;
use model::ids::NodeId;
use model::sentence;
use model::sentence::Sentence;

use crate::state::replicated::ReplicatedState;
use crate::types::Incarnation;

impl ReplicatedState {
    pub fn voter_id(&self) -> Option<NodeId> {
        self.voter.as_ref().map(|voter| voter.id)
    }

    /// The members and the voter: all that have this state, or are receiving it.
    pub(crate) fn holders(&self) -> impl Iterator<Item = NodeId> {
        self.members.keys().copied().chain(self.voter_id())
    }

    pub(crate) fn is_held_by(&self, node: NodeId) -> bool {
        self.members.contains_key(&node) || self.voter_id() == Some(node)
    }

    /// Whether this is the present daemon of a member or of the voter.
    pub(crate) fn is_current_holder(&self, node: NodeId, incarnation: Incarnation) -> bool {
        let voter = self.voter.as_ref().filter(|voter| voter.id == node).map(|voter| voter.incarnation);
        self.members.get(&node).map(|member| member.incarnation).or(voter) == Some(incarnation)
    }

    /// If the voter cannot be added, replaced or removed now: the reason, and what to do first. An absent node would count
    /// votes in the old way, and could reach quorum on its own.
    pub(crate) fn blocked_voter_change(&self, next: &Conf, now: &Conf) -> Option<(Sentence, Sentence)> {
        if (now.voter_id(), now.voter_name()) == (next.voter_id(), next.voter_name()) {
            return None;
        }
        let absent = now.nodes.iter().filter(|node| !self.members.contains_key(&node.id));
        let nodes = Vec::from_iter(absent.map(|node| node.name.as_str())).join(", ");
        let why = sentence!("all nodes must be online to change the voter");
        (!nodes.is_empty()).then(|| (why, sentence!("start {nodes} first", nodes)))
    }
}
