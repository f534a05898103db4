//! The data folder of a copy: whose data it holds, and how it is replaced without a moment in which half-written data
//! counts as a copy.
//!
//! The mark in the folder names the database and its lineage. `FOLDER.unfinished` beside it exists during a rewind, and
//! from the end of a copy until the server has started. A new copy grows in `FOLDER.new`.
//!
//! `rgmanager.lineages` lists the earlier lineages of the data. It stays when the database leaves the cluster.
//!
//! The mark also has the number of the last restore in the history of the data. Data with a lower number than that of
//! cluster.conf is no copy. ricci prepares restored data in `FOLDER.restored`.
//!
//! `rgmanager.standby` is in the folder from the time it runs as a standby until the cluster promotes it. If the server
//! accepts writes meanwhile, the file becomes `rgmanager.stray`; a rename also works on a full disk.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use engine::database::{FirstData, Job};
use machine::atomic_files::{self, off_loop};
use node::databases::{self, Contents, MARK, beside};

use super::{DriverResult, tablespaces};

/// PostgreSQL's backups contain it. A restored backup has our mark, but may lack commits that this copy has confirmed.
const BACKUP_LABEL: &str = "backup_label";
pub(super) const LINEAGES: &str = "rgmanager.lineages";
const STANDBY: &str = "rgmanager.standby";
const STRAY: &str = "rgmanager.stray";
/// In the name of a stray copy that is set aside.
pub(super) const STRAY_SUFFIX: &str = "stray";
pub(super) const RESTORED_SUFFIX: &str = "restored";
/// In restored data that is ready for use: the number of the restore.
pub(super) const RELEASED: &str = "rgmanager.released";
const FORMER_SUFFIX: &str = "before-restore";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FolderContents {
    Copy,
    Nothing,
    /// The distribution's empty server.
    Fresh,
    Unfinished,
    /// A copy from before a restore.
    Former,
    Foreign,
}

#[derive(Debug, Clone)]
pub(super) struct Folder {
    pub(super) path: PathBuf,
    pub(super) holds: FolderContents,
}

pub(super) fn text(error: impl std::error::Error + 'static) -> String {
    model::chain(&error)
}

impl Folder {
    pub(super) fn judge(path: &Path, contents: &Contents, job: &Job) -> Self {
        // A rename must move the data, not a link to it.
        let path = path.canonicalize().unwrap_or_else(|_| path.to_owned());
        let has_lineage = match job.lineage {
            0 => may_be_first(&path, job),
            wanted => lineage(&path) == Some(wanted),
        };
        let is_ours = |name: &String| *name == job.database.name && has_lineage;
        let holds = match contents {
            Contents::Nothing => FolderContents::Nothing,
            Contents::Fresh => FolderContents::Fresh,
            Contents::Managed { database } if is_ours(database) && beside(&path, "unfinished").exists() => {
                FolderContents::Unfinished
            }
            Contents::Managed { .. } if path.join(BACKUP_LABEL).exists() => FolderContents::Foreign,
            // Of any lineage: a restore after the loss of all rosters begins a new one.
            Contents::Managed { database }
                if *database == job.database.name && restored(&path) < job.database.restored() =>
            {
                FolderContents::Former
            }
            Contents::Managed { database } if is_ours(database) => FolderContents::Copy,
            Contents::Managed { .. } | Contents::Data => FolderContents::Foreign,
        };
        Self { path, holds }
    }

    /// Makes the data a copy of the job's database.
    pub(super) async fn mark(&self, job: &Job) -> DriverResult<()> {
        write_mark(self.path.clone(), job, job.database.restored()).await?;
        self.set_unfinished(false).await
    }

    pub(super) async fn unmark(&self) -> DriverResult<()> {
        self.allow_writes().await?;
        // A full disk must not keep the data in the cluster.
        if let Err(why) = keep_lineage(&self.path).await {
            tracing::warn!("{why}");
        }
        remove(self.path.join(MARK)).await
    }

    /// From now on, a server that accepts writes makes this copy a stray.
    pub(super) async fn forbid_writes(&self) -> DriverResult<()> {
        if self.is_standby() || self.is_stray() {
            return Ok(());
        }
        write_owned(self.path.clone(), STANDBY, String::new()).await
    }

    /// The cluster has chosen this history.
    pub(super) async fn allow_writes(&self) -> DriverResult<()> {
        remove(self.path.join(STANDBY)).await?;
        remove(self.path.join(STRAY)).await
    }

    /// The server accepts writes, or did so. Returns whether that has made the copy a stray.
    pub(super) async fn note_writes(&self) -> DriverResult<bool> {
        if !self.is_standby() {
            return Ok(false);
        }
        let from = self.path.join(STANDBY);
        let to = self.path.join(STRAY);
        off_loop(move || rename(&from, &to)).await.map(|()| true)
    }

