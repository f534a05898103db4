//! WAL that a primary could not archive before it stopped. As a standby, PostgreSQL would delete it, so it gets a hard
//! link in `FOLDER.unarchived`. It is archived from there in any role, also while the server is down.

use std::path::{Path, PathBuf};
use std::time::Duration;

use model::conf::services::databases::Database;
use node::databases::{beside, entries};
use serde::{Deserialize, Serialize};

use super::pgbackrest::Pgbackrest;
use crate::databases::DriverResult;
use crate::databases::folder::{self, text};
use crate::databases::postgresql::files::Files;
use crate::databases::postgresql::history;
use crate::databases::postgresql::settings::ConfiguredRole;

/// With less free space, the server may fail to start or to end its recovery.
const CRAMPED_BYTES: u64 = 256 << 20;
/// The new primary has some of the files, too, and has the first attempt.
const SUCCESSOR_WAIT: Duration = Duration::from_secs(40);
/// A link whose text is an `Origin`. A short one needs no room on the disk.
const ORIGIN: &str = "origin";

/// The history that the files belong to: the system identifier, the timeline, and where that began.
#[derive(Serialize, Deserialize)]
struct Origin(Option<String>, u64, Option<(u64, u64)>);

/// On the disk of the WAL.
pub(super) fn folder(data: &Path) -> PathBuf {
    let place = Some(data.join("pg_wal")).filter(|wal| wal.is_symlink()).unwrap_or_else(|| data.to_owned());
    beside(&place.canonicalize().unwrap_or(place), "unarchived")
}

impl Files {
    fn archive_note(&self, name: &str, state: &str) -> PathBuf {
        self.layout.data.join(format!("pg_wal/archive_status/{name}.{state}"))
    }

    /// The server must be down.
    pub(in crate::databases::postgresql) fn hold_unarchived(&self, database: &Database) {
        let data = &self.layout.data;
        let names = self.unarchived();
        let (timeline, own) = self.last_history();
        // Restored data archives its files when it is promoted.
        if names.is_empty()
            || database.backup().is_none()
            || !folder::was_primary(data)
            || history::has_just_departed(&own)
        {
            return;
        }
        let held = folder(data).join(format!("{timeline:08X}"));
        let link = || {
            self.account.create_folder(&folder(data))?;
            self.account.create_folder(&held)?;
            let origin =
                serde_json::to_string(&Origin(self.system(), timeline, history::forks(&own).pop())).map_err(text)?;
            if !held.join(ORIGIN).is_symlink() {
                std::os::unix::fs::symlink(origin, held.join(ORIGIN)).map_err(text)?;
            }
            let pairs = names.iter().map(|name| (data.join("pg_wal").join(name), held.join(name)));
            pairs
                .filter(|(from, to)| from.exists() && !to.exists())
                .try_for_each(|(from, to)| std::fs::hard_link(from, to).map_err(text))
        };
        if let Err(why) = link() {
            tracing::warn!("database {}: cannot keep the unarchived WAL in {}: {why}", database.name, held.display());
        }
    }

    /// Whether the history of this copy includes that of the held files. After an accepted loss, their timeline may have
    /// the number of another one.
    fn continues(&self, held: &Path) -> Option<bool> {
        let Origin(system, timeline, fork) =
            serde_json::from_str(held.join(ORIGIN).read_link().ok()?.to_str()?).ok()?;
        let (last, own) = self.last_history();
        let forks = history::forks(&own);
        let has_timeline = last == timeline || forks.iter().any(|(earlier, _)| *earlier == timeline);
        Some(system == Some(self.system()?) && has_timeline && fork.is_none_or(|fork| forks.contains(&fork)))
    }

    fn is_cramped(&self) -> bool {
        folder::room(&self.layout.data.join("pg_wal")).is_some_and(|room| room.free < CRAMPED_BYTES)
    }

    /// On a full disk, deletes archived WAL from before the last checkpoint. PostgreSQL needs room to get that far.
    pub(super) async fn make_room(&self) -> DriverResult<()> {
        let data = &self.layout.data;
        if !self.is_cramped() || folder::lineage(data).is_none() || data.join("backup_label").exists() {
            return Ok(());
        }
        let control = self.control().await?;
        let needed = control.value("Latest checkpoint's REDO WAL file").get(8..);
        for path in entries(&data.join("pg_wal")) {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let note = self.archive_note(&name, "done");
            if name.len() == 24 && name.get(8..) < needed && note.exists() && self.is_cramped() {
                [&path, &note]
                    .into_iter()
                    .try_for_each(|path| machine::atomic_files::remove(path).map(drop).map_err(text))?;
            }
        }
        Ok(())
    }
}

impl Pgbackrest {
    /// Archives the held files, oldest first.
    pub(super) async fn drain_backlog(&self) -> DriverResult<()> {
        let files = &self.files;
        let backlog = folder(&self.files.layout.data);
        // A copy that follows nobody may have a history that the cluster has given up.
        if !backlog.exists() || !self.may_archive() || (files.part() == ConfiguredRole::Frozen && !files.is_cramped()) {
            return Ok(());
        }
        self.configure()?;
        self.info().await?.ok_or_else(|| self.missing())?;
        if !files.is_cramped() {
            tokio::time::sleep(SUCCESSOR_WAIT).await;
        }
        for held in entries(&backlog) {
            let Some(continues) = files.continues(&held) else { continue };
            if !continues || self.drain(&held).await? {
                folder::remove(held).await?;
            }
        }
        // It stays unless it is empty.
        drop(std::fs::remove_dir(backlog));
        Ok(())
    }

    /// Returns whether no file is left.
    async fn drain(&self, held: &Path) -> DriverResult<bool> {
        let files = &self.files;
        for path in entries(held).into_iter().filter(|path| !path.is_symlink()) {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let has_archiver = files.postmaster().is_some()
                && matches!(files.part(), ConfiguredRole::Primary | ConfiguredRole::Promoting);
            if has_archiver && files.archive_note(&name, "ready").exists() {
                return Ok(false);
            }
            let _lock = self.lock_pushes().await?;
            self.push(&path).await?;
            // The server may have deleted the file and its note.
            drop(std::fs::rename(files.archive_note(&name, "ready"), files.archive_note(&name, "done")));
            machine::atomic_files::remove(&path).map_err(text)?;
            files.make_room().await?;
        }
        Ok(true)
    }
}
