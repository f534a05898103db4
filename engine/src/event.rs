//! The interface of the engine: all events that it accepts, and all actions that it returns.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use model::attributes::AttributeChange;
use model::conf::cluster::watchdog::CorosyncTimes;
use model::conf::finding::Finding;
use model::conf::types::{FenceInstance, FenceMethod, Resource, Service};
use model::control_socket::PutConfResult;
use model::ids::{BootId, ConfDigest, ConfVersion, NodeId, NodeName, RequestId, ResourceName, ServiceName, Time};
use model::sentence::Sentence;
use model::status::{Answer, Fact, FenceDeviceRun, Outcome, Request, TargetStatus};
use serde::{Deserialize, Serialize};

use crate::addresses::{AddressJob, HolderClaim, ProbeId, ProbeResult};
use crate::database::{Job, JobId, Observation, SavedRoster};
use crate::message::Message;
use crate::types::{
    ChangeId, ConfText, GuestPower, Incarnation, Intents, MethodAttempt, MethodFinding, WatchdogDevice,
};

/// An event. Any event may occur at any time; none of them is an error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// The daemon has started. Sent once, before all events but `RosterLoaded` and `ServerFound`. `conf` is the
    /// cluster.conf on disk, `intents` the file beside it, `started` what `Action::KeepStarted` has saved since this
    /// node booted.
    Booted {
        node: NodeId,
        incarnation: Incarnation,
        boot: BootId,
        conf: ConfText,
        intents: Option<Box<Intents>>,
        started: BTreeMap<ServiceName, Vec<Service>>,
    },
    /// CPG reported a membership of the group `rgmanager`. One event per confchg callback, in order.
    MembershipChanged { members: Vec<GroupMember>, left: Vec<(GroupMember, LeftReason)>, joined: Vec<GroupMember> },
    /// CPG reported the totem ring of the group, in order (after the confchg that belongs to it).
    RingChanged { ring_seq: u64, members: Vec<NodeId> },
    /// The quorum service reported a result. It uses another channel, so the engine matches it to the ring by
    /// `ring_seq`.
    QuorumChanged {
        ring_seq: u64,
        quorate: bool,
        votes: Option<u32>,
        votes_expected: Option<u32>,
        members: Vec<NodeId>,
    },
    /// A message to the group was delivered, including this node's own. The driver logs and ignores messages that
    /// cannot be decoded.
    Delivered { from: NodeId, message: Box<Message> },
    /// An agent that the engine started has finished. `code` is `None` if it was killed (timeout, abort) or could not
    /// be started.
    RunFinished { id: RunId, code: Option<i32>, output: String },
    /// A fence method that the engine started has finished.
    FenceFinished { id: FenceId, succeeded: bool, devices: Vec<FenceDeviceRun> },
    /// The fence devices of a silent member report that it is off. It is fenced all the same, but cannot fence back.
    FoundOff { node: NodeId },
    /// A member is about to make corosync drop this node without the usual timeouts. Another node that is dropped
    /// with it may only have paused.
    FailureAnnounced { node: NodeId },
    /// The driver has armed a watchdog that is fit for fencing, or has none. `inherited`: an earlier daemon has promised
    /// to stop feeding it at this time. Sent directly after `Booted` if there is either, and after each change.
    WatchdogChanged { device: Option<WatchdogDevice>, inherited: Option<Time> },
    /// The timeouts that corosync on this node runs with. An administrator may have edited corosync.conf.
    CorosyncTimesSeen { times: CorosyncTimes },
    /// corosync on this node has given up its ring, and has received no token of it after this time.
    TokenLost { last_token: Time },
    /// The answer to `Action::QueryGuest`.
    GuestQueried { victim: NodeId, power: GuestPower },
    /// The answer to `Action::QueryLeave`. `has_left` is also false if the node did not answer.
    LeaveQueried { node: NodeId, query: u64, has_left: bool },
    /// The host of each guest, as far as the hypervisors report it. Used only to find weak points.
    GuestHostsSeen { hosts: BTreeMap<NodeId, String> },
    /// An operator runs `fence_node` on this node. Followed by `FencedByHand`.
    FencingByHand { victim: NodeId },
    /// The fence methods that were tried, in order. The last one determines the result.
    FencedByHand { victim: NodeId, tried: Vec<MethodAttempt> },
    /// The driver has found that a fence method does not act on its node, or may not.
    MethodFinding { finding: MethodFinding },
    /// An operator sent a request to this node. Answered by `Action::Answer`, later `Action::Finish`.
    RequestReceived { request: Request },
    /// A client sent a new cluster.conf for the whole cluster to this node. Answered by `Action::AnswerConf`.
    ConfOffered { offer: OfferId, text: String, origin: String },
    /// The driver has saved a new configuration (fsync), or failed to.
    ConfStored { version: ConfVersion, digest: ConfDigest, stored: Result<(), String> },
    /// The kernel reported a change to a running resource: its check is due now. `evidence`: the resource has certainly
    /// failed (for example, its address was removed); this counts as a failed check with this text.
    Noticed { service: ServiceName, resource: ResourceName, evidence: Option<String> },
    /// A client check of a service on this node has failed for long enough. It counts as a failed resource with the
    /// name `check`.
    ClientCheckFailed { service: ServiceName, check: ResourceName, cause: String },
    /// The answer to `Action::FinishConnections`.
    ConnectionsFinished { instance: ServiceName },
    /// This node's service network is up, or its link is down. Assumed up until the first such event.
    ServiceLinkChanged { works: bool },
    /// This node reached or lost a connectivity target, or has new response times. `silent`: no target responded to
    /// the last check, although none may count as lost yet.
    TargetsSeen { targets: Vec<TargetStatus>, silent: bool },
    /// The answer to `AddressTask::Probe`.
    AddressesProbed { service: ServiceName, id: ProbeId, result: Box<ProbeResult> },
    /// Another node of this cluster has sent a claim with a valid signature.
    ClaimHeard { claim: HolderClaim },
    /// What `Action::SaveRoster` has saved on this node. One event per database, before `Booted`.
    RosterLoaded { database: String, saved: SavedRoster },
    /// An earlier daemon has left the server of this database running on this node. Before `Booted`.
    ServerFound { database: String },
    /// The driver has carried out the oldest unanswered `Action::SaveRoster` of the database, or failed to.
    RosterSaved { database: String, result: Result<(), String> },
    /// The state of the copy on this node under a job: at least once for every job, then after every change.
    DatabaseObserved { database: String, job: JobId, observation: Observation },
    /// An agent on this node sets an attribute. Answered by `Action::AttributeSet`, unless the membership changes first.
    SetAttribute { id: ChangeId, change: AttributeChange },
    /// Stop requested: the services move away, then the node sends its goodbye. Ends with `Action::Exit`.
    LeaveRequested,
    /// All members are to leave together, so that no service moves. Followed by `LeaveRequested`. `powers_off`: the
    /// machines are switched off next.
    ClusterStopRequested { powers_off: bool },
    /// Restart requested: the daemon waits for its running agents, leaves the services running and ends with
    /// `Action::Exit`. The next daemon detects what runs and continues.
    RestartRequested,
    /// The `next_timeout` deadline has passed.
    TimePassed,
    /// The connection to corosync was lost, so the node has no information about the cluster. It stops all services,
    /// then returns `Action::Exit`.
    CorosyncLost,
}

