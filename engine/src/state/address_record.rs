//! What the members have found out about the addresses of a service with `require_fencing="0"`.

use std::collections::{BTreeMap, BTreeSet};

use model::ids::NodeId;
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
    pub reaches_targets: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OutsideHolder {
    /// No such node answers for all addresses.
    Silent,
    /// The kernel of this node answers, but neither its daemon nor its server does.
    Hangs(NodeId),
    Answers(NodeId),
}

/// What a member reports about the addresses of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddressReport {
    pub hardware: BTreeSet<HardwareAddress>,
    pub has_carrier: bool,
    /// Set if it has probed an owner that is a member.
    pub hears_owner: Option<bool>,
    pub verdict: Option<ProbeVerdict>,
}

impl AddressRecord {
    pub(crate) fn lacks_carrier(&self, node: NodeId) -> bool {
        self.carriers.get(&node) == Some(&false)
    }

    pub(crate) fn has_carrier(&self, node: NodeId) -> bool {
        self.carriers.get(&node) == Some(&true)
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
