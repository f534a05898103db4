//! A connection to the local server over its socket, as the user `postgres`. The server recognizes root by the socket,
//! so there is no password. Only the simple query protocol is used, because replication commands need it.

use std::path::Path;

use bytes::BytesMut;
use fallible_iterator::FallibleIterator as _;
use node::client_checks::BoxedStream;
use node::client_checks::postgresql::Login;
use postgres_protocol::message::backend::{DataRowBody, ErrorResponseBody, Message};
use postgres_protocol::message::frontend;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UnixStream};

use crate::databases::DriverResult;
use crate::databases::folder::text;

/// The limits with which an administrator ends sessions. They do not apply to those of the cluster.
const TIMEOUTS: [&str; 4] =
    ["statement_timeout", "lock_timeout", "idle_session_timeout", "idle_in_transaction_session_timeout"];

/// The `options` of a connection that turn these limits off, for a server of this version or a later one.
pub(super) fn without_timeouts(version: u32) -> String {
    let names = TIMEOUTS.into_iter().chain((version >= 17).then_some("transaction_timeout"));
    Vec::from_iter(names.map(|name| format!("-c {name}=0"))).join(" ")
}

/// Whatever the administrator has set, this session never waits for a standby and logs no password.
const PARAMETERS: [(&str, &str); 11] = [
    ("user", "postgres"),
    ("database", "postgres"),
    ("application_name", "rgmanager"),
    ("client_encoding", "UTF8"),
    ("search_path", "pg_catalog"),
    ("synchronous_commit", "local"),
    ("default_transaction_read_only", "off"),
    ("default_transaction_isolation", "read committed"),
    ("log_statement", "none"),
    ("log_min_duration_statement", "-1"),
    ("log_min_error_statement", "panic"),
];

/// The values of a row as texts; NULL is empty.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::databases) struct Row(pub(super) Vec<String>);

impl Row {
    pub(in crate::databases) fn text(&self, column: usize) -> &str {
        self.0.get(column).map_or("", String::as_str)
    }

    pub(super) fn is_true(&self, column: usize) -> bool {
        self.text(column) == "t"
    }

    pub(super) fn number(&self, column: usize) -> Option<u64> {
        self.text(column).parse().ok()
    }

    pub(super) fn lsn(&self, column: usize) -> Option<u64> {
        lsn(self.text(column))
    }
}

/// A position such as `16/B374D848`.
pub(super) fn lsn(text: &str) -> Option<u64> {
    let (high, low) = text.trim().split_once('/')?;
    Some((u64::from(u32::from_str_radix(high, 16).ok()?) << 32) | u64::from(u32::from_str_radix(low, 16).ok()?))
}

pub(in crate::databases) struct Session {
    stream: BoxedStream,
    received: BytesMut,
    /// The names of the columns in the last answer.
    columns: Vec<String>,
}

impl Session {
    fn over(stream: BoxedStream) -> Self {
        Self { stream, received: BytesMut::new(), columns: Vec::new() }
    }

    /// A session with another server, such as the admin console of a PgBouncer.
    pub(in crate::databases) async fn log_in(stream: TcpStream, login: Login<'_>) -> DriverResult<Self> {
        let logged_in = Box::pin(node::client_checks::postgresql::log_in(Box::new(stream), login)).await;
        logged_in.map(Self::over).map_err(|fault| fault.text.text())
    }

    /// The number of a column in the last answer.
    pub(in crate::databases) fn column(&self, name: &str) -> DriverResult<usize> {
        self.columns.iter().position(|it| it == name).ok_or_else(|| format!("its answer has no column {name}"))
    }

