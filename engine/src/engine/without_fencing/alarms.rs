//! What the status says about the networks of services without fencing.

use model::ids::{NodeId, ServiceName, Time};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::status::{AddressFault, Alarm, AlarmKind};

use super::AddressWatch;
use super::probes::{Purpose, has_answered};
use crate::engine::Engine;
use crate::state::address_record::OutsideHolder;
use crate::state::record::ServiceRecord;

/// A holder outside of the partition has reported its contact by then.
const MISSED_MS: u64 = 1_000;

/// Why a node misses the answers of a holder that lives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Silence {
    OwnLinkDead,
    Unexplained { holder: NodeId },
}

/// What only this node knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct LocalFindings {
    /// It holds the addresses, and no neighbor answers it.
    is_unanswered: bool,
    /// Of a holder outside of the partition.
    silence: Option<(Silence, Time)>,
    deaf_rival: Option<(NodeId, Time)>,
}

impl Engine {
    pub(super) fn local_findings(&self, now: Time, watch: &AddressWatch) -> LocalFindings {
        LocalFindings {
            is_unanswered: watch.claims.next_at.is_some() && watch.contact.is_unanswered(now),
            silence: self.silence_outside(watch),
            deaf_rival: watch.claims.deaf_rival(self.me),
        }
    }

    fn silence_outside(&self, watch: &AddressWatch) -> Option<(Silence, Time)> {
        let at = watch.probe.result.as_ref()?.0;
        let since = watch.probe.missed_since.filter(|since| at.since_ms(*since) >= MISSED_MS)?;
        let verdict = self.verdict(self.record_of(&watch.name)?, watch)?;
        let OutsideHolder::Answers(holder) = verdict.holder else { return None };
        let score = watch.claim_of(holder, at).and_then(|claim| claim.contact.as_ref()?.score);
        Some((
            if score > watch.contact.score(at) { Silence::OwnLinkDead } else { Silence::Unexplained { holder } },
            since,
        ))
    }

    pub(crate) fn address_fault(&self, name: &ServiceName, record: &ServiceRecord) -> Option<AddressFault> {
        let watch = self.addresses.services.get(name)?;
        let owner = record.owner?;
        let is_unanswered = owner == self.me && watch.findings.is_unanswered;
        (is_unanswered || record.addresses.is_cut_off(owner, record.owner)).then_some(AddressFault::OwnerUnanswered)
    }

    pub(crate) fn address_alarms(&self, id: NodeId) -> Vec<Alarm> {
        let of_service = |watch: &AddressWatch| {
            let record = self.record_of(&watch.name)?;
            let silence = watch.findings.silence.filter(|_| id == self.me).or_else(|| silence_of_member(record, id));
            let alarm = match silence {
                Some(silence) => self.silence_alarm(id, &watch.name, silence),
                None => self.deaf_rival_alarm(id, watch).or_else(|| self.hung_holder_alarm(id, record, watch))?,
            };
            Some(Alarm { service: Some(watch.name.clone()), ..alarm })
        };
        self.addresses.services.values().filter_map(of_service).collect()
    }

    fn silence_alarm(&self, id: NodeId, service: &ServiceName, (silence, since): (Silence, Time)) -> Alarm {
        let node = self.name_of(id);
        let name = service.bare();
        let Silence::Unexplained { holder } = silence else {
            let cause = sentence!(
                "{node} has a link to the network of {name}, but misses answers that another node gets there",
                node,
                name
            );
            let remedy = sentence!("Check the switch port, the cable and the packet filters of {node}", node);
            return Alarm::new(AlarmKind::ServiceNetwork, cause, remedy, since);
        };
        let owner = self.name_of(holder);
        let cause = sentence!(
            "{node} gets no answer from {owner} at the floating IP of {name}, and the cluster cannot tell which of \
             them is cut off",
            node,
            owner,
            name
        );
        let remedy = sentence!(
            "Check the network between {node} and {owner}. A connectivity target in that network, such as the \
             gateway, helps the cluster to find the node that is cut off",
            node,
            owner
        );
        Alarm::new(AlarmKind::ServiceNetwork, cause, remedy, since)
    }

    fn deaf_rival_alarm(&self, id: NodeId, watch: &AddressWatch) -> Option<Alarm> {
        let (_, since) = watch.findings.deaf_rival.filter(|(rival, _)| *rival == id)?;
        let node = self.name_of(id);
        let owner = self.name_of(self.me);
        let cause = sentence!(
            "{node} also runs {name} and has its floating IP, because it receives nothing from {owner}",
            node,
            name = watch.name.bare(),
            owner
        );
        let remedy =
            sentence!("Check the switch ports, the cables and the packet filters of {node} and {owner}", node, owner);
        Some(Alarm::new(AlarmKind::DuplicateAddress, cause, remedy, since))
    }

    /// A node that hangs still answers for the addresses of a service of this node.
    fn hung_holder_alarm(&self, id: NodeId, record: &ServiceRecord, watch: &AddressWatch) -> Option<Alarm> {
        let (_, result) = watch.probe.result.as_ref()?;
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
        Some(Alarm::new(AlarmKind::DuplicateAddress, cause, remedy, watch.probe.since))
    }
}

/// A standby that has never heard an owner is a weak point instead.
fn silence_of_member(record: &ServiceRecord, id: NodeId) -> Option<(Silence, Time)> {
    let addresses = &record.addresses;
    let holder = record.owner.filter(|_| record.state == ServiceState::Started)?;
    let since = addresses.contacts.get(&id)?.since;
    if addresses.is_cut_off(id, record.owner) {
        return Some((Silence::OwnLinkDead, since));
    }
    let is_open = id != holder
        && addresses.contacts.contains_key(&holder)
        && !addresses.is_cut_off(holder, record.owner)
        && addresses.links.get(&id).is_some_and(|link| link.hears_owner == Some(true));
    is_open.then_some((Silence::Unexplained { holder }, since))
}
