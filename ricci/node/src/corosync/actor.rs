//! The thread that owns the connections to corosync's cpg and quorum services while the daemon runs.
//!
//! Commands arrive in a bounded queue with a wake-up descriptor. Events are sent to a bounded channel; if it is full,
//! the thread stops reading, and corosync queues the messages. The thread makes no decisions: it repeats a multicast
//! if corosync is busy, keeps the order, and ends after it has left the group or when corosync stops.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use rustix::event::{EventfdFlags, PollFd, PollFlags, Timespec, eventfd, poll};
use tokio::sync::mpsc;

use super::event::{Event, LeftReason, Member};
use super::ffi::{CallError, Cpg, Quorum};
use super::{RETRY, patiently};

/// Longest payload. Corosync sends up to 1 047 552 bytes as one unit; it fragments longer messages in a blocking loop
/// of requests that would stall our thread.
pub const MAX_MESSAGE_BYTES: usize = 1_000_000;
/// Messages accepted and not yet handed to corosync. Far above what an engine sends in one step.
const QUEUE_MESSAGES: usize = 1024;
/// Bytes accepted and not yet handed to corosync, so that long messages cannot fill the memory.
const QUEUE_BYTES: usize = 64 << 20;
/// Maximum unread events. Beyond this, the thread blocks and corosync queues the events.
const EVENTS: usize = 1024;
/// `cpg_dispatch` keeps a buffer of 1 MiB on its stack; a thread's default of 2 MiB is too close to it.
const STACK_BYTES: usize = 4 << 20;
/// How long to retry a join that is refused as "busy". Corosync accepts nothing while a ring is forming.
const JOIN_PATIENCE: Duration = Duration::from_secs(10);
/// Events taken from one connection before the others get their turn.
const BATCH: usize = 64;

/// Why the group could not be joined.
#[derive(Debug, thiserror::Error)]
pub enum SpawnError {
    /// Corosync is not running, or refused the group. The caller may try again when corosync runs.
    #[error("cannot join the group {group:?}: is corosync running on this node?")]
    Join {
        group: String,
        #[source]
        source: CallError,
    },
    /// A thread or descriptor could not be created.
    #[error("cannot start the thread for corosync")]
    Thread(#[source] io::Error),
    /// The thread failed while starting.
    #[error("the thread for corosync stopped while starting")]
    Ended,
}

/// Why a message was rejected. Nothing was sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum MulticastError {
    #[error("the message has {bytes} bytes; the limit is {MAX_MESSAGE_BYTES}")]
    TooLong { bytes: usize },
    /// We send faster than corosync accepts. Read events, then retry.
    #[error("too many messages are waiting for corosync")]
    QueueFull,
    /// We left, or corosync is gone; the event stream says which.
    #[error("the connection to corosync is closed")]
    Gone,
}

/// How the thread ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ThreadExit {
    /// We left the group on request, or all handles or the event receiver were dropped.
    Left,
    /// The connection was lost, as the last event reported.
    Lost { reason: String },
}

enum Command {
    Multicast(Vec<u8>),
    Leave,
}

/// State shared by the handles and the thread.
struct ThreadLink {
    wake: OwnedFd,
    bytes_waiting: AtomicUsize,
    /// All handles were dropped.
    abandoned: AtomicBool,
}

impl ThreadLink {
    fn ring(&self) {
        // Increments of one cannot overflow an eventfd in practice, so there is no error to handle.
        let _ = rustix::io::write(&self.wake, &1_u64.to_ne_bytes());
    }
}

/// State shared by all clones of a handle.
struct HandleState {
    commands: SyncSender<Command>,
    line: Arc<ThreadLink>,
    thread: Mutex<Option<JoinHandle<ThreadExit>>>,
    local: Member,
}

impl Drop for HandleState {
    fn drop(&mut self) {
        self.line.abandoned.store(true, Ordering::Release);
        self.line.ring();
    }
}

/// Our membership in the group, shared by all clones. Dropping the last clone ends it immediately, as if the process
/// had died.
#[derive(Clone)]
pub struct Handle {
    shared: Arc<HandleState>,
}

impl Handle {
    /// This process, as the other members see it.
    pub fn local(&self) -> Member {
        self.shared.local
    }

