//! luci's database: SQLite or PostgreSQL, created and migrated at startup. Called by `app`, `tasks` and `watcher`.
//! Contains SQL and row types, but no business logic.

pub mod accounts;
mod batches;
mod ccs_tasks;
pub mod clusters;
pub mod configuration;
mod copy;
mod db;
pub mod fence_tests;
pub mod health;
pub mod history;
pub mod idempotency;
pub mod nodes;
pub mod requests;
mod sentences;
pub mod tags;
pub mod tasks;

use std::path::Path;

use sqlx::SqlSafeStr;

use db::{Pool, Query, QueryAs};

/// A database error, always caused by a bug or a disk problem.
#[derive(Debug, thiserror::Error)]
pub enum RepoError {
    #[error("database")]
    Sql(#[from] sqlx::Error),
    #[error("migrating the database")]
    Migrate(#[from] sqlx::migrate::MigrateError),
    /// The destination of a copy must be empty.
    #[error("the database holds {what} already; name an empty one")]
    NotEmpty { what: &'static str },
    #[error("a stored {what} cannot be read")]
    Stored { what: &'static str, source: serde_json::Error },
}

pub(crate) type Result<T> = std::result::Result<T, RepoError>;

/// Handle of the database.
#[derive(Debug, Clone)]
pub struct Repo {
    pool: Pool,
}

impl Repo {
    /// Opens or creates the SQLite file and migrates the schema.
    pub async fn open(path: &Path) -> Result<Self> {
        Ok(Self { pool: Pool::file(path).await? })
    }

    /// Connects to a PostgreSQL database (`postgres://…`) and migrates the schema.
    pub async fn connect(url: &str) -> Result<Self> {
        Ok(Self { pool: Pool::postgres(url).await? })
    }

    /// Closes all connections.
    pub async fn close(&self) {
        self.pool.close().await;
    }

    /// Checks that the database is writable; the disk may be full, or another process may hold a lock.
    pub async fn can_write(&self) -> Result<()> {
        let mut tx = self.pool.begin().await?;
        // Insert a row and delete it: a statement that changes no row would succeed on a full disk.
        self.query("INSERT INTO settings (name, value) VALUES ('ready', '')").execute(&mut tx).await?;
        self.query("DELETE FROM settings WHERE name = 'ready'").execute(&mut tx).await?;
        Ok(tx.commit().await?)
    }

    fn query(&self, sql: impl SqlSafeStr) -> Query {
        self.pool.query(sql)
    }

    fn query_as<T>(&self, sql: impl SqlSafeStr) -> QueryAs<T> {
        self.pool.query_as(sql)
    }
}

fn to_json<T: serde::Serialize>(what: &'static str, value: &T) -> Result<String> {
    serde_json::to_string(value).map_err(|source| RepoError::Stored { what, source })
}

fn from_json<T: serde::de::DeserializeOwned>(what: &'static str, text: &str) -> Result<T> {
    serde_json::from_str(text).map_err(|source| RepoError::Stored { what, source })
}
