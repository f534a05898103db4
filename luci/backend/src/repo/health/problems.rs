//! Problems that were accepted, and problems about which a notification was queued.

use std::collections::BTreeMap;

use management::health::Acceptance;

use super::checks::Message;
use crate::clock;
use crate::ids::ClusterId;
use crate::repo::history::notifications::Severity;
use crate::repo::{Repo, Result};

/// A problem whose beginning was reported.
#[derive(Debug, Clone, PartialEq, Eq, sqlx::FromRow)]
pub struct ReportedProblem {
    /// The key of the problem.
    pub name: String,
    pub severity: Severity,
    pub summary: String,
    pub since_at: i64,
}

impl Repo {
    /// The acceptances that have not ended, by the key of their problem.
    pub async fn acceptances(&self, cluster: ClusterId, now: i64) -> Result<BTreeMap<String, Acceptance>> {
        let sql =
            "SELECT name, user_name, reason, until_at FROM accepted_problems WHERE cluster_id = $1 AND until_at > $2";
        let rows: Vec<(String, String, String, i64)> =
            self.query_as(sql).bind(cluster).bind(now).fetch_all(&self.pool).await?;
        let acceptance = |(key, by, reason, until)| (key, Acceptance { by, reason, until: clock::time(until) });
        Ok(rows.into_iter().map(acceptance).collect())
    }

    /// Stores or replaces the acceptance of a problem; `None` withdraws it.
    pub async fn set_acceptance(&self, cluster: ClusterId, key: &str, acceptance: Option<&Acceptance>) -> Result<()> {
        let mut tx = self.pool.begin().await?;
        let old = "DELETE FROM accepted_problems WHERE cluster_id = $1 AND (name = $2 OR until_at < $3)";
        self.query(old).bind(cluster).bind(key).bind(clock::now_ms()).execute(&mut tx).await?;
        if let Some(Acceptance { by, reason, until }) = acceptance {
            self.query(
                "INSERT INTO accepted_problems (cluster_id, name, user_name, reason, until_at) VALUES ($1, $2, $3, $4, $5)",
            )
            .bind(cluster)
            .bind(key)
            .bind(by)
            .bind(reason)
            .bind(clock::ms(*until))
            .execute(&mut tx)
            .await?;
        }
        Ok(tx.commit().await?)
    }

    pub async fn reported_problems(&self, cluster: ClusterId) -> Result<Vec<ReportedProblem>> {
        let sql = "SELECT name, severity, summary, since_at FROM reported_problems WHERE cluster_id = $1 ORDER BY name";
        Ok(self.query_as(sql).bind(cluster).fetch_all(&self.pool).await?)
    }

    /// Replaces the reported problems of a cluster and queues the messages about the difference, in one transaction.
    pub async fn report_problems(
        &self,
        cluster: ClusterId,
        problems: &[ReportedProblem],
        messages: &[Message],
    ) -> Result<()> {
        let mut tx = self.pool.begin().await?;
        self.query("DELETE FROM reported_problems WHERE cluster_id = $1").bind(cluster).execute(&mut tx).await?;
        for ReportedProblem { name, severity, summary, since_at } in problems {
            self.query("INSERT INTO reported_problems (cluster_id, name, severity, summary, since_at) VALUES ($1, $2, $3, $4, $5)")
                .bind(cluster)
                .bind(name)
                .bind(*severity)
                .bind(summary)
                .bind(*since_at)
                .execute(&mut tx)
                .await?;
        }
        for (channels, notice) in messages {
            self.write_notice(&mut tx, channels, notice).await?;
        }
        Ok(tx.commit().await?)
    }
}
