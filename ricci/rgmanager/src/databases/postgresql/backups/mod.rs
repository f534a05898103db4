//! Backups and restores with pgBackRest (architecture.md#backups). rgmanager runs the `scheduler` beside the primary;
//! ricci does the `requests` that procedures request. This file has what the driver does for them.

mod archiver_status;
mod backlog;
mod catalog;
mod confinement;
mod deputy;
mod expiry;
mod holes;
mod housekeeping;
mod ownership;
pub(super) mod password;
mod pgbackrest;
mod records;
mod recovery;
mod replay;
mod requests;
mod scheduler;
mod scratch;
mod verification;

use std::io::Read as _;
use std::path::Path;
use std::time::Duration;

use engine::database::Role;
use model::conf::services::databases::Database;
use model::ids::Time;
use node::databases::entries;
use tokio::task::JoinHandle;

use self::pgbackrest::Pgbackrest;
pub use self::requests::{BackupRequest, BackupWork};
pub(super) use self::scheduler::BackupScheduler;
use super::files::{Files, word};
use super::{Postgresql, history, settings};
use crate::databases::DriverResult;
use crate::databases::server::Context;

/// In the folder of generated files: the configuration of pgBackRest, and the time of the last request for a backup.
const CONFIG: &str = "pgbackrest.conf";
const REQUEST: &str = "backup-request";
/// The same for reading the repository. The backup scheduler deletes it when the status has the result.
const SURVEY_REQUEST: &str = "survey-request";
/// The text of a history file that only keeps its number from being used.
const TAKEN: &str = "# rgmanager: another history has this timeline\n";
const TAKEN_MAX: u64 = 1000;
/// A promotion does not wait longer for the repository.
const TIMELINES_WAIT: Duration = Duration::from_secs(10);

/// Ends when it is dropped.
pub(super) struct Task(JoinHandle<()>);

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Only for tests with damaged text.
pub(super) fn read_output(text: &str) {
    catalog::read_output(text);
    drop(verification::read_damage(text));
    let _ = text.lines().filter_map(pgbackrest::percent).max();
}

fn now() -> Time {
    Time(u64::try_from(time::OffsetDateTime::now_utc().unix_timestamp_nanos() / 1_000_000).unwrap_or_default())
}

/// The lines of settings.conf that must override all others. A copy that was promoted by hand archives nothing, because
/// its timeline would take the number of the next real one. Neither does a copy whose data is not that of the repository.
pub(super) fn archive_settings(database: &Database, run: &Path, data: &Path) -> String {
    let Some(backup) = database.backup() else { return String::new() };
    let permit = word(&ownership::permit(&backup, run, data));
    let role = word(&run.join("role.conf"));
    let config = word(&run.join(CONFIG));
    let push = format!("pgbackrest --config={config} --stanza={} archive-push %p", database.name);
    let command = format!("grep -qE '^# (primary|promoting)' {role} && test -e {permit} && {push}");
    // A recycled file would overwrite its link in the backlog.
    let recycling = if backlog::folder(data).exists() { "wal_recycle = off\n" } else { "" };
    format!("{recycling}archive_mode = on\narchive_library = ''\n{}", settings::line("archive_command", command))
}

impl Files {
    /// A missing secret must not keep the server from starting. The backup scheduler reports it.
    pub(super) fn configure_backups(&self, ctx: &Context) -> DriverResult<()> {
        match Pgbackrest::new(self, &ctx.job.database, &ctx.surroundings.secrets, CONFIG) {
            Ok(program) => program.configure(),
            Err(_) => {
                machine::atomic_files::remove(&self.run.join(CONFIG)).map(drop).map_err(crate::databases::folder::text)
            }
        }
    }

    /// The names of the files that the server has yet to archive, in order.
    fn unarchived(&self) -> Vec<String> {
        let notes = entries(&self.layout.data.join("pg_wal/archive_status"));
        notes.iter().filter_map(|path| Some(path.file_name()?.to_str()?.strip_suffix(".ready")?.to_owned())).collect()
    }

    /// After three failures, the archiver sleeps for a minute. Only a server that has started handles the signal.
    fn wake_archiver(&self) {
        if self.postmaster().is_some_and(|postmaster| postmaster.status == "ready") {
            self.reload();
        }
    }

    /// The system identifier, with which pg_control begins.
    fn system(&self) -> Option<String> {
        let mut bytes = [0; 8];
        std::fs::File::open(self.layout.data.join("global/pg_control")).ok()?.read_exact(&mut bytes).ok()?;
        Some(u64::from_ne_bytes(bytes).to_string())
    }

