//! The messages between members, sent by ordered multicast, and their encoding.
//!
//! Messages are encoded as JSON after one byte with the version of the format. `decode` refuses invalid messages; the
//! driver logs and ignores them.

use std::collections::{BTreeMap, BTreeSet};

use model::attributes::AttributeChange;
use model::feature::Feature;
use model::ids::{BootId, ConfDigest, ConfVersion, Epoch, NodeId, RequestId, ResourceName, ServiceName, Time};
use model::rhel6_text::ServiceState;
use model::status::{Failure, FenceConfirmationKind, FenceDeviceRun, Reason, Request, ResourceStatus, TargetStatus};
use serde::{Deserialize, Serialize};

use crate::database::{Roster, RosterVersion, SavedRoster};
use crate::state::address_record::AddressReport;
use crate::state::copies::CopyState;
use crate::state::databases::replication::CopyReport;
use crate::state::fencing::watchdogs::WatchdogPromise;
use crate::state::removed_resources::Leftover;
use crate::state::replicated::ReplicatedState;
use crate::types::{
    AfterStop, Branch, ChangeId, Claim, ConfText, GuestPower, Incarnation, Intents, MethodAttempt, MethodFinding,
    ViewTag,
};

/// The version of the format, which does not change with the protocol: JSON after this byte. A member ignores unknown
/// message kinds and unknown fields.
pub const WIRE: u8 = 1;

/// Larger states are sent in pieces. Far below `MESSAGE_MAX_BYTES`, because escaping makes a piece longer.
pub const SNAPSHOT_PIECE_BYTES: usize = 400_000;

/// Larger payloads are refused at decode: corosync delivers at most 1 MiB in one piece.
pub const MESSAGE_MAX_BYTES: usize = 1_000_000;

