//! Finds the daemon `sbd` among the processes of this node.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// The processes of the daemon.
#[derive(Debug, Default)]
pub struct Daemon {
    pub is_running: bool,
    /// It has a watchdog open.
    pub is_armed: bool,
    /// The titles name the disks and slots that it reads.
    pub titles: Vec<String>,
}

/// Blocks while it reads /proc.
pub fn daemon() -> Daemon {
    let mut daemon = Daemon::default();
    // Only root's processes count, and reading the name does not wait for a process that hangs.
    let is_sbd = |process: &PathBuf| {
        fs::read(process.join("comm")).is_ok_and(|name| name == b"sbd\n")
            && process.metadata().is_ok_and(|folder| folder.uid() == 0)
    };
    for process in entries(Path::new("/proc")).filter(is_sbd) {
        let title = fs::read(process.join("cmdline")).unwrap_or_default();
        let title = String::from_utf8_lossy(&title).into_owned();
        if title.starts_with("sbd: inquisitor") {
            let mut files = entries(&process.join("fd")).filter_map(|link| fs::read_link(link).ok());
            daemon.is_running = true;
            daemon.is_armed |= files.any(|file| file.to_string_lossy().starts_with("/dev/watchdog"));
        }
        daemon.titles.push(title);
    }
    daemon
}

fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
}
