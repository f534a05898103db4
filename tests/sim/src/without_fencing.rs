//! Services with `require_fencing="0"`: the network on which their addresses are probed and claimed, and the two
//! promises. Two nodes that hear each other have one holder within a second, and no disk is ever mounted twice.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use engine::addresses::{
    AddressJob, AddressTask, ClientResponse, GuardOrder, HardwareAddress, HolderClaim, NeighborAnswer, ProbeId,
    ProbeRequest, ProbeResult,
};
use engine::{Event, Operation, Run};
use model::conf::services::without_fencing::FloatingAddress;
use model::ids::{Epoch, NodeId, ResourceName, ServiceName};
use model::rhel6_text::ServiceState;

use crate::conf::Spec;
use crate::rng::Rng;
use crate::sim::{Sim, Task};
use crate::world::ports::{GATEWAY, Ports, Segment};

/// The duration of a probe that misses an answer.
const PROBE_MS: u64 = 180;
const REQUESTS: usize = 3;
const REPEATS_S: [u64; 5] = [1, 5, 15, 35, 60];
const ONE_HOLDER_MS: u64 = 1_000;
const WATCH_EVERY_MS: u64 = 100;
const CLIENT: HardwareAddress = HardwareAddress([2, 0, 0, 0, 1, 1]);
const ROUTER: HardwareAddress = HardwareAddress([2, 0, 0, 0, 1, 0]);

/// The network of the service addresses.
#[derive(Debug, Clone, Default)]
pub struct ServiceNetwork {
    /// A split cuts only corosync's links.
    pub survives_splits: bool,
    /// A node that stands still hangs, and its kernel answers. Otherwise it is a paused guest.
    pub kernels_answer: bool,
    /// A router answers for every address.
    pub has_proxy_arp: bool,
    /// The nodes do not hear each other.
    pub has_isolated_ports: bool,
    /// A further link, which corosync does not use and no fault cuts.
    pub has_other_link: bool,
    /// Otherwise each network has a client that answers ARP requests.
    pub lacks_clients: bool,
    /// The switches answer for an address with the hardware address of its last holder.
    pub suppresses_arp: bool,
    /// Announcements are simulated.
    pub(crate) has_router: bool,
    pub(crate) is_gateway_down: bool,
    pub(crate) ports: Ports,
    pub(crate) unserved_since: Option<u64>,
    orders: BTreeMap<(NodeId, IpAddr), GuardOrder>,
    pending: BTreeMap<u64, PendingResult>,
    /// Since when two nodes that hear each other have this address.
    doubled: BTreeMap<(NodeId, NodeId, ResourceName), u64>,
    is_watched: bool,
    /// Nodes that have yielded a service, by instance. Its server may still be stopping there.
    yielded: BTreeSet<(NodeId, ServiceName)>,
    /// Starts that began while their node was separated from another one: the two nodes, the instance and the epoch.
    /// Such a start continues when the nodes meet, while the server is still stopping on the other one.
    separated_starts: BTreeSet<(NodeId, NodeId, ServiceName, Epoch)>,
}

#[derive(Debug, Clone)]
enum PendingResult {
    /// With what its first requests have found.
    Probe {
        job: AddressJob,
        id: ProbeId,
        result: Box<ProbeResult>,
        repeats: bool,
    },
    Claim(HolderClaim),
    Announcement {
        address: IpAddr,
        is_repeat: bool,
    },
}

fn hardware_of(node: NodeId) -> HardwareAddress {
    HardwareAddress([2, 0, 0, 0, 0, node.0.to_le_bytes()[0]])
}

fn address_of(resource: &ResourceName) -> Option<IpAddr> {
    resource.as_str().strip_prefix("ip:")?.split('/').next()?.parse().ok()
}

