//! Two nodes that hold the same addresses find each other by their claims, and the one with the lower rank yields.
//! While all nodes are members, the law keeps them apart and nothing is sent.

use model::ids::{NodeId, ServiceName, Time};

use super::AddressWatch;
use crate::addresses::{AddressTask, HolderClaim};
use crate::engine::{Engine, EngineOutput};
use crate::message::Message;
use crate::runner::without_fencing::Holding;

/// Two holders must be one within a second, even if a claim or two are lost.
const CLAIM_PAUSE_MS: u64 = 250;
/// A node that has sent no claim for this long no longer holds the addresses.
const CLAIM_LIFE_MS: u64 = 1_000;

#[derive(Debug, Clone, Default)]
pub(super) struct ClaimState {
    /// Set while this node sends claims.
    pub(super) next_at: Option<Time>,
    /// The last claim of another node on a link of the addresses, and when it arrived.
    heard: Option<(Time, HolderClaim)>,
    /// As of the last state. A node has none while it rejoins.
    generation: u64,
    /// This node has given way to a holder that has sent no claim since.
    pub(super) has_yielded_without_claims: bool,
}

impl ClaimState {
    /// The claim of another node that held the addresses at this time.
    pub(super) fn heard_at(&self, time: Time) -> Option<&HolderClaim> {
        self.heard.as_ref().filter(|(at, _)| time.since_ms(*at) < CLAIM_LIFE_MS).map(|(_, claim)| claim)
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
        self.addresses.services.values().any(|watch| watch.name == *service && watch.claims.heard_at(now).is_some())
    }

    fn own_claim(&self, watch: &AddressWatch) -> HolderClaim {
        HolderClaim {
            instance: watch.instance.clone(),
            node: self.me,
            has_carrier: !watch.probe.lacks_carrier,
            reaches_targets: self.reaches_targets(&watch.name),
            generation: watch.claims.generation,
            has_yielded: false,
            is_indirect: false,
        }
    }

    pub(super) fn send_claim(&self, now: Time, watch: &mut AddressWatch, out: &mut EngineOutput) {
        if let Some(state) = self.replicated()
            && let Some(record) = state.services.get(&watch.name).filter(|record| record.owner == Some(self.me))
        {
            watch.claims.generation = if state.is_alone { 0 } else { record.addresses.generation.saturating_add(1) };
        }
        if self.runner.holding(&watch.name) != Holding::Yes {
            watch.claims.next_at = None;
            return;
        }
        // A node that has been paused does not know yet that it was replaced.
        if !self.is_divided() && watch.claims.heard_at(now).is_none() {
            // Clients on the other side of the split may still have the hardware address of the other holder.
            if watch.claims.next_at.take().is_some() && self.is_started_here(watch) {
                watch.run(AddressTask::Announce, out);
            }
            return;
        }
        if watch.claims.next_at.is_none_or(|at| at <= now) {
            watch.claims.next_at = Some(now.plus_ms(CLAIM_PAUSE_MS));
            watch.run(AddressTask::Claim(self.own_claim(watch)), out);
        }
    }

    fn is_started_here(&self, watch: &AddressWatch) -> bool {
        self.runner.services.get(&watch.name).is_some_and(|entry| entry.work.runs_completely())
    }

    pub(crate) fn handle_claim(&mut self, now: Time, claim: HolderClaim, out: &mut EngineOutput) {
        let mut watches = std::mem::take(&mut self.addresses);
        let watch = watches.services.values_mut().find(|watch| watch.instance == claim.instance);
        // A deleted node may still have the key.
        let is_peer = claim.node != self.me && self.conf().is_some_and(|conf| conf.node_by_id(claim.node).is_some());
        if let Some(watch) = watch.filter(|_| is_peer) {
            self.answer_claim(now, watch, &claim, out);
            if !claim.is_indirect {
                watch.probe.contested_probes = 0;
                watch.claims.has_yielded_without_claims = false;
                watch.claims.heard = (!claim.has_yielded).then_some((now, claim));
            }
        }
        self.addresses = watches;
    }

    fn answer_claim(&mut self, now: Time, watch: &AddressWatch, claim: &HolderClaim, out: &mut EngineOutput) {
        let own = self.own_claim(watch);
        match self.runner.holding(&watch.name) {
            Holding::No => {}
            Holding::Remains if claim.has_yielded || claim.is_indirect => {}
            Holding::Remains => watch.run(AddressTask::Remove, out),
            // The link of the addresses may be split, and nothing shows on which side the clients are. Both serve.
            Holding::Yes if claim.is_indirect && own.connection() >= claim.connection() => {}
            Holding::Yes if claim.has_yielded || own.rank() > claim.rank() => watch.run(AddressTask::Announce, out),
            Holding::Yes => self.yield_service(now, watch, (claim.node, claim.generation), out),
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
        watch: &AddressWatch,
        (winner, generation): (NodeId, u64),
        out: &mut EngineOutput,
    ) {
        watch.run(AddressTask::Remove, out);
        watch.run(AddressTask::Claim(HolderClaim { has_yielded: true, ..self.own_claim(watch) }), out);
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
