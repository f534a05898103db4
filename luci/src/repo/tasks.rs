//! Tasks that outlive a request: their input and the progress on each node.

use serde::{Deserialize, Serialize};
use shared::sentence::Text;

use super::nodes::Node;
use super::versions::StoredConf;
use super::{Repo, Result, sentences};
use crate::clock;
use crate::ids::{ClusterId, NodeRow};

/// A background task.
#[derive(Debug, Clone, sqlx::FromRow)]
pub struct Task {
    pub id: String,
    pub kind: TaskKind,
    pub cluster_id: Option<ClusterId>,
    /// JSON of `tasks::Input`.
    pub input: String,
    pub state: TaskState,
    pub confirmed_at: Option<i64>,
    pub user_name: String,
    pub at: i64,
    pub ended_at: Option<i64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, sqlx::Type, Serialize, Deserialize, schemars::JsonSchema)]
#[sqlx(type_name = "TEXT", rename_all = "kebab-case")]
#[serde(rename_all = "kebab-case")]
pub enum TaskKind {
    CreateCluster,
    ImportCluster,
    AddNode,
    PairNode,
    DeleteNode,
    DestroyCluster,
    ProveFencing,
    Storage,
    Maintenance,
    CreateService,
    Rehearse,
    Drill,
    Witness,
    TakeOver,
    HandBack,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, sqlx::Type, Serialize, schemars::JsonSchema)]
#[sqlx(type_name = "TEXT", rename_all = "kebab-case")]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum TaskState {
    Running,
    /// Waits for an operator to confirm the fingerprints.
    Confirm,
    /// Waits for an operator to retry or cancel.
    Failed,
    Done,
    GivenUp,
}

/// One step on one node; `node` 0 stands for the cluster as a whole.
#[derive(Debug, Clone, sqlx::FromRow)]
pub struct Step {
    pub stage: i64,
    #[sqlx(rename = "node_id")]
    pub node: NodeRow,
    pub step: StepKind,
    pub state: StepState,
    pub text: String,
    sentence: String,
    pub started_at: Option<i64>,
    pub ended_at: Option<i64>,
}

/// The type of a step. All steps are idempotent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, sqlx::Type, Serialize, Deserialize, schemars::JsonSchema)]
#[sqlx(type_name = "TEXT", rename_all = "kebab-case")]
#[serde(rename_all = "kebab-case")]
pub enum StepKind {
    /// Fetch the node's certificate.
    Contact,
    /// Authenticate to the node once; both sides pin certificates.
    Pair,
    /// Import the cluster from the node's cluster.conf.
    Adopt,
    /// Generate the cluster key on the first node.
    MakeKey,
    /// Copy the cluster key to the node.
    Key,
    /// A new configuration version, through the running cluster.
    ClusterConf,
    /// cluster.conf on a node that is not running the cluster yet.
    Conf,
    /// Start the cluster on the node.
    Start,
    /// Wait until the node is a member.
    Member,
    /// Stop the cluster on the node; its services move away first.
    Leave,
    /// Delete the key and configuration on the node.
    Forget,
    /// Run the non-disruptive fencing checks from this node.
    FenceTest,
    /// The node's services move away.
    Drain,
    /// The cluster fences the node.
    PowerCycle,
    /// Wait for the node to return, and compare its boot ID.
    ComeBack,
    /// A drill fences its node, or makes its service fail.
    CauseFailure,
    /// Wait until the cluster has recovered from a drill, and record what happened.
    ObserveRecovery,
    /// Wait until the node of a drill is a member again.
    AwaitNode,
    /// Move the services back to where they ran before a drill.
    RestorePlacement,
    /// A step of `management::storage`.
    Storage,
    /// Verify that all nodes see the same storage, and add the new volume to the configuration.
    StorageCompare,
    /// Stop the server of a new service, and disable it at boot.
    ServerStop,
    /// Copy its data to the shared disk, and create its account.
    ServerData,
    /// Change its configuration.
    ServerConfigure,
    /// Add the service to the configuration.
    ServiceSave,
    /// Wait until the copy of a new database on the node is ready.
    DatabaseCopy,
    /// Start the service, and wait for its client checks.
    ServiceStart,
    /// Put the node in standby for its maintenance, and wait until its services have moved.
    Standby,
    /// Update all packages of the node.
    UpdatePackages,
    /// Reboot the node, and wait for its new boot ID.
    Reboot,
    /// Wait until the node is a member and the cluster is healthy.
    Healthy,
    /// End the standby, and wait until the services have returned.
    EndStandby,
    /// Install the certificate of the witness on the node, or delete it.
    WitnessCertificate,
    /// Add the witness to the configuration, or remove it.
    WitnessConf,
    /// Wait until the node has the vote of the witness.
    WitnessVote,
    /// Import the CIB, and compare both cluster managers. Changes nothing.
    TakeOverCheck,
    /// The confirmation can come long after the check. Changes nothing.
    TakeOverRecheck,
    /// Write cluster.conf, set Pacemaker's maintenance mode, and check again.
    TakeOverHold,
    StopPacemaker,
    StartRgmanager,
    /// Wait until rgmanager has found the services, and add the cluster to luci.
    TakeOverEnd,
    /// Check that Pacemaker would know everything that runs. Changes nothing.
    HandBackCheck,
    /// All daemons exit, and the services keep running.
    HandBackRelease,
    StartPacemaker,
    /// Let Pacemaker probe, and end its maintenance mode.
    HandBackEnd,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, sqlx::Type, Serialize, schemars::JsonSchema)]
