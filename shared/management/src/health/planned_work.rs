//! Planned work that takes a node or a service away: a rolling maintenance, a fencing test, a drill. The problems that
//! it causes stay in the list, because the reserve is really missing, but they ask nobody to act.

use model::attributes::plain_value;
use model::ids::{NodeName, ServiceName, Time};
use model::rhel6_text::shell_word;
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::task_marks::TaskMark;
use model::status::{ClusterStatus, Membership};

use super::problem::{Problem, ProblemKind, Remedy, Severity};
use super::titles;

/// What a running task does at the moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskActivity {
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
    /// A task prepares or restarts the copies of a service.
    Copies,
    /// A node is configured, and has not joined yet.
    NewNode,
    /// Any other task that takes a node away.
    Other,
}

impl TaskActivity {
    /// The running task of luci or `ccs`, as far as its mark in the cluster describes it.
    pub fn of_marks(status: &ClusterStatus) -> Option<Self> {
        let tasks = status.evidence.as_ref()?.tasks.iter().filter(|task| task.is_running);
        tasks.filter_map(|task| Self::of_mark(task, status)).max_by_key(|work| (work.node.is_some(), work.since))
    }

    fn of_mark(task: &TaskMark, status: &ClusterStatus) -> Option<Self> {
        let cluster = &Text::from(status.cluster.as_str());
        let known = |title: Sentence| Some(Text::from(title)).filter(|title| plain_value(title) == task.title);
        let work = |kind, title: Text, activity: Sentence| Self {
            task: task.id.clone(),
            kind,
            activity: activity.into(),
            next: sentence!("{title}, started by {origin}", title, origin = task.origin).into(),
            since: task.since,
            node: task.node.clone(),
            service: None,
        };
        if let Some(node) = &task.node {
            let working = sentence!("working on {node}", node);
            return Some(match (known(titles::drill(cluster)), known(titles::maintenance(cluster))) {
                (Some(title), _) => work(WorkKind::Drill, title, sentence!("testing a failure of {node}", node)),
                (_, Some(title)) => work(WorkKind::Maintenance, title, working),
                _ => work(WorkKind::Other, task.title.as_str().into(), working),
            });
        }
        if let Some(title) = known(titles::new_node(cluster)) {
            let node = new_node(status)?;
            let work = work(WorkKind::NewNode, title, sentence!("adding {node}", node));
            return Some(Self { node: Some(node.clone()), ..work });
        }
        status.services.iter().filter(|it| it.database.is_some() || !it.folders.is_empty()).find_map(|service| {
            let name = service.name.bare();
            let kinds = [
                (
                    WorkKind::Creation,
                    titles::creation(name, cluster),
                    sentence!("creating the replicas of {name}", name),
                ),
                (
                    WorkKind::Copies,
                    titles::backup_setup(name, cluster),
                    sentence!("preparing the instances of {name} for backups", name),
                ),
                (
                    WorkKind::Copies,
                    titles::rolling_restart(name, cluster),
                    sentence!("restarting the instances of {name}", name),
                ),
            ];
            let work =
                kinds.into_iter().find_map(|(kind, title, activity)| Some(work(kind, known(title)?, activity)))?;
            Some(Self { service: Some(service.name.clone()), ..work })
        })
    }

    /// A clause with the name of the work before it.
    pub(super) fn titled(&self, what: &Text) -> Text {
        match self.kind {
            WorkKind::Maintenance => sentence!("Maintenance: {what}", what),
            WorkKind::FenceTest => sentence!("Fencing test: {what}", what),
            WorkKind::Drill => sentence!("Drill: {what}", what),
            WorkKind::Creation => sentence!("New database: {what}", what),
            WorkKind::Copies | WorkKind::NewNode | WorkKind::Other => sentence!("Planned work: {what}", what),
        }
        .into()
    }

    /// Turns an expected effect into information.
    pub(super) fn excuse(&self, problem: &mut Problem) {
        problem.planned = true;
        problem.advice = None;
        problem.remedies = Vec::new();
        // A service that is being created has had no clients, so it is not down.
        if let (WorkKind::Creation, ProblemKind::ServiceDown | ProblemKind::NotServed, Some(service)) =
            (self.kind, problem.kind, &self.service)
        {
            problem.severity = Severity::Warning;
            problem.summary = sentence!("{name} has not started yet", name = service.bare()).into();
            problem.next = None;
        }
    }