    /// `replicates`: the session also accepts replication commands.
    pub(super) async fn open(socket: &Path, replicates: bool) -> DriverResult<Self> {
        let stream = UnixStream::connect(socket).await;
        let stream = stream.map_err(|error| format!("cannot connect to {}: {error}", socket.display()))?;
        let mut session = Self::over(Box::new(stream));
        let mut request = BytesMut::new();
        let parameters = PARAMETERS.into_iter().chain(TIMEOUTS.map(|name| (name, "0")));
        let parameters = parameters.chain(replicates.then_some(("replication", "database")));
        frontend::startup_message(parameters, &mut request).map_err(text)?;
        session.exchange(&request).await?;
        // Versions before 17 would refuse this setting as a parameter.
        if !replicates {
            session
                .query("select set_config(name, '0', false) from pg_settings where name = 'transaction_timeout'")
                .await?;
        }
        Ok(session)
    }

    /// The rows of all statements. After an error, the session must be dropped.
    pub(in crate::databases) async fn query(&mut self, statements: &str) -> DriverResult<Vec<Row>> {
        let mut request = BytesMut::new();
        frontend::query(statements, &mut request).map_err(text)?;
        self.exchange(&request).await
    }

    /// After the server has reported an error, waits until it is ready for the next query.
    pub(in crate::databases) async fn recover(&mut self) -> DriverResult<()> {
        self.exchange(&[]).await.map(drop)
    }

    /// Makes a replication slot keep no rows, as a standby without queries would. The slot keeps its log. `position`:
    /// the end of the server's log.
    pub(super) async fn release_rows(mut self, slot: &str, position: &str) -> DriverResult<()> {
        const COPY_BOTH: u8 = b'W';
        /// Hot standby feedback with a time and two transaction IDs with their epochs, all of them 0.
        const FEEDBACK: &[u8; 25] = b"h\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0";
        let mut request = BytesMut::new();
        frontend::query(&format!("START_REPLICATION SLOT {slot} PHYSICAL {position}"), &mut request).map_err(text)?;
        self.stream.write_all(&request).await.map_err(text)?;
        // The library cannot parse the message that begins the stream.
        if self.stream.read_u8().await.map_err(text)? != COPY_BOTH {
            return Err(format!("the server does not stream from the slot {slot}"));
        }
        request.clear();
        frontend::CopyData::new(&FEEDBACK[..]).map_err(text)?.write(&mut request);
        frontend::terminate(&mut request);
        self.stream.write_all(&request).await.map_err(text)?;
        tokio::io::copy(&mut self.stream, &mut tokio::io::sink()).await.map(drop).map_err(text)
    }

    /// Returns when an idle session receives something, which is usually its end.
    pub(super) async fn disturbed(&mut self) {
        drop(self.stream.read_buf(&mut self.received).await);
    }

    async fn exchange(&mut self, request: &[u8]) -> DriverResult<Vec<Row>> {
        self.stream.write_all(request).await.map_err(text)?;
        let mut rows = Vec::new();
        loop {
            match Message::parse(&mut self.received).map_err(text)? {
                Some(Message::ReadyForQuery(_)) => return Ok(rows),
                Some(Message::RowDescription(row)) => {
                    self.columns = row.fields().map(|field| Ok(field.name().to_owned())).collect().map_err(text)?;
                }
                Some(Message::DataRow(row)) => rows.push(read_row(&row)?),
                Some(Message::ErrorResponse(error)) => return Err(read_error(&error)),
                Some(_) => {}
                None => {
                    if self.stream.read_buf(&mut self.received).await.map_err(text)? == 0 {
                        return Err("the server closed the connection".into());
                    }
                }
            }
        }
    }
}

fn read_row(row: &DataRowBody) -> DriverResult<Row> {
    let mut ranges = row.ranges();
    let mut values = Vec::new();
    while let Some(range) = ranges.next().map_err(text)? {
        let bytes = range.and_then(|range| row.buffer().get(range)).unwrap_or_default();
        values.push(String::from_utf8_lossy(bytes).into_owned());
    }
    Ok(Row(values))
}

fn read_error(error: &ErrorResponseBody) -> String {
    let mut fields = error.fields();
    while let Ok(Some(field)) = fields.next() {
        if field.type_() == b'M' {
            return String::from_utf8_lossy(field.value_bytes()).into_owned();
        }
    }
    "the server reported an error without a message".into()
}
