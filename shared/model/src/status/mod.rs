//! Status of a cluster as seen by one member. The engine creates it; the control socket, ricci and luci pass it on
//! unchanged; `clustat` and the console display it. Values that can be unknown are optional.

mod advice;
mod alarms;
mod backups;
mod checks;
mod client_checks;
mod databases;
mod evidence;
mod fact_details;
mod facts;
pub mod failure_watch;
mod fencing;
pub mod legacy_texts;
mod prerequisites;
mod replication_slots;
mod requests;
mod risk_wording;
pub mod risks;
mod services;
pub mod task_marks;
mod weak_points;
mod without_fencing;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::failure_watch::Watch;
use crate::ids::{BootId, ConfDigest, ConfVersion, NodeId, NodeName, ServiceName, Time};
use crate::sentence;
use crate::sentence::Sentence;

pub use advice::{AdvisedCommand, FULL_OUTPUT, TextParts, with_full_output};
pub use alarms::{Alarm, AlarmKind, AlarmRepair, AlarmTopic, FileSource};
pub use backups::{BackupFailure, BackupStatus, OpenRestore, RestorablePeriod, RestoreTest, StoredBackup};
pub use checks::{CheckCode, CheckResult, CheckRow, CheckSeverity, CheckState, Prober, trial_key};
pub use client_checks::{ClientCheckState, ClientCheckStatus, Gap, ProbeStatus, Reaction};
pub use databases::{
    CopyFigures, CopyRole, CopyStatus, DatabaseReason, DatabaseStatus, LocalSetting, Protection, ServerVersion,
    UnusedFile, only_copy_refusal,
};
pub use evidence::{
    ClusterEvidence, FenceEvidence, FenceState, Hazard, LastServed, NodeTrial, ServiceEvidence, UNSERVED_LIMIT_MS,
    failed_trial,
};
pub use fact_details::{Detection, Evidence, FactDetail, LossDetail};
pub use facts::{Fact, FactKind, FactSeverity, Placement, Reason, Subject};
pub use fencing::{
    FENCE_PROOF_LIFE_MS, FenceAttempt, FenceConfirmationKind, FenceDeviceRun, FenceOutcome, FenceProof, FenceVerdict,
    FencingStatus, FencingStep, LoginFailure, WatchdogStatus, fencing_advice, with_password_advice,
};
pub use prerequisites::{
    ApplicationFault, ApplicationStatus, FolderCopy, FolderProtection, FolderReport, FolderState, FolderStatus,
    NodeFault,
};
pub use replication_slots::{ReplicationSlot, ReplicationSlots, SlotKind, SlotLoss, lost_slots_key};
pub use requests::{Answer, Command, Outcome, Refusal, Request};
pub use risk_wording::risk_digest;
pub use services::{
    AddressFault, Failure, NodeReadiness, ReadyState, RequestStatus, ResourceState, ResourceStatus, ServiceStatus,
    with_cause,
};
pub use weak_points::{Fault, WeakPoint, WeakPointCause};
pub use without_fencing::{AddressReason, unanswered};

/// The whole cluster as one member sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterStatus {
    /// `/cluster/@name`.
    pub cluster: String,
    /// Time of the status.
    pub at: Time,
    /// The member that created the status.
    pub local: NodeId,
    /// State of the local daemon.
    pub phase: Phase,
    /// The active configuration. `None` before the member has joined.
    pub conf: Option<ConfInForce>,
    pub quorum: Quorum,
    /// The member that makes decisions.
    pub coordinator: Option<NodeId>,
    /// `clusvcadm -l`: starts and failover are blocked.
    pub locked: bool,
    /// All nodes in cluster.conf and all other members, by ID, except the voter.
    pub nodes: Vec<NodeStatus>,
    /// The member that only votes, if cluster.conf has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub voter: Option<Box<NodeStatus>>,
    /// By name.
    pub services: Vec<ServiceStatus>,
    /// Nodes that must be fenced before services can start.
    pub waits_for_fencing_of: Vec<NodeName>,
    /// Absent from members of releases up to 0.4.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub evidence: Option<Box<ClusterEvidence>>,
    /// The lowest protocol of all members. Absent while this node has not joined.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protocol: Option<u8>,
}

