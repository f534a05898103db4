//! What a member concludes from a probe while a node outside of its partition may hold the addresses. A holder that
//! lives keeps the service unless there is evidence against it. Without any sign of it, this node is the last resort.

use std::collections::BTreeSet;

use model::ids::{NodeId, Time};

use super::AddressWatch;
use super::probes::{Purpose, answers_of, has_answered, has_evidence};
use crate::addresses::{ClientResponse, HolderClaim, NeighborAnswer, ProbeResult};
use crate::engine::Engine;
use crate::state::address_record::{OutsideHolder, ProbeVerdict};
use crate::state::record::ServiceRecord;

/// A daemon that runs sends several claims in this time. A lost owner hangs if its server has not responded either.
const HANG_MS: u64 = 600;
/// A node whose neighbors are silent too waits this long for a sign. Some network cards need a second to notice that
/// their cable is out.
const LAST_RESORT_MS: u64 = 1_000;
/// After this many lost pings in a row, the answers for a holder come from the cache of a switch.
const MISSED_ECHOES_MAX: u32 = 2;

/// The result of a probe, and its time.
type Finding<'a> = (Time, &'a ProbeResult);

impl AddressWatch {
    pub(super) fn claim_of(&self, node: NodeId, at: Time) -> Option<&HolderClaim> {
        self.claims.heard_at(at).find(|claim| claim.node == node)
    }
}

impl Engine {
    pub(super) fn verdict(&self, record: &ServiceRecord, watch: &AddressWatch) -> Option<ProbeVerdict> {
        let Purpose::Contest { holders, .. } = &watch.probe.purpose else { return None };
        let (at, result) = watch.probe.result.as_ref().map(|(at, result)| (*at, result))?;
        let living =
            BTreeSet::from_iter(holders.iter().copied().filter(|it| self.shows_life(watch, *it, (at, result))));
        let is_doubtful = living.is_empty() && !watch.contact.is_steady(at);
        let knows_nobody = result.neighbor_answers.iter().all(|answer| *answer == NeighborAnswer::NoneKnown);
        Some(ProbeVerdict {
            holder: self.outside_holder(record, watch, &living, (at, result)),
            is_ready: !is_doubtful || knows_nobody || at.since_ms(watch.probe.quiet_since) >= LAST_RESORT_MS,
            is_doubtful,
        })
    }

    /// Whether the node sends claims, or its kernel answers on one of the networks.
    pub(super) fn shows_life(&self, watch: &AddressWatch, node: NodeId, (at, result): Finding<'_>) -> bool {
        let Some(record) = self.record_of(&watch.name) else { return false };
        let is_hung = record.addresses.taken_from.is_some_and(|owner| owner.hangs && owner.node == node);
        let is_cached = watch.probe.echoing_owner == Some(node)
            && watch.probe.missed_echoes >= MISSED_ECHOES_MAX
            && !self.is_restarting(node);
        watch.claim_of(node, at).is_some()
            || (!is_hung && !is_cached && answers_of(record, node, result).any(|has_answered| has_answered))
    }

    fn is_restarting(&self, node: NodeId) -> bool {
        self.replicated().and_then(|state| state.lost.get(&node)).is_some_and(|lost| lost.restarting && !lost.victim)
    }

    fn outside_holder(
        &self,
        record: &ServiceRecord,
        watch: &AddressWatch,
        living: &BTreeSet<NodeId>,
        (at, result): Finding<'_>,
    ) -> OutsideHolder {
        let keeps = |node: &&NodeId| {
            has_answered(record, **node, result) || !self.is_cut_off(record, watch, **node, (at, result))
        };
        let Some(&node) = living.iter().filter(keeps).max_by_key(|node| record.owner == Some(**node)) else {
            return OutsideHolder::Silent;
        };
        let unserved_ms = match result.clients {
            ClientResponse::Served => 0,
            ClientResponse::Pending => at.since_ms(watch.probe.since),
            ClientResponse::Failing { since } => at.since_ms(since.max(watch.probe.since)),
        };
        // A state that was formed without the holder has no owner.
        let is_holder = record.owner.is_none_or(|owner| owner == node) && has_answered(record, node, result);
        // It took the addresses without claims, so it may run another server than the one that the checks expect.
        let has_other_conf = self.is_alone() && watch.claims.has_yielded_without_claims;
        let has_daemon = self.is_restarting(node) || living.iter().any(|node| watch.claim_of(*node, at).is_some());
        if is_holder && !has_daemon && !has_other_conf && unserved_ms >= HANG_MS {
            OutsideHolder::Hangs(node)
        } else {
            OutsideHolder::Answers(node)
        }
    }

    /// Whether there is evidence that the clients do not reach a living holder. Its silence is none, because the fault
    /// may be on this node.
    fn is_cut_off(
        &self,
        record: &ServiceRecord,
        watch: &AddressWatch,
        node: NodeId,
        (at, result): Finding<'_>,
    ) -> bool {
        let Some(claim) = watch.claim_of(node, at) else {
            return has_evidence(record, node, result) && at.since_ms(watch.probe.since) >= HANG_MS;
        };
        let is_worse = !claim.lacks_score() && self.own_claim(at, watch).is_better_connected(claim);
        (result.has_carrier && !claim.has_carrier) || (is_worse && has_evidence(record, node, result))
    }
}
