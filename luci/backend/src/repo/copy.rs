//! Copies a whole database. SQLite copies itself to a file; PostgreSQL is copied to and from such a file row by row.
//! Backups therefore have one format, and backup and restore can migrate a console between the databases.

use std::path::Path;

use sqlx::postgres::PgRow;
use sqlx::sqlite::SqliteRow;
use sqlx::{AssertSqlSafe, Column as _, FromRow, Row as _, TypeInfo as _, ValueRef as _};

use super::db::{Pool, Query, Tx};
use super::{Repo, RepoError, Result};

/// The tables to copy, referenced tables first. Sessions and one-time links are omitted: a move invalidates them.
const TABLES: [&str; 35] = [
    "users",
    "clusters",
    "nodes",
    "conf_versions",
    "requests",
    "events",
    "tasks",
    "task_steps",
    "audit",
    "audit_files",
    "grants",
    "tag_grants",
    "api_tokens",
    "answers",
    "drafts",
    "agent_schemas",
    "node_agents",
    "fence_tests",
    "fence_proofs",
    "drills",
    "recovery_codes",
    "settings",
    "known_addresses",
    "followed",
    "downtimes",
    "incidents",
    "incident_progress",
    "channels",
    "notices",
    "planned_work",
    "check_schedule",
    "check_findings",
    "accepted_problems",
    "reported_problems",
    "node_usage",
];
/// Tables with a PostgreSQL sequence, which must continue after the highest copied ID.
const NUMBERED: [&str; 9] =
    ["users", "clusters", "nodes", "events", "audit", "api_tokens", "drafts", "channels", "notices"];
/// Number of rows per batch.
const CHUNK: i64 = 500;

/// A column value of one of the few types that luci stores.
#[derive(Debug, Clone)]
enum Value {
    Nothing,
    Number(i64),
    Text(String),
    Flag(bool),
}

/// The PostgreSQL type of a column; SQLite stores booleans as integers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Number,
    Text,
    Flag,
}

impl Kind {
    fn of(name: &str) -> Kind {
        match name {
            "BOOL" | "boolean" => Self::Flag,
            "INT8" | "INTEGER" | "bigint" => Self::Number,
            _ => Self::Text,
        }
    }
}

/// A row of any table.
#[derive(Debug)]
struct AnyRow(Vec<Value>);

/// Reads each column according to its type.
macro_rules! read_row {
    ($row:ident) => {{
        let mut values = Vec::with_capacity($row.columns().len());
        for column in $row.columns() {
            let at = column.ordinal();
            let raw = $row.try_get_raw(at)?;
            let kind = Kind::of(raw.type_info().name());
            values.push(match kind {
                _ if raw.is_null() => Value::Nothing,
                Kind::Number => Value::Number($row.try_get(at)?),
                Kind::Text => Value::Text($row.try_get(at)?),
                Kind::Flag => Value::Flag($row.try_get(at)?),
            });
        }
        Ok(Self(values))
    }};
}

impl FromRow<'_, SqliteRow> for AnyRow {
    fn from_row(row: &SqliteRow) -> sqlx::Result<Self> {
        read_row!(row)
    }
}

impl FromRow<'_, PgRow> for AnyRow {
    fn from_row(row: &PgRow) -> sqlx::Result<Self> {
        read_row!(row)
    }
}

fn bind(query: Query, value: Value, kind: Kind) -> Query {
    match (value, kind) {
        (Value::Nothing, Kind::Number) => query.bind(None::<i64>),
        (Value::Nothing, Kind::Text) => query.bind(None::<String>),
        (Value::Nothing, Kind::Flag) => query.bind(None::<bool>),
        (Value::Number(number), Kind::Flag) => query.bind(number != 0),
        (Value::Number(number), _) => query.bind(number),
        (Value::Flag(flag), Kind::Number) => query.bind(i64::from(flag)),
        (Value::Flag(flag), _) => query.bind(flag),
        (Value::Text(text), _) => query.bind(text),
    }
}

impl Repo {
    /// Writes a complete, consistent copy to a new file while the database stays in use.
    pub async fn copy_to(&self, path: &Path) -> Result<()> {
        match &self.pool {
            Pool::Sqlite(_) => {
                let path = path.to_string_lossy().into_owned();
                self.query("VACUUM INTO $1").bind(path).execute(&self.pool).await?;
                Ok(())
            }
            Pool::Postgres(_) => {
                let file = Repo::open(path).await?;
                let copied = file.fill_from(self).await;
                file.close().await;
                copied
            }
        }
    }

    /// Imports a copy. The database must have no accounts or clusters, so that nothing is overwritten.
    pub async fn take_over(&self, path: &Path) -> Result<()> {
        self.check_empty().await?;
        let file = Repo::open(path).await?;
        let copied = self.fill_from(&file).await;
        file.close().await;
        copied
    }

