//! Moves the history of a renamed service to its new name. The texts of events and the audit log stay as written.

use model::ids::{ConfDigest, ServiceName};

use crate::ids::ClusterId;
use crate::repo::{Repo, Result};

/// `$2` is the old name, `$3` the new one. Rows that the new name already has give way where keys would collide.
const STATEMENTS: [&str; 7] = [
    "UPDATE events SET reported_as = COALESCE(reported_as, subject), subject = $3
     WHERE cluster_id = $1 AND subject_kind = 'service' AND subject = $2",
    "DELETE FROM followed WHERE cluster_id = $1 AND service = $3
     AND EXISTS (SELECT 1 FROM followed AS earlier WHERE earlier.cluster_id = $1 AND earlier.service = $2)",
    "UPDATE followed SET service = $3, until_at = NULL WHERE cluster_id = $1 AND service = $2",
    "DELETE FROM downtimes WHERE cluster_id = $1 AND service = $3 AND from_at IN
     (SELECT earlier.from_at FROM downtimes AS earlier WHERE earlier.cluster_id = $1 AND earlier.service = $2)",
    "UPDATE downtimes SET service = $3 WHERE cluster_id = $1 AND service = $2",
    // In JSON, a name is a whole string: it contains no character that is escaped.
    r#"UPDATE incidents SET data = replace(data, '"' || $2 || '"', '"' || $3 || '"')
       WHERE cluster_id = $1 AND data <> replace(data, '"' || $2 || '"', '')"#,
    r#"UPDATE incident_progress SET data = replace(data, '"' || $2 || '"', '"' || $3 || '"') WHERE cluster_id = $1"#,
];

impl Repo {
    /// The configuration whose service names the history has.
    pub async fn named_by(&self, cluster: ClusterId) -> Result<Option<ConfDigest>> {
        let sql = "SELECT named_by FROM clusters WHERE id = $1 AND named_by <> ''";
        let row: Option<(String,)> = self.query_as(sql).bind(cluster).fetch_optional(&self.pool).await?;
        Ok(row.map(|(digest,)| digest.into()))
    }

    /// Atomically gives the history the names of a configuration. `renames`: old and new names, applied in order.
    pub async fn rename_services(
        &self,
        cluster: ClusterId,
        renames: &[(ServiceName, ServiceName)],
        named_by: &ConfDigest,
    ) -> Result<()> {
        let mut tx = self.pool.begin().await?;
        for (old, new) in renames {
            for sql in STATEMENTS {
                self.query(sql).bind(cluster).bind(old.as_str()).bind(new.as_str()).execute(&mut tx).await?;
            }
        }
        let sql = "UPDATE clusters SET named_by = $2 WHERE id = $1";
        self.query(sql).bind(cluster).bind(named_by.as_str()).execute(&mut tx).await?;
        Ok(tx.commit().await?)
    }
}
