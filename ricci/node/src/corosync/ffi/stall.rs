//! Closes a connection whose request corosync does not answer.
//!
//! While corosync synchronizes a new membership, it does not read requests on connections that were open before. It
//! polls them without sleeping, at real-time priority, until the client disconnects. New connections are served
//! (docs/reference/corosync-events.md). One thread watches the pending requests of this process.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ffi::c_int;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, Once, PoisonError};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::{Shutdown, shutdown};

use super::{CallError, check, raw};

/// An idle corosync answers a request within a millisecond.
pub(in crate::corosync) const STALL_LIMIT: Duration = Duration::from_millis(100);

/// Decides whether to close a connection with an overdue request. Runs on the watching thread.
type ClosePredicate = Arc<dyn Fn() -> bool + Send + Sync>;

thread_local! {
    static POLICY: RefCell<Option<(Duration, ClosePredicate)>> = const { RefCell::new(None) };
}

struct Pending {
    socket: Arc<OwnedFd>,
    due: Instant,
    closes: ClosePredicate,
}

struct Requests {
    count: u64,
    pending: BTreeMap<u64, Pending>,
    /// When the watching thread wakes up by itself.
    next_check: Option<Instant>,
}

static REQUESTS: Mutex<Requests> = Mutex::new(Requests { count: 0, pending: BTreeMap::new(), next_check: None });
static ADDED: Condvar = Condvar::new();

fn requests() -> MutexGuard<'static, Requests> {
    REQUESTS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// From now on, `closes` decides about each request of this thread that takes longer than `limit`. The blocked call can
/// take another 2 s to return, because libqb checks its socket only that often.
pub(in crate::corosync) fn on_stall(limit: Duration, closes: impl Fn() -> bool + Send + Sync + 'static) {
    POLICY.set(Some((limit, Arc::new(closes))));
}

/// Whether a descriptor has something to read now.
pub(in crate::corosync) fn is_readable(fd: &OwnedFd) -> bool {
    poll(&mut [PollFd::new(fd, PollFlags::IN)], Some(&Timespec { tv_sec: 0, tv_nsec: 0 })).is_ok_and(|ready| ready > 0)
}

/// The socket of one connection.
#[derive(Default)]
pub(super) struct Guard {
    socket: Option<Arc<OwnedFd>>,
    is_closed: Cell<bool>,
}

impl Guard {
    /// Without a free descriptor, the requests are not watched.
    pub(super) fn of(socket: BorrowedFd<'_>) -> Self {
        Self { socket: socket.try_clone_to_owned().ok().map(Arc::new), is_closed: Cell::new(false) }
    }

    /// Sends a request that is safe to repeat on another connection.
    pub(super) fn request(&self, call: &'static str, send: impl FnOnce() -> c_int) -> Result<(), CallError> {
        let (Some(socket), Some((limit, closes))) = (self.socket.clone(), POLICY.with_borrow(Clone::clone)) else {
            return check(call, send());
        };
        if !self.is_closed.get() {
            let number = add(Pending { socket, due: Instant::now() + limit, closes });
            let code = send();
            if requests().pending.remove(&number).is_some() {
                return check(call, code);
            }
            self.is_closed.set(true);
        }
        Err(CallError { call, code: raw::CS_ERR_TIMEOUT })
    }

    /// Sends the last request. It frees the connection, so it is needed after a stall too.
    pub(super) fn finish(&self, send: impl FnOnce() -> c_int) {
        if self.is_closed.get() {
            send();
        } else {
            let _ = self.request("finalize", send);
        }
    }
}

fn add(pending: Pending) -> u64 {
    static WATCHING: Once = Once::new();
    WATCHING.call_once(|| {
        if let Err(error) = std::thread::Builder::new().name("corosync-stall".into()).spawn(watch) {
            tracing::warn!("cannot watch the requests to corosync: {error}");
        }
    });
    let mut requests = requests();
    requests.count += 1;
    let number = requests.count;
    if requests.next_check.is_none_or(|next| pending.due < next) {
        ADDED.notify_one();
    }
    requests.pending.insert(number, pending);
    number
}

fn watch() {
    let mut requests = requests();
    loop {
        let now = Instant::now();
        requests.pending.retain(|_, pending| {
            if pending.due > now {
                return true;
            }
            pending.due = now + STALL_LIMIT;
            let closes = (pending.closes)();
            if closes {
                // An error means that corosync has closed it.
                let _ = shutdown(&pending.socket, Shutdown::Both);
            }
            !closes
        });
        let next = requests.pending.values().map(|pending| pending.due).min();
        requests.next_check = next;
        requests = match next {
            Some(due) => ADDED.wait_timeout(requests, due - now).unwrap_or_else(PoisonError::into_inner).0,
            None => ADDED.wait(requests).unwrap_or_else(PoisonError::into_inner),
        };
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;
    use std::os::fd::AsFd as _;
    use std::os::unix::net::UnixStream;

    use super::*;

    /// Sends a request that is answered after `delay`. Also returns whether the server saw the connection close.
    fn request(delay: Duration) -> (Result<(), CallError>, bool) {
        let (mut client, server) = UnixStream::pair().unwrap();
        client.set_read_timeout(Some(delay)).unwrap();
        let result = Guard::of(client.as_fd()).request("call", || {
            drop(client.read(&mut [0]));
            raw::CS_OK
        });
        (result, is_readable(&server.into()))
    }

    #[test]
    fn only_an_overdue_request_closes_its_connection() {
        on_stall(STALL_LIMIT, || false);
        assert_eq!(request(STALL_LIMIT * 3), (Ok(()), false));
        on_stall(STALL_LIMIT, || true);
        let timeout = CallError { call: "call", code: raw::CS_ERR_TIMEOUT };
        assert_eq!(request(Duration::from_secs(60)), (Err(timeout), true));
    }

    #[tokio::test]
    async fn query_succeeds_if_every_answer_is_slow() {
        let slow = || request(STALL_LIMIT * 2).0;
        crate::corosync::query::ask("a value", Duration::from_secs(10), slow).await.unwrap();
    }
}
