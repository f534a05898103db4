//! Archives audit entries: they are written to a file, then deleted from the table. The database rejects any other
//! deletion.

use super::audit::{AuditEntry, NewAudit};
use crate::clock;
use crate::repo::{Repo, Result};

/// A file that holds removed entries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuditFile {
    pub first_id: i64,
    pub last_id: i64,
    pub name: String,
    /// Checksum of the whole file, to detect later changes.
    pub sha256: String,
}

impl Repo {
    /// The oldest entries, up to the first one that is not older than `before`.
    pub async fn audit_before(&self, before: i64, limit: i64) -> Result<Vec<AuditEntry>> {
        let first_kept: Option<(i64,)> = self
            .query_as("SELECT id FROM audit WHERE at >= $1 ORDER BY id LIMIT 1")
            .bind(before)
            .fetch_optional(&self.pool)
            .await?;
        Ok(self
            .query_as("SELECT * FROM audit WHERE id < $1 ORDER BY id LIMIT $2")
            .bind(first_kept.map_or(i64::MAX, |(id,)| id))
            .bind(limit)
            .fetch_all(&self.pool)
            .await?)
    }

    /// Removes the entries that a file holds. `entry` records this in the audit log itself.
    pub async fn remove_audit(&self, file: &AuditFile, entry: &NewAudit<'_>) -> Result<()> {
        let mut tx = self.pool.begin().await?;
        self.query("INSERT INTO audit_files (first_id, last_id, name, sha256, at) VALUES ($1, $2, $3, $4, $5)")
            .bind(file.first_id)
            .bind(file.last_id)
            .bind(&file.name)
            .bind(&file.sha256)
            .bind(clock::now_ms())
            .execute(&mut tx)
            .await?;
        self.query("DELETE FROM audit WHERE id BETWEEN $1 AND $2")
            .bind(file.first_id)
            .bind(file.last_id)
            .execute(&mut tx)
            .await?;
        self.insert_audit(entry).execute(&mut tx).await?;
        Ok(tx.commit().await?)
    }
}
