//! Replaces the files of a service as a whole or not at all. The intent is saved first, and stays until the new files
//! have passed their test. Whoever finds it undoes the change: ricci after a crash, and rgmanager before a start.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::time::{Duration, Instant, SystemTime};

use machine::systemd::{self, systemctl};
use model::sentence;
use model::sentence::Sentence;
use serde::{Deserialize, Serialize};

use super::accounts::Accounts;
use super::labels::NewPaths;
use super::replace::{self, FolderEntry, LocalRights};
use super::store::{StartMark, Store};
use super::version::{Content, FileEntry};
use super::{Result, cannot_write, is_changing, random};

const INTENT: &str = "change.json";
pub const STATE: &str = "state.json";
/// The writer gives up the lock after one file.
const LOCK_WAIT: Duration = Duration::from_secs(5);
const RELOAD_WAIT: Duration = Duration::from_secs(90);

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct FileChange {
    pub id: u64,
    /// Each with its entry before and after.
    pub paths: BTreeMap<String, [Option<FileEntry>; 2]>,
}

/// The part of the saved state that completes a change.
#[derive(Deserialize)]
struct CompletionMarker {
    change: u64,
}

/// A path with the entry that it must have, and the one that it gets.
type Step<'a> = (&'a str, Option<&'a FileEntry>, Option<&'a FileEntry>);

pub fn interrupted() -> Sentence {
    sentence!("the service is starting or moving")
}

impl FileChange {
    /// Makes changed units known to systemd.
    pub async fn reload_units(&self) -> Result<()> {
        let has_units = self.paths.keys().any(|path| path.contains("/systemd/") || path.starts_with("/etc/init.d/"));
        if !has_units || !systemd::is_running() {
            return Ok(());
        }
        match systemctl::run(&["daemon-reload"], RELOAD_WAIT).await {
            Ok(ended) if ended.is_success() => Ok(()),
            _ => Err(sentence!("systemctl daemon-reload has failed")),
        }
    }

    /// Deletions from the bottom, then the rest from the top. A folder that replaces a file, or the reverse, has a step
    /// in both.
    fn steps(&self, is_undo: bool) -> Vec<Step<'_>> {
        let mut deletions = Vec::new();
        let mut writes = Vec::new();
        for (path, [before, after]) in &self.paths {
            let (mut from, to) =
                if is_undo { (after.as_ref(), before.as_ref()) } else { (before.as_ref(), after.as_ref()) };
            if from.is_some() && from.map(FileEntry::is_folder) != to.map(FileEntry::is_folder) {
                deletions.push((path.as_str(), from.take(), None));
            }
            writes.extend(to.map(|_| (path.as_str(), from, to)));
        }
        deletions.into_iter().rev().chain(writes).collect()
    }
}

impl Store {
    /// Read before the node makes sure that it may change the files.
    pub fn last_start(&self) -> StartMark {
        fs::read_to_string(&self.start_mark).ok().and_then(|text| text.parse().ok()).map(StartMark).unwrap_or_default()
    }

    /// When the last resource of the service began to start on this node.
    pub fn last_start_time(&self) -> Option<SystemTime> {
        fs::metadata(&self.start_mark).ok()?.modified().ok()
    }

    /// Ends a change that is under way, at its next file.
    pub fn note_start(&self) -> std::io::Result<()> {
        self.start_mark.parent().map_or(Ok(()), fs::create_dir_all)?;
        fs::write(&self.start_mark, random().to_string())
    }

    fn lock(&self) -> Result<File> {
        let folder = File::open(&self.folder).map_err(|error| self.unwritable(error))?;
        let begun = Instant::now();
        while let Err(error) = folder.try_lock() {
            if begun.elapsed() > LOCK_WAIT {
                return Err(self.unwritable(error));
            }
            std::thread::sleep(Duration::from_millis(5));
        }
        Ok(folder)
    }

    /// Returns whether the path had the entry `from`; otherwise it stays as it is.
    fn replace(
        &self,
        (path, from, to): Step<'_>,
        accounts: &mut Accounts,
        may_go_on: &dyn Fn() -> bool,
    ) -> Result<bool> {
        let go_on = || may_go_on().then_some(()).ok_or_else(interrupted);
        if replace::entry(&self.root, path, accounts)?.as_ref() != from {
            return Ok(false);
        }
        let failed = |error: std::io::Error| cannot_write(path, error);
        let folder = &replace::parent(&self.root, path, true).map_err(|error| failed(error.into()))?;
        let place = FolderEntry { folder, path };
        let Some(to) = to else {
            go_on()?;
            return place.remove().map(|()| true).map_err(failed);
        };
        let rights = LocalRights::of(path, to, accounts)?;
        if from.is_some_and(FileEntry::is_folder) {
            let open = place.enter().map_err(|error| failed(error.into()))?;
            go_on()?;
            return rights.set(&open).map(|()| true).map_err(failed);
        }
        let bytes = to.digest().map(|digest| self.content(digest)).transpose()?.unwrap_or_default();
        place.stage(&to.content, &bytes, &rights).map_err(failed)?;
        go_on().inspect_err(|_| drop(place.unstage()))?;
        // An editor may have saved the file while the disk was synced.
        let is_unchanged = place.present(accounts)?.as_ref() == from;
        if is_unchanged { place.switch() } else { place.unstage() }.map_err(failed)?;
        Ok(is_unchanged)
    }

