//! Long-running work: stores a task with its steps and wakes `tasks`, which runs it. Passwords stay in memory and
//! are never stored.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use management::api::PairRequest;
use management::storage;
use serde::{Deserialize, Serialize};
use shared::conf::Edit;
use shared::ids::{ConfDigest, NodeName, ServiceName};
use shared::sentence;
use tokio::sync::Notify;

use super::clusters::check_host_name;
use super::conf::{first_version, names_node};
use super::setup::Setup;
use super::templates::Creation;
use super::{App, AppError, Who};
use crate::clock;
use crate::ids::{ClusterId, NodeRow};
use crate::repo::RepoError;
use crate::repo::drafts::{Step as DraftStep, StepContent};
use crate::repo::drills::{DrillReport, DrillTarget};
use crate::repo::nodes::{NewNode, Node};
use crate::repo::tasks::{Step, StepKind, StepState, Task, TaskKind, TaskState};

/// The credentials for pairing with a node.
#[derive(Clone)]
pub enum PairSecret {
    /// The password of the system user `ricci`.
    Password(String),
    /// Printed by `ricci token` on the node.
    Token(String),
}

impl std::fmt::Debug for PairSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("PairSecret(not shown)")
    }
}

impl PairSecret {
    pub(crate) fn request(&self, label: &str) -> PairRequest {
        let label = label.to_owned();
        match self {
            Self::Password(password) => PairRequest::Password { password: password.clone(), label },
            Self::Token(token) => PairRequest::Token { token: token.clone(), label },
        }
    }
}

/// Secrets of running tasks, in memory only.
#[derive(Clone, Default)]
pub(crate) struct Secrets(Arc<Mutex<HashMap<(String, NodeRow), PairSecret>>>);

impl Secrets {
    pub(crate) fn put(&self, task: &str, node: NodeRow, secret: PairSecret) {
        self.lock().insert((task.to_owned(), node), secret);
    }

    pub(crate) fn of(&self, task: &str, node: NodeRow) -> Option<PairSecret> {
        self.lock().get(&(task.to_owned(), node)).cloned()
    }

    pub(crate) fn forget(&self, task: &str) {
        self.lock().retain(|(of, _), _| of != task);
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<(String, NodeRow), PairSecret>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The parameters of a task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "task", rename_all = "kebab-case")]
pub enum Input {
    CreateCluster {
        nodes: Vec<NodeRow>,
    },
    ImportCluster {
        node: NodeRow,
    },
    AddNode {
        node: NodeRow,
    },
    PairNode {
        node: NodeRow,
    },
    DeleteNode {
        node: NodeRow,
        name: NodeName,
        out_of_reach: bool,
    },
    /// The names outlive the cluster's records.
    DestroyCluster {
        name: String,
        nodes: Vec<(NodeRow, NodeName)>,
    },
    /// `testers`: the nodes that may have to fence it. `power`: up to a real power cycle.
    ProveFencing {
        node: NodeRow,
        name: NodeName,
        testers: Vec<NodeRow>,
        power: bool,
    },
    /// `nodes`: in the order of their turns.
    Maintenance {
        nodes: Vec<NodeRow>,
        update: bool,
        reboot: bool,
    },
    /// `report`: the prediction.
    Drill {
        report: Box<DrillReport>,
    },
    CreateService(Box<Creation>),
    /// `nodes`: where the service starts, in this order.
    Rehearse {
        service: ServiceName,
        nodes: Vec<NodeRow>,
    },
    /// `host`: `None` removes the witness.
    Witness {
        nodes: Vec<NodeRow>,
        host: Option<String>,
    },
    /// `answers`: to the questions of the import. The task reads the CIB itself, because it contains passwords.
    TakeOver {
        nodes: Vec<NodeRow>,
        answers: BTreeMap<String, String>,
        /// See `take_over::preview_digest`.
        previewed: ConfDigest,
    },
    /// The names outlive the cluster's records.
    HandBack {
        nodes: Vec<(NodeRow, NodeName)>,
    },
    /// `stages`: which node does what, as planned when the storage was checked.
    Storage {
        plan: storage::Plan,
        stages: Vec<Vec<(NodeRow, storage::Step)>>,
    },
}

/// A new task.
#[derive(Debug)]
pub struct Plan {
    pub kind: TaskKind,
    pub cluster: Option<ClusterId>,
    pub input: Input,
}

