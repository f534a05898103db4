//! Status of a cluster as seen by one member. The engine creates it; the control socket, ricci and luci pass it on
//! unchanged; `clustat` and the console display it. Values that can be unknown are optional.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::agents::footprint::Rival;
use crate::ids::{BootId, ConfDigest, ConfVersion, NodeId, NodeName, RequestId, ResourceName, ServiceName, Time};
use crate::sentence;
use crate::sentence::{Sentence, Text};
use crate::text::{ResultCode, ServiceState, ocf_meaning};
use crate::watch::Watch;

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
    /// All nodes in cluster.conf and all other members, by ID.
    pub nodes: Vec<NodeStatus>,
    /// By name.
    pub services: Vec<ServiceStatus>,
    /// Nodes that must be fenced before services can start.
    pub waits_for_fencing_of: Vec<NodeName>,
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
    /// The node is in standby and runs no services.
    #[serde(default)]
    pub standby: bool,
    /// Event sources for failure detection. Only set for the local node.
    #[serde(default)]
    pub watches: Vec<Watch>,
    /// Connectivity targets as this node sees them. Empty until the node has checked them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub targets: Vec<TargetStatus>,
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
}

impl MoreTargets {
    fn sentence(&self) -> Sentence {
        let Self { node, reaches, other, other_reaches, targets } = self;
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

/// Progress of fencing a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FencingStatus {
    pub since: Time,
    /// Number of the attempt over all methods, starting at 1.
    pub attempt: u32,
    pub step: FencingStep,
    /// The node that runs the fence agents.
    pub by: Option<NodeName>,
    /// Method of this attempt.
    pub method: Option<String>,
    /// Result of the last completed attempt.
    pub last: Option<FenceAttempt>,
    /// What the administrator can do, in one sentence.
    pub advice: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum FencingStep {
    /// Waiting for a delay (post_fail_delay, post_join_delay, delay in a two-node cluster, or the delay before a
    /// retry).
    Waiting,
    /// An agent is running.
    Running,
    /// The node has no fence method in cluster.conf and must be confirmed off manually.
    NoMethod,
    /// Fencing requires quorum.
    NoQuorum,
    /// The agent reported success, but `require_witness` also requires a reboot of the node or a manual confirmation.
    Unwitnessed,
}

/// What the administrator can do about a node that is to be fenced.
pub fn fencing_advice(name: &NodeName, member: Membership, step: FencingStep, last: Option<&FenceAttempt>) -> Sentence {
    match (step, last) {
        (FencingStep::NoQuorum, _) => {
            sentence!("Fencing needs quorum. Start the cluster software on more nodes.")
        }
        (FencingStep::NoMethod, _) => sentence!(
            "Add a fence method for {name}, or make sure that {name} is off and run: fence_ack_manual {name}",
            name
        ),
        (FencingStep::Unwitnessed, _) => sentence!(
            "The fence agent reported success, but the node has not rebooted yet. Power on {name}, or make sure \
                that it is off and run: fence_ack_manual {name}",
            name
        ),
        (_, Some(last)) if !last.succeeded => sentence!(
            "Fencing failed and will be retried. Check the fence device and its login, or make sure that {name} is \
                off and run: fence_ack_manual {name}",
            name
        ),
        _ if member == Membership::Grace => sentence!(
            "No action needed yet: waiting for rgmanager on {name} to restart. If it does not restart in time, \
                {name} will be fenced.",
            name
        ),
        _ => sentence!("No action needed yet: {name} will be fenced, then its services are recovered.", name),
    }
}

/// Lifetime of a proof in milliseconds. It expires because devices, firmware, cables and passwords change.
pub const FENCE_PROOF_LIFE_MS: u64 = 90 * 24 * 3600 * 1000;

/// Proof that a fence method of a node works.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FenceProof {
    pub method: String,
    pub verdict: FenceVerdict,
    /// Time of the verdict. `None` if the method was never tried.
    pub at: Option<Time>,
    /// The node that ran the agent.
    pub by: Option<NodeName>,
}

impl FenceProof {
    /// Expiry time of the proof. `None` if there is no proof.
    pub fn believed_until(&self) -> Option<Time> {
        let proven = self.at.filter(|_| self.verdict == FenceVerdict::Proven)?;
        Some(Time(proven.0.saturating_add(FENCE_PROOF_LIFE_MS)))
    }
}

/// Whether a fence method works. The exit code of an agent is not sufficient proof.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum FenceVerdict {
    /// Never tried with these devices.
    Untried,
    /// The agent failed.
    Failed,
    /// The agent reported success, but no reboot was detected yet.
    Claimed,
    /// The agent reported success, but the node returned with the same boot ID: it did not reboot.
    Disproved,
    /// The agent reported success, and the node returned with a new boot ID.
    Proven,
}

