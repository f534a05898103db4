//! Tasks that outlive a request: their input and the progress on each node.

use model::sentence::Text;
use procedures::clusters::join;
use serde::Serialize;

use super::configuration::versions::StoredConf;
use super::nodes::Node;
use super::{Repo, Result, sentences};
use crate::clock;
use crate::ids::{ClusterId, NodeRow};

pub use procedures::{StepState, TaskKind};

/// A background task.
#[derive(Debug, Clone, sqlx::FromRow)]
pub struct Task {
    pub id: String,
    #[sqlx(try_from = "String")]
    pub kind: TaskKind,
    pub cluster_id: Option<ClusterId>,
    /// JSON of `app::tasks::inputs::Input`.
    pub input: String,
    pub state: TaskState,
    pub confirmed_at: Option<i64>,
    pub user_name: String,
    pub at: i64,
    pub ended_at: Option<i64>,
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
    /// The stored name of a step of its procedure.
    pub step: String,
    #[sqlx(try_from = "String")]
    pub state: StepState,
    pub text: String,
    sentence: String,
    pub started_at: Option<i64>,
    pub ended_at: Option<i64>,
}

impl Step {
    /// The result or the error, for translation.
    pub fn said(&self) -> Text {
        sentences::text(&self.text, &self.sentence)
    }
}

impl Repo {
    /// Stores a task and its steps in one transaction.
    pub async fn add_task(&self, task: &Task, steps: &[(i64, NodeRow, &str)]) -> Result<()> {
        let mut tx = self.pool.begin().await?;
        self.query(
            "INSERT INTO tasks (id, kind, cluster_id, input, state, user_name, at) VALUES ($1, $2, $3, $4, $5, $6, $7)",
        )
        .bind(&task.id)
        .bind(task.kind.name())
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
            .bind(*step)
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

    /// Without those of `ccs`.
    async fn own_tasks(&self, sql: &'static str) -> Result<Vec<Task>> {
        let mut tasks: Vec<Task> = self.query_as(sql).fetch_all(&self.pool).await?;
        tasks.retain(|task| !task.is_of_ccs());
        Ok(tasks)
    }

    pub async fn running_tasks(&self) -> Result<Vec<Task>> {
        self.own_tasks("SELECT * FROM tasks WHERE state = 'running' ORDER BY at, id").await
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
        self.own_tasks("SELECT * FROM tasks WHERE state IN ('running', 'confirm', 'failed') ORDER BY at, id").await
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

    /// Like `set_task_state`, unless an administrator has canceled the task meanwhile.
    pub async fn leave_running(&self, id: &str, state: TaskState) -> Result<()> {
        let ended = matches!(state, TaskState::Done | TaskState::GivenUp).then(clock::now_ms);
        let sql = "UPDATE tasks SET state = $2, ended_at = $3 WHERE id = $1 AND state = 'running'";
        self.query(sql).bind(id).bind(state).bind(ended).execute(&self.pool).await?;
        Ok(())
    }

    /// Asks a running task to stop; false if it is not running.
    pub async fn request_stop(&self, task: &str) -> Result<bool> {
        let done = self
            .query("UPDATE tasks SET stop_requested_at = $2 WHERE id = $1 AND state = 'running'")
            .bind(task)
            .bind(clock::now_ms())
            .execute(&self.pool)
            .await?;
        Ok(done.rows_affected() == 1)
    }

    pub async fn is_stop_requested(&self, task: &str) -> Result<bool> {
        let row: Option<(String,)> = self
            .query_as("SELECT id FROM tasks WHERE id = $1 AND stop_requested_at IS NOT NULL")
            .bind(task)
            .fetch_optional(&self.pool)
            .await?;
        Ok(row.is_some())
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
        self.query(
            "UPDATE task_steps SET state = 'waiting', text = '', sentence = '' WHERE task_id = $1 AND state = 'failed'",
        )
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
        let reset = self.query("UPDATE tasks SET confirmed_at = NULL, input = $2 WHERE id = $1 AND state = 'failed'");
        if reset.bind(&task.id).bind(&task.input).execute(&mut tx).await?.rows_affected() != 1 {
            return Ok(false);
        }
        // The input of a pairing holds its address until it has succeeded.
        for node in nodes.iter().filter(|_| task.kind != TaskKind::PairNode) {
            self.query("UPDATE nodes SET name = $2, host = $3, port = $4, fingerprint = NULL WHERE id = $1")
                .bind(node.id)
                .bind(node.name.as_str())
                .bind(&node.host)
                .bind(i64::from(node.port))
                .execute(&mut tx)
                .await?;
        }
        for node in nodes {
            self.query("UPDATE task_steps SET state = 'failed' WHERE task_id = $1 AND node_id = $2 AND step = $3")
                .bind(&task.id)
                .bind(node.id)
                .bind(join::Step::Contact.name())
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
        .bind(state.name())
        .bind(text.as_str())
        .bind(ended)
        .bind(now)
        .bind(sentences::column(text))
        .execute(&self.pool)
        .await?;
        Ok(())
    }

    /// Shows what a step waits for.
    pub async fn set_step_text(&self, task: &str, stage: i64, node: NodeRow, text: &Text) -> Result<()> {
        self.query("UPDATE task_steps SET text = $4, sentence = $5 WHERE task_id = $1 AND stage = $2 AND node_id = $3")
            .bind(task)
            .bind(stage)
            .bind(node)
            .bind(text.as_str())
            .bind(sentences::column(text))
            .execute(&self.pool)
            .await?;
        Ok(())
    }

    /// What a procedure has noted with one of its steps; empty if there is nothing.
    pub async fn step_memo(&self, task: &str, node: NodeRow, step: &str) -> Result<String> {
        let sql = "SELECT memo FROM task_steps WHERE task_id = $1 AND node_id = $2 AND step = $3";
        let row: Option<(String,)> =
            self.query_as(sql).bind(task).bind(node).bind(step).fetch_optional(&self.pool).await?;
        Ok(row.map(|(memo,)| memo).unwrap_or_default())
    }

    pub async fn set_step_memo(&self, task: &str, node: NodeRow, step: &str, memo: &str) -> Result<()> {
        let sql = "UPDATE task_steps SET memo = $4 WHERE task_id = $1 AND node_id = $2 AND step = $3";
        let done = self.query(sql).bind(task).bind(node).bind(step).bind(memo).execute(&self.pool).await?;
        // The procedure would go on without its note.
        if done.rows_affected() == 0 { Err(sqlx::Error::RowNotFound.into()) } else { Ok(()) }
    }
}
