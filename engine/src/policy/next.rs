//! The answer of the policy for one service. A wait names its cause, so that `clustat --why` can show it and the
//! simulator can look for waits that never end.

use model::conf::types::Conf;
use model::ids::{NodeId, NodeName, ServiceName};
use model::sentence;
use model::sentence::Sentence;
use model::status::Reason;

use crate::message::Decision;
use crate::state::replicated::node_name;
use crate::state::without_fencing::AddressObstacle;

/// The next step of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NextStep {
    /// It is as it should be.
    Rest,
    Do(Decision, Reason),
    Wait(Wait),
}

/// What a step waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Wait {
    /// Fencing, a lock, a dependency and the like.
    Obstacle(Reason),
    /// For a service without fencing: a probe that allows a start.
    Addresses(AddressObstacle),
    /// A node that can run it.
    Node,
    NextAttempt,
    /// Another node with the data or the images.
    Successor,
    /// The report of the node.
    Agents(NodeId),
    Preparation(NodeId),
    /// The next daemon of the requested node.
    Reload(NodeId),
    /// The copy of its database on the preferred node.
    CatchUp(NodeId),
    /// The repair or upgrade that lets the primary move to this node by itself.
    FitCopy(NodeId, PrimaryObstacle),
    OwnCopies,
    PromotionScore,
    /// The copies of a service that it needs.
    Copies(ServiceName),
    /// The start of a service that comes first.
    Start(ServiceName),
    /// A partner, or a service that gives way.
    Move(ServiceName),
}

/// Why the primary of a database stays away from a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PrimaryObstacle {
    NoRoom,
    NewerServer,
    OtherLocales,
    Lacks,
    MissingSlots,
}

impl PrimaryObstacle {
    fn sentence(self, node: &NodeName) -> Sentence {
        match self {
            Self::MissingSlots => {
                sentence!(
                    "the primary database will not move to {node}, because that node lacks replication slots",
                    node
                )
            }
            Self::NoRoom => {
                sentence!(
                    "the primary database will not move to {node}, because the disk of that node is full or has \
                     failed recently",
                    node
                )
            }
            Self::NewerServer => {
                sentence!(
                    "the primary database will not move back to {node} until the instances that run an older \
                     version are upgraded",
                    node
                )
            }
            Self::OtherLocales => {
                sentence!(
                    "the primary database will not move back to {node} until that node has the same version \
                         of the system locales as the current primary",
                    node
                )
            }
            Self::Lacks => {
                sentence!(
                    "the primary database will not move back to {node}, because that node does not meet all \
                         requirements of the database",
                    node
                )
            }
        }
    }
}

/// A rule that demands nothing leaves the service at rest.
impl From<Option<(Decision, Reason)>> for NextStep {
    fn from(decided: Option<(Decision, Reason)>) -> Self {
        decided.map_or(Self::Rest, |(decision, reason)| Self::Do(decision, reason))
    }
}

impl Wait {
    pub(crate) fn unless(self, decided: Option<(Decision, Reason)>) -> NextStep {
        NextStep::Wait(self).or_do(|| decided)
    }

    /// `None`: a check of the explanation says it.
    pub(crate) fn sentence(&self, conf: &Conf) -> Option<Sentence> {
        let name = |node: &NodeId| node_name(conf, *node);
        Some(match self {
            Self::Obstacle(_) | Self::Node | Self::NextAttempt => return None,
            Self::Addresses(obstacle) => obstacle.reason(conf).sentence(),
            Self::Successor => {
                sentence!("waiting until the service's data and any container images are available on another node")
            }
            Self::Agents(node) => sentence!("waiting for the resource agents on {node} to finish", node = name(node)),
            Self::Preparation(node) => {
                sentence!("waiting for {node} to prepare the service before it moves there", node = name(node))
            }
            Self::Reload(node) => sentence!("waiting for rgmanager on {node} to restart", node = name(node)),
            Self::CatchUp(node) => {
                sentence!("waiting for the replica on {node} to catch up with the primary", node = name(node))
            }
            Self::FitCopy(node, why) => why.sentence(&name(node)),
            Self::OwnCopies => sentence!("waiting for the nodes to start or stop their instances of the service"),
            Self::PromotionScore => sentence!(
                "waiting for the resource agent to report which instance can be promoted (its promotion score)"
            ),
            Self::Copies(service) => sentence!("waiting for the instances of {service} to start", service),
            Self::Start(service) => sentence!("waiting for {service}, which must start first", service),
            Self::Move(service) => sentence!("waiting for {service} to move or stop", service),
        })
    }
}

impl NextStep {
    pub(crate) fn decision(self) -> Option<(Decision, Reason)> {
        match self {
            Self::Do(decision, reason) => Some((decision, reason)),
            Self::Rest | Self::Wait(_) => None,
        }
    }

    /// Another decision, unless this is one.
    pub(crate) fn or_do(self, other: impl FnOnce() -> Option<(Decision, Reason)>) -> Self {
        match self {
            Self::Do(..) => self,
            Self::Rest | Self::Wait(_) => other().map_or(self, |(decision, reason)| Self::Do(decision, reason)),
        }
    }

    pub fn is_rest(&self) -> bool {
        *self == Self::Rest
    }

    /// Whether it waits for something that the cluster does by itself.
    pub fn is_brief_wait(&self) -> bool {
        let Self::Wait(wait) = self else { return false };
        !matches!(
            wait,
            Wait::Obstacle(_)
                | Wait::Addresses(_)
                | Wait::Node
                | Wait::NextAttempt
                | Wait::Successor
                | Wait::FitCopy(..)
        )
    }

    /// The other service that it waits for.
    pub fn awaited(&self) -> Option<&ServiceName> {
        match self {
            Self::Wait(Wait::Copies(service) | Wait::Start(service) | Wait::Move(service)) => Some(service),
            Self::Wait(Wait::Obstacle(Reason::DependencyMissing { service })) => Some(service),
            _ => None,
        }
    }
}
