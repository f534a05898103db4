//! How this node gets the shared state: it forms the cluster with others, or receives a snapshot from the
//! coordinator. Also how it discards its state; `merging` decides when.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::conf::types::Conf;
use model::feature;
use model::ids::{NodeId, Time};
use model::rhel6_text::ResultCode;
use model::sentence;
use model::sentence::Sentence;
use model::status::{FactKind, Outcome, Subject};

use crate::engine::membership::progress::{DaemonPhase, LeaveProgress};
use crate::engine::membership::releases::{may_admit_unsupported, newest_conf};
use crate::engine::outbox::Outbox;
use crate::engine::renames::update_hello;
use crate::engine::requests::{refused, refused_conf};
use crate::engine::{Engine, EngineOutput, HELLO_AGAIN_MS, JoinedState, SILENT_FOUNDER_MS};
use crate::event::Action;
use crate::fold::step::FoldEffects;
use crate::message::{Hello, Message, StateTag};
use crate::runner::ServicesToKeep;
use crate::state::replicated::ReplicatedState;
use crate::types::{ConfText, ViewTag};

/// Maximum messages buffered for replay while the node waits for a snapshot. On overflow, the hello is resent.
const BUFFER_MAX: usize = 10_000;

/// Maximum pieces per snapshot, far more than any state needs.
const PIECES_MAX: u32 = 10_000;

