//! Notification channels, and the queue of messages until they are sent or abandoned.

use calls::receipts::Topic;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::clock;
use crate::ids::{ChannelId, ClusterId, NoticeId};
use crate::repo::db::Tx;
use crate::repo::{Repo, Result, from_json, to_json};

/// How long messages are kept.
const KEPT_MS: i64 = 30 * 24 * 3600 * 1000;

/// A mail server and the recipients.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Mail {
    pub server: String,
    pub port: u16,
    pub security: Security,
    /// Empty without a login.
    #[serde(default)]
    pub login: String,
    #[serde(default)]
    pub password: String,
    pub from: String,
    pub to: Vec<String>,
    /// Certificate in PEM that is trusted besides those of the system; empty without one.
    #[serde(default)]
    pub authority: String,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MailSecurity")]
#[serde(rename_all = "lowercase")]
pub enum Security {
    #[default]
    Starttls,
    Tls,
    /// Only without a login.
    None,
}

/// A URL that accepts messages over HTTP.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Webhook {
    pub url: String,
    pub format: Format,
    /// Sent as `Authorization: Bearer`; empty without one.
    #[serde(default)]
    pub token: String,
    #[serde(default)]
    pub authority: String,
    /// Signs the messages to DingTalk and Feishu; empty without one.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub secret: String,
    /// URL of an HTTP proxy, with a login if it requires one; empty for a direct connection.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub proxy: String,
}

/// The payload format of a webhook.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "WebhookFormat")]
#[serde(rename_all = "lowercase")]
pub enum Format {
    /// All fields of the message.
    #[default]
    Json,
    /// Slack, Mattermost and others.
    Slack,
    /// Microsoft Teams.
    Teams,
    /// A room of a Matrix server.
    Matrix,
    Dingtalk,
    /// Feishu and Lark.
    Feishu,
    Wecom,
    Discord,
    /// No messages: a GET request every minute while there is no problem of the channel's severity.
    Heartbeat,
}

/// Contains secrets, so it has no `Debug` and leaves luci only during delivery.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "NotificationTarget")]
#[serde(tag = "kind", rename_all = "lowercase")]
pub enum Target {
    Mail(Mail),
    Webhook(Webhook),
}

#[derive(Clone)]
pub struct Channel {
    pub id: ChannelId,
    pub name: String,
    pub target: Target,
    /// `None`: all clusters.
    pub cluster: Option<ClusterId>,
    pub severity: Severity,
    pub created_at: i64,
    /// Set while deliveries fail.
    pub failing_since: Option<i64>,
    pub error: String,
}

impl Channel {
    /// Whether the channel is about this cluster.
    pub fn covers(&self, cluster: ClusterId) -> bool {
        self.cluster.is_none_or(|own| own == cluster)
    }

    /// Whether the channel gets messages of this severity.
    pub fn takes(&self, severity: Severity) -> bool {
        self.severity <= severity && self.heartbeat().is_none()
    }

    /// Its URL, if the channel is a heartbeat.
    pub fn heartbeat(&self) -> Option<&Webhook> {
        match &self.target {
            Target::Webhook(webhook) if webhook.format == Format::Heartbeat => Some(webhook),
            Target::Webhook(_) | Target::Mail(_) => None,
        }
    }
}

/// The minimum severity of a channel's messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, sqlx::Type, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "NotificationSeverity")]
#[sqlx(type_name = "TEXT", rename_all = "lowercase")]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    Info,
    /// A node or a check failed.
    Warning,
    /// A service is down.
    Error,
}

/// What a message is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, sqlx::Type, Serialize, JsonSchema)]
#[schemars(rename = "NotificationKind")]
#[sqlx(type_name = "TEXT", rename_all = "lowercase")]
#[serde(rename_all = "lowercase")]
pub enum NoticeKind {
    Test,
    Begun,
    Over,
    Check,
}

/// A message to be sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewNotice {
    /// Empty if the message is about luci itself.
    pub cluster: String,
    pub incident: Option<i64>,
    pub kind: NoticeKind,
    pub severity: Severity,
    pub title: String,
    pub text: String,
    pub link: String,
    /// Empty for a message that every luci sends for itself.
    pub topics: Vec<Topic>,
}

/// A message and its delivery state.
#[derive(Debug, Clone, PartialEq, Eq, sqlx::FromRow, Serialize, JsonSchema)]
#[schemars(rename = "Notification")]
pub struct Notice {
    pub id: NoticeId,
    pub channel_id: ChannelId,
    pub cluster: String,
    pub incident: Option<i64>,
    pub kind: NoticeKind,
    pub severity: Severity,
    pub title: String,
    pub text: String,
    pub link: String,
    pub at: i64,
    pub tries: i64,
    /// `None` once sent or abandoned.
    pub next_at: Option<i64>,
    pub sent_at: Option<i64>,
    pub error: String,
    /// The recipients that an unfinished e-mail has reached, one per line.
    #[serde(skip)]
    pub delivered: String,
    /// The `topics` of `NewNotice`, as JSON.
    #[serde(skip)]
    pub topics: String,
    /// Another luci had sent the same news to all recipients.
    pub sent_by_other: bool,
    /// It was dropped, because what it reports had ended before it could be delivered.
    pub is_outdated: bool,
}

