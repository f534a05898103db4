//! Thousands of connections that wait for a response and send nothing, as a listener for notifications does. They
//! cost a socket each, and one thread together.

use std::net::{IpAddr, TcpStream};
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result};
use rustix::buffer::spare_capacity;
use rustix::event::{Timespec, epoll};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::Tally;
use crate::machine::netns;
use crate::{Endpoint, Lab, wait_for};

/// The port of [`crate::LabOptions::with_waiting_server`].
pub const WAITING_PORT: u16 = 7000;

const CONNECT_LIMIT: Duration = Duration::from_secs(10);
/// How soon the thread notices that it is to end.
const POLL_LIMIT: Timespec = Timespec { tv_sec: 0, tv_nsec: 100_000_000 };

#[derive(Default)]
struct WaitingState {
    /// When each connection was closed or reset, the earliest first.
    ends: Mutex<Vec<SystemTime>>,
    ending: AtomicBool,
}

impl WaitingState {
    fn ends(&self) -> MutexGuard<'_, Vec<SystemTime>> {
        self.ends.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Open connections from the lab's client; closed when dropped.
pub struct WaitingConnections {
    streams: Vec<TcpStream>,
    shared: Arc<WaitingState>,
    thread: Option<JoinHandle<()>>,
}

impl WaitingConnections {
    pub fn open(lab: &Lab, address: IpAddr, count: usize) -> Result<Self> {
        let files = getrlimit(Resource::Nofile);
        setrlimit(Resource::Nofile, Rlimit { current: files.maximum, ..files })?;
        let events = epoll::create(epoll::CreateFlags::CLOEXEC)?;
        let open = |number| {
            let stream = TcpStream::connect_timeout(&(address, WAITING_PORT).into(), CONNECT_LIMIT)
                .with_context(|| format!("cannot open waiting connection {number} to {address}"))?;
            let once = epoll::EventFlags::IN | epoll::EventFlags::ONESHOT;
            epoll::add(&events, &stream, epoll::EventData::new_u64(0), once)?;
            Ok(stream)
        };
        let streams = netns::inside(&lab.namespace(Endpoint::Client)?, || (1..=count).map(open).collect())?;
        let shared = Arc::new(WaitingState::default());
        let theirs = Arc::clone(&shared);
        Ok(Self { streams, shared, thread: Some(std::thread::spawn(move || watch(&theirs, &events))) })
    }

    /// The connections whose end the client has not noticed.
    pub fn still_waiting(&self) -> usize {
        self.streams.len() - self.shared.ends().len()
    }

    pub fn wait_ended(&self, limit: Duration) -> Result<()> {
        let ended = wait_for("the end of all waiting connections", limit, || (self.still_waiting() == 0).then_some(()));
        ended.with_context(|| format!("{} of {} connections still wait", self.still_waiting(), self.streams.len()))
    }

    /// A connection that has ended is a failed request, and any other one is a stuck worker.
    pub fn tally(&self, failure: SystemTime) -> Tally {
        let (workers, stuck) = (self.streams.len(), self.still_waiting());
        let resumed = self.shared.ends().last().copied().filter(|_| stuck == 0);
        let longest_wait = resumed.unwrap_or_else(SystemTime::now).duration_since(failure).unwrap_or_default();
        Tally { requests: workers, failed: workers - stuck, workers, stuck, longest_wait, resumed, ..Tally::default() }
    }
}

impl Drop for WaitingConnections {
    fn drop(&mut self) {
        self.shared.ending.store(true, Ordering::Relaxed);
        let _ = self.thread.take().map(JoinHandle::join);
        // A reset leaves no socket behind that would keep a port in use or retransmit.
        for stream in &self.streams {
            let _ = rustix::net::sockopt::set_socket_linger(stream, Some(Duration::ZERO));
        }
    }
}

fn watch(shared: &WaitingState, events: &OwnedFd) {
    let mut ready = Vec::with_capacity(1024);
    while !shared.ending.load(Ordering::Relaxed) {
        ready.clear();
        let count = epoll::wait(events, spare_capacity(&mut ready), Some(&POLL_LIMIT)).unwrap_or(0);
        shared.ends().extend(std::iter::repeat_n(SystemTime::now(), count));
    }
}