    /// Queues a message for sending, in order. Never blocks. [`Event::Delivered`] confirms delivery; if the connection
    /// is lost first, it is unknown whether other members received it.
    pub fn multicast(&self, payload: Vec<u8>) -> Result<(), MulticastError> {
        let bytes = payload.len();
        if bytes > MAX_MESSAGE_BYTES {
            return Err(MulticastError::TooLong { bytes });
        }
        let bytes_waiting = &self.shared.line.bytes_waiting;
        if bytes_waiting.fetch_add(bytes, Ordering::Relaxed) + bytes > QUEUE_BYTES {
            bytes_waiting.fetch_sub(bytes, Ordering::Relaxed);
            return Err(MulticastError::QueueFull);
        }
        self.send(Command::Multicast(payload)).inspect_err(|_| {
            bytes_waiting.fetch_sub(bytes, Ordering::Relaxed);
        })
    }

    /// Leaves the group after all accepted messages were sent. The events continue until one reports that we left; then
    /// the stream ends.
    pub fn leave(&self) -> Result<(), MulticastError> {
        self.send(Command::Leave)
    }

    /// Blocks until the thread exits and returns its outcome. `None` if a clone has already joined it.
    pub fn join(&self) -> Option<ThreadExit> {
        let thread = self.shared.thread.lock().unwrap_or_else(std::sync::PoisonError::into_inner).take()?;
        Some(thread.join().unwrap_or_else(|_| ThreadExit::Lost { reason: "the thread for corosync crashed".into() }))
    }

    fn send(&self, command: Command) -> Result<(), MulticastError> {
        self.shared.commands.try_send(command).map_err(|error| match error {
            TrySendError::Full(_) => MulticastError::QueueFull,
            TrySendError::Disconnected(_) => MulticastError::Gone,
        })?;
        self.shared.line.ring();
        Ok(())
    }
}

/// The entry point for a program that joins a corosync group.
pub struct Corosync;

impl Corosync {
    /// Connects, joins `group` and starts sending events. Blocks until corosync has accepted the join, at most a few
    /// seconds. One process can be in one group only once. The stream ends after [`Event::Lost`], or after the event
    /// that reports that we left.
    pub fn spawn(group: &str) -> Result<(Handle, mpsc::Receiver<Event>), SpawnError> {
        let wake = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)
            .map_err(|errno| SpawnError::Thread(errno.into()))?;
        let line = Arc::new(ThreadLink { wake, bytes_waiting: AtomicUsize::new(0), abandoned: AtomicBool::new(false) });
        let (commands, commands_in) = sync_channel(QUEUE_MESSAGES);
        let (events_out, events) = mpsc::channel(EVENTS);
        let (started, start) = std::sync::mpsc::channel();
        let thread = {
            let group = group.to_owned();
            let line = Arc::clone(&line);
            let run = move || run(group, &line, &commands_in, &events_out, &started);
            std::thread::Builder::new()
                .name("corosync".into())
                .stack_size(STACK_BYTES)
                .spawn(run)
                .map_err(SpawnError::Thread)?
        };
        let local = start
            .recv()
            .map_err(|_| SpawnError::Ended)?
            .map_err(|source| SpawnError::Join { group: group.to_owned(), source })?;
        let shared = HandleState { commands, line, thread: Mutex::new(Some(thread)), local };
        Ok((Handle { shared: Arc::new(shared) }, events))
    }
}

/// The thread's main function. A panic is reported as a lost connection, so that receivers do not wait forever.
fn run(
    group: String,
    line: &ThreadLink,
    commands: &Receiver<Command>,
    events: &mpsc::Sender<Event>,
    started: &std::sync::mpsc::Sender<Result<Member, CallError>>,
) -> ThreadExit {
    let ended = catch_unwind(AssertUnwindSafe(|| {
        let mut session = match Session::open(group, line, commands, events) {
            Ok(session) => session,
            Err(error) => {
                let _ = started.send(Err(error));
                return Ok(());
            }
        };
        if started.send(Ok(session.local)).is_err() {
            return Ok(());
        }
        session.serve()
    }));
    let reason = match ended {
        Ok(Ok(())) => return ThreadExit::Left,
        Ok(Err(error)) => error.to_string(),
        Err(_) => "the thread for corosync crashed".to_owned(),
    };
    let _ = events.blocking_send(Event::Lost { reason: reason.clone() });
    ThreadExit::Lost { reason }
}

/// Whether the loop continues.
#[derive(PartialEq, Eq)]
enum Flow {
    Continue,
    Stop,
}