/// A message on the group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Message {
    /// Sent by all members when a node has joined the group: the sender's identity, whether it has the state, and
    /// which services it runs.
    Hello(Box<Hello>),
    /// Sent by the lowest node when all nodes in the group have no state and are quorate: the state is built from the
    /// hellos with these nonces. `is_alone`: without quorum, see `ReplicatedState::is_alone`.
    Found {
        at: Time,
        view: ViewTag,
        members: BTreeMap<NodeId, u64>,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_alone: bool,
    },
    /// The state for one joining node, as of the delivery of its hello.
    Snapshot { to: NodeId, nonce: u64, view: ViewTag, state: Box<ReplicatedState> },
    /// A piece of a snapshot that is too long for one message: a part of the JSON text.
    SnapshotPiece { to: NodeId, nonce: u64, number: u32, count: u32, text: String },
    /// The sender has the state. `clean`: it runs no services that it does not own.
    Ready { at: Time, incarnation: Incarnation, clean: bool },
    /// The coordinator's decision. All members check it against the law at delivery.
    Decide(Box<DecisionMessage>),
    /// The result of a task.
    Report(Box<Report>),
    /// The result of a fencing attempt.
    FenceReport(Box<FenceReport>),
    /// An operator fences `victim` with `fence_node` on the sender. The cluster waits for the result before it fences
    /// the node itself.
    FencingByHand { incarnation: Incarnation, victim: NodeId },
    /// The result. `boot`: the previous boot ID of the victim.
    FencedByHand { at: Time, incarnation: Incarnation, victim: NodeId, boot: Option<BootId>, tried: Vec<MethodAttempt> },
    /// What the sender has found out about a fence method.
    MethodFinding { at: Time, finding: MethodFinding },
    /// The progress of the owner's resources; for display only.
    Progress { service: ServiceName, epoch: Epoch, resources: Vec<ResourceStatus> },
    /// The owner has stopped these resources, which a newer configuration removed from the service.
    Cleared { service: ServiceName, leftovers: Vec<Leftover> },
    /// The sender no longer finishes connections of this service.
    LingeringEnded { service: ServiceName },
    /// The sender knows that this virtual machine migrates to it. The owner waits for that.
    GuestExpected { service: ServiceName, epoch: Epoch },
    /// The connectivity targets as seen by the sender, and which of them it has reached or lost since its last
    /// report.
    Sees { at: Time, incarnation: Incarnation, targets: Vec<TargetStatus>, changed: Vec<String> },
    /// The state of the sender's copy of a service.
    #[serde(rename = "readiness")]
    Copy {
        at: Time,
        incarnation: Incarnation,
        service: ServiceName,
        #[serde(rename = "readiness")]
        copy: CopyState,
    },
    /// Confirms the sender's membership for its watchdog, or for its countdown. `promise`: the others may rely on its
    /// watchdog.
    Beat { incarnation: Incarnation, number: u64, promise: Option<WatchdogPromise> },
    /// The sender has the promise with which this daemon announced its restart.
    RestartSeen { node: NodeId, incarnation: Incarnation },
    /// The sender has promised a longer lease than cluster.conf gives, and uses it when all members have confirmed that.
    LongLease { incarnation: Incarnation, request: u64 },
    /// The answer: the lease that the sender would wait for.
    LongLeaseSeen { node: NodeId, incarnation: Incarnation, request: u64, lease_ms: u64 },
    /// The token of the previous ring, which had this number, was last at the sender at least `age_ms` ago.
    LastToken { ring_seq: u64, age_ms: u64 },
    /// The sender has queried the hypervisor of a lost guest.
    GuestReport(Box<GuestReport>),
    /// About the replicated database with this name.
    Database { at: Time, incarnation: Incarnation, database: String, news: Box<DatabaseMessage> },
    /// An agent on the sender sets an attribute. `id`: it waits for the delivery.
    Attribute { incarnation: Incarnation, id: Option<ChangeId>, change: AttributeChange },
    /// Between the drivers, in order with the attributes. The engine ignores it.
    Replica(Box<ReplicaMessage>),
    /// What the sender has found out about the addresses of a service without fencing.
    Addresses { incarnation: Incarnation, service: ServiceName, epoch: Epoch, report: AddressReport },
    /// The owner has given up the addresses of a service, because `to` holds them with a better claim.
    Yielded { at: Time, incarnation: Incarnation, service: ServiceName, to: NodeId, generation: u64 },
    /// The service network of the sender works again.
    LinkRestored { at: Time },
    /// The node cannot join, because its release lacks a feature that the cluster uses.
    #[serde(rename = "this node cannot join: cluster.conf uses features of a newer release; upgrade this node")]
    UpgradeRequired { node: NodeId },
    /// The node cannot join, because its release is not supported. Its daemon cannot decode this message, and writes
    /// the name to its log.
    #[serde(rename = "this node cannot join: its release is too old for this cluster; upgrade it to 0.6.0 first")]
    ReleaseUnsupported { node: NodeId },
    /// An operator's request. All members accept or refuse it at delivery.
    Request { at: Time, request: Request },
    /// A new configuration that all members must save.
    ConfOffer { at: Time, conf: ConfText, origin: String },
    /// The sender has saved the configuration, or reports why it could not.
    ConfStored { version: ConfVersion, digest: ConfDigest, failed: Option<String> },
    /// The sender is leaving: move its services away.
    Leaving { incarnation: Incarnation },
    /// All members are leaving: stop their services. `powers_off`: the machines are switched off next.
    StopCluster { at: Time, incarnation: Incarnation, powers_off: bool },
    /// The sender exits. Its next daemon, perhaps of a newer release, takes over its services.
    Restarting { at: Time, incarnation: Incarnation },
    /// The sender runs no services and leaves. Lawful only if the state agrees.
    Goodbye { incarnation: Incarnation },
}

/// What a member reports about a replicated database.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DatabaseMessage {
    /// What it has on its disk. Sent first, whenever it has joined.
    Disk(Option<SavedRoster>),
    /// It has saved the roster, or reports why it could not.
    Saved {
        roster: Roster,
        failed: Option<String>,
    },
    Copy(CopyReport),
}

/// How the copies of a `<replicated>` learn what happens to one of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReplicaMessage {
    /// The nodes `to` call `notify` of the agent with these variables, without their common prefix.
    Notify { id: u64, instance: String, to: BTreeSet<NodeId>, variables: BTreeMap<String, String> },
    /// The sender has done that for the node `by`.
    Notified { id: u64, by: NodeId },
}

/// The next roster of a running primary.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RosterChange {
    /// The roster that it replaces.
    pub after: RosterVersion,
    #[serde(rename = "witnesses")]
    pub guarantors: BTreeSet<NodeId>,
    pub acknowledgers: BTreeSet<NodeId>,
    pub is_synchronous: bool,
    pub doubtful: BTreeSet<NodeId>,
}

impl RosterChange {
    /// Changes nothing.
    pub fn none(roster: &Roster) -> Self {
        let Roster { version, guarantors, acknowledgers, is_synchronous, doubtful, .. } = roster.clone();
        Self { after: version, guarantors, acknowledgers, is_synchronous, doubtful }
    }
}

