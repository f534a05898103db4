//! Probes the addresses of a service, and reports the results to the members.

use std::collections::BTreeSet;
use std::net::IpAddr;

use model::feature::Feature;
use model::ids::{Epoch, NodeId, ServiceName, Time};
use model::rhel6_text::ServiceState;

use super::{AddressWatch, hardware_of_nodes};
use crate::addresses::{AddressTask, HardwareAddress, NeighborAnswer, ProbeId, ProbeRequest, ProbeResult};
use crate::engine::{Engine, EngineOutput};
use crate::message::Message;
use crate::runner::without_fencing::Holding;
use crate::state::address_record::{AddressReport, Contact, NetworkReport};
use crate::state::record::ServiceRecord;

/// The pause between probes while a node outside of the partition holds the addresses.
const CONTEST_PAUSE_MS: u64 = 300;
/// The pause while a standby misses the owner, and while a holder asks its neighbors.
const DOUBT_PAUSE_MS: u64 = 700;
/// A standby that hears the owner pauses for this long for each service, but at least for a second.
const VERIFY_PAUSE_MS: u64 = 250;
const VERIFY_PAUSE_MIN_MS: u64 = 1_000;
const QUIET_PAUSE_MS: u64 = 5_000;
/// A standby misses the owner after this many silent probes in a row. It repeats the first one at once.
const SILENT_PROBES_MAX: u32 = 2;
/// A standby that was cut off must hear the owner this often in a row. A lossy port lets some answers through.
const ANSWERED_PROBES_MIN: u32 = 10;
/// A standby checks this often whether the owner answers pings.
const ECHO_EVERY_MS: u64 = 10_000;
/// Claims settle a conflict before this many probes in a row have found it.
const CONTESTED_PROBES_MAX: u32 = 2;

/// What a probe is for. A result counts only for the purpose under which its probe began.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) enum Purpose {
    /// Only the links of this node are read.
    #[default]
    Links,
    /// Does this standby hear the owner?
    Verify { owner: NodeId, epoch: Epoch },
    /// Does one of these nodes hold the addresses, so that the service must not start?
    Contest { holders: BTreeSet<NodeId>, epoch: Epoch },
    /// Do the neighbors answer this holder, which another node misses?
    Hold,
    /// Does the owner that hangs still answer beside this node?
    Guard { hung: NodeId },
    /// Does the other node answer beside this one, which has started alone?
    Alone { peer: NodeId, epoch: Epoch },
}

#[derive(Debug, Clone, Default)]
pub(super) struct ProbeState {
    pub(super) purpose: Purpose,
    /// When the purpose began.
    pub(super) since: Time,
    running: Option<ProbeId>,
    pub(super) due: Time,
    /// The last result under this purpose, and its time.
    pub(super) result: Option<(Time, ProbeResult)>,
    silent_probes: u32,
    answered_probes: u32,
    /// When the present series of results began that miss a holder, or that have no sign of it.
    pub(super) missed_since: Option<Time>,
    pub(super) quiet_since: Time,
    /// The probes in a row that another holder has answered, since the last claim.
    pub(super) contested_probes: u32,
    /// The pings in a row that a holder has not answered.
    pub(super) missed_echoes: u32,
    /// The owner that answered its last ping while it was a member, and the time of that ping. Outlasts the purpose.
    pub(super) echoing_owner: Option<NodeId>,
    pinged_at: Option<Time>,
    /// As of the last result under any purpose.
    pub(super) lacks_carrier: bool,
}

impl ProbeState {
    pub(super) fn next_at(&self) -> Option<Time> {
        self.running.is_none().then_some(self.due)
    }

    /// The other node, if this one has started alone, and the other holds the addresses without claiming them.
    pub(super) fn holder_without_claims(&self) -> Option<NodeId> {
        let Purpose::Alone { peer, .. } = self.purpose else { return None };
        (self.contested_probes >= CONTESTED_PROBES_MAX).then_some(peer)
    }
}

/// For each address, whether the node has answered. If its hardware address is unknown, any answer may be its own.
pub(super) fn answers_of(record: &ServiceRecord, node: NodeId, result: &ProbeResult) -> impl Iterator<Item = bool> {
    let hardware = record.addresses.links.get(&node).map(|link| &link.hardware).filter(|it| !it.is_empty());
    result.answers.iter().map(move |senders| hardware.map_or(!senders.is_empty(), |own| !senders.is_disjoint(own)))
}