    /// The last timeline that this copy knows, and its history file.
    fn last_history(&self) -> (u64, String) {
        let all = entries(&self.layout.data.join("pg_wal"));
        let numbers = all.iter().rev().filter_map(|path| catalog::history_number(path.file_name()?.to_str()?));
        let mut histories = numbers.filter_map(|number| Some((number, self.read(&history::file(number))?)));
        histories.find(|(_, text)| !history::forks(text).is_empty()).unwrap_or((1, String::new()))
    }

    /// A promotion takes the first number after `own` that has no history file.
    fn skip_timelines(&self, own: u64, newest: u64) -> DriverResult<()> {
        let paths = (own + 1..=newest.min(own + TAKEN_MAX)).map(|number| self.layout.data.join(history::file(number)));
        paths.filter(|path| !path.exists()).try_for_each(|path| self.account.write(&path, TAKEN).map(drop))
    }

    /// After an interrupted promotion, a standby would try to follow the last skipped timeline, and fail to start.
    pub(super) fn unskip_timelines(&self) -> DriverResult<()> {
        let all = entries(&self.layout.data.join("pg_wal"));
        let histories = all.iter().rev().filter(|path| path.extension().is_some_and(|it| it == "history"));
        let mut skipped =
            histories.take_while(|path| self.account.read(path).is_some_and(|it| it == TAKEN || it.is_empty()));
        skipped
            .try_for_each(|path| machine::atomic_files::remove(path).map(drop).map_err(crate::databases::folder::text))
    }
}

impl Postgresql {
    /// Runs in every role, also while the server is down.
    pub(super) fn keep_house(&mut self, ctx: &Context, files: &Files) {
        self.housekeeping.take_if(|(job, _)| job.database != ctx.job.database);
        self.housekeeping.get_or_insert_with(|| (ctx.job.clone(), housekeeping::start(ctx, files)));
    }

    /// With backups, runs the backup scheduler beside a primary, and the deputy beside a standby.
    pub(super) fn tend_backups(&mut self, ctx: &Context, files: &Files) {
        let database = &ctx.job.database;
        let has_backups = ctx.job.database.backup().is_some();
        let is_wanted = has_backups && matches!(ctx.job.role, Role::Primary { .. });
        let previous = self.archivist.take_if(|archivist| !is_wanted || !archivist.is_for(database)).map(drop);
        self.deputy.take_if(|(job, _)| is_wanted || (&job.database, job.term) != (database, ctx.job.term));
        self.renewals.take_if(|(job, _)| !is_wanted || job.database != *database);
        if is_wanted && self.renewals.is_none() {
            self.renewals = Some((ctx.job.clone(), records::start_renewals(ctx, files)));
        }
        if is_wanted && self.archivist.is_none() {
            self.archivist = Some(BackupScheduler::start(ctx, files, previous.is_none()));
        }
        if !is_wanted && self.deputy.is_none() {
            ctx.reporter.note(|figures| figures.backup = None);
            // A stray has unarchived files, too, but never receives from the primary.
            if has_backups && self.known_term == Some(ctx.job.term) {
                self.deputy = Some((ctx.job.clone(), deputy::start(ctx, files)));
            }
        }
        let test = database.backup().and_then(|backup| files.last_test(&backup.repository));
        ctx.reporter.note(|figures| figures.restore_test = test.map(Box::new));
    }

    /// A copy that has missed the last term may not know all timelines in the repository, as after an accepted loss. If
    /// its promotion took one of their numbers, two histories would be mixed there.
    pub(super) async fn avoid_archived_timelines(&self, ctx: &Context, files: &Files, own: u64) -> DriverResult<()> {
        let database = &ctx.job.database;
        if database.backup().is_none() || self.known_term.is_some_and(|term| term + 1 >= ctx.job.term) {
            return Ok(());
        }
        let program = || Pgbackrest::new(files, database, &ctx.surroundings.secrets, CONFIG);
        let newest = async { program()?.newest_timeline().await };
        match tokio::time::timeout(TIMELINES_WAIT, newest).await.unwrap_or_else(|_| Err("it does not respond".into())) {
            Ok(newest) if newest > own => {
                files.skip_timelines(own, newest)?;
                // The newest one may be that of another cluster.
                let read = tokio::time::timeout(TIMELINES_WAIT, Box::pin(async { program()?.outline().await })).await;
                match read.ok().and_then(Result::ok).flatten().map_or(newest, |archive| archive.head().timeline) {
                    left if left <= own => Ok(()),
                    left => files
                        .account
                        .append(&files.layout.data.join(history::file(own)), &history::departure(left, now())),
                }
            }
            Ok(_) => Ok(()),
            Err(why) => {
                tracing::warn!("database {}: cannot read the timelines in the repository: {why}", database.name);
                Ok(())
            }
        }
    }
}