/// State of the local daemon.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    /// Checks which services are running on this node, before it joins.
    Probing,
    /// In the group, but without the cluster state.
    Joining,
    /// Has the cluster state and stops services that are not assigned to this node.
    Cleaning,
    /// Has the cluster state and can run services.
    Member,
    /// Is leaving the cluster.
    Leaving,
}

/// Version and digest of the active configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ConfInForce {
    pub version: ConfVersion,
    pub digest: ConfDigest,
}

/// Quorum as reported by corosync. Votes are `None` until corosync reports them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct Quorum {
    pub quorate: bool,
    pub votes: Option<u32>,
    pub votes_expected: Option<u32>,
}

/// One node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeStatus {
    pub id: NodeId,
    pub name: NodeName,
    /// Whether the node is in cluster.conf. Other members are "Estranged".
    pub configured: bool,
    pub local: bool,
    /// Whether the node is in the corosync membership.
    pub online: bool,
    /// State of rgmanager on the node.
    pub member: Membership,
    pub boot_id: Option<BootId>,
    /// Configuration version saved on the node.
    pub conf_version: Option<ConfVersion>,
    /// Set while the node is waiting to be fenced.
    pub fencing: Option<FencingStatus>,
    /// The last completed fencing of the node, if known.
    pub last_fenced: Option<FenceOutcome>,
    /// Proof of every configured fence method, in order.
    #[serde(default)]
    pub fence_proofs: Vec<FenceProof>,
    /// Set while the node has reported an armed watchdog, so that the others can rely on it as a fence method.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub watchdog: Option<WatchdogStatus>,
    /// The node is in standby and runs no services.
    #[serde(default)]
    pub standby: bool,
    /// Event sources for failure detection. Only set for the local node.
    #[serde(default)]
    pub watches: Vec<Watch>,
    /// Only set for the local node, and only if it was not stopped cleanly before this boot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interruption: Option<NodeInterruption>,
    /// Connectivity targets as this node sees them. Empty until the node has checked them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub targets: Vec<TargetStatus>,
    /// Faults that the node reports about itself. Always empty for members of releases before 0.3.0.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub alarms: Vec<Alarm>,
    /// The attributes that resource agents have set for the node.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub attributes: BTreeMap<String, String>,
}

/// The time in which a node was down after a crash or a power cut, by its own clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeInterruption {
    /// When it last recorded that it was a working member.
    pub last_alive: Time,
    pub booted: Time,
}

impl NodeStatus {
    /// The alarm about one of its fence methods.
    pub fn fence_alarm(&self, method: &str) -> Option<&Alarm> {
        let topic = Some(AlarmTopic::FenceMethod { method: method.to_owned() });
        self.alarms.iter().find(|alarm| alarm.topic == topic)
    }
}

/// Whether a node reaches a connectivity target.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct TargetStatus {
    pub name: String,
    pub reached: bool,
    /// Time of the last change, by the clock of the node.
    pub since: Time,
    /// Response time of the last check.
    pub response_us: Option<u32>,
    /// The weight of a target that is only a preference.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weight: Option<u16>,
}

impl TargetStatus {
    /// What the target adds to the rank of its node.
    pub fn worth(&self) -> u32 {
        if self.reached { self.weight.map_or(1, u32::from) } else { 0 }
    }
}

/// A node that reaches more connectivity targets of a service than another one.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct MoreTargets {
    pub node: NodeName,
    pub reaches: u32,
    pub other: NodeName,
    pub other_reaches: u32,
    /// Number of targets that the service follows.
    pub targets: u32,
    /// `reaches` and `other_reaches` are sums of weights.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub weighted: bool,
}

