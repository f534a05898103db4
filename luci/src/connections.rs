//! Limits unauthenticated connections per address and in total, so that they can neither exhaust luci's file
//! descriptors nor lock out other clients. Used by `server`; `http::auth` frees a connection's slot after
//! authentication.

use std::collections::HashMap;
use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::Extension;
use axum::middleware::AddExtension;
use axum_server::accept::Accept;
use backend::proxies::Proxies;
use model::control_socket::SOCKET_PATH;
use model::floating_ips;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Instant, Sleep, sleep};
use tower::Layer as _;

/// Refused connections are logged at most this often.
const LOG_EVERY: Duration = Duration::from_secs(60);

/// Limits for unauthenticated connections.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    pub from_one_address: usize,
    pub in_all: usize,
    /// Timeout for a client that sends or reads nothing.
    pub idle: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        // Each connection uses a file descriptor; the default limit is 1,024.
        Self { from_one_address: 128, in_all: 512, idle: Duration::from_secs(60) }
    }
}

/// Allocates connection slots.
#[derive(Debug, Clone)]
pub struct ConnectionLimiter {
    limits: Limits,
    proxies: Proxies,
    refuses_floating_ips: bool,
    taken: Arc<Mutex<SlotCounts>>,
}

#[derive(Debug, Default)]
struct SlotCounts {
    in_all: usize,
    by_address: HashMap<IpAddr, usize>,
    logged_at: Option<Instant>,
}

/// The slot of one connection; freed when the connection closes or is authenticated.
#[derive(Debug, Clone)]
pub struct ConnectionSlot(Arc<SlotGuard>);

#[derive(Debug)]
struct SlotGuard {
    places: ConnectionLimiter,
    address: IpAddr,
    is_free: AtomicBool,
}

impl ConnectionLimiter {
    /// Connections from `proxies` count only towards the total, because a proxy serves many clients.
    pub fn new(limits: Limits, proxies: Proxies) -> Self {
        Self { limits, proxies, refuses_floating_ips: false, taken: Arc::default() }
    }

    /// A listener on all addresses of a node also gets the floating IP addresses of its services, and refuses those.
    #[must_use]
    pub fn listening_on(self, address: IpAddr) -> Self {
        Self { refuses_floating_ips: address.is_unspecified(), ..self }
    }

    fn taken(&self) -> MutexGuard<'_, SlotCounts> {
        self.taken.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A slot for a connection from this address; `None` if none is left.
    pub fn take(&self, address: IpAddr) -> Option<ConnectionSlot> {
        let mut taken = self.taken();
        let from_here = taken.by_address.get(&address).copied().unwrap_or_default();
        let too_many_from_here = from_here >= self.limits.from_one_address && !self.proxies.trusts(address);
        if taken.in_all >= self.limits.in_all || too_many_from_here {
            if taken.logged_at.is_none_or(|at| at.elapsed() >= LOG_EVERY) {
                taken.logged_at = Some(Instant::now());
                let connections = taken.in_all;
                tracing::warn!(%address, from_here, connections, "connection refused: too many without a login");
            }
            return None;
        }
        taken.in_all += 1;
        taken.by_address.insert(address, from_here + 1);
        Some(ConnectionSlot(Arc::new(SlotGuard { places: self.clone(), address, is_free: AtomicBool::new(false) })))
    }
}

impl ConnectionSlot {
    /// Frees the slot after authentication.
    pub fn free(&self) {
        self.0.free();
    }

    fn is_free(&self) -> bool {
        self.0.is_free.load(Ordering::Relaxed)
    }
}

impl SlotGuard {
    fn free(&self) {
        if self.is_free.swap(true, Ordering::Relaxed) {
            return;
        }
        let mut taken = self.places.taken();
        taken.in_all -= 1;
        if let Some(count) = taken.by_address.get_mut(&self.address) {
            *count -= 1;
            if *count == 0 {
                taken.by_address.remove(&self.address);
            }
        }
    }
}

impl Drop for SlotGuard {
    fn drop(&mut self) {
        self.free();
    }
}

impl<S> Accept<TcpStream, S> for ConnectionLimiter {
    type Stream = TimeoutStream<TcpStream>;
    type Service = AddExtension<S, ConnectionSlot>;
    type Future = std::future::Ready<io::Result<(Self::Stream, Self::Service)>>;

    fn accept(&self, stream: TcpStream, service: S) -> Self::Future {
        let place = stream.peer_addr().and_then(|address| {
            if self.refuses_floating_ips && is_floating_ip(stream.local_addr()?.ip()) {
                return Err(io::Error::other("the address belongs to a service"));
            }
            // Otherwise the second half of a response waits for the browser's delayed ACK (40 ms).
            stream.set_nodelay(true)?;
            self.take(address.ip().to_canonical()).ok_or_else(|| io::Error::other("no place left"))
        });
        std::future::ready(place.map(|place| {
            let service = Extension(place.clone()).layer(service);
            (TimeoutStream::new(stream, place, self.limits.idle), service)
        }))
    }
}

/// The list is in /run, so reading it does not block.
fn is_floating_ip(address: IpAddr) -> bool {
    let list = std::fs::read_to_string(floating_ips::path(Path::new(SOCKET_PATH)));
    list.is_ok_and(|text| floating_ips::lists(&text, address))
}

/// A connection that times out if an unauthenticated client stops sending or any client stops reading.
#[derive(Debug)]
pub struct TimeoutStream<S> {
    inner: S,
    place: ConnectionSlot,
    idle: Duration,
    /// Set while there is nothing to read.
    silent: Option<Pin<Box<Sleep>>>,
    /// Set while a write is pending.
    stalled: Option<Pin<Box<Sleep>>>,
}

impl<S> TimeoutStream<S> {
    pub fn new(inner: S, place: ConnectionSlot, idle: Duration) -> Self {
        Self { inner, place, idle, silent: None, stalled: None }
    }

    fn limit_write<T>(&mut self, ctx: &mut Context<'_>, outcome: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if outcome.is_ready() {
            self.stalled = None;
            return outcome;
        }
        let idle = self.idle;
        ready!(self.stalled.get_or_insert_with(|| Box::pin(sleep(idle))).as_mut().poll(ctx));
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "the client stopped reading")))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for TimeoutStream<S> {
    fn poll_read(mut self: Pin<&mut Self>, ctx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let outcome = Pin::new(&mut self.inner).poll_read(ctx, buf);
        if outcome.is_ready() || self.place.is_free() {
            self.silent = None;
            return outcome;
        }
        let idle = self.idle;
        ready!(self.silent.get_or_insert_with(|| Box::pin(sleep(idle))).as_mut().poll(ctx));
        self.silent = None;
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "the client sends nothing")))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for TimeoutStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, ctx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let outcome = Pin::new(&mut self.inner).poll_write(ctx, buf);
        self.limit_write(ctx, outcome)
    }

    fn poll_flush(mut self: Pin<&mut Self>, ctx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let outcome = Pin::new(&mut self.inner).poll_flush(ctx);
        self.limit_write(ctx, outcome)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, ctx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let outcome = Pin::new(&mut self.inner).poll_shutdown(ctx);
        self.limit_write(ctx, outcome)
    }
}