#[sqlx(type_name = "TEXT", rename_all = "kebab-case")]
#[serde(rename_all = "kebab-case")]
pub enum StepState {
    Waiting,
    Running,
    Done,
    Failed,
}

impl Step {
    /// The result or the error, for translation.
    pub fn said(&self) -> Text {
        sentences::text(&self.text, &self.sentence)
    }
}

impl Repo {
    /// Stores a task and its steps in one transaction.
    pub async fn add_task(&self, task: &Task, steps: &[(i64, NodeRow, StepKind)]) -> Result<()> {
        let mut tx = self.pool.begin().await?;
        self.query(
            "INSERT INTO tasks (id, kind, cluster_id, input, state, user_name, at) VALUES ($1, $2, $3, $4, $5, $6, $7)",
        )
        .bind(&task.id)
        .bind(task.kind)
        .bind(task.cluster_id)
        .bind(&task.input)
        .bind(task.state)
        .bind(&task.user_name)
        .bind(task.at)
        .execute(&mut tx)
        .await?;
        for (stage, node, step) in steps {
            self.query(
                "INSERT INTO task_steps (task_id, stage, node_id, step, state, text) VALUES ($1, $2, $3, $4, 'waiting', '')",
            )
            .bind(&task.id)
            .bind(stage)
            .bind(node)
            .bind(step)
            .execute(&mut tx)
            .await?;
        }
        tx.commit().await?;
        Ok(())
    }

    pub async fn task(&self, id: &str) -> Result<Option<Task>> {
        Ok(self.query_as("SELECT * FROM tasks WHERE id = $1").bind(id).fetch_optional(&self.pool).await?)
    }

    /// In order of stage and node.
    pub async fn steps(&self, task: &str) -> Result<Vec<Step>> {
        Ok(self
            .query_as(
                "SELECT stage, node_id, step, state, text, sentence, started_at, ended_at FROM task_steps
             WHERE task_id = $1 ORDER BY stage, node_id",
            )
            .bind(task)
            .fetch_all(&self.pool)
            .await?)
    }

    pub async fn running_tasks(&self) -> Result<Vec<Task>> {
        Ok(self.query_as("SELECT * FROM tasks WHERE state = 'running' ORDER BY at, id").fetch_all(&self.pool).await?)
    }

    /// Newest first.
    pub async fn recent_tasks(&self, limit: i64) -> Result<Vec<Task>> {
        Ok(self
            .query_as("SELECT * FROM tasks ORDER BY at DESC, id DESC LIMIT $1")
            .bind(limit)
            .fetch_all(&self.pool)
            .await?)
    }

    /// Tasks that are running or waiting for an operator.
    pub async fn open_tasks(&self) -> Result<Vec<Task>> {
        Ok(self
            .query_as("SELECT * FROM tasks WHERE state IN ('running', 'confirm', 'failed') ORDER BY at, id")
            .fetch_all(&self.pool)
            .await?)
    }

