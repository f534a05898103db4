//! Two nodes that hold the same addresses find each other by their claims, and the one with the lower rank yields.
//! A holder never yields to one that does not hear it. While all nodes are members, the law keeps them apart and
//! nothing is sent.

use std::collections::BTreeMap;

use model::ids::{NodeId, ServiceName, Time};

use super::AddressWatch;
use crate::addresses::{AddressTask, ClaimContact, HolderClaim};
use crate::engine::{Engine, EngineOutput};
use crate::message::Message;
use crate::runner::without_fencing::Holding;

/// Two holders must be one within a second, even if a claim or two are lost.
const CLAIM_PAUSE_MS: u64 = 250;
/// A node that has sent no claim for this long no longer holds the addresses.
const CLAIM_LIFE_MS: u64 = 1_000;

/// A rival that has not echoed the claims of this node in this time does not hear them.
const ECHO_MS: u64 = 3 * CLAIM_PAUSE_MS;

/// A node that yields often has a port that loses frames, so it says so several times.
const YIELD_REPEATS: u32 = 4;
const YIELD_PAUSE_MS: u64 = 100;

/// A claim must fit into one frame.
const NEIGHBORS_MAX: usize = 12;

/// Another node that claims the addresses.
#[derive(Debug, Clone)]
struct Rival {
    claim: HolderClaim,
    first_heard: Time,
    last_heard: Time,
}

#[derive(Debug, Clone, Default)]
pub(super) struct ClaimState {
    /// Set while this node sends claims.
    pub(super) next_at: Option<Time>,
    sent: Option<HolderClaim>,
    yield_repeats: u32,
    rivals: BTreeMap<NodeId, Rival>,
    /// As of the last state. A node has none while it rejoins.
    generation: u64,
    is_doubtful: bool,
    /// This node keeps the addresses although a rival has them too.
    pub(super) keeps_against_rival: bool,
    /// This node has given way to a holder that has sent no claim since.
    pub(super) has_yielded_without_claims: bool,
}

impl ClaimState {
    /// The claims of the other nodes that held the addresses at this time.
    pub(super) fn heard_at(&self, time: Time) -> impl Iterator<Item = &HolderClaim> {
        self.rivals.values().filter(move |it| time.since_ms(it.last_heard) < CLAIM_LIFE_MS).map(|it| &it.claim)
    }

    pub(super) fn has_rivals(&self) -> bool {
        !self.rivals.is_empty()
    }

    /// A rival that has had ample time to hear this node, and since when it claims the addresses.
    pub(super) fn deaf_rival(&self, me: NodeId) -> Option<(NodeId, Time)> {
        let is_deaf = |rival: &&Rival| {
            rival.last_heard.since_ms(rival.first_heard) >= 2 * ECHO_MS
                && rival.claim.contact.as_ref().is_some_and(|contact| !contact.hears.contains(&me))
        };
        self.rivals
            .values()
            .find(is_deaf)
            .filter(|_| self.keeps_against_rival)
            .map(|it| (it.claim.node, it.first_heard))
    }

    fn forget_silent_rivals(&mut self, now: Time) {
        self.rivals.retain(|_, rival| now.since_ms(rival.last_heard) < CLAIM_LIFE_MS);
        self.keeps_against_rival &= self.has_rivals();
    }

    /// Returns for how long the node has been a rival.
    fn note(&mut self, now: Time, claim: &HolderClaim) -> u64 {
        self.forget_silent_rivals(now);
        let first_heard = self.rivals.remove(&claim.node).map_or(now, |rival| rival.first_heard);
        if !claim.has_yielded {
            self.rivals.insert(claim.node, Rival { claim: claim.clone(), first_heard, last_heard: now });
        }
        now.since_ms(first_heard)
    }
}

impl Engine {
    /// Whether another node may hold addresses without this node's knowledge.
    pub(crate) fn is_divided(&self) -> bool {
        self.joined.as_ref().is_none_or(|joined| {
            let clean = joined.state.members.values().filter(|member| member.clean).count();
            clean < joined.conf.nodes.len() || !self.is_quorate()
        })
    }

