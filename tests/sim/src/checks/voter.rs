//! The voter runs nothing and decides nothing, and nobody fences it.

use engine::{Action, Message};
use model::ids::NodeId;

use crate::sim::Sim;

impl Sim {
    /// Whether the daemon of this machine is the voter.
    pub(crate) fn is_voter(&self, id: NodeId) -> bool {
        self.daemon(id).is_some_and(|daemon| daemon.engine.is_voter())
    }

    /// A daemon is about to carry out an action.
    pub(crate) fn check_voter(&mut self, id: NodeId, action: &Action) {
        let is_wrong = match action {
            Action::RunFence { id: fence, .. } => self.is_voter(id) || self.is_voter(fence.victim),
            Action::RunAgent { .. }
            | Action::RunDatabase { .. }
            | Action::Addresses(_)
            | Action::QueryGuest { .. }
            | Action::FeedWatchdog { .. }
            | Action::Reboot { .. } => self.is_voter(id),
            Action::Multicast(message) if self.is_voter(id) => match &**message {
                Message::Hello(hello) => hello.state.is_some(),
                Message::Decide(_)
                | Message::Found { .. }
                | Message::ConfStored { .. }
                | Message::Snapshot { .. }
                | Message::SnapshotPiece { .. } => true,
                _ => false,
            },
            _ => false,
        };
        if is_wrong {
            self.violate(|| format!("n{id} treats the voter as a node: {action:?}"));
        }
    }
}
