//! Watches the disks of one copy: whether they accept writes, and whether they will be full soon.
//!
//! A server on a full disk may hang and still answer queries, so this runs beside the worker and queries no server.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use node::databases::entries;
use rustix::fs::{Mode, OFlags, StatVfsMountFlags};
use rustix::io::Errno;
use tokio::task::JoinHandle;

use super::reporter::Reporter;

const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Every so many looks write a block.
const WRITE_EVERY: u32 = 5;
/// A temporary file can fill a disk for a moment.
const FAILED_LOOKS: u32 = 3;
const ANSWER_WAIT: Duration = Duration::from_secs(60);
/// File systems refuse writes before the last block is used.
const FULL_BYTES: u64 = 1 << 20;
/// A disk is nearly full below a tenth of its size, and below this.
const LOW_BYTES_MAX: u64 = 10 << 30;

/// The task for one data folder. It ends on drop.
pub(super) struct DiskWatch {
    pub(super) folder: PathBuf,
    task: JoinHandle<()>,
}

impl DiskWatch {
    pub(super) fn start(folder: PathBuf, reporter: Reporter) -> Self {
        Self { task: tokio::spawn(watch(folder.clone(), reporter)), folder }
    }
}

impl Drop for DiskWatch {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn watch(folder: PathBuf, reporter: Reporter) {
    let mut looks = 0_u32;
    let mut failures = 0_u32;
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        looks = looks.wrapping_add(1);
        let path = folder.clone();
        let writes = failures > 0 || looks.is_multiple_of(WRITE_EVERY);
        let mut looking = tokio::task::spawn_blocking(move || look(&path, writes));
        let looked = match tokio::time::timeout(ANSWER_WAIT, &mut looking).await {
            Ok(looked) => looked,
            Err(_) => {
                reporter.note_disk(Some(format!("the disk of {} does not respond", folder.display())), None);
                looking.await
            }
        };
        let (error, low) = looked.unwrap_or_default();
        failures = if error.is_some() { failures.saturating_add(1) } else { 0 };
        reporter.note_disk(error.filter(|_| failures >= FAILED_LOOKS), low);
    }
}

/// With less free space, a disk of this size is nearly full.
pub(super) fn low_bytes(total: u64) -> u64 {
    (total / 10).min(LOW_BYTES_MAX)
}

/// Why writes fail, and the free bytes of a disk that is nearly full. A link in the folder can lead to another disk.
fn look(folder: &Path, writes: bool) -> (Option<String>, Option<u64>) {
    let linked = entries(folder).into_iter().filter(|path| path.is_symlink() && path.is_dir());
    let mut error = None;
    let mut low = None::<u64>;
    for path in folder.ancestors().find(|path| path.exists()).map(Path::to_owned).into_iter().chain(linked) {
        let Ok(about) = rustix::fs::statvfs(&path) else { continue };
        let total = about.f_blocks * about.f_frsize;
        let free = about.f_bavail * about.f_frsize;
        let why = if about.f_flag.contains(StatVfsMountFlags::RDONLY) {
            Some("is read-only".to_owned())
        } else if (total > 0 && free < FULL_BYTES) || (about.f_files > 0 && about.f_favail == 0) {
            Some("is full".to_owned())
        } else {
            writes.then(|| write_error(&path)).flatten().map(|error| format!("refuses writes: {error}"))
        };
        error = error.or(why.map(|why| format!("the disk of {} {why}", path.display())));
        if free < low_bytes(total) {
            low = Some(low.map_or(free, |other| other.min(free)));
        }
    }
    // Two digits, so that the report does not change with every commit.
    (error, low.map(|free| free - free % (1 << (free.max(64).ilog2() - 6))))
}

/// The file has no name, so no copy or backup finds it. Not every file system supports that.
fn write_error(folder: &Path) -> Option<std::io::Error> {
    let opened = rustix::fs::open(folder, OFlags::TMPFILE | OFlags::WRONLY | OFlags::CLOEXEC, Mode::RUSR);
    let written = opened.map(std::fs::File::from).map_err(std::io::Error::from).and_then(|mut file| {
        file.write_all(&[0; 4096])?;
        file.sync_data()
    });
    let is_of_disk = |errno| [Errno::NOSPC, Errno::DQUOT, Errno::IO, Errno::ROFS].contains(&errno);
    written.err().filter(|error| Errno::from_io_error(error).is_some_and(is_of_disk))
}
