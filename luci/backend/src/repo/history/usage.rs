//! The use of each node during the last day.

use management::wire::usage::Load;
use schemars::JsonSchema;
use serde::Serialize;

use crate::ids::NodeRow;
use crate::repo::{Repo, Result};

/// The time that one stored mean covers.
pub const STEP_MS: i64 = 5 * 60 * 1000;
/// How long means are kept.
pub const KEPT_MS: i64 = 24 * 3600 * 1000;

/// The mean use of a node during five minutes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
pub struct UsagePoint {
    /// The start of the five minutes.
    pub at: i64,
    pub load: Load,
}

type Row = (i64, i64, i64, i64, i64, i64, i64, i64);

impl Repo {
    /// Stores or replaces a mean, and removes those of the node that are too old.
    pub async fn store_usage(&self, node: NodeRow, point: &UsagePoint) -> Result<()> {
        let mut tx = self.pool.begin().await?;
        let old = "DELETE FROM node_usage WHERE node_id = $1 AND (at = $2 OR at < $3)";
        self.query(old).bind(node).bind(point.at).bind(point.at - KEPT_MS).execute(&mut tx).await?;
        let new = "INSERT INTO node_usage (node_id, at, processor_permille, memory_permille, disk_permille, read_rate, \
                   write_rate, receive_rate, send_rate) VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9)";
        let mut insert = self.query(new).bind(node).bind(point.at);
        for value in point.load.values() {
            insert = insert.bind(i64::try_from(value).unwrap_or(i64::MAX));
        }
        insert.execute(&mut tx).await?;
        Ok(tx.commit().await?)
    }

    /// The means of the day before `now`, oldest first.
    pub async fn usage_of(&self, node: NodeRow, now: i64) -> Result<Vec<UsagePoint>> {
        let sql = "SELECT at, processor_permille, memory_permille, disk_permille, read_rate, write_rate, receive_rate, \
                   send_rate FROM node_usage WHERE node_id = $1 AND at >= $2 AND at <= $3 ORDER BY at";
        let rows: Vec<Row> = self.query_as(sql).bind(node).bind(now - KEPT_MS).bind(now).fetch_all(&self.pool).await?;
        let point = |(at, processor, memory, disk, read, write, receive, send): Row| UsagePoint {
            at,
            load: Load::from_values([processor, memory, disk, read, write, receive, send].map(i64::unsigned_abs)),
        };
        Ok(rows.into_iter().map(point).collect())
    }
}
