//! Tags of clusters, and the tags that limit an operator to some services.

use std::collections::{BTreeMap, BTreeSet};

use super::{Repo, Result};
use crate::ids::{ClusterId, UserId};

/// The tags of the services that an account can operate, by cluster.
pub type TagGrants = BTreeMap<ClusterId, BTreeSet<String>>;

impl Repo {
    /// `tags` are separated by commas.
    pub async fn set_cluster_tags(&self, cluster: ClusterId, tags: &str) -> Result<()> {
        self.query("UPDATE clusters SET tags = $2 WHERE id = $1").bind(cluster).bind(tags).execute(&self.pool).await?;
        Ok(())
    }

    pub async fn tag_grants_of(&self, user: UserId) -> Result<TagGrants> {
        let sql = "SELECT cluster_id, tag FROM tag_grants WHERE user_id = $1";
        let rows: Vec<(ClusterId, String)> = self.query_as(sql).bind(user).fetch_all(&self.pool).await?;
        let mut grants = TagGrants::new();
        for (cluster, tag) in rows {
            grants.entry(cluster).or_default().insert(tag);
        }
        Ok(grants)
    }

    /// Those of all accounts that have any.
    pub async fn tag_grants(&self) -> Result<BTreeMap<UserId, TagGrants>> {
        let rows: Vec<(UserId, ClusterId, String)> =
            self.query_as("SELECT user_id, cluster_id, tag FROM tag_grants").fetch_all(&self.pool).await?;
        let mut grants: BTreeMap<UserId, TagGrants> = BTreeMap::new();
        for (user, cluster, tag) in rows {
            grants.entry(user).or_default().entry(cluster).or_default().insert(tag);
        }
        Ok(grants)
    }

    /// Atomically replaces those of an account.
    pub async fn set_tag_grants(&self, user: UserId, grants: &TagGrants) -> Result<()> {
        let mut tx = self.pool.begin().await?;
        self.query("DELETE FROM tag_grants WHERE user_id = $1").bind(user).execute(&mut tx).await?;
        for (cluster, tags) in grants {
            for tag in tags {
                let sql = "INSERT INTO tag_grants (user_id, cluster_id, tag) VALUES ($1, $2, $3)";
                self.query(sql).bind(user).bind(cluster).bind(tag).execute(&mut tx).await?;
            }
        }
        Ok(tx.commit().await?)
    }
}
