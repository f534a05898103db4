//! Every version of a cluster's configuration that luci has seen or created.

use management::wire::api::ConfDocument;
use model::conf::load_view;
use model::conf::services::data_id;
use model::ids::{ConfDigest, ConfVersion, NodeName};
use model::sentence;
use model::sentence::Text;

use crate::clock;
use crate::ids::ClusterId;
use crate::repo::{Repo, Result, sentences};

/// One version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredConf {
    pub version: ConfVersion,
    pub digest: ConfDigest,
    pub text: String,
    /// The account that created the version, or rgmanager; `None` if somebody created it on a node.
    pub author: Option<String>,
    pub message: Text,
    pub origin: ConfOrigin,
    pub at: i64,
    /// False until the node's response is received.
    pub accepted: bool,
}

/// A version without its text, for lists.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfEntry {
    pub version: ConfVersion,
    pub digest: ConfDigest,
    pub author: Option<String>,
    pub message: Text,
    pub origin: ConfOrigin,
    pub at: i64,
    pub accepted: bool,
}

impl ConfEntry {
    /// Whether rgmanager has only recorded the data of a database in it, which nobody should undo.
    pub fn is_bookkeeping(&self) -> bool {
        self.origin == ConfOrigin::Node && self.author.is_some()
    }
}

impl From<&StoredConf> for ConfEntry {
    fn from(conf: &StoredConf) -> Self {
        let StoredConf { version, digest, author, message, origin, at, accepted, .. } = conf.clone();
        Self { version, digest, author, message, origin, at, accepted }
    }
}

/// Where a version was created.
#[derive(Debug, Clone, Copy, PartialEq, Eq, sqlx::Type)]
#[sqlx(type_name = "TEXT", rename_all = "lowercase")]
pub enum ConfOrigin {
    Luci,
    Node,
}

#[derive(sqlx::FromRow)]
struct Row {
    version: i64,
    digest: String,
    text: String,
    author: Option<String>,
    message: String,
    sentence: String,
    origin: ConfOrigin,
    at: i64,
    accepted: bool,
}

impl From<Row> for StoredConf {
    fn from(row: Row) -> Self {
        Self {
            version: ConfVersion(u64::try_from(row.version).unwrap_or(0)),
            digest: row.digest.into(),
            text: row.text,
            author: row.author,
            message: sentences::text(row.message, &row.sentence),
            origin: row.origin,
            at: row.at,
            accepted: row.accepted,
        }
    }
}

fn number(version: ConfVersion) -> i64 {
    i64::try_from(version.0).unwrap_or(i64::MAX)
}

impl Repo {
    /// Stores a version that luci has not created, but read from a node.
    pub async fn store_found_conf(
        &self,
        cluster: ClusterId,
        document: ConfDocument,
        node: &NodeName,
    ) -> Result<StoredConf> {
        let ConfDocument { version, digest, text, .. } = document;
        let before = self.newest_conf(cluster).await?.filter(|_| text.contains(data_id::DATA_ID));
        let views = before.and_then(|before| load_view(&before.text).zip(load_view(&text)));
        let (author, message) = match views.is_some_and(|(before, after)| data_id::is_only_change(&before, &after)) {
            true => (Some("rgmanager".to_owned()), sentence!("the cluster recorded the identity of a new database")),
            false => (None, sentence!("changed outside luci; read from {node}", node)),
        };
        let at = clock::now_ms();
        let conf = StoredConf {
            version,
            digest,
            text,
            author,
            message: message.into(),
            origin: ConfOrigin::Node,
            at,
            accepted: true,
        };
        self.store_conf(cluster, &conf).await?;
        Ok(conf)
    }

    /// The latest versions, newest first, without their texts, which can be a megabyte each.
    pub async fn confs(&self, cluster: ClusterId) -> Result<Vec<ConfEntry>> {
        self.latest_confs(cluster, 1000).await
    }

    /// At most `count` versions, newest first, without their texts.
    pub async fn latest_confs(&self, cluster: ClusterId, count: i64) -> Result<Vec<ConfEntry>> {
        let rows: Vec<Row> = self
            .query_as(
                "SELECT version, digest, '' AS text, author, message, sentence, origin, at, accepted FROM conf_versions
                 WHERE cluster_id = $1 ORDER BY version DESC, at DESC LIMIT $2",
            )
            .bind(cluster)
            .bind(count)
            .fetch_all(&self.pool)
            .await?;
        Ok(rows.into_iter().map(|row| ConfEntry::from(&StoredConf::from(row))).collect())
    }

