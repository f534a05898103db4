//! How this node gets the shared state, admits other nodes to it, and discards it. `JoinPhase` shows the steps.
//!
//! A node without a state sends a hello. If there is a cluster, every member applies that hello to its state, and the
//! coordinator answers with a snapshot (`snapshots`). Otherwise the nodes form a cluster from their hellos (`forming`).
//! A node with a state sends a hello so that the others can compare their history with it (`merging`).

use std::collections::BTreeSet;
use std::sync::Arc;

use model::conf::types::Conf;
use model::ids::{NodeId, RequestId, Time};
use model::rhel6_text::ResultCode;
use model::sentence;
use model::sentence::Sentence;
use model::status::{FactKind, Outcome, Subject};

use crate::engine::membership::forming::ClusterProposal;
use crate::engine::membership::progress::{DaemonPhase, JoinPhase, LeaveProgress};
use crate::engine::membership::releases::may_admit_unsupported;
use crate::engine::outbox::Outbox;
use crate::engine::renames::update_hello;
use crate::engine::requests::{refused, refused_conf};
use crate::engine::{Engine, EngineOutput, HELLO_AGAIN_MS, JoinedState, SILENT_FOUNDER_MS};
use crate::event::Action;
use crate::message::{Hello, Message, StateTag};
use crate::runner::ServicesToKeep;
use crate::state::replicated::ReplicatedState;
use crate::types::ConfText;

impl Engine {
    /// Sends this node's history if it has a state, and otherwise all that a cluster needs to admit it.
    pub(crate) fn send_hello(&mut self, now: Time, out: &mut EngineOutput) {
        if self.stage != DaemonPhase::InGroup || self.departure == LeaveProgress::Goodbye {
            return;
        }
        let is_joining = self.joined.is_none();
        if self.is_voter && !is_joining {
            // It has no history of its own.
            return;
        }
        self.joining.nonce += 1;
        self.joining.attempt.repeat_at = is_joining.then(|| now.plus_ms(HELLO_AGAIN_MS));
        self.joining.own_partition = self.replicated().map(ReplicatedState::partition);
        self.joining.own_tag = self.state_tag();
        out.multicast(Message::Hello(Box::new(Hello {
            nonce: self.joining.nonce,
            at: now,
            view: self.view_tag,
            incarnation: self.incarnation,
            boot: self.boot.clone(),
            protocol: self.protocol,
            state: self.joining.own_tag,
            claims: self.runner.claims(),
            instances: self.runner.instances(),
            conf: if is_joining { self.disk.clone() } else { None },
            withheld_conf: None,
            intents: if is_joining { self.intents.clone() } else { None },
            partition: self.joining.own_partition.clone(),
            rejoin: self.joining.attempt.rejoin,
            is_voter: self.is_voter,
        })));
    }

    /// Whether a member may still report another history. One that does not respond for a long time has no state.
    pub(crate) fn awaits_histories(&self, now: Time) -> bool {
        self.joining.histories_open && now < self.view_at.plus_ms(SILENT_FOUNDER_MS)
    }

    /// The history of this node, as other members compare it with theirs.
    pub(super) fn state_tag(&self) -> Option<StateTag> {
        self.replicated().map(|state| StateTag {
            branch: state.branch,
            history: state.history,
            was_quorate: self.quorate.was_quorate,
            quorate_ring: self.quorate.ring_before,
            decided: state.decided,
            lowest: state.coordinator().unwrap_or(self.me),
        })
    }

    /// A message was delivered while this node has no state.
    pub(crate) fn handle_without_state(&mut self, now: Time, from: NodeId, message: Message, out: &mut EngineOutput) {
        match message {
            Message::Hello(hello) => self.collect_hello(from, hello),
            Message::Found { at, view, members, is_alone } => {
                self.handle_proposal(from, &ClusterProposal { at, view, members, is_alone }, out);
            }
            Message::Snapshot { to, nonce, state, .. } if self.is_newest_hello(to, nonce) => {
                self.install_snapshot(now, *state, out);
            }
            Message::SnapshotPiece { to, nonce, number, count, text } if self.is_newest_hello(to, nonce) => {
                if let Some(state) = self.add_piece(from, number, count, text) {
                    self.install_snapshot(now, state, out);
                }
            }
            Message::Snapshot { .. } | Message::SnapshotPiece { .. } => {}
            Message::UpgradeRequired { node } if node == self.me => self.handle_upgrade_required(now, out),
            Message::Goodbye { incarnation } if from == self.me && incarnation == self.incarnation => {
                self.leave_and_exit(out)
            }
            other => self.joining.phase.add_to_backlog(from, other),
        }
    }