pub(super) fn has_answered(record: &ServiceRecord, node: NodeId, result: &ProbeResult) -> bool {
    answers_of(record, node, result).all(|has_answered| has_answered)
}

/// Whether a neighbor has answered on each network on which the node has not.
pub(super) fn has_evidence(record: &ServiceRecord, node: NodeId, result: &ProbeResult) -> bool {
    let has_neighbor = |at: usize| result.neighbor_answers.get(at).is_some_and(|it| *it >= NeighborAnswer::Lossy);
    answers_of(record, node, result).enumerate().all(|(at, has_answered)| has_answered || has_neighbor(at))
}

impl Engine {
    fn purpose_of(&self, watch: &AddressWatch) -> Purpose {
        let record = self.record_of(&watch.name);
        let is_missed = self.is_divided()
            || watch.claims.has_rivals()
            || record.is_some_and(|record| record.addresses.contacts.keys().any(|node| *node != self.me));
        let holds = self.runner.holding(&watch.name) == Holding::Yes;
        let usual = if holds && is_missed { Purpose::Hold } else { Purpose::Links };
        let Some((state, record)) = self.replicated().zip(record) else { return usual };
        let epoch = record.epoch;
        if state.needs_verdicts(record) {
            return Purpose::Contest { holders: state.possible_holders(record), epoch };
        }
        let Some(owner) = record.owner.filter(|_| record.state == ServiceState::Started) else { return usual };
        if owner == self.me {
            let hung = record.addresses.taken_from.filter(|it| it.hangs && state.lost.contains_key(&it.node));
            return match (hung, state.lost.keys().next()) {
                (Some(hung), _) => Purpose::Guard { hung: hung.node },
                (None, Some(&peer)) if state.is_alone => Purpose::Alone { peer, epoch },
                (None, _) => usual,
            };
        }
        // An address may be missing from a service that is frozen or partial.
        let is_whole = !record.frozen && record.stopped_parts.is_empty();
        if is_whole && record.addresses.has_carrier(owner) { Purpose::Verify { owner, epoch } } else { usual }
    }

    pub(super) fn send_probe(&self, now: Time, watch: &mut AddressWatch, last_id: &mut u64, out: &mut EngineOutput) {
        let purpose = self.purpose_of(watch);
        if purpose != watch.probe.purpose {
            let ProbeState { lacks_carrier, echoing_owner, .. } = watch.probe;
            let fresh = ProbeState { since: now, due: now, quiet_since: now, ..ProbeState::default() };
            watch.probe = ProbeState { purpose, lacks_carrier, echoing_owner, ..fresh };
        }
        if watch.probe.next_at().is_some_and(|at| at <= now) {
            *last_id += 1;
            let id = ProbeId(*last_id);
            watch.probe.running = Some(id);
            watch.run(AddressTask::Probe { id, request: self.probe_request(now, watch) }, out);
        }
    }

    fn probe_request(&self, now: Time, watch: &AddressWatch) -> ProbeRequest {
        let record = self.record_of(&watch.name);
        let probe = &watch.probe;
        let hardware_of = |nodes: &[NodeId]| -> Option<BTreeSet<HardwareAddress>> {
            let links = nodes.iter().filter_map(|node| record?.addresses.links.get(node));
            Some(links.flat_map(|link| &link.hardware).copied().collect())
        };
        let claimed = watch.claims.heard_at(now).filter_map(|claim| claim.contact.as_ref());
        let request = ProbeRequest {
            neighbors: claimed.flat_map(|it| &it.neighbors).copied().chain(self.known_neighbors(&watch.name)).collect(),
            nodes: watch.guard.as_ref().map(|order| order.nodes.clone()).unwrap_or_default(),
            ..ProbeRequest::default()
        };
        match &probe.purpose {
            Purpose::Links => request,
            Purpose::Hold => ProbeRequest { asks_neighbors: true, ..request },
            Purpose::Guard { hung: node } | Purpose::Alone { peer: node, .. } => {
                ProbeRequest { holders: hardware_of(&[*node]), asks_neighbors: true, ..request }
            }
            Purpose::Verify { owner, .. } => ProbeRequest {
                holders: hardware_of(&[*owner]),
                asks_echo: probe.pinged_at.is_none_or(|at| now.since_ms(at) >= ECHO_EVERY_MS),
                is_routine: probe.silent_probes != 1,
                ..request
            },
            Purpose::Contest { holders, .. } => {
                let hung = record.and_then(|record| record.addresses.taken_from).filter(|owner| owner.hangs);
                let living =
                    Vec::from_iter(holders.iter().copied().filter(|node| hung.is_none_or(|it| it.node != *node)));
                ProbeRequest {
                    holders: hardware_of(&living),
                    asks_echo: probe.echoing_owner.is_some() && !watch.claims.has_rivals(),
                    ..request
                }
            }
        }
    }

