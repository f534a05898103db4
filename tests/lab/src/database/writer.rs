//! A client on the service network that commits a new number every 10 ms, and records which were acknowledged.
//!
//! It uses the server's own client program. A connection to a dead host stays open for minutes, so the writer opens
//! another one when commits stall. It never cancels a statement.

use std::collections::{BTreeSet, VecDeque};
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result};

use super::Dialect;
use crate::cluster::SERVICE_ADDRESS;
use crate::machine::netns;
use crate::{Endpoint, Lab, wait_for};

const WRITE_EVERY: Duration = Duration::from_millis(10);
/// Without an acknowledgement for this long, the writer looks whether the address responds.
const STALLED: Duration = Duration::from_millis(60);
const CONNECT_WAIT: Duration = Duration::from_millis(30);
/// While the address responds and commits wait. Each further session would wait in the server, too.
const RETRY_FIRST: Duration = Duration::from_millis(300);
const RETRY_MAX: Duration = Duration::from_secs(3);
/// A login to an emulated host takes so long that further sessions would keep it from ever ending.
const RETRY_EMULATED: Duration = Duration::from_secs(30);
const SESSIONS_MAX: usize = 4;

/// Unique among the writers of a test.
static NEXT_NUMBER: AtomicU64 = AtomicU64::new(1);

#[derive(Debug, Clone, Copy)]
struct Commit {
    number: u64,
    sent: SystemTime,
    acknowledged: SystemTime,
}

#[derive(Default)]
struct WriterState {
    commits: Mutex<Vec<Commit>>,
    /// The newest session that has committed. Older ones end.
    working: AtomicU64,
    ending: AtomicBool,
    /// Added to the time between two commits.
    rest: Duration,
}

impl WriterState {
    fn commits(&self) -> MutexGuard<'_, Vec<Commit>> {
        self.commits.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A running writer; stops when dropped.
pub struct Writer {
    shared: Arc<WriterState>,
    thread: Option<JoinHandle<Result<()>>>,
}

impl Writer {
    /// Creates the table and returns after the first commit.
    pub fn start(lab: &Lab, dialect: Dialect, limit: Duration) -> Result<Self> {
        Self::start_at(lab, dialect, SERVICE_ADDRESS, Duration::ZERO, limit)
    }

    /// For a dialect whose client uses another address. With a `rest` after each commit, a long story costs less.
    pub fn start_at(lab: &Lab, dialect: Dialect, address: &str, rest: Duration, limit: Duration) -> Result<Self> {
        let mut last = Ok(String::new());
        let created = wait_for("the table to be created", limit, || {
            last = super::query(lab, &dialect, dialect.create);
            last.is_ok().then_some(())
        });
        created.with_context(|| format!("{last:?}"))?;
        let namespace = lab.namespace(Endpoint::Client)?;
        let target = SocketAddr::new(address.parse()?, dialect.port);
        let shared = Arc::new(WriterState { rest, ..WriterState::default() });
        let theirs = Arc::clone(&shared);
        let least = if lab.has_kernels { RETRY_EMULATED } else { Duration::ZERO };
        let thread = std::thread::spawn(move || {
            netns::enter(namespace).and_then(|()| supervise(&theirs, dialect, target, least))
        });
        let writer = Self { shared, thread: Some(thread) };
        writer.wait_commit(SystemTime::now(), limit)?;
        Ok(writer)
    }

    /// Waits for the acknowledgement of a commit that was sent after `since`.
    pub fn wait_commit(&self, since: SystemTime, limit: Duration) -> Result<()> {
        wait_for("a commit", limit, || self.shared.commits().last().filter(|commit| commit.sent > since).map(drop))
    }

    /// Waits until commits work, and returns the longest time without an acknowledgement since `since`.
    pub fn gap(&self, since: SystemTime, limit: Duration) -> Result<Duration> {
        self.wait_commit(SystemTime::now(), limit)?;
        let commits = self.shared.commits();
        let pairs = commits.windows(2).filter(|pair| pair[1].acknowledged > since);
        let gaps = pairs.filter_map(|pair| pair[1].acknowledged.duration_since(pair[0].acknowledged).ok());
        Ok(gaps.max().unwrap_or_default())
    }

