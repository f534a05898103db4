//! Schedule and findings of cluster checks. A finding lasts from the first check that reports it to the first that does
//! not.

use management::health::checks::{Finding, Severity};

use crate::ids::{ChannelId, ClusterId};
use crate::repo::history::notifications::NewNotice;
use crate::repo::{Repo, Result, from_json, to_json};

/// Days to keep resolved problems.
pub const KEPT_DAYS: i64 = 90;
const KEPT_MS: i64 = KEPT_DAYS * 24 * 3600 * 1000;

/// The next and the last check of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, sqlx::FromRow)]
pub struct Schedule {
    /// In the past while the cluster is being checked.
    pub due_at: i64,
    pub ended_at: Option<i64>,
}

/// Which notifications were queued for a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, sqlx::Type)]
#[sqlx(type_name = "TEXT", rename_all = "lowercase")]
pub enum NotificationState {
    Nothing,
    /// The finding was reported.
    Begun,
    /// Its resolution was reported.
    Over,
}

/// A finding with its start and end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredFinding {
    pub finding: Finding,
    pub since_at: i64,
    /// `None` while unresolved.
    pub ended_at: Option<i64>,
    pub told: NotificationState,
}

impl StoredFinding {
    /// Whether this is a resolved problem.
    pub fn is_solved(&self) -> bool {
        self.ended_at.is_some() && self.finding.severity != Severity::Unknown
    }
}

#[derive(sqlx::FromRow)]
struct Row {
    finding: String,
    since_at: i64,
    ended_at: Option<i64>,
    told: NotificationState,
}

/// A message and the channels that get it.
pub type Message = (Vec<ChannelId>, NewNotice);

impl Repo {
    pub async fn check_schedule(&self, cluster: ClusterId) -> Result<Option<Schedule>> {
        let sql = "SELECT due_at, ended_at FROM check_schedule WHERE cluster_id = $1";
        Ok(self.query_as(sql).bind(cluster).fetch_optional(&self.pool).await?)
    }

    /// Sets when a cluster is checked next.
    pub async fn schedule_check(&self, cluster: ClusterId, due_at: i64) -> Result<()> {
        self.query(
            "INSERT INTO check_schedule (cluster_id, due_at) VALUES ($1, $2)
             ON CONFLICT (cluster_id) DO UPDATE SET due_at = excluded.due_at",
        )
        .bind(cluster)
        .bind(due_at)
        .execute(&self.pool)
        .await?;
        Ok(())
    }

    /// All findings of a cluster, including resolved ones, newest first.
    pub async fn check_findings(&self, cluster: ClusterId) -> Result<Vec<StoredFinding>> {
        let sql = "SELECT finding, since_at, ended_at, told FROM check_findings WHERE cluster_id = $1
                   ORDER BY since_at DESC, name";
        let rows: Vec<Row> = self.query_as(sql).bind(cluster).fetch_all(&self.pool).await?;
        let stored = |row: Row| {
            let finding = from_json("finding", &row.finding)?;
            Ok(StoredFinding { finding, since_at: row.since_at, ended_at: row.ended_at, told: row.told })
        };
        rows.into_iter().map(stored).collect()
    }

    /// Completes a check: stores its findings, their notifications and the next due time in one transaction.
    /// A partial check has no `next_at`, and leaves the schedule as it is.
    pub async fn end_check(
        &self,
        cluster: ClusterId,
        findings: &[StoredFinding],
        messages: &[Message],
        now: i64,
        next_at: Option<i64>,
    ) -> Result<()> {
        let mut tx = self.pool.begin().await?;
        for one in findings {
            self.query(
                "INSERT INTO check_findings (cluster_id, name, since_at, ended_at, finding, told)
                 VALUES ($1, $2, $3, $4, $5, $6) ON CONFLICT (cluster_id, name, since_at) DO UPDATE SET
                     ended_at = excluded.ended_at, finding = excluded.finding, told = excluded.told",
            )
            .bind(cluster)
            .bind(one.finding.key())
            .bind(one.since_at)
            .bind(one.ended_at)
            .bind(to_json("finding", &one.finding)?)
            .bind(one.told)
            .execute(&mut tx)
            .await?;
        }
        let old = "DELETE FROM check_findings WHERE cluster_id = $1 AND ended_at < $2";
        self.query(old).bind(cluster).bind(now - KEPT_MS).execute(&mut tx).await?;
        for (channels, notice) in messages {
            self.write_notice(&mut tx, channels, notice).await?;
        }
        if let Some(next_at) = next_at {
            let next = "UPDATE check_schedule SET due_at = $2, ended_at = $3 WHERE cluster_id = $1";
            self.query(next).bind(cluster).bind(next_at).bind(now).execute(&mut tx).await?;
        }
        tx.commit().await?;
        Ok(())
    }
}
