//! A problem of a cluster: what is affected, the cause, since when, what happens next, and what to do.

use model::ids::{NodeName, ServiceName, Time};
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::FileSource;
use schemars::JsonSchema;
use serde::Serialize;

/// One problem, with everything that it causes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "ClusterProblem")]
pub struct Problem {
    /// Identifies the problem for as long as it lasts.
    pub key: String,
    pub kind: ProblemKind,
    pub severity: Severity,
    /// What is wrong. It is the title, unless there is a `consequence`.
    pub summary: Text,
    /// What follows from the fault, if the summary does not say that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consequence: Option<Text>,
    pub nodes: Vec<NodeName>,
    /// The affected services.
    pub services: Vec<ServiceName>,
    /// Details, such as the message of an agent.
    pub cause: Option<Text>,
    /// Set if an agent has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent: Option<AgentFailure>,
    pub since: Option<Time>,
    /// What happens without an operator.
    pub next: Option<Text>,
    /// What to do. Absent if no action is needed.
    pub advice: Option<Text>,
    pub remedies: Vec<Remedy>,
    pub accepted: Option<Acceptance>,
    /// A running maintenance, fencing test or drill has caused it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub planned: bool,
    /// A standby only differs from the owner.
    #[serde(skip)]
    pub is_difference: bool,
    /// It leaves time, or may do no harm.
    #[serde(skip)]
    pub is_minor: bool,
}

/// The failure of a fence agent or a resource agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct AgentFailure {
    /// The cause of the problem without the words of the agent.
    pub meaning: Text,
    /// The last lines that the agent printed.
    pub output: String,
}

/// The kinds of problems. Among problems of equal severity, earlier kinds are listed first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[schemars(rename = "ClusterProblemKind")]
#[serde(rename_all = "kebab-case")]
pub enum ProblemKind {
    /// No member reports the status.
    Unknown,
    Stopped,
    NoQuorum,
    /// A node has failed and is not fenced yet.
    NodeFailed,
    ServiceDown,
    /// An enabled service has not failed, but has been unavailable for too long.
    NotServed,
    /// A service runs, but fails a client check.
    ClientCheck,
    /// The writes to a replicated database or folder are on one node only, or wait for a standby.
    Replication,
    /// A service runs without some of its resources, or another node is not ready to take it over.
    ServiceDegraded,
    NodeAbsent,
    Connectivity,
    QuorumDevice,
    Locked,
    /// The program of a task has gone, and has left a node in standby or a service disabled.
    Task,
    /// A backup or a test restore has failed, a backup is overdue, or the log is not archived.
    Backup,
    /// rgmanager on a node has found something that needs repair.
    Alarm,
    /// The job of a timer has failed, a served certificate expires soon, old backups cannot be deleted, or a node cannot
    /// run a client check.
    Upkeep,
    /// ricci on a member does not respond, or is not paired with luci.
    Ricci,
    /// A finding of the scheduled checks.
    Check,
    NoFenceMethod,
    /// The last use or test of a fence method failed.
    FenceMethodFailed,
    /// A check of a start has failed, or a fence device does not answer.
    Failover,
    FencingUntested,
    /// The engine predicts that a service stays down if its node fails, or nodes differ.
    WeakPoint,
    /// Nothing shows that a service would survive the loss of its node.
    NoEvidence,
    /// A notification channel fails.
    Channel,
}

impl ProblemKind {
    /// Every kind.
    pub const ALL: [Self; 26] = [
        Self::Unknown,
        Self::Stopped,
        Self::NoQuorum,
        Self::NodeFailed,
        Self::ServiceDown,
        Self::NotServed,
        Self::ClientCheck,
        Self::Replication,
        Self::ServiceDegraded,
        Self::NodeAbsent,
        Self::Connectivity,
        Self::QuorumDevice,
        Self::Locked,
        Self::Task,
        Self::Backup,
        Self::Alarm,
        Self::Upkeep,
        Self::Ricci,
        Self::Check,
        Self::NoFenceMethod,
        Self::FenceMethodFailed,
        Self::Failover,
        Self::FencingUntested,
        Self::WeakPoint,
        Self::NoEvidence,
        Self::Channel,
    ];