/// A period in which a cluster's notifications are suppressed.
#[derive(Debug, Clone, PartialEq, Eq, sqlx::FromRow)]
pub struct PlannedWork {
    pub from_at: i64,
    pub until_at: i64,
    pub user_name: String,
}

#[derive(sqlx::FromRow)]
struct Row {
    id: ChannelId,
    name: String,
    target: String,
    cluster_id: Option<ClusterId>,
    severity: Severity,
    created_at: i64,
    failing_since: Option<i64>,
    error: String,
}

impl Repo {
    pub async fn channels(&self) -> Result<Vec<Channel>> {
        let sql = "SELECT * FROM channels ORDER BY name";
        let rows: Vec<Row> = self.query_as(sql).fetch_all(&self.pool).await?;
        let channel = |row: Row| {
            Ok(Channel {
                id: row.id,
                name: row.name,
                target: from_json("notification target", &row.target)?,
                cluster: row.cluster_id,
                severity: row.severity,
                created_at: row.created_at,
                failing_since: row.failing_since,
                error: row.error,
            })
        };
        rows.into_iter().map(channel).collect()
    }

    /// Adds a channel, or replaces the one with this ID; `None` if the name is taken.
    pub async fn set_channel(
        &self,
        id: Option<ChannelId>,
        name: &str,
        target: &Target,
        cluster: Option<ClusterId>,
        severity: Severity,
    ) -> Result<Option<ChannelId>> {
        let sql = match id {
            Some(_) => {
                "UPDATE channels SET name = $1, target = $2, cluster_id = $3, severity = $4 WHERE id = $5
                 AND NOT EXISTS (SELECT 1 FROM channels WHERE name = $1 AND id <> $5) RETURNING id"
            }
            None => {
                "INSERT INTO channels (name, target, cluster_id, severity, created_at) VALUES ($1, $2, $3, $4, $5)
                 ON CONFLICT (name) DO NOTHING RETURNING id"
            }
        };
        let stored: Option<(ChannelId,)> = self
            .query_as(sql)
            .bind(name)
            .bind(to_json("notification target", target)?)
            .bind(cluster)
            .bind(severity)
            .bind(id.map_or_else(clock::now_ms, |id| id.0))
            .fetch_optional(&self.pool)
            .await?;
        Ok(stored.map(|(id,)| id))
    }

    /// Records the result of a delivery; an empty error means success. Returns whether the state of the channel changed.
    pub async fn set_channel_error(&self, channel: ChannelId, error: &str) -> Result<bool> {
        let sql = "UPDATE channels SET error = $2, failing_since = CASE WHEN $2 = '' THEN NULL ELSE COALESCE(failing_since, $3) END
                   WHERE id = $1 AND error <> $2";
        let done = self.query(sql).bind(channel).bind(error).bind(clock::now_ms()).execute(&self.pool).await?;
        Ok(done.rows_affected() > 0)
    }

    /// Removes a channel; false if it does not exist.
    pub async fn remove_channel(&self, channel: ChannelId) -> Result<bool> {
        let done = self.query("DELETE FROM channels WHERE id = $1").bind(channel).execute(&self.pool).await?;
        Ok(done.rows_affected() > 0)
    }

    /// Queues a message for each of these channels, skipping duplicates.
    pub async fn add_notice(&self, channels: &[ChannelId], notice: &NewNotice) -> Result<()> {
        let mut tx = self.pool.begin().await?;
        self.write_notice(&mut tx, channels, notice).await?;
        tx.commit().await?;
        Ok(())
    }

