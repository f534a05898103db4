//! The TCP connections of floating IP addresses. The owner of an address keeps the other members informed of them, and
//! the next owner wakes their clients: one that waits for an answer sends nothing, so it would not notice for hours
//! that its connection is dead.
//!
//! This runs in one task beside the engine, with a corosync group of its own. Its lists are capped, may be incomplete,
//! and never delay a decision. `capture` sees connections begin and end, `snapshot` asks the kernel for all of them,
//! `lists` has the lists and the messages, `tracker` is the task, and `wake` sends the packets.

mod capture;
mod lists;
mod snapshot;
mod tracker;
mod wake;

use std::collections::BTreeMap;
use std::net::IpAddr;

use model::conf::services::addresses::addresses_of;
use model::conf::types::Conf;
use model::ids::{NodeId, ServiceName};
use model::rhel6_text::ServiceState;
use model::status::{AddressFault, ClusterStatus};
use tokio::sync::watch;

/// What this node does with an address of one of its services.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Ownership {
    /// The service starts, the previous owner finishes its connections, or this node may be cut off from the clients.
    Arriving,
    Serving,
    Leaving,
}

type OwnAddresses = BTreeMap<IpAddr, Ownership>;

/// For each address, the hardware address of its link on the nodes that have had it.
type HardwareAddresses = BTreeMap<(IpAddr, NodeId), [u8; 6]>;

/// The driver's handle.
#[derive(Default)]
pub(crate) struct Connections {
    configured: BTreeMap<ServiceName, Vec<IpAddr>>,
    own: watch::Sender<OwnAddresses>,
    hardware: watch::Sender<HardwareAddresses>,
}

impl Connections {
    /// Runs until the driver ends.
    pub(crate) fn track(&self) -> impl Future<Output = ()> + use<> {
        tracker::run(self.own.subscribe(), self.hardware.clone())
    }

    pub(crate) fn follow(&mut self, conf: &Conf) {
        self.configured = conf.services.iter().map(|service| (service.name.clone(), addresses_of(service))).collect();
    }

    pub(crate) fn follow_status(&self, status: &ClusterStatus) {
        let local = status.nodes.iter().find(|node| node.local).map(|node| &node.name);
        let mut own = OwnAddresses::new();
        for service in status.services.iter().filter(|it| it.owner.is_some() && it.owner.as_ref() == local) {
            let ownership = match service.state {
                ServiceState::Started if service.address_fault == Some(AddressFault::OwnerUnanswered) => {
                    Ownership::Arriving
                }
                ServiceState::Started if service.lingers_on.is_none() => Ownership::Serving,
                ServiceState::Started | ServiceState::Starting => Ownership::Arriving,
                _ => Ownership::Leaving,
            };
            own.extend(self.configured.get(&service.name).into_iter().flatten().map(|address| (*address, ownership)));
        }
        self.own.send_if_modified(|known| std::mem::replace(known, own) != *known);
    }

    /// Where the packets for an address reach a node that has had it.
    pub(crate) fn hardware_of(&self, address: IpAddr, node: NodeId) -> Option<[u8; 6]> {
        self.hardware.borrow().get(&(address, node)).copied()
    }
}

/// Reads bytes as a packet, a report and an answer of the kernel. Only for tests with damaged packets.
pub(crate) fn read_packet(bytes: &[u8]) {
    let _ = (capture::read(bytes), snapshot::read_tracked(bytes));
    if let Ok(report) = serde_json::from_slice(bytes) {
        lists::Lists::default().take_report(NodeId(1), report);
    }
}