/// The identity of the sender.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// Different for every hello of one daemon, so that a snapshot answers exactly one of them.
    pub nonce: u64,
    pub at: Time,
    pub view: ViewTag,
    pub incarnation: Incarnation,
    pub boot: BootId,
    pub protocol: u8,
    /// Set if the sender has a state.
    pub state: Option<StateTag>,
    /// The services on the sender, as reported by their agents.
    pub claims: BTreeMap<ServiceName, Claim>,
    /// The instances of those services that have been renamed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub instances: BTreeMap<ServiceName, ServiceName>,
    /// Only if the sender has no state: the cluster.conf on its disk.
    pub conf: Option<ConfText>,
    /// Release 0.6.0 may send the text of `conf` here, and an empty text there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub withheld_conf: Option<String>,
    pub intents: Option<Intents>,
    /// Only with `state`. Absent if one of its members runs an unsupported release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition: Option<Partition>,
    /// Only without `state`: the sender has discarded it, because the other side of a split continues.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rejoin: Option<Rejoin>,
    /// The sender is the voter, according to the cluster.conf with which it has started.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_voter: bool,
}

/// One side of a split, and what it has done about the other nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Partition {
    pub members: BTreeSet<NodeId>,
    /// Nodes that may still run services. This side treats all others as off.
    pub lost: BTreeSet<NodeId>,
    /// The lost nodes that this side has not begun to fence.
    pub spared: BTreeSet<NodeId>,
    pub conf_version: ConfVersion,
    pub conf_digest: ConfDigest,
    pub intents_changed: u64,
    /// The sum of the generations of its services without fencing. It grows with each take-over.
    #[serde(default)]
    pub generations: u64,
}

/// What happened during a split, as found by a node of the side whose history has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Rejoin {
    /// Each side has confirmed the other off, so both may have run the same services.
    pub is_split_brain: bool,
    /// Both sides have changed cluster.conf. Used only while a member lacks `Feature::ConfHistory`.
    pub has_conf_conflict: bool,
    /// Operators have disabled or frozen services on the side of the sender.
    pub has_new_intents: bool,
}

/// The properties of a state that decide which of two histories continues (law 6, architecture.md#the-law).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateTag {
    pub branch: Branch,
    pub history: u64,
    /// The sender was quorate before this membership.
    pub was_quorate: bool,
    /// The last ring in which it was quorate with this state; 0 if it never was.
    pub quorate_ring: u64,
    /// Lawful decisions applied so far.
    pub decided: u64,
    /// The lowest node that shares the sender's state.
    pub lowest: NodeId,
}

/// A decision with its reason and the view in which it was made.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DecisionMessage {
    pub view: ViewTag,
    pub branch: Branch,
    pub at: Time,
    /// Members that were clean when the decision was made: later ones were not considered.
    pub joins: u64,
    pub decision: Decision,
    pub reason: Reason,
}

/// The decisions of a coordinator. `epoch` is the epoch of the service when the decision was made; if it differs at
/// delivery, the decision is outdated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Decision {
    /// `on` starts the service.
    Start { service: ServiceName, epoch: Epoch, on: NodeId },
    /// The owner stops it; afterwards its state is `after`.
    Stop { service: ServiceName, epoch: Epoch, after: AfterStop },
    /// The owner migrates the running service to `to`.
    Migrate { service: ServiceName, epoch: Epoch, to: NodeId },
    /// `on` starts the overlapping resources, because the service will move there. `None`: the service stays.
    Prepare { service: ServiceName, epoch: Epoch, on: Option<NodeId> },
    /// The guarantors or the acknowledgers of the service's database change.
    Roster { service: ServiceName, epoch: Epoch, change: Box<RosterChange> },
    /// An operator's request for the service can no longer be carried out.
    Decline { service: ServiceName, epoch: Epoch },
    /// The service has run long enough after an early failure, which no longer counts.
    Stable { service: ServiceName, epoch: Epoch },
    /// The service has no owner and gets none: its state becomes `stopped` or `disabled`, or `started` if it consists
    /// of copies.
    Settle { service: ServiceName, epoch: Epoch, state: ServiceState },
    /// The lost owner of a service without fencing is no longer its owner, because `on` has probed its addresses and
    /// could start it.
    TakeOver { service: ServiceName, epoch: Epoch, on: NodeId },
    /// `by` fences `victim` with the method of this index. This marks the node for fencing if it was not yet.
    Fence { victim: NodeId, by: NodeId, method: u32, attempt: u32 },
    /// The node must be fenced, but cluster.conf contains no fence method for it.
    Unfenceable { victim: NodeId },
    /// The node has been unable to renew its lease for this long, so its watchdog has reset it.
    Reset { victim: NodeId, waited_ms: u64 },
    /// The node is assumed to be off (`clean_start`, `skip_undefined`).
    Assume { node: NodeId, how: FenceConfirmationKind },
    /// The node has been missing since the cluster was formed, and has confirmed that it left cleanly.
    LeftCleanly { node: NodeId },
    /// The new configuration is active from now on.
    Switch { version: ConfVersion, digest: ConfDigest },
}