impl Spec {
    /// Most of these clusters are two machines without fence devices.
    pub(crate) fn add_services_without_fencing(&mut self, rng: &mut Rng) {
        if rng.chance(650) && self.database.is_none() && !self.watchdogs {
            self.shrink(2);
        }
        if rng.chance(650) {
            self.methods.fill(0);
        }
        for (index, service) in self.services.iter_mut().enumerate().filter(|(_, service)| !service.copies) {
            if index == 0 || rng.chance(500) {
                service.skips_fencing = true;
                service.machine = false;
                service.promotes = false;
                service.resources = if self.exempts_disks { 3 } else { 2 };
            }
        }
        // A former guest has another name now.
        let names: Vec<String> = self.services.iter().map(|service| service.full_name().to_string()).collect();
        self.services.iter_mut().for_each(|service| drop(service.depend.take_if(|name| !names.contains(name))));
    }

    /// Adds `require_fencing="0"` to the marked services for which cluster.conf allows it.
    pub(crate) fn exempt_from_fencing(&self, text: String) -> String {
        let mut names: Vec<&str> =
            self.services.iter().filter(|it| it.skips_fencing && !it.machine).map(|it| it.name.as_str()).collect();
        while !names.is_empty() {
            let mark = |text: String, name: &&str| {
                let start = format!("<service name=\"{name}\"");
                text.replace(&start, &format!("{start} require_fencing=\"0\""))
            };
            let marked = names.iter().fold(text.clone(), mark);
            let Some(conf) = model::conf::load_view(&marked).filter(|_| !self.exempts_disks) else { return marked };
            let count = names.len();
            let qualifies = |name: &&str| {
                conf.service(&ServiceName::parse(name)).is_some_and(|it| conf.why_fencing_is_required(it).is_none())
            };
            names.retain(qualifies);
            if names.len() == count {
                return marked;
            }
        }
        text
    }
}

impl Sim {
    pub(crate) fn draw_service_network(&mut self) {
        self.network.survives_splits = self.rng.chance(350);
        self.network.kernels_answer = self.rng.chance(500);
        self.network.has_proxy_arp = self.rng.chance(200);
        self.network.has_other_link = self.rng.chance(300);
        self.network.lacks_clients = self.rng.chance(300);
    }

    /// Whether all frames pass between two nodes.
    fn are_neighbors(&self, one: NodeId, other: NodeId, segment: Segment) -> bool {
        self.are_switched(one, other) && self.is_port_whole(one, segment) && self.is_port_whole(other, segment)
    }

    pub(crate) fn has_address(&self, id: NodeId, address: IpAddr) -> bool {
        self.nodes.get(&id).is_some_and(|node| node.running.iter().any(|(_, it)| address_of(it) == Some(address)))
    }

    fn answers(&mut self, asker: NodeId, addresses: &[FloatingAddress]) -> Vec<BTreeSet<HardwareAddress>> {
        let mut all = vec![BTreeSet::new(); addresses.len()];
        for (senders, FloatingAddress { address, .. }) in all.iter_mut().zip(addresses) {
            let segment = Segment::of(*address);
            if !self.sends(asker, segment) {
                continue;
            }
            for (id, is_frozen) in Vec::from_iter(self.nodes.iter().map(|(id, node)| (*id, node.frozen))) {
                let holds = self.has_address(id, *address) && (!is_frozen || self.network.kernels_answer);
                if holds && self.are_switched(asker, id) && self.receives(id, segment) && self.sends(id, segment) {
                    senders.extend(self.receives(asker, segment).then(|| hardware_of(id)));
                }
            }
            let cached = self
                .network
                .ports
                .routes
                .get(address)
                .copied()
                .filter(|id| self.network.suppresses_arp && *id != asker);
            senders.extend(cached.filter(|_| self.receives(asker, segment)).map(hardware_of));
            senders.extend((self.network.has_proxy_arp && self.receives(asker, segment)).then_some(ROUTER));
        }
        all
    }

    pub(crate) fn announce_started(&mut self, id: NodeId, resource: &ResourceName) {
        address_of(resource).into_iter().for_each(|address| self.announce(id, address, 5));
    }

