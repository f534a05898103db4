//! The interface to the driver for services with `require_fencing="0"`: probes of their addresses, and the claims that
//! two holders exchange (decisions.md#failover-without-fencing). Neither uses corosync.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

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
    /// Read the links of the addresses, and ask as requested. Answered by `Event::AddressesProbed`.
    Probe { id: ProbeId, request: ProbeRequest },
    /// Sign the claim and send it to the other nodes. They get `Event::ClaimHeard`.
    Claim(HolderClaim),
    /// Direct the neighbors to this node.
    Announce,
    /// Remove the addresses from this node now, without waiting for the server to stop.
    Remove,
    /// How to look after the addresses while they are on this node.
    Guard(GuardOrder),
}

/// Whom a probe asks, by ARP or neighbor discovery. A *neighbor* is a machine on the same network that is no node.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ProbeRequest {
    /// Ask who has the addresses, until one of these machines answers. If none does, also ask the neighbors.
    pub holders: Option<BTreeSet<HardwareAddress>>,
    /// Ask the neighbors in any case.
    pub asks_neighbors: bool,
    /// If a holder answers, also ping it.
    pub asks_echo: bool,
    /// Nothing is known to be wrong, so the probe may wait for its turn.
    pub is_routine: bool,
    /// Addresses that may be those of neighbors, beside the ones that the kernel knows. The best come first.
    pub neighbors: Vec<IpAddr>,
    /// The hardware addresses of all nodes.
    pub nodes: BTreeSet<HardwareAddress>,
}

/// See `AddressTask::Guard`. The default is right for a service with fencing.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct GuardOrder {
    /// This node may be cut off from the clients, so it does not repeat its announcements.
    pub is_quiet: bool,
    /// This node keeps the addresses against another node, so it answers each announcement of that node.
    pub has_rival: bool,
    /// Any machine that answers may be a node with a better right.
    pub ignores_strangers: bool,
    /// The hardware addresses of all nodes.
    pub nodes: BTreeSet<HardwareAddress>,
}

/// What the neighbors on the link of an address have answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum NeighborAnswer {
    NoneKnown,
    Silent,
    /// Each of them has left a request unanswered.
    Lossy,
    Complete,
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
    /// For each address in order. Empty if the neighbors were not asked.
    pub neighbor_answers: Vec<NeighborAnswer>,
    /// A few neighbors that the kernel knows. Those of the request are preferred.
    pub neighbors: BTreeMap<IpAddr, HardwareAddress>,
    /// Whether the holder has answered a ping.
    pub echo: Option<bool>,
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
    /// Absent from 0.6.0.
    #[serde(default)]
    pub contact: Option<ClaimContact>,
}

/// Whom a holder hears.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimContact {
    /// The nodes whose claims it receives.
    pub hears: BTreeSet<NodeId>,
    /// How well its neighbors answer. `None`: it has not asked them lately.
    pub score: Option<u32>,
    /// It has taken the service as the last resort, and no neighbor has answered it steadily since.
    pub is_doubtful: bool,
    /// The neighbors that its kernel knows. It may not have had time to tell the members.
    pub neighbors: Vec<IpAddr>,
}

impl HolderClaim {
    pub(crate) fn lacks_score(&self) -> bool {
        self.contact.as_ref().is_some_and(|contact| contact.score.is_none())
    }

    /// Counts only if the other claim has it too, so that both nodes compute the same order.
    fn contact_beside(&self, other: &Self) -> Option<&ClaimContact> {
        other.contact.as_ref().and(self.contact.as_ref())
    }

    fn score_beside(&self, other: &Self) -> u32 {
        self.contact_beside(other).and_then(|contact| contact.score).unwrap_or_default()
    }

    /// Whether the node is better connected to the clients, as far as both know.
    pub(crate) fn is_better_connected(&self, other: &Self) -> bool {
        let connection = |one: &Self, other| (one.has_carrier, one.score_beside(other), one.reaches_targets);
        connection(self, other) > connection(other, self)
    }

    /// Of two holders that hear each other, this one keeps the addresses.
    pub(crate) fn outranks(&self, other: &Self) -> bool {
        let rank = |one: &Self, other| {
            let is_doubtful = one.contact_beside(other).is_some_and(|contact| contact.is_doubtful);
            let score = one.score_beside(other);
            (one.has_carrier, score, !is_doubtful, one.reaches_targets, one.generation, Reverse(one.node))
        };
        rank(self, other) > rank(other, self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn claim_of_the_previous_release_is_ranked_without_the_neighbors() {
        let text = r#"{"instance":"service:web","node":1,"has_carrier":true,"reaches_targets":true,"generation":3,
            "has_yielded":false,"is_indirect":false}"#;
        let older: HolderClaim = serde_json::from_str(text).unwrap();
        let claim = |node, generation, score| {
            let contact = ClaimContact {
                hears: BTreeSet::new(),
                score: Some(score),
                is_doubtful: score == 0,
                neighbors: Vec::new(),
            };
            HolderClaim { node: NodeId(node), generation, contact: Some(contact), ..older.clone() }
        };
        assert!(older.outranks(&claim(2, 2, 2)) && !claim(2, 2, 2).outranks(&older));
        assert!(claim(2, 4, 0).outranks(&older) && !older.outranks(&claim(2, 4, 0)));
        assert!(claim(1, 3, 2).outranks(&claim(2, 4, 0)));
    }
}
