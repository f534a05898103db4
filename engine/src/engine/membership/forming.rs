//! How nodes form a cluster when none of them has a state. The lowest node proposes a list of hellos
//! (`Message::Found`). When that is delivered, every node on the list builds the same state from these hellos.

use std::collections::BTreeMap;

use model::feature;
use model::ids::{NodeId, Time};

use crate::engine::membership::progress::{DaemonPhase, JoinPhase};
use crate::engine::membership::releases::newest_conf;
use crate::engine::renames::update_hello;
use crate::engine::{Engine, EngineOutput, SILENT_FOUNDER_MS};
use crate::fold::step::FoldEffects;
use crate::message::{Hello, Message};
use crate::state::replicated::ReplicatedState;
use crate::types::ViewTag;

/// The fields of `Message::Found`.
pub(super) struct ClusterProposal {
    pub(super) at: Time,
    pub(super) view: ViewTag,
    /// The first members, and the nonces of their hellos.
    pub(super) members: BTreeMap<NodeId, u64>,
    pub(super) is_alone: bool,
}

impl Engine {
    /// Proposes a cluster if it is this node's turn. That needs quorum, except in `without_fencing::alone`.
    pub(crate) fn propose_cluster(&mut self, now: Time, out: &mut EngineOutput) {
        let is_ready = matches!(self.joining.phase, JoinPhase::AwaitingState(_))
            && self.stage == DaemonPhase::InGroup
            && !self.departure.is_leaving();
        let is_lowest = self.joining.hellos.keys().find(|node| !self.is_known_voter(**node)) == Some(&self.me);
        if !is_ready || !is_lowest || self.knows_of_cluster() || self.awaits_hellos(now) {
            return;
        }
        let is_alone = self.start_alone_at().is_some_and(|at| at <= now);
        if self.is_quorate() || is_alone {
            self.joining.phase.begin_proposal();
            out.multicast(Message::Found { at: now, view: self.view_tag, members: self.first_members(), is_alone });
        }
    }

    fn knows_of_cluster(&self) -> bool {
        self.joining.members_with_state.iter().any(|node| !self.is_known_voter(*node)) || self.has_hello_with_state()
    }

    fn has_hello_with_state(&self) -> bool {
        self.joining.hellos.values().any(|hello| hello.state.is_some())
    }

    /// A node whose daemon is still starting may have newer intents or a newer configuration.
    fn awaits_hellos(&self, now: Time) -> bool {
        let mut expected = self.ring.members.iter().copied().chain(self.view.iter().map(|member| member.node));
        let has_timed_out = !self.joining.awaits_all && now >= self.view_at.plus_ms(SILENT_FOUNDER_MS);
        !has_timed_out && expected.any(|node| !self.joining.hellos.contains_key(&node))
    }

    /// All nodes that have sent a hello, except those whose release is too old.
    fn first_members(&self) -> BTreeMap<NodeId, u64> {
        let hellos = &self.joining.hellos;
        let conf = newest_conf(hellos.values()).and_then(|text| self.parse_conf(&text));
        let can_run = |hello: &Hello| conf.as_ref().is_none_or(|conf| feature::can_run(conf, hello.protocol));
        hellos.iter().filter(|(_, hello)| can_run(hello)).map(|(&node, hello)| (node, hello.nonce)).collect()
    }

    pub(super) fn handle_proposal(&mut self, from: NodeId, proposal: &ClusterProposal, out: &mut EngineOutput) {
        if from == self.me {
            // If it is outdated, this node makes a new one from the newest hellos.
            self.joining.phase.end_proposal();
        }
        let Some(hellos) = self.proposed_hellos(proposal) else { return };
        if hellos.contains_key(&self.me) {
            self.form_cluster(proposal, hellos, out);
        } else {
            self.note_cluster_of_others(proposal);
        }
    }

    /// `None` if the proposal is outdated: the membership has changed, a listed node has sent a newer hello, or a node
    /// with a state has appeared.
    fn proposed_hellos(&self, proposal: &ClusterProposal) -> Option<BTreeMap<NodeId, Hello>> {
        if proposal.view != self.view_tag || self.has_hello_with_state() {
            return None;
        }
        let listed = |(node, nonce): (&NodeId, &u64)| {
            self.joining.hellos.get(node).filter(|hello| hello.nonce == *nonce).map(|hello| (*node, hello.clone()))
        };
        proposal.members.iter().map(listed).collect()
    }

    /// The listed nodes have formed a cluster without this one, which must join it instead of forming a second one.
    fn note_cluster_of_others(&mut self, proposal: &ClusterProposal) {
        self.joining.members_with_state.extend(proposal.members.keys().filter(|node| **node != self.me));
        // They apply this node's hello only now, so their snapshot will not need the messages before this one.
        if let Some(backlog) = self.joining.phase.backlog() {
            backlog.messages.clear();
        }
    }

    fn form_cluster(
        &mut self,
        proposal: &ClusterProposal,
        mut hellos: BTreeMap<NodeId, Hello>,
        out: &mut EngineOutput,
    ) {
        let ClusterProposal { at, view, is_alone, .. } = *proposal;
        let Some(text) = newest_conf(hellos.values()) else { return };
        let Some(conf) = self.parse_conf(&text) else { return };
        if hellos.values().any(|hello| !feature::can_run(&conf, hello.protocol)) {
            self.note_cluster_of_others(proposal);
            // No other proposal with this hello may form a second cluster.
            self.joining.hellos.remove(&self.me);
            return self.step_aside(at, out);
        }
        hellos.values_mut().for_each(|hello| update_hello(&conf, hello));
        let mut folded = FoldEffects::default();
        let state = ReplicatedState::from_hellos(at, &conf, text, (view, is_alone), &hellos, &mut folded);
        self.enter_state(state, conf, out);
        self.give_out(folded, out);
        // The nodes that are not listed join now. Waiting for their next hello would take seconds.
        let unlisted = Vec::from_iter(self.joining.hellos.extract_if(.., |node, _| !hellos.contains_key(node)));
        for (node, hello) in unlisted {
            self.handle_hello(at, node, hello, out);
        }
    }
}
