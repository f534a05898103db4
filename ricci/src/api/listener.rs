//! The listener: accepts connections, performs the TLS handshake, identifies the client by its certificate, and serves
//! HTTP/1.1 or HTTP/2. Limits apply to unpaired connections (in total and per address), paired connections, handshakes,
//! headers, idle time and stalled writes. Unpaired clients never use the slots of paired managers.

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::{Extension, Router};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use hyper_util::service::TowerToHyperService;
use model::floating_ips;
use rustls::server::ServerConfig;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

use super::routes::router;
use super::stall::{StallGuard, WRITE_STALL};
use crate::app::App;
use crate::http::caller::Caller;
use crate::legacy::{self, Legacy};
use crate::options::Switch;
use node::fingerprint::Fingerprint;

/// Maximum connections that are unpaired or still in the handshake, in total and per address.
const STRANGERS_MAX: usize = 64;
const STRANGERS_PER_ADDRESS: usize = 16;
/// Connections of paired managers.
const PAIRED_MAX: usize = 256;
/// The first byte of every TLS connection.
const TLS_HANDSHAKE: u8 = 22;
const HANDSHAKE_WAIT: Duration = Duration::from_secs(10);
/// Lifetime of an unpaired connection. It only needs to pair, but PAM can be slow.
const STRANGER_LIFE: Duration = Duration::from_secs(45);
/// Timeout for request headers and for idle HTTP/1 connections.
const HEAD_WAIT: Duration = Duration::from_secs(30);
/// HTTP/2 keep-alive interval.
const PING_EVERY: Duration = Duration::from_secs(20);
const PING_WAIT: Duration = Duration::from_secs(20);
const HEAD_MAX: usize = 32 * 1024;
const H2_STREAMS_MAX: u32 = 64;
/// Time for running requests to finish when ricci stops.
const DRAIN_WAIT: Duration = Duration::from_secs(5);
/// After a failed accept (no file descriptors left).
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Binds; `[::]` means IPv4 as well, and IPv4 alone where IPv6 is off.
pub(crate) fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    match bind_exactly(address) {
        Err(error) if address.is_ipv6() && address.ip().is_unspecified() => {
            tracing::info!(%error, "IPv6 is not available; listening on IPv4");
            bind_exactly(SocketAddr::from((Ipv4Addr::UNSPECIFIED, address.port())))
        }
        outcome => outcome,
    }
}

fn bind_exactly(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    if address.is_ipv6() {
        rustix::net::sockopt::set_ipv6_v6only(&socket, false)?;
    }
    // A restart must not wait for old connections to expire.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(128)
}

/// State shared by all connections.
struct ListenerState {
    app: Arc<App>,
    legacy: Legacy,
    router: Router,
    acceptor: TlsAcceptor,
    strangers: Arc<Semaphore>,
    paired: Arc<Semaphore>,
    per_address: Mutex<HashMap<IpAddr, usize>>,
}

impl ListenerState {
    fn is_paired(&self, certificate: &Option<Fingerprint>) -> bool {
        certificate.as_ref().is_some_and(|certificate| self.app.pins.find(certificate).is_some())
    }
}

/// Serves until `stopping` becomes true, then lets running requests finish.
pub(crate) async fn serve(
    app: Arc<App>,
    legacy: Legacy,
    listener: TcpListener,
    tls: Arc<ServerConfig>,
    mut stopping: watch::Receiver<bool>,
) {
    let doors = Arc::new(ListenerState {
        router: router(&app),
        app,
        legacy,
        acceptor: TlsAcceptor::from(tls),
        strangers: Arc::new(Semaphore::new(STRANGERS_MAX)),
        paired: Arc::new(Semaphore::new(PAIRED_MAX)),
        per_address: Mutex::default(),
    });
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((stream, address)) => {
                    // Log and count IPv4 clients of an IPv6 socket by their IPv4 address.
                    let address = SocketAddr::new(address.ip().to_canonical(), address.port());
                    admit(&doors, &mut connections, stream, address);
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            },
            Some(_ended) = connections.join_next() => {}
            _ = stopping.wait_for(|stopping| *stopping) => break,
        }
    }
    drop(listener);
    let drained = timeout(DRAIN_WAIT, async { while connections.join_next().await.is_some() {} }).await;
    if drained.is_err() {
        tracing::info!(connections = connections.len(), "closing connections that are still open");
    }
}

/// Assigns a slot for unpaired clients to the connection, or closes it.
fn admit(doors: &Arc<ListenerState>, connections: &mut JoinSet<()>, stream: TcpStream, address: SocketAddr) {
    let place = Arc::clone(&doors.strangers).try_acquire_owned().ok();
    let Some((place, seat)) = place.zip(ConnectionSlot::take(doors, address.ip())) else {
        tracing::debug!(%address, "connection refused: too many connections from unpaired clients");
        return;
    };
    let doors = Arc::clone(doors);
    connections.spawn(async move {
        if let Err(error) = converse(&doors, stream, address, place, seat).await {
            tracing::debug!(%address, %error, "connection ended");
        }
    });
}

/// One of an address's few slots for unpaired connections.
struct ConnectionSlot {
    doors: Arc<ListenerState>,
    address: IpAddr,
}