/// A completed attempt with one method.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct FenceAttempt {
    pub at: Time,
    pub by: NodeName,
    pub method: String,
    pub attempt: u32,
    pub succeeded: bool,
    /// One entry per device, in order, up to the first failure.
    pub devices: Vec<FenceDeviceRun>,
}

/// One run of a fence agent.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct FenceDeviceRun {
    pub device: String,
    pub agent: String,
    /// Exit code. `None` if the agent timed out or could not be started.
    pub code: Option<i32>,
    /// Last lines of the agent output, with passwords masked.
    pub output: String,
    pub duration_ms: u64,
}

/// How the fencing of a node ended.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct FenceOutcome {
    pub at: Time,
    pub how: FencedHow,
    /// Whether the node had left the corosync membership when fencing completed.
    pub witnessed_gone: bool,
    /// Whether the node returned with a new boot ID. `None` until it returns.
    pub witnessed_reboot: Option<bool>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "how", rename_all = "kebab-case")]
pub enum FencedHow {
    /// By a fence method in cluster.conf.
    Agent { by: NodeName, method: String },
    /// An operator confirmed that the node is off (`fence_ack_manual`).
    Acknowledged { origin: String },
    /// The node rebooted on its own before it was fenced.
    Rebooted,
    /// Assumed to be off because of `clean_start` or `skip_undefined`.
    Assumed,
}

/// One service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ServiceStatus {
    pub name: ServiceName,
    pub state: ServiceState,
    pub frozen: bool,
    pub partial: bool,
    /// The current owner.
    pub owner: Option<NodeName>,
    pub last_owner: Option<NodeName>,
    /// The service is disabled but failed to stop on this node, and may still run there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unstopped_on: Option<NodeName>,
    pub restarts: u32,
    /// `None` if the state has not changed since the cluster was formed.
    pub last_transition: Option<Time>,
    /// Reason for the state.
    pub reason: Reason,
    /// What the service is waiting for.
    pub waits_for: Option<Reason>,
    /// The request in progress.
    pub request: Option<RequestStatus>,
    /// The last failure, until the service starts again.
    pub failure: Option<Failure>,
    /// Resources in start order. Empty if the service is not running.
    pub resources: Vec<ResourceStatus>,
    /// The other nodes that keep resources of the service ready (`__overlap="always"`).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ready: Vec<NodeReadiness>,
}

/// Whether a node is ready to take over a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeReadiness {
    pub node: NodeName,
    pub state: ReadyState,
    /// Why it is not ready, if a resource failed.
    pub failure: Option<Failure>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ReadyState {
    Ready,
    /// The resources start, or wait until the service runs.
    Starting,
    /// A resource failed. The node tries again.
    Failed,
    Standby,
    Offline,
}

impl NodeReadiness {
    /// The state and its reason, to follow the name of the node.
    pub fn sentence(&self) -> Sentence {
        match (&self.failure, self.state) {
            (Some(failure), _) => sentence!("not ready: {failure}", failure = failure.sentence()),
            (None, ReadyState::Ready) => sentence!("ready"),
            (None, ReadyState::Starting) => sentence!("starting"),
            (None, ReadyState::Failed) => sentence!("not ready"),
            (None, ReadyState::Standby) => sentence!("in standby"),
            (None, ReadyState::Offline) => sentence!("offline"),
        }
    }
}

/// A request in progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RequestStatus {
    pub id: RequestId,
    pub command: Command,
    pub origin: String,
    pub since: Time,
}

