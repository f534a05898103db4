//! The engine on the voter (decisions.md#a-voter-follows-the-state). It applies every message to its copy of the state,
//! and saves what the members save. It runs nothing, decides nothing, and never passes a state on.

use std::collections::VecDeque;

use model::ids::{NodeId, Time};
use model::sentence;
use model::sentence::Sentence;

use crate::engine::membership::progress::{DaemonPhase, JoinPhase, LeaveProgress};
use crate::engine::{Engine, EngineOutput};
use crate::event::{Action, ExitReason, GroupMember, LeftReason};
use crate::runner::assignment::LocalQuorum;
use crate::types::Branch;

/// A voter that loses all nodes so often within this time keeps dropping out.
const DROP_OUTS: usize = 3;
const DROP_OUT_WINDOW_MS: u64 = 600_000;

/// When the voter has lost all nodes, oldest first, each with the number of their history. If the cluster has formed
/// anew since, it was the nodes that failed.
#[derive(Debug, Clone, Default)]
pub(crate) struct DropOuts(VecDeque<(Time, u64)>);

impl Engine {
    /// Whether this daemon is the voter. That never changes while it runs.
    pub fn is_voter(&self) -> bool {
        self.is_voter
    }

    /// Whether this voter should leave for a while: each of its losses stalls corosync, and the nodes need no vote now.
    pub fn should_stay_away(&self, now: Time) -> bool {
        let Some(joined) = &self.joined else { return false };
        let is_whole = joined
            .conf
            .nodes
            .iter()
            .all(|node| joined.state.members.get(&node.id).is_some_and(|it| it.takes_services()));
        let counts =
            |(at, history): &&(Time, u64)| now.since_ms(*at) < DROP_OUT_WINDOW_MS && *history == joined.state.history;
        let recent = self.drop_outs.0.iter().filter(counts);
        let nodes = Vec::from_iter(joined.state.members.keys().copied());
        recent.count() >= DROP_OUTS && is_whole && self.count_votes(&joined.conf, &nodes).is_quorate()
    }

    /// A joining node may have a cluster.conf that does not name the voter yet.
    pub(in crate::engine) fn is_known_voter(&self, node: NodeId) -> bool {
        let hello = self.joining.hellos.get(&node);
        hello.map_or_else(|| self.conf().is_some_and(|conf| conf.is_voter(node)), |hello| hello.is_voter)
    }

    /// Why a request cannot be made on this machine.
    pub(in crate::engine) fn refusal_of_voter(&self) -> Option<Sentence> {
        self.is_voter
            .then(|| sentence!("{name} is the voter; use one of the nodes instead", name = self.name_of(self.me)))
    }

    pub(in crate::engine) fn note_drop_out(&mut self, now: Time, left: &[(GroupMember, LeftReason)]) {
        let Some(history) = self.replicated().filter(|_| self.is_voter).map(|state| state.history) else { return };
        if self.view.len() == 1 && left.iter().any(|(_, reason)| *reason == LeftReason::NodeDown) {
            self.drop_outs.0.push_back((now, history));
            self.drop_outs.0.drain(..self.drop_outs.0.len().saturating_sub(DROP_OUTS));
        }
    }

    /// A member of the group has this history. If there are two, only the members can tell which one continues.
    pub(in crate::engine) fn doubt_branch(&mut self, now: Time, branch: Branch, out: &mut EngineOutput) {
        if self.replicated().is_some_and(|state| state.branch != branch) {
            self.follow_anew(now, out);
        }
    }

    /// Discards the state, and asks for that of the members.
    pub(super) fn follow_anew(&mut self, now: Time, out: &mut EngineOutput) {
        self.joined = None;
        self.joining.phase = JoinPhase::Greeting;
        self.dirty = true;
        self.send_hello(now, out);
    }

    /// Replaces `react`.
    pub(in crate::engine) fn react_as_voter(&mut self, now: Time, out: &mut EngineOutput) {
        if self.quorum_here() != LocalQuorum::Unknown {
            self.quorate.reported = Some(self.is_quorate());
        }
        if self.replicated().is_some_and(|state| state.voter_id() != Some(self.me) || state.coordinator().is_none()) {
            self.follow_anew(now, out);
        }
        if self.joining.attempt.repeat_at.is_some_and(|at| at <= now) {
            self.send_hello(now, out);
        }
        self.follow_databases(now, out);
        self.outbox.sweep(now);
        let reason = match self.departure {
            _ if self.stage == DaemonPhase::Cut => ExitReason::CorosyncLost { failed_to_stop: Vec::new() },
            LeaveProgress::Restarting { .. } => ExitReason::Restart,
            // Without quorum, a node may reset itself in the middle of a stop.
            _ if self.replicated().is_some_and(|state| state.stops_services_to_leave()) => return,
            _ if self.departure.is_leaving() => ExitReason::Left,
            _ => return,
        };
        out.actions.extend((self.stage == DaemonPhase::InGroup).then_some(Action::LeaveGroup));
        out.actions.push(Action::Exit { reason });
        self.stage = DaemonPhase::Ended;
    }
}