    /// Whether another node claims the addresses of the service.
    pub(crate) fn hears_claim(&self, now: Time, service: &ServiceName) -> bool {
        self.addresses.services.get(service).is_some_and(|watch| watch.claims.heard_at(now).next().is_some())
    }

    pub(super) fn own_claim(&self, now: Time, watch: &AddressWatch) -> HolderClaim {
        let known = watch.probe.result.iter();
        HolderClaim {
            instance: watch.instance.clone(),
            node: self.me,
            has_carrier: !watch.probe.lacks_carrier,
            reaches_targets: self.reaches_targets(&watch.name),
            generation: watch.claims.generation,
            has_yielded: false,
            is_indirect: false,
            contact: Some(ClaimContact {
                hears: watch.claims.heard_at(now).map(|claim| claim.node).collect(),
                score: watch.contact.score(now),
                is_doubtful: watch.claims.is_doubtful,
                neighbors: known.flat_map(|(_, result)| result.neighbors.keys()).take(NEIGHBORS_MAX).copied().collect(),
            }),
        }
    }

    /// The claim with which a rival yields can be lost, and some clients may still send to that node.
    pub(super) fn outlast_rivals(&self, now: Time, watch: &mut AddressWatch, out: &mut EngineOutput) {
        let had_rivals = watch.claims.has_rivals();
        watch.claims.forget_silent_rivals(now);
        if had_rivals && !watch.claims.has_rivals() && self.is_started_here(watch) {
            watch.run(AddressTask::Announce, out);
        }
    }

    pub(super) fn send_claim(&self, now: Time, watch: &mut AddressWatch, out: &mut EngineOutput) {
        if let Some(state) = self.replicated()
            && let Some(record) = state.services.get(&watch.name).filter(|record| record.owner == Some(self.me))
        {
            watch.claims.generation = if state.is_alone { 0 } else { record.addresses.generation.saturating_add(1) };
            watch.claims.is_doubtful = record.addresses.is_doubtful;
        }
        if self.runner.holding(&watch.name) != Holding::Yes {
            watch.claims.keeps_against_rival = false;
            return self.repeat_yield(now, watch, out);
        }
        watch.claims.yield_repeats = 0;
        // A node that has been paused does not know yet that it was replaced.
        if !self.is_divided() && !watch.claims.has_rivals() {
            // Clients on the other side of the split may still have the hardware address of the other holder.
            if watch.claims.next_at.take().is_some() && self.is_started_here(watch) {
                watch.run(AddressTask::Announce, out);
            }
            return;
        }
        let claim = self.own_claim(now, watch);
        if watch.claims.next_at.is_none_or(|at| at <= now) || watch.claims.sent.as_ref() != Some(&claim) {
            watch.claims.next_at = Some(now.plus_ms(CLAIM_PAUSE_MS));
            watch.claims.sent = Some(claim.clone());
            watch.run(AddressTask::Claim(claim), out);
        }
    }

    fn repeat_yield(&self, now: Time, watch: &mut AddressWatch, out: &mut EngineOutput) {
        if watch.claims.yield_repeats == 0 {
            watch.claims.next_at = None;
        } else if watch.claims.next_at.is_none_or(|at| at <= now) {
            self.send_yield(now, watch, watch.claims.yield_repeats - 1, out);
        }
    }

    fn send_yield(&self, now: Time, watch: &mut AddressWatch, repeats: u32, out: &mut EngineOutput) {
        watch.claims.yield_repeats = repeats;
        watch.claims.next_at = (repeats > 0).then(|| now.plus_ms(YIELD_PAUSE_MS));
        watch.run(AddressTask::Claim(HolderClaim { has_yielded: true, ..self.own_claim(now, watch) }), out);
    }

    fn is_started_here(&self, watch: &AddressWatch) -> bool {
        self.runner.services.get(&watch.name).is_some_and(|entry| entry.work.runs_completely())
    }