    pub async fn set_task_state(&self, id: &str, state: TaskState) -> Result<()> {
        let ended = matches!(state, TaskState::Done | TaskState::GivenUp).then(clock::now_ms);
        self.query("UPDATE tasks SET state = $2, ended_at = $3 WHERE id = $1")
            .bind(id)
            .bind(state)
            .bind(ended)
            .execute(&self.pool)
            .await?;
        Ok(())
    }

    pub async fn set_task_cluster(&self, id: &str, cluster: ClusterId) -> Result<()> {
        self.query("UPDATE tasks SET cluster_id = $2 WHERE id = $1").bind(id).bind(cluster).execute(&self.pool).await?;
        Ok(())
    }

    /// Moves a task from `confirm` to `running`; false if it was not awaiting confirmation.
    pub async fn confirm_task(&self, id: &str) -> Result<bool> {
        let done = self
            .query("UPDATE tasks SET state = 'running', confirmed_at = $2 WHERE id = $1 AND state = 'confirm'")
            .bind(id)
            .bind(clock::now_ms())
            .execute(&self.pool)
            .await?;
        Ok(done.rows_affected() == 1)
    }

    /// Moves a task from `failed` to `running` and requeues its failed steps; false if the task had not failed.
    pub async fn retry_task(&self, id: &str) -> Result<bool> {
        let mut tx = self.pool.begin().await?;
        let done = self
            .query("UPDATE tasks SET state = 'running' WHERE id = $1 AND state = 'failed'")
            .bind(id)
            .execute(&mut tx)
            .await?;
        if done.rows_affected() != 1 {
            return Ok(false);
        }
        self.query("UPDATE task_steps SET state = 'waiting' WHERE task_id = $1 AND state = 'failed'")
            .bind(id)
            .execute(&mut tx)
            .await?;
        tx.commit().await?;
        Ok(true)
    }

    /// Saves corrected nodes, repeats their connection step and voids the confirmation. `first` replaces the only
    /// configuration of a new cluster. Returns false if the task has not failed.
    pub async fn correct_task_nodes(&self, task: &Task, nodes: &[&Node], first: Option<&StoredConf>) -> Result<bool> {
        let mut tx = self.pool.begin().await?;
        let reset = self.query("UPDATE tasks SET confirmed_at = NULL WHERE id = $1 AND state = 'failed'");
        if reset.bind(&task.id).execute(&mut tx).await?.rows_affected() != 1 {
            return Ok(false);
        }
        for node in nodes {
            self.query("UPDATE nodes SET name = $2, host = $3, port = $4, fingerprint = NULL WHERE id = $1")
                .bind(node.id)
                .bind(node.name.as_str())
                .bind(&node.host)
                .bind(i64::from(node.port))
                .execute(&mut tx)
                .await?;
            self.query("UPDATE task_steps SET state = 'failed' WHERE task_id = $1 AND node_id = $2 AND step = $3")
                .bind(&task.id)
                .bind(node.id)
                .bind(StepKind::Contact)
                .execute(&mut tx)
                .await?;
        }
        if let Some(conf) = first {
            self.query("UPDATE conf_versions SET digest = $2, text = $3 WHERE cluster_id = $1 AND version = $4")
                .bind(task.cluster_id)
                .bind(conf.digest.as_str())
                .bind(&conf.text)
                .bind(i64::try_from(conf.version.0).unwrap_or(i64::MAX))
                .execute(&mut tx)
                .await?;
        }
        tx.commit().await?;
        Ok(true)
    }

    pub async fn set_step(&self, task: &str, stage: i64, node: NodeRow, state: StepState, text: &Text) -> Result<()> {
        let now = clock::now_ms();
        let ended = matches!(state, StepState::Done | StepState::Failed).then_some(now);
        self.query(
            "UPDATE task_steps SET state = $4, text = $5, ended_at = $6, sentence = $8,
                 started_at = CASE WHEN $4 = 'running' THEN $7 ELSE started_at END
             WHERE task_id = $1 AND stage = $2 AND node_id = $3",
        )
        .bind(task)
        .bind(stage)
        .bind(node)
        .bind(state)
        .bind(text.as_str())
        .bind(ended)
        .bind(now)
        .bind(sentences::column(text))
        .execute(&self.pool)
        .await?;
        Ok(())
    }
}