    fn is_newest_hello(&self, node: NodeId, nonce: u64) -> bool {
        node == self.me && nonce == self.joining.nonce
    }

    /// Keeps a hello for both ways to a state: for the forming of a cluster, and to apply it on top of a snapshot.
    fn collect_hello(&mut self, from: NodeId, hello: Box<Hello>) {
        if hello.view != self.view_tag {
            return;
        }
        self.joining.hellos.insert(from, (*hello).clone());
        if self.is_newest_hello(from, hello.nonce) {
            self.joining.phase.start_backlog();
        } else {
            self.joining.phase.add_to_backlog(from, Message::Hello(hello));
        }
    }

    /// A hello was delivered while this node has a state.
    pub(crate) fn handle_hello(&mut self, now: Time, from: NodeId, hello: Hello, out: &mut EngineOutput) {
        if hello.view != self.view_tag {
            return;
        }
        let is_first_hello = self.joining.hellos.insert(from, hello.clone()).is_none();
        let Hello { nonce, protocol, .. } = hello;
        if let Some(their_history) = &hello.state {
            if self.is_voter {
                self.doubt_branch(now, their_history.branch, out);
            } else if from != self.me {
                self.compare_histories(now, (from, their_history), hello.partition.as_ref(), out);
            }
        } else if self.replicated().is_some_and(|state| may_admit_unsupported(state, &hello)) {
            self.step_aside(now, out);
        } else if self.admit(from, hello, out) {
            // The hello can be this node's own, sent before it formed the cluster. It then needs no snapshot, but all
            // members treat it as a joining node, so `send_ready` reports its progress again.
            let is_sender = |state: &&ReplicatedState| state.coordinator() == Some(self.me) && from != self.me;
            if let Some(state) = self.replicated().filter(is_sender) {
                self.send_snapshot(state, from, nonce, out);
            }
        } else if is_first_hello {
            self.report_too_old(now, from, protocol, out);
        }
    }

    /// Applies the hello of a joining node to the state. Returns whether the node is now a member.
    fn admit(&mut self, node: NodeId, mut hello: Hello, out: &mut EngineOutput) -> bool {
        let mut is_admitted = false;
        self.fold(out, |state, conf, folded| {
            update_hello(conf, &mut hello);
            is_admitted = state.fold_hello(hello.at, conf, node, &hello, folded);
        });
        is_admitted
    }

    /// Parses a configuration. It is usually the one on this node's disk, which has already been parsed.
    pub(super) fn parse_conf(&self, conf: &ConfText) -> Option<Arc<Conf>> {
        let is_on_disk = self.disk.as_ref().is_some_and(|disk| disk.text == conf.text);
        match self.disk_conf.as_ref().filter(|known| is_on_disk && known.version == conf.version) {
            Some(known) => Some(Arc::clone(known)),
            None => model::conf::load_view(&conf.text).map(Arc::new),
        }
    }

    /// This node becomes a member with this state, whose configuration is `conf`.
    pub(super) fn enter_state(&mut self, state: ReplicatedState, conf: Arc<Conf>, out: &mut EngineOutput) {
        let attempt = std::mem::take(&mut self.joining.attempt);
        finish_open_requests(attempt.open_requests, &state, out);
        self.outbox = Outbox::default();
        self.findings_sent.clear();
        self.save_conf_of(&state, out);
        // Also kept in memory: if this member discards its state later, its hello contains these intents, not the ones
        // that it once read from disk.
        if !state.is_alone {
            self.intents = Some(state.intents(&conf));
            out.actions.push(Action::SaveIntents(state.intents(&conf)));
        }
        self.runner.take_names(&conf);
        self.disk_conf = Some(Arc::clone(&conf));
        self.joined = Some(JoinedState { state, conf });
        self.joining.phase = JoinPhase::Member;
        self.dirty = true;
    }

