//! This node's part in the failover of services with `require_fencing="0"` (decisions.md#failover-without-fencing):
//! it probes their addresses, exchanges claims with another holder, and starts them after it has booted alone.

mod alarms;
mod alone;
mod claims;
mod contact;
mod probes;
mod verdicts;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use model::conf::services::without_fencing::{FloatingAddress, floating_addresses};
use model::conf::types::{Conf, Service};
use model::ids::{ServiceName, Time};

use self::alarms::LocalFindings;
use self::claims::ClaimState;
use self::contact::ContactState;
use self::probes::ProbeState;
use crate::addresses::{AddressJob, AddressTask, GuardOrder, HardwareAddress};
use crate::engine::membership::progress::DaemonPhase;
use crate::engine::{Engine, EngineOutput};
use crate::event::Action;
use crate::state::record::ServiceRecord;

/// The services without fencing, as this node watches them.
#[derive(Debug, Clone, Default)]
pub(crate) struct AddressWatches {
    /// The configuration that `services` follows.
    conf: Option<Arc<Conf>>,
    services: BTreeMap<ServiceName, AddressWatch>,
    last_probe: u64,
}

#[derive(Debug, Clone)]
struct AddressWatch {
    name: ServiceName,
    instance: ServiceName,
    addresses: Vec<FloatingAddress>,
    probe: ProbeState,
    claims: ClaimState,
    contact: ContactState,
    /// The last order that the driver has got.
    guard: Option<GuardOrder>,
    /// What the status shows.
    findings: LocalFindings,
}

impl AddressWatch {
    fn new(service: &Service) -> Self {
        Self {
            name: service.name.clone(),
            instance: service.instance().clone(),
            addresses: floating_addresses(service),
            probe: ProbeState::default(),
            claims: ClaimState::default(),
            contact: ContactState::default(),
            guard: None,
            findings: LocalFindings::default(),
        }
    }

    fn run(&self, task: AddressTask, out: &mut EngineOutput) {
        let job = AddressJob { service: self.name.clone(), addresses: self.addresses.clone(), task };
        out.actions.push(Action::Addresses(Box::new(job)));
    }
}

impl AddressWatches {
    pub(crate) fn next_timeout(&self) -> Option<Time> {
        self.services.values().flat_map(|watch| [watch.probe.next_at(), watch.claims.next_at]).flatten().min()
    }

    /// A link of this node has changed.
    pub(crate) fn probe_soon(&mut self, now: Time) {
        self.services.values_mut().for_each(|watch| watch.probe.due = now);
    }

    fn follow(&mut self, conf: &Arc<Conf>) {
        if self.conf.as_ref().is_some_and(|known| Arc::ptr_eq(known, conf)) {
            return;
        }
        let mut before = std::mem::take(&mut self.services);
        for service in conf.services_without_fencing() {
            let new = AddressWatch::new(service);
            let known = before
                .remove(&service.name)
                .filter(|it| (&it.addresses, &it.instance) == (&new.addresses, &new.instance));
            self.services.insert(service.name.clone(), known.unwrap_or(new));
        }
        self.conf = Some(Arc::clone(conf));
    }
}

impl Engine {
    /// Sends the probes, reports and claims that are due.
    pub(crate) fn follow_addresses(&mut self, now: Time, out: &mut EngineOutput) {
        let mut watches = std::mem::take(&mut self.addresses);
        // A node that has lost corosync may need long to stop its servers.
        if let Some(conf) = self.conf().filter(|_| matches!(self.stage, DaemonPhase::InGroup | DaemonPhase::Cut)) {
            watches.follow(conf);
        } else {
            watches.conf = None;
            watches.services.clear();
        }
        for watch in watches.services.values_mut() {
            self.outlast_rivals(now, watch, out);
            self.order_guard(now, watch, out);
            self.send_probe(now, watch, &mut watches.last_probe, out);
            self.report_addresses(now, watch, out);
            self.yield_to_holder_without_claims(now, watch, out);
            self.send_claim(now, watch, out);
            let findings = self.local_findings(now, watch);
            self.dirty |= std::mem::replace(&mut watch.findings, findings) != findings;
        }
        self.addresses = watches;
    }

    fn record_of(&self, name: &ServiceName) -> Option<&ServiceRecord> {
        self.replicated()?.services.get(name)
    }

    fn order_guard(&self, now: Time, watch: &mut AddressWatch, out: &mut EngineOutput) {
        // A node that rejoins keeps its last order.
        let Some((state, record)) = self.replicated().zip(self.record_of(&watch.name)) else { return };
        let is_unknown = |node| record.addresses.links.get(node).is_none_or(|link| link.hardware.is_empty());
        let is_unproven = record.addresses.is_doubtful && !watch.contact.is_answered(now);
        let order = GuardOrder {
            is_quiet: is_unproven || watch.contact.is_unanswered(now),
            has_rival: watch.claims.keeps_against_rival,
            ignores_strangers: state.is_alone || state.lost.keys().any(is_unknown),
            nodes: hardware_of_nodes(record),
        };
        if watch.guard.as_ref() != Some(&order) {
            watch.guard = Some(order.clone());
            watch.run(AddressTask::Guard(order), out);
        }
    }

    /// The targets of the service, then the neighbors that the owner and the other nodes have reported.
    fn known_neighbors(&self, name: &ServiceName) -> Vec<IpAddr> {
        let Some((conf, service)) = self.conf().and_then(|conf| Some((conf, conf.service(name)?))) else {
            return Vec::new();
        };
        let names = conf.targets_of(service);
        let targets = conf.connectivity.targets.iter().filter(|target| names.contains(&target.name.as_str()));
        let reported = self.record_of(name).into_iter().flat_map(|record| {
            let all = &record.addresses.neighbors;
            record.owner.and_then(|owner| all.get(&owner)).into_iter().chain(all.values())
        });
        targets.flat_map(|target| &target.addresses).chain(reported.flatten()).copied().collect()
    }

    /// Whether this node reaches one of the service's connectivity targets, or the service has none.
    fn reaches_targets(&self, name: &ServiceName) -> bool {
        let targets = self.conf().and_then(|conf| Some(conf.targets_of(conf.service(name)?))).unwrap_or_default();
        let mut own = self.connectivity.own.iter().filter(|target| targets.contains(&target.name.as_str()));
        targets.is_empty() || (!self.connectivity.silent && own.any(|target| target.reached))
    }
}

fn hardware_of_nodes(record: &ServiceRecord) -> BTreeSet<HardwareAddress> {
    record.addresses.links.values().flat_map(|link| &link.hardware).copied().collect()
}
