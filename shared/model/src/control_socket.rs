//! The control socket of rgmanager: one JSON object per line in each direction. Used by the commands and by ricci.
//!
//! A connection can send any number of consecutive requests. `Watch` turns it into a stream. Requests that change
//! something require root (peer credentials).

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::attributes::{AttributeChange, Attributes};
use crate::ids::{ConfDigest, ConfVersion, NodeName, RequestId, ServiceName};
use crate::placement::why::{Assumption, Explanation, Prediction};
use crate::status::{Answer, ClusterStatus, FenceAttempt, Outcome, Request, StreamItem, StreamPosition};
use crate::survival::{Survival, SurvivalQuery};

/// Default path of the control socket.
pub const SOCKET_PATH: &str = "/run/cluster/rgmanager.sk";

/// Timeout for all members to check and save a new configuration. Slow agents and disks delay it.
pub const STORE_LIMIT: Duration = Duration::from_secs(300);

/// Timeout for `SocketRequest::CheckConf`, which runs agents.
pub const CHECK_LIMIT: Duration = Duration::from_secs(60);

/// Timeout for `SocketRequest::VerifyOff`: a query of slow devices, and a failure that corosync has not noticed yet.
pub const VERIFY_LIMIT: Duration = Duration::from_secs(90);

/// How long the reply to `SocketRequest::DeviceQueried` waits for the new result.
pub const REPEATED_QUERY_LIMIT: Duration = Duration::from_secs(30);

/// Longest line either side accepts. A cluster.conf of 1 MiB with every byte escaped fits.
pub const LINE_MAX_BYTES: usize = 8 * 1024 * 1024;

/// A request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "ask", rename_all = "kebab-case")]
pub enum SocketRequest {
    /// → `Reply::Status`.
    Status,
    /// → any number of `Reply::Stream`, first a `Whole` or the changes missed since the position.
    Watch { since: Option<StreamPosition> },
    /// → `Reply::Answer`. Repeating an ID returns the same answer and has no effect.
    Request { request: Request },
    /// → `Reply::Outcome` as soon as the request finishes; the connection may be closed in the meantime.
    Await { id: RequestId },
    /// → `Reply::Conf`.
    Conf,
    /// A new cluster.conf for the whole cluster → `Reply::PutConf`, once the affected agents have validated it on this
    /// member and all members have saved it. The change continues if the connection is closed in the meantime.
    PutConf {
        text: String,
        origin: String,
        /// Treat errors reported by agents as warnings.
        #[serde(default)]
        despite_agents: bool,
    },
    /// The checks that `PutConf` makes on this member, without a change → `Reply::Findings`.
    CheckConf { text: String },
    /// Explain the state of a service → `Reply::Explanation`, or `Reply::Error` if the service does not exist.
    Explain { service: ServiceName },
    /// Explain all services for this node only → `Reply::Explanations`.
    ExplainNode { node: NodeName },
    /// Predict a result without changing anything → `Reply::Prediction`.
    Predict { assumption: Assumption },
    /// Try failures without changing anything → `Reply::Survival`.
    Survival { query: SurvivalQuery },
    /// For a drill: stop one resource of a service that this member owns, without the cluster → `Reply::Answer`.
    FailService { service: ServiceName, origin: String },
    /// Runs the fence methods of a node from this member, as `fence_node` does → `Reply::Fence`, possibly much later.
    FenceNode { node: NodeName, operation: FenceOperation },
    /// A fence device with this agent and these arguments has reported "off". The member queries it again, and checks
    /// whether its node still runs → `Reply::Disproved` or `Reply::Done`.
    VerifyOff { agent: String, arguments: Vec<(String, String)> },
    /// Another program has queried this fence device. If the members have got another result, they query it again →
    /// `Reply::Done` when the status has the new one.
    DeviceQueried { agent: String, arguments: Vec<(String, String)>, has_answered: bool },
    /// Repeat the trials of all running services now → `Reply::Done` when the status has their results.
    Try,
    /// What would keep a service from starting with the files that this node has now → `Reply::Failures`.
    TestFiles { service: ServiceName },
    /// → `Reply::Attributes`.
    Attributes,
    /// → `Reply::Done` when the change has been delivered to all members.
    SetAttribute { change: AttributeChange },
    /// Move services away and leave the cluster (`systemctl stop rgmanager`) → `Reply::Done` afterwards.
    Leave,
    /// All members stop their services and leave → `Reply::Done` at once. `powers_off`: the machines are switched off
    /// next.
    StopCluster { powers_off: bool },
}

/// Operations of `fence_node`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FenceOperation {
    Fence,
    Unfence,
    Status,
    /// Like `Fence`, with the watchdog only.
    Watchdog,
}

/// A response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "reply", rename_all = "kebab-case")]
pub enum Reply {
    Status {
        status: Box<ClusterStatus>,
    },
    Stream {
        stream: StreamItem,
    },
    Answer {
        answer: Answer,
    },
    Outcome {
        outcome: Outcome,
    },
    Conf {
        version: ConfVersion,
        digest: ConfDigest,
        text: String,
    },
    PutConf {
        result: PutConfResult,
    },
    Findings {
        findings: Vec<crate::conf::Finding>,
    },
    Explanation {
        explanation: Box<Explanation>,
    },
    Explanations {
        explanations: Vec<Explanation>,
    },
    Prediction {
        prediction: Box<Prediction>,
    },
    Survival {
        survival: Box<Survival>,
    },
    /// `attempts` is empty when the node has no method (or no unfence section).
    Fence {
        attempts: Vec<FenceAttempt>,
    },
    /// The node runs although its fence devices report it as off.
    Disproved {
        text: String,
    },
    Attributes {
        attributes: Box<Attributes>,
    },
    /// `None`: the test has no result.
    Failures {
        failures: Option<Vec<crate::sentence::Text>>,
    },
    Done,
    /// The request failed: cause and solution.
    Error {
        text: String,
    },
    PermissionDenied,
}

/// Result of a new configuration. `Stored` means that all members have saved it. The status stream reports when it is
/// active.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "result", rename_all = "kebab-case")]
pub enum PutConfResult {
    Accepted {
        version: ConfVersion,
        digest: ConfDigest,
        /// Warnings reported by agents.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        findings: Vec<crate::conf::finding::Finding>,
    },
    Refused {
        findings: Vec<crate::conf::finding::Finding>,
    },
}