impl ConnectionSlot {
    fn take(doors: &Arc<ListenerState>, address: IpAddr) -> Option<Self> {
        let mut taken = doors.per_address.lock().unwrap_or_else(PoisonError::into_inner);
        let count = taken.entry(address).or_default();
        if *count >= STRANGERS_PER_ADDRESS {
            return None;
        }
        *count += 1;
        Some(Self { doors: Arc::clone(doors), address })
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let mut taken = self.doors.per_address.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(count) = taken.get_mut(&self.address) {
            *count -= 1;
            if *count == 0 {
                taken.remove(&self.address);
            }
        }
    }
}

/// Handles a connection from handshake to close.
async fn converse(
    doors: &Arc<ListenerState>,
    stream: TcpStream,
    address: SocketAddr,
    place: OwnedSemaphorePermit,
    seat: ConnectionSlot,
) -> io::Result<()> {
    if is_floating_ip(&doors.app, stream.local_addr()?.ip()).await {
        return Err(io::Error::other("it goes to the floating IP address of a service"));
    }
    stream.set_nodelay(true)?;
    let speaks_legacy = doors.app.options.legacy_protocol == Switch::On;
    if speaks_legacy && refuse_plain_text(&stream).await? {
        return Ok(());
    }
    let guarded = StallGuard::new(stream, WRITE_STALL);
    let tls = timeout(HANDSHAKE_WAIT, doors.acceptor.accept(guarded))
        .await
        .map_err(|_| io::Error::new(io::ErrorKind::TimedOut, "TLS handshake timed out"))??;
    let certificate =
        tls.get_ref().1.peer_certificates().and_then(|chain| chain.first()).map(|der| Fingerprint::of(der));
    tokio::select! {
        biased;
        () = doors.app.pins.revocation(certificate.as_ref()) => Ok(()),
        ended = Box::pin(answer(doors, tls, address, certificate.clone(), (place, seat))) => ended,
    }
}

/// An address that the administrator has chosen for the listener is always served.
async fn is_floating_ip(app: &App, local: IpAddr) -> bool {
    let list = floating_ips::path(&app.options.socket);
    app.options.listen.ip().is_unspecified()
        && tokio::fs::read_to_string(list).await.is_ok_and(|text| floating_ips::lists(&text, local))
}

/// `slots`: those of an unpaired connection.
async fn answer(
    doors: &Arc<ListenerState>,
    tls: tokio_rustls::server::TlsStream<StallGuard<TcpStream>>,
    address: SocketAddr,
    certificate: Option<Fingerprint>,
    slots: (OwnedSemaphorePermit, ConnectionSlot),
) -> io::Result<()> {
    let session = tls.get_ref().1;
    if doors.app.options.legacy_protocol == Switch::On && session.alpn_protocol().is_none() {
        return legacy::converse(&doors.app, &doors.legacy, tls, address, certificate).await;
    }
    let http2 = session.alpn_protocol() == Some(b"h2");
    let caller = Caller { address, certificate: certificate.clone(), is_peer: Arc::default(), node: Arc::default() };
    let service = TowerToHyperService::new(doors.router.clone().layer(Extension(caller.clone())));
    let builder = builder(http2);
    let connection = builder.serve_connection(TokioIo::new(tls), service);
    let served = |outcome: Result<(), Box<dyn std::error::Error + Send + Sync>>| outcome.map_err(io::Error::other);
    tokio::pin!(connection);
    if !doors.is_paired(&certificate) {
        match timeout(STRANGER_LIFE, connection.as_mut()).await {
            Ok(outcome) => return served(outcome),
            // The client has paired or was admitted as a node meanwhile, so it continues as a paired connection.
            Err(_) if doors.is_paired(&certificate) || caller.is_peer.get().is_some() => {}
            Err(_) => return Ok(()),
        }
    }
    let Ok(_paired_place) = Arc::clone(&doors.paired).try_acquire_owned() else {
        return Err(io::Error::other("too many connections from paired managers"));
    };
    drop(slots);
    let mut stopping = doors.app.stopping.clone();
    tokio::select! {
        outcome = connection.as_mut() => return served(outcome),
        _ = stopping.wait_for(|stopping| *stopping) => connection.as_mut().graceful_shutdown(),
    }
    served(connection.await)
}

/// Sends an error to a legacy client that connected without TLS. Returns true for such a client.
async fn refuse_plain_text(stream: &TcpStream) -> io::Result<bool> {
    let mut first = [0];
    let peeked = timeout(HANDSHAKE_WAIT, stream.peek(&mut first)).await;
    let count = peeked.map_err(|_| io::Error::new(io::ErrorKind::TimedOut, "no request from the client"))??;
    if count == 0 || first[0] == TLS_HANDSHAKE {
        return Ok(count == 0);
    }
    stream.writable().await?;
    // A few bytes always fit into the empty send buffer.
    stream.try_write(legacy::PLAIN_TEXT_REFUSED)?;
    Ok(true)
}

fn builder(http2: bool) -> auto::Builder<TokioExecutor> {
    let mut builder = auto::Builder::new(TokioExecutor::new());
    builder.http1().timer(TokioTimer::new()).header_read_timeout(HEAD_WAIT).max_buf_size(HEAD_MAX);
    builder
        .http2()
        .timer(TokioTimer::new())
        .keep_alive_interval(PING_EVERY)
        .keep_alive_timeout(PING_WAIT)
        .max_concurrent_streams(H2_STREAMS_MAX)
        .max_header_list_size(u32::try_from(HEAD_MAX).unwrap_or(u32::MAX));
    // Use the protocol that TLS negotiated, without guessing from the first bytes.
    if http2 { builder.http2_only() } else { builder.http1_only() }
}
