//! Planned work that takes a node or a service away: a rolling maintenance, a fencing test, a drill. The problems that
//! it causes stay in the list, because the reserve is really missing, but they ask nobody to act.

use shared::ids::{NodeName, ServiceName, Time};
use shared::sentence;
use shared::sentence::Text;
use shared::status::ClusterStatus;
use shared::text::shell_word;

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
    /// A new database, whose standbys are being copied.
    Creation,
    /// Any task of `ccs` that takes a node away.
    Command,
}

impl Work {
    /// The running task of `ccs`, which only the cluster knows of.
    pub fn of_command(status: &ClusterStatus) -> Option<Self> {
        let tasks = status.evidence.as_ref()?.tasks.iter().filter(|task| task.is_running && task.is_of_ccs());
        let (task, node) = tasks.filter_map(|task| Some((task, task.node.as_ref()?))).max_by_key(|it| it.0.since)?;
        Some(Self {
            task: task.id.clone(),
            kind: WorkKind::Command,
            activity: sentence!("working on {node}", node).into(),
            next: sentence!("{title}, started by {origin}", title = task.title, origin = task.origin).into(),
            since: task.since,
            node: Some(node.clone()),
            service: None,
        })
    }

    /// A clause with the name of the work before it.
    pub(super) fn titled(&self, what: &Text) -> Text {
        match self.kind {
            WorkKind::Maintenance => sentence!("Maintenance: {what}", what),
            WorkKind::FenceTest => sentence!("Fencing test: {what}", what),
            WorkKind::Drill => sentence!("Drill: {what}", what),
            WorkKind::Creation => sentence!("New database: {what}", what),
            WorkKind::Command => sentence!("Task of ccs: {what}", what),
        }
        .into()
    }

    /// Whether the problem is an expected effect. A failure that the cluster cannot recover from never is.
    pub(super) fn causes(&self, problem: &Problem) -> bool {
        let is_of_node = self.node.as_ref().is_some_and(|node| problem.nodes == std::slice::from_ref(node));
        let is_of_service = self.service.as_ref().is_some_and(|service| problem.services.contains(service));
        let (is_recovering, is_warning) = (problem.advice.is_none(), problem.severity == Severity::Warning);
        match problem.kind {
            kind if self.kind == WorkKind::Creation => kind == Kind::Replication && is_of_service,
            Kind::NodeAbsent | Kind::Ricci | Kind::ServiceDegraded => is_of_node && is_warning,
            Kind::Replication | Kind::WeakPoint | Kind::NoEvidence => self.node.is_some() && is_warning,
            // A maintenance stops its node cleanly.
            Kind::NodeFailed => is_of_node && is_recovering && self.kind != WorkKind::Maintenance,
            Kind::ServiceDown => is_recovering && self.kind == WorkKind::Drill,
            Kind::ClientCheck => is_recovering && is_of_service,
            _ => false,
        }
    }
}

/// Tasks whose program has gone, and that have left a node in standby or a service disabled.
pub(super) fn abandoned(status: &ClusterStatus) -> impl Iterator<Item = Problem> {
    let tasks = status.evidence.iter().flat_map(|evidence| &evidence.tasks);
    tasks.filter(|task| !task.is_running).filter_map(|task| {
        let (host, id) = (&status.nodes.iter().find(|node| node.local)?.name, shell_word(&task.id));
        let problem = if let Some(node) = task.left_in_standby(status) {
            Problem::of_node(Kind::Task, node, sentence!("An interrupted task has left {node} in standby", node))
                .advice(sentence!("To undo it, run on any node: clusvcadm --unstandby {node}", node))
        } else {
            let service = task.left_disabled(status)?;
            let summary = sentence!("An interrupted task has left {name} disabled", name = service.bare());
            let advice = match task.is_of_ccs() {
                true => sentence!("To undo it, run on any node: ccs -h {host} --canceltask {id}", host, id),
                false => sentence!("Start luci, or run on any node: clusvcadm -e {word}", word = shell_word(service)),
            };
            let problem = Problem::new(Kind::Task, service.as_str(), summary).error().advice(advice);
            Problem { services: vec![service.clone()], ..problem }
        };
        let next = match task.is_of_ccs() {
            true => {
                sentence!("To continue it, run on a node that it does not reboot: ccs -h {host} --retry {id}", host, id)
            }
            false => sentence!("luci continues the task when it runs again."),
        };
        let cause = sentence!("{title}, started by {origin}", title = task.title, origin = task.origin);
        Some(problem.cause(cause).next(next))
    })
}
