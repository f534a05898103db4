//! Restores a backup into a folder beside the data, and has the WAL replayed up to a time. The data is never touched.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use management::setup::databases::backups::{RestoreOptions, Writer};
use model::conf::services::backups::ARCHIVE_SETTINGS;
use model::conf::services::databases::Database;
use model::ids::Time;
use model::sentence;
use model::sentence::Sentence;
use node::databases::{MARK, beside};
use serde::{Deserialize, Serialize};

use super::catalog::{Archive, LocatedBackup, TimelinePath};
use super::pgbackrest::Pgbackrest;
use super::replay::{ENDS_EARLY, Goal};
use super::scratch::{ScratchPurpose, UNFINISHED};
use crate::databases::DriverResult;
use crate::databases::folder::{self, RELEASED, text};
use crate::databases::postgresql::alter_system::AUTO_CONF;
use crate::databases::postgresql::files::{Files, word};
use crate::databases::postgresql::{SLOW_POLL, history, settings};
use crate::databases::unit::COMMAND_WAIT;

/// In a folder that is complete or paused: its `RestoreState`.
const RECORD: &str = "rgmanager.recovered";
/// For the last WAL files of a stopped primary. Clients wait meanwhile.
const LAST_FILES_WAIT: Duration = Duration::from_secs(60);

/// The state of a restore.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct RestoreState {
    number: u64,
    timeline: u64,
    /// The end of the archive at that time.
    end: u64,
    pub(super) last_commit: Option<Time>,
    pub(super) size_bytes: u64,
    pub(super) label: String,
    /// The WAL file at which the replay waits for the release.
    pub(super) paused_at: Option<String>,
    /// Newer backups that could not be restored.
    pub(super) damaged: Vec<String>,
    pub(super) warnings: Vec<String>,
    /// postgresql.auto.conf, which would override the settings of the scratch server.
    altered: String,
    /// `Files::present_password` at the end of the replay.
    password: Option<String>,
    half_dropped: Vec<String>,
}

impl Pgbackrest {
    /// The first complete WAL file of the present data that `latest` would leave out. A hole has its own warning.
    pub(super) async fn first_unarchived(&self, archive: &Archive) -> Option<String> {
        self.local_history(archive)?;
        // A primary that stops writes its last checkpoint into a new file, and its standbys receive that.
        let checkpoint = self.files.control().await.ok()?.checkpoint()?;
        let line = Some(archive.head()).filter(|line| !line.has_hole(&[]))?;
        let end = line.end_after(line.backups().last()?);
        (checkpoint.offset >= end.saturating_add(archive.segment_bytes)).then(|| line.file_at(end))
    }
}

/// One restore or test.
pub(super) struct Recovery<'a> {
    pub(super) program: &'a Pgbackrest,
    pub(super) database: &'a Database,
    pub(super) number: u64,
    pub(super) target_us: Option<u64>,
    pub(super) purpose: ScratchPurpose,
    pub(super) options: RestoreOptions,
    /// The password of the user of the database, as cluster.conf has it.
    pub(super) password: Option<String>,
    pub(super) progress: &'a (dyn Fn(Sentence) + Sync),
}

impl<'a> Recovery<'a> {
    /// Up to the end of the archive.
    pub(super) fn new(program: &'a Pgbackrest, database: &'a Database, purpose: ScratchPurpose, number: u64) -> Self {
        Self {
            program,
            database,
            number,
            target_us: None,
            purpose,
            options: RestoreOptions::default(),
            password: None,
            progress: &|_| (),
        }
    }

    pub(super) fn files(&self) -> Files {
        self.program.files.scratch(self.purpose)
    }

    pub(super) fn tablespaces(&self) -> PathBuf {
        self.program.files.scratch_tablespaces(self.purpose, self.number)
    }

    pub(super) async fn remove(&self) -> DriverResult<()> {
        folder::remove(self.files().layout.data.join(RECORD)).await?;
        self.program.files.remove_scratch(self.purpose, self.number).await
    }

    fn record(&self) -> Option<RestoreState> {
        serde_json::from_str(&self.files().read(RECORD)?).ok()
    }