impl Engine {
    pub(crate) fn send_hello(&mut self, now: Time, out: &mut EngineOutput) {
        if self.stage != DaemonPhase::InGroup || self.departure == LeaveProgress::Goodbye {
            return;
        }
        self.joining.nonce += 1;
        self.joining.pieces.clear();
        self.joining.repeat_at = self.joined.is_none().then(|| now.plus_ms(HELLO_AGAIN_MS));
        let stateless = self.joined.is_none();
        let state = self.state_tag();
        self.joining.own_partition = self.replicated().map(ReplicatedState::partition);
        out.multicast(Message::Hello(Box::new(Hello {
            nonce: self.joining.nonce,
            at: now,
            view: self.view_tag,
            incarnation: self.incarnation,
            boot: self.boot.clone(),
            protocol: self.protocol,
            state,
            claims: self.runner.claims(),
            instances: self.runner.instances(),
            conf: if stateless { self.disk.clone() } else { None },
            withheld_conf: None,
            intents: if stateless { self.intents.clone() } else { None },
            partition: self.joining.own_partition.clone(),
            rejoin: self.joining.rejoin,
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

    pub(crate) fn handle_without_state(&mut self, now: Time, from: NodeId, message: Message, out: &mut EngineOutput) {
        match message {
            Message::Hello(hello) => {
                if hello.view != self.view_tag {
                    return;
                }
                if from == self.me && hello.nonce == self.joining.nonce {
                    self.joining.own_hello_seen = true;
                    self.joining.buffer.clear();
                } else if self.joining.own_hello_seen {
                    self.keep(from, Message::Hello(hello.clone()));
                }
                self.joining.hellos.insert(from, *hello);
            }
            Message::Found { at, view, members, is_alone } => {
                self.handle_found(at, (view, is_alone), &members, out);
                // A member has sent another hello meanwhile: form the cluster from the newest hellos.
                self.joining.found_sent &= from != self.me || self.joined.is_some();
            }
            Message::Snapshot { to, nonce, view: _, state } => {
                if to == self.me && nonce == self.joining.nonce && self.joining.own_hello_seen {
                    self.install(now, *state, out);
                }
            }
            Message::SnapshotPiece { to, nonce, number, count, text } => {
                if to == self.me && nonce == self.joining.nonce && self.joining.own_hello_seen {
                    self.take_piece(now, from, number, count, text, out);
                }
            }
            Message::UpgradeRequired { node } if node == self.me => self.handle_upgrade_required(now, out),
            Message::Goodbye { incarnation } if from == self.me && incarnation == self.incarnation => {
                self.go(out);
            }
            other => {
                if self.joining.own_hello_seen {
                    self.keep(from, other);
                }
            }
        }
    }

    /// Adds a piece of the snapshot; the last one completes it. If anything is wrong with it, the next hello requests
    /// a new one.
    fn take_piece(&mut self, now: Time, from: NodeId, number: u32, count: u32, text: String, out: &mut EngineOutput) {
        let pieces = self.joining.pieces.entry(from).or_default();
        if number as usize != pieces.len() || count > PIECES_MAX {
            return;
        }
        pieces.push(text);
        if pieces.len() < count as usize {
            return;
        }
        if let Ok(state) = serde_json::from_str(&std::mem::take(pieces).concat()) {
            self.install(now, state, out);
        }
    }

    /// The current state for a joining node, in one message, or in several if it is too long.
    fn give_state(&self, state: &ReplicatedState, to: NodeId, hello: &Hello, out: &mut EngineOutput) {
        let nonce = hello.nonce;
        let text = serde_json::to_string(state).unwrap_or_default();
        if text.len() <= self.piece_bytes {
            let state = Box::new(state.clone());
            return out.multicast(Message::Snapshot { to, nonce, view: self.view_tag, state });
        }
        let pieces = cut(&text, self.piece_bytes);
        let count = u32::try_from(pieces.len()).unwrap_or(u32::MAX);
        for (number, text) in (0..).zip(pieces) {
            out.multicast(Message::SnapshotPiece { to, nonce, number, count, text });
        }
    }

    fn keep(&mut self, from: NodeId, message: Message) {
        if self.joining.buffer.len() >= BUFFER_MAX {
            self.joining.own_hello_seen = false;
            self.joining.buffer.clear();
            return;
        }
        self.joining.buffer.push((from, message));
    }

    /// Forms the cluster: every member listed builds the same state from the same hellos.
    fn handle_found(
        &mut self,
        at: Time,
        (view, is_alone): (ViewTag, bool),
        members: &BTreeMap<NodeId, u64>,
        out: &mut EngineOutput,
    ) {
        let complete =
            members.iter().all(|(node, nonce)| self.joining.hellos.get(node).is_some_and(|h| h.nonce == *nonce));
        let fresh = self.joining.hellos.values().all(|hello| hello.state.is_none());
        if view != self.view_tag || !complete || !fresh {
            return;
        }
        if !members.contains_key(&self.me) {
            // The next snapshot includes everything up to this point; no earlier message may be replayed on top of
            // it.
            self.joining.buffer.clear();
            // Their hellos are outdated: from now on they have a state, and no second cluster is formed.
            self.joining.members_with_state.extend(members.keys());
            return;
        }
        let mut hellos: BTreeMap<NodeId, Hello> = self
            .joining
            .hellos
            .iter()
            .filter(|(id, _)| members.contains_key(id))
            .map(|(&id, h)| (id, h.clone()))
            .collect();
        let Some(conf_text) = newest_conf(hellos.values()) else { return };
        let Some(conf) = self.compile(&conf_text) else { return };
        if hellos.values().any(|hello| !feature::can_run(&conf, hello.protocol)) {
            self.joining.members_with_state.extend(members.keys().filter(|node| **node != self.me));
            // No other proposal with this hello may form a second cluster.
            self.joining.hellos.remove(&self.me);
            return self.step_aside(at, out);
        }
        hellos.values_mut().for_each(|hello| update_hello(&conf, hello));
        let mut folded = FoldEffects::default();
        let state = ReplicatedState::found(at, &conf, conf_text, (view, is_alone), &hellos, &mut folded);
        self.enter_state(state, conf, out);
        self.give_out(folded, out);
        // A node whose hello came too late to be listed is now a joining node. Waiting for its next hello would take
        // seconds.
        let late: Vec<(NodeId, Hello)> = self
            .joining
            .hellos
            .iter()
            .filter(|(id, _)| !hellos.contains_key(id))
            .map(|(&id, hello)| (id, hello.clone()))
            .collect();
        for (id, hello) in late {
            self.joining.hellos.remove(&id);
            self.handle_hello(at, id, hello, out);
        }
    }

    fn install(&mut self, now: Time, state: ReplicatedState, out: &mut EngineOutput) {
        let Some(conf) = self.compile(&state.conf) else { return };
        if !state.members.contains_key(&self.me) {
            return;
        }
        if !self.can_follow(&state, &conf) {
            return self.step_aside(now, out);
        }
        self.enter_state(state, conf, out);
        for (from, message) in std::mem::take(&mut self.joining.buffer) {
            self.handle_delivered(now, from, message, out);
        }
    }

    /// This is usually the configuration on this node's disk, which need not be parsed again.
    fn compile(&self, conf: &ConfText) -> Option<Arc<Conf>> {
        let is_on_disk = self.disk.as_ref().is_some_and(|disk| disk.text == conf.text);
        match self.disk_conf.as_ref().filter(|known| is_on_disk && known.version == conf.version) {
            Some(known) => Some(Arc::clone(known)),
            None => model::conf::load_view(&conf.text).map(Arc::new),
        }
    }

    fn enter_state(&mut self, state: ReplicatedState, conf: Arc<Conf>, out: &mut EngineOutput) {
        self.joining.repeat_at = None;
        self.outbox = Outbox::default();
        self.findings_sent.clear();
        self.joining.is_turned_away = false;
        self.joining.has_stepped_aside = false;
        self.joining.rejoin = None;
        self.finish_open_requests(&state, out);
        self.dirty = true;
        // A version never decreases: a newer one on this node was active once, or an administrator saved it here. It
        // is sent to all members.
        self.newer = self.disk.take().filter(|disk| disk.version > state.conf.version);
        if self.newer.is_none() && self.disk_digest.as_ref() != Some(&state.conf.digest) {
            out.actions.push(Action::StoreConf { conf: state.conf.clone() });
            out.actions.push(Action::SwitchConf { conf: state.conf.clone(), reload_corosync: false });
            self.disk_digest = Some(state.conf.digest.clone());
        }
        if let Some(offer) = &state.offer {
            // Every member must save it, including those that joined after it was sent.
            let lacking = model::conf::load_view(&offer.conf.text).and_then(|next| state.too_old_member(&next));
            self.store_offer(lacking, offer.conf.clone(), out);
        }
        // Also kept here: if this member discards its state later, its hello contains these intents, not the ones it
        // once read from disk.
        if !state.is_alone {
            self.intents = Some(state.intents(&conf));
            out.actions.push(Action::SaveIntents(state.intents(&conf)));
        }
        self.runner.take_names(&conf);
        self.disk = Some(self.newer.clone().unwrap_or_else(|| state.conf.clone()));
        self.disk_conf = Some(Arc::clone(&conf));
        self.joined = Some(JoinedState { state, conf });
    }

    /// Clients may still wait for requests of a discarded state. The new state has their result, will have it, or lacks
    /// the request.
    fn finish_open_requests(&mut self, state: &ReplicatedState, out: &mut EngineOutput) {
        for id in std::mem::take(&mut self.joining.open_requests) {
            let outcome = match state.requests.iter().find(|record| record.id == id) {
                Some(record) => record.outcome.clone(),
                None => {
                    let text = sentence!("the cluster has just re-formed; try again").text();
                    Some(Outcome { code: ResultCode::TryAgain, owner: None, text })
                }
            };
            out.actions.extend(outcome.map(|outcome| Action::Finish { id, outcome }));
        }
    }

    pub(crate) fn handle_hello(&mut self, now: Time, from: NodeId, mut hello: Hello, out: &mut EngineOutput) {
        if hello.view != self.view_tag {
            return;
        }
        let is_first_hello = self.joining.hellos.insert(from, hello.clone()).is_none();
        if let Some(theirs) = hello.state {
            if from != self.me {
                self.compare_histories(now, (from, &theirs), hello.partition.as_ref(), out);
            }
            return;
        }
        if self.replicated().is_some_and(|state| may_admit_unsupported(state, &hello)) {
            return self.step_aside(now, out);
        }
        if let Some(joined) = &self.joined {
            update_hello(&joined.conf, &mut hello);
        }
        let mut admitted = false;
        self.fold(out, |state, conf, folded| admitted = state.fold_hello(hello.at, conf, from, &hello, folded));
        if from == self.me {
            // Sent before this node formed the cluster. The others now treat it as a joining node, so it reports its
            // progress again.
            return;
        }
        if !admitted && is_first_hello {
            self.report_too_old(now, from, hello.protocol, out);
        }
        let giver = self.replicated().filter(|state| admitted && state.coordinator() == Some(self.me));
        if let Some(state) = giver {
            self.give_state(state, from, &hello, out);
        }
    }

    /// Discards the state, and joins as a new node.
    pub(crate) fn demote(&mut self, now: Time, text: Sentence, keep: ServicesToKeep, out: &mut EngineOutput) {
        // The other nodes may have sent their hello before they had the state, and do not send another while the
        // membership stays the same.
        let joined = self.joined.take();
        self.quorate.ring_before = 0;
        self.quorate.last_ring = 0;
        let others = joined.iter().flat_map(|joined| joined.state.members_with_state());
        self.joining.members_with_state.extend(others.filter(|id| *id != self.me));
        self.forget_pending_decisions();
        self.joining.buffer.clear();
        self.joining.own_hello_seen = false;
        if let LeaveProgress::Leaving { announced } | LeaveProgress::Restarting { announced } = &mut self.departure {
            *announced = false;
        }
        self.runner.stop_all(keep, &mut out.actions);
        if keep == ServicesToKeep::Nothing {
            self.databases.stop_all();
        }
        if let Some(joined) = &joined {
            let open = joined.state.requests.iter().filter(|it| it.outcome.is_none() && it.refused.is_none());
            self.joining.open_requests = open.map(|it| it.id.clone()).collect();
            self.runner.stop_guests(&joined.conf, &mut out.actions);
        }
        for (id, _) in std::mem::take(&mut self.unanswered) {
            out.actions.push(Action::Answer {
                id,
                answer: refused(ResultCode::TryAgain, sentence!("the cluster has just re-formed; try again")),
            });
        }
        for (offer, conf) in std::mem::take(&mut self.offers) {
            let text = format!("version {} was rejected: the cluster has just re-formed", conf.version);
            out.actions.push(Action::AnswerConf { offer, result: refused_conf("not-stored", text) });
        }
        self.publish(now, out, Subject::Node(self.name_of(self.me)), FactKind::StoppedForeign, text);
        self.send_hello(now, out);
    }

    /// Reports that this node has the state, and that it runs nothing that it does not own.
    pub(crate) fn send_ready(&mut self, now: Time, out: &mut EngineOutput) {
        let me = self.me;
        let known = self.replicated().and_then(|state| Some((state, state.members.get(&me)?)));
        let Some((state, member)) = known.filter(|(_, member)| !member.clean) else { return };
        let granted = state.owned_by(me).cloned().collect::<BTreeSet<_>>();
        let clean = self.runner.claims().keys().all(|service| granted.contains(service));
        if clean || !member.has_state {
            self.offer_report(now, Message::Ready { at: now, incarnation: self.incarnation, clean }, false, out);
        }
    }

    /// The lowest node forms the cluster when no node has a state, all have sent a hello (or timed out), and there is
    /// quorum. For the exception, see `without_fencing::alone`.
    pub(crate) fn found(&mut self, now: Time, out: &mut EngineOutput) {
        let joining = &self.joining;
        if self.joined.is_some() || joining.found_sent || self.stage != DaemonPhase::InGroup || !joining.own_hello_seen
        {
            return;
        }
        let stateless = self.joining.members_with_state.is_empty()
            && self.joining.hellos.values().all(|hello| hello.state.is_none());
        let lowest = self.joining.hellos.keys().next() == Some(&self.me);
        // A node whose daemon is still starting may have newer intents or a newer configuration.
        let expected = self.ring.members.iter().copied().chain(self.view.iter().map(|member| member.node));
        let all_there = expected.into_iter().all(|node| self.joining.hellos.contains_key(&node));
        let waited = !self.joining.awaits_all && now >= self.view_at.plus_ms(SILENT_FOUNDER_MS);
        let is_alone = self.start_alone_at().is_some_and(|at| at <= now);
        if stateless
            && lowest
            && (all_there || waited)
            && (self.is_quorate() || is_alone)
            && !self.departure.is_leaving()
        {
            self.joining.found_sent = true;
            let hellos = &self.joining.hellos;
            let is_mixed = hellos.values().any(|hello| hello.protocol < self.protocol);
            let newest = is_mixed.then(|| self.compile(&newest_conf(hellos.values())?)).flatten();
            let can_read = |hello: &Hello| newest.as_ref().is_none_or(|conf| feature::can_run(conf, hello.protocol));
            let members =
                hellos.iter().filter(|(_, hello)| can_read(hello)).map(|(&id, hello)| (id, hello.nonce)).collect();
            out.multicast(Message::Found { at: now, view: self.view_tag, members, is_alone });
        }
    }
}

/// Splits a text into pieces of at most this many bytes, never inside a character.
fn cut(text: &str, bytes: usize) -> Vec<String> {
    let mut pieces = Vec::new();
    let mut rest = text;
    while !rest.is_empty() {
        let mut end = bytes.min(rest.len());
        while !rest.is_char_boundary(end) {
            end -= 1;
        }
        // A character longer than a piece is not split.
        if end == 0 {
            end = rest.chars().next().map_or(rest.len(), char::len_utf8);
        }
        let (piece, after) = rest.split_at(end);
        pieces.push(piece.to_owned());
        rest = after;
    }
    pieces
}

#[cfg(test)]
mod tests {
    use super::cut;

    #[test]
    fn a_text_is_cut_between_characters_and_no_piece_is_longer_than_asked() {
        assert_eq!(cut("ab\u{fc}cd", 3), ["ab", "\u{fc}c", "d"]);
        assert_eq!(cut("ab\u{fc}", 2), ["ab", "\u{fc}"]);
        // A character longer than a piece is not split.
        assert_eq!(cut("a\u{65e5}b", 2), ["a", "\u{65e5}", "b"]);
        assert!(cut("", 2).is_empty());
    }
}
