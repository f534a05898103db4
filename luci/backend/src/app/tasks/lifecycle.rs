//! Starts, confirms, retries, stops and cancels tasks: stores a procedure with its steps and wakes `tasks`, which runs
//! it. Passwords stay in memory and are never stored.

use model::conf::Edit;
use model::ids::NodeName;
use model::sentence;
use model::sentence::Text;
use procedures::clusters::join;
use procedures::databases::restore;
use procedures::take_over::{hand_back, pacemaker};
use procedures::{Plan, Task as _};

use super::cluster::ClusterClient;
use super::inputs::{Input, WHOLE_CLUSTER, input};
use super::journal::Journal;
use crate::app::clusters::setup::{Setup, check_host_name};
use crate::app::configuration::conf::{first_version, names_node};
use crate::app::memory::tasks::{PairSecret, TaskSecrets};
use crate::app::{App, AppError, Principal};
use crate::clock;
use crate::ids::{ClusterId, NodeRow};
use crate::repo::RepoError;
use crate::repo::accounts::users::Role;
use crate::repo::clusters::{Cluster, ClusterState};
use crate::repo::configuration::drafts::{Step as DraftStep, StepContent};
use crate::repo::health::drills::DrillResult;
use crate::repo::nodes::{NewNode, Node};
use crate::repo::tasks::{Step, StepState, Task, TaskKind, TaskState};

/// A procedure that a user starts, with its entry in the audit log.
pub struct Start<'a> {
    pub plan: Plan,
    pub action: &'static str,
    pub object: &'a str,
    pub detail: Text,
    pub secret: Option<String>,
}

impl<'a> Start<'a> {
    pub fn new(plan: impl Into<Plan>, action: &'static str, object: &'a str, detail: impl Into<Text>) -> Self {
        Self { plan: plan.into(), action, object, detail: detail.into(), secret: None }
    }
}

/// Whether the next step is the first one that changes the cluster manager. It waits for a confirmation.
pub fn is_checked(steps: &[Step]) -> bool {
    let last = steps.iter().take_while(|step| step.state == StepState::Done).last();
    last.is_some_and(|last| {
        [pacemaker::Step::Check.name(), hand_back::Step::Check.name()].contains(&last.step.as_str())
    })
}

/// Whether the task waits for its claim before a step, so that it can be canceled.
pub fn is_in_line(task: &Task, steps: &[Step]) -> bool {
    let next = steps.iter().find(|step| step.state != StepState::Done);
    task.state == TaskState::Running
        && next.is_some_and(|step| step.state == StepState::Waiting && !step.text.is_empty())
}

/// Whether the task runs, and can still take its work back: a restore that has not replaced the data, a test, or
/// the copy of a folder.
pub fn can_cancel_running(task: &Task, steps: &[Step]) -> bool {
    let has_replaced = |step: &Step| step.step == restore::Step::Replace.name() && step.state == StepState::Done;
    let copies =
        |step: &Step| step.step == procedures::folders::add::Step::Move.name() && step.state == StepState::Running;
    let can_undo =
        if task.kind == TaskKind::Restore { !steps.iter().any(has_replaced) } else { steps.iter().any(copies) };
    task.state == TaskState::Running && can_undo
}

/// Whether the name and address of the step's node can be corrected: no node has a configuration with them yet. A node
/// that is paired again can only get another address.
pub fn is_correctable(task: &Task, step: &Step) -> bool {
    let is_paired_again = || matches!(input(task), Ok(Input::PairNode { node, .. }) if node == step.node);
    task.state == TaskState::Failed
        && (matches!(task.kind, TaskKind::CreateCluster | TaskKind::AddNode | TaskKind::ImportCluster)
            || is_paired_again())
        && step.state == StepState::Failed
        && [join::Step::Contact.name(), join::Step::Pair.name()].contains(&step.step.as_str())
}