    /// Value in the API and in metrics.
    pub fn key(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Stopped => "stopped",
            Self::NoQuorum => "no-quorum",
            Self::NodeFailed => "node-failed",
            Self::ServiceDown => "service-down",
            Self::NotServed => "not-served",
            Self::ClientCheck => "client-check",
            Self::Replication => "replication",
            Self::ServiceDegraded => "service-degraded",
            Self::NodeAbsent => "node-absent",
            Self::Connectivity => "connectivity",
            Self::QuorumDevice => "quorum-device",
            Self::Locked => "locked",
            Self::Task => "task",
            Self::Backup => "backup",
            Self::Alarm => "alarm",
            Self::Upkeep => "upkeep",
            Self::Ricci => "ricci",
            Self::Check => "check",
            Self::NoFenceMethod => "no-fence-method",
            Self::FenceMethodFailed => "fence-method-failed",
            Self::FencingUntested => "fencing-untested",
            Self::Failover => "failover",
            Self::WeakPoint => "weak-point",
            Self::NoEvidence => "no-evidence",
            Self::Channel => "channel",
        }
    }

    /// A risk can be accepted; a present failure cannot.
    pub fn can_be_accepted(self) -> bool {
        matches!(self, Self::Check | Self::NoFenceMethod | Self::FenceMethodFailed | Self::FencingUntested)
            || matches!(self, Self::Failover | Self::Upkeep)
            || self.is_forecast()
    }

    /// Nothing has failed. Such a problem notifies nobody, and a drill may test it.
    pub fn is_forecast(self) -> bool {
        matches!(self, Self::WeakPoint | Self::NoEvidence)
    }
}

/// Severity of a problem, lowest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[schemars(rename = "ClusterProblemSeverity")]
#[serde(rename_all = "kebab-case")]
pub enum Severity {
    /// Services run, but a reserve or a safeguard is missing.
    Warning,
    /// A service is down or may be down, or recovery is blocked.
    Error,
}

/// An administrator's decision to live with a problem for a time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Acceptance {
    pub by: String,
    pub reason: String,
    pub until: Time,
}

/// An action that can solve a problem. The console shows it as a button.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(tag = "action", rename_all = "kebab-case")]
pub enum Remedy {
    EditFenceDevice { device: String },
    AddFenceMethod { node: NodeName },
    TestFencing { node: NodeName },
    ConfirmOff { node: NodeName },
    Join { node: NodeName },
    Pair { node: NodeName },
    Disable { service: ServiceName },
    Start { service: ServiceName },
    AcceptLoss { service: ServiceName },
    StartEmpty { service: ServiceName },
    RebuildCopy { service: ServiceName, node: NodeName },
    DiscardData { service: ServiceName, node: NodeName },
    MoveTo { service: ServiceName, node: NodeName },
    UseFiles { service: ServiceName, source: FileSource },
    EndStandby { node: NodeName },
    Unfreeze { service: ServiceName },
    Unlock,
    BackUp { service: ServiceName },
    TestRestore { service: ServiceName },
    Restore { service: ServiceName },
    EditBackups { service: ServiceName },
    EditDatabase { service: ServiceName },
    RestartDatabase { service: ServiceName },
    UpdateApplication { service: ServiceName },
    GrowFolder { service: ServiceName, folder: String },

    ShowStorage,
    CheckAgain,
    ShowChecks,
    ShowNotifications,
}

impl Remedy {
    /// The text of its button.
    pub fn label(&self) -> Sentence {
        match self {
            Self::EditFenceDevice { device } => sentence!("Edit {device}", device),
            Self::AddFenceMethod { node } => sentence!("Add fence method for {node}", node),
            Self::TestFencing { node } => sentence!("Test fencing of {node}", node),
            Self::ConfirmOff { node } => sentence!("Confirm {name} is off…", name = node),
            Self::Join { node } => sentence!("Join {name}", name = node),
            Self::Pair { node } => sentence!("Pair {node}…", node),
            Self::Disable { service } => sentence!("Disable {name}", name = service.bare()),
            Self::Start { .. } => sentence!("Retry now"),
            Self::AcceptLoss { .. } => sentence!("Accept a loss…"),
            Self::StartEmpty { .. } => sentence!("Start empty…"),
            Self::RebuildCopy { node, .. } => sentence!("Rebuild the replica on {node}…", node),
            Self::DiscardData { node, .. } => sentence!("Discard the data on {node}…", node),
            Self::MoveTo { node, .. } => sentence!("Try again on {node}…", node),
            Self::UseFiles { source, .. } if !source.version.is_empty() => sentence!("Get the newer files…"),
            Self::UseFiles { source, .. } => sentence!("Use the files of {node}…", node = source.from),
            Self::EndStandby { node } => sentence!("End standby of {node}…", node),
            Self::Unfreeze { service } => sentence!("Unfreeze {name}", name = service.bare()),
            Self::Unlock => sentence!("Unlock services…"),
            Self::BackUp { .. } => sentence!("Back up now"),
            Self::TestRestore { .. } => sentence!("Test restore…"),
            Self::Restore { .. } => sentence!("Restore…"),
            Self::EditBackups { .. } => sentence!("Backup settings"),
            Self::EditDatabase { .. } => sentence!("Database settings"),
            Self::RestartDatabase { .. } => sentence!("Rolling restart…"),
            Self::UpdateApplication { service } => sentence!("Update {name}…", name = service.bare()),
            Self::GrowFolder { folder, .. } => sentence!("Grow {folder}…", folder),

            Self::ShowStorage => sentence!("Show storage"),
            Self::CheckAgain => sentence!("Check again"),
            Self::ShowChecks => sentence!("Show checks"),
            Self::ShowNotifications => sentence!("Show notifications"),
        }
    }
}

