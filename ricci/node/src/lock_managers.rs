//! Reads the state of dlm and lvmlockd on this node, for `clustat` and ricci. Uses only kernel files and PID files,
//! because queries to the daemons can block during a failure.

use std::fs;
use std::path::Path;

use management::setup::storage::{LockManagers, Lockspace};

/// `DLM_RS_DONE` in `recover_status`. The kernel clears it when a lockspace stops and sets it after the recovery.
const RECOVERED: u32 = 0x40;

pub fn read() -> LockManagers {
    let folders = fs::read_dir("/sys/kernel/dlm").into_iter().flatten().flatten();
    let mut lockspaces: Vec<_> = folders.filter_map(|folder| lockspace(&folder.path())).collect();
    lockspaces.sort_by(|one, other| one.name.cmp(&other.name));
    LockManagers {
        dlm_running: is_running("/run/dlm_controld/dlm_controld.pid"),
        lvmlockd_running: is_running("/run/lvmlockd.pid"),
        lockspaces,
    }
}

fn lockspace(folder: &Path) -> Option<Lockspace> {
    let status = u32::from_str_radix(fs::read_to_string(folder.join("recover_status")).ok()?.trim(), 16).ok()?;
    Some(Lockspace { name: folder.file_name()?.to_string_lossy().into_owned(), blocked: status & RECOVERED == 0 })
}

fn is_running(pid_file: &str) -> bool {
    let pid = fs::read_to_string(pid_file).ok().and_then(|text| text.trim().parse::<u32>().ok());
    pid.is_some_and(|pid| Path::new(&format!("/proc/{pid}")).exists())
}
