//! Downtimes of services. They outlive the events from which they were computed.

use schemars::JsonSchema;

use crate::ids::ClusterId;
use crate::repo::{Repo, Result};

/// Maximum number of downtimes per cluster, about 2 MB. Beyond it, the oldest is deleted and the time before it becomes
/// unknown.
pub const DOWNTIMES_MAX: i64 = 20_000;

/// Why a service did not run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, sqlx::Type, serde::Serialize, JsonSchema)]
#[sqlx(type_name = "TEXT", rename_all = "lowercase")]
#[serde(rename_all = "lowercase")]
pub enum DowntimeKind {
    /// A failure.
    Unplanned,
    /// An operator stopped, moved or disabled the service.
    Planned,
    /// luci was off, or no member responded.
    Unknown,
}

/// A period in which a service did not run. Without a service: a period in which the cluster's state was unknown.
#[derive(Debug, Clone, PartialEq, Eq, sqlx::FromRow, serde::Serialize, JsonSchema)]
pub struct Downtime {
    pub service: String,
    pub kind: DowntimeKind,
    pub from_at: i64,
    /// `None` while ongoing.
    pub until_at: Option<i64>,
}

/// The period in which luci tracks a service. Without a service: the cluster, up to the last time its state was known.
#[derive(Debug, Clone, PartialEq, Eq, sqlx::FromRow)]
pub struct TrackedPeriod {
    pub service: String,
    pub since_at: i64,
    pub until_at: Option<i64>,
}

/// Changes to store.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Changes {
    pub followed: Vec<TrackedPeriod>,
    pub gone: Vec<Downtime>,
    pub put: Vec<Downtime>,
}

impl Changes {
    pub fn is_empty(&self) -> bool {
        self.followed.is_empty() && self.gone.is_empty() && self.put.is_empty()
    }
}

impl Repo {
    pub async fn followed(&self, cluster: ClusterId) -> Result<Vec<TrackedPeriod>> {
        let sql = "SELECT service, since_at, until_at FROM followed WHERE cluster_id = $1";
        Ok(self.query_as(sql).bind(cluster).fetch_all(&self.pool).await?)
    }

    /// Downtimes that lasted until after `since`, in order.
    pub async fn downtimes(&self, cluster: ClusterId, since: i64) -> Result<Vec<Downtime>> {
        Ok(self
            .query_as(
                "SELECT service, kind, from_at, until_at FROM downtimes
                 WHERE cluster_id = $1 AND (until_at IS NULL OR until_at > $2) ORDER BY from_at, service, kind",
            )
            .bind(cluster)
            .bind(since)
            .fetch_all(&self.pool)
            .await?)
    }

    pub async fn change_downtimes(&self, cluster: ClusterId, changes: &Changes) -> Result<()> {
        let mut tx = self.pool.begin().await?;
        for one in &changes.followed {
            self.query(
                "INSERT INTO followed (cluster_id, service, since_at, until_at) VALUES ($1, $2, $3, $4)
                 ON CONFLICT (cluster_id, service) DO UPDATE SET since_at = excluded.since_at,
                     until_at = excluded.until_at",
            )
            .bind(cluster)
            .bind(&one.service)
            .bind(one.since_at)
            .bind(one.until_at)
            .execute(&mut tx)
            .await?;
        }
        for one in &changes.gone {
            self.query("DELETE FROM downtimes WHERE cluster_id = $1 AND service = $2 AND kind = $3 AND from_at = $4")
                .bind(cluster)
                .bind(&one.service)
                .bind(one.kind)
                .bind(one.from_at)
                .execute(&mut tx)
                .await?;
        }
        for one in &changes.put {
            self.query(
                "INSERT INTO downtimes (cluster_id, service, kind, from_at, until_at) VALUES ($1, $2, $3, $4, $5)
                 ON CONFLICT (cluster_id, service, kind, from_at) DO UPDATE SET until_at = excluded.until_at",
            )
            .bind(cluster)
            .bind(&one.service)
            .bind(one.kind)
            .bind(one.from_at)
            .bind(one.until_at)
            .execute(&mut tx)
            .await?;
        }
        tx.commit().await?;
        Ok(())
    }

    /// Deletes the oldest downtimes beyond `most` and shortens the tracked period, which would otherwise count as
    /// uptime.
    pub async fn trim_downtimes(&self, cluster: ClusterId, most: i64) -> Result<()> {
        let first_gone: Option<(i64,)> = self
            .query_as(
                "SELECT COALESCE(until_at, from_at) FROM downtimes WHERE cluster_id = $1
                 ORDER BY from_at DESC LIMIT 1 OFFSET $2",
            )
            .bind(cluster)
            .bind(most)
            .fetch_optional(&self.pool)
            .await?;
        let Some((last,)) = first_gone else { return Ok(()) };
        let mut tx = self.pool.begin().await?;
        for sql in [
            "UPDATE followed SET since_at = $2 + 1 WHERE cluster_id = $1 AND since_at <= $2",
            "DELETE FROM downtimes WHERE cluster_id = $1 AND until_at <= $2",
            "DELETE FROM followed WHERE cluster_id = $1 AND until_at <= $2 AND service <> ''",
        ] {
            self.query(sql).bind(cluster).bind(last).execute(&mut tx).await?;
        }
        tx.commit().await?;
        Ok(())
    }
}
