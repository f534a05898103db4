//! Moves the history of a renamed service to its new name. The texts of events and the audit log stay as written.

use shared::ids::ServiceName;

use super::{Repo, Result};
use crate::ids::ClusterId;

/// `$2` is the old name, `$3` the new one. Rows that the new name already has give way where keys would collide.
const STATEMENTS: [&str; 5] = [
    "UPDATE events SET reported_as = COALESCE(reported_as, subject), subject = $3
     WHERE cluster_id = $1 AND subject_kind = 'service' AND subject = $2",
    "DELETE FROM followed WHERE cluster_id = $1 AND service = $3
     AND EXISTS (SELECT 1 FROM followed AS earlier WHERE earlier.cluster_id = $1 AND earlier.service = $2)",
    "UPDATE followed SET service = $3, until_at = NULL WHERE cluster_id = $1 AND service = $2",
    "DELETE FROM downtimes WHERE cluster_id = $1 AND service = $3 AND from_at IN
     (SELECT earlier.from_at FROM downtimes AS earlier WHERE earlier.cluster_id = $1 AND earlier.service = $2)",
    "UPDATE downtimes SET service = $3 WHERE cluster_id = $1 AND service = $2",
];

impl Repo {
    pub async fn rename_service(&self, cluster: ClusterId, old: &ServiceName, new: &ServiceName) -> Result<()> {
        let mut tx = self.pool.begin().await?;
        for sql in STATEMENTS {
            self.query(sql).bind(cluster).bind(old.as_str()).bind(new.as_str()).execute(&mut tx).await?;
        }
        Ok(tx.commit().await?)
    }
}
