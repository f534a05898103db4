//! Two nodes without fencing, of which one is half broken. While a healthy node could serve the clients, they must be
//! served again within a bound, wherever a node can tell which side is broken. The other cases must be a problem.

use std::collections::BTreeMap;

use engine::law;
use model::ids::NodeId;

use crate::random::{Options, SeedResult, conclude};
use crate::rng::Rng;
use crate::sim::{Sim, Task, Trace};
use crate::world::params::Params;
use crate::world::ports::{GATEWAY, PortFault, Segment};

const NODES: [NodeId; 2] = [NodeId(1), NodeId(2)];
const ROUNDS: usize = 3;
/// The longest outage that a fault of the owner may cause.
const OWNER_FAULT_MS: u64 = 4_000;
/// The same for a fault of the standby, and for a repair.
const BLIP_MS: u64 = 1_100;
/// The same for the standby while a third machine answers, and no frames are lost by chance.
const MOMENT_MS: u64 = 100;
const BOOT_MS: u64 = 8_000;
/// After this time, the drivers have reported a target as lost.
const TARGETS_LOST_MS: u64 = 12_000;
/// The weighted check.
const CHECK: &str = "alive";

/// What a seed draws about the surroundings of the nodes.
#[derive(Debug, Clone)]
struct Site {
    segments: Vec<Segment>,
    has_gateway: bool,
    has_check: bool,
}

#[derive(Debug, Clone)]
enum Fault {
    Port(PortFault, Vec<Segment>),
    Cable,
    Power,
}

impl Site {
    fn draw(rng: &mut Rng) -> Self {
        let segments = if rng.chance(400) { vec![Segment::Outer, Segment::Inner] } else { vec![Segment::Outer] };
        Self { segments, has_gateway: rng.chance(500), has_check: rng.chance(250) }
    }