    /// Saves the active configuration of a state, and the one that is being distributed.
    fn save_conf_of(&mut self, state: &ReplicatedState, out: &mut EngineOutput) {
        // A version never decreases: a newer one on this node was active once, or an administrator saved it here. It
        // stays, and is offered to all members.
        self.newer = self.disk.take().filter(|disk| disk.version > state.conf.version);
        self.disk = Some(self.newer.clone().unwrap_or_else(|| state.conf.clone()));
        if self.newer.is_none() && self.disk_digest.as_ref() != Some(&state.conf.digest) {
            out.actions.push(Action::StoreConf { conf: state.conf.clone() });
            out.actions.push(Action::SwitchConf { conf: state.conf.clone(), reload_corosync: false });
            self.disk_digest = Some(state.conf.digest.clone());
        }
        if let Some(offer) = &state.offer {
            // Every member must save it, including those that joined after it was sent.
            let refusal = model::conf::load_view(&offer.conf.text).and_then(|next| state.too_old_member(&next));
            self.store_offer(refusal, offer.conf.clone(), out);
        }
    }

    /// Reports that this node has the state, and that it runs nothing that it does not own.
    pub(crate) fn send_ready(&mut self, now: Time, out: &mut EngineOutput) {
        let Some(state) = self.replicated() else { return };
        let Some(member) = state.members.get(&self.me).filter(|member| !member.clean) else { return };
        let owned = BTreeSet::from_iter(state.owned_by(self.me));
        let clean = self.runner.claims().keys().all(|service| owned.contains(service));
        if clean || !member.has_state {
            self.offer_report(now, Message::Ready { at: now, incarnation: self.incarnation, clean }, false, out);
        }
    }

    /// Discards the state, stops the services that are not kept, and joins again like a new node. `why` is logged.
    pub(crate) fn discard_state(&mut self, now: Time, why: Sentence, keep: ServicesToKeep, out: &mut EngineOutput) {
        if self.is_voter {
            return self.follow_anew(now, out);
        }
        self.joining.phase = JoinPhase::Greeting;
        self.quorate.ring_before = 0;
        self.quorate.last_ring = 0;
        self.forget_pending_decisions();
        if let LeaveProgress::Leaving { announced } | LeaveProgress::Restarting { announced } = &mut self.departure {
            *announced = false;
        }
        self.runner.stop_all(keep, &mut out.actions);
        if keep == ServicesToKeep::Nothing {
            self.databases.stop_all();
        }
        if let Some(JoinedState { state, conf }) = self.joined.take() {
            // The other nodes may have sent their hello before they had the state, and do not send another while the
            // membership stays the same.
            self.joining.members_with_state.extend(state.members_with_state().filter(|node| *node != self.me));
            let open = state.requests.into_iter().filter(|it| it.outcome.is_none() && it.refused.is_none());
            self.joining.attempt.open_requests = open.map(|it| it.id).collect();
            self.runner.stop_guests(&conf, &mut out.actions);
        }
        self.refuse_unanswered(out);
        self.publish(now, out, Subject::Node(self.name_of(self.me)), FactKind::StoppedForeign, why);
        self.send_hello(now, out);
    }

    /// Requests and configurations that this node has sent to the members of a discarded state get no answer from them.
    fn refuse_unanswered(&mut self, out: &mut EngineOutput) {
        for id in std::mem::take(&mut self.unanswered).into_keys() {
            out.actions.push(Action::Answer { id, answer: refused(ResultCode::TryAgain, try_again()) });
        }
        for (offer, conf) in std::mem::take(&mut self.offers) {
            let text = format!("version {} was rejected: the cluster has just re-formed", conf.version);
            out.actions.push(Action::AnswerConf { offer, result: refused_conf("not-stored", text) });
        }
    }
}

/// Clients may still wait for requests of a discarded state. The new state has their result, will have it, or lacks the
/// request.
fn finish_open_requests(open: Vec<RequestId>, state: &ReplicatedState, out: &mut EngineOutput) {
    for id in open {
        let outcome = match state.requests.iter().find(|record| record.id == id) {
            Some(record) => record.outcome.clone(),
            None => Some(Outcome { code: ResultCode::TryAgain, owner: None, text: try_again().text() }),
        };
        out.actions.extend(outcome.map(|outcome| Action::Finish { id, outcome }));
    }
}

fn try_again() -> Sentence {
    sentence!("the cluster has just re-formed; try again")
}