    /// Whether the folder belongs to another restore.
    pub(super) fn has_other_result(&self) -> bool {
        self.record().is_some_and(|recovered| recovered.number != self.number)
    }

    /// Reads the repository, and fails if another server interferes with this restore.
    pub(super) async fn archive(&self) -> DriverResult<Archive> {
        let archive = self.program.archive().await?.ok_or_else(|| self.program.missing())?;
        let has_written = |lineage, at| self.options.former_writer.is_some_and(|it| it.0 == lineage && it.1 != at);
        if let Some(rival) = archive.writers.iter().find(|writer| has_written(writer.lineage, writer.at)) {
            return Err(format!("another cluster has written to the repository again, from {}", rival.node));
        }
        if archive.last_write().is_some_and(|at| has_written(Writer::UNRECORDED, at)) {
            return Err("another cluster has written to the repository again".into());
        }
        let used = archive.line_for(self.target()).timeline;
        match self.program.local_history(&archive).filter(|(own, text)| *own == used && archive.contradicts(used, text))
        {
            Some(_) => Err(format!("another server has archived a timeline {used} of its own in the repository")),
            None => Ok(archive),
        }
    }

    /// Only a restore sets it.
    pub(super) async fn present_password(&self) -> Option<String> {
        if self.purpose != ScratchPurpose::Restore {
            return None;
        }
        Box::pin(self.program.files.present_password(self.database)).await
    }

    fn target(&self) -> Option<Time> {
        self.target_us.map(|at_us| Time(at_us / 1000))
    }

    /// Does what an earlier result lacks: the database may have taken its timeline, or archived more. With `may_pause`,
    /// the end of the replay is left to a later call. A failure deletes the folder.
    pub(super) async fn ensure(&self, archive: &Archive, may_pause: bool) -> DriverResult<RestoreState> {
        let watch_room = async {
            loop {
                tokio::time::sleep(SLOW_POLL).await;
                self.program.files.check_room(self.purpose, 0)?;
            }
        };
        let result = tokio::select! {
            result = Box::pin(self.advance(archive, may_pause)) => result,
            result = watch_room => result,
        };
        match &result {
            Ok(recovered) => self.files().save(RECORD, &serde_json::to_string(recovered).map_err(text)?).await?,
            Err(_) => self.remove().await?,
        }
        folder::remove(beside(&self.files().layout.data, UNFINISHED)).await?;
        result
    }

    async fn advance(&self, archive: &Archive, may_pause: bool) -> DriverResult<RestoreState> {
        let line = archive.line_for(self.target());
        let candidates = line.candidates(self.target());
        let end = line.end_after(candidates.first().ok_or("no backup was complete at that time")?);
        let earlier = self.record().filter(|it| it.number == self.number);
        if let Some(earlier) = earlier.filter(|it| candidates.iter().any(|placed| placed.backup.label == it.label)) {
            let can_continue = earlier.paused_at == Some(line.file_at(earlier.end.saturating_sub(1)));
            let is_complete = earlier.timeline > archive.newest()
                && (self.target_us.is_some() || earlier.end == end)
                && earlier.password == self.present_password().await;
            if is_complete || (can_continue && may_pause) {
                return Ok(earlier);
            } else if can_continue {
                folder::remove(self.files().layout.data.join(RECORD)).await?;
                return self.finish(archive, &line, RestoreState { end, paused_at: None, ..earlier }, Goal::End).await;
            }
        }
        let (placed, copied) = self.copy_best(&candidates).await?;
        let mut copied = RestoreState { end, ..copied };
        if may_pause {
            let last_file = Some(end - archive.segment_bytes).filter(|start| *start > placed.stop);
            self.aim(archive, &line, end, Goal::PauseBefore(last_file))?;
            copied.warnings.extend(Box::pin(self.replay(&self.files(), true)).await?.warnings);
            return Ok(RestoreState { paused_at: Some(line.file_at(end - 1)), ..copied });
        }
        // The repository has whole seconds.
        let newest = candidates.iter().map(|it| it.backup.finished).max();
        let archived = line.archived_before(end).max(newest).map(|at| at.plus_ms(1000));
        let goal = self.target_us.map_or(Goal::End, Goal::Time);
        let first = match self.finish(archive, &line, copied.clone(), goal).await {
            // PostgreSQL stops only at a later commit, and there was none until the last file was archived.
            Err(why) if why.starts_with(ENDS_EARLY) && self.target() < archived => {
                copied.warnings.push(ENDS_EARLY.to_owned());
                self.finish(archive, &line, copied.clone(), Goal::End).await?
            }
            result => result?,
        };
        if first.half_dropped.is_empty() || self.target_us.is_none() {
            return Ok(first);
        }
        // PostgreSQL has replayed up to the first commit after the time, and a drop removes its files before that.
        let last = self.last_commit(archive, &line, placed.stop).await?;
        self.copy(placed).await?;
        self.finish(archive, &line, copied, Goal::After(last)).await
    }

