//! Finds addresses and systemd units that are active on this node although their service runs on another one.
//!
//! A duplicate address is removed, because it takes clients away from the service. A unit is only reported: stopping it
//! can run any command. `check` runs in the driver's loop on a fresh status, so it never races with a start here.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use machine::netlink::{self, OwnAddress};
use machine::systemd::{Bus, Server, path_of};
use model::agents::servers::{self, ConfiguredServer};
use model::conf::services::{overlap, start_order};
use model::conf::types::{Conf, Service};
use model::ids::{NodeName, ServiceName, Time};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::status::{Alarm, AlarmKind, ClusterStatus, Membership, Phase, ServiceStatus};
use node::corosync::addresses::Addresses;
use tokio::sync::{broadcast, mpsc, watch};

use super::AlarmReport;
use crate::options::Options;
use crate::resources::address;
use crate::resources::kernel_events::{self, NodeChange};

/// How long the alarm for a removed address lasts, so that operators and monitoring see it.
const REMOVED_SHOWN_MS: u64 = 60_000;
/// Units are also queried this often, because D-Bus may not be running.
const UNITS_EVERY: Duration = Duration::from_secs(30);
/// A start or a failover causes many events; one query follows them all.
const UNITS_GATHERING: Duration = Duration::from_millis(200);

/// What a resource makes active on a node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum ActiveObject {
    Address(IpAddr),
    Unit(String),
}

/// See the module documentation.
#[derive(Debug)]
pub(super) struct Duplicates {
    /// Without things that can overlap.
    configured: BTreeMap<ServiceName, Vec<ActiveObject>>,
    /// The names of the cluster's links. A node must never lose their addresses.
    links: Vec<String>,
    corosync_dir: PathBuf,
    sets_addresses: bool,
    /// The services with `allow_leftovers`.
    with_leftovers: BTreeSet<ServiceName>,
    /// The units that must not run here, each with whether it may have leftovers.
    forbidden_units: watch::Sender<BTreeMap<String, bool>>,
    /// Those of them that ran at the last query, each with the command that stops it.
    pub(super) units: BTreeMap<String, String>,
    removed: BTreeMap<IpAddr, Alarm>,
    /// Whether the last status had two nodes, of which one was not a member.
    lacked_peer: bool,
}

fn things(service: &Service) -> Vec<ActiveObject> {
    let targets = start_order::start_order(service).into_iter().filter_map(kernel_events::address_and_unit);
    targets
        .flat_map(|(address, unit)| address.map(ActiveObject::Address).into_iter().chain(unit.map(ActiveObject::Unit)))
        .collect()
}

impl Duplicates {
    pub(super) fn new(options: &Options) -> Self {
        Self {
            configured: BTreeMap::new(),
            links: Vec::new(),
            corosync_dir: options.paths.corosync_dir().to_owned(),
            sets_addresses: options.places.sets_addresses,
            forbidden_units: watch::Sender::default(),
            with_leftovers: BTreeSet::new(),
            units: BTreeMap::new(),
            removed: BTreeMap::new(),
            lacked_peer: false,
        }
    }

    pub(super) fn follow(&mut self, conf: &Conf) {
        let overlapping = conf.services.iter().map(overlap::overlapping);
        let anywhere: BTreeSet<ActiveObject> = overlapping.flat_map(|service| things(&service)).collect();
        let exclusive = |service| things(service).into_iter().filter(|thing| !anywhere.contains(thing)).collect();
        self.configured = conf.services.iter().map(|service| (service.name.clone(), exclusive(service))).collect();
        self.with_leftovers = conf.services.iter().filter(|it| it.allows_leftovers).map(|it| it.name.clone()).collect();
        self.links = conf.nodes.iter().flat_map(|node| node.altname.iter().chain([&node.name.0])).cloned().collect();
    }

