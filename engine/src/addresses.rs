//! The interface to the driver for services with `require_fencing="0"`: probes of their addresses, and the claims that
//! two holders exchange (decisions.md#failover-without-fencing). Neither uses corosync.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use model::conf::services::without_fencing::FloatingAddress;
use model::ids::{NodeId, ServiceName, Time};
use serde::{Deserialize, Serialize};

/// An Ethernet address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct HardwareAddress(pub [u8; 6]);

/// Identifies a probe of this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProbeId(pub u64);

/// What the driver does about the addresses of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddressJob {
    pub service: ServiceName,
    pub addresses: Vec<FloatingAddress>,
    pub task: AddressTask,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AddressTask {
    /// Read the links of the addresses; answered by `Event::AddressesProbed`. `sends_requests`: also ask the neighbors
    /// several times who has each address.
    Probe { id: ProbeId, sends_requests: bool },
    /// Sign the claim and send it to the other nodes. They get `Event::ClaimHeard`.
    Claim(HolderClaim),
    /// Direct the neighbors to this node.
    Announce,
    /// Remove the addresses from this node now, without waiting for the server to stop.
    Remove,
}

/// The result of a probe.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ProbeResult {
    /// The addresses with which this node answers on those links.
    pub hardware: BTreeSet<HardwareAddress>,
    /// Every address has a link, and it works.
    pub has_carrier: bool,
    /// Who has answered, for each address in order.
    pub answers: Vec<BTreeSet<HardwareAddress>>,
    pub clients: ClientResponse,
}

/// What the client checks of this node get from the service since its owner was lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ClientResponse {
    /// They pass, or none of them may cause a recovery.
    #[default]
    Served,
    /// A check that has passed before is still waiting for its first answer.
    Pending,
    Failing {
        since: Time,
    },
}

/// A node says that it holds the addresses of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HolderClaim {
    /// The `instance` of the service, which a rename does not change.
    pub instance: ServiceName,
    pub node: NodeId,
    pub has_carrier: bool,
    pub reaches_targets: bool,
    /// Higher for a later take-over. 0 on a node that has started alone.
    pub generation: u64,
    /// The node has just given the addresses up, so the other holder must announce them.
    pub has_yielded: bool,
    /// Set by the driver on links other than those of the addresses.
    pub is_indirect: bool,
}

impl HolderClaim {
    /// How well the node is connected to the clients, as far as it knows.
    pub(crate) fn connection(&self) -> (bool, bool) {
        (self.has_carrier, self.reaches_targets)
    }

    /// The holder with the higher rank keeps the addresses.
    pub(crate) fn rank(&self) -> ((bool, bool), u64, Reverse<NodeId>) {
        (self.connection(), self.generation, Reverse(self.node))
    }
}
