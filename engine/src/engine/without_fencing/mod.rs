//! This node's part in the failover of services with `require_fencing="0"` (decisions.md#failover-without-fencing):
//! it probes their addresses, exchanges claims with another holder, and starts them after it has booted alone.

mod alone;
mod claims;
mod probes;

use std::collections::BTreeMap;
use std::sync::Arc;

use model::conf::services::without_fencing::{FloatingAddress, floating_addresses};
use model::conf::types::Conf;
use model::ids::{ServiceName, Time};

use self::claims::ClaimState;
use self::probes::ProbeState;
use crate::addresses::{AddressJob, AddressTask};
use crate::engine::membership::progress::DaemonPhase;
use crate::engine::{Engine, EngineOutput};
use crate::event::Action;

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
}

impl AddressWatch {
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
            let addresses = floating_addresses(service);
            let known = before.remove(&service.name).filter(|watch| watch.addresses == addresses);
            let (probe, claims) = known.map(|watch| (watch.probe, watch.claims)).unwrap_or_default();
            let instance = service.instance().clone();
            let watch = AddressWatch { name: service.name.clone(), instance, addresses, probe, claims };
            self.services.insert(service.name.clone(), watch);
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
            self.send_probe(now, watch, &mut watches.last_probe, out);
            self.report_addresses(now, watch, out);
            self.yield_to_holder_without_claims(now, watch, out);
            self.send_claim(now, watch, out);
        }
        self.addresses = watches;
    }

    /// Whether this node reaches one of the service's connectivity targets, or the service has none.
    fn reaches_targets(&self, name: &ServiceName) -> bool {
        let targets = self.conf().and_then(|conf| Some(conf.targets_of(conf.service(name)?))).unwrap_or_default();
        let mut own = self.connectivity.own.iter().filter(|target| targets.contains(&target.name.as_str()));
        targets.is_empty() || (!self.connectivity.silent && own.any(|target| target.reached))
    }
}
