//! `fence_node` on this node: reports its start and its result to the other members.

use model::ids::{BootId, NodeId, Time};

use crate::engine::{Engine, EngineOutput};
use crate::message::Message;
use crate::state::fencing::fence_node::ManualFencing;
use crate::types::MethodAttempt;

/// If a node is still a member this long after its fence agent reported success, it was not switched off. Longer than
/// corosync needs to detect a failure.
const STILL_THERE_MS: u64 = 60_000;

impl Engine {
    pub(crate) fn handle_fencing_by_hand(&mut self, victim: NodeId, out: &mut EngineOutput) {
        let boot = self.replicated().and_then(|state| state.boot_of(victim)).cloned();
        self.by_hand.insert(victim, ManualFencing { boot, ended: None });
        if self.joined.is_some() {
            out.multicast(Message::FencingByHand { incarnation: self.incarnation, victim });
        }
    }

    pub(crate) fn handle_fenced_by_hand(&mut self, now: Time, victim: NodeId, tried: Vec<MethodAttempt>) {
        if let Some(fencing) = self.by_hand.get_mut(&victim) {
            fencing.ended = Some((tried, now.plus_ms(STILL_THERE_MS)));
        }
    }

    /// Reports results. A success is held back until the members have detected that the node is gone.
    pub(crate) fn tell_fenced_by_hand(&mut self, now: Time, out: &mut EngineOutput) {
        let is_due = |victim: &NodeId, fencing: &ManualFencing| {
            let Some((tried, latest)) = &fencing.ended else { return false };
            let succeeded = tried.last().is_some_and(|last| last.succeeded);
            !succeeded || *latest <= now || !self.is_member_since(*victim, fencing.boot.as_ref())
        };
        let due: Vec<NodeId> = self
            .by_hand
            .iter()
            .filter(|(victim, fencing)| is_due(victim, fencing))
            .map(|(&victim, _)| victim)
            .collect();
        for victim in due {
            let Some(ManualFencing { boot, ended: Some((tried, _)) }) = self.by_hand.remove(&victim) else { continue };
            if self.joined.is_some() {
                let incarnation = self.incarnation;
                out.multicast(Message::FencedByHand { at: now, incarnation, victim, boot, tried });
            }
        }
    }

    /// The deadline for reporting a result even if the node is still a member.
    pub(crate) fn by_hand_latest(&self) -> Option<Time> {
        self.by_hand.values().filter_map(|fencing| fencing.ended.as_ref()).map(|(_, latest)| *latest).min()
    }

    fn is_member_since(&self, node: NodeId, boot: Option<&BootId>) -> bool {
        let member = self.replicated().and_then(|state| state.members.get(&node));
        member.is_some_and(|member| Some(&member.boot) == boot)
    }
}
