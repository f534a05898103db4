//! Limits unauthenticated connections per address and in total, so that they can neither exhaust luci's file
//! descriptors nor lock out other clients. Used by `server`; `http::auth` frees a connection's slot after
//! authentication.

use std::collections::HashMap;
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::Extension;
use axum::middleware::AddExtension;
use axum_server::accept::Accept;
use backend::proxies::Proxies;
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
pub struct Places {
    limits: Limits,
    proxies: Proxies,
    taken: Arc<Mutex<Taken>>,
}

#[derive(Debug, Default)]
struct Taken {
    in_all: usize,
    by_address: HashMap<IpAddr, usize>,
    logged_at: Option<Instant>,
}

/// The slot of one connection; freed when the connection closes or is authenticated.
#[derive(Debug, Clone)]
pub struct Place(Arc<Held>);

#[derive(Debug)]
struct Held {
    places: Places,
    address: IpAddr,
    is_free: AtomicBool,
}

impl Places {
    /// Connections from `proxies` count only towards the total, because a proxy serves many clients.
    pub fn new(limits: Limits, proxies: Proxies) -> Self {
        Self { limits, proxies, taken: Arc::default() }
    }

    fn taken(&self) -> MutexGuard<'_, Taken> {
        self.taken.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A slot for a connection from this address; `None` if none is left.
    fn take(&self, address: IpAddr) -> Option<Place> {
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
        Some(Place(Arc::new(Held { places: self.clone(), address, is_free: AtomicBool::new(false) })))
    }
}

impl Place {
    /// Frees the slot after authentication.
    pub fn free(&self) {
        self.0.free();
    }

    fn is_free(&self) -> bool {
        self.0.is_free.load(Ordering::Relaxed)
    }
}

impl Held {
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

impl Drop for Held {
    fn drop(&mut self) {
        self.free();
    }
}

impl<S> Accept<TcpStream, S> for Places {
    type Stream = Guarded<TcpStream>;
    type Service = AddExtension<S, Place>;
    type Future = std::future::Ready<io::Result<(Self::Stream, Self::Service)>>;

    fn accept(&self, stream: TcpStream, service: S) -> Self::Future {
        let place = stream.peer_addr().and_then(|address| {
            // Otherwise the second half of a response waits for the browser's delayed ACK (40 ms).
            stream.set_nodelay(true)?;
            self.take(address.ip().to_canonical()).ok_or_else(|| io::Error::other("no place left"))
        });
        std::future::ready(place.map(|place| {
            let service = Extension(place.clone()).layer(service);
            (Guarded::new(stream, place, self.limits.idle), service)
        }))
    }
}

/// A connection that times out if an unauthenticated client stops sending or any client stops reading.
#[derive(Debug)]
pub struct Guarded<S> {
    inner: S,
    place: Place,
    idle: Duration,
    /// Set while there is nothing to read.
    silent: Option<Pin<Box<Sleep>>>,
    /// Set while a write is pending.
    stalled: Option<Pin<Box<Sleep>>>,
}

impl<S> Guarded<S> {
    fn new(inner: S, place: Place, idle: Duration) -> Self {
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

impl<S: AsyncRead + Unpin> AsyncRead for Guarded<S> {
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

impl<S: AsyncWrite + Unpin> AsyncWrite for Guarded<S> {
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

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    const IDLE: Duration = Duration::from_millis(30);

    fn places() -> Places {
        let proxies = "10.0.0.9".parse().expect("an address");
        Places::new(Limits { from_one_address: 2, in_all: 3, idle: IDLE }, proxies)
    }

    #[test]
    fn unauthenticated_connections_are_limited_per_address() {
        let (places, here, there) = (places(), IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 2]));
        let first = places.take(here).expect("a place");
        let _second = places.take(here).expect("a place");
        assert!(places.take(here).is_none());
        let other = places.take(there).expect("others have theirs");
        assert!(places.take(there).is_none(), "too many in all");
        first.free();
        first.free();
        let third = places.take(here).expect("a known user takes no place");
        drop((first, third, other));
        assert!(places.take(there).is_some() && places.take(here).is_some());
    }

    #[test]
    fn trusted_proxy_is_exempt_from_per_address_limit() {
        let places = places();
        let taken: Vec<Option<Place>> = (0..4).map(|_| places.take(IpAddr::from([10, 0, 0, 9]))).collect();
        assert_eq!(taken.iter().flatten().count(), 3, "the limit in all applies to everybody");
    }

    #[tokio::test]
    async fn idle_timeout_applies_only_to_unauthenticated_connections() {
        let places = places();
        for known in [false, true] {
            let (ours, mut theirs) = tokio::io::duplex(64);
            let place = places.take(IpAddr::from([10, 0, 0, 1])).expect("a place");
            let mut guarded = Guarded::new(ours, place.clone(), IDLE);
            if known {
                place.free();
            }
            let answer = tokio::spawn(async move { guarded.read_u8().await });
            sleep(IDLE * 4).await;
            // The write fails if the connection is closed.
            let _ = theirs.write_u8(7).await;
            let read = answer.await.expect("no panic");
            assert_eq!(read.ok(), known.then_some(7));
        }
    }

    #[tokio::test]
    async fn a_client_that_stops_reading_loses_its_connection() {
        let (ours, _theirs) = tokio::io::duplex(16);
        let mut guarded = Guarded::new(ours, places().take(IpAddr::from([10, 0, 0, 1])).expect("a place"), IDLE);
        let error = guarded.write_all(&[0; 64]).await.expect_err("nobody reads");
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }
}
