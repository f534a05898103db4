//! Client for rgmanager's control socket. Each request has its own connection and deadline, so a hang fails only that
//! request. Only `watch` keeps its connection.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::StreamExt as _;
use model::control_socket::{LINE_MAX_BYTES, Reply, SocketRequest};
use model::status::{StreamItem, StreamPosition};
use tokio::io::AsyncWriteExt as _;
use tokio::net::UnixStream;
use tokio::time::timeout;
use tokio_util::codec::{FramedRead, LinesCodec, LinesCodecError};

/// Polling interval: rgmanager does not signal when it is listening.
pub(super) const LISTEN_POLL: Duration = Duration::from_millis(50);

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum SocketError {
    #[error("rgmanager is not listening on {path}", path = path.display())]
    NotRunning {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("rgmanager on this node did not respond within {seconds:.1} seconds; see its log")]
    TooSlow { seconds: f32 },
    #[error("{0}")]
    Told(String),
    #[error("rgmanager accepts this request only from root; run ricci as root")]
    Denied,
    #[error("the connection to rgmanager was lost")]
    Broken(#[source] io::Error),
    #[error("rgmanager closed the connection without a response")]
    Closed,
    #[error("unexpected response from rgmanager: {0}")]
    Unexpected(String),
}

/// Where rgmanager listens.
#[derive(Debug, Clone)]
pub(super) struct Rgmanager {
    path: PathBuf,
}

impl Rgmanager {
    pub(super) fn at(path: PathBuf) -> Self {
        Self { path }
    }

    /// Sends one request. `Reply::Error` and `Reply::PermissionDenied` come back as errors.
    pub(super) async fn ask(&self, ask: &SocketRequest, wait: Duration) -> Result<Reply, SocketError> {
        within(wait, async {
            let mut connection = self.connect(ask).await?;
            connection.reply().await
        })
        .await
    }

    /// Whether something listens there.
    pub(super) async fn listens(&self, wait: Duration) -> bool {
        matches!(timeout(wait, UnixStream::connect(&self.path)).await, Ok(Ok(_)))
    }

    /// The executable of the running rgmanager, if an upgrade has replaced the file `installed` since it started.
    pub(super) async fn replaced_program(&self, installed: &Path, wait: Duration) -> Option<PathBuf> {
        let stream = timeout(wait, UnixStream::connect(&self.path)).await.ok()?.ok()?;
        let program = PathBuf::from(format!("/proc/{}/exe", stream.peer_cred().ok()?.pid()?));
        let target = tokio::fs::read_link(&program).await.ok()?;
        let installed = tokio::fs::canonicalize(installed).await.ok()?;
        // Package managers may append a suffix to the name of the old file before they delete it.
        let suffix = target.to_str()?.strip_prefix(installed.to_str()?)?;
        suffix.ends_with(" (deleted)").then_some(program)
    }

    /// Opens the stream of changes.
    pub(super) async fn watch(
        &self,
        since: Option<StreamPosition>,
        wait: Duration,
    ) -> Result<StatusWatch, SocketError> {
        let ask = SocketRequest::Watch { since };
        let connection = within(wait, self.connect(&ask)).await?;
        Ok(StatusWatch { connection })
    }

    async fn connect(&self, ask: &SocketRequest) -> Result<Connection, SocketError> {
        let stream = UnixStream::connect(&self.path).await.map_err(|source| match source.kind() {
            io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused => {
                SocketError::NotRunning { path: self.path.clone(), source }
            }
            _ => SocketError::Broken(source),
        })?;
        let (read, mut write) = stream.into_split();
        let mut line = serde_json::to_vec(ask).map_err(|error| SocketError::Broken(error.into()))?;
        line.push(b'\n');
        write.write_all(&line).await.map_err(SocketError::Broken)?;
        Ok(Connection { lines: FramedRead::new(read, LinesCodec::new_with_max_length(LINE_MAX_BYTES)), _write: write })
    }
}

/// The open stream of changes.
pub(super) struct StatusWatch {
    connection: Connection,
}

impl StatusWatch {
    /// The next item, which must arrive within `wait`. Waiting again after `TooSlow` loses nothing.
    pub(super) async fn next(&mut self, wait: Duration) -> Result<StreamItem, SocketError> {
        within(wait, self.item()).await
    }

    async fn item(&mut self) -> Result<StreamItem, SocketError> {
        match self.connection.reply().await? {
            Reply::Stream { stream } => Ok(stream),
            other => Err(unexpected(&other)),
        }
    }
}

struct Connection {
    lines: FramedRead<tokio::net::unix::OwnedReadHalf, LinesCodec>,
    /// Kept open: rgmanager ends the session when the write side closes.
    _write: tokio::net::unix::OwnedWriteHalf,
}

impl Connection {
    async fn reply(&mut self) -> Result<Reply, SocketError> {
        let line = match self.lines.next().await {
            None => return Err(SocketError::Closed),
            Some(Err(LinesCodecError::Io(source))) => return Err(SocketError::Broken(source)),
            Some(Err(LinesCodecError::MaxLineLengthExceeded)) => {
                return Err(SocketError::Unexpected(format!("a line longer than {LINE_MAX_BYTES} bytes")));
            }
            Some(Ok(line)) => line,
        };
        match serde_json::from_str(&line) {
            Ok(Reply::Error { text }) => Err(SocketError::Told(text)),
            Ok(Reply::PermissionDenied) => Err(SocketError::Denied),
            Ok(reply) => Ok(reply),
            Err(error) => Err(SocketError::Unexpected(error.to_string())),
        }
    }
}

/// The error for an unexpected reply. Names only its kind, because it may contain a configuration.
pub(super) fn unexpected(reply: &Reply) -> SocketError {
    let kind = match reply {
        Reply::Status { .. } => "status",
        Reply::Stream { .. } => "stream",
        Reply::Answer { .. } => "answer",
        Reply::Outcome { .. } => "outcome",
        Reply::Conf { .. } => "conf",
        Reply::PutConf { .. } => "put-conf",
        Reply::Findings { .. } => "findings",
        Reply::Explanation { .. } => "explanation",
        Reply::Explanations { .. } => "explanations",
        Reply::Prediction { .. } => "prediction",
        Reply::Survival { .. } => "survival",
        Reply::Fence { .. } => "fence",
        Reply::Disproved { .. } => "disproved",
        Reply::Attributes { .. } => "attributes",
        Reply::Failures { .. } => "failures",
        Reply::Done => "done",
        Reply::Error { .. } => "error",
        Reply::PermissionDenied => "permission-denied",
    };
    SocketError::Unexpected(format!("a reply of kind {kind}"))
}

async fn within<T>(wait: Duration, work: impl Future<Output = Result<T, SocketError>>) -> Result<T, SocketError> {
    timeout(wait, work).await.unwrap_or(Err(SocketError::TooSlow { seconds: wait.as_secs_f32() }))
}
