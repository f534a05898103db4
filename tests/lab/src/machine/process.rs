//! Whether a process on the machine is alive, and when it started.
//!
//! A process is identified by its id and start time, because ids are reused.

use std::fs;
use std::path::Path;

/// Start time of a live process in clock ticks since boot; `None` when it is gone or a zombie.
fn started(pid: u32) -> Option<u64> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The command name may contain spaces and parentheses, so parse from its closing parenthesis.
    let mut fields = stat.rsplit_once(") ")?.1.split(' ');
    if matches!(fields.next()?, "Z" | "X") {
        return None;
    }
    fields.nth(18)?.parse().ok()
}

/// Writes an identity file, so that other processes can check whether this one is alive.
pub(crate) fn write_identity(path: &Path, pid: u32) -> std::io::Result<()> {
    // A reader would take a file that is still empty for that of a dead process.
    let new = path.with_extension("new");
    fs::write(&new, format!("{pid} {}\n", started(pid).unwrap_or(0)))?;
    fs::rename(new, path)
}

/// The process named in an identity file, if it is still alive.
pub(crate) fn read_identity(path: &Path) -> Option<u32> {
    let text = fs::read_to_string(path).ok()?;
    let (pid, start) = text.trim().split_once(' ')?;
    let pid = pid.parse().ok()?;
    (started(pid)? == start.parse::<u64>().ok()?).then_some(pid)
}
