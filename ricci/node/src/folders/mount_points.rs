//! The plain directory on which a replicated folder is mounted. Files in it would be hidden while the folder is
//! mounted, and served when it is not. rgmanager therefore sets them aside; ricci records which ones it has copied.
//! Nothing here deletes a file.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, chown};
use std::path::{Path, PathBuf};
use std::time::Duration;

use machine::atomic_files::{self, FileError, off_loop};
use machine::process::capture;
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

pub const RECORDS: &str = "/var/lib/cluster/mount-points";
/// The types that all nodes can mount at once.
pub const SHARED_FILE_SYSTEMS: [&str; 7] = ["nfs", "nfs4", "cifs", "gfs2", "ocfs2", "ceph", "fuse.glusterfs"];
const RENAME_WAIT: Duration = Duration::from_secs(60);

/// What is known about the directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MountPointRecord {
    /// It had the same files as a folder or a disk when it had this fingerprint.
    Copied(i64),
    /// It must stay empty.
    Emptied,
}

fn record_file(directory: &Path) -> PathBuf {
    let plain: PathBuf = directory.components().collect();
    Path::new(RECORDS).join(model::conf::digest(&plain.to_string_lossy()).0)
}

pub fn record(directory: &Path) -> Option<MountPointRecord> {
    serde_json::from_slice(&fs::read(record_file(directory)).ok()?).ok()
}

fn keep(directory: &Path, record: MountPointRecord) -> Result<(), FileError> {
    atomic_files::create_folder(Path::new(RECORDS), 0o755)?;
    atomic_files::write_atomic(&record_file(directory), &serde_json::to_vec(&record).unwrap_or_default(), 0o600)
}

pub fn forget(directory: &Path) -> Result<(), FileError> {
    atomic_files::remove(&record_file(directory)).map(drop)
}

/// Changes with every file, and does not depend on the clock.
async fn fingerprint(directory: &Path) -> Result<i64, FileError> {
    let directory = directory.to_owned();
    let mut sum = 0_i64;
    off_loop(move || {
        atomic_files::walk(&directory, &mut |_, about| {
            sum = sum.wrapping_add(about.ctime().wrapping_mul(1_000_000_000)).wrapping_add(about.ctime_nsec());
            Ok(())
        })?;
        Ok(sum)
    })
    .await
}

pub async fn record_copy(directory: &Path) -> Result<(), FileError> {
    keep(directory, MountPointRecord::Copied(fingerprint(directory).await?))
}

/// Whether the files have changed since their copy. `None`: no copy is recorded.
pub async fn has_changed(directory: &Path) -> Option<bool> {
    let MountPointRecord::Copied(copied) = record(directory)? else { return None };
    Some(fingerprint(directory).await.ok() != Some(copied))
}

pub fn is_mounted(directory: &Path) -> bool {
    let device = |path: &Path| fs::metadata(path).ok().map(|about| about.dev());
    device(directory).is_some_and(|own| Some(own) != device(&directory.join("..")))
}

/// Empty directories do not count: Docker and packages create them.
pub fn has_files(directory: &Path) -> bool {
    let stop_at_file = &mut |_: &Path, about: &fs::Metadata| {
        if about.is_dir() { Ok(()) } else { Err(std::io::ErrorKind::AlreadyExists.into()) }
    };
    directory.is_dir() && atomic_files::walk(directory, stop_at_file).is_err()
}

/// The first free name of the form `DIRECTORY.WORD` or `DIRECTORY.WORD-2`.
pub fn beside(directory: &Path, word: &str) -> String {
    let stem = format!("{}.{word}", directory.components().as_path().display());
    let mut names = (1..).map(|number| if number == 1 { stem.clone() } else { format!("{stem}-{number}") });
    names.find(|name| fs::symlink_metadata(name).is_err()).unwrap_or_default()
}

/// A directory with files that were written to the mount point, and that the folder lacks.
pub fn stray_files(directory: &Path) -> Option<PathBuf> {
    if record(directory) == Some(MountPointRecord::Emptied) && !is_mounted(directory) && has_files(directory) {
        return Some(directory.to_owned());
    }
    let stem = format!("{}.stray", directory.file_name()?.display());
    let others = fs::read_dir(directory.parent()?).ok()?.flatten();
    let strays =
        others.filter(|other| other.file_name().to_string_lossy().starts_with(&stem)).map(|other| other.path());
    strays.filter(|path| has_files(path)).min()
}

/// Leaves an empty directory with the same owner and mode. Returns where its files are now, if it had any.
pub async fn set_aside(directory: &Path) -> Result<Option<String>, FileError> {
    static ONE_AT_A_TIME: Mutex<()> = Mutex::const_new(());
    let _held = ONE_AT_A_TIME.lock().await;
    if is_mounted(directory) || directory.is_symlink() {
        return Ok(None);
    }
    let was_emptied = record(directory) == Some(MountPointRecord::Emptied);
    let mut kept = None;
    if has_files(directory) {
        let is_stray = was_emptied || has_changed(directory).await == Some(true);
        let target = beside(directory, if is_stray { "stray" } else { "original" });
        replace_with_empty(directory, &target).await.map_err(FileError::at("rename", directory))?;
        kept = Some(target);
    }
    if !was_emptied {
        let directory = directory.to_owned();
        off_loop(move || keep(&directory, MountPointRecord::Emptied)).await?;
    }
    Ok(kept)
}

async fn replace_with_empty(directory: &Path, target: &str) -> std::io::Result<()> {
    let about = fs::metadata(directory)?;
    let source = directory.to_string_lossy();
    // Unlike rename(2), mv also works on overlayfs.
    let arguments = ["-T", "--", &source, target];
    let ended = capture("mv", &arguments, RENAME_WAIT).await.map_err(std::io::Error::other)?;
    if !ended.is_success() {
        return Err(std::io::Error::other(ended.stderr.trim()));
    }
    fs::create_dir(directory)?;
    chown(directory, Some(about.uid()), Some(about.gid()))?;
    fs::set_permissions(directory, about.permissions())
}
