//! Responses stored by idempotency key, so that a repeated request does not run twice.

use super::{Repo, Result};
use crate::clock;
use crate::ids::UserId;

/// How long a response is kept.
const KEEP_MS: i64 = 24 * 3600 * 1000;
/// A request still unfinished after this time was interrupted because luci was killed.
const UNDER_WAY_MS: i64 = 120_000;

/// The state of a key.
#[derive(Debug, PartialEq, Eq)]
pub enum IdempotencyState {
    /// The key was unused and is now marked as in progress.
    New,
    /// The key was used for another request.
    Other,
    UnderWay,
    Answered(StoredAnswer),
}

/// A stored response.
#[derive(Debug, Clone, PartialEq, Eq, sqlx::FromRow)]
pub struct StoredAnswer {
    pub status: i64,
    pub kind: String,
    pub location: Option<String>,
    pub body: String,
}

#[derive(sqlx::FromRow)]
struct Row {
    fingerprint: String,
    status: Option<i64>,
    kind: Option<String>,
    location: Option<String>,
    body: Option<String>,
}

impl Repo {
    /// Marks a key as in use, or returns the outcome of its first use.
    pub async fn begin_once(&self, user: UserId, key: &str, fingerprint: &str) -> Result<IdempotencyState> {
        let now = clock::now_ms();
        self.query("DELETE FROM answers WHERE at < $1 OR (status IS NULL AND at < $2)")
            .bind(now - KEEP_MS)
            .bind(now - UNDER_WAY_MS)
            .execute(&self.pool)
            .await?;
        let begun = self
            .query("INSERT INTO answers (user_id, key, fingerprint, at) VALUES ($1, $2, $3, $4) ON CONFLICT DO NOTHING")
            .bind(user)
            .bind(key)
            .bind(fingerprint)
            .bind(now)
            .execute(&self.pool)
            .await?;
        if begun.rows_affected() == 1 {
            return Ok(IdempotencyState::New);
        }
        let row: Option<Row> = self
            .query_as("SELECT fingerprint, status, kind, location, body FROM answers WHERE user_id = $1 AND key = $2")
            .bind(user)
            .bind(key)
            .fetch_optional(&self.pool)
            .await?;
        Ok(match row {
            Some(row) if row.fingerprint != fingerprint => IdempotencyState::Other,
            Some(Row { status: Some(status), kind, location, body, .. }) => IdempotencyState::Answered(StoredAnswer {
                status,
                kind: kind.unwrap_or_default(),
                location,
                body: body.unwrap_or_default(),
            }),
            // If the row was just deleted, the first request failed and the client can retry later.
            Some(_) | None => IdempotencyState::UnderWay,
        })
    }

    /// Stores the response for a key.
    pub async fn end_once(&self, user: UserId, key: &str, answer: &StoredAnswer) -> Result<()> {
        self.query(
            "UPDATE answers SET status = $3, kind = $4, location = $5, body = $6 WHERE user_id = $1 AND key = $2",
        )
        .bind(user)
        .bind(key)
        .bind(answer.status)
        .bind(&answer.kind)
        .bind(&answer.location)
        .bind(&answer.body)
        .execute(&self.pool)
        .await?;
        Ok(())
    }

    /// Releases a key for reuse.
    pub async fn forget_once(&self, user: UserId, key: &str) -> Result<()> {
        self.query("DELETE FROM answers WHERE user_id = $1 AND key = $2")
            .bind(user)
            .bind(key)
            .execute(&self.pool)
            .await?;
        Ok(())
    }
}
