//! The quorum device of two nodes. It gives its vote to one side, and can move it before that side notices.

use std::collections::BTreeSet;

use model::conf::cluster::watchdog::CorosyncTimes;
use model::ids::NodeId;

use crate::conf::Spec;
use crate::faults::NodeFaultKind;
use crate::sim::{Sim, Task};

/// An outdated vote ages in such steps, and only while its node runs.
const STEP_MS: u64 = 200;
/// The part of an outdated vote that its last step and the notification of the daemon can take.
const NOTICE_MS: u64 = 600;

/// See the module documentation.
#[derive(Debug, Clone, Default)]
pub struct Witness {
    /// Two nodes have it instead of `two_node`.
    pub exists: bool,
    /// The node that has the vote while it is alone.
    holder: Option<NodeId>,
    is_stopped: bool,
    /// A defect: votes stay outdated for this much longer than the engine assumes.
    pub(crate) extra_ms: u64,
}

impl Sim {
    /// With a quorum device: whether a ring is quorate. The first node that is alone gets the vote, and keeps it until
    /// its corosync stops or the ring changes.
    pub(crate) fn ask_device(&mut self, members: &[NodeId]) -> Option<bool> {
        if !self.witness.exists {
            return None;
        }
        if self.witness.is_stopped {
            return Some(members.len() == self.nodes.len());
        }
        let holder = self.witness.holder.filter(|holder| self.cpg.is_up(*holder));
        self.witness.holder = match *members {
            [alone] => holder.or(Some(alone)),
            _ => None,
        };
        Some(self.witness.holder.is_none_or(|holder| members.contains(&holder)))
    }

    /// The quorum device stops voting.
    pub(crate) fn stop_quorum_device(&mut self) {
        self.witness.is_stopped = true;
        let rings = self.nodes.keys().filter_map(|id| Some(self.cpg.ring(*id)?.1.to_vec()));
        for members in rings.collect::<BTreeSet<_>>() {
            self.count_votes(&members);
        }
    }

    pub(crate) fn has_voting_device(&self) -> bool {
        self.witness.exists && !self.witness.is_stopped
    }

    pub(crate) fn poll_device(&mut self) {
        if !self.has_voting_device() || self.witness.holder.is_some_and(|holder| self.cpg.is_up(holder)) {
            return;
        }
        if let Some(id) = self.nodes.keys().copied().find(|id| self.is_alone(*id)) {
            self.count_votes(&[id]);
        }
    }

    fn is_alone(&self, id: NodeId) -> bool {
        self.cpg.ring(id).is_some_and(|(_, ring)| ring.len() == 1)
    }

    /// The witness gives its vote to the other side. The previous holder notices that after this part of the longest
    /// time, in thousandths.
    pub(crate) fn move_vote(&mut self, permille: u64) -> Option<()> {
        let from = self.witness.holder.filter(|id| self.has_voting_device() && self.is_alone(*id))?;
        let (&to, _) = self.nodes.iter().find(|(id, node)| **id != from && !node.frozen && self.is_alone(**id))?;
        let text = self.nodes.get(&from)?.disk.conf.clone();
        let longest_ms = CorosyncTimes::configured(&*self.conf(&text)?).stale_vote_ms() + self.witness.extra_ms;
        self.tell(|| format!("world: the witness gives its vote to n{to}, but n{from} does not notice it yet"));
        // A node gives up an outdated vote before it connects again.
        self.count_votes(&[to]);
        self.witness.holder = Some(to);
        self.count_votes(&[to]);
        self.later(0, Task::OutdatedVote(from, longest_ms.saturating_sub(NOTICE_MS) * permille / 1000));
        Some(())
    }

    pub(crate) fn age_vote(&mut self, id: NodeId, left_ms: u64) {
        if self.witness.holder == Some(id) || !self.is_alone(id) {
            return;
        }
        match left_ms.checked_sub(STEP_MS) {
            Some(left_ms) => self.later(STEP_MS, Task::OutdatedVote(id, left_ms)),
            None => self.count_votes(&[id]),
        }
    }

    /// Splits the nodes, or moves the vote between them and may pause one. Returns the time until the next call.
    pub(crate) fn trouble_witness(&mut self, _: &mut Spec) -> u64 {
        if !self.witness.exists {
            return 60_000;
        }
        let node = self.some_node();
        let permille = if self.rng.chance(700) { 1000 } else { self.rng.below(1000) };
        if self.move_vote(permille).is_none() {
            self.strike(node, NodeFaultKind::Isolate);
            return self.params.token_loss_ms.1 + self.rng.below(2_000);
        }
        if self.rng.chance(300) {
            let for_ms = self.rng.between((500, 7_000));
            self.freeze(node, for_ms);
        }
        self.rng.between((2_000, 45_000))
    }
}