    fn announce(&mut self, id: NodeId, address: IpAddr, times: u64) {
        let Some(pid) = self.daemon(id).map(|daemon| daemon.pid).filter(|_| self.network.has_router) else { return };
        let announcement = PendingResult::Announcement { address, is_repeat: false };
        (0..times).for_each(|round| self.plan_result(id, pid, round * 200, announcement.clone()));
        self.repeat_announcements(id, pid, address);
    }

    fn repeat_announcements(&mut self, id: NodeId, pid: u32, address: IpAddr) {
        for seconds in REPEATS_S.into_iter().filter(|_| self.network.has_router).collect::<Vec<_>>() {
            self.plan_result(id, pid, seconds * 1000, PendingResult::Announcement { address, is_repeat: true });
        }
    }

    /// A holder with a rival answers its announcements.
    fn send_announcement(&mut self, id: NodeId, address: IpAddr, is_repeat: bool) {
        let segment = Segment::of(address);
        let is_quiet = is_repeat && self.network.orders.get(&(id, address)).is_some_and(|order| order.is_quiet);
        if is_quiet || !self.has_address(id, address) || !self.sends(id, segment) {
            return;
        }
        self.network.ports.routes.insert(address, id);
        for other in Vec::from_iter(self.nodes.keys().copied()) {
            let defends = self.network.orders.get(&(other, address)).is_some_and(|order| order.has_rival);
            let hears = defends && self.are_switched(id, other) && self.receives(other, segment);
            if hears && self.has_address(other, address) && self.sends(other, segment) {
                self.network.ports.routes.insert(address, other);
            }
        }
    }

    /// The clients that the kernel of a node knows.
    fn known_clients(&self, id: NodeId, addresses: &[FloatingAddress]) -> BTreeSet<IpAddr> {
        let is_served =
            |address: &IpAddr| self.has_address(id, *address) && self.is_port_whole(id, Segment::of(*address));
        let served = addresses.iter().map(|it| it.address).filter(|it| !self.network.lacks_clients && is_served(it));
        served.map(|address| Segment::of(address).client()).collect()
    }

    fn ask_neighbors(
        &mut self,
        id: NodeId,
        addresses: &[FloatingAddress],
        request: &ProbeRequest,
    ) -> Vec<NeighborAnswer> {
        let own = self.known_clients(id, addresses);
        let knows_gateway = self.has_gateway(id);
        let reaches_gateway = self.nodes.get(&id).is_some_and(|node| node.view.reaches(GATEWAY).0);
        let mut by_segment = BTreeMap::new();
        for segment in BTreeSet::from_iter(addresses.iter().map(|it| Segment::of(it.address))) {
            let has_client = own.contains(&segment.client()) || request.neighbors.contains(&segment.client());
            let has_gateway = knows_gateway && segment == Segment::Outer;
            let is_there = has_client || (has_gateway && reaches_gateway);
            let mut is_answered = || is_there && self.sends(id, segment) && self.receives(id, segment);
            let answers: [bool; REQUESTS] = std::array::from_fn(|_| is_answered());
            let answer = match answers {
                _ if !has_client && !has_gateway => NeighborAnswer::NoneKnown,
                [true, true, true] => NeighborAnswer::Complete,
                [true, ..] if request.asks_neighbors => NeighborAnswer::Complete,
                [false, false, false] => NeighborAnswer::Silent,
                _ => NeighborAnswer::Lossy,
            };
            by_segment.insert(segment, answer);
        }
        addresses.iter().filter_map(|it| by_segment.get(&Segment::of(it.address)).copied()).collect()
    }

    /// Sends one round of requests for the holders, and returns whether one of them has answered for each address.
    fn ask_holders(&mut self, id: NodeId, job: &AddressJob, result: &mut ProbeResult) -> bool {
        let AddressTask::Probe { request: ProbeRequest { holders: Some(holders), .. }, .. } = &job.task else {
            return true;
        };
        let answers = self.answers(id, &job.addresses);
        result.answers.iter_mut().zip(answers).for_each(|(all, new)| all.extend(new));
        result
            .answers
            .iter()
            .all(|senders| !senders.is_empty() && (holders.is_empty() || !senders.is_disjoint(holders)))
    }