    /// The acknowledgement that has ended that time.
    pub fn end_of_gap(&self, since: SystemTime) -> Option<SystemTime> {
        let commits = self.shared.commits();
        let pairs = commits.windows(2).map(|pair| (pair[0].acknowledged, pair[1].acknowledged));
        pairs
            .filter(|(_, end)| *end > since)
            .max_by_key(|(start, end)| end.duration_since(*start).ok())
            .map(|(_, end)| end)
    }

    /// The numbers that were acknowledged so far.
    pub fn acknowledged(&self) -> BTreeSet<u64> {
        self.shared.commits().iter().map(|commit| commit.number).collect()
    }

    /// The numbers that were acknowledged before this time, and the first one that was sent after it.
    pub fn divide(&self, at: SystemTime) -> (BTreeSet<u64>, Option<u64>) {
        let commits = self.shared.commits();
        let before = commits.iter().filter(|commit| commit.acknowledged < at).map(|commit| commit.number);
        (before.collect(), commits.iter().filter(|commit| commit.sent > at).map(|commit| commit.number).min())
    }

    /// Stops writing, and returns the acknowledged numbers.
    pub fn finish(mut self) -> Result<BTreeSet<u64>> {
        self.end()?;
        Ok(self.acknowledged())
    }

    fn end(&mut self) -> Result<()> {
        self.shared.ending.store(true, Ordering::Relaxed);
        self.thread.take().map_or(Ok(()), |thread| thread.join().ok().context("the writer panicked")?)
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        let _ = self.end();
    }
}

struct Session {
    client: Child,
    thread: Option<JoinHandle<()>>,
}

impl Drop for Session {
    fn drop(&mut self) {
        let _ = self.client.kill();
        let _ = self.client.wait();
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

/// `least`: how long a session may try before another one is opened.
fn supervise(shared: &Arc<WriterState>, dialect: Dialect, target: SocketAddr, least: Duration) -> Result<()> {
    let words = (dialect.client)();
    let mut sessions: VecDeque<Session> = VecDeque::new();
    let (mut opened, mut retry, mut count) = (Instant::now(), RETRY_FIRST, 0);
    let (mut responded, mut probed) = (true, Instant::now());
    while !shared.ending.load(Ordering::Relaxed) {
        std::thread::sleep(WRITE_EVERY + shared.rest);
        sessions.retain(|session| session.thread.as_ref().is_some_and(|thread| !thread.is_finished()));
        let silence = shared.commits().last().and_then(|commit| commit.acknowledged.elapsed().ok());
        if !sessions.is_empty() && silence.is_some_and(|silence| silence < STALLED + shared.rest) {
            (opened, retry, responded) = (Instant::now(), RETRY_FIRST, true);
            continue;
        }
        if responded && !sessions.is_empty() && probed.elapsed() < RETRY_FIRST {
            continue;
        }
        let is_back = !std::mem::replace(&mut responded, TcpStream::connect_timeout(&target, CONNECT_WAIT).is_ok());
        probed = Instant::now();
        if responded && (sessions.is_empty() || (opened.elapsed() >= least && (is_back || opened.elapsed() > retry))) {
            (opened, retry, count) = (Instant::now(), (retry * 2).min(RETRY_MAX), count + 1);
            let mut command = Command::new(&words[0]);
            command.args(&words[1..]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
            let mut client = command.spawn().with_context(|| format!("cannot run {}", words[0]))?;
            let pipes = client.stdin.take().zip(client.stdout.take()).context("the client has no pipes")?;
            let theirs = Arc::clone(shared);
            let thread = std::thread::spawn(move || write(&theirs, dialect, count, pipes));
            sessions.push_back(Session { client, thread: Some(thread) });
            if sessions.len() > SESSIONS_MAX {
                sessions.pop_front();
            }
        }
    }
    Ok(())
}

fn write(shared: &WriterState, dialect: Dialect, session: u64, (mut input, output): (ChildStdin, ChildStdout)) {
    let mut lines = BufReader::new(output).lines();
    while shared.working.load(Ordering::Relaxed) <= session {
        let (number, sent) = (NEXT_NUMBER.fetch_add(1, Ordering::Relaxed), SystemTime::now());
        let answer = writeln!(input, "{}", (dialect.insert)(number)).ok().and_then(|()| lines.next()?.ok());
        if answer != Some(number.to_string()) {
            return;
        }
        shared.commits().push(Commit { number, sent, acknowledged: SystemTime::now() });
        shared.working.fetch_max(session, Ordering::Relaxed);
        std::thread::sleep(WRITE_EVERY + shared.rest);
    }
}
