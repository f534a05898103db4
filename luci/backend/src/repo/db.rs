//! Abstraction over SQLite and PostgreSQL. Each statement is written once, in SQL that both accept
//! (decisions.md#two-databases). Used only by the modules of `repo`.

use std::fs::{File, TryLockError};
use std::marker::PhantomData;
use std::path::Path;
use std::pin::Pin;
use std::str::FromStr as _;
use std::time::Duration;

use sqlx::postgres::{PgArguments, PgConnectOptions, PgPool, PgPoolOptions, PgRow};
use sqlx::sqlite::{
    SqliteArguments, SqliteConnectOptions, SqliteJournalMode, SqlitePool, SqlitePoolOptions, SqliteRow,
    SqliteSynchronous,
};
use sqlx::{
    Arguments as _, Connection as _, Encode, FromRow, PgTransaction, Postgres, SqlSafeStr, SqlStr, Sqlite,
    SqliteTransaction, Type,
};

use super::RepoError;

/// Size of the connection pool. SQLite still allows only one writer at a time.
const CONNECTIONS: u32 = 8;
/// SQLite's cache size per connection; a negative value means KiB. The kernel's shared page cache holds the whole file.
const PAGE_CACHE: &str = "-512";
/// A statement that finds the file locked by another process (`luci user`, `luci backup`) waits this long.
const BUSY: Duration = Duration::from_secs(10);
/// Timeout for getting a PostgreSQL connection, so that a page shows an error instead of hanging.
const ACQUIRE: Duration = Duration::from_secs(10);
/// How long a process waits for the migrations of another one, and how often it looks.
const MIGRATION: Duration = Duration::from_mins(5);
const MIGRATION_POLL: Duration = Duration::from_millis(20);

/// sqlx takes no lock for the migrations of SQLite, so `luci user` beside a starting luci would apply one twice. The lock
/// is on the folder, because closing another descriptor of the file would end SQLite's own locks. `None` if the folder
/// cannot be locked in time; a migration that collides then fails, and changes nothing.
async fn lock_folder_of(file: &Path) -> Option<File> {
    let folder = File::open(std::path::absolute(file).ok()?.parent()?).ok()?;
    let locked = async {
        while matches!(folder.try_lock(), Err(TryLockError::WouldBlock)) {
            tokio::time::sleep(MIGRATION_POLL).await;
        }
    };
    tokio::time::timeout(MIGRATION, locked).await.ok()?;
    Some(folder)
}

/// The open database.
#[derive(Debug, Clone)]
pub(super) enum Pool {
    Sqlite(SqlitePool),
    Postgres(PgPool),
}

/// A transaction; rolled back if dropped without `commit`.
pub(super) enum Tx {
    Sqlite(SqliteTransaction<'static>),
    Postgres(PgTransaction<'static>),
}

/// Where a statement runs.
pub(super) enum StatementTarget<'a> {
    Pool(&'a Pool),
    Tx(&'a mut Tx),
}

impl<'a> From<&'a Pool> for StatementTarget<'a> {
    fn from(pool: &'a Pool) -> Self {
        Self::Pool(pool)
    }
}

impl<'a> From<&'a mut Tx> for StatementTarget<'a> {
    fn from(tx: &'a mut Tx) -> Self {
        Self::Tx(tx)
    }
}

impl Tx {
    pub(super) async fn commit(self) -> sqlx::Result<()> {
        match self {
            Self::Sqlite(tx) => tx.commit().await,
            Self::Postgres(tx) => tx.commit().await,
        }
    }
}

impl Pool {
    /// Opens or creates the SQLite file and migrates the schema.
    pub(super) async fn file(path: &Path) -> Result<Self, RepoError> {
        let options = SqliteConnectOptions::new()
            .filename(path)
            .create_if_missing(true)
            .foreign_keys(true)
            .journal_mode(SqliteJournalMode::Wal)
            // Full sync, so that an accepted request survives a power failure.
            .synchronous(SqliteSynchronous::Full)
            .busy_timeout(BUSY)
            .pragma("cache_size", PAGE_CACHE);
        // SQLite rolls back a transaction when the disk is full. The connection still counts it as open and would keep
        // the file locked from the next transaction on. The ping waits for pending operations.
        let pool = SqlitePoolOptions::new().max_connections(CONNECTIONS).after_release(|connection, _| {
            Box::pin(async move {
                connection.ping().await?;
                Ok(!connection.is_in_transaction())
            })
        });
        let _migration = lock_folder_of(path).await;
        let pool = pool.connect_with(options).await?;
        sqlx::migrate!("../../migrations").run(&pool).await?;
        Ok(Self::Sqlite(pool))
    }

