//! The switch ports of the services' networks, their faults, and a router that sends its clients to the node whose
//! announcement it has heard last.

use std::collections::BTreeMap;
use std::net::IpAddr;

use model::ids::NodeId;

use crate::sim::Sim;

/// Of 1,000 frames in either direction.
const LOST_PERMILLE: u64 = 500;
pub(crate) const GATEWAY: &str = "gateway";

/// A network with floating addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Segment {
    /// It has the connectivity targets, and may carry corosync.
    Outer,
    /// 10.2.0.0/16.
    Inner,
}

impl Segment {
    pub(crate) fn of(address: IpAddr) -> Self {
        match address {
            IpAddr::V4(address) if address.octets().starts_with(&[10, 2]) => Self::Inner,
            _ => Self::Outer,
        }
    }

    pub(crate) fn client(self) -> IpAddr {
        IpAddr::from([10, if self == Self::Inner { 2 } else { 0 }, 0, 200])
    }
}

/// A fault of a port that keeps its carrier.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PortFault {
    Deaf,
    Mute,
    Dead,
    Lossy,
}

impl PortFault {
    pub(crate) const ALL: [Self; 4] = [Self::Deaf, Self::Mute, Self::Dead, Self::Lossy];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Deaf => "deaf",
            Self::Mute => "mute",
            Self::Dead => "dead",
            Self::Lossy => "lossy",
        }
    }
}

#[derive(Debug, Clone, Default)]
pub struct Ports {
    pub(crate) faults: BTreeMap<(NodeId, Segment), PortFault>,
    /// The node to which the clients of each address are sent. The router never asks by itself.
    pub(crate) routes: BTreeMap<IpAddr, NodeId>,
}

impl Sim {
    /// `None` repairs the port.
    pub fn set_port(&mut self, id: NodeId, segment: Segment, fault: Option<PortFault>) {
        let before = match fault {
            Some(fault) => self.network.ports.faults.insert((id, segment), fault),
            None => self.network.ports.faults.remove(&(id, segment)),
        };
        if before == fault {
            return;
        }
        let which = if segment == Segment::Inner { "inner port" } else { "port" };
        self.tell(|| format!("world: the {which} of n{id} is {}", fault.map_or("whole", PortFault::name)));
        if segment == Segment::Inner {
            return;
        }
        let passes_pings = fault.is_none_or(|fault| fault == PortFault::Lossy);
        if self.has_gateway(id) {
            self.set_target(id, GATEWAY, passes_pings && !self.network.is_gateway_down);
        }
        if !self.network.survives_splits {
            let side = if passes_pings { 0 } else { 1 + self.sides.values().max().copied().unwrap_or(0) };
            self.split(BTreeMap::from([(id, side)]));
        }
    }

    pub(crate) fn has_gateway(&mut self, id: NodeId) -> bool {
        self.conf_of(id).is_some_and(|conf| conf.connectivity.targets.iter().any(|target| target.name == GATEWAY))
    }

    pub(crate) fn draw_port_fault(&mut self, id: NodeId) {
        let fault = self.rng.pick(&PortFault::ALL).copied();
        self.set_port(id, Segment::Outer, fault);
    }

    pub(crate) fn heal_ports(&mut self) {
        for (id, segment) in Vec::from_iter(self.network.ports.faults.keys().copied()) {
            self.set_port(id, segment, None);
        }
    }

    fn is_connected(&self, id: NodeId) -> bool {
        self.nodes.get(&id).is_some_and(|node| node.power && node.plugged)
    }

    pub(crate) fn is_port_whole(&self, id: NodeId, segment: Segment) -> bool {
        self.is_connected(id) && !self.network.ports.faults.contains_key(&(id, segment))
    }

    /// Whether one frame leaves the node.
    pub(crate) fn sends(&mut self, id: NodeId, segment: Segment) -> bool {
        self.passes(id, segment, PortFault::Deaf)
    }

    /// Whether one frame reaches the node.
    pub(crate) fn receives(&mut self, id: NodeId, segment: Segment) -> bool {
        self.passes(id, segment, PortFault::Mute)
    }

    fn passes(&mut self, id: NodeId, segment: Segment, harmless: PortFault) -> bool {
        self.is_connected(id)
            && match self.network.ports.faults.get(&(id, segment)) {
                None => true,
                Some(PortFault::Lossy) => !self.rng.chance(LOST_PERMILLE),
                Some(fault) => *fault == harmless,
            }
    }

    /// Whether the switches pass frames between the ports of two nodes.
    pub(crate) fn are_switched(&self, one: NodeId, other: NodeId) -> bool {
        // A faulty port splits corosync, and not the switches.
        let has_fault = |id: NodeId| self.network.ports.faults.contains_key(&(id, Segment::Outer));
        let is_split = self.sides.get(&one) != self.sides.get(&other) && !has_fault(one) && !has_fault(other);
        one != other && (!is_split || self.network.survives_splits) && !self.network.has_isolated_ports
    }
}
