//! What a rolling maintenance stores beside its task: the request to stop, and the state of each node before its turn.

use serde::{Deserialize, Serialize};
use shared::ids::{BootId, Time};
use shared::sentence::Text;

use super::tasks::{Step, StepKind};
use super::{Repo, Result, sentences};
use crate::clock;
use crate::ids::NodeRow;

/// The state of a node before its maintenance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeBefore {
    /// The node was in standby already, and stays so.
    pub standby: bool,
    /// The node's latest fencing.
    pub fenced_at: Option<Time>,
    /// Saved just before the reboot.
    pub boot_id: Option<BootId>,
}

impl Repo {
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

    /// Shows what a running step waits for.
    pub async fn set_step_text(&self, task: &str, step: &Step, text: &Text) -> Result<()> {
        self.query("UPDATE task_steps SET text = $4, sentence = $5 WHERE task_id = $1 AND stage = $2 AND node_id = $3")
            .bind(task)
            .bind(step.stage)
            .bind(step.node)
            .bind(text.as_str())
            .bind(sentences::column(text))
            .execute(&self.pool)
            .await?;
        Ok(())
    }

    /// `None` until the maintenance of the node has begun.
    pub async fn node_before(&self, task: &str, node: NodeRow) -> Result<Option<NodeBefore>> {
        let row: Option<(String,)> = self
            .query_as("SELECT memo FROM task_steps WHERE task_id = $1 AND node_id = $2 AND step = $3")
            .bind(task)
            .bind(node)
            .bind(StepKind::Standby)
            .fetch_optional(&self.pool)
            .await?;
        Ok(row.and_then(|(memo,)| serde_json::from_str(&memo).ok()))
    }

    pub async fn set_node_before(&self, task: &str, node: NodeRow, before: &NodeBefore) -> Result<()> {
        self.query("UPDATE task_steps SET memo = $4 WHERE task_id = $1 AND node_id = $2 AND step = $3")
            .bind(task)
            .bind(node)
            .bind(StepKind::Standby)
            .bind(serde_json::to_string(before).unwrap_or_default())
            .execute(&self.pool)
            .await?;
        Ok(())
    }
}
