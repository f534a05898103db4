//! Probes the addresses of a service, and reports what the answers mean.

use std::collections::BTreeSet;

use model::ids::{Epoch, NodeId, ServiceName, Time};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::status::{Alarm, AlarmKind};

use super::AddressWatch;
use crate::addresses::{AddressTask, ClientResponse, HardwareAddress, ProbeId, ProbeResult};
use crate::engine::{Engine, EngineOutput};
use crate::message::Message;
use crate::state::address_record::{AddressReport, OutsideHolder, ProbeVerdict};
use crate::state::record::ServiceRecord;

/// The pause between probes while a node outside of the partition holds the addresses.
const CONTEST_PAUSE_MS: u64 = 300;
/// The pause while the result is in doubt, and between the announcements against an owner that hangs.
const DOUBT_PAUSE_MS: u64 = 1_000;
const QUIET_PAUSE_MS: u64 = 5_000;
/// A standby that has heard the owner reports the opposite after this many silent probes in a row.
const SILENT_PROBES_MAX: u32 = 3;
/// A lost owner hangs if neither its daemon nor its server has responded for this long. A daemon that runs sends
/// several claims in that time.
const HANG_MS: u64 = 600;
/// Claims settle a conflict before this many probes in a row have found it.
const CONTESTED_PROBES_MAX: u32 = 2;

/// What a probe is for. A result counts only for the purpose under which its probe began.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
enum Purpose {
    /// Only the links of this node are read.
    #[default]
    Links,
    /// Does this standby hear the owner?
    Verify { owner: NodeId, epoch: Epoch },
    /// Does one of these nodes hold the addresses, so that the service must not start?
    Contest { holders: BTreeSet<NodeId>, epoch: Epoch },
    /// Does the owner that hangs still answer beside this node?
    Guard { hung: NodeId },
    /// Does the other node answer beside this one, which has started alone?
    Alone { peer: NodeId, epoch: Epoch },
}

#[derive(Debug, Clone, Default)]
pub(super) struct ProbeState {
    purpose: Purpose,
    /// When the purpose began.
    since: Time,
    running: Option<ProbeId>,
    pub(super) due: Time,
    /// The last result under this purpose, and its time.
    result: Option<(Time, ProbeResult)>,
    silent_probes: u32,
    /// The probes in a row that another holder has answered, since the last claim.
    pub(super) contested_probes: u32,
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

/// The hardware addresses of a node, if it has reported any.
fn hardware_of(record: &ServiceRecord, node: NodeId) -> Option<&BTreeSet<HardwareAddress>> {
    record.addresses.links.get(&node).map(|link| &link.hardware).filter(|hardware| !hardware.is_empty())
}

/// Whether the node has answered for every address. If its hardware address is unknown, any answer may be its own.
fn has_answered(record: &ServiceRecord, node: NodeId, result: &ProbeResult) -> bool {
    let hardware = hardware_of(record, node);
    let is_from_node = |senders: &BTreeSet<HardwareAddress>| match hardware {
        Some(hardware) => !senders.is_disjoint(hardware),
        None => !senders.is_empty(),
    };
    result.answers.iter().all(is_from_node)
}

impl Engine {
    fn record_of(&self, name: &ServiceName) -> Option<&ServiceRecord> {
        self.replicated()?.services.get(name)
    }

    fn purpose_of(&self, name: &ServiceName) -> Purpose {
        let Some((state, record)) = self.replicated().zip(self.record_of(name)) else { return Purpose::Links };
        let epoch = record.epoch;
        if state.needs_verdicts(record) {
            return Purpose::Contest { holders: state.possible_holders(record), epoch };
        }
        let Some(owner) = record.owner.filter(|_| record.state == ServiceState::Started) else { return Purpose::Links };
        if owner == self.me {
            let hung = record.addresses.taken_from.filter(|it| it.hangs && state.lost.contains_key(&it.node));
            return match (hung, state.lost.keys().next()) {
                (Some(hung), _) => Purpose::Guard { hung: hung.node },
                (None, Some(&peer)) if state.is_alone => Purpose::Alone { peer, epoch },
                (None, _) => Purpose::Links,
            };
        }
        // An address may be missing from a service that is frozen or partial.
        let is_whole = !record.frozen && record.stopped_parts.is_empty();
        if is_whole && record.addresses.has_carrier(owner) { Purpose::Verify { owner, epoch } } else { Purpose::Links }
    }

