//! The thread that sends keepalives to systemd while the main loop runs. It also sends them while the loop waits for a
//! stalled disk: a successor could not start from that disk, and the other nodes would fence this one.
//!
//! The thread never logs or touches a disk itself.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use machine::systemd::notify;
use machine::ticks;
use model::conf::cluster::corosync::consensus_ms;
use model::conf::cluster::watchdog::CorosyncTimes;
use model::conf::types::Conf;

use super::record;
use crate::options::Options;

/// How often the loop reports that it runs.
const EVERY: Duration = Duration::from_secs(1);
/// The thread looks for the cause when the loop has not reported for this long.
const LATE: Duration = Duration::from_millis(1500);
/// A disk that takes longer for one write is treated as stalled.
const DISK_WAIT: Duration = Duration::from_millis(500);
/// The shortest limit, for clusters with a short token timeout.
const LIMIT_MIN: Duration = Duration::from_secs(5);
/// A loop that computes, or waits for a processor, gets this long before the limit begins.
const BUSY_MAX: Duration = Duration::from_secs(60);

/// How long systemd waits for a keepalive. A pause can begin just before one is due.
pub(crate) fn limit(conf: &Conf, running: CorosyncTimes) -> Duration {
    let membership_ms = conf.totem.token_ms.saturating_add(consensus_ms(conf)).max(running.membership_ms());
    let delay = Duration::from_secs(conf.fence_daemon.post_fail_delay_s);
    Duration::from_millis(membership_ms).saturating_add(delay).saturating_add(LATE).max(LIMIT_MIN)
}

/// The loop's handle to the thread. Dropping it ends the watch.
pub(crate) struct Keepalive {
    /// The limit; `None`: systemd must not watch the daemon.
    reports: Option<SyncSender<Option<Duration>>>,
    thread: Option<JoinHandle<()>>,
    due: Instant,
}

impl Keepalive {
    /// Does nothing without systemd, or in a daemon that gets no successor because its unit is stopped.
    pub(crate) fn start(options: &Options) -> io::Result<Self> {
        if options.leaves || !notify::is_available() {
            return Ok(Self { reports: None, thread: None, due: Instant::now() });
        }
        let (reports, queue) = sync_channel(1);
        let disk = DiskTest { file: options.paths.disk_test(), pending: None };
        let socket = options.socket.clone();
        let thread = std::thread::Builder::new().name("keepalive".into()).spawn(move || send(&queue, disk, &socket))?;
        Ok(Self { reports: Some(reports), thread: Some(thread), due: Instant::now() })
    }

    /// When [`Keepalive::report`] must be called next.
    pub(crate) fn due(&self) -> Option<Instant> {
        self.reports.as_ref().map(|_| self.due)
    }

    /// Called in every round of the loop.
    pub(crate) fn report(&mut self, limit: impl FnOnce() -> Option<Duration>) {
        if let Some(reports) = self.reports.as_ref().filter(|_| self.due <= Instant::now()) {
            self.due = ticks::after(EVERY);
            // If the queue is full, the thread has yet to read the previous report.
            let _ = reports.try_send(limit());
        }
    }
}

impl Drop for Keepalive {
    fn drop(&mut self) {
        self.reports = None;
        // The thread withdraws the limit before the daemon begins its slow last steps.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

fn send(reports: &Receiver<Option<Duration>>, mut disk: DiskTest, socket: &Path) {
    let mut limit: Option<Duration> = None;
    let mut reported_at = Instant::now();
    loop {
        let begun = Instant::now();
        let report = reports.recv_timeout(LATE);
        // systemd wakes a stopped daemon at the limit, unless the whole machine was paused.
        if limit.is_some_and(|limit| begun.elapsed() > limit.saturating_add(EVERY)) {
            record::note_pause(socket);
        }
        // In every round, so that this code is in memory when the disk stalls.
        let is_waiting = is_excused(main_thread_state(), reported_at.elapsed());
        match report {
            Ok(next) => {
                reported_at = Instant::now();
                if std::mem::replace(&mut limit, next).or(next).is_some() {
                    notify::watch(limit);
                }
            }
            Err(RecvTimeoutError::Timeout) => {
                if limit.is_some() && (is_waiting || disk.is_stalled()) {
                    notify::watch(limit);
                }
            }
            Err(RecvTimeoutError::Disconnected) => return notify::watch(None),
        }
    }
}

/// The letter of proc_pid_stat(5). The loop runs on the main thread, whose state is that of the process.
fn main_thread_state() -> Option<char> {
    std::fs::read_to_string("/proc/self/stat").ok()?.rsplit_once(") ")?.1.chars().next()
}

/// `D`: the kernel waits for a device, which can be another disk than the tested one.
fn is_excused(state: Option<char>, late: Duration) -> bool {
    state == Some('D') || (state == Some('R') && late < BUSY_MAX)
}

/// Writes a file in a thread of its own. Only one such thread exists at a time.
struct DiskTest {
    file: PathBuf,
    pending: Option<Receiver<()>>,
}

impl DiskTest {
    /// A disk that returns an error is not stalled.
    fn is_stalled(&mut self) -> bool {
        let file = &self.file;
        let done = self.pending.get_or_insert_with(|| {
            let (sender, done) = sync_channel(1);
            let file = file.clone();
            // The thread reports its end by dropping the sender, also if it cannot start.
            let _ = std::thread::Builder::new().name("disk-test".into()).spawn(move || drop((write(&file), sender)));
            done
        });
        let is_stalled = done.recv_timeout(DISK_WAIT) == Err(RecvTimeoutError::Timeout);
        self.pending.take_if(|_| !is_stalled);
        is_stalled
    }
}

fn write(path: &Path) -> io::Result<()> {
    let mut file = File::create(path)?;
    file.write_all(b"\n")?;
    file.sync_all()?;
    std::fs::remove_file(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_is_longer_than_the_pause_that_the_cluster_tolerates() {
        for (inside, running_token_ms, expected_ms) in [
            ("<totem token='500'/>", 0, 5_000),
            ("<totem token='3000'/>", 0, 8_100),
            ("<totem token='3000'/><fence_daemon post_fail_delay='20'/>", 0, 28_100),
            ("<totem token='500'/>", 30_000, 31_500),
        ] {
            let conf = model::conf::load_view(&format!("<cluster name='c' config_version='1'>{inside}</cluster>"));
            let running = CorosyncTimes { token_ms: running_token_ms, ..CorosyncTimes::default() };
            assert_eq!(limit(&conf.unwrap(), running), Duration::from_millis(expected_ms), "{inside}");
        }
    }

    #[test]
    fn loop_may_wait_for_a_device_for_good_and_compute_for_a_minute() {
        for (state, late_s, expected) in [('D', 3600, true), ('R', 59, true), ('R', 60, false), ('S', 2, false)] {
            assert_eq!(is_excused(Some(state), Duration::from_secs(late_s)), expected, "{state} {late_s}");
        }
        assert!(main_thread_state().is_some_and(|state| state.is_ascii_uppercase()));
    }

    #[test]
    fn disk_is_stalled_until_the_write_returns() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("test");
        // Opening a pipe waits for its reader.
        rustix::fs::mkfifoat(rustix::fs::CWD, &file, rustix::fs::Mode::RWXU).unwrap();
        let mut disk = DiskTest { file: file.clone(), pending: None };
        assert!(disk.is_stalled() && disk.is_stalled());
        assert_eq!(std::fs::read(&file).unwrap(), b"\n");
        assert!((0..60).any(|_| !disk.is_stalled()));
    }
}
