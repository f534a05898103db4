//! How the driver puts back floating IP addresses that another program has removed, before the engine sees a failure.
//!
//! That happens in the loop, directly after the engine has confirmed that the resource stays on this node. It therefore
//! never overtakes a stop.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use engine::addresses::{AddressJob, AddressTask};
use engine::{Event, Operation, RunId};
use machine::netlink::{self, Link, OwnAddress};
use management::health::diagnosis::network::removal_remedy;
use model::conf::services::start_order::start_order;
use model::conf::services::without_fencing::FloatingAddress;
use model::conf::types::Conf;
use model::ids::ServiceName;
use model::sentence;
use model::status::{Alarm, AlarmKind, with_cause};
use node::hazards::network_managers;

use super::Driver;
use crate::alarms::{AlarmReport, AlarmSource};
use crate::resources::address::restore::WatchedAddress;
use crate::resources::kernel_events::{Notice, address_and_unit};
use crate::resources::run::{OCF_SUCCESS, RunResult};

/// How long the alarm for an address that is back lasts, so that operators and monitoring see it.
const SHOWN: Duration = Duration::from_secs(60);
/// Another node needs longer for the probes that let it take an address over.
const SILENCE: Duration = Duration::from_millis(100);
/// After this time, an administrator may have given the address of a frozen service to another machine.
const ABSENCE_MAX: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(super) struct LostAddresses {
    configured: BTreeMap<Notice, IpAddr>,
    watched: BTreeMap<IpAddr, WatchedAddress>,
    /// When the running status checks of addresses began.
    checks: BTreeMap<RunId, Instant>,
    /// With the end of the alarm. That of a missing address has none.
    alarms: BTreeMap<IpAddr, (Alarm, Option<Instant>)>,
}

impl LostAddresses {
    pub(super) fn follow(&mut self, conf: &Conf) {
        self.configured.clear();
        for service in &conf.services {
            for resource in start_order(service) {
                let name = Notice { service: service.name.clone(), resource: resource.name.clone() };
                self.configured.extend(address_and_unit(resource).and_then(|(address, _)| Some((name, address?))));
            }
        }
    }

    pub(super) fn note_check(&mut self, id: RunId, name: &Notice) {
        if self.configured.contains_key(name) {
            self.checks.insert(id, Instant::now());
        }
    }

    pub(super) fn due(&self) -> Option<Instant> {
        let waits = self.watched.values().filter_map(WatchedAddress::due);
        waits.chain(self.alarms.values().filter_map(|(_, end)| *end)).min()
    }

    fn of(&self, name: &Notice) -> Option<&WatchedAddress> {
        self.watched.get(self.configured.get(name)?)
    }

    fn watch(&mut self, address: IpAddr) {
        match WatchedAddress::read(address, self.watched.remove(&address)) {
            Ok(watched) => self.watched.extend(watched.map(|it| (address, it))),
            Err(error) => tracing::warn!("cannot read {address}, so it is not put back if it disappears: {error}"),
        }
    }
}

impl Driver {
    /// Passes a kernel event on to the engine. For an address that is back, it only causes a status check.
    pub(super) fn take_notice(&mut self, name: Notice, mut evidence: Option<String>) {
        tracing::debug!("{} of {} changed, as reported by the kernel; checking it", name.resource, name.service);
        if self.is_kept_address(&name) {
            self.restore_addresses();
            if self.lost_addresses.of(&name).is_some_and(|it| it.absence.is_some()) {
                // `restore_addresses` reports the failure, now or when the wait ends.
                return;
            }
            evidence = None;
        }
        self.notice(name, evidence);
    }

    /// Starts to watch an address that runs. Returns whether the result is a failed status check that a removal
    /// explains. Another check follows then.
    pub(super) fn follow_address_run(&mut self, finished: &RunResult) -> bool {
        let began = self.lost_addresses.checks.remove(&finished.id);
        let name = Notice { service: finished.service.clone(), resource: finished.resource.clone() };
        let Some(&address) = self.lost_addresses.configured.get(&name) else { return false };
        if finished.code == Some(OCF_SUCCESS) {
            let is_new = finished.operation == Operation::Monitor && self.lost_addresses.of(&name).is_none();
            if self.options.places.sets_addresses && (is_new || finished.operation == Operation::Start) {
                self.lost_addresses.watch(address);
            }
            return false;
        }
        let Some(began) = began.filter(|_| self.is_kept_address(&name)) else { return false };
        self.restore_addresses();
        let Some(watched) = self.lost_addresses.of(&name) else { return false };
        let is_back = watched.absence.is_none() && watched.was_restored_after(began);
        let waits = watched.due().is_some();
        if is_back {
            self.notice(name, None);
        }
        is_back || waits
    }

    fn is_kept_address(&self, name: &Notice) -> bool {
        self.lost_addresses.of(name).is_some_and(|it| !it.is_stopped())
            && self.engine.keeps_started(&name.service, &name.resource)
    }

    fn notice(&mut self, Notice { service, resource }: Notice, evidence: Option<String>) {
        let evidence = evidence.map(|cause| with_cause("", &cause));
        self.happen(Event::Noticed { service, resource, evidence });
    }

    /// Called when an address or a link has changed, and regularly: the reason for an absence can end without an event.
    pub(super) fn retry_addresses(&mut self) {
        let LostAddresses { watched, alarms, .. } = &self.lost_addresses;
        if watched.values().any(|it| it.absence.is_some()) || alarms.values().any(|(_, end)| end.is_none()) {
            self.restore_addresses();
        }
    }