    fn begin_probe(&mut self, (id, pid): (NodeId, u32), job: AddressJob, probe: ProbeId, request: &ProbeRequest) {
        let mut result = ProbeResult {
            hardware: [hardware_of(id)].into(),
            answers: vec![BTreeSet::new(); job.addresses.len()],
            neighbors: self.known_clients(id, &job.addresses).into_iter().map(|it| (it, CLIENT)).collect(),
            ..ProbeResult::default()
        };
        let has_found = self.ask_holders(id, &job, &mut result);
        if request.asks_neighbors || !has_found {
            result.neighbor_answers = self.ask_neighbors(id, &job.addresses, request);
        }
        let is_late =
            result.neighbor_answers.iter().any(|it| matches!(it, NeighborAnswer::Silent | NeighborAnswer::Lossy));
        if has_found && request.asks_echo {
            let is_alive = |other: &NodeId| *other != id && self.nodes[other].power;
            let holds = |other: NodeId| job.addresses.iter().any(|it| self.has_address(other, it.address));
            result.echo = Some(self.nodes.keys().copied().filter(is_alive).any(holds));
        }
        let delay = if has_found && !is_late && result.echo != Some(false) { 1 } else { PROBE_MS };
        self.plan_result(
            id,
            pid,
            delay,
            PendingResult::Probe { job, id: probe, result: Box::new(result), repeats: !has_found },
        );
    }

    pub(crate) fn run_address_job(&mut self, id: NodeId, pid: u32, job: AddressJob) {
        match job.task.clone() {
            AddressTask::Probe { id: probe, request } => self.begin_probe((id, pid), job, probe, &request),
            AddressTask::Guard(order) => {
                for FloatingAddress { address, .. } in job.addresses {
                    let before = self.network.orders.insert((id, address), order.clone());
                    if before.is_some_and(|before| before.is_quiet) && !order.is_quiet {
                        self.repeat_announcements(id, pid, address);
                    }
                }
            }
            AddressTask::Claim(claim) => {
                let daemons = self.nodes.iter().filter_map(|(id, node)| Some((*id, node.daemon.as_ref()?.pid)));
                for (other, pid) in Vec::from_iter(daemons.filter(|(other, _)| *other != id)) {
                    for segment in BTreeSet::from_iter(job.addresses.iter().map(|it| Segment::of(it.address))) {
                        if self.are_switched(id, other) && self.sends(id, segment) && self.receives(other, segment) {
                            self.plan_result(other, pid, 1, PendingResult::Claim(claim.clone()));
                        }
                    }
                    if self.network.has_other_link {
                        let claim = HolderClaim { is_indirect: true, ..claim.clone() };
                        self.plan_result(other, pid, 1, PendingResult::Claim(claim));
                    }
                }
            }
            AddressTask::Announce => {
                self.note(|| format!("  n{id} announces the addresses of {}", job.service));
                job.addresses.iter().for_each(|it| self.announce(id, it.address, 4));
            }
            AddressTask::Remove => {
                self.network.yielded.insert((id, self.instance_of(id, &job.service)));
                let Some(node) = self.nodes.get_mut(&id) else { return };
                let count = node.running.len();
                node.running
                    .retain(|(_, resource)| !job.addresses.iter().any(|it| address_of(resource) == Some(it.address)));
                if node.running.len() < count {
                    self.tell(|| format!("n{id}: removes the addresses of {}", job.service));
                }
            }
        }
    }

    fn plan_result(&mut self, id: NodeId, pid: u32, delay: u64, result: PendingResult) {
        let key = self.new_key();
        self.network.pending.insert(key, result);
        self.later(delay, Task::AddressResult(id, pid, key));
    }

