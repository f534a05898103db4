//! The network side of floating addresses: carries out the engine's `AddressJob`s for services with
//! `require_fencing="0"`, passes on the claims of other nodes, and tells the guard which addresses this node serves.
//! It decides nothing, and works without corosync.
//!
//! `claims` signs, sends and receives claims. `crate::neighbors` has the probes and the guard.

mod claims;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

use engine::addresses::{AddressJob, AddressTask, GuardOrder, ProbeResult};
use engine::{Event, Operation};
use machine::clock::Clock;
use model::conf::services::without_fencing::{FloatingAddress, floating_addresses};
use model::conf::types::Conf;
use model::ids::ServiceName;
use model::rhel6_text::ServiceState;
use model::status::{AddressFault, AlarmKind, ClusterStatus};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use self::claims::ClaimSocket;
pub(crate) use self::claims::read_claim;
use crate::alarms::{AlarmReport, AlarmSource};
use crate::connectivity::TargetReport;
use crate::neighbors::guard::{Guard, GuardEvent, GuardInput};
use crate::neighbors::probe::Prober;
use crate::neighbors::station::{Station, forwards_ipv6};
use crate::options::Options;
use crate::resources::address;
use crate::resources::run::RunSpec;

/// Events that wait for the loop, or for the guard. Claims are repeated, so a full queue may drop them.
const QUEUE_MAX: usize = 1024;

/// The sockets for ARP and neighbor discovery, and their users.
#[derive(Debug)]
struct Neighborhood {
    station: Arc<Station>,
    prober: Arc<Prober>,
    guard: mpsc::Sender<GuardEvent>,
    /// Dropping it ends the listener and the guard.
    _tasks: JoinSet<()>,
}

/// See the module documentation. Dropping it ends the tasks.
#[derive(Debug)]
pub(crate) struct AddressWorker {
    corosync_key: PathBuf,
    sets_addresses: bool,
    clock: Clock,
    events: mpsc::Sender<Event>,
    alarms: mpsc::Sender<AlarmReport>,
    configured: BTreeMap<ServiceName, Vec<IpAddr>>,
    orders: BTreeMap<ServiceName, GuardOrder>,
    guarded: watch::Sender<GuardInput>,
    /// How many connectivity targets have answered last.
    answering_targets: Option<usize>,
    is_paced: bool,
    /// Opened when cluster.conf gets its first address.
    neighborhood: Option<Neighborhood>,
    /// Open while cluster.conf has a service without fencing.
    claims: Option<Arc<ClaimSocket>>,
    listener: JoinSet<()>,
    tasks: JoinSet<()>,
}

impl AddressWorker {
    pub(crate) fn new(
        options: &Options,
        clock: Clock,
        alarms: mpsc::Sender<AlarmReport>,
    ) -> (Self, mpsc::Receiver<Event>) {
        let (events, receiver) = mpsc::channel(QUEUE_MAX);
        let worker = Self {
            corosync_key: options.paths.corosync_key(),
            sets_addresses: options.places.sets_addresses,
            clock,
            events,
            alarms,
            configured: BTreeMap::new(),
            orders: BTreeMap::new(),
            guarded: watch::Sender::default(),
            answering_targets: None,
            is_paced: false,
            neighborhood: None,
            claims: None,
            listener: JoinSet::new(),
            tasks: JoinSet::new(),
        };
        (worker, receiver)
    }

    pub(crate) fn follow(&mut self, conf: &Conf) {
        let addresses = |service| Vec::from_iter(floating_addresses(service).into_iter().map(|it| it.address));
        self.configured = conf.services.iter().map(|service| (service.name.clone(), addresses(service))).collect();
        self.orders.retain(|name, _| conf.skips_fencing(name));
        self.is_paced = conf.rm.arp_rate.is_some();
        let needs_claims = conf.services_without_fencing().next().is_some();
        let has_addresses = self.sets_addresses && self.configured.values().any(|it| !it.is_empty());
        if self.neighborhood.is_none() && (needs_claims || has_addresses) {
            let opened = self.open_neighborhood();
            self.neighborhood =
                opened.inspect_err(|error| tracing::error!("cannot open a socket for ARP: {error}")).ok();
        }
        if let Some(Neighborhood { station, guard, .. }) = &self.neighborhood {
            let ipv4 = |address: &IpAddr| if let IpAddr::V4(address) = address { Some(*address) } else { None };
            station.configure(&self.configured.values().flatten().filter_map(ipv4).collect(), conf.rm.arp_rate);
            address::announce_through(self.is_paced.then(|| guard.clone()));
        }
        if !needs_claims {
            self.claims = None;
            self.listener = JoinSet::new();
        } else if self.claims.is_none() {
            match ClaimSocket::open(self.corosync_key.clone(), &conf.name) {
                Ok(socket) => {
                    let socket = Arc::new(socket);
                    self.listener.spawn(Arc::clone(&socket).listen(self.events.clone()));
                    self.claims = Some(socket);
                }
                Err(error) => tracing::error!(
                    "cannot open a packet socket: {error}. This node cannot take over services without fencing"
                ),
            }
        }
    }

    fn open_neighborhood(&self) -> std::io::Result<Neighborhood> {
        let station = Arc::new(Station::open()?);
        let (guard, events) = mpsc::channel(QUEUE_MAX);
        let alarms = self.alarms.clone();
        let report = move |found| {
            let alarms = alarms.clone();
            async move { drop(alarms.send(AlarmReport::Found(AlarmSource::Strangers, found)).await) }
        };
        let mut tasks = JoinSet::new();
        tasks.spawn(Arc::clone(&station).listen());
        tasks.spawn(Guard::new(Arc::clone(&station), self.clock).run(self.guarded.subscribe(), events, report));
        Ok(Neighborhood { prober: Arc::new(Prober::new(Arc::clone(&station))), station, guard, _tasks: tasks })
    }

