//! What the members have found out about the addresses of a service with `require_fencing="0"`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::ids::{NodeId, Time};
use serde::{Deserialize, Serialize};

use crate::addresses::HardwareAddress;
use crate::types::{NodeLink, NodeLinks};

/// Part of the record of a service. Empty if the service needs fencing.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct AddressRecord {
    pub links: NodeLinks,
    /// Whether the links of each member work.
    pub carriers: BTreeMap<NodeId, bool>,
    /// What each member has found since the last step of the service and the last change of the membership.
    pub verdicts: BTreeMap<NodeId, ProbeVerdict>,
    /// How often the service has changed nodes.
    pub generation: u64,
    /// The lost owner that was replaced, until it joins again.
    pub taken_from: Option<ReplacedOwner>,
    /// The node outside of this partition whose claim was better.
    pub yielded_to: Option<NodeId>,
    /// Machines on the networks of the addresses that each node knows, and that all of them can ask. Those of its last
    /// report come first.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub neighbors: BTreeMap<NodeId, Vec<IpAddr>>,
    /// Of the standbys that miss the answers of the owner, and then of the owner.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub contacts: BTreeMap<NodeId, Contact>,
    /// The owner has taken the service as the last resort, and no neighbor has answered it steadily since.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_doubtful: bool,
}

/// How well the neighbors answer a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Contact {
    pub score: u32,
    /// A neighbor answers on each network on which the owner does not.
    pub has_evidence: bool,
    pub since: Time,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReplacedOwner {
    pub node: NodeId,
    /// Its kernel still answers for the addresses, which no longer counts.
    pub hangs: bool,
}

/// What a member concludes from a probe while a node outside of the partition may hold the addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ProbeVerdict {
    pub holder: OutsideHolder,
    /// The member has evidence that its own link works, or has waited long enough for it.
    #[serde(rename = "reaches_targets")]
    pub is_ready: bool,
    /// It would start the service as the last resort.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_doubtful: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OutsideHolder {
    /// There is no sign of such a node, or evidence that the clients do not reach it.
    Silent,
    /// The kernel of this node answers, but neither its daemon nor its server does.
    Hangs(NodeId),
    Answers(NodeId),
}

/// What a member reports about the addresses of a service.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct AddressReport {
    pub hardware: BTreeSet<HardwareAddress>,
    pub has_carrier: bool,
    /// Set if it has probed an owner that is a member.
    pub hears_owner: Option<bool>,
    pub verdict: Option<ProbeVerdict>,
    /// Needs `Feature::NetworkContact`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network: Option<NetworkReport>,
}

/// What a member reports about the other machines on the networks of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetworkReport {
    pub neighbors: BTreeSet<IpAddr>,
    pub contact: Option<Contact>,
    /// It is the owner, and a neighbor answers it steadily.
    pub ends_doubt: bool,
}

impl AddressRecord {
    pub(crate) fn lacks_carrier(&self, node: NodeId) -> bool {
        self.carriers.get(&node) == Some(&false)
    }

    pub(crate) fn has_carrier(&self, node: NodeId) -> bool {
        self.carriers.get(&node) == Some(&true)
    }

    /// Whether the link of the member has a carrier, but another member gets answers there that this one misses.
    pub(crate) fn is_cut_off(&self, node: NodeId, owner: Option<NodeId>) -> bool {
        let Some(own) = self.contacts.get(&node) else { return false };
        self.contacts.values().any(|other| other.score > own.score && (other.has_evidence || owner != Some(node)))
    }

    /// A last resort ranks below the owner that it has replaced, and so does a node that has yielded.
    pub(crate) fn proven_generation(&self) -> u64 {
        if self.is_doubtful || self.yielded_to.is_some() { 0 } else { self.generation }
    }

    /// The node that hangs with the addresses, according to this member.
    pub(crate) fn hung_holder(&self, member: NodeId) -> Option<NodeId> {
        match self.verdicts.get(&member)?.holder {
            OutsideHolder::Hangs(node) => Some(node),
            OutsideHolder::Silent | OutsideHolder::Answers(_) => None,
        }
    }

    /// Whether the report of a member would change nothing.
    pub(crate) fn contains(&self, node: NodeId, report: &AddressReport) -> bool {
        self.carriers.get(&node) == Some(&report.has_carrier)
            && self.links.get(&node) == Some(&self.link_after(node, report))
            && report.verdict.is_none_or(|verdict| self.verdicts.get(&node) == Some(&verdict))
            && report.network.as_ref().is_none_or(|network| {
                network.neighbors.iter().all(|it| self.neighbors.get(&node).is_some_and(|known| known.contains(it)))
                    && self.contacts.get(&node) == network.contact.as_ref()
                    && !(network.ends_doubt && self.is_doubtful)
            })
    }

    /// A link that is missing for the moment keeps its hardware address.
    pub(crate) fn link_after(&self, node: NodeId, report: &AddressReport) -> NodeLink {
        let known = self.links.get(&node).cloned().unwrap_or_default();
        NodeLink {
            hardware: if report.hardware.is_empty() { known.hardware } else { report.hardware.clone() },
            hears_owner: report.hears_owner.or(known.hears_owner),
        }
    }
}