/// One resource in a service's tree.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct ResourceStatus {
    pub name: ResourceName,
    /// Nesting depth in the tree; 0 at the top.
    pub depth: u32,
    pub state: ResourceState,
    /// Time of the last state change.
    pub at: Time,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ResourceState {
    Stopped,
    Starting,
    Started,
    Stopping,
    Failed,
}

/// Failure of a resource agent.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct Failure {
    pub at: Time,
    pub node: NodeName,
    pub resource: ResourceName,
    /// `start`, `stop`, `monitor`.
    pub operation: String,
    /// Exit code. `None` if the agent timed out or could not be started.
    pub code: Option<i32>,
    /// Last lines of the agent output, or why the agent could not be run.
    pub output: String,
}

impl Failure {
    /// The log message of RHEL 6 for a failed agent (rhel6.md#log-messages).
    pub fn text(&self) -> String {
        self.sentence().text()
    }

    /// Like `text`, as a translatable sentence.
    pub fn sentence(&self) -> Sentence {
        let (kind, name) = self.resource.0.split_once(':').unwrap_or(("", &self.resource.0));
        match self.code {
            Some(code) => {
                sentence!(
                    "{operation} on {kind} \"{name}\" returned {code} ({meaning})",
                    operation = self.operation,
                    kind,
                    name,
                    code,
                    meaning = ocf_meaning(code)
                )
            }
            None => sentence!(
                "{operation} on {kind} \"{name}\" timed out or could not be run",
                operation = self.operation,
                kind,
                name
            ),
        }
    }
}

/// Requests of operators (rhel6.md#clusvcadm-options). The cluster accepts or refuses a request immediately and
/// reports the outcome later.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "command", rename_all = "kebab-case")]
pub enum Command {
    /// `-e`: start on the given node or, with `by_domain` (`-F`), on the node that the failover domain prefers.
    Enable {
        service: ServiceName,
        on: Option<NodeName>,
        #[serde(default)]
        by_domain: bool,
    },
    /// `-d`.
    Disable { service: ServiceName },
    /// `-s`.
    Stop { service: ServiceName },
    /// `-R`.
    Restart { service: ServiceName },
    /// `-r`.
    Relocate { service: ServiceName, to: Option<NodeName> },
    /// `-M`.
    Migrate { service: ServiceName, to: NodeName },
    /// `-Z`.
    Freeze { service: ServiceName },
    /// `-U`.
    Unfreeze { service: ServiceName },
    /// `-c`.
    Convalesce { service: ServiceName },
    /// `-l`.
    Lock,
    /// `-u`.
    Unlock,
    /// Fence a node.
    Fence { node: NodeName },
    /// `fence_ack_manual`: confirm that a node is off.
    AcknowledgeFence { node: NodeName },
    /// Move all services away from the node until `Unstandby`. They return afterwards.
    Standby { node: NodeName },
    /// End standby. Services that moved away return.
    Unstandby { node: NodeName },
}

impl Command {
    /// The service of the request, if any.
    pub fn service(&self) -> Option<&ServiceName> {
        match self {
            Self::Enable { service, .. }
            | Self::Disable { service }
            | Self::Stop { service }
            | Self::Restart { service }
            | Self::Relocate { service, .. }
            | Self::Migrate { service, .. }
            | Self::Freeze { service }
            | Self::Unfreeze { service }
            | Self::Convalesce { service } => Some(service),
            Self::Lock
            | Self::Unlock
            | Self::Fence { .. }
            | Self::AcknowledgeFence { .. }
            | Self::Standby { .. }
            | Self::Unstandby { .. } => None,
        }
    }

    /// The verb of `clusvcadm`.
    pub fn verb(&self) -> &'static str {
        match self {
            Self::Enable { .. } => "enable",
            Self::Disable { .. } => "disable",
            Self::Stop { .. } => "stop",
            Self::Restart { .. } => "restart",
            Self::Relocate { .. } => "relocate",
            Self::Migrate { .. } => "migrate",
            Self::Freeze { .. } => "freeze",
            Self::Unfreeze { .. } => "unfreeze",
            Self::Convalesce { .. } => "convalesce",
            Self::Lock => "lock",
            Self::Unlock => "unlock",
            Self::Fence { .. } => "fence",
            Self::AcknowledgeFence { .. } => "acknowledge-fence",
            Self::Standby { .. } => "standby",
            Self::Unstandby { .. } => "unstandby",
        }
    }
}

