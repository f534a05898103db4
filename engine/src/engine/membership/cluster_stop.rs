//! All members leave together: every service stops where it runs.

use model::ids::{NodeId, Time};
use model::rhel6_text::ServiceState;

use crate::engine::{Engine, EngineOutput};
use crate::message::Message;
use crate::state::record::ServiceRecord;
use crate::state::replicated::ReplicatedState;
use crate::types::Incarnation;

impl Engine {
    pub(in crate::engine) fn request_cluster_stop(&mut self, now: Time, powers_off: bool, out: &mut EngineOutput) {
        if self.joined.is_some() && !self.is_voter {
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
            // The voter stays, so that a node can start the cluster again.
            if !self.is_voter {
                self.leaves_with_all = true;
                self.departure.leave();
            }
        }
    }

    /// Whether this node stays for members that still stop services. corosync ends with the daemon, and a node without
    /// quorum may reset itself in the middle of a stop. The timeouts of the agents limit this wait.
    pub(super) fn awaits_other_members(&self) -> bool {
        let Some(state) = self.replicated().filter(|_| self.leaves_with_all) else { return false };
        // Until then, its own request has not been delivered.
        !state.is_leaving(self.me) || state.stops_services_to_leave()
    }
}

impl ReplicatedState {
    fn is_leaving(&self, node: NodeId) -> bool {
        self.members.get(&node).is_some_and(|member| member.leaving)
    }

    /// Whether a member that leaves still has a service that it will stop.
    pub(super) fn stops_services_to_leave(&self) -> bool {
        // The other services wait for an operator.
        let will_stop =
            |record: &ServiceRecord| !record.frozen && record.state != ServiceState::Failed && !record.is_stuck();
        self.services.values().any(|record| record.owner.is_some_and(|it| self.is_leaving(it)) && will_stop(record))
    }
}