    pub(crate) fn handle_claim(&mut self, now: Time, claim: &HolderClaim, out: &mut EngineOutput) {
        let mut watches = std::mem::take(&mut self.addresses);
        let watch = watches.services.values_mut().find(|watch| watch.instance == claim.instance);
        // A deleted node may still have the key.
        let is_peer = claim.node != self.me && self.conf().is_some_and(|conf| conf.node_by_id(claim.node).is_some());
        if let Some(watch) = watch.filter(|_| is_peer) {
            self.answer_claim(now, watch, claim, out);
            if !claim.is_indirect {
                watch.probe.contested_probes = 0;
                watch.claims.has_yielded_without_claims = false;
            }
        }
        self.addresses = watches;
    }

    fn answer_claim(&mut self, now: Time, watch: &mut AddressWatch, claim: &HolderClaim, out: &mut EngineOutput) {
        let is_overdue = watch.claims.note(now, claim) >= ECHO_MS;
        match self.runner.holding(&watch.name) {
            Holding::No => {}
            Holding::Remains if claim.has_yielded || claim.is_indirect => {}
            Holding::Remains => watch.run(AddressTask::Remove, out),
            Holding::Yes if claim.has_yielded && claim.is_indirect => {}
            Holding::Yes if claim.has_yielded => watch.run(AddressTask::Announce, out),
            Holding::Yes => match contend(&self.own_claim(now, watch), claim, is_overdue) {
                Contention::Open => {}
                Contention::Won if std::mem::replace(&mut watch.claims.keeps_against_rival, true) => {}
                Contention::Won => watch.run(AddressTask::Announce, out),
                Contention::Lost => self.yield_service(now, watch, (claim.node, claim.generation), out),
            },
        }
    }

    /// A node that has started alone may have an outdated cluster.conf. The other node sends no claims if it has
    /// removed this one, or if the addresses now belong to a service that requires fencing.
    pub(super) fn yield_to_holder_without_claims(
        &mut self,
        now: Time,
        watch: &mut AddressWatch,
        out: &mut EngineOutput,
    ) {
        if let Some(holder) = watch.probe.holder_without_claims()
            && self.runner.holding(&watch.name) == Holding::Yes
        {
            watch.claims.has_yielded_without_claims = true;
            self.yield_service(now, watch, (holder, 0), out);
        }
    }

    fn yield_service(
        &mut self,
        now: Time,
        watch: &mut AddressWatch,
        (winner, generation): (NodeId, u64),
        out: &mut EngineOutput,
    ) {
        watch.run(AddressTask::Remove, out);
        self.send_yield(now, watch, YIELD_REPEATS, out);
        let record = self.replicated().and_then(|state| state.services.get(&watch.name));
        let epoch = record.filter(|record| record.owner == Some(self.me)).map(|record| record.epoch);
        if epoch.is_some() {
            out.multicast(Message::Yielded {
                at: now,
                incarnation: self.incarnation,
                service: watch.name.clone(),
                to: winner,
                generation,
            });
        }
        self.runner.give_up(&watch.name, epoch, &mut out.actions);
        self.dirty = true;
    }
}

/// What a holder concludes from the claim of another one.
enum Contention {
    Open,
    Won,
    Lost,
}

/// `is_overdue`: the rival has had time to ask its neighbors, and to echo the claims of this node.
fn contend(own: &HolderClaim, rival: &HolderClaim, is_overdue: bool) -> Contention {
    let awaits_scores = rival.contact.is_some() && (own.lacks_score() || rival.lacks_score()) && !is_overdue;
    // The link of the addresses may be split, and nothing shows on which side the clients are. Both serve.
    let is_apart = rival.is_indirect && !rival.is_better_connected(own);
    let is_echoed = rival.contact.as_ref().is_none_or(|contact| contact.hears.contains(&own.node));
    if awaits_scores || is_apart {
        Contention::Open
    } else if own.outranks(rival) || (!is_echoed && is_overdue) {
        Contention::Won
    } else if is_echoed {
        Contention::Lost
    } else {
        Contention::Open
    }
}
