//! Sends one request of a client check and judges the answer. Every read has a limit, and no request changes data.

mod database_login;
mod dns;
mod greetings;
pub(crate) mod http;
mod mysql;
pub mod postgresql;
mod program;
pub mod tls;
mod waiting;

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use futures_util::FutureExt as _;
use model::conf::services::client_checks::{CheckKind, ClientCheck};
use model::ids::ServiceName;
use model::sentence;
use model::sentence::Sentence;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufRead, AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

pub use self::database_login::SaltedPassword;
pub use self::mysql::Session as MysqlSession;
pub use self::waiting::WaitingClient;

/// Longest line of an answer.
const LINE_BYTES_MAX: u64 = 16 * 1024;
/// Longest message of a binary protocol.
const MESSAGE_BYTES_MAX: usize = 64 * 1024;
/// Longest text of a server that is shown.
const QUOTE_CHARS_MAX: usize = 200;
/// A connection to the node itself succeeds or fails at once.
const LOOPBACK_LIMIT: Duration = Duration::from_millis(200);

/// Why a request failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestFault {
    pub kind: FaultKind,
    pub text: Sentence,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FaultKind {
    /// No answer in time, or a closed connection.
    Silent,
    Refused,
    /// Refused at the address of the service, but accepted at the loopback address.
    Loopback,
    /// The server refused the login. Quick retries could lock the account.
    Denied,
    /// This node lacks the password or the program. That says nothing about the server.
    Unsent,
    #[serde(other)]
    Error,
}

impl FaultKind {
    /// Whether nothing came back from the server.
    pub fn is_silence(self) -> bool {
        matches!(self, Self::Silent | Self::Refused)
    }
}

impl RequestFault {
    pub fn error(text: Sentence) -> Self {
        Self { kind: FaultKind::Error, text }
    }

    pub fn unsent(text: Sentence) -> Self {
        Self { kind: FaultKind::Unsent, text }
    }

    fn silent(text: Sentence) -> Self {
        Self { kind: FaultKind::Silent, text }
    }

    /// An error in the words of the server.
    fn said(kind: FaultKind, words: &[u8]) -> Self {
        Self { kind, text: sentence!("the server answered “{words}”", words = quote(words)) }
    }

    fn other_protocol(protocol: &str) -> Self {
        Self::error(sentence!("the answer is not valid {protocol}", protocol))
    }
}

impl From<io::Error> for RequestFault {
    fn from(error: io::Error) -> Self {
        use io::ErrorKind::{
            BrokenPipe, ConnectionAborted, ConnectionRefused, ConnectionReset, HostUnreachable, NetworkUnreachable,
            TimedOut, UnexpectedEof,
        };
        match error.kind() {
            ConnectionRefused => Self { kind: FaultKind::Refused, text: sentence!("connection refused") },
            UnexpectedEof | ConnectionReset | ConnectionAborted | BrokenPipe => {
                Self::silent(sentence!("the server closed the connection without an answer"))
            }
            HostUnreachable | NetworkUnreachable => Self::silent(sentence!("no route to the address")),
            TimedOut => Self::silent(sentence!("the connection timed out")),
            _ => Self::error(sentence!("the request failed: {error}", error = quote(error.to_string().as_bytes()))),
        }
    }
}

/// A connection, with or without TLS.
/// A connection, with or without TLS.
pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send + Sync {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send + Sync> Stream for T {}

pub type BoxedStream = Box<dyn Stream>;

/// One request.
#[derive(Clone, Copy)]
pub struct Request<'a> {
    pub service: &'a ServiceName,
    pub check: &'a ClientCheck,
    /// The password itself, not a reference to a secret.
    pub password: Option<&'a str>,
    pub salted: &'a SaltedPassword,
    /// Limit for establishing the connection, within the timeout of the check.
    pub connect_limit: Duration,
}