impl Plan {
    /// Stages in order; the steps of one stage run in parallel.
    fn stages(&self) -> Vec<(StepKind, Vec<NodeRow>)> {
        use StepKind::{
            Adopt, ClusterConf, ComeBack, Conf, Contact, Drain, FenceTest, Forget, Key, Leave, MakeKey, Member, Pair,
            PowerCycle, Start, Storage, StorageCompare,
        };
        match &self.input {
            Input::CreateCluster { nodes } => {
                let (first, rest) = nodes.split_at(1.min(nodes.len()));
                vec![
                    (Contact, nodes.clone()),
                    (Pair, nodes.clone()),
                    (MakeKey, first.to_vec()),
                    (Key, rest.to_vec()),
                    (Conf, nodes.clone()),
                    (Start, nodes.clone()),
                    (Member, nodes.clone()),
                ]
            }
            Input::ImportCluster { node } => {
                vec![(Contact, vec![*node]), (Pair, vec![*node]), (Adopt, vec![*node])]
            }
            Input::PairNode { node } => vec![(Contact, vec![*node]), (Pair, vec![*node])],
            Input::AddNode { node } => vec![
                (Contact, vec![*node]),
                (Pair, vec![*node]),
                (Key, vec![*node]),
                (ClusterConf, vec![WHOLE_CLUSTER]),
                (Conf, vec![*node]),
                (Start, vec![*node]),
                (Member, vec![*node]),
            ],
            Input::DeleteNode { out_of_reach: true, .. } => vec![(ClusterConf, vec![WHOLE_CLUSTER])],
            Input::DeleteNode { node, .. } => {
                vec![(Leave, vec![*node]), (ClusterConf, vec![WHOLE_CLUSTER]), (Forget, vec![*node])]
            }
            Input::Witness { nodes, host: Some(_) } => vec![
                (StepKind::WitnessCertificate, nodes.clone()),
                (StepKind::WitnessConf, vec![WHOLE_CLUSTER]),
                (StepKind::WitnessVote, nodes.clone()),
            ],
            Input::Witness { nodes, host: None } => {
                vec![(StepKind::WitnessConf, vec![WHOLE_CLUSTER]), (StepKind::WitnessCertificate, nodes.clone())]
            }
            Input::TakeOver { nodes, .. } => vec![
                (Contact, nodes.clone()),
                (Pair, nodes.clone()),
                (StepKind::TakeOverCheck, vec![WHOLE_CLUSTER]),
                (StepKind::TakeOverRecheck, vec![WHOLE_CLUSTER]),
                (StepKind::TakeOverHold, vec![WHOLE_CLUSTER]),
                (StepKind::StopPacemaker, nodes.clone()),
                (StepKind::StartRgmanager, nodes.clone()),
                (StepKind::TakeOverEnd, vec![WHOLE_CLUSTER]),
            ],
            Input::HandBack { nodes } => vec![
                (StepKind::HandBackCheck, vec![WHOLE_CLUSTER]),
                (StepKind::HandBackRelease, vec![WHOLE_CLUSTER]),
                (StepKind::StartPacemaker, nodes.iter().map(|(row, _)| *row).collect()),
                (StepKind::HandBackEnd, vec![WHOLE_CLUSTER]),
            ],
            Input::CreateService(creation) => creation.stages.clone(),
            Input::Rehearse { nodes, .. } => nodes.iter().map(|node| (StepKind::ServiceStart, vec![*node])).collect(),
            Input::DestroyCluster { nodes, .. } => {
                let rows: Vec<NodeRow> = nodes.iter().map(|(row, _)| *row).collect();
                vec![(Leave, rows.clone()), (Forget, rows)]
            }
            Input::Storage { stages, .. } => {
                let rows = |stage: &Vec<(NodeRow, storage::Step)>| stage.iter().map(|(node, _)| *node).collect();
                stages
                    .iter()
                    .map(|stage| (Storage, rows(stage)))
                    .chain([(StorageCompare, vec![WHOLE_CLUSTER])])
                    .collect()
            }
            Input::Maintenance { nodes, update, reboot } => {
                let mut turn = vec![StepKind::Standby];
                turn.extend(update.then_some(StepKind::UpdatePackages));
                turn.extend(reboot.then_some(StepKind::Reboot));
                turn.extend([StepKind::Healthy, StepKind::EndStandby]);
                nodes.iter().flat_map(|node| turn.iter().map(move |step| (*step, vec![*node]))).collect()
            }
            Input::Drill { report } => {
                let mut steps = vec![StepKind::CauseFailure, StepKind::ObserveRecovery];
                steps.extend(matches!(report.target, DrillTarget::Node(_)).then_some(StepKind::AwaitNode));
                steps.push(StepKind::RestorePlacement);
                steps.into_iter().map(|step| (step, vec![WHOLE_CLUSTER])).collect()
            }
            Input::ProveFencing { node, testers, power, .. } => {
                let mut stages = vec![(FenceTest, testers.clone())];
                if *power {
                    stages.extend([(Drain, vec![*node]), (PowerCycle, vec![*node]), (ComeBack, vec![*node])]);
                }
                stages
            }
        }
    }
}