/// Administrators can cancel any task, and operators their own.
pub fn role_to_cancel(who: &Principal, task: &Task) -> Role {
    // A token with a lower role than its user must not cancel what only an administrator can start.
    if task.user_name == who.name && matches!(task.kind, TaskKind::ProveFencing | TaskKind::Backup) {
        Role::Operator
    } else {
        Role::Administrator
    }
}

/// Applies corrections to the nodes of a cluster, and returns the nodes that changed with their old names.
fn apply_corrections(
    nodes: &mut [Node],
    corrections: Vec<(NodeRow, NewNode)>,
) -> Result<Vec<(NodeName, Node)>, AppError> {
    let mut changed = Vec::new();
    for (row, NewNode { name, host, port }) in corrections {
        let checked = check_host_name("name", name.as_str()).and(check_host_name("host", &host));
        checked.map_err(|error| AppError::Invalid { fields: vec![error] })?;
        let Some(node) = nodes.iter_mut().find(|node| node.id == row) else { continue };
        let corrected = Node { name, host, port, ..node.clone() };
        if corrected != *node {
            let old = std::mem::replace(node, corrected.clone());
            if nodes.iter().any(|other| other.id != row && other.name == corrected.name) {
                return Err(AppError::field("name", sentence!("{name} is listed twice", name = corrected.name)));
            }
            changed.push((old.name, corrected));
        }
    }
    Ok(changed)
}

/// A Heartbeat import draft refers to the nodes by name in its failover domains.
fn rename_in_domains(steps: &mut [DraftStep], changed: &[(NodeName, Node)]) {
    for step in steps {
        let StepContent::Edits(edits) = &mut step.content else { continue };
        for edit in edits {
            let Edit::AddDomain { domain } = edit else { continue };
            for member in &mut domain.nodes {
                if let Some((_, node)) = changed.iter().find(|(old, _)| *old == member.name) {
                    member.name = node.name.clone();
                }
            }
        }
    }
}

impl App {
    /// Fails if the procedure cannot begin now, unless it will wait in line; returns whether it will. A procedure that
    /// was reviewed a moment ago does not need this.
    pub async fn admit(&self, cluster: &Cluster, plan: &Plan) -> Result<bool, AppError> {
        let procedure = plan.procedure();
        Ok(Box::pin(procedures::admit(procedure, &procedure.steps(), &self.reach(cluster))).await?)
    }

    /// Starts a procedure in a cluster; returns the ID of its task.
    pub async fn start(&self, who: &Principal, cluster: &Cluster, start: Start<'_>) -> Result<String, AppError> {
        let Start { plan, action, object, detail, secret } = start;
        let _one_at_a_time = self.starting.lock().await;
        self.refuse_duplicate(cluster, &plan).await?;
        let result = if matches!(plan.kind(), TaskKind::CreateService | TaskKind::Rehearse | TaskKind::Storage) {
            "accepted"
        } else {
            "begun"
        };
        self.audit(who, Some(&cluster.name), action, object, detail, result).await?;
        let secrets = TaskSecrets { of_procedure: secret, ..TaskSecrets::default() };
        self.store_task(who, Some(cluster.id), Input::Procedure { plan }, secrets).await
    }

    /// A form that is sent twice must not reboot a node twice.
    pub(in crate::app) async fn refuse_duplicate(&self, cluster: &Cluster, plan: &Plan) -> Result<(), AppError> {
        let is_same = |other: &Plan| match (plan, other) {
            // Each restore has a number of its own.
            (Plan::Restore(new), Plan::Restore(other)) => new.service == other.service && new.is_test == other.is_test,
            _ => plan == other,
        };
        let is_duplicate = |task: &Task| {
            task.kind == plan.kind()
                && (matches!(task.kind, TaskKind::Maintenance | TaskKind::Drill)
                    || task.state == TaskState::Running
                        && matches!(input(task), Ok(Input::Procedure { plan: other }) if is_same(&other)))
        };
        if self.repo.open_tasks().await?.iter().any(|task| task.cluster_id == Some(cluster.id) && is_duplicate(task)) {
            return Err(AppError::Conflict(
                "another task is still unfinished on this cluster; see the Tasks page".into(),
            ));
        }
        Ok(())
    }