    fn conf(&self) -> String {
        let part = |is_wanted: bool, text: String| if is_wanted { text } else { String::new() };
        let gateway = part(self.has_gateway, format!(r#"<target name="{GATEWAY}" address="10.0.0.254"/>"#));
        let check = part(self.has_check, format!(r#"<target name="{CHECK}" command="true" weight="2"/>"#));
        let inner = part(self.segments.len() > 1, r#"<ip address="10.2.0.10/24"/>"#.to_owned());
        format!(
            r#"<cluster name="two" config_version="1"><cman two_node="1" expected_votes="1"/>
            <clusternodes><clusternode name="n1" nodeid="1"/><clusternode name="n2" nodeid="2"/></clusternodes>
            <rm><connectivity>{gateway}{check}</connectivity><service name="web" require_fencing="0">
            <ip address="10.0.0.10/24"/>{inner}<script name="web" file="/etc/init.d/web"/></service></rm></cluster>"#
        )
    }

    fn draw_fault(&self, rng: &mut Rng) -> Fault {
        match rng.below(6) {
            0 => Fault::Power,
            1 => Fault::Cable,
            _ => {
                let one = vec![self.segments[rng.index(self.segments.len())]];
                let segments = if rng.chance(300) { self.segments.clone() } else { one };
                Fault::Port(PortFault::ALL[rng.index(PortFault::ALL.len())], segments)
            }
        }
    }
}

pub(crate) fn run_seed(seed: u64, options: &Options) -> SeedResult {
    let mut rng = Rng::new(seed);
    let site = Site::draw(&mut rng);
    let params = Params {
        wire: rng.chance(60),
        token_loss_ms: (500, 800),
        merge_ms: (50, 600),
        run_ms: (5, 150),
        ..Params::calm(true)
    };
    let mut sim = Sim::new(params, rng, law::check, 2, &crate::conf::from_text(&site.conf()));
    sim.compares = seed.is_multiple_of(10);
    sim.trace = options.trace.then(Trace::detailed);
    sim.network.has_router = true;
    sim.network.lacks_clients = sim.rng.chance(300);
    sim.network.survives_splits = sim.rng.chance(400);
    sim.network.has_other_link = sim.network.survives_splits || sim.rng.chance(300);
    sim.network.has_proxy_arp = sim.rng.chance(200);
    let network = format!("{:?}", sim.network);
    sim.tell(|| format!("{site:?}\n{network}"));
    NODES.into_iter().for_each(|id| sim.later(0, Task::Boot(id)));
    sim.watch_clients(BOOT_MS, None);
    (0..ROUNDS).for_each(|_| sim.half_break(&site));
    conclude(seed, sim, Vec::new())
}

impl Sim {
    fn half_break(&mut self, site: &Site) {
        self.network.is_gateway_down = site.has_gateway && self.rng.chance(300);
        let fails_check = self.rng.chance(500).then(|| NODES[self.rng.index(NODES.len())]);
        for id in NODES {
            self.set_target(id, GATEWAY, !self.network.is_gateway_down);
            self.set_target(id, CHECK, fails_check != Some(id));
        }
        // A weight may move the service.
        self.watch_clients(if site.has_check { 2 * TARGETS_LOST_MS } else { TARGETS_LOST_MS }, Some(OWNER_FAULT_MS));
        let Some(owner) = self.serving_node(false) else {
            return self.violate(|| "the clients are not served although nothing is broken".to_owned());
        };
        let victim = NODES[self.rng.index(NODES.len())];
        let fault = site.draw_fault(&mut self.rng);
        let has_third = |segment: &Segment| {
            !self.network.lacks_clients
                || (*segment == Segment::Outer && site.has_gateway && !self.network.is_gateway_down)
        };
        let limit_ms = match &fault {
            // The owner may miss the claims and announcements that it would answer.
            Fault::Port(PortFault::Lossy, _) if victim != owner => Some(BLIP_MS),
            _ if victim != owner => Some(if site.segments.iter().all(has_third) { MOMENT_MS } else { BLIP_MS }),
            Fault::Power | Fault::Cable | Fault::Port(PortFault::Lossy, _) => Some(OWNER_FAULT_MS),
            Fault::Port(kind, segments) => {
                let leaves_no_sign =
                    *kind != PortFault::Deaf && *segments == site.segments && !self.network.has_other_link;
                (leaves_no_sign || segments.iter().all(has_third)).then_some(OWNER_FAULT_MS)
            }
        };
        self.inject(victim, &fault);
        let lasts_ms = if self.rng.chance(300) { self.rng.below(3_000) } else { self.rng.between((6_000, 20_000)) };
        let is_lossy = matches!(&fault, Fault::Port(PortFault::Lossy, it) if it.contains(&Segment::Outer));
        let end = self.now + lasts_ms;
        while self.now < end && self.violation.is_none() {
            if is_lossy && !self.network.survives_splits {
                let side = u32::from(self.sides.get(&victim) == Some(&0));
                self.split(BTreeMap::from([(victim, side)]));
            }
            let for_ms = self.rng.between((300, 3_000)).min(end - self.now);
            self.watch_clients(for_ms, limit_ms);
        }
        if lasts_ms > OWNER_FAULT_MS && limit_ms.is_none() && self.is_down_in_silence() {
            // The service may be on its way to a node that reaches the gateway.
            self.watch_clients(BLIP_MS, None);
            if self.is_down_in_silence() {
                self.violate(|| "the clients are not served, and no node has an alarm".to_owned());
            }
        }
        let is_served = self.serving_node(true).is_some();
        self.heal_network();
        if matches!(fault, Fault::Power) {
            self.later(0, Task::Boot(victim));
        }
        self.network.unserved_since = self.network.unserved_since.map(|_| self.now);
        self.watch_clients(BOOT_MS, Some(if is_served { BLIP_MS } else { OWNER_FAULT_MS }));
        if self.has_alarm() {
            self.violate(|| "an alarm outlasts the repair".to_owned());
        }
    }

    fn inject(&mut self, victim: NodeId, fault: &Fault) {
        match fault {
            Fault::Port(kind, segments) => segments.iter().for_each(|it| self.set_port(victim, *it, Some(*kind))),
            Fault::Cable if self.network.survives_splits => {
                self.tell(|| format!("world: the service network of n{victim} is down"));
                self.set_plugged(victim, false);
            }
            Fault::Cable => self.unplug(victim),
            Fault::Power => self.power_off(victim),
        }
    }

    fn is_down_in_silence(&self) -> bool {
        self.serving_node(true).is_none() && !self.has_alarm()
    }

    fn has_alarm(&self) -> bool {
        let statuses = NODES.into_iter().filter_map(|id| Some(self.daemon(id)?.engine.status(self.time_on(id))));
        statuses.flat_map(|status| status.nodes).any(|node| !node.alarms.is_empty())
    }

    /// The node that serves the clients of every address. `accepts_loss`: also through a port that loses frames.
    fn serving_node(&self, accepts_loss: bool) -> Option<NodeId> {
        let serves = |id: &NodeId| {
            let ports = &self.network.ports;
            let is_routed = |(address, to): (&std::net::IpAddr, &NodeId)| {
                let segment = Segment::of(*address);
                let is_lossy = ports.faults.get(&(*id, segment)) == Some(&PortFault::Lossy);
                to == id
                    && self.has_address(*id, *address)
                    && (self.is_port_whole(*id, segment) || (accepts_loss && is_lossy))
            };
            let mut running = self.nodes.get(id).into_iter().flat_map(|node| &node.running);
            running.any(|(_, resource)| resource.as_str() == "script:web") && ports.routes.iter().all(is_routed)
        };
        NODES.into_iter().find(serves)
    }

    /// Lets time pass. No outage may last longer than the limit.
    fn watch_clients(&mut self, for_ms: u64, limit_ms: Option<u64>) {
        let end = self.now + for_ms;
        while self.now < end && self.violation.is_none() {
            let is_served = self.serving_node(true).is_some();
            self.network.unserved_since = (!is_served).then(|| self.network.unserved_since.unwrap_or(self.now));
            self.step();
            if let Some((since, limit_ms)) = self.network.unserved_since.zip(limit_ms)
                && self.now - since > limit_ms
            {
                self.violate(|| format!("the clients wait longer than {limit_ms} ms beside a healthy node"));
            }
        }
    }
}