    /// Marks the services whose addresses a stranger has, and tells the guard what runs here.
    pub(crate) fn complete(&self, status: &mut ClusterStatus) {
        let services_with = |kind: AlarmKind| {
            let alarms = status.nodes.iter().flat_map(|node| &node.alarms).filter(|alarm| alarm.kind == kind);
            BTreeSet::from_iter(alarms.filter_map(|alarm| alarm.service.as_ref()))
        };
        let taken = services_with(AlarmKind::Stranger);
        // A node that has the address too is no stranger, and has its own alarm.
        let doubled = services_with(AlarmKind::DuplicateAddress);
        let node = status.nodes.iter().find(|node| node.local).map(|node| node.name.clone());
        let mut served = BTreeMap::new();
        for service in status.services.iter_mut().filter(|it| it.state == ServiceState::Started) {
            if taken.contains(&service.name) {
                service.address_fault = Some(AddressFault::Stranger);
            }
            let is_here = self.sets_addresses && service.owner.is_some() && service.owner == node;
            for address in self.configured.get(&service.name).into_iter().flatten().filter(|_| is_here) {
                let mut order = self.orders.get(&service.name).cloned().unwrap_or_default();
                order.ignores_strangers |= doubled.contains(&service.name);
                served.insert(*address, (service.name.clone(), order));
            }
        }
        let input = GuardInput { node, served };
        self.guarded.send_if_modified(|known| std::mem::replace(known, input) != *known);
    }

    pub(crate) fn note_links(&self) {
        self.tell_guard(GuardEvent::LinksChanged);
    }

    pub(crate) fn note_targets(&mut self, TargetReport { targets, silent }: &TargetReport) {
        let answering = targets.iter().filter(|it| !silent && it.reached && it.weight.is_none()).count();
        if self.answering_targets.replace(answering).is_some_and(|before| before < answering) {
            self.tell_guard(GuardEvent::TargetReturned);
        }
    }

    fn tell_guard(&self, event: GuardEvent) {
        if let Some(neighborhood) = &self.neighborhood {
            drop(neighborhood.guard.try_send(event));
        }
    }

    pub(crate) fn run(&mut self, AddressJob { service, addresses, task }: AddressJob) {
        while self.tasks.try_join_next().is_some() {}
        match task {
            AddressTask::Probe { id, request } => {
                let events = self.events.clone();
                let prober = self.neighborhood.as_ref().map(|it| Arc::clone(&it.prober));
                // A node that could not hear the claims of another holder must not become one.
                let can_claim = self.claims.is_some();
                self.tasks.spawn(async move {
                    let mut result = match prober {
                        Some(prober) => Box::pin(prober.run(&addresses, &request)).await,
                        None => {
                            ProbeResult { answers: vec![BTreeSet::new(); addresses.len()], ..ProbeResult::default() }
                        }
                    };
                    result.has_carrier &= can_claim;
                    drop(events.send(Event::AddressesProbed { service, id, result: Box::new(result) }).await);
                });
            }
            AddressTask::Claim(claim) => {
                if let Some(socket) = self.claims.clone() {
                    self.tasks.spawn(async move { socket.send(&claim, &addresses).await });
                }
            }
            AddressTask::Announce => {
                self.tell_guard(GuardEvent::Announce(addresses.iter().map(|it| it.address).collect()))
            }
            AddressTask::Remove => remove(&service, &addresses),
            AddressTask::Guard(order) => {
                self.guarded.send_modify(|input| {
                    let own = input.served.values_mut().filter(|(name, _)| *name == service);
                    own.for_each(|(_, known)| known.clone_from(&order));
                });
                self.orders.insert(service, order);
            }
        }
    }

    /// Changes an agent run. `skips_fencing`: its service has `require_fencing="0"`.
    pub(crate) fn adapt_run(&self, spec: &mut RunSpec, skips_fencing: bool) {
        // The engine moves the service off a dead link, but only to a node whose link works.
        spec.link_of.take_if(|_| skips_fencing);
        spec.announces_once = self.orders.get(&spec.service).is_some_and(|order| order.is_quiet);
        if !address::probe::address_of(spec).is_some_and(|address| address.is_ipv6()) {
            return;
        }
        // The agent's `send_ua` knows neither the limit nor the flag of a router, so the guard announces the address.
        // The agent skips that program if it does not find it, and with it the wait for the detection of duplicates.
        let is_announced_here = spec.operation == Operation::Start
            && self.neighborhood.is_some()
            && !spec.parameters.contains_key("arp_sender")
            && (self.is_paced || forwards_ipv6("all"));
        if is_announced_here {
            spec.variables.push(("HA_BIN".to_owned(), "/nonexistent".to_owned()));
        }
        // The kernel would disable the address if an owner that hangs, or the loser of a split, still answers for it.
        if skips_fencing || is_announced_here {
            spec.parameters.entry("nodad".to_owned()).or_insert_with(|| "true".to_owned());
        }
    }
}

fn remove(service: &ServiceName, addresses: &[FloatingAddress]) {
    for &FloatingAddress { address, .. } in addresses {
        if let IpAddr::V4(address) = address {
            address::cancel_announcement(address);
        }
        match address::remove_at_once(address) {
            Ok(true) => tracing::warn!("{service}: removed {address}, because another node holds it too"),
            Ok(false) => {}
            Err(error) => tracing::error!("{service}: cannot remove {address}, which another node holds too: {error}"),
        }
    }
}