    pub(super) fn is_standby(&self) -> bool {
        self.path.join(STANDBY).exists()
    }

    pub(super) fn is_stray(&self) -> bool {
        self.path.join(STRAY).exists()
    }

    /// A stray copy that was set aside.
    pub(super) fn kept_stray(&self) -> Option<PathBuf> {
        let first = beside(&self.path, STRAY_SUFFIX).display().to_string();
        databases::entries(self.path.parent()?).into_iter().rfind(|path| path.display().to_string().starts_with(&first))
    }

    pub(super) async fn set_unfinished(&self, is_unfinished: bool) -> DriverResult<()> {
        let path = beside(&self.path, "unfinished");
        let change = move || match is_unfinished {
            true => atomic_files::write_atomic(
                &path,
                b"rgmanager has not finished a copy or rewind of this folder.\n",
                0o644,
            ),
            false => atomic_files::remove(&path).map(drop),
        };
        off_loop(change).await.map_err(text)
    }

    /// Removes what earlier attempts have left, and returns the folder for a new copy.
    pub(super) async fn prepare_new(&self) -> DriverResult<PathBuf> {
        if self.holds == FolderContents::Unfinished {
            self.erase().await?;
        }
        let new = beside(&self.path, "new");
        self.remove_beside("new").await?;
        self.remove_beside("replaced").await?;
        Ok(new)
    }

    /// Puts a complete new copy in place. With `kept_as`, an earlier copy gets that suffix, and its path is returned.
    pub(super) async fn replace(&self, job: &Job, kept_as: Option<&str>) -> DriverResult<Option<PathBuf>> {
        let new = beside(&self.path, "new");
        // The data tells which history it has, not the job. Only copies of PostgreSQL bring their mark along.
        write_mark(new.clone(), job, restored(&new)).await?;
        let kept = match (self.holds, kept_as) {
            (FolderContents::Fresh, _) => Some(self.set_aside("distribution")?),
            (FolderContents::Former, _) => Some(self.set_aside(FORMER_SUFFIX)?),
            (FolderContents::Copy, Some(suffix)) => Some(self.set_aside(suffix)?),
            (FolderContents::Copy, None) => rename(&self.path, &beside(&self.path, "replaced")).map(|()| None)?,
            // The rename below replaces only an empty folder.
            (FolderContents::Nothing | FolderContents::Unfinished | FolderContents::Foreign, _) => None,
        };
        self.set_unfinished(true).await?;
        rename(&new, &self.path)?;
        self.remove_beside("replaced").await?;
        Ok(kept)
    }

    /// Whether the data of the restore that cluster.conf names waits beside this folder.
    pub(super) fn has_restored_data(&self, job: &Job) -> bool {
        let number = std::fs::read_to_string(beside(&self.path, RESTORED_SUFFIX).join(RELEASED));
        self.holds != FolderContents::Copy && number.is_ok_and(|number| number.parse() == Ok(job.database.restored()))
    }

    /// Puts that data in place. Returns the new path of whatever the folder had.
    pub(super) async fn take_restored_data(&self, job: &Job) -> DriverResult<Option<PathBuf>> {
        let restored = beside(&self.path, RESTORED_SUFFIX);
        write_mark(restored.clone(), job, job.database.restored()).await?;
        let kept = (self.holds != FolderContents::Nothing).then(|| self.set_aside(FORMER_SUFFIX)).transpose()?;
        self.set_unfinished(false).await?;
        rename(&restored, &self.path)?;
        remove(self.path.join(RELEASED)).await.map(|()| kept)
    }

    pub(super) fn set_aside(&self, reason: &str) -> DriverResult<PathBuf> {
        let kept = databases::set_aside(&self.path, reason);
        let kept = kept.map_err(|error| format!("cannot rename {}: {error}", self.path.display()))?;
        tracing::info!("renamed {} to {}; delete it when you no longer need it", self.path.display(), kept.display());
        Ok(kept)
    }

    /// The folder is renamed first, because a half-deleted one could still have its mark.
    pub(super) async fn erase(&self) -> DriverResult<()> {
        let replaced = beside(&self.path, "replaced");
        self.remove_beside("replaced").await?;
        if self.path.exists() {
            rename(&self.path, &replaced)?;
        }
        self.remove_beside("replaced").await
    }

    /// Deletes `FOLDER.SUFFIX`, with the tablespaces that only it uses.
    async fn remove_beside(&self, suffix: &str) -> DriverResult<()> {
        let doomed = beside(&self.path, suffix);
        tablespaces::remove(&self.path, &doomed).await?;
        remove(doomed).await
    }
}

/// The number in a line of the mark.
fn marked(folder: &Path, line: usize) -> Option<u64> {
    std::fs::read_to_string(folder.join(MARK)).ok()?.lines().nth(line)?.parse().ok()
}