/// A command with its request ID and origin.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct Request {
    pub id: RequestId,
    pub command: Command,
    /// User and host, for the log: `root@node1`, `admin via luci`.
    pub origin: String,
}

/// The immediate answer to a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "answer", rename_all = "kebab-case")]
pub enum Answer {
    Accepted,
    Refused(Refusal),
}

/// Why a request was refused.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct Refusal {
    pub code: ResultCode,
    /// Cause and solution, in addition to the text of the code.
    #[serde(flatten)]
    pub text: Text,
}

/// Result of an accepted request.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct Outcome {
    pub code: ResultCode,
    /// The node on which the service runs afterwards.
    pub owner: Option<NodeName>,
    pub text: String,
}

/// An event for the log and the timeline.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct Fact {
    pub at: Time,
    pub subject: Subject,
    pub severity: FactSeverity,
    /// Stable identifier for filters and failover phases, for example `node-lost`, `fenced` or `service-started`.
    pub kind: FactKind,
    /// What happened, in one sentence.
    #[serde(flatten)]
    pub text: Text,
    pub reason: Option<Reason>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "about", content = "name", rename_all = "kebab-case")]
pub enum Subject {
    Cluster,
    Node(NodeName),
    Service(ServiceName),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum FactSeverity {
    Info,
    Warning,
    Error,
}

/// The kinds of facts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum FactKind {
    ClusterFormed,
    QuorumLost,
    QuorumRegained,
    CoordinatorChanged,
    NodeJoined,
    NodeLeft,
    NodeLost,
    NodeForgiven,
    /// Standby started or ended.
    NodeStandby,
    FenceDecided,
    FenceFailed,
    /// The agent reported success, but cluster.conf requires confirmation.
    FenceUnwitnessed,
    /// The agent reported success, but the node returned without rebooting.
    FenceDisproved,
    Fenced,
    ServiceStarting,
    ServiceStarted,
    ServiceStopping,
    ServiceStopped,
    ServiceRecovering,
    ServiceFailed,
    ServiceDisabled,
    ServiceMigrating,
    ServiceFrozen,
    ServiceUnfrozen,
    ServiceWaits,
    ResourceFailed,
    /// An independent subtree was restarted in place.
    PartRestarted,
    /// The set of stopped non-critical resources has changed.
    ServicePartial,
    RequestAccepted,
    RequestRefused,
    RequestDone,
    ConfStored,
    ConfInForce,
    /// A node joined with a newer cluster.conf that is invalid.
    ConfRefused,
    DecisionIgnored,
    StoppedForeign,
    /// A node joined with an operator request (disabled, frozen, locked) that the cluster does not have.
    IntentUnheard,
}

