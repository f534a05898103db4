//! Small types that every layer uses: history and membership IDs, configurations as text, administrators' intents,
//! fence method results.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use shared::attributes::Kept;
use shared::ids::{ConfDigest, ConfVersion, NodeId, NodeName, ServiceName, Time};
use shared::status::FenceVerdict;

/// Identifies one run of a daemon; chosen at random by the driver at start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Incarnation(pub u64);

/// Identifies one history of the replicated state: a chain of hashes over all membership changes. Members that stayed
/// together have the same branch; the two sides of a partition have different ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Branch(pub u64);

/// Identifies one membership of the group: a hash over ring and processes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ViewTag(pub u64);

/// Identifies a change of an attribute on this node; created by the driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ChangeId(pub u64);

/// A whole cluster.conf with its version and digest.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ConfText {
    pub version: ConfVersion,
    pub digest: ConfDigest,
    pub text: String,
}

/// The administrators' intents, kept on disk by every member (architecture.md#quorum).
#[derive(Debug, Clone, PartialEq, Eq, Default, Hash, Serialize, Deserialize)]
pub struct Intents {
    /// Incremented each time the cluster is formed; the highest wins.
    pub history: u64,
    /// Incremented on every change within one history.
    pub change: u64,
    pub locked: bool,
    /// Nodes in standby.
    #[serde(default)]
    pub standby: BTreeSet<NodeId>,
    pub services: BTreeMap<ServiceName, Intent>,
    /// Results of fence methods. Saved because they stay valid across cluster restarts, as long as the devices are the
    /// same.
    #[serde(default)]
    pub proofs: Proofs,
    /// What agents have set for good.
    #[serde(default, skip_serializing_if = "Kept::is_empty")]
    pub attributes: Kept,
}

/// The administrator's intent for one service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Hash, Serialize, Deserialize)]
pub struct Intent {
    pub disabled: bool,
    pub frozen: bool,
    /// Enabled manually despite `autostart="0"`. The service has run before, so it is not disabled again when the
    /// cluster next forms.
    pub enabled: bool,
}

/// Keyed by node and method name.
pub type Proofs = BTreeMap<NodeId, BTreeMap<String, Proof>>;

/// The result of the last use of a fence method.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Proof {
    pub at: Time,
    pub by: NodeName,
    /// The devices that it used; the result does not apply to other devices.
    pub devices: Vec<String>,
    pub verdict: FenceVerdict,
}

/// How much of a service a joiner found running.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Claim {
    /// Something runs or may run; it must be stopped.
    Part,
    /// Every resource runs; it may be taken over.
    Full,
}

/// What a service becomes once it is stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AfterStop {
    /// Stays stopped until the next membership or configuration change.
    Stopped,
    Disabled,
    /// Started elsewhere or here again, according to its recovery policy.
    Recover,
    /// Started on another node, preferably the named one.
    Relocate {
        to: Option<NodeId>,
    },
    /// Started on the same node again.
    Restart {
        on: NodeId,
    },
    /// Stays stopped until the service that it depends on has started.
    Wait,
    /// Dropped; it is no longer in the configuration.
    Removed,
}

/// A watchdog that the driver has armed.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct WatchdogDevice {
    pub path: String,
    /// The name that its driver reports.
    pub driver: String,
    /// As the device reports it, which may be longer than configured.
    pub timeout_ms: u64,
}

/// A fence method that `fence_node` used.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MethodTried {
    pub method: String,
    pub succeeded: bool,
}