    /// Starts a task that changes luci's records of nodes; returns its ID.
    pub(in crate::app) async fn begin(
        &self,
        who: &Principal,
        cluster: Option<ClusterId>,
        input: Input,
        secrets: Vec<(NodeRow, Option<PairSecret>)>,
    ) -> Result<String, AppError> {
        let by_node = secrets.into_iter().filter_map(|(node, secret)| Some((node, secret?))).collect();
        self.store_task(who, cluster, input, TaskSecrets { by_node, of_procedure: None }).await
    }

    async fn store_task(
        &self,
        who: &Principal,
        cluster_id: Option<ClusterId>,
        input: Input,
        secrets: TaskSecrets,
    ) -> Result<String, AppError> {
        let cluster = match cluster_id {
            Some(id) => self.repo.cluster(id).await?,
            None => None,
        };
        let nodes = ClusterClient { app: self, cluster, rows: input.rows() }.known().await?;
        let text = serde_json::to_string(&input).map_err(|error| AppError::Internal(error.to_string()))?;
        let plan = input.plan(&nodes);
        let task = Task {
            id: uuid::Uuid::new_v4().to_string(),
            kind: plan.kind(),
            cluster_id,
            input: text,
            state: TaskState::Running,
            confirmed_at: None,
            user_name: who.name.clone(),
            at: clock::now_ms(),
            ended_at: None,
        };
        let planned = plan.procedure().steps();
        let mut steps = Vec::new();
        for step in &planned {
            let row = |name: &NodeName| {
                let node = nodes.iter().find(|node| node.name == *name);
                node.map(|node| node.id).ok_or_else(|| AppError::NoSuch { what: "node", name: name.to_string() })
            };
            steps.push((step.stage, step.node.as_ref().map_or(Ok(WHOLE_CLUSTER), row)?, step.name.as_str()));
        }
        self.repo.add_task(&task, &steps).await?;
        self.secrets.lock().insert(task.id.clone(), secrets);
        self.woken.wake(task.id.clone());
        self.watchers.touch(cluster_id);
        Ok(task.id)
    }

    pub(in crate::app) async fn stored_task(&self, id: &str) -> Result<Task, AppError> {
        self.repo.task(id).await?.ok_or_else(|| AppError::NoSuch { what: "task", name: id.to_owned() })
    }

    /// Fails for a task of `ccs`, which luci only shows.
    pub(in crate::app) async fn own_task(&self, id: &str) -> Result<Task, AppError> {
        let task = Some(self.stored_task(id).await?).filter(|task| !task.is_of_ccs());
        task.ok_or_else(|| {
            AppError::Conflict(
                sentence!(
                    "this task was started with ccs, so luci cannot control it; use ccs --retry or ccs --canceltask"
                )
                .into(),
            )
        })
    }

    /// Continues a task whose fingerprints or checks the user has seen.
    pub async fn confirm_task(&self, who: &Principal, task: &str) -> Result<(), AppError> {
        if !self.repo.confirm_task(task).await? {
            return Err(AppError::Conflict("this task is not waiting for confirmation".into()));
        }
        let is_checked = is_checked(&self.repo.steps(task).await?);
        self.audit_task(who, if is_checked { "confirm-task" } else { "confirm-fingerprints" }, task).await?;
        self.woken.wake(task.to_owned());
        Ok(())
    }

