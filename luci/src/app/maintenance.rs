//! Rolling maintenance: decides whether a node can be taken out of service, and starts and stops the task that updates
//! or reboots one node after the other.

use futures_util::future::join_all;
use management::health::{Kind, Problem, Severity};
use shared::ids::NodeName;
use shared::sentence;
use shared::sentence::Text;
use shared::status::{Command, FactKind};
use shared::why::Assumption;
use tokio::sync::Mutex;

use super::tasks::{Input, Plan};
use super::{App, AppError, Who};
use crate::repo::clusters::Cluster;
use crate::repo::nodes::Node;
use crate::repo::tasks::{Task, TaskKind, TaskState};
use crate::watcher::Snapshot;

/// Held from the search for other tasks until the new task is stored.
pub(super) static BEGINNING: Mutex<()> = Mutex::const_new(());

/// What to do on which nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Maintenance {
    /// In the order of their turns.
    pub nodes: Vec<NodeName>,
    pub update: bool,
    pub reboot: bool,
}

/// The most serious present failure. Risks, such as untested fencing, do not prevent a maintenance.
pub fn failure(snapshot: &Snapshot) -> Option<Problem> {
    snapshot.health().problems.into_iter().find(|problem| {
        problem.severity == Severity::Error
            || matches!(
                problem.kind,
                Kind::Stopped
                    | Kind::NodeFailed
                    | Kind::ClientCheck
                    | Kind::ServiceDegraded
                    | Kind::NodeAbsent
                    | Kind::Connectivity
                    | Kind::QuorumDevice
                    | Kind::Locked
                    | Kind::Alarm
                    | Kind::Ricci
            )
    })
}

/// A frozen service does not move for standby.
fn frozen_on(snapshot: &Snapshot, node: &NodeName) -> Option<String> {
    let mut services = snapshot.live()?.services.iter();
    let frozen = services.find(|service| service.frozen && service.running_on().contains(&node))?;
    Some(frozen.name.bare().to_owned())
}

impl App {
    /// The maintenance of a cluster that is running, or has failed and waits for an administrator.
    pub async fn open_maintenance(&self, cluster: &Cluster) -> Result<Option<Task>, AppError> {
        let mut tasks = self.repo.open_tasks().await?.into_iter();
        Ok(tasks.find(|task| task.kind == TaskKind::Maintenance && task.cluster_id == Some(cluster.id)))
    }

    /// Why the cluster cannot do without this node now.
    pub async fn maintenance_obstacle(&self, cluster: &Cluster, node: &NodeName) -> Result<Option<Text>, AppError> {
        if let Some(service) = frozen_on(&self.watchers.snapshot_or_unknown(cluster), node) {
            return Ok(Some(sentence!("{service} is frozen on {node}; unfreeze it first", service, node).into()));
        }
        let lost = self.predict(cluster, &Assumption::NodeLost { node: node.clone() }).await?.what;
        if lost.steps.iter().any(|step| step.kind == FactKind::QuorumLost) {
            return Ok(Some(sentence!("the cluster would lose quorum without {node}", node).into()));
        }
        let standby = Assumption::Request { command: Command::Standby { node: node.clone() } };
        let changes = self.predict(cluster, &standby).await?.what.changes;
        let stranded = changes.iter().find(|change| change.from.1.is_some() && change.to.1.is_none());
        Ok(stranded.map(|change| {
            let service = change.service.bare();
            sentence!(
                "{service} cannot run without {node}; disable the service first, or leave out the node",
                service,
                node
            )
            .into()
        }))
    }

    /// Why the node cannot update its packages.
    pub async fn update_obstacle(&self, node: &Node) -> Option<Text> {
        let packages = async { self.clients.paired(node)?.packages().await }.await;
        match packages {
            Ok(packages) => packages.refusal(node.name.as_str()).map(Text::from),
            Err(error) => Some(error.text()),
        }
    }

    /// Starts a rolling maintenance; returns the task ID.
    pub async fn begin_maintenance(
        &self,
        who: &Who,
        cluster: &Cluster,
        wish: &Maintenance,
    ) -> Result<String, AppError> {
        let Maintenance { update, reboot, .. } = *wish;
        let detail = match (update, reboot) {
            (true, true) => "Update packages and reboot",
            (true, false) => "Update packages",
            (false, true) => "Reboot",
            (false, false) => return Err(AppError::field("update", "select a package update, a reboot, or both")),
        };
        let nodes = self.chosen_nodes(cluster, &wish.nodes).await?;
        self.refuse_other_tasks(cluster).await?;
        if let Some(Problem { summary: problem, .. }) = failure(&self.watchers.snapshot_or_unknown(cluster)) {
            return Err(AppError::Conflict(sentence!("solve this problem first: {problem}", problem).into()));
        }
        let obstacles = join_all(nodes.iter().map(|node| async move {
            self.clients.paired(node)?;
            match self.maintenance_obstacle(cluster, &node.name).await? {
                None if update => Ok(self.update_obstacle(node).await),
                found => Ok::<_, AppError>(found),
            }
        }));
        for obstacle in obstacles.await {
            if let Some(text) = obstacle? {
                return Err(AppError::Conflict(text));
            }
        }
        let _beginning = BEGINNING.lock().await;
        self.refuse_other_tasks(cluster).await?;
        let names = nodes.iter().map(|node| node.name.as_str()).collect::<Vec<_>>().join(", ");
        self.audit(who, Some(&cluster.name), "rolling-maintenance", &names, detail, "begun").await?;
        let input = Input::Maintenance { nodes: nodes.iter().map(|node| node.id).collect(), update, reboot };
        self.begin(who, Plan { kind: TaskKind::Maintenance, cluster: Some(cluster.id), input }, Vec::new()).await
    }

    async fn chosen_nodes(&self, cluster: &Cluster, names: &[NodeName]) -> Result<Vec<Node>, AppError> {
        let known = self.repo.nodes_of(cluster.id).await?;
        let mut nodes: Vec<Node> = Vec::new();
        for name in names {
            let node = known.iter().find(|node| node.name == *name);
            let node = node.ok_or_else(|| AppError::NoSuch { what: "node", name: name.to_string() })?;
            if nodes.contains(node) {
                return Err(AppError::field("nodes", sentence!("{name} is listed twice", name)));
            }
            nodes.push(node.clone());
        }
        if nodes.is_empty() {
            return Err(AppError::field("nodes", "select at least one node"));
        }
        Ok(nodes)
    }

    pub(super) async fn refuse_other_tasks(&self, cluster: &Cluster) -> Result<(), AppError> {
        let in_the_way = |task: &Task| task.state == TaskState::Running || task.kind == TaskKind::Maintenance;
        if self.repo.open_tasks().await?.iter().any(|task| task.cluster_id == Some(cluster.id) && in_the_way(task)) {
            return Err(AppError::Conflict("another task of this cluster has not finished; see Tasks".into()));
        }
        Ok(())
    }

    /// Lets a maintenance finish its current node and skip the others.
    pub async fn stop_maintenance(&self, who: &Who, id: &str) -> Result<(), AppError> {
        let task = self.repo.task(id).await?;
        let task = task.ok_or_else(|| AppError::NoSuch { what: "task", name: id.to_owned() })?;
        if task.kind != TaskKind::Maintenance || !self.repo.request_stop(id).await? {
            return Err(AppError::Conflict("only a running maintenance can be stopped".into()));
        }
        self.audit_task(who, "stop-task", id).await?;
        self.watchers.touch(task.cluster_id);
        Ok(())
    }
}
