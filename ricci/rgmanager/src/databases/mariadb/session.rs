//! Queries to the local server and to the servers of other copies.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use model::ids::NodeName;
use model::status::ServerVersion;
use node::client_checks::MysqlSession;
use tokio::net::{TcpStream, UnixStream};
use tokio::time::timeout;

use super::accounts::{self, ADMINISTRATOR, REPLICATOR};
use super::history::{FIRST_TERM, History};
use crate::databases::DriverResult;
use crate::databases::folder::text;
use crate::databases::server::Context;

const QUERY: u8 = 3;
const CONNECT_WAIT: Duration = Duration::from_secs(2);
/// The server of another copy that answers no query for this long is not streaming.
const PEER_WAIT: Duration = Duration::from_secs(10);
/// The longest answer lists the sessions of a server.
const ROWS_MAX: usize = 100_000;

/// Nothing that this session does is replicated, so it never waits for a standby. In strict mode, a value that is out
/// of range is an error.
const OWN_SETTINGS: &str = "sql_log_bin = 0, autocommit = 1, sql_mode = 'STRICT_ALL_TABLES'";

/// The limits that an administrator sets for clients have their defaults in the sessions of the cluster.
pub(super) const NO_LIMITS: [&str; 11] = [
    "max_statement_time = 0",
    "wait_timeout = 28800",
    "idle_transaction_timeout = 0",
    "idle_readonly_transaction_timeout = 0",
    "idle_write_transaction_timeout = 0",
    "lock_wait_timeout = 86400",
    "net_read_timeout = 30",
    "net_write_timeout = 60",
    "max_join_size = 18446744073709551615",
    "sql_select_limit = 18446744073709551615",
    "sql_safe_updates = 0",
];

/// A new copy has only `gtid_slave_pos`, and a primary does not advance it.
pub(super) const LOG: &str = "SELECT @@global.server_id AS id, @@global.read_only = 0 AS writable, \
    CONCAT(@@global.gtid_binlog_state, ',', @@global.gtid_slave_pos) AS gtids, @@version AS version";

pub(super) const STREAM: &str = "SHOW ALL SLAVES STATUS";

/// The values of a row by the names of their columns; NULL is empty.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Row(BTreeMap<String, String>);

impl Row {
    pub(super) fn text(&self, column: &str) -> &str {
        self.0.get(column).map_or("", String::as_str)
    }

    pub(super) fn number(&self, column: &str) -> Option<u64> {
        self.text(column).parse().ok()
    }
}

/// The answer to `LOG`.
pub(super) struct Log {
    /// The server is the primary, or about to become it.
    pub(super) has_term: bool,
    pub(super) is_writable: bool,
    pub(super) history: History,
    pub(super) version: Option<ServerVersion>,
}

impl Log {
    pub(super) fn read(rows: &[Row]) -> DriverResult<Self> {
        let row = rows.first().ok_or("the server did not report its position")?;
        Ok(Self {
            has_term: row.number("id") >= Some(FIRST_TERM),
            is_writable: row.text("writable") == "1",
            history: History::read(row.text("gtids")),
            version: ServerVersion::of_release(row.text("version")),
        })
    }
}

/// The answer to `STREAM`.
pub(super) struct Stream(pub(super) Row);

impl Stream {
    /// `None`: the server has no source.
    pub(super) fn read(rows: Vec<Row>) -> Option<Self> {
        rows.into_iter().find(|row| row.text("Connection_name").is_empty()).map(Self)
    }

    pub(super) fn host(&self) -> &str {
        self.0.text("Master_Host")
    }

    pub(super) fn applies(&self) -> bool {
        self.0.text("Slave_SQL_Running") == "Yes"
    }

    /// The login is under way, and no attempt has failed.
    pub(super) fn is_connecting(&self) -> bool {
        let is_trying = matches!(self.0.text("Slave_IO_Running"), "Connecting" | "Preparing");
        is_trying && self.applies() && self.0.number("Last_IO_Errno") == Some(0)
    }

    pub(super) fn flows(&self) -> bool {
        self.applies() && self.0.text("Slave_IO_Running") == "Yes"
    }

    pub(super) fn applied(&self) -> History {
        History::read(self.0.text("Gtid_Slave_Pos"))
    }

    /// The complete transactions in the relay log, and the applied ones.
    pub(super) fn received(&self) -> History {
        let mut received = History::read(self.0.text("Gtid_IO_Pos"));
        received.extend(&self.applied());
        received
    }
}

/// What is needed to log in to another copy.
#[derive(Debug, Clone)]
pub(super) struct Peer {
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) password: String,
}