    /// The things of services that are settled on another node, unless a service here may use them too.
    fn forbidden<'a>(&self, status: &'a ClusterStatus) -> BTreeMap<ActiveObject, (&'a ServiceStatus, &'a NodeName)> {
        let local = status.nodes.iter().find(|node| node.local).map(|node| &node.name);
        let mut forbidden = BTreeMap::new();
        let mut allowed = BTreeSet::new();
        for service in status.services.iter().filter(|_| status.phase == Phase::Member && status.quorum.quorate) {
            let things = self.configured.get(&service.name).into_iter().flatten();
            let is_settled = service.request.is_none() && service.unstopped_on.is_none();
            match (service.state, &service.owner) {
                (ServiceState::Started, Some(owner)) if is_settled && Some(owner) != local => {
                    forbidden.extend(things.map(|thing| (thing.clone(), (service, owner))));
                }
                (ServiceState::Stopped | ServiceState::Disabled, None) if is_settled => {}
                _ => allowed.extend(things),
            }
        }
        forbidden.retain(|thing, _| !allowed.contains(thing));
        forbidden
    }

    /// Removes duplicate addresses, and returns all current alarms of `node`.
    pub(super) fn check(&mut self, node: &str, status: &ClusterStatus) -> Vec<Alarm> {
        let forbidden = self.forbidden(status);
        let own = if forbidden.is_empty() { Vec::new() } else { netlink::addresses().unwrap_or_default() };
        let mut alarms = Vec::new();
        let mut units = BTreeMap::new();
        self.removed.retain(|_, alarm| status.at.since_ms(alarm.since) < REMOVED_SHOWN_MS);
        for (thing, place) in forbidden {
            match thing {
                ActiveObject::Address(address) => {
                    for found in own.iter().filter(|found| found.address == address) {
                        alarms.extend(self.take_address(node, (found, &own), place, status.at));
                    }
                }
                ActiveObject::Unit(unit) => {
                    alarms.extend(self.units.get(&unit).map(|stop| unit_alarm(node, &unit, stop, place, status.at)));
                    units.insert(unit, self.with_leftovers.contains(&place.0.name));
                }
            }
        }
        self.forbidden_units.send_if_modified(|known| std::mem::replace(known, units) != *known);
        alarms.extend(self.removed.values().cloned());
        alarms
    }

    /// Removes the address if that is safe. Otherwise returns its alarm.
    fn take_address(
        &mut self,
        node: &str,
        (found, own): (&OwnAddress, &[OwnAddress]),
        (service, owner): (&ServiceStatus, &NodeName),
        at: Time,
    ) -> Option<Alarm> {
        // Servers behind a load balancer with direct routing have its address on `lo` or a dummy link.
        let link =
            netlink::links().ok()?.into_iter().find(|link| link.index == found.index && link.has_neighbours())?;
        let alarm = |cause, remedy| Alarm {
            service: Some(service.name.clone()),
            ..Alarm::new(AlarmKind::DuplicateAddress, cause, remedy, at)
        };
        let address = found.address.to_string();
        let name = service.name.bare();
        if self.sets_addresses && !service.frozen && !self.is_needed(found, own) && netlink::remove(found).is_ok() {
            address::disconnect::after_removal(found.address);
            let cause = sentence!(
                "The address {address} was removed from {node}, because its service {name} runs on {owner}",
                address,
                node,
                name,
                owner
            );
            let remedy = sentence!(
                "Find out what added the floating IP address to {node}, and remove the address from the \
                     network configuration of that node",
                node
            );
            self.removed.insert(found.address, alarm(cause, remedy));
            return None;
        }
        let cause = sentence!(
            "{node} has the address {address}, but that address belongs to the service {name}, which runs on \
                 {owner}",
            node,
            address,
            name,
            owner
        );
        let command = format!("ip address del {address}/{} dev {}", found.prefix, link.name);
        let remedy = sentence!(
            "Log in to {node} and remove the service's IP address, unless the node needs that address for its own \
             use.",
            node
        );
        Some(alarm(cause, remedy.with_command(sentence!("Run on {host}:", host = node), command)))
    }

    /// Whether the node would lose a cluster link, or other addresses.
    fn is_needed(&self, found: &OwnAddress, own: &[OwnAddress]) -> bool {
        let known = Addresses::read(&self.corosync_dir);
        self.links.iter().any(|name| known.of(name) == Some(found.address)) || found.has_secondaries(own)
    }

    /// Another node had an address of a service. If the service runs here, directs its clients back to this node.
    pub(super) fn reclaim(&self, alarm: &Alarm, status: &ClusterStatus) {
        if let Some(service) = alarm.service.as_ref().and_then(|name| status.service(name)) {
            self.announce(service, status);
        }
    }

    /// One of two nodes may have run alone by an outdated cluster.conf, with addresses that belong here now. When it
    /// joins, directs the clients back to this node.
    pub(super) fn reclaim_after_join(&mut self, status: &ClusterStatus) {
        let lacks_peer = status.nodes.len() == 2 && status.nodes.iter().any(|node| node.member != Membership::Member);
        if std::mem::replace(&mut self.lacked_peer, lacks_peer) && !lacks_peer {
            status.services.iter().for_each(|service| self.announce(service, status));
        }
    }

    /// Announces the addresses of the service if it runs here.
    fn announce(&self, service: &ServiceStatus, status: &ClusterStatus) {
        let is_here = service.owner.as_ref().and_then(|owner| status.node(owner)).is_some_and(|owner| owner.local);
        if !is_here || service.state != ServiceState::Started {
            return;
        }
        for thing in self.configured.get(&service.name).into_iter().flatten() {
            if let (ActiveObject::Address(IpAddr::V4(address)), true) = (thing, self.sets_addresses) {
                address::announce_again(*address);
            }
        }
    }

    /// The task that queries the forbidden units when they or their list change.
    pub(super) fn watch(
        &self,
        systemd: PathBuf,
        conf: watch::Receiver<Option<Arc<Conf>>>,
        mut appeared: broadcast::Receiver<NodeChange>,
        reports: mpsc::Sender<AlarmReport>,
    ) -> impl Future<Output = ()> + use<> {
        let mut forbidden = self.forbidden_units.subscribe();
        async move {
            let mut query = tokio::time::interval(UNITS_EVERY);
            let mut known = BTreeMap::new();
            let mut paths = BTreeSet::new();
            let mut is_due_soon = false;
            loop {
                let has_changed = tokio::select! {
                    Ok(()) = forbidden.changed() => true,
                    event = appeared.recv() => match event {
                        Ok(NodeChange::Address | NodeChange::Link) => false,
                        Ok(NodeChange::Unit(path)) => paths.contains(&path),
                        Err(broadcast::error::RecvError::Lagged(_)) => true,
                        Err(broadcast::error::RecvError::Closed) => return,
                    },
                    _ = query.tick() => {
                        is_due_soon = false;
                        let units = forbidden.borrow().clone();
                        let all = conf.borrow().as_deref().map(servers::all_of).unwrap_or_default();
                        let running = Box::pin(running(Bus::at(&systemd).with_cache(), units, &all, &mut paths)).await;
                        if running != known && reports.send(AlarmReport::Units(running.clone())).await.is_err() {
                            return;
                        }
                        known = running;
                        false
                    }
                };
                if has_changed && !std::mem::replace(&mut is_due_soon, true) {
                    query.reset_after(UNITS_GATHERING);
                }
            }
        }
    }
}