    /// The store must have the contents before and after. `may_go_on` is called before each step. After an error, the
    /// change must be undone.
    pub fn apply(&self, change: &FileChange, may_go_on: &dyn Fn() -> bool) -> Result<()> {
        let accounts = &mut Accounts::default();
        for (path, entries) in &change.paths {
            entries.iter().flatten().try_for_each(|entry| LocalRights::of(path, entry, accounts).map(drop))?;
        }
        let _lock = self.lock()?;
        self.save(INTENT, change)?;
        let new = self.new_paths(change, false);
        for step in change.steps(false) {
            if !self.replace(step, accounts, may_go_on)? {
                let was_folder = change.paths[step.0][0].as_ref().is_some_and(FileEntry::is_folder) && step.1.is_none();
                return Err(if was_folder {
                    cannot_write(step.0, rustix::io::Errno::NOTEMPTY)
                } else {
                    is_changing(step.0)
                });
            }
        }
        new.label().map_err(|error| sentence!("cannot set SELinux labels: {error}", error = error.to_string()))
    }

    /// A link has no label to pass on to the file that replaces it.
    fn new_paths(&self, change: &FileChange, is_undo: bool) -> NewPaths {
        let is_new =
            |(_, from, to): &Step<'_>| to.is_some() && from.is_none_or(|from| matches!(from.content, Content::Link(_)));
        NewPaths::find(&self.root, change.steps(is_undo).into_iter().filter(is_new).map(|(path, ..)| path))
    }

    pub fn forget_intent(&self) -> Result<()> {
        machine::atomic_files::remove(&self.folder.join(INTENT))
            .map(drop)
            .map_err(|error| self.unwritable(error.source))
    }

    /// Saves the state that completes a change, unless that has been undone.
    pub fn complete(&self, change: &FileChange, state: &impl Serialize, may_go_on: &dyn Fn() -> bool) -> Result<()> {
        let _lock = self.lock()?;
        if !may_go_on() || self.load::<FileChange>(INTENT)?.is_none_or(|saved| saved.id != change.id) {
            return Err(interrupted());
        }
        self.save(STATE, state)?;
        // An intent that stays is recognised by its ID.
        if may_go_on() {
            drop(self.forget_intent());
        }
        Ok(())
    }

    /// Undoes an unfinished change, and returns it. A file that was edited since stays.
    pub fn undo_files(&self, may_go_on: &dyn Fn() -> bool) -> Result<Option<FileChange>> {
        if !self.folder.join(INTENT).exists() {
            return Ok(None);
        }
        // A ricci that hangs must not prevent a failover.
        let _lock = self.lock();
        let Some(change) = self.load::<FileChange>(INTENT)? else { return Ok(None) };
        if self.load::<CompletionMarker>(STATE)?.is_none_or(|state| state.change != change.id) {
            for path in change.paths.keys() {
                drop(
                    replace::parent(&self.root, path, false)
                        .map(|folder| FolderEntry { folder: &folder, path }.unstage()),
                );
            }
            let accounts = &mut Accounts::default();
            let new = self.new_paths(&change, true);
            for step in change.steps(true) {
                self.replace(step, accounts, may_go_on)?;
            }
            // The start that may be waiting is better than none.
            if let Err(error) = new.label() {
                tracing::warn!("cannot set the SELinux labels of restored files: {error}");
            }
        }
        Ok(Some(change))
    }

    /// Afterwards, the files and systemd have a whole version.
    pub async fn undo(&self) -> Result<()> {
        let store = self.clone();
        let undo = move || {
            // A start takes the work over.
            let start = store.last_start();
            store.undo_files(&|| store.last_start() == start)
        };
        let Some(change) = machine::atomic_files::off_loop(undo).await? else { return Ok(()) };
        change.reload_units().await?;
        let store = self.clone();
        machine::atomic_files::off_loop(move || store.forget_intent()).await
    }
}
