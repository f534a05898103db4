//! Planned work that takes a node or a service away: a rolling maintenance, a fencing test, a drill. The problems that
//! it causes stay in the list, because the reserve is really missing, but they ask nobody to act.

use shared::ids::{NodeName, ServiceName, Time};
use shared::sentence;
use shared::sentence::Text;

use super::problem::{Kind, Problem, Severity};

/// What a running task does at the moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Work {
    /// The ID of the task.
    pub task: String,
    pub kind: WorkKind,
    /// The present step, as a clause: `node3 is rebooting (3 of 3)`.
    pub activity: Text,
    /// What follows, and how long that takes as far as it is known.
    pub next: Text,
    /// When the step began.
    pub since: Time,
    /// The node that it takes away.
    pub node: Option<NodeName>,
    /// The service that it stops.
    pub service: Option<ServiceName>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WorkKind {
    Maintenance,
    FenceTest,
    Drill,
}

impl Work {
    /// A clause with the name of the work before it.
    pub(super) fn titled(&self, what: &Text) -> Text {
        match self.kind {
            WorkKind::Maintenance => sentence!("Maintenance: {what}", what),
            WorkKind::FenceTest => sentence!("Fencing test: {what}", what),
            WorkKind::Drill => sentence!("Drill: {what}", what),
        }
        .into()
    }

    /// Whether the problem is an expected effect. A failure that the cluster cannot recover from never is.
    pub(super) fn causes(&self, problem: &Problem) -> bool {
        let is_of_node = self.node.as_ref().is_some_and(|node| problem.nodes == std::slice::from_ref(node));
        let is_of_service = self.service.as_ref().is_some_and(|service| problem.services.contains(service));
        let (is_recovering, is_warning) = (problem.advice.is_none(), problem.severity == Severity::Warning);
        match problem.kind {
            Kind::NodeAbsent | Kind::Ricci | Kind::ServiceDegraded => is_of_node && is_warning,
            Kind::Replication => self.node.is_some() && is_warning,
            // A maintenance stops its node cleanly.
            Kind::NodeFailed => is_of_node && is_recovering && self.kind != WorkKind::Maintenance,
            Kind::ServiceDown => is_recovering && self.kind == WorkKind::Drill,
            Kind::ClientCheck => is_recovering && is_of_service,
            _ => false,
        }
    }
}