impl Request<'_> {
    /// Ends within the timeout of the check.
    pub async fn send(self) -> Result<(), RequestFault> {
        if self.check.kind == CheckKind::Program {
            return program::run(self).await;
        }
        let socket =
            self.check.socket().ok_or_else(|| RequestFault::error(sentence!("the check has no address or port")))?;
        let exchange = Box::pin(async {
            match self.check.kind {
                CheckKind::Dns => dns::ask(self, socket).await,
                _ => self.talk(connect(socket, self.connect_limit).await?).await,
            }
        });
        let limit = Duration::from_millis(self.check.timeout_ms);
        timeout(limit, exchange).await.unwrap_or_else(|_| Err(no_answer(limit)))
    }

    async fn talk(self, wire: BoxedStream) -> Result<(), RequestFault> {
        match self.check.kind {
            CheckKind::Tcp | CheckKind::Dns | CheckKind::Program => Ok(()),
            CheckKind::Http => http::get(self.check, wire).await,
            CheckKind::Https => http::get(self.check, tls::for_web(self.check, wire).await?).await,
            CheckKind::Postgresql => postgresql::ask(self, wire).await,
            CheckKind::Mysql => mysql::ask(self, wire).await,
            CheckKind::Redis => greetings::redis(self, wire).await,
            CheckKind::Smtp => greetings::smtp(wire).await,
            CheckKind::Nfs => greetings::nfs(wire).await,
            CheckKind::Smb => greetings::smb(wire).await,
        }
    }

    /// After a refused connection on the owner: the fault, if the port is open only on a loopback address.
    pub async fn try_loopback(self) -> Option<RequestFault> {
        let port = self.check.port?;
        // Docker's proxy listens on all addresses, and accepts on loopback also if the server in the container is dead.
        if connect(SocketAddr::from(([127, 0, 0, 2], port)), LOOPBACK_LIMIT).await.is_ok() {
            return None;
        }
        for address in [IpAddr::from(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()] {
            let socket = SocketAddr::new(address, port);
            let is_open = match self.check.kind {
                CheckKind::Dns => matches!(timeout(LOOPBACK_LIMIT, dns::exchange(socket, None)).await, Ok(Ok(()))),
                _ => connect(socket, LOOPBACK_LIMIT).await.is_ok(),
            };
            if is_open {
                let text = sentence!(
                    "connection refused; the server listens on the loopback address {socket} instead",
                    socket = socket.to_string()
                );
                return Some(RequestFault { kind: FaultKind::Loopback, text });
            }
        }
        None
    }
}

/// Whether a server passes a check of this type. `status`: the HTTP status that it expects instead of a good one.
pub async fn passes_client_check(kind: CheckKind, server: SocketAddr, status: Option<u16>) -> bool {
    const TIMEOUT_MS: u64 = 5_000;
    let check = &ClientCheck {
        name: String::new(),
        kind,
        address: Some(server.ip()),
        follows_owner: false,
        port: Some(server.port()),
        interval_ms: 0,
        timeout_ms: TIMEOUT_MS,
        recover_after_ms: 0,
        recovers: false,
        recovers_errors: false,
        attributes: status.iter().map(|status| ("status".to_owned(), status.to_string())).collect(),
    };
    let service = &ServiceName::parse("");
    let salted = &SaltedPassword::default();
    let connect_limit = Duration::from_millis(TIMEOUT_MS);
    Box::pin(Request { service, check, password: None, salted, connect_limit }.send()).await.is_ok()
}

fn no_answer(limit: Duration) -> RequestFault {
    RequestFault::silent(sentence!("no answer within {seconds} s", seconds = limit.as_secs()))
}

async fn connect(socket: SocketAddr, limit: Duration) -> Result<BoxedStream, RequestFault> {
    let stream =
        timeout(limit, TcpStream::connect(socket)).await.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
    stream.set_nodelay(true)?;
    Ok(Box::new(stream))
}

async fn send(wire: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> io::Result<()> {
    wire.write_all(bytes).await?;
    wire.flush().await
}

/// Reads a message whose length the server has announced.
async fn receive(wire: &mut BoxedStream, length: usize, protocol: &str) -> Result<Vec<u8>, RequestFault> {
    if length > MESSAGE_BYTES_MAX {
        return Err(RequestFault::other_protocol(protocol));
    }
    let mut message = vec![0; length];
    wire.read_exact(&mut message).await?;
    Ok(message)
}

/// Reads a line without its end. A line that is too long is cut.
async fn read_line(wire: &mut (impl AsyncBufRead + Unpin)) -> io::Result<String> {
    let mut line = Vec::new();
    if wire.take(LINE_BYTES_MAX).read_until(b'\n', &mut line).await? == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(String::from_utf8_lossy(&line).trim_end().to_owned())
}

/// A server's text as one short line without control characters.
fn quote(words: &[u8]) -> String {
    let text = String::from_utf8_lossy(words);
    let visible = text.trim().chars().map(|c| if model::conf::check::is_invisible(c) { ' ' } else { c });
    visible.take(QUOTE_CHARS_MAX).collect()
}

/// Reads the bytes as the answer of every kind of server. Only for tests with damaged answers.
#[doc(hidden)]
pub fn read_answer(bytes: &[u8]) {
    let checks = CheckKind::NAMES.map(|kind| format!("<clientcheck type='{kind}' text='ok' user='u'/>")).concat();
    let text = format!("<cluster><rm><service name='s'>{checks}</service></rm></cluster>");
    let salted = SaltedPassword::default();
    for service in model::conf::load_view(&text).into_iter().flat_map(|conf| conf.services) {
        for check in service.checks.iter().filter(|check| check.kind != CheckKind::Https) {
            let service = &service.name;
            let connect_limit = Duration::ZERO;
            let request = Request { service, check, password: Some("p"), salted: &salted, connect_limit };
            let wire = tokio::io::join(io::Cursor::new(bytes.to_vec()), tokio::io::sink());
            drop(request.talk(Box::new(wire)).now_or_never());
        }
    }
    drop(dns::judge(bytes, Some("example.com")));
}

#[cfg(test)]
mod tests;