    /// Checks that a copy can be imported.
    pub async fn check_empty(&self) -> Result<()> {
        if self.has_users().await? {
            return Err(RepoError::NotEmpty { what: "accounts" });
        }
        if !self.clusters().await?.is_empty() {
            return Err(RepoError::NotEmpty { what: "clusters" });
        }
        Ok(())
    }

    async fn fill_from(&self, source: &Self) -> Result<()> {
        let mut from = source.pool.begin_to_read().await?;
        if matches!(from, Tx::Postgres(_)) {
            // Reads all tables from one snapshot.
            source.query("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ READ ONLY").execute(&mut from).await?;
        }
        let mut to = self.pool.begin().await?;
        for table in TABLES {
            let columns = self.columns(table, &mut to).await?;
            self.copy_table(source, table, &columns, &mut from, &mut to).await?;
        }
        if matches!(to, Tx::Postgres(_)) {
            for table in NUMBERED {
                let sql = format!(
                    "SELECT setval(pg_get_serial_sequence('{table}', 'id'), coalesce(max(id), 0) + 1, false) FROM {table}"
                );
                self.query(AssertSqlSafe(sql)).execute(&mut to).await?;
            }
        }
        to.commit().await?;
        Ok(())
    }

    async fn copy_table(
        &self,
        source: &Self,
        table: &str,
        columns: &[(String, Kind)],
        from: &mut Tx,
        to: &mut Tx,
    ) -> Result<()> {
        let names: Vec<&str> = columns.iter().map(|(name, _)| name.as_str()).collect();
        let places: Vec<String> = (1..=names.len()).map(|place| format!("${place}")).collect();
        let names = names.join(", ");
        let places = places.join(", ");
        // The first columns are the key, which makes the row order stable.
        let order = (1..=columns.len()).map(|place| place.to_string()).collect::<Vec<_>>().join(", ");
        // Paginates by ID: with millions of events, an offset would reread all earlier rows.
        let has_number = matches!(columns.first(), Some((name, Kind::Number)) if name == "id");
        let read = match has_number {
            true => format!("SELECT {names} FROM {table} WHERE id > $1 ORDER BY id LIMIT {CHUNK}"),
            false => format!("SELECT {names} FROM {table} ORDER BY {order} LIMIT {CHUNK} OFFSET $1"),
        };
        let write = format!("INSERT INTO {table} ({names}) VALUES ({places})");
        let mut position = 0;
        loop {
            let rows: Vec<AnyRow> =
                source.query_as(AssertSqlSafe(read.clone())).bind(position).fetch_all(&mut *from).await?;
            let read_now = i64::try_from(rows.len()).unwrap_or(CHUNK);
            position = match rows.last().and_then(|AnyRow(values)| values.first()) {
                Some(Value::Number(id)) if has_number => *id,
                _ => position + read_now,
            };
            for AnyRow(values) in rows {
                let query = self.query(AssertSqlSafe(write.clone()));
                let query =
                    values.into_iter().zip(columns).fold(query, |query, (value, (_, kind))| bind(query, value, *kind));
                query.execute(&mut *to).await?;
            }
            if read_now < CHUNK {
                return Ok(());
            }
        }
    }

    /// Columns of a table of this database, with their types.
    async fn columns(&self, table: &str, tx: &mut Tx) -> Result<Vec<(String, Kind)>> {
        let sql = match &self.pool {
            Pool::Sqlite(_) => "SELECT name, type FROM pragma_table_info($1) ORDER BY cid",
            Pool::Postgres(_) => {
                "SELECT column_name::text, data_type::text FROM information_schema.columns
                 WHERE table_schema = current_schema() AND table_name = $1 ORDER BY ordinal_position"
            }
        };
        let rows: Vec<(String, String)> = self.query_as(sql).bind(table).fetch_all(tx).await?;
        Ok(rows.into_iter().map(|(name, kind)| (name, Kind::of(&kind))).collect())
    }

    /// Lists the tables, so that a test can check that none is missed.
    pub async fn tables(&self) -> Result<Vec<String>> {
        let sql = match &self.pool {
            Pool::Sqlite(_) => {
                "SELECT name FROM sqlite_master WHERE type = 'table' AND name NOT LIKE 'sqlite%' ORDER BY name"
            }
            Pool::Postgres(_) => {
                "SELECT table_name::text FROM information_schema.tables WHERE table_schema = current_schema() ORDER BY table_name"
            }
        };
        let rows: Vec<(String,)> = self.query_as(sql).fetch_all(&self.pool).await?;
        Ok(rows.into_iter().map(|(name,)| name).filter(|name| name != "_sqlx_migrations").collect())
    }

    /// Lists a table's columns by name, with their types: number, text or flag (a number in SQLite). Used to test that
    /// both databases have the same columns.
    pub async fn columns_of(&self, table: &str) -> Result<Vec<String>> {
        let mut tx = self.pool.begin().await?;
        let mut columns: Vec<String> = self.columns(table, &mut tx).await?.into_iter().map(|(name, _)| name).collect();
        columns.sort();
        Ok(columns)
    }
}