    /// Corrects nodes that could not be reached or paired. After a change, the fingerprints must be confirmed again.
    pub async fn correct_nodes(
        &self,
        who: &Principal,
        id: &str,
        corrections: Vec<(NodeRow, NewNode)>,
    ) -> Result<(), AppError> {
        if corrections.is_empty() {
            return Ok(());
        }
        let too_late = || {
            AppError::Conflict(
                "the details of this node can no longer be corrected in this task; reload the page".into(),
            )
        };
        let mut task = self.own_task(id).await?;
        let steps = self.repo.steps(id).await?;
        if !corrections.iter().all(|(row, _)| steps.iter().any(|step| step.node == *row && is_correctable(&task, step)))
        {
            return Err(too_late());
        }
        // An existing cluster is unknown until one of its nodes is paired.
        let client = Journal::open(self, task.clone()).await?.0.nodes;
        let mut nodes = client.known().await?;
        let cluster = client.cluster.as_ref();
        for node in &mut nodes {
            *node = self.node_of_task(&task, node.clone()).await?;
        }
        let changed = apply_corrections(&mut nodes, corrections)?;
        let Some((old_name, Node { name, host, port, .. })) = changed.first() else { return Ok(()) };
        if let Input::PairNode { node, others, .. } = input(&task)? {
            if name != old_name {
                return Err(AppError::field("name", "a node cannot be renamed; enter only its address"));
            }
            let target = Some(NewNode { name: name.clone(), host: host.clone(), port: *port });
            let input = serde_json::to_string(&Input::PairNode { node, others, target });
            task.input = input.map_err(|error| AppError::Internal(error.to_string()))?;
        }
        let names: Vec<NodeName> = nodes.into_iter().map(|node| node.name).collect();
        let new_name =
            |name: NodeName| changed.iter().find(|(old, _)| *old == name).map_or(name, |(_, node)| node.name.clone());
        let mut first = None;
        if let (TaskKind::CreateCluster, Some(cluster)) = (task.kind, cluster) {
            let stored = self.repo.newest_conf(cluster.id).await?;
            let setup = stored.map(|stored| Setup::read(&stored.text, new_name)).unwrap_or_default();
            first = Some(first_version(&cluster.name, &names, &setup, &task.user_name)?);
        }
        let corrected: Vec<&Node> = changed.iter().map(|(_, node)| node).collect();
        if !self.repo.correct_task_nodes(&task, &corrected, first.as_ref()).await? {
            return Err(too_late());
        }
        if let Some(cluster) = cluster
            && let Some(user) = self.repo.user_by_name(&task.user_name).await?
            && let Some(mut draft) = self.repo.draft(cluster.id, user.id).await?
        {
            rename_in_domains(&mut draft.steps, &changed);
            self.repo.set_draft(cluster.id, user.id, draft.base, &draft.steps).await?;
        }
        for (old, Node { name, host, port, .. }) in &changed {
            self.audit(
                who,
                cluster.map(|cluster| cluster.name.as_str()),
                "correct-node",
                old.as_str(),
                &format!("{name} ({host}:{port})"),
                "done",
            )
            .await?;
        }
        task.cluster_id.into_iter().for_each(|cluster| self.watchers.nudge(cluster));
        Ok(())
    }

    /// Retries the failed steps, with new passwords where entered.
    pub async fn retry_task(
        &self,
        who: &Principal,
        task: &str,
        secrets: Vec<(NodeRow, PairSecret)>,
    ) -> Result<(), AppError> {
        let not_failed = || AppError::Conflict("this task has not failed".into());
        let stored =
            Some(self.own_task(task).await?).filter(|task| task.state == TaskState::Failed).ok_or_else(not_failed)?;
        let (journal, plan) = Journal::open(self, stored).await?;
        Box::pin(procedures::admit(plan.procedure(), &journal.steps().await?, &journal.nodes)).await?;
        for (node, secret) in secrets {
            self.secrets.put(task, node, secret);
        }
        if !self.repo.retry_task(task).await? {
            return Err(not_failed());
        }
        self.audit_task(who, "retry-task", task).await?;
        self.woken.wake(task.to_owned());
        Ok(())
    }

