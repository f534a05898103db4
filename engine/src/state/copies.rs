//! Copies: resources of a service that run on other nodes than its owner (`model::conf::services::overlap`). They run
//! on the next owner during a move, or on every node of the failover domain. A service with `copies="all"` consists
//! only of copies, and has no owner.

use std::collections::BTreeMap;

use model::conf::types::Conf;
use model::ids::{NodeId, ServiceName, Time};
use model::status::Failure;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};

/// The copies of one service.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct Copies {
    /// The copies that do not depend on a move, as their nodes reported them.
    #[serde(rename = "ready", default, skip_serializing_if = "BTreeMap::is_empty", deserialize_with = "by_node")]
    pub nodes: BTreeMap<NodeId, CopyState>,
    /// The copy on the node to which the service will move.
    #[serde(rename = "preparation", default, skip_serializing_if = "Option::is_none")]
    pub next: Option<Preparation>,
    /// The copy on the node from which the service has moved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lingering: Option<Lingering>,
}

/// Inside a flattened struct, serde does not read numbers from the keys of a JSON object.
fn by_node<'de, D: Deserializer<'de>>(deserializer: D) -> Result<BTreeMap<NodeId, CopyState>, D::Error> {
    let copies = BTreeMap::<String, CopyState>::deserialize(deserializer)?.into_iter();
    copies.map(|(node, copy)| Ok((NodeId(node.parse().map_err(D::Error::custom)?), copy))).collect()
}

/// The state of the copy on one node.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CopyState {
    Starting,
    #[serde(rename = "ready")]
    Running,
    /// A resource failed. The node tries again after a pause.
    Failed(Failure),
    /// Only with `copies="all"`. The copy stops after the services that need it.
    Stopping,
    /// Only with `copies="all"`, and only in reports: the copy is removed from the record.
    Stopped,
}

impl CopyState {
    pub(crate) fn is_unstopped(&self) -> bool {
        matches!(self, Self::Failed(failure) if failure.operation == "stop")
    }
}

/// Resources that start on the next node of a service while the service runs on its owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Preparation {
    pub on: NodeId,
    pub step: PreparationStep,
    /// For a database: since when its primary waits for the standby on that node to catch up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub switchover_since: Option<Time>,
}

/// A node that finishes its connections after a planned move. It does not hold the addresses; the next owner forwards
/// the packets. This stays in the state until the node reports its end, or is no longer a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Lingering {
    pub on: NodeId,
    pub next_owner: NodeId,
    /// The node must close its connections now.
    pub is_over: bool,
}

/// The progress of a preparation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PreparationStep {
    Starting,
    Started,
    /// A resource did not start: the service moves without preparation.
    Failed,
}

impl Copies {
    /// Whether the node starts or runs the overlapping resources for a move.
    pub(crate) fn is_prepared_on(&self, node: NodeId) -> bool {
        self.next.is_some_and(|it| it.on == node && it.step != PreparationStep::Failed)
    }

    /// Whether the overlapping resources run on the next node.
    pub(crate) fn has_prepared(&self) -> bool {
        self.next.is_some_and(|it| it.step == PreparationStep::Started)
    }

    /// The node that may finish its connections.
    pub fn lingers_on(&self) -> Option<NodeId> {
        self.lingering.filter(|it| !it.is_over).map(|it| it.on)
    }

    /// Whether the node lingers, or has not reported the end of that.
    pub(crate) fn has_lingering_on(&self, node: NodeId) -> bool {
        self.lingering.is_some_and(|it| it.on == node)
    }

    pub(crate) fn runs_on(&self, node: NodeId) -> bool {
        self.nodes.get(&node) == Some(&CopyState::Running)
    }

    pub(crate) fn runs_anywhere(&self) -> bool {
        self.nodes.values().any(|copy| *copy == CopyState::Running)
    }

    /// Whether the copy on the node is starting, running or stopping.
    pub(crate) fn is_active_on(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|copy| !matches!(copy, CopyState::Failed(_)))
    }

    /// A node whose copy is being stopped.
    pub(crate) fn stopping_on(&self) -> Option<NodeId> {
        self.nodes.iter().find(|(_, copy)| **copy == CopyState::Stopping).map(|(&node, _)| node)
    }

    /// The failure of the first copy that has one.
    pub(crate) fn failure(&self) -> Option<&Failure> {
        self.nodes.values().find_map(|copy| match copy {
            CopyState::Failed(failure) => Some(failure),
            _ => None,
        })
    }
}

/// Whether the failover domain of the service contains the node, restricted or not.
pub(crate) fn is_in_domain(conf: &Conf, service: &ServiceName, node: NodeId) -> bool {
    let domain = conf.service(service).and_then(|service| service.domain.as_ref()).and_then(|name| conf.domain(name));
    let is_it = |name| conf.node(name).is_some_and(|it| it.id == node);
    domain.is_none_or(|domain| domain.nodes.iter().any(|(name, _)| is_it(name)))
}
