//! How this node leaves the group: its services move away first, or keep running for the next daemon.

use model::ids::{NodeId, Time};

use crate::engine::membership::progress::{DaemonPhase, LeaveProgress};
use crate::engine::{Engine, EngineOutput};
use crate::event::{Action, ExitReason};
use crate::law::Proposal;
use crate::message::Message;
use crate::runner::ServicesToKeep;
use crate::types::Incarnation;

impl Engine {
    pub(crate) fn handle_goodbye(&mut self, from: NodeId, incarnation: Incarnation, out: &mut EngineOutput) {
        let law = self.law;
        let mut lawful = false;
        let mut announced = false;
        self.fold(out, |state, conf, _| {
            lawful = law(state, conf, Proposal::Goodbye(from)).is_ok();
            if let Some(member) = state.members.get_mut(&from).filter(|member| member.incarnation == incarnation) {
                member.goodbye = lawful;
                announced = member.leaving;
                if lawful {
                    state.fold_promise(from, None);
                }
            }
        });
        if from == self.me {
            if lawful {
                self.leave_and_exit(out);
            } else {
                self.departure = LeaveProgress::Leaving { announced };
            }
        }
    }

    pub(crate) fn leave_and_exit(&mut self, out: &mut EngineOutput) {
        self.end_lease(out);
        out.actions.push(Action::LeaveGroup);
        out.actions.push(Action::Exit { reason: ExitReason::Left });
        self.stage = DaemonPhase::Ended;
    }

    /// Whether the daemon has ended after its goodbye, which it sends only when it runs nothing.
    pub fn has_left_cleanly(&self) -> bool {
        self.stage == DaemonPhase::Ended && self.departure == LeaveProgress::Goodbye
    }

    /// Leaves: the services move away, then the node sends a goodbye and exits when that is delivered.
    pub(crate) fn leave_by_steps(&mut self, out: &mut EngineOutput) {
        let LeaveProgress::Leaving { announced } = self.departure else { return };
        if self.stage != DaemonPhase::InGroup {
            return;
        }
        let incarnation = self.incarnation;
        if self.view.is_empty() {
            return self.leave_and_exit(out);
        }
        // Without quorum, all services on this node stop anyway.
        let holds = match &self.joined {
            Some(joined) => {
                if !announced {
                    self.departure = LeaveProgress::Leaving { announced: true };
                    out.multicast(Message::Leaving { incarnation });
                }
                joined.state.owes(self.me).is_some() || self.awaits_other_members()
            }
            None => {
                self.runner.stop_all(ServicesToKeep::Nothing, &mut out.actions);
                false
            }
        };
        if !holds && self.runner.is_idle() && self.databases.is_idle() {
            self.departure = LeaveProgress::Goodbye;
            out.multicast(Message::Goodbye { incarnation });
        }
    }

    /// Restarts: informs the group, waits for running agents, then exits and leaves the services running.
    pub(crate) fn restart_by_steps(&mut self, now: Time, out: &mut EngineOutput) {
        let LeaveProgress::Restarting { announced } = self.departure else { return };
        if !matches!(self.stage, DaemonPhase::Probing | DaemonPhase::InGroup) || self.defers_restart() {
            return;
        }
        if let Some(joined) = &self.joined
            && let Some(member) = joined.state.members.get(&self.me).filter(|member| !member.restarting)
        {
            let incarnation = member.incarnation;
            if !announced {
                self.departure = LeaveProgress::Restarting { announced: true };
                out.multicast(Message::Restarting { at: now, incarnation });
            }
            return;
        }
        let fencing = self.fences.values().any(|attempt| attempt.is_running);
        if !self.runner.is_steady() || fencing || !self.unanswered.is_empty() || !self.lease_allows_restart() {
            return;
        }
        if self.stage == DaemonPhase::InGroup {
            out.actions.push(Action::LeaveGroup);
        }
        out.actions.push(Action::Exit { reason: ExitReason::Restart });
        self.stage = DaemonPhase::Ended;
    }
}