    pub(crate) fn handle_probed(
        &mut self,
        now: Time,
        name: &ServiceName,
        id: ProbeId,
        result: ProbeResult,
        out: &mut EngineOutput,
    ) {
        let mut watches = std::mem::take(&mut self.addresses);
        let verify_pause_ms = (VERIFY_PAUSE_MS * watches.services.len() as u64).max(VERIFY_PAUSE_MIN_MS);
        let mut has_new_doubt = false;
        if let Some(watch) = watches.services.get_mut(name).filter(|watch| watch.probe.running == Some(id)) {
            let pause_ms = self.take_result(now, watch, &result, out).unwrap_or(verify_pause_ms);
            has_new_doubt = watch.probe.silent_probes == SILENT_PROBES_MAX;
            watch.contact.note(now, &result);
            watch.probe.running = None;
            watch.probe.due = now.plus_ms(pause_ms);
            watch.probe.lacks_carrier = !result.has_carrier;
            watch.probe.result = Some((now, result));
        }
        // Other services probably use the same link.
        let unaware = watches.services.values_mut().filter(|watch| has_new_doubt && watch.probe.silent_probes == 0);
        unaware.for_each(|watch| watch.probe.due = watch.probe.due.min(now));
        self.addresses = watches;
    }

    /// Returns the pause until the next probe. `None`: that of a standby that hears the owner.
    fn take_result(
        &mut self,
        now: Time,
        watch: &mut AddressWatch,
        result: &ProbeResult,
        out: &mut EngineOutput,
    ) -> Option<u64> {
        let record = self.record_of(&watch.name);
        let has_heard = |node: NodeId| record.is_some_and(|record| has_answered(record, node, result));
        let probe = &mut watch.probe;
        match probe.purpose.clone() {
            Purpose::Links => Some(QUIET_PAUSE_MS),
            Purpose::Hold => Some(DOUBT_PAUSE_MS),
            Purpose::Contest { holders, .. } => {
                probe.missed_echoes =
                    if result.echo == Some(false) { probe.missed_echoes.saturating_add(1) } else { 0 };
                let is_missed = result.has_carrier && !holders.iter().any(|node| has_heard(*node));
                probe.missed_since = is_missed.then(|| probe.missed_since.unwrap_or(now));
                if !result.has_carrier || holders.iter().any(|node| self.shows_life(watch, *node, (now, result))) {
                    watch.probe.quiet_since = now;
                }
                Some(CONTEST_PAUSE_MS)
            }
            Purpose::Verify { owner, .. } if has_heard(owner) || !result.has_carrier => {
                probe.silent_probes = 0;
                probe.answered_probes = probe.answered_probes.saturating_add(1);
                probe.missed_since = None;
                if let Some(has_echoed) = result.echo {
                    probe.pinged_at = Some(now);
                    probe.echoing_owner = has_echoed.then_some(owner);
                }
                let is_recovering = record.is_some_and(|record| record.addresses.is_cut_off(self.me, Some(owner)));
                (is_recovering && result.has_carrier).then_some(DOUBT_PAUSE_MS)
            }
            Purpose::Verify { .. } => {
                probe.silent_probes = probe.silent_probes.saturating_add(1);
                probe.answered_probes = 0;
                probe.missed_since.get_or_insert(now);
                Some(if probe.silent_probes < SILENT_PROBES_MAX { 0 } else { DOUBT_PAUSE_MS })
            }
            Purpose::Guard { hung } => {
                if has_heard(hung) {
                    watch.run(AddressTask::Announce, out);
                }
                self.dirty = true;
                Some(DOUBT_PAUSE_MS)
            }
            Purpose::Alone { peer, .. } => {
                probe.contested_probes = if has_heard(peer) { probe.contested_probes.saturating_add(1) } else { 0 };
                Some(CONTEST_PAUSE_MS)
            }
        }
    }