    pub(crate) fn take_address_result(&mut self, id: NodeId, pid: u32, key: u64) {
        let event = match self.network.pending.remove(&key).filter(|_| self.lives(id, pid)) {
            None => return,
            Some(PendingResult::Announcement { address, is_repeat }) => {
                return self.send_announcement(id, address, is_repeat);
            }
            Some(PendingResult::Claim(claim)) => Event::ClaimHeard { claim },
            Some(PendingResult::Probe { job, id: probe, mut result, repeats }) => {
                for _ in (1..REQUESTS).filter(|_| repeats) {
                    self.ask_holders(id, &job, &mut result);
                }
                result.has_carrier = self.nodes.get(&id).is_some_and(|node| node.plugged);
                result.clients = self.client_response(id, &job.service);
                Event::AddressesProbed { service: job.service, id: probe, result }
            }
        };
        self.happen(id, event);
    }

    fn client_response(&self, id: NodeId, name: &ServiceName) -> ClientResponse {
        let service = self.daemon(id).and_then(|daemon| daemon.engine.conf()?.service(name));
        let Some(service) = service.filter(|service| !service.checks.is_empty()) else { return ClientResponse::Served };
        let is_served = self.nodes.iter().any(|(other, node)| !node.frozen && self.is_busy(*other, service.instance()));
        if is_served { ClientResponse::Served } else { ClientResponse::Pending }
    }

    pub(crate) fn skips_fencing(&self, id: NodeId, service: &ServiceName) -> bool {
        self.daemon(id).and_then(|daemon| daemon.engine.conf()).is_some_and(|conf| conf.skips_fencing(service))
    }

    /// Whether the node has quorum, or needs none for this service.
    pub(crate) fn may_start(&self, id: NodeId, service: &ServiceName) -> bool {
        self.daemon(id).is_some_and(|daemon| {
            let is_exempt = daemon.engine.conf().is_some_and(|conf| conf.starts_without_fencing(service));
            daemon.quorate_told || (is_exempt && daemon.engine.is_alone() && self.params.two_node)
        })
    }

    /// Whether `other` may run parts of the service while `id` starts this resource. A disk is never excused.
    pub(crate) fn may_run_twice(&self, id: NodeId, other: NodeId, run: &Run) -> bool {
        let Some(node) = self.nodes.get(&other) else { return false };
        if run.resource.kind == "fs" && node.running.iter().any(|(_, resource)| *resource == run.resource.name) {
            return false;
        }
        let is_separated = |epoch| self.network.separated_starts.contains(&(id, other, run.instance.clone(), epoch));
        self.network.yielded.contains(&(other, run.instance.clone()))
            || self.epoch_of(id, run).is_some_and(is_separated)
            || self.repairs_during_merge(id, other, run)
    }

    /// `id` restarts a part of the service that it has kept in a merge, while `other` is still stopping its own.
    fn repairs_during_merge(&self, id: NodeId, other: NodeId, run: &Run) -> bool {
        let record = self.daemon(id).and_then(|daemon| daemon.engine.replicated()?.services.get(&run.service));
        let mut starts = self.network.separated_starts.iter();
        let mut agents = self.nodes.get(&other).into_iter().flat_map(|node| node.runs.values());
        record.is_some_and(|record| record.state == ServiceState::Started)
            && starts.any(|(on, apart_from, instance, _)| (*on, *apart_from, instance) == (other, id, &run.instance))
            && agents.any(|agent| agent.service == run.instance && agent.operation == Operation::Stop)
    }

    /// A resource of a service without fencing starts. The nodes from which `id` is separated may run it, too.
    pub(crate) fn note_start_without_fencing(&mut self, id: NodeId, run: &Run) {
        self.begin_to_watch_holders();
        let Some(epoch) = self.epoch_of(id, run) else { return };
        self.note_separated_start(id, &run.instance, epoch);
    }

    /// The agents of a start that `id` decides may begin only later, when those of an earlier stop have ended.
    pub(crate) fn note_decided_start(&mut self, id: NodeId, service: &ServiceName, (on, epoch): (NodeId, Epoch)) {
        if self.skips_fencing(id, service) {
            self.note_separated_start(on, &self.instance_of(id, service), Epoch(epoch.0 + 1));
        }
    }

