//! Weak points as the status carries them. Their wording is in the module `survival`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Reason;
use crate::ids::{DomainName, NodeName, ServiceName};

/// A failure that the engine tries.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Fault {
    Node {
        node: NodeName,
    },
    /// The node loses power together with its management boards.
    PlugPulled {
        node: NodeName,
    },
    /// One disk of a fence device with `fence_sbd` fails.
    SbdDisk {
        device: String,
    },
    /// A fence device stops responding. If the power of a node depends on it alone, that node fails with it.
    FenceDevice {
        device: String,
        with: Option<NodeName>,
        /// Set if the failure is that of a hypervisor's host: the nodes that are its guests, beginning with `with`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        guests: Vec<NodeName>,
    },
    /// The quorum device stops voting.
    Witness {
        host: String,
    },
    /// The network of a corosync link fails between all nodes. The first link has the number 0.
    Link {
        number: u32,
    },
    Pair {
        first: NodeName,
        second: NodeName,
    },
}

/// Services that a failure stops for the same reason, and that do not start again without an operator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WeakPoint {
    pub failure: Fault,
    pub services: Vec<ServiceName>,
    pub cause: WeakPointCause,
}

/// Why services stay down.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "kebab-case")]
#[schemars(rename = "Weakness")]
pub enum WeakPointCause {
    /// `offline`: the nodes whose votes are missing already.
    NoQuorum {
        offline: Vec<NodeName>,
    },
    NoFenceMethod {
        node: NodeName,
    },
    /// Every fence method of the node fails.
    FencingFails {
        node: NodeName,
    },
    /// sbd resets every node that has lost its only disk.
    OnlySbdDisk,
    /// `require_witness`: the node must reboot, or an operator must confirm that it is off.
    RebootRequired {
        node: NodeName,
    },
    /// No other node may run the services. `domain` is set if a restricted failover domain excludes a member.
    NoOtherNode {
        domain: Option<DomainName>,
    },
    /// Something else keeps the services from starting.
    Blocked {
        reason: Reason,
    },
}