    /// Whether the problem is an expected effect. A failure that the cluster cannot recover from never is.
    pub(super) fn causes(&self, problem: &Problem) -> bool {
        let is_of_node = self.node.as_ref().is_some_and(|node| problem.nodes == std::slice::from_ref(node));
        let is_of_service = self.service.as_ref().is_some_and(|service| problem.services.contains(service));
        let is_recovering = problem.advice.is_none();
        let is_warning = problem.severity == Severity::Warning;
        match problem.kind {
            // A problem has the node of a failure, if there was one.
            ProblemKind::ServiceDown | ProblemKind::NotServed if self.kind == WorkKind::Creation => {
                is_of_service && problem.services.len() == 1 && problem.nodes.is_empty()
            }
            kind if self.kind == WorkKind::Creation => kind == ProblemKind::Replication && is_of_service,
            kind if self.kind == WorkKind::Copies => kind == ProblemKind::Replication && is_of_service && is_warning,
            kind if self.kind == WorkKind::NewNode => {
                matches!(kind, ProblemKind::NodeAbsent | ProblemKind::Ricci) && is_of_node
            }
            ProblemKind::NodeAbsent | ProblemKind::Ricci | ProblemKind::ServiceDegraded => is_of_node && is_warning,
            ProblemKind::Replication | ProblemKind::WeakPoint | ProblemKind::NoEvidence => {
                self.node.is_some() && is_warning
            }
            // A maintenance stops its node cleanly.
            ProblemKind::NodeFailed => is_of_node && is_recovering && self.kind != WorkKind::Maintenance,
            ProblemKind::ServiceDown => is_recovering && self.kind == WorkKind::Drill,
            ProblemKind::ClientCheck => is_recovering && is_of_service,
            _ => false,
        }
    }
}

/// The only node that has not joined, if it has no fence method yet and was never fenced.
fn new_node(status: &ClusterStatus) -> Option<&NodeName> {
    let mut missing = status.nodes.iter().filter(|node| node.member != Membership::Member);
    let only = missing.next().filter(|_| missing.next().is_none())?;
    (only.fence_proofs.is_empty() && only.last_fenced.is_none()).then_some(&only.name)
}

/// Tasks whose program has gone, and that have left a node in standby or a service disabled.
pub(super) fn abandoned(status: &ClusterStatus) -> impl Iterator<Item = Problem> {
    let tasks = status.evidence.iter().flat_map(|evidence| &evidence.tasks);
    tasks.filter(|task| !task.is_running).filter_map(|task| {
        let host = &status.nodes.iter().find(|node| node.local)?.name;
        let id = shell_word(&task.id);
        let undo = sentence!("To undo the task, run on any node:");
        let problem = if let Some(node) = task.left_in_standby(status) {
            Problem::of_node(ProblemKind::Task, node, sentence!("An interrupted task has left {node} in standby", node))
                .advice(
                    sentence!("Take the node out of standby, or continue the interrupted task.")
                        .with_command(undo, format!("clusvcadm --unstandby {node}")),
                )
                .remedies([Remedy::EndStandby { node: node.clone() }])
        } else {
            let service = task.left_disabled(status)?;
            let summary = sentence!("An interrupted task has left {name} disabled", name = service.bare());
            let advice = match task.is_of_ccs() {
                true => sentence!("Undo the task, or continue it.")
                    .with_command(undo, format!("ccs -h {host} --canceltask {id}")),
                false => {
                    sentence!("Start luci so that the interrupted task continues, or enable the service yourself.")
                        .with_command(sentence!("Run on any node:"), format!("clusvcadm -e {}", shell_word(service)))
                }
            };
            let problem = Problem::new(ProblemKind::Task, service.as_str(), summary).error().advice(advice);
            Problem { services: vec![service.clone()], ..problem }
        };
        let next = match task.is_of_ccs() {
            true => sentence!("The task does not continue by itself.").with_command(
                sentence!("To continue the task, run this on a node that the task does not reboot:"),
                format!("ccs -h {host} --retry {id}"),
            ),
            false => sentence!("The task continues when luci is running again."),
        };
        let cause = sentence!("{title}, started by {origin}", title = task.title, origin = task.origin);
        Some(problem.cause(cause).next(next))
    })
}