    /// The first WAL file that this restore would leave out.
    async fn unarchived(&self, archive: &Archive) -> Option<String> {
        let is_latest = self.purpose == ScratchPurpose::Restore && self.target_us.is_none();
        if is_latest { self.program.first_unarchived(archive).await } else { None }
    }

    /// Reads the repository after the stop. The service counts as stopped while its archiver still works.
    async fn final_archive(&self) -> DriverResult<Archive> {
        if !self.options.catches_up {
            return self.archive().await;
        }
        let present = &self.program.files;
        let begun = Instant::now();
        while present.postmaster().is_some() && begun.elapsed() < LAST_FILES_WAIT {
            tokio::time::sleep(SLOW_POLL / 10).await;
        }
        loop {
            let archive = self.archive().await?;
            let Some(name) = self.unarchived(&archive).await else { return Ok(archive) };
            if folder::was_primary(&present.layout.data) || begun.elapsed() >= LAST_FILES_WAIT {
                return Err(format!(
                    "the last commits would be lost: {name} is not archived. Check the repository, or enter a time"
                ));
            }
            tokio::time::sleep(SLOW_POLL).await;
        }
    }

    /// From now on, rgmanager takes the folder as soon as cluster.conf has the number of this restore.
    pub(super) async fn release(&self) -> DriverResult<RestoreState> {
        let archive = Box::pin(self.final_archive()).await?;
        let files = self.files();
        let recovered = self.ensure(&archive, false).await?;
        let history = files.layout.data.join(history::file(recovered.timeline));
        files.account.append(&history, &history::departure(archive.head().timeline, super::now()))?;
        files.account.run(&["sync", &word(&history)], "", COMMAND_WAIT).await?;
        files.save(RELEASED, &self.number.to_string()).await?;
        files.account.run(&["sync", &files.data()], "", COMMAND_WAIT).await.map(|_| recovered)
    }