/// Reason for a state or an event, as data. `text` returns it in English.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub enum Reason {
    /// The service is new.
    New,
    /// `autostart` and the cluster has formed or the service is new.
    Autostart,
    /// Enabled manually, regardless of `autostart`.
    EnabledByHand,
    /// A node became available because of a change in exclusive services.
    NodeFree,
    /// `autostart="0"`.
    NoAutostart,
    /// Disabled by an operator before the restart.
    KeptDisabled,
    Requested {
        verb: String,
        origin: String,
    },
    /// The owner left the cluster cleanly.
    OwnerLeft {
        node: NodeName,
    },
    /// The owner failed and was fenced.
    OwnerFenced {
        node: NodeName,
    },
    /// The owner failed and is confirmed off without a fence agent.
    OwnerDown {
        node: NodeName,
        how: FencedHow,
    },
    CheckFailed {
        node: NodeName,
        resource: ResourceName,
    },
    StartFailed {
        node: NodeName,
        resource: ResourceName,
    },
    StopFailed {
        node: NodeName,
        resource: ResourceName,
    },
    /// The live migration failed.
    MigrationFailed {
        to: NodeName,
    },
    /// Its owner was put in standby.
    Standby {
        node: NodeName,
    },
    /// Standby of the previous node ended.
    HomeAgain {
        node: NodeName,
    },
    /// A node that the failover domain prefers has joined, or reaches more connectivity targets.
    BetterNode {
        node: NodeName,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        targets: Option<MoreTargets>,
    },
    /// The limit `max_restarts` within `restart_expire_time` was reached.
    RestartsUsedUp {
        max: u32,
    },
    RecoveryPolicy {
        policy: crate::conf::model::Recovery,
    },
    ConfChanged {
        version: ConfVersion,
    },
    /// Taken out of cluster.conf.
    Removed,
    NotQuorate,
    FencingPending {
        nodes: Vec<NodeName>,
    },
    /// The failover domain is restricted and none of its nodes is online.
    NoNodeAllowed,
    /// The start failed on every possible node.
    NoNodeLeft {
        tried: Vec<NodeName>,
    },
    /// `exclusive`, or a service that needs the same address, disk or files.
    ExclusiveConflict {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        rival: Option<Rival>,
    },
    /// Stopped for an exclusive service with a higher priority (`central_processing`).
    Evicted {
        by: ServiceName,
    },
    Locked,
    Frozen,
    /// `depend`.
    DependencyMissing {
        service: ServiceName,
    },
    /// A joining node is still running the service.
    ClaimedBy {
        node: NodeName,
    },
    /// The service was already running when rgmanager started.
    TakenOver {
        node: NodeName,
    },
    NodeLost {
        node: NodeName,
    },
    /// The selected node and the deciding criterion.
    Placed {
        node: NodeName,
        because: Box<Reason>,
        placement: Placement,
        /// Its resources that are always ready run there. `placement` then is one that older releases know.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        ready: bool,
        /// Set if connectivity targets decided.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        targets: Option<MoreTargets>,
    },
}

/// Criterion that decided the placement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Placement {
    Requested,
    OnlyNode,
    DomainScore,
    FewestServices,
    LowestId,
    SameNode,
}

impl Reason {
    /// The reason as an English clause that can follow "because".
    pub fn text(&self) -> String {
        self.sentence().text()
    }