    /// Called when an address has appeared. Demoting one address can promote the next, whose turn comes with that event.
    pub(super) fn demote_addresses(&mut self) {
        let configured = &self.lost_addresses.configured;
        let kept = BTreeSet::from_iter(configured.iter().filter(|it| self.is_kept_address(it.0)).map(|it| *it.1));
        let floating = BTreeSet::from_iter(configured.values().copied());
        let Some(Ok(present)) = (!kept.is_empty()).then(netlink::addresses) else { return };
        for (address, watched) in self.lost_addresses.watched.iter_mut().filter(|it| kept.contains(it.0)) {
            match watched.demote(&present, &floating) {
                Ok(true) => tracing::info!("{address} had become the primary address of {}; set again", watched.link),
                Ok(false) => {}
                Err(error) => tracing::warn!("cannot make {address} a secondary address again: {error}"),
            }
        }
    }

    /// Puts back every missing address that this node must have, and updates the alarms.
    pub(super) fn restore_addresses(&mut self) {
        let present = netlink::addresses().inspect_err(|error| tracing::warn!("cannot list the addresses: {error}"));
        let mut missing = Vec::new();
        for (address, watched) in &mut self.lost_addresses.watched {
            match &present {
                Ok(present) if watched.find_in(present) => {}
                Ok(_) => missing.push(*address),
                // The next status check finds a missing address.
                Err(_) => watched.absence = None,
            }
        }
        for address in missing {
            self.restore_address(address, present.as_deref().unwrap_or_default());
        }
        let LostAddresses { watched, alarms, .. } = &mut self.lost_addresses;
        let is_missing = |address: &IpAddr| watched.get(address).is_some_and(|it| it.absence.is_some());
        alarms.retain(|address, (_, end)| end.map_or_else(|| is_missing(address), |end| end > Instant::now()));
        let report = AlarmReport::Found(AlarmSource::LostAddresses, alarms.values().map(|it| it.0.clone()).collect());
        if self.alarms.take(report, &self.clients.feed.status()) {
            self.status_changes();
        }
    }

    fn restore_address(&mut self, address: IpAddr, present: &[OwnAddress]) {
        let configured = &self.lost_addresses.configured;
        let users = configured.iter().filter(|(name, it)| **it == address && self.is_kept_address(name));
        let users = Vec::from_iter(users.map(|(name, _)| name.clone()));
        let Some(watched) = self.lost_addresses.watched.get_mut(&address) else { return };
        let Some(Notice { service, .. }) = users.first() else {
            watched.absence = None;
            return;
        };
        let before = watched.absence.clone();
        let gone_for = before.as_ref().map(|it| it.since.elapsed()).unwrap_or_default();
        let floating = BTreeSet::from_iter(configured.values().copied());
        if self.engine.may_be_replaced(self.clock.now(), service, gone_for > SILENCE) {
            watched.note_absence(Some(sentence!("another node may have taken it over")));
        } else if gone_for > ABSENCE_MAX {
            watched.note_absence(Some(sentence!(
                "the address has been missing for so long that another machine may be using it"
            )));
        } else if let Some(link) = watched.restore(present, &floating) {
            self.announce_restored(service, address, &link, gone_for);
            // The status checks were ignored during the absence.
            return users.into_iter().filter(|_| before.is_some()).for_each(|name| self.notice(name, None));
        }
        let failure = watched.absence.as_ref().and_then(|it| it.failure.clone());
        let Some(why) = failure.filter(|why| before.and_then(|it| it.failure).as_ref() != Some(why)) else { return };
        let link = watched.link.clone();
        let name = service.bare();
        let node = self.own_name();
        let cause = sentence!(
            "The address {address} of {name} was removed from {node} and was not put back, because {why}",
            address = address.to_string(),
            name,
            node,
            why
        );
        let remedy = sentence!("Check the network configuration of {link} on {node}", link, node);
        let alarm = Alarm::new(AlarmKind::AddressRemoved, cause, remedy, self.clock.now());
        self.lost_addresses.alarms.insert(address, (Alarm { service: Some(service.clone()), ..alarm }, None));
        for name in users {
            self.notice(name, Some(format!("the address {address} was removed from this node, and {why}")));
        }
    }

    fn announce_restored(&mut self, service: &ServiceName, address: IpAddr, link: &Link, gone_for: Duration) {
        let addresses = vec![FloatingAddress { address, link: Some(link.name.clone()) }];
        self.addresses.run(AddressJob { service: service.clone(), addresses, task: AddressTask::Announce });
        let waited = gone_for.as_millis();
        tracing::warn!("{service}: another program removed {address} from {}; put back after {waited} ms", link.name);
        let node = self.own_name();
        let cause = sentence!(
            "Another program removed the address {address} of {name} from {node}, and the cluster put it back",
            address = address.to_string(),
            name = service.bare(),
            node
        );
        let remedy = removal_remedy(&node, &link.name, network_managers::of_link(link).as_ref());
        let alarm = Alarm::new(AlarmKind::AddressRemoved, cause, remedy, self.clock.now());
        let alarm = Alarm { service: Some(service.clone()), ..alarm };
        self.lost_addresses.alarms.insert(address, (alarm, Some(Instant::now() + SHOWN)));
    }
}