/// Represents the whole cluster in a step.
pub const WHOLE_CLUSTER: NodeRow = NodeRow(0);

/// Parses the stored parameters of a task.
pub fn input(task: &Task) -> Result<Input, AppError> {
    serde_json::from_str(&task.input).map_err(|error| AppError::Internal(error.to_string()))
}

/// Whether the name and address of the step's node can be corrected: no node has a configuration with them yet.
pub fn is_correctable(task: &Task, step: &Step) -> bool {
    task.state == TaskState::Failed
        && matches!(task.kind, TaskKind::CreateCluster | TaskKind::AddNode)
        && step.state == StepState::Failed
        && matches!(step.step, StepKind::Contact | StepKind::Pair)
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

/// The queue of tasks that are ready to run.
#[derive(Clone, Default)]
pub(crate) struct Woken {
    tasks: Arc<Mutex<BTreeSet<String>>>,
    more: Arc<Notify>,
}

impl Woken {
    pub(crate) fn wake(&self, task: String) {
        self.lock().insert(task);
        self.more.notify_one();
    }

    /// Waits until a task is ready.
    pub(crate) async fn take(&self) -> BTreeSet<String> {
        loop {
            let tasks = std::mem::take(&mut *self.lock());
            if !tasks.is_empty() {
                return tasks;
            }
            self.more.notified().await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.tasks.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl App {
    /// Writes a task with its steps and wakes it; returns its ID.
    pub(super) async fn begin(
        &self,
        who: &Who,
        plan: Plan,
        nodes: Vec<(NodeRow, Option<PairSecret>)>,
    ) -> Result<String, AppError> {
        let task = Task {
            id: uuid::Uuid::new_v4().to_string(),
            kind: plan.kind,
            cluster_id: plan.cluster,
            input: serde_json::to_string(&plan.input).map_err(|error| AppError::Internal(error.to_string()))?,
            state: TaskState::Running,
            confirmed_at: None,
            user_name: who.name.clone(),
            at: clock::now_ms(),
            ended_at: None,
        };
        let mut steps = Vec::new();
        for (stage, (step, nodes)) in (1i64..).zip(plan.stages()) {
            steps.extend(nodes.into_iter().map(|node| (stage, node, step)));
        }
        for (node, secret) in nodes {
            if let Some(secret) = secret {
                self.secrets.put(&task.id, node, secret);
            }
        }
        self.repo.add_task(&task, &steps).await?;
        self.woken.wake(task.id.clone());
        self.watchers.touch(plan.cluster);
        Ok(task.id)
    }

    /// Continues a task whose fingerprints or checks the user has seen.
    pub async fn confirm_task(&self, who: &Who, task: &str) -> Result<(), AppError> {
        if !self.repo.confirm_task(task).await? {
            return Err(AppError::Conflict("this task is not waiting for confirmation".into()));
        }
        let is_checked = super::take_over::checked_at(&self.repo.steps(task).await?).is_some();
        self.audit_task(who, if is_checked { "confirm-task" } else { "confirm-fingerprints" }, task).await?;
        self.woken.wake(task.to_owned());
        Ok(())
    }

    /// Corrects nodes that could not be reached or paired. After a change, the fingerprints must be confirmed again.
    pub async fn correct_nodes(
        &self,
        who: &Who,
        id: &str,
        corrections: Vec<(NodeRow, NewNode)>,
    ) -> Result<(), AppError> {
        if corrections.is_empty() {
            return Ok(());
        }
        let too_late = || AppError::Conflict("this node can no longer be changed; reload the page".into());
        let task = self.repo.task(id).await?.ok_or_else(too_late)?;
        let steps = self.repo.steps(id).await?;
        if !corrections.iter().all(|(row, _)| steps.iter().any(|step| step.node == *row && is_correctable(&task, step)))
        {
            return Err(too_late());
        }
        let cluster = self.repo.cluster(task.cluster_id.ok_or_else(too_late)?).await?.ok_or_else(too_late)?;
        let mut nodes = self.repo.nodes_of(cluster.id).await?;
        let changed = apply_corrections(&mut nodes, corrections)?;
        if changed.is_empty() {
            return Ok(());
        }
        let names: Vec<NodeName> = nodes.into_iter().map(|node| node.name).collect();
        let new_name =
            |name: NodeName| changed.iter().find(|(old, _)| *old == name).map_or(name, |(_, node)| node.name.clone());
        let stored = self.repo.newest_conf(cluster.id).await?;
        let setup = stored.map(|stored| Setup::read(&stored.text, new_name)).unwrap_or_default();
        let first = (task.kind == TaskKind::CreateCluster)
            .then(|| first_version(&cluster.name, &names, &setup, &task.user_name))
            .transpose()?;
        let corrected: Vec<&Node> = changed.iter().map(|(_, node)| node).collect();
        if !self.repo.correct_task_nodes(&task, &corrected, first.as_ref()).await? {
            return Err(too_late());
        }
        if let Some(user) = self.repo.user_by_name(&task.user_name).await?
            && let Some(mut draft) = self.repo.draft(cluster.id, user.id).await?
        {
            rename_in_domains(&mut draft.steps, &changed);
            self.repo.set_draft(cluster.id, user.id, draft.base, &draft.steps).await?;
        }
        for (old, Node { name, host, port, .. }) in &changed {
            self.audit(
                who,
                Some(&cluster.name),
                "correct-node",
                old.as_str(),
                &format!("{name} ({host}:{port})"),
                "done",
            )
            .await?;
        }
        self.watchers.nudge(cluster.id);
        Ok(())
    }

    /// Retries the failed steps, with new passwords where entered.
    pub async fn retry_task(&self, who: &Who, task: &str, secrets: Vec<(NodeRow, PairSecret)>) -> Result<(), AppError> {
        for (node, secret) in secrets {
            self.secrets.put(task, node, secret);
        }
        if !self.repo.retry_task(task).await? {
            return Err(AppError::Conflict("this task has not failed".into()));
        }
        self.audit_task(who, "retry-task", task).await?;
        self.woken.wake(task.to_owned());
        Ok(())
    }

    /// Cancels a task that cannot be completed. Completed steps are not undone; the task's page lists them.
    pub async fn give_up_task(&self, who: &Who, task_id: &str) -> Result<(), AppError> {
        let task = self.repo.task(task_id).await?;
        let task = task.ok_or_else(|| AppError::NoSuch { what: "task", name: task_id.to_owned() })?;
        if !matches!(task.state, TaskState::Failed | TaskState::Confirm) {
            return Err(AppError::Conflict("only waiting or failed tasks can be canceled".into()));
        }
        self.repo.set_task_state(task_id, TaskState::GivenUp).await?;
        self.secrets.forget(task_id);
        self.audit_task(who, "give-up-task", task_id).await?;
        self.clean_up(&task).await?;
        self.watchers.touch(task.cluster_id);
        Ok(())
    }

    pub(super) async fn audit_task(&self, who: &Who, action: &str, task: &str) -> Result<(), AppError> {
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
    async fn clean_up(&self, task: &Task) -> Result<(), RepoError> {
        let Ok(input) = input(task) else { return Ok(()) };
        match (input, task.cluster_id) {
            (Input::CreateCluster { .. }, Some(cluster)) => {
                self.watchers.stop(cluster);
                self.repo.remove_cluster(cluster).await
            }
            (Input::ImportCluster { node }, None) => self.repo.remove_node(node).await,
            (Input::TakeOver { nodes, .. }, None) => self.remove_nodes(nodes).await,
            (Input::HandBack { nodes }, None) => {
                self.remove_nodes(nodes.into_iter().map(|(row, _)| row).collect()).await
            }
            (Input::ProveFencing { .. }, _) => {
                // Ends the standby that the fence test started.
                if let Some(card) = self.repo.proof(&task.id).await?
                    && let Err(error) = self.end_standby(task, &card).await
                {
                    let error = shared::chain(&error);
                    tracing::warn!(task = task.id, error, "the standby of the node is not ended");
                }
                Ok(())
            }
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