impl Peer {
    pub(super) fn of(ctx: &Context, node: &NodeName) -> DriverResult<Self> {
        Ok(Self { host: ctx.host(node), port: ctx.job.database.port, password: accounts::replication_password(ctx)? })
    }

    /// Runs a query in `kept`, or in a new session.
    pub(super) async fn ask(&self, kept: Option<Session>, query: &str) -> DriverResult<(Session, Vec<Row>)> {
        let asked = async {
            let mut session = match kept {
                Some(session) => session,
                None => self.open().await?,
            };
            let rows = session.query(query).await?;
            Ok::<_, String>((session, rows))
        };
        timeout(PEER_WAIT, Box::pin(asked)).await.map_err(|_| silent(PEER_WAIT))?
    }

    async fn open(&self) -> DriverResult<Session> {
        let stream = timeout(CONNECT_WAIT, TcpStream::connect((self.host.as_str(), self.port))).await;
        let stream = stream.map_err(|_| silent(CONNECT_WAIT))?.map_err(text)?;
        stream.set_nodelay(true).map_err(text)?;
        let mut session = Session(MysqlSession::open(stream, REPLICATOR, &self.password, true).await?);
        session.query(&format!("SET {}", NO_LIMITS.join(", "))).await?;
        Ok(session)
    }
}

pub(super) fn silent(wait: Duration) -> String {
    format!("MariaDB did not respond for {} s", wait.as_secs())
}

/// A text as an SQL literal.
pub(super) fn literal(value: &str) -> String {
    format!("'{}'", value.replace('\\', "\\\\").replace('\'', "''"))
}

/// A text as an SQL name.
pub(super) fn identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

pub(super) struct Session(MysqlSession);

impl Session {
    pub(super) async fn local(socket: &Path, password: &str) -> DriverResult<Self> {
        let stream = UnixStream::connect(socket).await;
        let stream = stream.map_err(|error| format!("cannot connect to {}: {error}", socket.display()))?;
        let mut session = Self(MysqlSession::open(stream, ADMINISTRATOR, password, false).await?);
        session.query(&format!("SET {OWN_SETTINGS}, {}", NO_LIMITS.join(", "))).await?;
        Ok(session)
    }

    /// Runs one statement. After an error, the session must be dropped.
    pub(super) async fn query(&mut self, statement: &str) -> DriverResult<Vec<Row>> {
        self.0.request(&[&[QUERY][..], statement.as_bytes()].concat()).await?;
        if self.0.answer().await?.first() == Some(&0) {
            return Ok(Vec::new());
        }
        // A column is described by its catalog, database, table, original table and name.
        let columns = self.list().await?;
        let names: Vec<String> = columns.iter().map(|it| values(it).into_iter().nth(4).unwrap_or_default()).collect();
        let rows = self.list().await?;
        Ok(rows.iter().map(|packet| Row(names.iter().cloned().zip(values(packet)).collect())).collect())
    }

    /// The packets up to the next EOF packet.
    async fn list(&mut self) -> DriverResult<Vec<Vec<u8>>> {
        let mut packets = Vec::new();
        while packets.len() <= ROWS_MAX {
            match self.0.answer().await? {
                packet if packet.first() == Some(&0xfe) && packet.len() < 9 => return Ok(packets),
                packet => packets.push(packet),
            }
        }
        Err(format!("the server returned more than {ROWS_MAX} rows"))
    }

    /// Returns when an idle session receives something, which is its end.
    pub(super) async fn disturbed(&mut self) {
        drop(self.0.answer().await);
    }
}

/// The length-encoded strings of a packet, up to the first incomplete one.
pub(super) fn values(mut packet: &[u8]) -> Vec<String> {
    let mut values = Vec::new();
    while let Some((value, rest)) = split_value(packet) {
        values.push(String::from_utf8_lossy(value).into_owned());
        packet = rest;
    }
    values
}

fn split_value(packet: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = match packet {
        [0xfb, rest @ ..] => (0, rest),
        [0xfc, low, high, rest @ ..] => (u32::from_le_bytes([*low, *high, 0, 0]), rest),
        [0xfd, low, middle, high, rest @ ..] => (u32::from_le_bytes([*low, *middle, *high, 0]), rest),
        [length @ 0..=0xfa, rest @ ..] => (u32::from(*length), rest),
        _ => return None,
    };
    rest.split_at_checked(usize::try_from(length).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_short_long_or_null() {
        let packet = [&b"\x02ab\xfb\xfc\x00\x01"[..], &[b'x'; 256], b"\x00\x05cut"].concat();
        assert_eq!(values(&packet), ["ab", "", "x".repeat(256).as_str(), ""]);
    }

    #[test]
    fn text_cannot_leave_its_literal() {
        assert_eq!(literal("a\\' OR 1"), "'a\\\\'' OR 1'");
    }
}