    /// The reason as a translatable sentence.
    pub fn sentence(&self) -> Sentence {
        match self {
            Self::New => sentence!("it has not been started yet"),
            Self::Autostart => sentence!("autostart is on"),
            Self::EnabledByHand => sentence!("it was enabled manually"),
            Self::NodeFree => sentence!("a node became available for it"),
            Self::NoAutostart => sentence!("autostart is off"),
            Self::KeptDisabled => sentence!("it was disabled earlier"),
            Self::Requested { verb, origin } => sentence!("{verb} was requested by {origin}", verb, origin),
            Self::OwnerLeft { node } => sentence!("{node} left the cluster", node),
            Self::OwnerFenced { node } => sentence!("{node} failed and was fenced", node),
            Self::OwnerDown { node, how } => match how {
                FencedHow::Agent { .. } => sentence!("{node} failed and was fenced", node),
                FencedHow::Acknowledged { origin } => {
                    sentence!("{node} failed, and {origin} confirmed that it is off", node, origin)
                }
                FencedHow::Rebooted => sentence!("{node} failed and rebooted", node),
                FencedHow::Assumed => sentence!("{node} is assumed to be off (clean_start or skip_undefined)", node),
            },
            Self::CheckFailed { node, resource } => sentence!("{resource} failed its check on {node}", resource, node),
            Self::StartFailed { node, resource } => sentence!("{resource} failed to start on {node}", resource, node),
            Self::StopFailed { node, resource } => {
                sentence!(
                    "{resource} failed to stop on {node}; stop it manually, then disable and enable the service",
                    resource,
                    node
                )
            }
            Self::MigrationFailed { to } => sentence!(
                "migration to {to} failed and the VM's location is unknown; shut the VM down on all nodes, then disable and enable the service",
                to
            ),
            Self::Standby { node } => sentence!("{node} was put in standby", node),
            Self::HomeAgain { node } => sentence!("its previous node {node} is back online", node),
            Self::BetterNode { targets: Some(targets), .. } => targets.sentence(),
            Self::BetterNode { node, targets: None } => sentence!("its failover domain prefers {node}", node),
            Self::RestartsUsedUp { max } => sentence!("it reached the limit of {max} restarts", max),
            Self::RecoveryPolicy { policy } => {
                let policy = policy.name();
                sentence!("its recovery policy is {policy}", policy)
            }
            Self::ConfChanged { version } => sentence!("configuration version {version} changed it", version),
            Self::Removed => sentence!("it was removed from the configuration"),
            Self::NotQuorate => sentence!("the cluster has no quorum"),
            Self::FencingPending { nodes } => sentence!("{nodes} must be fenced first", nodes = join(nodes)),
            Self::NoNodeAllowed => sentence!("no node of its restricted failover domain is online"),
            Self::NoNodeLeft { tried } => sentence!("it failed to start on {nodes}", nodes = join(tried)),
            Self::ExclusiveConflict { rival: Some(rival) } if rival.anywhere => {
                sentence!(
                    "{service} uses the same address or disk ({resource})",
                    service = rival.service,
                    resource = rival.resource
                )
            }
            Self::ExclusiveConflict { rival: Some(rival) } => {
                sentence!(
                    "it cannot share a node with {service}, which uses the same files ({resource})",
                    service = rival.service,
                    resource = rival.resource
                )
            }
            Self::ExclusiveConflict { rival: None } => {
                sentence!("all suitable nodes run other services, and an exclusive service cannot share a node")
            }
            Self::Evicted { by } => {
                sentence!("it was stopped to free a node for {by}, an exclusive service with higher priority", by)
            }
            Self::Locked => sentence!("services are locked (to unlock: clusvcadm -u)"),
            Self::Frozen => sentence!("it is frozen (to unfreeze: clusvcadm -U)"),
            Self::DependencyMissing { service } => sentence!("it depends on {service}, which is not running", service),
            Self::ClaimedBy { node } => sentence!("it is still running on {node} and is being stopped there", node),
            Self::TakenOver { node } => {
                sentence!("it was already running on {node} when rgmanager started there", node)
            }
            Self::NodeLost { node } => sentence!("{node} stopped responding", node),
            // The reason already names the node.
            Self::Placed { because, .. } if matches!(**because, Self::BetterNode { .. } | Self::HomeAgain { .. }) => {
                because.sentence()
            }
            Self::Placed { because, targets: Some(targets), .. } => {
                sentence!("{because}; {why}", because = because.sentence(), why = targets.sentence())
            }
            Self::Placed { node, because, placement, ready, targets: None } => {
                let why = match placement {
                    Placement::Requested => sentence!("was requested"),
                    Placement::OnlyNode => sentence!("is the only suitable node"),
                    Placement::DomainScore => sentence!("is preferred by the failover domain"),
                    Placement::FewestServices if *ready => sentence!("is ready to run it"),
                    Placement::FewestServices => sentence!("runs the fewest services"),
                    Placement::LowestId => sentence!("has the lowest node ID of equally suitable nodes"),
                    Placement::SameNode => sentence!("ran it before"),
                };
                sentence!("{because}; {node} {why}", because = because.sentence(), node, why)
            }
        }
    }
}

fn join(nodes: &[NodeName]) -> String {
    nodes.iter().map(NodeName::as_str).collect::<Vec<_>>().join(", ")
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

    /// The node with this name.
    pub fn node(&self, name: &NodeName) -> Option<&NodeStatus> {
        self.nodes.iter().find(|node| &node.name == name)
    }

    /// The service with this full name.
    pub fn service(&self, name: &ServiceName) -> Option<&ServiceStatus> {
        self.services.iter().find(|service| &service.name == name)
    }
}

fn merge<T: Clone, K: Ord>(old: &[T], changed: &[T], removed: &[K], key: impl Fn(&T) -> K) -> Vec<T> {
    let mut all: std::collections::BTreeMap<K, T> = old.iter().map(|entry| (key(entry), entry.clone())).collect();
    all.extend(changed.iter().map(|entry| (key(entry), entry.clone())));
    for gone in removed {
        all.remove(gone);
    }
    all.into_values().collect()
}