/// The result of an owner's task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    pub at: Time,
    pub incarnation: Incarnation,
    pub service: ServiceName,
    pub epoch: Epoch,
    pub outcome: ReportOutcome,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReportOutcome {
    Started,
    StartFailed {
        failure: Failure,
    },
    Stopped,
    StopFailed {
        failure: Failure,
    },
    /// A resource that should run does not.
    CheckFailed {
        failure: Failure,
    },
    /// Stopped because quorum was lost.
    StoppedInquorate,
    /// The virtual machine has left this node for the other node of its migration.
    Migrated,
    /// The migration failed, on the source or on the target.
    MigrationFailed {
        failure: Failure,
    },
    /// A failed check that `__max_failures` tolerates.
    Tolerated {
        failure: Failure,
        count: u32,
        max: u32,
    },
    /// An independent subtree, identified by its root resource, has failed; the service keeps running.
    PartFailed {
        part: ResourceName,
        failure: Failure,
        remedy: PartRemedy,
    },
    /// An independent subtree keeps failing right after its restart, and stays stopped for this long.
    PartPaused {
        part: ResourceName,
        failure: Failure,
        pause_ms: u64,
    },
    /// An independent subtree was restarted in place.
    PartRestarted {
        part: ResourceName,
    },
    /// From now on, exactly these non-critical parts are stopped.
    PartsStopped {
        parts: BTreeSet<ResourceName>,
    },
    /// The stopped parts were started for this request; these are still stopped.
    Convalesced {
        request: RequestId,
        stopped: BTreeSet<ResourceName>,
    },
}

/// The recovery action for a failed part.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PartRemedy {
    /// It is stopped and started again.
    Restart,
    /// It is stopped and stays stopped.
    Stop,
    /// Its restart failed; its next check decides.
    Check,
}

/// The result of a fencing attempt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FenceReport {
    pub at: Time,
    pub victim: NodeId,
    /// The boot that was lost when the attempt began. Every loss counts its attempts from 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub boot: Option<BootId>,
    pub attempt: u32,
    pub succeeded: bool,
    pub devices: Vec<FenceDeviceRun>,
    /// The victim was no longer in the corosync membership when the agent finished.
    pub witnessed_gone: bool,
}

/// The answer of a hypervisor during a fencing attempt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GuestReport {
    pub at: Time,
    pub victim: NodeId,
    /// The boot that was lost.
    pub boot: Option<BootId>,
    pub attempt: u32,
    pub power: GuestPower,
}

/// Why a message cannot be decoded.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    #[error("message of {0} bytes is larger than {MESSAGE_MAX_BYTES}")]
    TooLarge(usize),
    #[error("message is empty")]
    Empty,
    #[error("message has format {0}; this release supports {WIRE}")]
    Protocol(u8),
    #[error("cannot decode it")]
    Unreadable(#[source] serde_json::Error),
}

impl Decision {
    /// The service that it is about.
    pub(crate) fn service(&self) -> Option<&ServiceName> {
        match self {
            Self::Start { service, .. }
            | Self::Stop { service, .. }
            | Self::Migrate { service, .. }
            | Self::Prepare { service, .. }
            | Self::Roster { service, .. }
            | Self::Decline { service, .. }
            | Self::Stable { service, .. }
            | Self::Settle { service, .. }
            | Self::TakeOver { service, .. } => Some(service),
            Self::Fence { .. }
            | Self::Unfenceable { .. }
            | Self::Reset { .. }
            | Self::Assume { .. }
            | Self::LeftCleanly { .. }
            | Self::Switch { .. } => None,
        }
    }
}

impl Message {
    /// The encoded message.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![WIRE];
        // All fields are plain values with string keys, which serde_json can always encode.
        if let Err(error) = serde_json::to_writer(&mut bytes, self) {
            unreachable!("a message is always serialisable: {error}");
        }
        bytes
    }

    /// The feature that a member needs to decode this message.
    pub fn feature(&self) -> Option<Feature> {
        match self {
            Self::ReleaseUnsupported { .. } => Some(Feature::UnsupportedNodes),
            Self::LingeringEnded { .. } => Some(Feature::Lingering),
            _ => None,
        }
    }

    /// Decodes a message.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        if bytes.len() > MESSAGE_MAX_BYTES {
            return Err(DecodeError::TooLarge(bytes.len()));
        }
        match bytes.split_first() {
            None => Err(DecodeError::Empty),
            Some((&WIRE, body)) => serde_json::from_slice(body).map_err(DecodeError::Unreadable),
            Some((&other, _)) => Err(DecodeError::Protocol(other)),
        }
    }
}
