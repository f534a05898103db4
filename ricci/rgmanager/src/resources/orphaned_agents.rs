//! Kills agents that a previous daemon left running.
//!
//! Called by the driver before the first checks. If a start continued after its daemon crashed, it could start a
//! resource after the new daemon has reported that nothing runs here, and the service would run on two nodes. Each
//! run records itself before it executes its agent, so that none is missed.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process_group};

/// The run records: one file per run, containing its process group ID.
pub const RECORDS: &str = "/run/cluster/runs";

/// Passes the path of its record to a run. Finding it in a process's environment proves that the recorded ID has not
/// been reused.
pub const VARIABLE: &str = "RGMANAGER_RUN";

/// Between SIGTERM and SIGKILL.
const TERM_GRACE: Duration = Duration::from_secs(2);
/// Timeout for a killed process to exit. A process that hangs in the kernel takes longer, but does nothing meanwhile.
const KILL_WAIT: Duration = Duration::from_secs(5);
/// Polling interval.
const POLL: Duration = Duration::from_millis(10);

/// Kills all recorded runs and deletes the records.
pub async fn end_all(records: &Path) {
    let entries = std::fs::read_dir(records).into_iter().flatten().flatten();
    let left: Vec<(PathBuf, Option<Pid>)> = entries.map(|entry| (entry.path(), running(&entry.path()))).collect();
    let pids: Vec<Pid> = left.iter().filter_map(|(_, pid)| *pid).collect();
    for signal in [Signal::TERM, Signal::KILL] {
        let alive: Vec<Pid> = pids.iter().copied().filter(|pid| group_lives(*pid)).collect();
        for pid in &alive {
            tracing::warn!(
                "an agent started by the previous daemon is still running (process group {pid}); killing it"
            );
            // The group may have just exited.
            let _ = kill_process_group(*pid, signal);
        }
        let deadline = Instant::now() + if signal == Signal::TERM { TERM_GRACE } else { KILL_WAIT };
        while alive.iter().any(|pid| group_lives(*pid)) && Instant::now() < deadline {
            tokio::time::sleep(POLL).await;
        }
    }
    for (record, pid) in left {
        if pid.is_some_and(group_lives) {
            tracing::error!("cannot kill an agent started by the previous daemon; it hangs in the kernel");
            continue;
        }
        // If this fails, a run with the same number overwrites the record.
        let _ = std::fs::remove_file(record);
    }
}

/// The process group of a record, if it is still the run that wrote it.
fn running(record: &Path) -> Option<Pid> {
    let pid = Pid::from_raw(std::fs::read_to_string(record).ok()?.trim().parse().ok()?)?;
    let environment = std::fs::read(format!("/proc/{pid}/environ")).ok()?;
    let expected = format!("{VARIABLE}={}", record.display());
    environment.split(|byte| *byte == 0).any(|entry| entry == expected.as_bytes()).then_some(pid)
}

/// Whether any process of the group is running. The exit of its leader is not enough: a child that ignores SIGTERM can
/// continue to mount file systems. The ID of a group is not reused while it has a member.
fn group_lives(group: Pid) -> bool {
    let group = group.to_string();
    std::fs::read_dir("/proc").into_iter().flatten().flatten().any(|entry| {
        let stat = std::fs::read_to_string(entry.path().join("stat")).unwrap_or_default();
        // The fields after the name, which can contain any character: state, parent, group.
        let mut fields = stat.rsplit_once(')').map_or("", |(_, rest)| rest).split_whitespace();
        let state = fields.next();
        state.is_some_and(|state| state != "Z") && fields.nth(1) == Some(&group)
    })
}
