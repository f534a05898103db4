//! Deletes old data to bound the database size: events, incidents, finished requests and tasks, and superseded
//! versions. Only `audit_files` deletes audit entries.

use crate::ids::ClusterId;
use crate::repo::{Repo, Result};

/// Default history retention in days; `LUCI_KEEP_DAYS` overrides it.
pub const KEEP_DAYS: u32 = 400;
/// Default number of days to keep audit entries in the database; `LUCI_KEEP_AUDIT_DAYS` overrides it.
pub const KEEP_AUDIT_DAYS: u32 = 1100;
/// Number of recent versions to keep regardless of age.
pub const VERSIONS_KEPT: i64 = 100;
/// Maximum number of versions per cluster: seven months at one version per hour.
pub const VERSIONS_MAX: i64 = 5_000;
/// Maximum number of events per cluster: one year of failing and recovering every minute.
pub const EVENTS_MAX: i64 = 1_000_000;
/// Rows deleted per batch, so that other writers are not blocked for long.
const CHUNK: u64 = 1_000;

impl Repo {
    /// Deletes rows older than `before` and returns their number.
    pub async fn remove_older(&self, cluster: ClusterId, before: i64) -> Result<u64> {
        let first_kept: Option<(i64,)> = self
            .query_as("SELECT at FROM events WHERE cluster_id = $1 ORDER BY at DESC LIMIT 1 OFFSET $2")
            .bind(cluster)
            .bind(EVENTS_MAX)
            .fetch_optional(&self.pool)
            .await?;
        let events_before = first_kept.map_or(before, |(at,)| before.max(at));
        let mut removed = 0;
        for (sql, before) in [
            (
                "DELETE FROM events WHERE id IN
                 (SELECT id FROM events WHERE cluster_id = $1 AND at < $2 ORDER BY at LIMIT $3)",
                events_before,
            ),
            (
                "DELETE FROM requests WHERE id IN
                 (SELECT id FROM requests WHERE cluster_id = $1 AND at < $2 AND ended_at IS NOT NULL LIMIT $3)",
                before,
            ),
            (
                // A fencing test result applies until the same node is tested again.
                "DELETE FROM tasks WHERE id IN
                 (SELECT id FROM tasks WHERE cluster_id = $1 AND ended_at < $2 AND state IN ('done', 'given-up')
                  AND NOT EXISTS (SELECT 1 FROM fence_proofs AS own WHERE task_id = tasks.id AND asked_at =
                      (SELECT max(asked_at) FROM fence_proofs WHERE cluster_id = $1 AND node = own.node)) LIMIT $3)",
                before,
            ),
        ] {
            loop {
                let query = self.query(sql).bind(cluster).bind(before).bind(i64::try_from(CHUNK).unwrap_or(i64::MAX));
                let rows = query.execute(&self.pool).await?.rows_affected();
                removed += rows;
                if rows < CHUNK {
                    break;
                }
            }
        }
        removed += self.remove_older_incidents(cluster, before).await?;
        Ok(removed + self.remove_older_versions(cluster, before).await?)
    }

    /// Deletes finished tasks without a cluster, such as a cancelled import.
    pub async fn remove_older_tasks(&self, before: i64) -> Result<u64> {
        let sql = "DELETE FROM tasks WHERE cluster_id IS NULL AND ended_at < $1 AND state IN ('done', 'given-up')";
        Ok(self.query(sql).bind(before).execute(&self.pool).await?.rows_affected())
    }

    async fn remove_older_versions(&self, cluster: ClusterId, before: i64) -> Result<u64> {
        let done = self
            .query(
                "DELETE FROM conf_versions WHERE cluster_id = $1
                 AND (at < $2 OR version < (SELECT min(version) FROM (SELECT version FROM conf_versions
                                            WHERE cluster_id = $1 ORDER BY version DESC LIMIT $4) AS kept))
                 AND version NOT IN (SELECT base FROM drafts WHERE cluster_id = $1)
                 AND version < (SELECT min(version) FROM (SELECT version FROM conf_versions
                                WHERE cluster_id = $1 AND accepted ORDER BY version DESC LIMIT $3) AS newest)",
            )
            .bind(cluster)
            .bind(before)
            .bind(VERSIONS_KEPT)
            .bind(VERSIONS_MAX)
            .execute(&self.pool)
            .await?;
        Ok(done.rows_affected())
    }
}

#[cfg(test)]
mod tests {
    use model::ids::{ConfVersion, Time};
    use model::status::{Fact, FactKind, FactSeverity, Subject};

    use super::*;
    use crate::repo::clusters::ClusterState;
    use crate::repo::configuration::versions::{ConfOrigin, StoredConf};
    use crate::repo::history::events::{EventFilter, ReceivedEvents};

    #[tokio::test]
    async fn versions_over_limit_are_deleted_regardless_of_age() {
        let folder = tempfile::tempdir().expect("folder");
        let repo = Repo::open(&folder.path().join("luci.db")).await.expect("database");
        let cluster = repo.add_cluster("alpha", ClusterState::Managed).await.expect("added").expect("new");
        let sql = "WITH RECURSIVE n (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM n WHERE n < $2)
                   INSERT INTO conf_versions (cluster_id, version, digest, text, message, origin, at, accepted)
                   SELECT $1, n, n, '', '', 'luci', 1000, 1 FROM n";
        repo.query(sql).bind(cluster).bind(VERSIONS_MAX + 7).execute(&repo.pool).await.expect("written");
        assert_eq!(repo.remove_older(cluster, 0).await.expect("removed"), 7);
        assert_eq!(repo.remove_older(cluster, 0).await.expect("removed"), 0);
    }

    #[tokio::test]
    async fn retention_deletes_old_history_but_keeps_newest_versions() {
        let folder = tempfile::tempdir().expect("folder");
        let repo = Repo::open(&folder.path().join("luci.db")).await.expect("database");
        let cluster = repo.add_cluster("alpha", ClusterState::Managed).await.expect("added").expect("new");
        let fact = |at: u64| Fact {
            at: Time(at * 10_000),
            subject: Subject::Cluster,
            severity: FactSeverity::Info,
            kind: FactKind::NodeLeft,
            text: "node1 left".into(),
            reason: None,
            detail: None,
        };
        let facts: Vec<Fact> = (0..2_500).map(fact).collect();
        repo.store_facts(cluster, &facts, &mut ReceivedEvents::default()).await.expect("stored");
        for version in 1..=130 {
            let conf = StoredConf {
                version: ConfVersion(version),
                digest: version.to_string().into(),
                text: String::new(),
                author: None,
                message: "".into(),
                origin: ConfOrigin::Luci,
                at: i64::try_from(version).expect("small"),
                accepted: true,
            };
            repo.store_conf(cluster, &conf).await.expect("stored");
        }
        let removed = repo.remove_older(cluster, 24_000_000).await.expect("removed");
        assert_eq!(removed, 2_400 + 30);
        assert_eq!(repo.events(cluster, &EventFilter::default(), 5_000).await.expect("events").len(), 100);
        let versions = repo.confs(cluster).await.expect("versions");
        assert_eq!((versions.len(), versions.last().map(|conf| conf.version)), (100, Some(ConfVersion(31))));
        assert_eq!(repo.remove_older(cluster, 24_000_000).await.expect("removed"), 0);
    }
}
