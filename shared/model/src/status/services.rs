//! The status of services and their resources.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ApplicationStatus, ClientCheckStatus, Command, DatabaseStatus, FolderStatus, Reason};
use crate::conf::services::client_checks;
use crate::ids::{NodeName, RequestId, ResourceName, ServiceName, Time};
use crate::rhel6_text::{ServiceState, ocf_meaning};
use crate::sentence;
use crate::sentence::Sentence;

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
    /// The disabled service, or a copy, failed to stop on this node, and may still run there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unstopped_on: Option<NodeName>,
    /// The previous owner, while it finishes its connections after a planned move.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lingers_on: Option<NodeName>,
    /// What keeps clients from a service that runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address_fault: Option<AddressFault>,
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
    /// When a service that failed to start on every node is tried again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_attempt: Option<Time>,
    /// The service keeps failing right after it starts, so its recovery has slowed down. This ends when it has run
    /// for 30 seconds; until then, `failure` is also set while it runs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_failing: bool,
    /// The service runs on every node of its failover domain (`copies="all"`). It has no owner, and is started while
    /// at least one copy runs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub copies: bool,
    /// The nodes that run copies: of the whole service, or of its resources with `__overlap="always"`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ready: Vec<NodeReadiness>,
    /// The client checks, in the order of cluster.conf.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<ClientCheckStatus>,
    /// The replicated database of the service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub database: Option<Box<DatabaseStatus>>,
    /// Its replicated folders, and other DRBD resources.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub folders: Vec<FolderStatus>,
    /// Its Compose applications.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub applications: Vec<ApplicationStatus>,
    /// Absent while the service is disabled, and from members of releases up to 0.4.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub evidence: Option<Box<super::ServiceEvidence>>,
}

/// A fault of the network of a floating IP.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum AddressFault {
    /// A machine outside of the cluster answers for the address.
    Stranger,
    /// The owner gets no answer from other machines, so its clients may not reach it.
    OwnerUnanswered,
    /// A fault of a later release.
    #[serde(other)]
    Other,
}

impl ServiceStatus {
    /// The nodes on which the service runs: its owner, or the nodes of its running copies.
    pub fn running_on(&self) -> Vec<&NodeName> {
        let copies = self.ready.iter().filter(|copy| self.copies && copy.state == ReadyState::Ready);
        self.owner.iter().chain(copies.map(|copy| &copy.node)).collect()
    }
}

/// Whether a node is ready to take over a service, or runs its copy.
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
    /// Last lines of the agent output, or why the agent could not be run. A last line that begins with `Cause: `
    /// explains the failure.
    pub output: String,
}

/// Marks the last line of `Failure::output`. Members of earlier releases pass it on like any other line.
const CAUSE: &str = "Cause: ";

/// The output of a failure with its cause, which is one line.
pub fn with_cause(output: &str, cause: &str) -> String {
    let output = output.trim_end();
    let (earlier, last) = output.rsplit_once('\n').unwrap_or(("", output));
    match if last.trim() == cause { earlier } else { output } {
        _ if cause.is_empty() || last.starts_with(CAUSE) => output.to_owned(),
        "" => format!("{CAUSE}{cause}"),
        earlier => format!("{earlier}\n{CAUSE}{cause}"),
    }
}

impl Failure {
    /// The log message of RHEL 6 for a failed agent (rhel6.md#log-messages), followed by the cause.
    pub fn text(&self) -> String {
        self.sentence().text()
    }

    /// Like `text`, as a translatable sentence.
    pub fn sentence(&self) -> Sentence {
        match self.cause() {
            Some(cause) => sentence!("{failure}: {cause}", failure = self.call(), cause),
            None => self.call(),
        }
    }

    /// Like `sentence`, with the node. Without a cause, the last line of the output takes its place.
    pub fn with_node(&self) -> Sentence {
        let node = &self.node;
        let failure = self.call();
        match self.cause().or_else(|| self.last_line()) {
            Some(output) => sentence!("{failure} on {node}: {output}", failure, node, output),
            None => sentence!("{failure} on {node}", failure, node),
        }
    }

    /// The explanation that the node found. Nodes of earlier releases give none.
    pub fn cause(&self) -> Option<&str> {
        self.last_line()?.strip_prefix(CAUSE)
    }

    fn last_line(&self) -> Option<&str> {
        self.output.lines().map(str::trim).rfind(|line| !line.is_empty())
    }

    /// The operation and its result.
    fn call(&self) -> Sentence {
        if let Some(name) = client_checks::check_of(&self.resource) {
            return sentence!("client check {name} failed", name);
        }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cause_follows_the_log_message_of_rhel_6() {
        let failure = |output: String| Failure {
            at: Time(0),
            node: "node2".into(),
            resource: ResourceName("fs:data".into()),
            operation: "start".into(),
            code: Some(1),
            output,
        };
        let call = "start on fs \"data\" returned 1 (generic error)";
        let explained = failure(with_cause("no disk\ngiving up\n", "no disk"));
        assert_eq!(explained.text(), format!("{call}: no disk"));
        assert_eq!(explained.with_node().text(), format!("{call} on node2: no disk"));
        let older = failure("no disk\ngiving up\n".into());
        assert_eq!((older.text(), older.with_node().text()), (call.to_owned(), format!("{call} on node2: giving up")));
        assert_eq!(with_cause("checking\nno disk", "no disk"), "checking\nCause: no disk");
        assert_eq!(with_cause("Cause: no disk", "other"), "Cause: no disk");
        assert_eq!(with_cause("", ""), "");
    }
}
