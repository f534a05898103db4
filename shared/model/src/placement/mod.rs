//! Rates a node for a service according to its failover domain (rhel6.md#scores). Used by the engine to place
//! services, and for previews.
//!
//! `rules` excludes nodes and ranks the rest, and `why` explains the result.

pub mod constraints;
pub mod course;
pub mod losses;
pub mod prerequisites;
pub mod promotion;
pub mod rules;
pub mod usage;
pub mod why;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use crate::conf::services::placement::is_allowed;
use crate::conf::types::{Conf, Service};
use crate::ids::NodeId;
use crate::sentence;
use crate::sentence::Sentence;

/// Rating of a node by a failover domain (rhel6.md#scores).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
#[schemars(rename = "Level")]
pub enum RatingLevel {
    Illegal,
    Good,
    Better,
    Best,
}

impl RatingLevel {
    /// Name in the output of `rg_test rank`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Illegal => "ILLEGAL",
            Self::Good => "GOOD",
            Self::Better => "BETTER",
            Self::Best => "BEST",
        }
    }

    /// Text for the console and `clustat --why`.
    pub fn text(self) -> &'static str {
        match self {
            Self::Illegal => "not allowed",
            Self::Good => "allowed",
            Self::Better => "second choice",
            Self::Best => "first choice",
        }
    }
}

/// The situation in which a node is rated.
#[derive(Debug, Clone, Copy)]
pub struct RatingContext<'a> {
    /// Nodes that can run services.
    pub online: &'a [NodeId],
    pub owner: Option<NodeId>,
    /// The service is started or starting on `owner`.
    pub running: bool,
}

/// A rating and its reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Judgement")]
pub struct NodeRating {
    pub level: RatingLevel,
    #[serde(flatten)]
    pub why: RatingReason,
}

/// The case of rhel6.md#scores that applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "why", rename_all = "kebab-case")]
#[schemars(rename = "Why")]
pub enum RatingReason {
    Offline,
    /// The service has no failover domain, or one that is not defined.
    NoDomain,
    /// No node of the domain is online, and it is not restricted.
    DomainOffline,
    /// No node of the domain is online, and it is restricted.
    RestrictedOffline,
    /// Not in the domain, which has nodes online and is not restricted.
    Outside,
    /// Not in the domain, which is restricted.
    OutsideRestricted,
    /// In the domain, with the highest priority of all online nodes.
    Preferred {
        priority: u32,
    },
    /// In the domain, but an online node has a lower priority number.
    LessPreferred {
        priority: u32,
        preferred: u32,
    },
    /// Runs the service, and failback is off.
    Keeps {
        priority: u32,
    },
    /// Has the highest priority, but the service runs elsewhere and failback is off.
    KeptElsewhere {
        priority: u32,
    },
}

impl RatingReason {
    /// The reason in English.
    pub fn text(self) -> String {
        self.sentence().text()
    }

    /// The reason as a translatable sentence.
    pub fn sentence(self) -> Sentence {
        match self {
            Self::Offline => sentence!("is offline"),
            Self::NoDomain => sentence!("the service has no failover domain, so no node is preferred"),
            Self::DomainOffline => {
                sentence!("no node of the failover domain is online, so any node can run the service")
            }
            Self::RestrictedOffline => sentence!("no node of the restricted failover domain is online"),
            Self::Outside => sentence!("is outside the failover domain, which is not restricted"),
            Self::OutsideRestricted => sentence!("is outside the restricted failover domain"),
            Self::Preferred { priority: 0 } => sentence!("is in the failover domain"),
            Self::Preferred { priority } => {
                sentence!("has priority {priority}, the highest of all online nodes", priority)
            }
            Self::LessPreferred { priority, preferred } => {
                sentence!("has priority {priority}; a node with priority {preferred} is online", priority, preferred)
            }
            Self::Keeps { .. } => sentence!("already runs the service, and failback is off"),
            Self::KeptElsewhere { .. } => sentence!("the service runs on another node, and failback is off"),
        }
    }
}

/// The level of one node for one service.
pub fn level(conf: &Conf, service: &Service, node: NodeId, situation: RatingContext<'_>) -> RatingLevel {
    evaluate(conf, service, node, situation).level
}

/// The level of one node for one service and its reason, in exactly the order of rhel6.md#scores.
pub fn evaluate(conf: &Conf, service: &Service, node: NodeId, situation: RatingContext<'_>) -> NodeRating {
    let online = |id: NodeId| situation.online.contains(&id);
    let evaluated = |level, why| NodeRating { level, why };
    if !online(node) {
        return evaluated(RatingLevel::Illegal, RatingReason::Offline);
    }
    let Some(domain) = service.domain.as_ref().and_then(|name| conf.domain(name)) else {
        return evaluated(RatingLevel::Best, RatingReason::NoDomain);
    };
    let priorities: BTreeMap<NodeId, u32> = domain
        .nodes
        .iter()
        .filter_map(|(name, priority)| conf.node(name).map(|node| (node.id, *priority)))
        .filter(|(id, _)| online(*id))
        .collect();
    let Some(&preferred) = priorities.values().min() else {
        return if domain.restricted {
            evaluated(RatingLevel::Illegal, RatingReason::RestrictedOffline)
        } else {
            evaluated(RatingLevel::Best, RatingReason::DomainOffline)
        };
    };
    let Some(&priority) = priorities.get(&node) else {
        return if domain.restricted {
            evaluated(RatingLevel::Illegal, RatingReason::OutsideRestricted)
        } else {
            evaluated(RatingLevel::Good, RatingReason::Outside)
        };
    };
    let stays = domain.nofailback && situation.running && situation.owner.is_some_and(online);
    let owned_here = situation.owner == Some(node);
    match (priority > preferred, stays) {
        (true, true) if owned_here => evaluated(RatingLevel::Best, RatingReason::Keeps { priority }),
        (true, _) => evaluated(RatingLevel::Better, RatingReason::LessPreferred { priority, preferred }),
        (false, true) if !owned_here => evaluated(RatingLevel::Better, RatingReason::KeptElsewhere { priority }),
        (false, _) => evaluated(RatingLevel::Best, RatingReason::Preferred { priority }),
    }
}