impl Problem {
    /// A warning. `subject` distinguishes it from other problems of its kind.
    pub(super) fn new(kind: ProblemKind, subject: &str, summary: impl Into<Text>) -> Self {
        Self {
            key: if subject.is_empty() { kind.key().to_owned() } else { format!("{}/{subject}", kind.key()) },
            kind,
            severity: Severity::Warning,
            summary: summary.into(),
            consequence: None,
            nodes: Vec::new(),
            services: Vec::new(),
            cause: None,
            agent: None,
            since: None,
            next: None,
            advice: None,
            remedies: Vec::new(),
            accepted: None,
            planned: false,
            is_difference: false,
            is_minor: false,
        }
    }

    /// A warning about one node.
    pub(super) fn of_node(kind: ProblemKind, node: &NodeName, summary: impl Into<Text>) -> Self {
        Self { nodes: vec![node.clone()], ..Self::new(kind, node.as_str(), summary) }
    }

    pub(super) fn error(self) -> Self {
        Self { severity: Severity::Error, ..self }
    }

    pub(super) fn cause(self, cause: impl Into<Text>) -> Self {
        Self { cause: Some(cause.into()).filter(|cause| !cause.is_empty()), ..self }
    }

    pub(super) fn agent(self, agent: impl Into<Option<AgentFailure>>) -> Self {
        Self { agent: agent.into(), ..self }
    }

    pub(super) fn consequence(self, consequence: impl Into<Option<Sentence>>) -> Self {
        Self { consequence: consequence.into().map(Text::from), ..self }
    }

    /// The heading, wherever the problem is shown.
    pub fn title(&self) -> &Text {
        self.consequence.as_ref().unwrap_or(&self.summary)
    }

    /// The line below the title. `detail`: the cause, with or without the output of an agent.
    pub fn reason(&self, detail: Option<&Text>) -> Option<Text> {
        match (&self.consequence, detail) {
            (None, _) => detail.cloned(),
            (Some(_), None) => Some(self.summary.clone()),
            (Some(_), Some(cause)) => Some(sentence!("{failure}: {cause}", failure = self.summary, cause).into()),
        }
    }

    /// The gravest problem has the lowest rank. What leaves time comes after a failover that would not work.
    pub(super) fn rank(&self) -> impl Ord + use<> {
        let is_minor = self.is_minor || self.kind == ProblemKind::Upkeep;
        let kind = if is_minor { self.kind.max(ProblemKind::Failover) } else { self.kind };
        (std::cmp::Reverse(self.severity), !super::own_link::comes_first(self), kind, self.is_difference, is_minor)
    }

    /// The cause without the output of an agent.
    pub fn plain_cause(&self) -> Option<&Text> {
        self.agent.as_ref().map(|agent| &agent.meaning).or(self.cause.as_ref())
    }

    pub(super) fn since(self, since: impl Into<Option<Time>>) -> Self {
        Self { since: since.into(), ..self }
    }

    pub(super) fn next(self, next: Sentence) -> Self {
        Self { next: Some(next.into()), ..self }
    }

    pub(super) fn advice(self, advice: impl Into<Text>) -> Self {
        Self { advice: Some(advice.into()), ..self }
    }

    pub(super) fn remedies(mut self, remedies: impl IntoIterator<Item = Remedy>) -> Self {
        self.remedies.extend(remedies);
        self
    }
}

/// Names, separated by commas.
pub(super) fn list(nodes: &[NodeName]) -> String {
    nodes.iter().map(NodeName::as_str).collect::<Vec<_>>().join(", ")
}
