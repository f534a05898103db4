//! Blocking client for the control socket of `rgmanager`. Every request has a deadline.
//!
//! Used by every command. If the daemon is stopped, hung or too busy, the call fails after the deadline. Errors are
//! typed, so that each command can print its own message.

use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use model::control_socket::{LINE_MAX_BYTES, Reply, SOCKET_PATH, STORE_LIMIT, SocketRequest};
use rustix::net::sockopt::{Timeout, set_socket_timeout};
use rustix::net::{AddressFamily, SocketAddrUnix, SocketFlags, SocketType};

use super::rgmanager_status;
use crate::cluster::time_limit::query_limit;
use crate::terminal::console::complain;

/// Overrides [`SOCKET_PATH`].
pub const SOCKET_VARIABLE: &str = "RGMANAGER_SOCKET";

/// Time limit for accepting a request. A request is accepted after it was delivered to all members. If a member
/// fails, this takes until corosync has formed a new ring.
pub const ACCEPT_LIMIT: Duration = Duration::from_secs(30);

/// After this delay, a command prints what it is waiting for.
pub const NOTICE_AFTER: Duration = Duration::from_secs(12);

/// Time limit for finding out what that is.
pub const NOTICE_QUERY_LIMIT: Duration = Duration::from_secs(2);

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum AskError {
    /// No process listens on the socket.
    #[error(
        "rgmanager is not running on this node (cannot connect to {}); start it with 'systemctl start rgmanager'",
        path.display()
    )]
    NotRunning { path: PathBuf },
    #[error("permission denied for {}; run this command as root", path.display())]
    NoPermission { path: PathBuf },
    /// The daemon is running but did not respond in time.
    #[error(
        "rgmanager did not respond within {:.1} seconds; check it with 'systemctl status rgmanager'",
        waited.as_secs_f64()
    )]
    Late { waited: Duration },
    /// The connection was closed before the response was complete.
    #[error("lost the connection to rgmanager")]
    Broken {
        #[source]
        source: io::Error,
    },
    #[error("invalid response from rgmanager; check that rgmanager and this command have the same version")]
    Unreadable {
        #[source]
        source: serde_json::Error,
    },
    #[error("the response from rgmanager exceeds {LINE_MAX_BYTES} bytes")]
    TooLong,
}

/// Path of the control socket.
pub fn socket_path() -> PathBuf {
    std::env::var_os(SOCKET_VARIABLE).map_or_else(|| PathBuf::from(SOCKET_PATH), PathBuf::from)
}

/// A connection for any number of consecutive requests.
#[derive(Debug)]
pub struct Client {
    stream: UnixStream,
    /// Received data after the last returned line.
    pending: Vec<u8>,
}

impl Client {
    /// Connects within `limit`. Connecting can block if a hung daemon has a full queue.
    pub fn connect(path: &Path, limit: Duration) -> Result<Self, AskError> {
        let begun = Instant::now();
        let connected = connect_within(path, query_limit(limit));
        let stream = connected.map_err(|source| match source.kind() {
            io::ErrorKind::PermissionDenied => AskError::NoPermission { path: path.to_owned() },
            io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => AskError::Late { waited: begun.elapsed() },
            _ => AskError::NotRunning { path: path.to_owned() },
        })?;
        Ok(Self { stream, pending: Vec::new() })
    }

    /// Sends a request and waits up to `limit` for the response.
    pub fn ask(&mut self, ask: &SocketRequest, limit: Duration) -> Result<Reply, AskError> {
        let begun = Instant::now();
        // The callers of these two continue after the limit.
        let limit = if matches!(ask, SocketRequest::Await { .. } | SocketRequest::PutConf { .. }) {
            limit
        } else {
            query_limit(limit)
        };
        let mut line = serde_json::to_vec(ask).map_err(|source| AskError::Unreadable { source })?;
        line.push(b'\n');
        let failed = |source: io::Error| match source.kind() {
            io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => AskError::Late { waited: begun.elapsed() },
            _ => AskError::Broken { source },
        };
        self.stream.set_write_timeout(Some(at_least_a_moment(limit))).map_err(failed)?;
        self.stream.write_all(&line).map_err(failed)?;
        self.next_reply(limit.saturating_sub(begun.elapsed()))
    }

    /// Sends a new configuration ([`SocketRequest::PutConf`]) and waits until all members have saved it.
    pub fn put_conf(&mut self, ask: &SocketRequest) -> Result<Reply, AskError> {
        match self.ask(ask, NOTICE_AFTER) {
            Err(AskError::Late { .. }) => {
                let status = rgmanager_status::ask(NOTICE_QUERY_LIMIT).ok();
                let members = status.as_ref().and_then(crate::cluster::wait_reasons::of_change);
                complain(members.as_deref().unwrap_or("Waiting for all members to save the configuration…"));
                self.next_reply(STORE_LIMIT)
            }
            result => result,
        }
    }

    /// Waits for the next response to a request that has several ([`SocketRequest::Watch`]).
    pub fn next_reply(&mut self, limit: Duration) -> Result<Reply, AskError> {
        let begun = Instant::now();
        let failed = |source: io::Error| match source.kind() {
            io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => AskError::Late { waited: begun.elapsed() },
            _ => AskError::Broken { source },
        };
        let answer = self.read_line(begun, limit, &failed)?;
        serde_json::from_slice(&answer).map_err(|source| AskError::Unreadable { source })
    }

    fn read_line(
        &mut self,
        begun: Instant,
        limit: Duration,
        failed: &impl Fn(io::Error) -> AskError,
    ) -> Result<Vec<u8>, AskError> {
        let mut searched = 0;
        let mut block = vec![0; 64 * 1024];
        loop {
            if let Some(end) = self.pending[searched..].iter().position(|byte| *byte == b'\n') {
                let rest = self.pending.split_off(searched + end + 1);
                return Ok(std::mem::replace(&mut self.pending, rest));
            }
            searched = self.pending.len();
            if searched > LINE_MAX_BYTES {
                return Err(AskError::TooLong);
            }
            let left = limit.saturating_sub(begun.elapsed());
            if left.is_zero() {
                return Err(AskError::Late { waited: begun.elapsed() });
            }
            self.stream.set_read_timeout(Some(at_least_a_moment(left))).map_err(failed)?;
            match self.stream.read(&mut block) {
                Ok(0) => return Err(AskError::Broken { source: io::ErrorKind::UnexpectedEof.into() }),
                Ok(count) => self.pending.extend_from_slice(&block[..count]),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(failed(error)),
            }
        }
    }
}

/// Sends one request over a new connection. `limit` includes the time to connect.
pub fn ask_once(ask: &SocketRequest, limit: Duration) -> Result<Reply, AskError> {
    let begun = Instant::now();
    let mut client = Client::connect(&socket_path(), limit)?;
    client.ask(ask, limit.saturating_sub(begun.elapsed()))
}

/// `UnixStream` has no connect timeout, but the kernel applies the send timeout to `connect`.
fn connect_within(path: &Path, limit: Duration) -> io::Result<UnixStream> {
    let socket = rustix::net::socket_with(AddressFamily::UNIX, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
    set_socket_timeout(&socket, Timeout::Send, Some(at_least_a_moment(limit)))?;
    rustix::net::connect(&socket, &SocketAddrUnix::new(path)?)?;
    Ok(UnixStream::from(socket))
}

/// A socket timeout of zero would disable the timeout.
fn at_least_a_moment(limit: Duration) -> Duration {
    limit.max(Duration::from_millis(1))
}
