//! All members leave together: every service stops where it runs.

use model::ids::{NodeId, Time};
use model::rhel6_text::ServiceState;

use crate::engine::{Engine, EngineOutput};
use crate::message::Message;
use crate::state::record::ServiceRecord;
use crate::types::Incarnation;

impl Engine {
    pub(in crate::engine) fn request_cluster_stop(&mut self, now: Time, powers_off: bool, out: &mut EngineOutput) {
        if self.joined.is_some() {
            self.leaves_with_all = true;
            out.multicast(Message::StopCluster { at: now, incarnation: self.incarnation, powers_off });
        }
    }

    pub(in crate::engine) fn handle_cluster_stop(
        &mut self,
        at: Time,
        (from, incarnation): (NodeId, Incarnation),
        powers_off: bool,
        out: &mut EngineOutput,
    ) {
        let Some(state) = self.replicated() else { return };
        if state.members.get(&from).is_some_and(|member| member.incarnation == incarnation) {
            self.fold(out, |state, _, folded| state.fold_cluster_stop(at, powers_off, folded));
            self.leaves_with_all = true;
            self.departure.leave();
        }
    }

    /// Whether this node stays for members that still stop services. corosync ends with the daemon, and a node without
    /// quorum may reset itself in the middle of a stop. The timeouts of the agents limit this wait.
    pub(super) fn awaits_other_members(&self) -> bool {
        let Some(state) = self.replicated().filter(|_| self.leaves_with_all) else { return false };
        let is_leaving = |node: NodeId| state.members.get(&node).is_some_and(|member| member.leaving);
        // The other services wait for an operator.
        let will_stop =
            |record: &ServiceRecord| !record.frozen && record.state != ServiceState::Failed && !record.is_stuck();
        let is_stopping = |record: &ServiceRecord| record.owner.is_some_and(is_leaving) && will_stop(record);
        // Until then, its own request has not been delivered.
        !is_leaving(self.me) || state.services.values().any(is_stopping)
    }
}