impl MoreTargets {
    fn sentence(&self) -> Sentence {
        let Self { node, reaches, other, other_reaches, targets, weighted } = self;
        if *weighted {
            return sentence!(
                "{node} has better connectivity: the targets that pass their check have a total weight of \
                     {reaches} there, but only {other_reaches} on {other}",
                node,
                reaches,
                other,
                other_reaches
            );
        }
        sentence!(
            "{node} reaches {reaches} of {targets} connectivity targets, {other} only {other_reaches}",
            node,
            reaches,
            targets,
            other,
            other_reaches
        )
    }
}

/// State of rgmanager on a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Membership {
    /// Left cleanly, was fenced, or never joined. No fencing is needed.
    Absent,
    /// In the group, but cannot run services yet.
    Joining,
    Member,
    /// rgmanager stopped unexpectedly while corosync is still running. A restarted daemon can take over its services.
    Grace,
    /// The node failed. Its services cannot start elsewhere until it is fenced.
    Lost,
    /// Being fenced.
    Victim,
}

/// Position in the status stream of a member. `stream` changes when the daemon restarts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StreamPosition {
    pub stream: String,
    pub sequence: u64,
}

/// One item of the status stream (control socket `watch`, ricci `/v1/status/stream`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "item", rename_all = "kebab-case")]
pub enum StreamItem {
    /// The complete status, sent first unless the position of the reader is still in the buffer. `facts` are the
    /// recent events, oldest first.
    Whole { position: StreamPosition, status: Box<ClusterStatus>, facts: Vec<Fact> },
    /// Changes since the previous item. In `head`, the lists of nodes and services are empty.
    Change {
        position: StreamPosition,
        head: Box<ClusterStatus>,
        nodes: Vec<NodeStatus>,
        nodes_removed: Vec<NodeId>,
        services: Vec<ServiceStatus>,
        services_removed: Vec<ServiceName>,
        facts: Vec<Fact>,
    },
    /// Keep-alive, sent every few seconds if nothing changes.
    Alive { position: StreamPosition },
}

impl ClusterStatus {
    /// Applies a stream item to a copy of the status.
    pub fn apply(&mut self, item: &StreamItem) {
        match item {
            StreamItem::Whole { status, .. } => self.clone_from(status),
            StreamItem::Change { head, nodes, nodes_removed, services, services_removed, .. } => {
                let mut next = (**head).clone();
                next.nodes = merge(&self.nodes, nodes, nodes_removed, |node| node.id);
                next.services = merge(&self.services, services, services_removed, |service| service.name.clone());
                *self = next;
            }
            StreamItem::Alive { .. } => {}
        }
    }

    /// Why the status is incomplete: corosync on this node has not completed a membership.
    pub fn stuck(&self) -> Option<&Alarm> {
        let local = self.nodes.iter().find(|node| node.local)?;
        local.alarms.iter().find(|alarm| alarm.kind == AlarmKind::MembershipStuck)
    }

    /// False while the node has not joined. Its list of services is then empty, whatever is configured.
    pub fn knows_services(&self) -> bool {
        self.conf.is_some() || !self.services.is_empty()
    }

    /// The node with this name.
    pub fn node(&self, name: &NodeName) -> Option<&NodeStatus> {
        self.machines().find(|node| &node.name == name)
    }

    /// The nodes, and then the voter.
    pub fn machines(&self) -> impl Iterator<Item = &NodeStatus> {
        self.nodes.iter().chain(self.voter.as_deref())
    }

    /// The service with this full name.
    pub fn service(&self, name: &ServiceName) -> Option<&ServiceStatus> {
        self.services.iter().find(|service| &service.name == name)
    }
}

fn merge<T: Clone, K: Ord>(old: &[T], changed: &[T], removed: &[K], key: impl Fn(&T) -> K) -> Vec<T> {
    let mut all: BTreeMap<K, T> = old.iter().map(|entry| (key(entry), entry.clone())).collect();
    all.extend(changed.iter().map(|entry| (key(entry), entry.clone())));
    for gone in removed {
        all.remove(gone);
    }
    all.into_values().collect()
}