    /// Restores the first of the backups that is whole.
    async fn copy_best<'p>(&self, candidates: &'p [LocatedBackup]) -> DriverResult<(&'p LocatedBackup, RestoreState)> {
        let mut damaged = Vec::new();
        let mut failures = Vec::new();
        for placed in candidates {
            match self.copy(placed).await {
                Ok(copied) => {
                    return Ok((
                        placed,
                        RestoreState { damaged, warnings: [failures, copied.warnings].concat(), ..copied },
                    ));
                }
                Err(why) => failures.push(format!("cannot restore the backup {}: {why}", placed.backup.label)),
            }
            // No other backup helps without room or without the repository.
            self.program.files.check_room(self.purpose, 0)?;
            self.program.info().await?;
            if !failures.last().is_some_and(|why| super::verification::is_read_error(why)) {
                damaged.push(placed.backup.label.clone());
            }
        }
        Err(failures.into_iter().next().unwrap_or_default())
    }

    async fn copy(&self, placed: &LocatedBackup) -> DriverResult<RestoreState> {
        let files = self.files();
        let label = placed.backup.label.clone();
        self.remove().await?;
        files.account.create_folder(&files.layout.data)?;
        files.account.write(&beside(&files.layout.data, UNFINISHED), "")?;
        files.account.create_folder(&files.run)?;
        let copied = |percent| (self.progress)(sentence!("{percent} % copied", percent));
        let mut warnings = self.program.restore(&label, &files, &self.tablespaces(), copied).await?;
        warnings.extend(
            placed.backup.has_page_errors.then(|| format!("the backup {label} has pages with invalid checksums")),
        );
        // The restored data may continue the history of the repository.
        files.account.write(&files.layout.data.join(folder::LINEAGES), &folder::list_lineages(&files.layout.data))?;
        for name in [MARK, RELEASED, RECORD, "standby.signal"] {
            folder::remove(files.layout.data.join(name)).await?;
        }
        folder::Folder { path: files.layout.data.clone(), holds: folder::FolderContents::Foreign }
            .allow_writes()
            .await?;
        let altered = files.auto_conf();
        let size_bytes = placed.backup.size_bytes;
        files.save(AUTO_CONF, "").await?;
        Ok(RestoreState { number: self.number, label, size_bytes, warnings, altered, ..RestoreState::default() })
    }

    /// Replays up to the goal, and promotes the data.
    async fn finish(
        &self,
        archive: &Archive,
        line: &TimelinePath<'_>,
        mut state: RestoreState,
        goal: Goal,
    ) -> DriverResult<RestoreState> {
        let files = self.files();
        files.account.create_folder(&files.run)?;
        files.skip_timelines(line.timeline, archive.newest())?;
        self.aim(archive, line, state.end, goal)?;
        let replayed = Box::pin(self.replay(&files, false)).await?;
        if self.purpose == ScratchPurpose::Restore {
            self.return_settings(&files, std::mem::take(&mut state.altered)).await?;
        }
        let timeline = files.control().await?.checkpoint_timeline().unwrap_or_default();
        let forks = history::forks(&files.read(&history::file(timeline)).unwrap_or_default());
        let has_all = forks.last().is_some_and(|(_, fork)| fork.saturating_add(archive.segment_bytes) >= state.end);
        if timeline <= archive.newest() || (goal == Goal::End && !has_all) {
            return Err("the replay ended before the end of the archive; a file of the log may be damaged".into());
        }
        let last_commit = replayed.last_commit;
        let size_bytes = replayed.size_bytes;
        let half_dropped = replayed.half_dropped;
        state.warnings.extend(replayed.warnings);
        let present = &self.program.files;
        if replayed.password.is_some()
            && present.postmaster().is_none()
            && !self.options.catches_up
            && !folder::was_primary(&present.layout.data)
        {
            state.warnings.push("the user of the database has the password that this node saw last; set it again if it has changed since".into());
        }
        state
            .warnings
            .extend(half_dropped.iter().map(|name| format!("{name} was being dropped at that time, and is unusable")));
        state.warnings.extend(self.hole(archive));
        let unarchived = Box::pin(self.unarchived(archive)).await;
        state
            .warnings
            .extend(unarchived.map(|name| format!("{name} is not archived, so the last commits are left out")));
        Ok(RestoreState { password: replayed.password, timeline, last_commit, size_bytes, half_dropped, ..state })
    }

    /// Why the end of the archive cannot be reached, if that is the target.
    pub(super) fn hole(&self, archive: &Archive) -> Option<String> {
        let line = Some(archive.head()).filter(|line| self.target_us.is_none() && line.has_hole(&[]))?;
        let name = line.file_at(line.end_after(line.backups().last()?));
        Some(format!("the WAL archive has a gap: {name} is missing or damaged, so later commits are left out"))
    }

    /// In place, the present values of `ALTER SYSTEM` stay. A clone must not use an archive that its original once had.
    async fn return_settings(&self, files: &Files, restored: String) -> DriverResult<()> {
        let present = &self.program.files;
        let altered = if self.program.is_configured && present.system() == files.system() {
            present.auto_conf()
        } else {
            restored
        };
        let kept = altered.lines().filter(|line| !ARCHIVE_SETTINGS.iter().any(|name| line.starts_with(name)));
        let altered: String = kept.flat_map(|line| [line, "\n"]).collect();
        if self.options.is_clone {
            let config = files.inherited().join("postgresql.conf");
            files.account.append(&config, "\n# A clone\narchive_mode = off\n")?;
            files.account.run(&["sync", &word(&config)], "", COMMAND_WAIT).await?;
        }
        files.save(AUTO_CONF, &settings::cleaned(&altered, self.database.mode).unwrap_or(altered)).await
    }
}