pub(super) fn lineage(folder: &Path) -> Option<u64> {
    marked(folder, 1)
}

/// The present lineage of the data, and those that it has had.
pub(super) fn lineages(folder: &Path) -> BTreeSet<u64> {
    let earlier = std::fs::read_to_string(folder.join(LINEAGES)).unwrap_or_default();
    earlier.lines().filter_map(|line| line.parse().ok()).chain(lineage(folder)).collect()
}

/// Whether the job may begin a lineage with this folder.
pub(super) fn may_be_first(folder: &Path, job: &Job) -> bool {
    match job.first_data {
        FirstData::Recorded(id) => lineages(folder).contains(&id),
        FirstData::Any | FirstData::Empty => true,
    }
}

/// What `LINEAGES` must contain before the mark is replaced or removed.
pub(super) fn list_lineages(folder: &Path) -> String {
    Vec::from_iter(lineages(folder).iter().map(u64::to_string)).join("\n") + "\n"
}

async fn keep_lineage(folder: &Path) -> DriverResult<()> {
    write_owned(folder.to_owned(), LINEAGES, list_lineages(folder)).await
}

/// Whether the data is neither a stray nor from before the restore with this number.
pub(super) fn is_current(folder: &Path, last_restore: u64) -> bool {
    restored(folder) >= last_restore && !folder.join(STRAY).exists()
}

/// Whether the cluster has promoted the data, and has not made it a standby since.
pub(super) fn was_primary(folder: &Path) -> bool {
    lineage(folder).is_some() && ![STANDBY, STRAY, BACKUP_LABEL].iter().any(|name| folder.join(name).exists())
}

fn restored(folder: &Path) -> u64 {
    marked(folder, 2).unwrap_or(0)
}

async fn write_mark(folder: PathBuf, job: &Job, restored: u64) -> DriverResult<()> {
    if lineage(&folder).is_some_and(|earlier| earlier != job.lineage) {
        keep_lineage(&folder).await?;
    }
    write_owned(folder, MARK, format!("{}\n{}\n{restored}\n", job.database.name, job.lineage)).await
}

async fn write_owned(folder: PathBuf, name: &'static str, content: String) -> DriverResult<()> {
    off_loop(move || {
        let path = folder.join(name);
        atomic_files::write_atomic(&path, content.as_bytes(), 0o644).map_err(text)?;
        // The server opens all its files for writing when it syncs them.
        let owned = folder.metadata().and_then(|it| std::os::unix::fs::lchown(&path, Some(it.uid()), Some(it.gid())));
        owned.map_err(|error| format!("cannot change the owner of {}: {error}", path.display()))
    })
    .await
}

fn rename(from: &Path, to: &Path) -> DriverResult<()> {
    let synced = || std::fs::File::open(to.parent().unwrap_or(to))?.sync_all();
    let renamed = std::fs::rename(from, to).and_then(|()| synced());
    renamed.map_err(|error| format!("cannot rename {} to {}: {error}", from.display(), to.display()))
}

pub(super) async fn remove(path: PathBuf) -> DriverResult<()> {
    off_loop(move || atomic_files::remove_all(&path).map_err(text)).await
}

/// The bytes of a file system.
#[derive(Debug, Clone, Copy)]
pub(super) struct DiskSpace {
    pub(super) total: u64,
    pub(super) free: u64,
}

pub(super) fn room(path: &Path) -> Option<DiskSpace> {
    let about = rustix::fs::statvfs(path).ok()?;
    Some(DiskSpace { total: about.f_blocks * about.f_frsize, free: about.f_bavail * about.f_frsize })
}

/// The limit of the log that is kept for standbys.
///
/// A tenth of the disk, and at most half of what is free. The log itself reduces what is free, so it never fills the
/// disk. Powers of two change rarely.
pub(super) fn kept_mb(room: DiskSpace) -> u64 {
    1 << ((room.total / 10).min(room.free / 2) >> 20).clamp(64, 1 << 20).ilog2()
}

/// The bytes of all files in a folder. Blocks.
pub(super) fn size(path: &Path) -> u64 {
    let of_entry = |entry: std::fs::DirEntry| match entry.metadata() {
        Ok(about) if about.is_dir() => size(&entry.path()),
        Ok(about) => about.len(),
        Err(_) => 0,
    };
    std::fs::read_dir(path).into_iter().flatten().flatten().map(of_entry).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_for_standbys_is_limited_by_the_size_and_the_free_space_of_the_disk() {
        let kept = |total: u64, free: u64| kept_mb(DiskSpace { total: total << 30, free: free << 30 });
        assert_eq!((kept(100, 90), kept(100, 3), kept(100, 0)), (8192, 1024, 64));
    }
}