/// The commands that stop what runs of these servers. `paths` gets the D-Bus objects of all their units.
async fn running(
    mut bus: Bus,
    units: BTreeMap<String, bool>,
    all: &[ConfiguredServer],
    paths: &mut BTreeSet<String>,
) -> BTreeMap<String, String> {
    let mut found = BTreeMap::new();
    paths.clear();
    for (name, allows_leftovers) in units {
        let Ok(server) = Server::read(&mut bus, &name).await else { continue };
        let is_resource = |unit: &str| all.iter().any(|other| other.unit == unit);
        let Ok(server) = server.without(is_resource).without_shared(&mut bus, is_resource).await else { continue };
        paths.extend(server.units().iter().map(|unit| path_of(&unit.id)));
        found.extend(server.stop_command(allows_leftovers).map(|command| (name, command)));
    }
    found
}

fn unit_alarm(node: &str, unit: &str, stop: &str, (service, owner): (&ServiceStatus, &NodeName), at: Time) -> Alarm {
    let name = service.name.bare();
    let cause = sentence!(
        "{unit} is running on {node}, but it belongs to the service {name}, which runs on {owner}",
        unit,
        node,
        name,
        owner
    );
    let remedy = Alarm::remedy_with(sentence!("Run on {host}:", host = node), stop.to_owned());
    Alarm { service: Some(service.name.clone()), ..Alarm::new(AlarmKind::DuplicateUnit, cause, remedy, at) }
}
