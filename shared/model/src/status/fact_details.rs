//! What programs evaluate of an event. Its text is only for people, and can be reworded.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::{NodeName, ServiceName, Time};
use crate::rhel6_text::ServiceState;

/// What the kind, the subject and the reason of an event do not say.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "type", rename_all = "kebab-case")]
pub enum FactDetail {
    /// The service runs on this node.
    Running { node: NodeName },
    /// The service was taken from a failed node, and is in this state now.
    OwnerLost { node: NodeName, state: ServiceState },
    /// A resource has failed, and its node has found the cause.
    Failure { cause: String },
    /// The request that was accepted.
    Request { verb: String },
    /// How the loss of a node was noticed.
    NodeLoss(LossDetail),
    /// Created by luci: these services stopped with their nodes, and no member was left to report that. They went down
    /// between the time of the event and `down_by`.
    Blackout { services: Vec<ServiceName>, down_by: Time },
    /// A detail of a later release.
    #[serde(other)]
    Other,
}

/// The default is a failure that corosync has noticed by its timeouts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct LossDetail {
    /// Set if the failure was certain before these timeouts.
    pub detection: Option<Detection>,
    /// An operator has run `fence_node`.
    pub by_hand: bool,
    /// Set if luci has missed the failure: the time since it last saw the node running.
    pub unseen_ms: Option<u64>,
}

/// What makes a failure certain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "FailureEvidence")]
pub enum Evidence {
    /// The node is silent, and its fence devices have changed from "on" to "off".
    PowerOff,
    /// The node has reported that its corosync died.
    CorosyncDied,
}

/// How a failure was detected before corosync's timeouts. An event `node-lost` without it follows those timeouts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "EarlyDetection")]
pub struct Detection {
    pub evidence: Evidence,
    /// Time from the failure to the event.
    pub after_ms: u64,
}