    /// Digests of all versions.
    pub async fn conf_digests(&self, cluster: ClusterId) -> Result<Vec<ConfDigest>> {
        let query = self.query_as("SELECT digest FROM conf_versions WHERE cluster_id = $1").bind(cluster);
        let rows: Vec<(String,)> = query.fetch_all(&self.pool).await?;
        Ok(rows.into_iter().map(|(digest,)| ConfDigest(digest)).collect())
    }

    /// The newest version that is known to be accepted.
    pub async fn newest_conf(&self, cluster: ClusterId) -> Result<Option<StoredConf>> {
        let row: Option<Row> = self
            .query_as(
                "SELECT * FROM conf_versions WHERE cluster_id = $1 AND accepted ORDER BY version DESC, at DESC LIMIT 1",
            )
            .bind(cluster)
            .fetch_optional(&self.pool)
            .await?;
        Ok(row.map(StoredConf::from))
    }

    /// Digest of the newest version that is known to be accepted.
    pub async fn newest_digest(&self, cluster: ClusterId) -> Result<Option<ConfDigest>> {
        let row: Option<(String,)> = self.query_as(
            "SELECT digest FROM conf_versions WHERE cluster_id = $1 AND accepted ORDER BY version DESC, at DESC LIMIT 1",
        )
        .bind(cluster)
        .fetch_optional(&self.pool)
        .await?;
        Ok(row.map(|(digest,)| ConfDigest(digest)))
    }

    /// Time and digest of the accepted versions, newest first.
    pub async fn digests(&self, cluster: ClusterId) -> Result<Vec<(i64, ConfDigest)>> {
        let rows: Vec<(i64, String)> = self
            .query_as(
                "SELECT at, digest FROM conf_versions WHERE cluster_id = $1 AND accepted
             ORDER BY version DESC, at DESC LIMIT 1000",
            )
            .bind(cluster)
            .fetch_all(&self.pool)
            .await?;
        Ok(rows.into_iter().map(|(at, digest)| (at, ConfDigest(digest))).collect())
    }

    pub async fn conf(&self, cluster: ClusterId, version: ConfVersion) -> Result<Option<StoredConf>> {
        let row: Option<Row> = self.query_as(
            "SELECT * FROM conf_versions WHERE cluster_id = $1 AND version = $2 ORDER BY accepted DESC, at DESC LIMIT 1",
        )
        .bind(cluster)
        .bind(number(version))
        .fetch_optional(&self.pool)
        .await?;
        Ok(row.map(StoredConf::from))
    }

    pub async fn conf_by_digest(&self, cluster: ClusterId, digest: &ConfDigest) -> Result<Option<StoredConf>> {
        let row: Option<Row> = self
            .query_as("SELECT * FROM conf_versions WHERE cluster_id = $1 AND digest = $2")
            .bind(cluster)
            .bind(digest.as_str())
            .fetch_optional(&self.pool)
            .await?;
        Ok(row.map(StoredConf::from))
    }

    /// Stores a version unless it already exists.
    pub async fn store_conf(&self, cluster: ClusterId, conf: &StoredConf) -> Result<()> {
        self.query(
            "INSERT INTO conf_versions (cluster_id, version, digest, text, author, message, origin, at, accepted, sentence)
             VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)
             ON CONFLICT (cluster_id, version, digest) DO UPDATE SET accepted = conf_versions.accepted OR excluded.accepted",
        )
        .bind(cluster)
        .bind(number(conf.version))
        .bind(conf.digest.as_str())
        .bind(&conf.text)
        .bind(&conf.author)
        .bind(conf.message.as_str())
        .bind(conf.origin)
        .bind(conf.at)
        .bind(conf.accepted).bind(sentences::column(&conf.message))
        .execute(&self.pool)
        .await?;
        Ok(())
    }

    pub async fn accept_conf(&self, cluster: ClusterId, digest: &ConfDigest) -> Result<()> {
        self.query("UPDATE conf_versions SET accepted = TRUE WHERE cluster_id = $1 AND digest = $2")
            .bind(cluster)
            .bind(digest.as_str())
            .execute(&self.pool)
            .await?;
        Ok(())
    }

    /// Deletes a version that the node rejected.
    pub async fn drop_unaccepted_conf(&self, cluster: ClusterId, digest: &ConfDigest) -> Result<()> {
        self.query("DELETE FROM conf_versions WHERE cluster_id = $1 AND digest = $2 AND NOT accepted")
            .bind(cluster)
            .bind(digest.as_str())
            .execute(&self.pool)
            .await?;
        Ok(())
    }
}
