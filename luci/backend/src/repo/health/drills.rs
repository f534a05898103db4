//! Drills: what was predicted, and what was observed.

use schemars::JsonSchema;
use serde::Serialize;

use crate::clock;
use crate::ids::ClusterId;
use crate::repo::{Repo, Result, from_json, to_json};

pub use procedures::drills::{
    DrillClients, DrillConnection, DrillEffect, DrillReport, DrillResult, DrillService, DrillTarget,
};

/// The number of reports that are kept for each cluster.
pub const DRILLS_MAX: i64 = 100;

/// A drill. Its ID is that of its task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Drill {
    pub id: String,
    #[serde(skip)]
    pub cluster: ClusterId,
    pub user: String,
    pub at: i64,
    /// When luci caused the failure.
    pub caused_at: Option<i64>,
    pub ended_at: Option<i64>,
    pub result: DrillResult,
    #[serde(flatten)]
    pub report: DrillReport,
}

#[derive(sqlx::FromRow)]
struct StoredDrill {
    id: String,
    cluster_id: ClusterId,
    user_name: String,
    at: i64,
    caused_at: Option<i64>,
    ended_at: Option<i64>,
    #[sqlx(try_from = "String")]
    result: DrillResult,
    report: String,
}

impl StoredDrill {
    fn drill(self) -> Result<Drill> {
        let Self { id, cluster_id: cluster, user_name: user, at, caused_at, ended_at, result, report } = self;
        Ok(Drill { id, cluster, user, at, caused_at, ended_at, result, report: from_json("drill", &report)? })
    }
}

impl Repo {
    /// Stores a new drill unless it exists, and deletes the oldest beyond `DRILLS_MAX`.
    pub async fn add_drill(&self, drill: &Drill) -> Result<()> {
        self.query(
            "INSERT INTO drills (id, cluster_id, user_name, at, result, report) VALUES ($1, $2, $3, $4, $5, $6)
             ON CONFLICT (id) DO NOTHING",
        )
        .bind(&drill.id)
        .bind(drill.cluster)
        .bind(&drill.user)
        .bind(drill.at)
        .bind(drill.result.name())
        .bind(to_json("drill", &drill.report)?)
        .execute(&self.pool)
        .await?;
        self.query(
            "DELETE FROM drills WHERE cluster_id = $1 AND id NOT IN
             (SELECT id FROM drills WHERE cluster_id = $1 ORDER BY at DESC LIMIT $2)",
        )
        .bind(drill.cluster)
        .bind(DRILLS_MAX)
        .execute(&self.pool)
        .await?;
        Ok(())
    }

    pub async fn drill(&self, id: &str) -> Result<Option<Drill>> {
        let sql = "SELECT * FROM drills WHERE id = $1";
        let stored: Option<StoredDrill> = self.query_as(sql).bind(id).fetch_optional(&self.pool).await?;
        stored.map(StoredDrill::drill).transpose()
    }

    /// The latest drills of a cluster, newest first.
    pub async fn drills(&self, cluster: ClusterId, limit: i64) -> Result<Vec<Drill>> {
        let sql = "SELECT * FROM drills WHERE cluster_id = $1 ORDER BY at DESC LIMIT $2";
        let stored: Vec<StoredDrill> = self.query_as(sql).bind(cluster).bind(limit).fetch_all(&self.pool).await?;
        stored.into_iter().map(StoredDrill::drill).collect()
    }

    /// ID, start and result of the latest drill that is running or has caused its failure.
    pub async fn last_drill(&self, cluster: ClusterId) -> Result<Option<(String, i64, DrillResult)>> {
        let sql = "SELECT * FROM drills WHERE cluster_id = $1
                   AND (caused_at IS NOT NULL OR ended_at IS NULL) ORDER BY at DESC LIMIT 1";
        let stored: Option<StoredDrill> = self.query_as(sql).bind(cluster).fetch_optional(&self.pool).await?;
        Ok(stored.map(|drill| (drill.id, drill.at, drill.result)))
    }

    /// Records that the failure is caused now. Succeeds only once, and not after the drill has ended.
    pub async fn mark_drill_caused(&self, id: &str) -> Result<bool> {
        let sql = "UPDATE drills SET caused_at = $2 WHERE id = $1 AND caused_at IS NULL AND ended_at IS NULL";
        Ok(self.query(sql).bind(id).bind(clock::now_ms()).execute(&self.pool).await?.rows_affected() == 1)
    }

    pub async fn set_drill_report(&self, id: &str, report: &DrillReport) -> Result<()> {
        let sql = "UPDATE drills SET report = $2 WHERE id = $1 AND ended_at IS NULL";
        self.query(sql).bind(id).bind(to_json("drill", report)?).execute(&self.pool).await?;
        Ok(())
    }

    /// Returns whether the drill was still running.
    pub async fn end_drill(&self, id: &str, result: DrillResult) -> Result<bool> {
        let sql = "UPDATE drills SET result = $2, ended_at = $3 WHERE id = $1 AND ended_at IS NULL";
        let done = self.query(sql).bind(id).bind(result.name()).bind(clock::now_ms()).execute(&self.pool).await?;
        Ok(done.rows_affected() == 1)
    }
}