    pub(super) fn send_probe(&self, now: Time, watch: &mut AddressWatch, last_id: &mut u64, out: &mut EngineOutput) {
        let purpose = self.purpose_of(&watch.name);
        if purpose != watch.probe.purpose {
            let lacks_carrier = watch.probe.lacks_carrier;
            watch.probe = ProbeState { purpose, since: now, due: now, lacks_carrier, ..ProbeState::default() };
        }
        if watch.probe.next_at().is_some_and(|at| at <= now) {
            *last_id += 1;
            let id = ProbeId(*last_id);
            watch.probe.running = Some(id);
            watch.run(AddressTask::Probe { id, sends_requests: watch.probe.purpose != Purpose::Links }, out);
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
        let record = self.joined.as_ref().and_then(|joined| joined.state.services.get(name));
        let Some(watch) = self.addresses.services.get_mut(name).filter(|watch| watch.probe.running == Some(id)) else {
            return;
        };
        let has_heard = |node: &NodeId| record.is_some_and(|record| has_answered(record, *node, &result));
        let pause_ms = match &watch.probe.purpose {
            Purpose::Links => QUIET_PAUSE_MS,
            Purpose::Contest { .. } => CONTEST_PAUSE_MS,
            Purpose::Verify { owner, .. } if has_heard(owner) || !result.has_carrier => {
                watch.probe.silent_probes = 0;
                QUIET_PAUSE_MS
            }
            Purpose::Verify { .. } => {
                watch.probe.silent_probes = watch.probe.silent_probes.saturating_add(1);
                DOUBT_PAUSE_MS
            }
            Purpose::Guard { hung } => {
                if has_heard(hung) {
                    watch.run(AddressTask::Announce, out);
                }
                self.dirty = true;
                DOUBT_PAUSE_MS
            }
            Purpose::Alone { peer, .. } if has_heard(peer) => {
                watch.probe.contested_probes = watch.probe.contested_probes.saturating_add(1);
                CONTEST_PAUSE_MS
            }
            Purpose::Alone { .. } => {
                watch.probe.contested_probes = 0;
                CONTEST_PAUSE_MS
            }
        };
        watch.probe.running = None;
        watch.probe.due = now.plus_ms(pause_ms);
        watch.probe.lacks_carrier = !result.has_carrier;
        watch.probe.result = Some((now, result));
    }

    /// Sends what the shared state lacks.
    pub(super) fn report_addresses(&mut self, now: Time, watch: &AddressWatch, out: &mut EngineOutput) {
        let is_member = self.replicated().is_some_and(|state| state.members.contains_key(&self.me));
        let Some(record) = self.record_of(&watch.name).filter(|_| is_member) else { return };
        let Some((at, result)) = &watch.probe.result else { return };
        let report = AddressReport {
            hardware: result.hardware.clone(),
            has_carrier: result.has_carrier,
            hears_owner: self.hears_owner(record, &watch.probe, result),
            verdict: match &watch.probe.purpose {
                Purpose::Contest { holders, .. } => Some(ProbeVerdict {
                    holder: self.outside_holder(record, watch, holders, (*at, result)),
                    reaches_targets: self.reaches_targets(&watch.name),
                }),
                _ => None,
            },
        };
        let is_known = record.addresses.contains(self.me, &report);
        let service = watch.name.clone();
        let message = Message::Addresses { incarnation: self.incarnation, service, epoch: record.epoch, report };
        self.offer_report(now, message, is_known, out);
    }

    fn hears_owner(&self, record: &ServiceRecord, probe: &ProbeState, result: &ProbeResult) -> Option<bool> {
        if !matches!(probe.purpose, Purpose::Verify { .. }) || !result.has_carrier {
            return None;
        }
        let has_heard_before = record.addresses.links.get(&self.me).is_some_and(|link| link.hears_owner == Some(true));
        match probe.silent_probes {
            0 => Some(true),
            silent if has_heard_before && silent < SILENT_PROBES_MAX => None,
            _ => Some(false),
        }
    }

    fn outside_holder(
        &self,
        record: &ServiceRecord,
        watch: &AddressWatch,
        holders: &BTreeSet<NodeId>,
        (at, result): (Time, &ProbeResult),
    ) -> OutsideHolder {
        let claim = watch.claims.heard_at(at).filter(|claim| holders.contains(&claim.node));
        // If only one of several links is split, the two nodes would take the service from each other forever.
        let own = (result.has_carrier, self.reaches_targets(&watch.name));
        if let Some(claim) = claim.filter(|claim| record.owner.is_none() && claim.connection() >= own) {
            return OutsideHolder::Answers(claim.node);
        }
        let hung = record.addresses.taken_from.filter(|owner| owner.hangs).map(|owner| owner.node);
        let mut answering = holders.iter().filter(|node| Some(**node) != hung && has_answered(record, **node, result));
        let Some(&node) = answering.clone().find(|node| record.owner == Some(**node)).or_else(|| answering.next())
        else {
            return OutsideHolder::Silent;
        };
        let unserved_ms = match result.clients {
            ClientResponse::Served => 0,
            ClientResponse::Pending => at.since_ms(watch.probe.since),
            ClientResponse::Failing { since } => at.since_ms(since.max(watch.probe.since)),
        };
        let is_restarting = self
            .replicated()
            .and_then(|state| state.lost.get(&node))
            .is_some_and(|lost| lost.restarting && !lost.victim);
        // A state that was formed without the holder has no owner.
        let is_holder = record.owner.is_none_or(|owner| owner == node);
        // It took the addresses without claims, so it may run another server than the one that the checks expect.
        let has_other_conf = self.is_alone() && watch.claims.has_yielded_without_claims;
        if is_holder && claim.is_none() && !is_restarting && !has_other_conf && unserved_ms >= HANG_MS {
            OutsideHolder::Hangs(node)
        } else {
            OutsideHolder::Answers(node)
        }
    }

    /// The services of this node for whose addresses a node that hangs still answers.
    pub(crate) fn hung_holder_alarms(&self, id: NodeId) -> Vec<Alarm> {
        let alarm = |watch: &AddressWatch| {
            let (_, result) = watch.probe.result.as_ref()?;
            let record = self.record_of(&watch.name)?;
            if watch.probe.purpose != (Purpose::Guard { hung: id }) || !has_answered(record, id, result) {
                return None;
            }
            let node = self.name_of(id);
            let cause = sentence!(
                "{node} is hung but still responds on the floating IP of {name}, so some clients may not \
                     reach the service on {owner}",
                node,
                name = watch.name.bare(),
                owner = self.name_of(self.me)
            );
            let remedy = sentence!("Reboot {node}, or switch it off", node);
            let alarm = Alarm::new(AlarmKind::DuplicateAddress, cause, remedy, watch.probe.since);
            Some(Alarm { service: Some(watch.name.clone()), ..alarm })
        };
        self.addresses.services.values().filter_map(alarm).collect()
    }
}