/// One process in the CPG group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct GroupMember {
    pub node: NodeId,
    pub pid: u32,
}

/// Why a process is no longer in the group, as reported by CPG.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LeftReason {
    /// The process left the group.
    Leave,
    /// corosync lost the node.
    NodeDown,
    /// The process died; corosync still has the node.
    ProcessDown,
}

/// Identifies an agent run on this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RunId(pub u64);

/// Identifies a fencing attempt that this node makes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct FenceId {
    pub victim: NodeId,
    pub attempt: u32,
}

/// Identifies a local `ConfOffered`; created by the driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct OfferId(pub u64);

/// The operation of an agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Operation {
    Start,
    Stop,
    Monitor,
    /// Migrate the virtual machine to `Run::peer`.
    MigrateTo,
    /// Check whether the virtual machine from `Run::peer` runs here now, and take it over.
    MigrateFrom,
}

impl Operation {
    /// The name of the operation for the agent and the log.
    pub fn name(self) -> &'static str {
        match self {
            Self::Start => "start",
            Self::Stop => "stop",
            Self::Monitor => "monitor",
            Self::MigrateTo => "migrate_to",
            Self::MigrateFrom => "migrate_from",
        }
    }
}

/// One run of an agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Run {
    pub service: ServiceName,
    /// The name of the service for the agent and its cgroup; a rename does not change it.
    pub instance: ServiceName,
    pub resource: Resource,
    pub operation: Operation,
    /// `OCF_CHECK_LEVEL`; 0 unless a deeper check is due.
    pub depth: u32,
    /// The other node of a migration.
    pub peer: Option<NodeName>,
    /// For a stop: another service on this node uses the same resource (a shared file system, an export). The agent
    /// is not run, and the stop succeeds; the last user stops the resource.
    pub still_used_by: Option<ServiceName>,
    /// For a start: the service has never run, so its addresses may be in use elsewhere.
    pub is_first: bool,
    /// For a stop: the service moves, and its overlapping resources or a copy of its database run on the next node.
    /// New connections wait for that node.
    pub hands_over: bool,
    /// For the stop of an address: its open connections may continue for this long, until `Action::EndLingering`.
    pub lingering_ms: Option<u64>,
}

