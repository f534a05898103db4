//! Services with `require_fencing="0"` in the shared state: the members' probes, a take-over from a lost owner, and an
//! owner that yields to a better claim.

use model::conf::types::Conf;
use model::feature::Feature;
use model::ids::{Epoch, NodeId, ServiceName, Time};
use model::rhel6_text::{ResultCode, ServiceState};
use model::sentence;
use model::status::{AddressReason, FactKind, FactSeverity, Reason};

use crate::fold::step::{FoldEffects, Step};
use crate::message::Hello;
use crate::state::address_record::{AddressRecord, AddressReport, NetworkReport, ReplacedOwner};
use crate::state::record::{PlacementRound, ServiceRecord};
use crate::state::replicated::ReplicatedState;

const EARLIER_NEIGHBORS_MAX: usize = 3;

impl ReplicatedState {
    /// A report of an earlier epoch may describe a time in which the service was moving.
    pub(crate) fn fold_addresses(
        &mut self,
        conf: &Conf,
        from: NodeId,
        (service, epoch): (&ServiceName, Epoch),
        report: &AddressReport,
        folded: &mut FoldEffects,
    ) {
        let Some(record) = self.services.get(service).filter(|it| it.epoch == epoch && conf.skips_fencing(service))
        else {
            return;
        };
        // A probe that was sent just before the loss of the owner says nothing about the link.
        let live_owner = record.owner.filter(|owner| self.members.contains_key(owner));
        let report = AddressReport {
            hears_owner: report.hears_owner.filter(|_| live_owner.is_some()),
            verdict: report.verdict.filter(|_| self.needs_verdicts(record)),
            network: report.network.clone().filter(|_| self.supports(Feature::NetworkContact)),
            ..report.clone()
        };
        let Some(mut record) = self.services.get_mut(service) else { return };
        let lacked_link = record.lacks_link(from);
        let addresses = &mut record.addresses;
        let links_before = addresses.links.clone();
        addresses.links.insert(from, addresses.link_after(from, &report));
        if report.hears_owner == Some(true)
            && let Some(link) = live_owner.and_then(|owner| addresses.links.get_mut(&owner))
        {
            // The owner cannot repeat a probe that once failed, and the answer has crossed the same ports.
            link.hears_owner.take_if(|hears| !*hears);
        }
        folded.intents_changed += u64::from(addresses.links != links_before);
        addresses.verdicts.extend(report.verdict.map(|verdict| (from, verdict)));
        addresses.carriers.insert(from, report.has_carrier);
        if let Some(network) = report.network {
            addresses.take_network_report(from, network);
        }
        let has_link = record.has_link(from);
        drop(record);
        if lacked_link && has_link {
            self.note_better_node(conf, from, |configured| configured.name == *service);
        }
    }

    /// Other nodes may hold the addresses now, so the members probe again.
    pub(super) fn forget_verdicts(&mut self) {
        let has_findings = |it: &AddressRecord| !it.verdicts.is_empty() || !it.contacts.is_empty();
        for name in self.services.select(|_, record| has_findings(&record.addresses)) {
            if let Some(mut record) = self.services.get_mut(&name) {
                record.addresses.verdicts.clear();
                record.addresses.contacts.clear();
            }
        }
    }

    /// A node has become a member. It keeps a service that it runs and that this side does not run.
    pub(super) fn note_returned_holder(&mut self, conf: &Conf, node: NodeId, hello: &Hello, folded: &mut FoldEffects) {
        self.forget_verdicts();
        for service in conf.services_without_fencing() {
            let Some(mut record) = self.services.get_mut(&service.name) else { continue };
            record.addresses.carriers.remove(&node);
            record.addresses.is_doubtful = false;
            record.addresses.taken_from.take_if(|owner| owner.node == node);
            record.addresses.yielded_to.take_if(|winner| *winner == node);
        }
        let may_stay = |on, name: &ServiceName, record: &ServiceRecord| {
            let is_stopped_by_operator = record.pause.parked && record.next_attempt().is_none();
            on == node && conf.skips_fencing(name) && record.order.is_none() && !is_stopped_by_operator
        };
        self.adopt_running(hello.at, conf, may_stay, folded);
    }