    /// Cancels a task that cannot be completed. Completed steps are not undone; the task's page lists them.
    pub async fn give_up_task(&self, who: &Principal, task_id: &str) -> Result<(), AppError> {
        let task = self.own_task(task_id).await?;
        let steps = self.repo.steps(task_id).await?;
        let is_running = is_in_line(&task, &steps) || can_cancel_running(&task, &steps);
        if !is_running && !matches!(task.state, TaskState::Failed | TaskState::Confirm) {
            return Err(AppError::Conflict("only waiting or failed tasks can be canceled".into()));
        }
        self.repo.set_task_state(task_id, TaskState::GivenUp).await?;
        self.secrets.forget(task_id);
        self.audit_task(who, "give-up-task", task_id).await?;
        // A running task undoes its own work.
        if !is_running && let Ok((journal, plan)) = Journal::open(self, task.clone()).await {
            journal.undo(&plan).await;
        }
        self.clean_up(&task, &steps).await?;
        self.watchers.touch(task.cluster_id);
        Ok(())
    }

    /// Lets a maintenance finish its current node and skip the others.
    pub async fn stop_maintenance(&self, who: &Principal, id: &str) -> Result<(), AppError> {
        let task = self.own_task(id).await?;
        if task.kind != TaskKind::Maintenance || !self.repo.request_stop(id).await? {
            return Err(AppError::Conflict("only a maintenance task that is still running can be stopped".into()));
        }
        self.audit_task(who, "stop-task", id).await?;
        self.watchers.touch(task.cluster_id);
        Ok(())
    }

    pub(in crate::app) async fn audit_task(&self, who: &Principal, action: &str, task: &str) -> Result<(), AppError> {
        let row = self.repo.task(task).await?;
        let cluster = match row.and_then(|row| row.cluster_id) {
            Some(id) => self.repo.cluster(id).await?.map(|cluster| cluster.name),
            None => None,
        };
        Ok(self.audit(who, cluster.as_deref(), action, task, "", "done").await?)
    }

    pub(crate) async fn remove_nodes(&self, nodes: Vec<NodeRow>) -> Result<(), RepoError> {
        for node in nodes {
            self.repo.remove_node(node).await?;
        }
        Ok(())
    }

    /// Removes luci's own records of a canceled task.
    async fn clean_up(&self, task: &Task, steps: &[Step]) -> Result<(), RepoError> {
        let Ok(input) = input(task) else { return Ok(()) };
        let has_written = |step: &Step| step.step == join::Step::Conf.name() && step.state == StepState::Done;
        match (input, task.cluster_id) {
            // The cluster exists on a node, so luci must keep it in order to destroy it.
            (Input::CreateCluster { .. }, Some(cluster)) if steps.iter().any(has_written) => {
                self.repo.set_cluster_state(cluster, ClusterState::Managed).await
            }
            (Input::CreateCluster { .. }, Some(cluster)) => {
                self.watchers.stop(cluster);
                self.repo.remove_cluster(cluster).await
            }
            (Input::ImportCluster { node }, None) => self.repo.remove_node(node).await,
            (Input::TakeOver { nodes, .. }, None) => self.remove_nodes(nodes).await,
            (Input::HandBack { nodes }, None) => {
                self.remove_nodes(nodes.into_iter().map(|(row, _)| row).collect()).await
            }
            _ if task.kind == TaskKind::Drill => self.repo.end_drill(&task.id, DrillResult::Aborted).await.map(drop),
            (Input::AddNode { node }, Some(cluster)) => {
                // Once the configuration names the node it belongs to the cluster and is deleted like any other.
                let Some(row) = self.repo.node(node).await? else { return Ok(()) };
                let named = match self.repo.newest_conf(cluster).await? {
                    Some(conf) => names_node(&conf.text, &row.name),
                    None => false,
                };
                if named { Ok(()) } else { self.repo.remove_node(node).await }
            }
            _ => Ok(()),
        }
    }
}