    /// Like `add_notice`, in the transaction that stores the message's subject.
    pub(in crate::repo) async fn write_notice(
        &self,
        tx: &mut Tx,
        channels: &[ChannelId],
        notice: &NewNotice,
    ) -> Result<()> {
        let now = clock::now_ms();
        let topics = to_json("notification topics", &notice.topics)?;
        for channel in channels {
            self.query(
                "INSERT INTO notices (channel_id, cluster, incident, kind, severity, title, text, link, at, tries, next_at, error, topics)
                 VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, 0, $9, '', $10) ON CONFLICT DO NOTHING",
            )
            .bind(*channel)
            .bind(&notice.cluster)
            .bind(notice.incident)
            .bind(notice.kind)
            .bind(notice.severity)
            .bind(&notice.title)
            .bind(&notice.text)
            .bind(&notice.link)
            .bind(now)
            .bind(&topics)
            .execute(&mut *tx)
            .await?;
        }
        self.query("DELETE FROM notices WHERE at < $1 AND next_at IS NULL").bind(now - KEPT_MS).execute(tx).await?;
        Ok(())
    }

    /// Newest first.
    pub async fn recent_notices(&self, most: i64) -> Result<Vec<Notice>> {
        Ok(self.query_as("SELECT * FROM notices ORDER BY id DESC LIMIT $1").bind(most).fetch_all(&self.pool).await?)
    }

    /// The messages already queued for these incidents of a cluster.
    pub async fn noticed(&self, cluster: &str, since: i64) -> Result<Vec<(ChannelId, i64, NoticeKind)>> {
        Ok(self
            .query_as(
                "SELECT channel_id, incident, kind FROM notices WHERE cluster = $1 AND incident >= $2
                 ORDER BY incident, channel_id, kind",
            )
            .bind(cluster)
            .bind(since)
            .fetch_all(&self.pool)
            .await?)
    }

    /// For each channel with pending messages, when the first of them is due.
    pub async fn due_channels(&self) -> Result<Vec<(ChannelId, i64)>> {
        let sql = "SELECT channel_id, MIN(next_at) FROM notices WHERE next_at IS NOT NULL GROUP BY channel_id
                   ORDER BY channel_id";
        Ok(self.query_as(sql).fetch_all(&self.pool).await?)
    }

    /// Oldest first.
    pub async fn pending_notices(&self, channel: ChannelId) -> Result<Vec<Notice>> {
        let sql = "SELECT * FROM notices WHERE channel_id = $1 AND next_at IS NOT NULL ORDER BY id";
        Ok(self.query_as(sql).bind(channel).fetch_all(&self.pool).await?)
    }

    pub async fn set_outdated(&self, notice: NoticeId) -> Result<()> {
        let sql = "UPDATE notices SET is_outdated = TRUE, next_at = NULL WHERE id = $1";
        self.query(sql).bind(notice).execute(&self.pool).await?;
        Ok(())
    }

    /// Requeues an abandoned message; false if it was not abandoned.
    pub async fn resend_notice(&self, notice: NoticeId) -> Result<bool> {
        let done = self
            .query(
                "UPDATE notices SET next_at = $2, tries = 0
                 WHERE id = $1 AND next_at IS NULL AND sent_at IS NULL AND NOT is_outdated",
            )
            .bind(notice)
            .bind(clock::now_ms())
            .execute(&self.pool)
            .await?;
        Ok(done.rows_affected() > 0)
    }

    /// Records a delivery attempt. After an error, the message is retried at `next_at` or abandoned.
    pub async fn end_try(&self, notice: NoticeId, error: &str, next_at: Option<i64>) -> Result<()> {
        let sent_at = error.is_empty().then(clock::now_ms);
        self.query("UPDATE notices SET tries = tries + 1, error = $2, next_at = $3, sent_at = $4 WHERE id = $1")
            .bind(notice)
            .bind(error)
            .bind(next_at)
            .bind(sent_at)
            .execute(&self.pool)
            .await?;
        Ok(())
    }

    /// Ends a message that another luci has sent.
    pub async fn set_sent_by_other(&self, notice: NoticeId) -> Result<()> {
        let sql = "UPDATE notices SET sent_by_other = TRUE, error = '', next_at = NULL, sent_at = $2 WHERE id = $1";
        self.query(sql).bind(notice).bind(clock::now_ms()).execute(&self.pool).await?;
        Ok(())
    }

    /// Records the recipients that an e-mail has reached.
    pub async fn set_delivered(&self, notice: NoticeId, recipients: &[String]) -> Result<()> {
        let sql = "UPDATE notices SET delivered = $2 WHERE id = $1";
        self.query(sql).bind(notice).bind(recipients.join("\n")).execute(&self.pool).await?;
        Ok(())
    }

    /// The last planned work of a cluster.
    pub async fn planned_work(&self, cluster: ClusterId) -> Result<Option<PlannedWork>> {
        let sql = "SELECT from_at, until_at, user_name FROM planned_work WHERE cluster_id = $1";
        Ok(self.query_as(sql).bind(cluster).fetch_optional(&self.pool).await?)
    }

    pub async fn set_planned_work(&self, cluster: ClusterId, work: &PlannedWork) -> Result<()> {
        self.query(
            "INSERT INTO planned_work (cluster_id, from_at, until_at, user_name) VALUES ($1, $2, $3, $4)
             ON CONFLICT (cluster_id) DO UPDATE SET from_at = excluded.from_at, until_at = excluded.until_at,
                 user_name = excluded.user_name",
        )
        .bind(cluster)
        .bind(work.from_at)
        .bind(work.until_at)
        .bind(&work.user_name)
        .execute(&self.pool)
        .await?;
        Ok(())
    }
}