/// An action for the driver of this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Join the CPG group; this node has detected which services it runs.
    JoinGroup,
    /// Leave the CPG group; the goodbye has been delivered.
    LeaveGroup,
    /// Multicast to the group, in the order of the actions.
    Multicast(Box<Message>),
    /// Run an agent; answered by `RunFinished`. The timeout is that of the resource's operation.
    RunAgent { id: RunId, run: Box<Run> },
    /// Kill the process group of a run; `RunFinished` is still delivered.
    AbortRun { id: RunId },
    /// The next owner serves the addresses: take no new connections, and ask the `servers` to finish the open ones.
    /// Answered by `ConnectionsFinished` when none is left, or after `limit_ms`.
    FinishConnections { servers: Arc<Service>, addresses: Vec<IpAddr>, limit_ms: u64 },
    /// Close the connections that are left, and forget the addresses. Not answered.
    EndLingering { instance: ServiceName, addresses: Vec<IpAddr> },
    /// Run all devices of a fence method in order; answered by `FenceFinished`.
    RunFence { id: FenceId, victim: NodeName, method: FenceMethod },
    /// Query the power of a lost guest from its hypervisors; answered by `GuestQueried`.
    QueryGuest { victim: NodeId, devices: Vec<FenceInstance> },
    /// Query the node itself: has its last daemon left cleanly, in its present boot, and has none started since?
    /// Answered by `LeaveQueried`.
    QueryLeave { node: NodeId, query: u64 },
    /// Probe, claim, announce or remove the addresses of a service without fencing.
    Addresses(Box<AddressJob>),
    /// Feed the watchdog no longer than this, also in later daemons, and never disarm it: the other members rely on the
    /// reset. `None`: they no longer do.
    FeedWatchdog { until: Option<Time> },
    /// Reboot this node immediately, without stopping services: the other nodes rely on them not running here.
    Reboot { services: Vec<ServiceName>, reason: RebootReason },
    /// Save a new configuration beside the current one (fsync); answered by `ConfStored`.
    StoreConf { conf: ConfText },
    /// Activate a saved configuration: make it cluster.conf and create corosync.conf from it. `reload_corosync`:
    /// reload corosync (set on exactly one member).
    SwitchConf { conf: ConfText, reload_corosync: bool },
    /// Reload corosync on all members: the member that should have done it may have failed.
    ReloadCorosync,
    /// Record which resource trees of a service may run on this node until it reboots; none: nothing runs. Returned
    /// before the start, so that the next daemon also finds resources that are no longer in cluster.conf. More than
    /// one while a tree is being replaced by another.
    KeepStarted { service: ServiceName, trees: Vec<Arc<Service>> },
    /// Save the administrators' intents atomically. Nothing waits for it.
    SaveIntents(Intents),
    /// Save the roster of a database atomically (fsync); answered by `RosterSaved`.
    SaveRoster { database: String, saved: SavedRoster },
    /// Bring the copy on this node into a state; answered by `DatabaseObserved`. It replaces the previous job.
    RunDatabase { id: JobId, job: Box<Job> },
    /// The database is no longer in cluster.conf. End its job, delete its roster, and leave a plain server with its data:
    /// running and writable if this node had the last primary, otherwise stopped. Not answered.
    ReleaseDatabase { database: String, was_primary: bool },
    /// The response to `SetAttribute`.
    AttributeSet { id: ChangeId, result: Result<(), Sentence> },
    /// The immediate response to `RequestReceived`.
    Answer { id: RequestId, answer: Answer },
    /// An accepted request has finished. Returned on every member; members without a waiting client ignore it.
    Finish { id: RequestId, outcome: Outcome },
    /// The response to `ConfOffered`.
    AnswerConf { offer: OfferId, result: PutConfResult },
    /// An event for the log and the timeline.
    Publish(Fact),
    /// `Engine::status` has changed. At most once per `handle`, as the last action.
    StatusChanged,
    /// The daemon can exit.
    Exit { reason: ExitReason },
}

/// Why a node reboots itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RebootReason {
    /// It lost quorum and could not stop its services within `quorum_loss_reboot` of cluster.conf.
    QuorumLost,
    /// A resource did not stop and has `self_fence`, or its service has `hardrecovery`.
    StopFailed { resource: ResourceName },
}

/// Why the daemon exits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExitReason {
    /// `LeaveRequested` is complete.
    Left,
    /// `RestartRequested` is complete: start the next daemon, which takes over the running services.
    Restart,
    /// corosync stopped, and all services on this node are stopped (or listed here if they failed to stop).
    CorosyncLost { failed_to_stop: Vec<ServiceName> },
    /// The cluster.conf on disk is invalid.
    ConfUnusable { findings: Vec<Finding> },
}