    /// Sends what the shared state lacks.
    pub(super) fn report_addresses(&mut self, now: Time, watch: &AddressWatch, out: &mut EngineOutput) {
        let Some(state) = self.replicated().filter(|state| state.members.contains_key(&self.me)) else { return };
        let Some(record) = self.record_of(&watch.name) else { return };
        let Some((at, result)) = &watch.probe.result else { return };
        let compares_contacts = state.supports(Feature::NetworkContact);
        let mut verdict = self.verdict(record, watch);
        verdict.iter_mut().for_each(|verdict| verdict.is_doubtful &= compares_contacts);
        let report = AddressReport {
            hardware: result.hardware.clone(),
            has_carrier: result.has_carrier,
            hears_owner: self.hears_owner(record, &watch.probe, result),
            verdict,
            network: compares_contacts.then(|| NetworkReport {
                neighbors: self.neighbors_to_report(record, result),
                contact: self.contact_to_report(record, watch, (*at, result)),
                ends_doubt: record.addresses.is_doubtful
                    && record.owner == Some(self.me)
                    && watch.contact.is_steady(*at),
            }),
        };
        let is_known = record.addresses.contains(self.me, &report);
        let service = watch.name.clone();
        let message = Message::Addresses { incarnation: self.incarnation, service, epoch: record.epoch, report };
        self.offer_report(now, message, is_known, out);
    }

    /// None until it is certain that no member is among them.
    fn neighbors_to_report(&self, record: &ServiceRecord, result: &ProbeResult) -> BTreeSet<IpAddr> {
        let mut members = self.replicated().into_iter().flat_map(|state| state.members.keys());
        let knows_members = members.all(|node| record.addresses.links.contains_key(node));
        let nodes = hardware_of_nodes(record);
        let others = result.neighbors.iter().filter(|(_, hardware)| knows_members && !nodes.contains(hardware));
        others.map(|(address, _)| *address).collect()
    }

    /// Silence shows that the network isolates the nodes only if this node has never heard an owner.
    fn hears_owner(&self, record: &ServiceRecord, probe: &ProbeState, result: &ProbeResult) -> Option<bool> {
        if !matches!(probe.purpose, Purpose::Verify { .. }) || !result.has_carrier {
            return None;
        }
        let has_heard_before = record.addresses.links.get(&self.me).is_some_and(|link| link.hears_owner == Some(true));
        Some(has_heard_before || probe.silent_probes == 0)
    }

    fn contact_to_report(
        &self,
        record: &ServiceRecord,
        watch: &AddressWatch,
        (at, result): (Time, &ProbeResult),
    ) -> Option<Contact> {
        let probe = &watch.probe;
        let known = record.addresses.contacts.get(&self.me).copied();
        let contact = |has_evidence, since| Some(Contact { score: watch.contact.score(at)?, has_evidence, since });
        match probe.purpose {
            Purpose::Verify { owner, .. } if probe.silent_probes == 0 => known.filter(|_| {
                probe.answered_probes < ANSWERED_PROBES_MIN && record.addresses.is_cut_off(self.me, Some(owner))
            }),
            Purpose::Verify { owner, .. } if probe.silent_probes >= SILENT_PROBES_MAX => {
                contact(has_evidence(record, owner, result), probe.missed_since?)
            }
            Purpose::Hold if record.addresses.contacts.keys().any(|node| *node != self.me) => {
                contact(false, probe.since)
            }
            // A node that has lost the service for its dead link must not get it back before it has probed again.
            // That needs the contacts of both nodes, so they outlast the move.
            Purpose::Links if record.state != ServiceState::Started => known,
            Purpose::Links | Purpose::Verify { .. } if record.owner != Some(self.me) => known,
            _ => None,
        }
    }
}