    fn note_separated_start(&mut self, id: NodeId, instance: &ServiceName, epoch: Epoch) {
        let others = Vec::from_iter(self.nodes.keys().copied().filter(|other| self.are_separated(id, *other)));
        self.network.separated_starts.extend(others.into_iter().map(|other| (id, other, instance.clone(), epoch)));
    }

    fn epoch_of(&self, id: NodeId, run: &Run) -> Option<Epoch> {
        Some(self.daemon(id)?.engine.replicated()?.services.get(&run.service)?.epoch)
    }

    /// The nodes have different histories, or one has given the other up: a daemon that lags is fenced on request.
    fn are_separated(&self, one: NodeId, other: NodeId) -> bool {
        let state_of = |id| self.daemon(id).and_then(|daemon| daemon.engine.replicated());
        let has_lost = |id, lost| state_of(id).is_some_and(|state| state.lost.contains_key(&lost));
        state_of(one).map(|state| state.branch) != state_of(other).map(|state| state.branch)
            || has_lost(one, other)
            || has_lost(other, one)
    }

    /// An address may have come to a second node.
    pub(crate) fn begin_to_watch_holders(&mut self) {
        if !std::mem::replace(&mut self.network.is_watched, true) {
            self.later(WATCH_EVERY_MS, Task::WatchHolders);
        }
    }

    /// The addresses of services without fencing that a working daemon has. `true`: it runs the service, and is not
    /// just stopping it.
    fn held_addresses(&self, id: NodeId) -> BTreeMap<ResourceName, bool> {
        let Some((node, daemon)) = self.nodes.get(&id).zip(self.daemon(id)) else { return BTreeMap::new() };
        let Some(conf) = daemon.engine.conf().filter(|_| daemon.joined && !node.frozen) else { return BTreeMap::new() };
        let held = |(instance, resource): &(ServiceName, ResourceName)| {
            let service = conf.service_by_instance(instance).filter(|service| service.skips_fencing)?;
            service.tree.iter().find(|it| it.kind == "ip" && it.name == *resource)?;
            let record = daemon.engine.replicated().and_then(|state| state.services.get(&service.name));
            let runs = record.is_some_and(|record| record.owner == Some(id) && record.state == ServiceState::Started);
            Some((resource.clone(), runs && self.may_start(id, &service.name)))
        };
        node.running.iter().filter_map(held).collect()
    }

    /// Continues as long as two nodes have one address, or a start is in progress.
    pub(crate) fn watch_holders(&mut self) {
        let held: Vec<_> = self.nodes.keys().map(|id| (*id, self.held_addresses(*id))).collect();
        let before = std::mem::take(&mut self.network.doubled);
        for (one, addresses) in &held {
            for (other, theirs) in held.iter().filter(|(other, _)| other > one) {
                for (address, runs) in addresses {
                    let segment = address_of(address).map_or(Segment::Outer, Segment::of);
                    if theirs.get(address).is_some_and(|too| *runs || *too) && self.are_neighbors(*one, *other, segment)
                    {
                        let key = (*one, *other, address.clone());
                        let since = before.get(&key).copied().unwrap_or(self.now);
                        if self.now - since >= ONE_HOLDER_MS {
                            self.violate(|| format!("n{one} and n{other} hear each other, and both keep {address}"));
                        }
                        self.network.doubled.insert(key, since);
                    }
                }
            }
        }
        let mut seen = BTreeSet::new();
        let running = self.nodes.values().flat_map(|node| &node.running);
        let is_doubled = running.filter(|(_, it)| it.as_str().starts_with("ip:")).any(|(_, it)| !seen.insert(it));
        self.network.is_watched = false;
        if is_doubled || self.nodes.values().any(|node| !node.runs.is_empty()) {
            self.begin_to_watch_holders();
        }
    }
}