    /// After a change of the configuration.
    pub(super) fn forget_unused_addresses(&mut self, conf: &Conf) {
        let is_unused = |name: &ServiceName, record: &ServiceRecord| {
            record.addresses != AddressRecord::default() && !conf.skips_fencing(name)
        };
        for name in self.services.select(is_unused) {
            if let Some(mut record) = self.services.get_mut(&name) {
                record.addresses = AddressRecord::default();
            }
        }
    }

    /// The owner has removed the addresses. It loses the service at once, although its server is still stopping: the
    /// winner may join in that time, and must keep the service.
    pub(crate) fn fold_yielded(
        &mut self,
        at: Time,
        conf: &Conf,
        (from, service): (NodeId, &ServiceName),
        (winner, generation): (NodeId, u64),
        folded: &mut FoldEffects,
    ) {
        self.step(at, conf, service, folded, |record, step| {
            let is_running = matches!(record.state, ServiceState::Starting | ServiceState::Started);
            if record.owner == Some(from) && is_running && conf.skips_fencing(service) {
                record.yield_to(step, winner, generation);
            }
        });
    }
}

impl AddressRecord {
    /// A node forgets its neighbors when its link is dead, just when the others need them.
    fn take_network_report(&mut self, from: NodeId, NetworkReport { neighbors, contact, ends_doubt }: NetworkReport) {
        if !neighbors.is_empty() {
            let known = self.neighbors.entry(from).or_default();
            let earlier = known.iter().filter(|it| !neighbors.contains(it)).take(EARLIER_NEIGHBORS_MAX);
            *known = neighbors.iter().chain(earlier).copied().collect();
        }
        self.contacts.remove(&from);
        self.contacts.extend(contact.map(|contact| (from, contact)));
        self.is_doubtful &= !ends_doubt;
    }
}

impl ServiceRecord {
    /// The service is recovered although its owner is not fenced. The verdicts stay, so that it starts at once.
    pub(super) fn replace_lost_owner(&mut self, step: &mut Step<'_>, on: NodeId, reason: Reason) {
        let verdicts = self.addresses.verdicts.clone();
        let hangs = self.addresses.hung_holder(on).is_some();
        self.addresses.taken_from = self.owner.map(|node| ReplacedOwner { node, hangs });
        self.lose_owner(step, |_| false, reason);
        if self.state == ServiceState::Recovering {
            self.addresses.verdicts = verdicts;
        }
    }

    /// The service is about to start on this node.
    pub(super) fn note_next_holder(&mut self, step: &Step<'_>, on: NodeId) {
        if let Some(node) = self.addresses.hung_holder(on) {
            self.addresses.taken_from = Some(ReplacedOwner { node, hangs: true });
        }
        let has_yielded = self.addresses.yielded_to.take().is_some();
        if step.conf.skips_fencing(step.service) && (has_yielded || self.last_owner != Some(on)) {
            self.addresses.generation = self.addresses.generation.saturating_add(1);
            self.addresses.is_doubtful = self.addresses.verdicts.get(&on).is_some_and(|verdict| verdict.is_doubtful);
        }
    }

    fn yield_to(&mut self, step: &mut Step<'_>, winner: NodeId, generation: u64) {
        let node = self.owner.map(|owner| step.name_of(owner)).unwrap_or_default();
        let reason = Reason::WithoutFencing { node: step.name_of(winner), why: AddressReason::Yielded };
        self.release(step);
        self.enter(ServiceState::Stopped, step.at, reason.clone());
        self.pause.parked = false;
        self.round = PlacementRound::default();
        self.addresses.yielded_to = Some(winner);
        self.addresses.generation = self.addresses.generation.max(generation);
        // It does not hang if it sends claims.
        self.addresses.taken_from.iter_mut().filter(|owner| owner.node == winner).for_each(|owner| owner.hangs = false);
        let text = sentence!(
            "Service {service} is stopping on {node}: {reason}",
            service = step.service,
            node,
            reason = reason.sentence()
        );
        if !self.is_ordered_down() {
            self.end_order(step.folded, ResultCode::TryAgain, None, reason.text());
        }
        step.fact(FactSeverity::Warning, FactKind::ServiceStopped, text, Some(reason));
    }
}
