//! What a drill has predicted, and what it has observed.

use std::collections::BTreeMap;

use model::ids::{NodeName, ServiceName};
use model::sentence::Text;
use model::status::{Command, ServiceStatus};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What fails in a drill.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum DrillTarget {
    /// The cluster fences the node while it runs its services.
    Node(NodeName),
    /// The owner stops one resource of the service without the cluster.
    Service(ServiceName),
}

impl DrillTarget {
    /// The name of the node or service, as people write it.
    pub fn name(&self) -> &str {
        match self {
            Self::Node(node) => node.as_str(),
            Self::Service(service) => service.bare(),
        }
    }
}

named! {
    pub enum DrillResult {
        Running = "running",
        /// Every service did what was predicted, clients were served again, and the placement is restored.
        AsPredicted = "as-predicted",
        Different = "different",
        Aborted = "aborted",
        /// A step could not be completed.
        Failed = "failed",
    }
}

/// What a drill saves while it runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrillRecord {
    /// Saved just before the failure is caused.
    pub caused_at: Option<i64>,
    pub result: DrillResult,
    pub report: DrillReport,
}

/// The prediction and, as the drill continues, the observations.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DrillReport {
    pub target: DrillTarget,
    /// The owner of every running service before the drill.
    pub placement: BTreeMap<ServiceName, NodeName>,
    /// The services that the failure was predicted or observed to affect.
    pub services: Vec<DrillService>,
    /// The ID of the last event before the drill.
    pub last_event: i64,
    /// From the failure until the node was fenced, or the failed resource was detected.
    pub detected_ms: Option<i64>,
    /// The estimate for the fencing of a node that is running.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub estimated_ms: Option<i64>,
    /// Why the drill failed.
    pub error: Option<Text>,
}

/// One service in a drill.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DrillService {
    pub name: ServiceName,
    pub before: NodeName,
    pub predicted: DrillEffect,
    /// Absent until the recovery has ended.
    pub observed: Option<DrillEffect>,
    /// From the failure until the service was started again.
    pub started_ms: Option<i64>,
    pub clients: DrillClients,
    /// Absent if no client was connected before the failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connection: Option<DrillConnection>,
}

/// What happened to a client that was connected before the failure, and waited for an answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "state", rename_all = "kebab-case")]
pub enum DrillConnection {
    /// This node keeps the connection, and the recovery has not ended.
    Open { node: NodeName },
    /// From the failure until the client had noticed it, connected again, and got an answer.
    WorkedAgain { after_ms: i64 },
    /// The service is started, but the client still waits.
    Stuck,
}

/// What a failure does to a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "effect", rename_all = "kebab-case")]
pub enum DrillEffect {
    Unaffected,
    Starts { node: NodeName },
    StaysDown,
}

/// What the client checks of a service measured.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "state", rename_all = "kebab-case")]
pub enum DrillClients {
    /// The service has no client check.
    NoCheck,
    /// The recovery has not ended, or the service stayed down.
    NotMeasured,
    /// The checks pass, and recorded no interruption that belongs to this failure.
    Served,
    /// The checks pass again. Clients got no answer for a time between these limits.
    Interrupted { least_ms: i64, most_ms: i64 },
    /// The service is started, but a check does not pass.
    NotServed { cause: Text },
}

impl DrillService {
    /// Whether the service did what was predicted, and its clients are served if it runs.
    pub fn is_as_predicted(&self) -> bool {
        self.observed.as_ref() == Some(&self.predicted)
            && !matches!(self.clients, DrillClients::NotServed { .. })
            && self.connection != Some(DrillConnection::Stuck)
    }
}

impl DrillReport {
    /// The predicted moves, as requests.
    pub fn moves(&self) -> Vec<Command> {
        let request = |service: &DrillService| match &service.predicted {
            DrillEffect::Starts { node } => Some(Command::move_to(service.name.clone(), node.clone())),
            _ => None,
        };
        self.services.iter().filter_map(request).collect()
    }

    /// For a drill that is predicted when its turn comes.
    pub fn unpredicted(target: DrillTarget) -> Self {
        Self {
            target,
            placement: BTreeMap::new(),
            services: Vec::new(),
            last_event: 0,
            detected_ms: None,
            estimated_ms: None,
            error: None,
        }
    }
}

/// A service before the failure.
pub(super) fn unobserved(service: &ServiceStatus, before: &NodeName, predicted: DrillEffect) -> DrillService {
    DrillService {
        name: service.name.clone(),
        before: before.clone(),
        predicted,
        observed: None,
        started_ms: None,
        clients: if service.checks.is_empty() { DrillClients::NoCheck } else { DrillClients::NotMeasured },
        connection: None,
    }
}