    /// Connects to a PostgreSQL database and migrates the schema.
    pub(super) async fn postgres(url: &str) -> Result<Self, RepoError> {
        let options = PgConnectOptions::from_str(url)?.application_name("luci");
        let pool = PgPoolOptions::new().max_connections(CONNECTIONS).acquire_timeout(ACQUIRE);
        let pool = pool.connect_with(options).await?;
        sqlx::migrate!("../../migrations/postgres").run(&pool).await?;
        Ok(Self::Postgres(pool))
    }

    pub(super) async fn close(&self) {
        match self {
            Self::Sqlite(pool) => pool.close().await,
            Self::Postgres(pool) => pool.close().await,
        }
    }

    /// Begins a write transaction and waits for the lock now: SQLite rejects a transaction's first write if another
    /// connection has written since its first read.
    pub(super) async fn begin(&self) -> sqlx::Result<Tx> {
        Ok(match self {
            Self::Sqlite(pool) => Tx::Sqlite(pool.begin_with("BEGIN IMMEDIATE").await?),
            Self::Postgres(pool) => Tx::Postgres(pool.begin().await?),
        })
    }

    /// Begins a read-only transaction on one snapshot; does not block writers.
    pub(super) async fn begin_to_read(&self) -> sqlx::Result<Tx> {
        Ok(match self {
            Self::Sqlite(pool) => Tx::Sqlite(pool.begin().await?),
            Self::Postgres(pool) => Tx::Postgres(pool.begin().await?),
        })
    }

    pub(super) fn query(&self, sql: impl SqlSafeStr) -> Query {
        let values = match self {
            Self::Sqlite(_) => Values::Sqlite(SqliteArguments::default()),
            Self::Postgres(_) => Values::Postgres(PgArguments::default()),
        };
        Query { sql: sql.into_sql_str(), values: Ok(values) }
    }

    pub(super) fn query_as<T>(&self, sql: impl SqlSafeStr) -> QueryAs<T> {
        QueryAs { query: self.query(sql), row: PhantomData }
    }
}

/// Bound values in the format of the target database.
enum Values {
    Sqlite(SqliteArguments),
    Postgres(PgArguments),
}

/// A statement with its values.
pub(super) struct Query {
    sql: SqlStr,
    values: sqlx::Result<Values>,
}

/// A statement whose rows are read as `T`.
pub(super) struct QueryAs<T> {
    query: Query,
    row: PhantomData<T>,
}

/// The result of a statement.
pub(super) struct StatementResult {
    rows: u64,
}

impl StatementResult {
    pub(super) fn rows_affected(&self) -> u64 {
        self.rows
    }
}

/// A running statement.
type StatementFuture<'a, T> = Pin<Box<dyn Future<Output = sqlx::Result<T>> + Send + 'a>>;

/// A value that can be bound in both databases.
pub(super) trait Bind<'q>: Encode<'q, Sqlite> + Type<Sqlite> + Encode<'q, Postgres> + Type<Postgres> {}
impl<'q, V: Encode<'q, Sqlite> + Type<Sqlite> + Encode<'q, Postgres> + Type<Postgres>> Bind<'q> for V {}

/// A row that can be read from both databases.
pub(super) trait Row: for<'r> FromRow<'r, SqliteRow> + for<'r> FromRow<'r, PgRow> + Send + Unpin {}
impl<T: for<'r> FromRow<'r, SqliteRow> + for<'r> FromRow<'r, PgRow> + Send + Unpin> Row for T {}

/// Undecoded rows.
enum Rows {
    Sqlite(Vec<SqliteRow>),
    Postgres(Vec<PgRow>),
}

/// How many rows to fetch.
#[derive(Clone, Copy)]
enum FetchMode {
    All,
    First,
}

/// Dispatches a call to the database in use.
macro_rules! on {
    ($query:expr, $on:expr, |$bound:ident, $where:ident| $sqlite:expr, $postgres:expr) => {{
        let Query { sql, values } = $query;
        match (values?, $on) {
            (Values::Sqlite(values), StatementTarget::Pool(Pool::Sqlite($where))) => {
                let $bound = sqlx::query_with(sql, values);
                $sqlite
            }
            (Values::Sqlite(values), StatementTarget::Tx(Tx::Sqlite(tx))) => {
                let $bound = sqlx::query_with(sql, values);
                let $where = &mut **tx;
                $sqlite
            }
            (Values::Postgres(values), StatementTarget::Pool(Pool::Postgres($where))) => {
                let $bound = sqlx::query_with(sql, values);
                $postgres
            }
            (Values::Postgres(values), StatementTarget::Tx(Tx::Postgres(tx))) => {
                let $bound = sqlx::query_with(sql, values);
                let $where = &mut **tx;
                $postgres
            }
            _ => Err(sqlx::Error::Configuration("a statement for one database was run on another".into())),
        }
    }};
}

impl Query {
    pub(super) fn bind<'q, V: Bind<'q>>(mut self, value: V) -> Self {
        let added = match &mut self.values {
            Ok(Values::Sqlite(values)) => values.add(value),
            Ok(Values::Postgres(values)) => values.add(value),
            Err(_) => Ok(()),
        };
        if let Err(error) = added {
            self.values = Err(sqlx::Error::Encode(error));
        }
        self
    }

