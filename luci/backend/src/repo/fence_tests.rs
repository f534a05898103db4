//! Test results of fence methods: non-disruptive checks and power cycles.

use serde::{Deserialize, Serialize};

use super::{Repo, Result};
use crate::ids::ClusterId;

pub use procedures::fence_tests::{ProofVerdict, Rung, RungVerdict};

/// One check, run from one node: a stored `fence_test::Check`.
#[derive(Debug, Clone, PartialEq, Eq, sqlx::FromRow, Deserialize)]
pub struct RungResult {
    /// The node that is to be fenced.
    pub node: String,
    /// The node that queried the device.
    pub tester: String,
    pub method: String,
    pub device: String,
    #[sqlx(try_from = "String")]
    pub rung: Rung,
    #[sqlx(try_from = "String")]
    pub verdict: RungVerdict,
    pub code: Option<i64>,
    pub output: String,
    pub duration_ms: i64,
    pub at: i64,
    pub methods: String,
}

/// A stored `fence_test::PowerCycle`, with its task.
#[derive(Debug, Clone, PartialEq, Eq, sqlx::FromRow, Serialize, Deserialize)]
pub struct ProofCard {
    pub task_id: String,
    pub cluster_id: ClusterId,
    pub node: String,
    pub user_name: String,
    pub methods: String,
    pub standby: bool,
    pub boot_before: String,
    pub fenced_before: Option<String>,
    pub asked_at: i64,
    pub lost_at: Option<i64>,
    pub method: Option<String>,
    pub fencer: Option<String>,
    pub answer: String,
    pub fenced_at: Option<i64>,
    pub boot_after: Option<String>,
    pub back_at: Option<i64>,
    #[sqlx(try_from = "String")]
    pub verdict: ProofVerdict,
}

impl Repo {
    /// Stores the result of a check, replacing the previous one.
    pub async fn store_rung(&self, cluster: ClusterId, result: &RungResult) -> Result<()> {
        self.query(
            "INSERT INTO fence_tests
             (cluster_id, node, tester, method, device, rung, verdict, code, output, duration_ms, at, methods)
             VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12)
             ON CONFLICT (cluster_id, node, tester, method, device, rung) DO UPDATE SET verdict = excluded.verdict,
                 code = excluded.code, output = excluded.output, duration_ms = excluded.duration_ms, at = excluded.at,
                 methods = excluded.methods",
        )
        .bind(cluster)
        .bind(&result.node)
        .bind(&result.tester)
        .bind(&result.method)
        .bind(&result.device)
        .bind(result.rung.name())
        .bind(result.verdict.name())
        .bind(result.code)
        .bind(&result.output)
        .bind(result.duration_ms)
        .bind(result.at)
        .bind(&result.methods)
        .execute(&self.pool)
        .await?;
        Ok(())
    }

    /// The check results of a node's methods, in no particular order.
    pub async fn rungs(&self, cluster: ClusterId, node: &str) -> Result<Vec<RungResult>> {
        Ok(self
            .query_as(
                "SELECT node, tester, method, device, rung, verdict, code, output, duration_ms, at, methods
             FROM fence_tests WHERE cluster_id = $1 AND node = $2 ORDER BY method, device, tester",
            )
            .bind(cluster)
            .bind(node)
            .fetch_all(&self.pool)
            .await?)
    }

    /// Inserts or updates a power cycle record.
    pub async fn store_proof(&self, card: &ProofCard) -> Result<()> {
        self.query(
            "INSERT INTO fence_proofs
             (task_id, cluster_id, node, user_name, methods, standby, boot_before, fenced_before, asked_at, lost_at,
              method, fencer, answer, fenced_at, boot_after, back_at, verdict)
             VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15, $16, $17)
             ON CONFLICT (task_id, node) DO UPDATE SET cluster_id = excluded.cluster_id,
                 user_name = excluded.user_name, methods = excluded.methods, standby = excluded.standby,
                 boot_before = excluded.boot_before, fenced_before = excluded.fenced_before,
                 asked_at = excluded.asked_at, lost_at = excluded.lost_at, method = excluded.method,
                 fencer = excluded.fencer, answer = excluded.answer, fenced_at = excluded.fenced_at,
                 boot_after = excluded.boot_after, back_at = excluded.back_at, verdict = excluded.verdict",
        )
        .bind(&card.task_id)
        .bind(card.cluster_id)
        .bind(&card.node)
        .bind(&card.user_name)
        .bind(&card.methods)
        .bind(card.standby)
        .bind(&card.boot_before)
        .bind(&card.fenced_before)
        .bind(card.asked_at)
        .bind(card.lost_at)
        .bind(&card.method)
        .bind(&card.fencer)
        .bind(&card.answer)
        .bind(card.fenced_at)
        .bind(&card.boot_after)
        .bind(card.back_at)
        .bind(card.verdict.name())
        .execute(&self.pool)
        .await?;
        Ok(())
    }

    /// The power cycle record of a node in a task.
    pub async fn proof(&self, task: &str, node: &str) -> Result<Option<ProofCard>> {
        let query = self.query_as("SELECT * FROM fence_proofs WHERE task_id = $1 AND node = $2");
        Ok(query.bind(task).bind(node).fetch_optional(&self.pool).await?)
    }

    /// The latest power cycle record of each node of a cluster.
    pub async fn newest_proofs(&self, cluster: ClusterId) -> Result<Vec<ProofCard>> {
        Ok(self
            .query_as(
                "SELECT * FROM fence_proofs AS one WHERE cluster_id = $1 AND asked_at =
             (SELECT MAX(asked_at) FROM fence_proofs WHERE cluster_id = one.cluster_id AND node = one.node)",
            )
            .bind(cluster)
            .fetch_all(&self.pool)
            .await?)
    }
}
