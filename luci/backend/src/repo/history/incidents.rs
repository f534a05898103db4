//! Recorded incidents, and how far the events of each cluster are recorded. `incidents` defines their JSON.

use super::events::Event;
use crate::ids::ClusterId;
use crate::repo::{Repo, Result, to_json};

/// Maximum number of incidents per cluster; beyond it, the oldest are deleted.
const INCIDENTS_MAX: i64 = 20_000;

/// An incident as a row.
#[derive(Debug, Clone, PartialEq, Eq, sqlx::FromRow)]
pub struct StoredIncident {
    /// The IDs of its first and its last event.
    pub id: i64,
    pub last_event: i64,
    /// `i64::MAX` while it lasts.
    pub until_at: i64,
    /// A settled row never changes.
    pub settled: bool,
    pub data: String,
}

/// What one pass over the events stores.
#[derive(Debug, Default)]
pub struct IncidentChanges {
    pub progress: Option<String>,
    pub gone: Vec<i64>,
    pub put: Vec<StoredIncident>,
    /// Events that luci created.
    pub events: Vec<Event>,
}

impl Repo {
    /// Empty before the first event is recorded.
    pub async fn incident_progress(&self, cluster: ClusterId) -> Result<String> {
        let sql = "SELECT data FROM incident_progress WHERE cluster_id = $1";
        let row: Option<(String,)> = self.query_as(sql).bind(cluster).fetch_optional(&self.pool).await?;
        Ok(row.map(|(data,)| data).unwrap_or_default())
    }

    /// The next events by ID.
    pub async fn events_after(&self, cluster: ClusterId, event: i64, most: usize) -> Result<Vec<Event>> {
        let sql = "SELECT id, at, subject_kind, subject, severity, kind, text, reason, data FROM events
                   WHERE cluster_id = $1 AND id > $2 ORDER BY id LIMIT $3";
        let most = i64::try_from(most).unwrap_or(i64::MAX);
        Ok(self.query_as(sql).bind(cluster).bind(event).bind(most).fetch_all(&self.pool).await?)
    }

    pub async fn unsettled_incidents(&self, cluster: ClusterId) -> Result<Vec<StoredIncident>> {
        let sql = "SELECT id, last_event, until_at, settled, data FROM incidents WHERE cluster_id = $1 AND NOT settled";
        Ok(self.query_as(sql).bind(cluster).fetch_all(&self.pool).await?)
    }

    /// The incidents that lasted until `since` or longer; at most the `most` that ended last.
    pub async fn incidents_since(&self, cluster: ClusterId, since: i64, most: i64) -> Result<Vec<String>> {
        let sql = "SELECT data FROM incidents WHERE cluster_id = $1 AND until_at >= $2 ORDER BY until_at DESC LIMIT $3";
        let rows: Vec<(String,)> =
            self.query_as(sql).bind(cluster).bind(since).bind(most).fetch_all(&self.pool).await?;
        Ok(rows.into_iter().map(|(data,)| data).collect())
    }

    /// The incidents between whose first and last event one of these lies.
    pub async fn incidents_around(&self, cluster: ClusterId, events: &[i64]) -> Result<Vec<String>> {
        let (Some(&first), Some(&last)) = (events.iter().min(), events.iter().max()) else { return Ok(Vec::new()) };
        let sql = "SELECT id, last_event FROM incidents WHERE cluster_id = $1 AND last_event >= $2 AND id <= $3";
        let spans: Vec<(i64, i64)> =
            self.query_as(sql).bind(cluster).bind(first).bind(last).fetch_all(&self.pool).await?;
        let around = spans.into_iter().filter(|(from, to)| events.iter().any(|event| (from..=to).contains(&event)));
        let ids: Vec<String> = around.map(|(id, _)| id.to_string()).collect();
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        let sql = format!("SELECT data FROM incidents WHERE cluster_id = $1 AND id IN ({})", ids.join(", "));
        let rows: Vec<(String,)> = self.query_as(sqlx::AssertSqlSafe(sql)).bind(cluster).fetch_all(&self.pool).await?;
        Ok(rows.into_iter().map(|(data,)| data).collect())
    }

    /// Stores all changes or none.
    pub async fn change_incidents(&self, cluster: ClusterId, changes: &IncidentChanges) -> Result<()> {
        let mut tx = self.pool.begin().await?;
        if let Some(progress) = &changes.progress {
            let sql = "INSERT INTO incident_progress (cluster_id, data) VALUES ($1, $2)
                       ON CONFLICT (cluster_id) DO UPDATE SET data = excluded.data";
            self.query(sql).bind(cluster).bind(progress).execute(&mut tx).await?;
        }
        for &id in &changes.gone {
            let sql = "DELETE FROM incidents WHERE cluster_id = $1 AND id = $2 AND NOT settled";
            self.query(sql).bind(cluster).bind(id).execute(&mut tx).await?;
        }
        for one in &changes.put {
            let sql = "INSERT INTO incidents (cluster_id, id, last_event, until_at, settled, data)
                       VALUES ($1, $2, $3, $4, $5, $6)
                       ON CONFLICT (cluster_id, id) DO UPDATE SET last_event = excluded.last_event,
                           until_at = excluded.until_at, settled = excluded.settled, data = excluded.data
                       WHERE NOT incidents.settled";
            let query = self.query(sql).bind(cluster).bind(one.id).bind(one.last_event).bind(one.until_at);
            query.bind(one.settled).bind(&one.data).execute(&mut tx).await?;
        }
        for one in &changes.events {
            let sql = "INSERT INTO events (cluster_id, at, subject_kind, subject, severity, kind, text, data)
                       VALUES ($1, $2, $3, $4, $5, $6, $7, $8)";
            let query = self.query(sql).bind(cluster).bind(one.at).bind(&one.subject_kind).bind(&one.subject);
            let query = query.bind(&one.severity).bind(&one.kind).bind(&one.text);
            query.bind(to_json("event", &one.data)?).execute(&mut tx).await?;
        }
        Ok(tx.commit().await?)
    }

    /// Deletes the incidents that ended before this time, and those beyond `INCIDENTS_MAX`. Returns their number.
    pub(super) async fn remove_older_incidents(&self, cluster: ClusterId, before: i64) -> Result<u64> {
        let sql = "DELETE FROM incidents WHERE cluster_id = $1 AND settled AND (until_at < $2 OR until_at <=
                   (SELECT until_at FROM incidents WHERE cluster_id = $1 ORDER BY until_at DESC LIMIT 1 OFFSET $3))";
        let done = self.query(sql).bind(cluster).bind(before).bind(INCIDENTS_MAX).execute(&self.pool).await?;
        Ok(done.rows_affected())
    }
}