    pub(super) fn execute<'a>(self, on: impl Into<StatementTarget<'a>>) -> StatementFuture<'a, StatementResult> {
        self.execute_on(on.into())
    }

    /// All statements run here or in `rows_on`. Both are compiled once instead of per caller and row type, which would
    /// multiply luci's build time.
    fn execute_on(self, on: StatementTarget<'_>) -> StatementFuture<'_, StatementResult> {
        Box::pin(async move {
            let rows = on!(
                self,
                on,
                |query, on| query.execute(on).await.map(|done| done.rows_affected()),
                query.execute(on).await.map(|done| done.rows_affected())
            )?;
            Ok(StatementResult { rows })
        })
    }

    fn rows_on(self, on: StatementTarget<'_>, wanted: FetchMode) -> StatementFuture<'_, Rows> {
        Box::pin(async move {
            match wanted {
                FetchMode::All => on!(
                    self,
                    on,
                    |query, on| query.fetch_all(on).await.map(Rows::Sqlite),
                    query.fetch_all(on).await.map(Rows::Postgres)
                ),
                FetchMode::First => on!(
                    self,
                    on,
                    |query, on| query.fetch_optional(on).await.map(|row| Rows::Sqlite(Vec::from_iter(row))),
                    query.fetch_optional(on).await.map(|row| Rows::Postgres(Vec::from_iter(row)))
                ),
            }
        })
    }
}

impl Rows {
    fn read<T: Row>(self) -> sqlx::Result<Vec<T>> {
        match self {
            Self::Sqlite(rows) => rows.iter().map(T::from_row).collect(),
            Self::Postgres(rows) => rows.iter().map(T::from_row).collect(),
        }
    }
}

impl<T: Row> QueryAs<T> {
    pub(super) fn bind<'q, V: Bind<'q>>(self, value: V) -> Self {
        Self { query: self.query.bind(value), row: PhantomData }
    }

    pub(super) async fn fetch_all<'a>(self, on: impl Into<StatementTarget<'a>>) -> sqlx::Result<Vec<T>> {
        self.query.rows_on(on.into(), FetchMode::All).await?.read()
    }

    pub(super) async fn fetch_optional<'a>(self, on: impl Into<StatementTarget<'a>>) -> sqlx::Result<Option<T>> {
        Ok(self.query.rows_on(on.into(), FetchMode::First).await?.read()?.pop())
    }

    pub(super) async fn fetch_one<'a>(self, on: impl Into<StatementTarget<'a>>) -> sqlx::Result<T> {
        self.fetch_optional(on).await?.ok_or(sqlx::Error::RowNotFound)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn set(on: impl Into<StatementTarget<'_>>, pool: &Pool, length: usize) -> sqlx::Result<StatementResult> {
        let sql = "INSERT INTO settings (name, value) VALUES ('x', $1) ON CONFLICT (name) DO UPDATE SET value = $1";
        pool.query(sql).bind("x".repeat(length)).execute(on).await
    }

    #[tokio::test]
    async fn the_database_is_writable_again_once_the_disk_has_space() {
        let folder = tempfile::tempdir().expect("folder");
        let pool = Pool::file(&folder.path().join("luci.db")).await.expect("database");
        for round in 0..5 {
            let mut full = pool.begin().await.expect("begun");
            // Simulates a full disk.
            pool.query("PRAGMA max_page_count = 1").execute(&mut full).await.expect("limited");
            let error = set(&mut full, &pool, 1_000_000).await.err().expect("full").to_string();
            assert!(error.contains("full"), "{error}");
            drop(full);
            pool.query("PRAGMA max_page_count = 1000000").execute(&pool).await.expect("space");
            // Rolled back, as after any other error.
            let mut undone = pool.begin().await.expect("begun");
            set(&mut undone, &pool, 10).await.expect("written");
            drop(undone);
            let _reading = pool.begin_to_read().await.expect("keeps a connection busy");
            let written = tokio::time::timeout(BUSY / 2, set(&pool, &pool, round)).await;
            written.expect("the file is locked").expect("written");
        }
    }
}
