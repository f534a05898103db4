//! The times at which systemd has killed a hung daemon, in a file in `/run`, and the alarm that they raise.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use model::ids::Time;
use model::sentence;
use model::status::{Alarm, AlarmKind};
use node::fencing::watchdog::monotonic_ms;

/// This many hangs within `WINDOW_MS` raise the alarm.
const HANGS_MAX: usize = 3;
const WINDOW_MS: u64 = 600_000;
/// systemd kills a daemon within this time after the end of a pause.
const AFTER_PAUSE_MS: u64 = 10_000;

/// The file is beside the control socket.
fn path(socket: &Path) -> PathBuf {
    socket.with_file_name("hangs.json")
}

/// The last hangs on the monotonic clock, oldest first.
fn read(socket: &Path) -> Vec<u64> {
    std::fs::read(path(socket)).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default()
}

fn pause_path(socket: &Path) -> PathBuf {
    socket.with_file_name("paused")
}

/// The machine was paused for longer than the limit, so systemd may kill a healthy daemon.
pub(super) fn note_pause(socket: &Path) {
    // Without the file, the pause is counted as a hang.
    let _ = std::fs::write(pause_path(socket), monotonic_ms().to_string());
}

fn take_pause(socket: &Path) -> Option<u64> {
    let ended_ms = std::fs::read_to_string(pause_path(socket)).ok()?.parse().ok();
    std::fs::remove_file(pause_path(socket)).ok().and(ended_ms)
}

/// Runs after systemd has killed a daemon that sent no keepalives. `socket`: the control socket.
pub fn add(socket: &Path) -> io::Result<()> {
    if take_pause(socket).is_some_and(|ended_ms| monotonic_ms().saturating_sub(ended_ms) < AFTER_PAUSE_MS) {
        tracing::warn!("this machine was paused, so systemd replaces rgmanager; services keep running");
        return Ok(());
    }
    tracing::error!("rgmanager stopped responding, so systemd replaces it; services keep running");
    let mut times = read(socket);
    times.push(monotonic_ms());
    std::fs::write(path(socket), serde_json::to_vec(&times[times.len().saturating_sub(HANGS_MAX)..])?)
}

/// How long the alarm lasts from now on. `None`: the earlier daemons have not hung that often.
pub(crate) fn alarm_time(socket: &Path) -> Option<Duration> {
    remaining_ms(&read(socket), monotonic_ms()).map(Duration::from_millis)
}

/// The alarm ends when no daemon has hung for the length of the window.
fn remaining_ms(times: &[u64], now_ms: u64) -> Option<u64> {
    let [first, .., last] = times.last_chunk::<HANGS_MAX>()?;
    let is_frequent = last.saturating_sub(*first) <= WINDOW_MS;
    last.saturating_add(WINDOW_MS).checked_sub(now_ms).filter(|_| is_frequent)
}

pub(crate) fn alarm(node: &str, since: Time) -> Alarm {
    let cause = sentence!("rgmanager on {node} has hung three times within ten minutes", node);
    let remedy = sentence!("The node moves its services to other nodes where it can.")
        .with_command(sentence!("Read its log on {node} with:", node), "journalctl -u rgmanager");
    Alarm::new(AlarmKind::DaemonHangs, cause, remedy, since)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn three_hangs_in_ten_minutes_raise_the_alarm_until_ten_minutes_after_the_last() {
        for (times, now_ms, expected) in [
            (&[0, 1_000][..], 2_000, None),
            (&[0, 1_000, 600_000], 601_000, Some(599_000)),
            (&[0, 1_000, 600_001], 601_000, None),
            (&[0, 1_000, 2_000], 602_001, None),
        ] {
            assert_eq!(remaining_ms(times, now_ms), expected, "{times:?}");
        }
    }

    #[test]
    fn record_keeps_the_last_three_hangs_and_no_pause_of_the_machine() {
        let folder = tempfile::tempdir().unwrap();
        let socket = folder.path().join("rgmanager.sk");
        note_pause(&socket);
        for (count, has_alarm) in [(0, false), (1, false), (2, false), (3, true), (3, true)] {
            add(&socket).unwrap();
            assert_eq!((read(&socket).len(), alarm_time(&socket).is_some()), (count, has_alarm));
        }
    }
}