struct Session<'a> {
    cpg: Cpg,
    quorum: Quorum,
    group: String,
    local: Member,
    line: &'a ThreadLink,
    commands: &'a Receiver<Command>,
    events: &'a mpsc::Sender<Event>,
    /// The command to retry because corosync was busy. Later commands wait, to preserve the order.
    head: Option<Command>,
}

impl<'a> Session<'a> {
    fn open(
        group: String,
        line: &'a ThreadLink,
        commands: &'a Receiver<Command>,
        events: &'a mpsc::Sender<Event>,
    ) -> Result<Self, CallError> {
        let cpg = patiently(JOIN_PATIENCE, Cpg::open)?;
        let quorum = patiently(JOIN_PATIENCE, Quorum::open)?;
        let node = cpg.local_node()?;
        patiently(JOIN_PATIENCE, || cpg.join(&group))?;
        patiently(JOIN_PATIENCE, || quorum.track())?;
        let local = Member { node, pid: std::process::id() };
        Ok(Self { cpg, quorum, group, local, line, commands, events, head: None })
    }

    fn serve(&mut self) -> Result<(), CallError> {
        loop {
            let hung_up = self.wait()?;
            if self.take_quorum()? == Flow::Stop || self.take_cpg(hung_up)? == Flow::Stop {
                return Ok(());
            }
            self.take_commands()?;
            if self.line.abandoned.load(Ordering::Acquire) {
                return Ok(());
            }
        }
    }

    /// Sleeps until there is something to do; true if corosync closed its end.
    fn wait(&self) -> Result<bool, CallError> {
        let readable = PollFlags::IN;
        let cpg = self.cpg.fd();
        let quorum = self.quorum.fd();
        let wake = self.line.wake.as_fd();
        let mut fds = [
            PollFd::from_borrowed_fd(cpg, readable),
            PollFd::from_borrowed_fd(quorum, readable),
            PollFd::from_borrowed_fd(wake, readable),
        ];
        let timeout = self.head.as_ref().map(|_| Timespec { tv_sec: 0, tv_nsec: i64::from(RETRY.subsec_nanos()) });
        match poll(&mut fds, timeout.as_ref()) {
            Ok(_) | Err(rustix::io::Errno::INTR) => {}
            // The only possible errors are an invalid descriptor and lack of memory. Both end the connection.
            Err(_) => {
                return Err(CallError { call: "poll", code: 2 });
            }
        }
        let gone = PollFlags::HUP | PollFlags::ERR | PollFlags::NVAL;
        Ok(fds[0].revents().intersects(gone) || fds[1].revents().intersects(gone))
    }

    fn take_quorum(&mut self) -> Result<Flow, CallError> {
        for event in self.quorum.dispatch()? {
            if self.events.blocking_send(event).is_err() {
                return Ok(Flow::Stop);
            }
        }
        Ok(Flow::Continue)
    }

    /// Forwards cpg events. A closed connection still delivers the events that were already queued.
    fn take_cpg(&mut self, hung_up: bool) -> Result<Flow, CallError> {
        for _ in 0..BATCH {
            let Some(event) = self.cpg.dispatch()? else {
                return if hung_up { Err(CallError { call: "cpg_dispatch", code: 2 }) } else { Ok(Flow::Continue) };
            };
            let we_left = matches!(&event, Event::MembershipChanged { left, .. }
                if left.contains(&(self.local, LeftReason::Leave)));
            if self.events.blocking_send(event).is_err() || we_left {
                return Ok(Flow::Stop);
            }
        }
        Ok(Flow::Continue)
    }

    fn take_commands(&mut self) -> Result<(), CallError> {
        // Resets the wake-up before reading the queue, so that a command that comes in between wakes us again.
        let _ = rustix::io::read(&self.line.wake, &mut [0_u8; 8]);
        loop {
            let command = match self.head.take() {
                Some(command) => command,
                None => match self.commands.try_recv() {
                    Ok(command) => command,
                    Err(_) => return Ok(()),
                },
            };
            let done = match &command {
                Command::Multicast(payload) => self.cpg.multicast(payload),
                Command::Leave => self.cpg.leave(&self.group),
            };
            match done {
                Ok(()) => {}
                Err(error) if error.is_try_again() => {
                    self.head = Some(command);
                    return Ok(());
                }
                Err(error) => return Err(error),
            }
            if let Command::Multicast(payload) = &command {
                self.line.bytes_waiting.fetch_sub(payload.len(), Ordering::Relaxed);
            }
        }
    }
}
