//! Small types that every layer uses: history and membership IDs, configurations as text, administrators' intents,
//! fence method results.

use std::collections::{BTreeMap, BTreeSet};

use model::attributes::PersistentAttributes;
use model::ids::{BootId, ConfDigest, ConfVersion, NodeId, NodeName, ServiceName, Time};
use model::status::FenceVerdict;
use serde::{Deserialize, Serialize};

use crate::addresses::HardwareAddress;
use crate::conf_history::{ConfConflict, ConfHistory};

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
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub doubts: Doubts,
    /// What agents have set for good.
    #[serde(default, skip_serializing_if = "PersistentAttributes::is_empty")]
    pub attributes: PersistentAttributes,
    /// For each service without fencing, by instance. A node that boots alone cannot find them out.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub links: BTreeMap<ServiceName, NodeLinks>,
    /// The members that were powered off together. Only the next formation of the cluster uses them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub powered_off: BTreeSet<NodeId>,
    /// Unlike the fields above, these two are merged from all nodes.
    #[serde(default, skip_serializing_if = "ConfHistory::is_empty")]
    pub conf_history: ConfHistory,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conf_conflict: Option<ConfConflict>,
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

pub type NodeLinks = BTreeMap<NodeId, NodeLink>;

/// A node on the links of a service's addresses.
#[derive(Debug, Clone, PartialEq, Eq, Default, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeLink {
    /// Only answers from these count as the node's: a router with proxy ARP answers for everybody.
    pub hardware: BTreeSet<HardwareAddress>,
    /// Whether it got the answers of the owner while both were members. `None`: it has not tried.
    pub hears_owner: Option<bool>,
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

/// Keyed by node and `FenceMethod::target`, so that a doubt outlasts a new name and ends with a new address.
pub type Doubts = BTreeMap<NodeId, BTreeMap<String, Doubt>>;

/// A sign that a fence method does not act on its node. It lasts until the method is proven.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Doubt {
    pub at: Time,
    /// The member that found it.
    pub by: NodeName,
    pub cause: DoubtCause,
}

/// Why a fence method is in doubt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DoubtCause {
    /// The node reads another address from its own management board. Address translation can explain that.
    OtherBoard,
    /// The member went down while it ran the method. That can be a coincidence.
    FencerWentDown,
    /// The watchdog is of a type that often has no effect, and has not been tested.
    UntestedWatchdog,
    /// The method reported success, and the node kept running.
    NoReboot,
    /// The devices reported "off", and the node kept running.
    ReportsOff,
    /// The method has the address of the member's own management board.
    OwnBoard,
}

impl DoubtCause {
    /// For a method with `fence_sbd`: its node reports that `sbd` is not running with a watchdog. It is no variant of
    /// its own, because earlier releases must be able to read the shared state and the saved doubts.
    pub const STOPPED_SBD: Self = Self::UntestedWatchdog;

    /// Whether the members stop relying on the method. The other causes only raise an alarm.
    pub fn is_disproof(self) -> bool {
        self >= Self::UntestedWatchdog
    }

    pub(crate) fn is_of_board(self) -> bool {
        matches!(self, Self::OtherBoard | Self::OwnBoard)
    }
}

/// What a member has found out about a fence method.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MethodFinding {
    pub node: NodeId,
    /// `FenceMethod::target`.
    pub target: String,
    /// The finding is void if the node has rebooted since it had this boot ID.
    pub boot: Option<BootId>,
    /// `None`: the member withdraws its finding about a management board or its `sbd`.
    pub cause: Option<DoubtCause>,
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
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct WatchdogDevice {
    pub path: String,
    /// The name that its driver reports.
    pub driver: String,
    /// As the device reports it, which may be longer than configured.
    pub timeout_ms: u64,
    /// The others rely on it only after it has reset the node in a test.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_test: bool,
    /// The end of the daemon does not close the device, which would feed it once more.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stays_open: bool,
}

/// A fence method that `fence_node` used.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MethodAttempt {
    pub method: String,
    pub succeeded: bool,
}

/// What the hypervisor of a lost guest answers to a query of its power. Of several answers, the greatest counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum GuestPower {
    /// The guest is off, or its host does not respond.
    Gone,
    /// The hypervisor may be running, but gives no answer, for example because it refuses the login.
    Refused,
    /// The guest runs or is paused.
    On,
}
