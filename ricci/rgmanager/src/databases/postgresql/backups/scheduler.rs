//! Runs beside the primary: fills holes in the archive, makes the backups that are due, and reports on both. It keeps
//! no state of its own, so the next primary continues from what the repository has.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::{Duration, Instant};

use machine::atomic_files::off_loop;
use management::setup::databases::backups::Writer;
use model::conf::services::backups::{PREFIX, Schedule};
use model::conf::services::databases::Database;
use model::ids::Time;
use model::status::{BackupFailure, BackupStatus};
use tokio::time::sleep;

use super::archiver_status::ask_archiver;
use super::catalog::Archive;
use super::pgbackrest::Pgbackrest;
use super::records::{RestoreTestRecord, VERDICT};
use super::{CONFIG, REQUEST, SURVEY_REQUEST, Task, now};
use crate::databases::postgresql::files::Files;
use crate::databases::postgresql::history;
use crate::databases::postgresql::session::Row;
use crate::databases::reporter::Reporter;
use crate::databases::server::Context;
use crate::databases::{DriverResult, folder, unit};

const LOOK_EVERY: Duration = Duration::from_secs(2);
/// Between two readings of the whole repository, and the same while something is wrong with it.
const SURVEY_EVERY: [Duration; 2] = [Duration::from_secs(900), Duration::from_secs(15)];
/// How long the previous primary may archive the end of its log undisturbed. It has finished when it is a standby.
const HANDOVER_WAIT_MS: u64 = 30_000;
/// The pause after a failed backup doubles from the first to the second.
const RETRY: [Duration; 2] = [Duration::from_secs(30), Duration::from_secs(3600)];
/// A backup that leaves the next one due, as with a wrong clock, must not cause an endless series.
const PAUSE_MS: u64 = 600_000;
/// The archive is stuck if a file waits this long after a failure, or without one.
const STUCK_MS: [u64; 2] = [10_000, 300_000];
const HOUR_MS: u64 = 3_600_000;
/// A backup is overdue this long after its time: if it has not begun, and if it is still running.
const OVERDUE_MS: [u64; 2] = [HOUR_MS, 24 * HOUR_MS];
/// A little less than a week, so that a daily schedule has its full backup on the same weekday.
const FULL_EVERY_MS: u64 = (7 * 24 - 1) * HOUR_MS;
const PERIODS_MAX: usize = 8;
/// Between two looks for the result of a test restore on another node.
const VERDICT_EVERY: Duration = Duration::from_secs(20);

/// Ends its work when it is dropped.
pub(in crate::databases::postgresql) struct BackupScheduler {
    attributes: BTreeMap<String, String>,
    reporter: Reporter,
    task: Task,
}

fn attributes(database: &Database) -> BTreeMap<String, String> {
    database.attributes.clone().into_iter().filter(|(name, _)| name.starts_with(PREFIX)).collect()
}

impl BackupScheduler {
    pub(super) fn start(ctx: &Context, files: &Files, is_new_primary: bool) -> Self {
        let database = ctx.job.database.clone();
        let secrets = ctx.surroundings.secrets.clone();
        let files = files.clone();
        let reporter = ctx.reporter.clone();
        let standbys = ctx.job.copies.len().saturating_sub(1) as u64;
        let mut doubts_expiry = is_new_primary;
        reporter.note(|figures| {
            doubts_expiry |= figures.backup.replace(Box::default()).is_some_and(|it| it.expiry_failure.is_some());
        });
        let task = tokio::spawn(async move {
            let begun = now();
            loop {
                match Pgbackrest::new(&files, &database, &secrets, CONFIG) {
                    Ok(program) => {
                        return SchedulerLoop {
                            program,
                            name: database.name,
                            reporter,
                            begun,
                            standbys,
                            doubts_expiry,
                        }
                        .run()
                        .await;
                    }
                    Err(why) => {
                        let status = BackupStatus {
                            archive_failure: Some(BackupFailure { at: begun, why }),
                            ..BackupStatus::default()
                        };
                        reporter.note(|figures| figures.backup = Some(Box::new(status)));
                    }
                }
                sleep(SURVEY_EVERY[1]).await;
            }
        });
        Self { attributes: attributes(&ctx.job.database), reporter: ctx.reporter.clone(), task: Task(task) }
    }

    pub(super) fn is_for(&self, database: &Database) -> bool {
        self.attributes == attributes(database) && !self.task.0.is_finished()
    }
}

impl Drop for BackupScheduler {
    fn drop(&mut self) {
        self.reporter.note(|figures| {
            figures.backup.iter_mut().for_each(|it| {
                it.running_since = None;
                it.percent = None;
            })
        });
    }
}

/// Reads the repository of a primary, and fills its holes. `archiver` is the result of `ask_archiver`.
pub(super) async fn survey(program: &Pgbackrest, archiver: &Row) -> DriverResult<Archive> {
    let mut archive = read_own(program, archiver).await?;
    let unarchived = program.files.unarchived();
    program.fill(&mut archive, archiver.number(3).unwrap_or(1), |name| !unarchived.contains(name)).await?;
    Ok(archive)
}

/// Fails unless the repository belongs to this primary.
async fn read_own(program: &Pgbackrest, archiver: &Row) -> DriverResult<Archive> {
    let repository = &program.backup.repository;
    let timeline = archiver.number(3).unwrap_or(1);
    let mut archive = program.archive().await?.ok_or_else(|| program.missing())?;
    let system = archiver.text(4).parse().map(|system: i64| system.cast_unsigned().to_string());
    if system.as_ref() != Ok(&archive.system) || !program.is_own(&archive) {
        return Err(format!("{repository} has the backups of other data"));
    }
    if archive.newest() > timeline {
        return Err(format!("another server has archived the later timeline {} in {repository}", archive.newest()));
    }
    let own = program.files.read(&history::file(timeline)).unwrap_or_default();
    if archive.contradicts(timeline, &own) {
        return Err(format!("another server has archived a timeline {timeline} of its own in {repository}"));
    }
    let lineage = folder::lineage(&program.files.layout.data);
    let is_rival = |it: &&Writer| Some(it.lineage) != lineage && now().0.abs_diff(it.at.0) < Writer::GONE_AFTER_MS;
    if let Some(rival) = archive.writers.iter().find(is_rival) {
        return Err(format!("another cluster writes to {repository}, from {}", rival.node));
    }
    archive.own = Some(timeline);
    if archive.histories.get(&timeline).is_some_and(|theirs| history::forks(theirs).is_empty()) {
        // The file is damaged, and is archived again.
        archive.timelines.remove(&timeline);
    }
    archive.histories.insert(timeline, own);
    Ok(archive)
}

/// How long the room for WAL lasts, if the primary has written these bytes in this time.
fn room_minutes(files: &Files, bytes: u64, age: Duration) -> Option<u64> {
    let free = folder::room(&files.layout.data.join("pg_wal"))?.free;
    let minutes = free.checked_div(bytes.saturating_mul(60) / age.as_secs().max(60))?.max(1);
    // One digit, so that the text rarely changes.
    Some(minutes - minutes % 10_u64.pow(minutes.ilog10()))
}

fn next_time(schedule: Schedule, after: Time) -> Time {
    let offset_s = |unix_s| {
        let offset = time::OffsetDateTime::from_unix_timestamp(unix_s).ok().map(time::UtcOffset::local_offset_at);
        offset.and_then(Result::ok).map_or(0, |offset| i64::from(offset.whole_seconds()))
    };
    let after_s = (after.0 / 1000).cast_signed();
    let local_s = schedule.next_after(after_s + offset_s(after_s));
    // The clocks may change in between, but the result must be later.
    let next_s = Some(local_s - offset_s(local_s - offset_s(after_s))).filter(|next_s| *next_s > after_s);
    Time(next_s.unwrap_or(local_s - offset_s(after_s)).cast_unsigned().saturating_mul(1000))
}

#[derive(Clone)]
struct SchedulerLoop {
    program: Pgbackrest,
    name: String,
    reporter: Reporter,
    begun: Time,
    standbys: u64,
    /// The last expiry may have failed. Only another attempt shows that.
    doubts_expiry: bool,
}

impl SchedulerLoop {
    fn note(&self, change: impl FnOnce(&mut BackupStatus)) {
        self.reporter.note(|figures| figures.backup.as_deref_mut().map(change).unwrap_or_default());
    }

    /// The log is watched during a backup, too.
    async fn run(self) {
        let (faults, fault) = tokio::sync::watch::channel(None);
        tokio::join!(self.watch_archiver(fault), self.keep_schedule(faults));
    }

    /// `fault`: why the repository cannot be used.
    async fn watch_archiver(&self, fault: tokio::sync::watch::Receiver<Option<String>>) {
        let files = &self.program.files;
        let mut session = None;
        let mut archived = None;
        let mut complaint = None;
        loop {
            if let Ok(row) = ask_archiver(&mut session, files).await {
                let waiting = files.unarchived();
                let now = now();
                let status = files.layout.data.join("pg_wal/archive_status");
                let age = waiting.first().and_then(|name| status.join(format!("{name}.ready")).metadata().ok());
                let age = age.and_then(|about| about.modified().ok()?.elapsed().ok()).unwrap_or_default();
                if !row.is_true(0) || age < Duration::from_millis(STUCK_MS[usize::from(!row.is_true(1))]) {
                    complaint = None;
                } else if complaint.is_none() && row.is_true(1) {
                    complaint = Some(
                        unit::last_words(
                            &files.unit,
                            &["ERROR: [", "repo1: [", "OpenError: ", "LOG:  archive command"],
                        )
                        .await,
                    );
                } else if complaint.is_none() {
                    complaint = Some(format!("a file has been waiting for {} minutes", STUCK_MS[1] / 60_000));
                }
                archived = archived.max(row.number(2).map(Time));
                let bytes = row.number(7).filter(|_| complaint.is_some()).map(|size| size * waiting.len() as u64);
                let room = bytes.and_then(|bytes| room_minutes(files, bytes, age));
                let why = fault.borrow().clone().or_else(|| complaint.clone());
                self.note(|status| {
                    let at = status.archive_failure.as_ref().map_or(now, |failure| failure.at);
                    status.archive_failure = why.map(|why| BackupFailure { at, why });
                    status.waiting_files = waiting.len() as u64;
                    status.room_minutes = room;
                    let is_open = !status.has_hole && status.last.is_some() && status.archive_failure.is_none();
                    if let Some((period, archived)) = status.periods.last_mut().zip(archived).filter(|_| is_open) {
                        period.until = archived.max(period.from);
                    }
                    let grace = OVERDUE_MS[usize::from(status.running_since.is_some())];
                    status.is_overdue = status.next.is_some_and(|next| now > next.plus_ms(grace));
                });
            }
            sleep(LOOK_EVERY).await;
        }
    }

    /// Updates the status from the repository.
    async fn survey(&self, archiver: &Row) -> DriverResult<BackupSchedule> {
        let files = &self.program.files;
        let request = files.generated(SURVEY_REQUEST);
        let result = Box::pin(self.read_repository(archiver)).await;
        if result.as_ref().is_err_and(|why| *why == self.program.missing()) {
            self.note(|status| {
                status.periods = Vec::new();
                status.last = None;
                status.tested = None;
            });
        }
        self.reporter.send_figures();
        if files.generated(SURVEY_REQUEST) == request {
            drop(std::fs::remove_file(files.run.join(SURVEY_REQUEST)));
        }
        result
    }

    /// Whether a test has ended since the survey that gave `due`.
    async fn is_tested(&self, due: Option<&BackupSchedule>, polled: &mut Instant) -> bool {
        let Some(due) = due.filter(|_| polled.elapsed() >= VERDICT_EVERY) else {
            return self.program.files.run.join(SURVEY_REQUEST).exists();
        };
        let verdict = self.program.load::<RestoreTestRecord>(&due.id, VERDICT).await;
        *polled = Instant::now();
        verdict.is_some_and(|it| it.at != due.tested)
    }

    /// Keeps the status true during a backup, which can take hours.
    async fn follow_tests(&self, archiver: &Row, mut due: Option<BackupSchedule>) -> Infallible {
        let mut polled = Instant::now();
        loop {
            sleep(LOOK_EVERY).await;
            if self.is_tested(due.as_ref(), &mut polled).await {
                due = self.survey(archiver).await.ok().or(due);
            }
        }
    }

    async fn read_repository(&self, archiver: &Row) -> DriverResult<BackupSchedule> {
        self.program.configure()?;
        let mut coming = self.program.files.unarchived();
        let mut archive = survey(&self.program, archiver).await?;
        coming.extend(self.program.files.unarchived());
        self.program.date_holes(&mut archive).await;
        let duty = self.clone();
        Ok(off_loop(move || duty.judge(&archive, &coming)).await)
    }

    fn judge(&self, archive: &Archive, coming: &[String]) -> BackupSchedule {
        let head = archive.head();
        let mut periods = archive.periods();
        periods.drain(..periods.len().saturating_sub(PERIODS_MAX));
        let last = head.backups().last().map(|placed| placed.backup.clone());
        let has_hole = head.has_hole(coming);
        // After a restore, the backups of the history before it expire in time.
        let is_current = |started: &Time| archive.last_departure().is_none_or(|left| started.0 / 1000 >= left.0 / 1000);
        let started = last.as_ref().map(|backup| backup.started).filter(|started| is_current(started) && !has_hole);
        let started = started.filter(|_| archive.backups.last().is_none_or(|placed| !archive.is_damaged(placed)));
        let full = archive.backups.iter().rfind(|placed| placed.backup.is_full);
        let full = full.filter(|placed| !archive.is_damaged(placed)).map(|placed| placed.backup.started);
        let next = started.map_or(self.begun, |started| next_time(self.program.backup.schedule, started));
        self.note(|status| {
            status.checked = Some(now());
            status.next = Some(next);
            status.has_hole = has_hole;
            status.periods = periods;
            status.last = last;
            status.tested = archive.verdict.has_passed.then_some(archive.verdict.at);
            status.tests_weekly = self.program.backup.tests_weekly;
        });
        BackupSchedule {
            next,
            started,
            full: full.filter(is_current),
            has_hole,
            id: archive.id.clone(),
            tested: archive.verdict.at,
            may_expire: archive.oldest_needed(self.program.kept_since()).is_some(),
        }
    }

    async fn keep_schedule(&self, faults: tokio::sync::watch::Sender<Option<String>>) {
        let mut session = None;
        let mut due = None::<BackupSchedule>;
        let mut surveyed = None::<Instant>;
        let mut attempted = Time(0);
        let mut retry = None::<(Instant, Duration)>;
        let mut polled = Instant::now();
        let mut doubts_expiry = self.doubts_expiry;
        loop {
            let has_waited =
                attempted > Time(0) || surveyed.is_some() || now().since_ms(self.begun) >= HANDOVER_WAIT_MS;
            let is_ready = |row: &Row| has_waited || row.number(5) >= Some(self.standbys);
            let Some(archiver) = ask_archiver(&mut session, &self.program.files).await.ok().filter(is_ready) else {
                sleep(LOOK_EVERY).await;
                continue;
            };
            let is_tested = self.is_tested(due.as_ref(), &mut polled).await;
            let pause = SURVEY_EVERY[usize::from(due.as_ref().is_none_or(|due| due.has_hole))];
            let requested = Time(self.program.files.generated(REQUEST).parse().unwrap_or_default());
            if is_tested || surveyed.is_none_or(|at| at.elapsed() >= pause) || (due.is_none() && requested > attempted)
            {
                // The repository may be full.
                if archiver.is_true(1) || self.expiry_failed_at().is_some() {
                    self.expire(&archiver, false).await;
                }
                let result = self.survey(&archiver).await;
                due = result.clone().ok();
                surveyed = Some(Instant::now());
                faults.send_replace(result.err());
                if due.as_ref().is_some_and(|due| std::mem::take(&mut doubts_expiry) && due.may_expire) {
                    self.expire(&archiver, true).await;
                    due = Box::pin(self.survey(&archiver)).await.ok();
                }
            }
            let is_met =
                due.as_ref().and_then(|due| due.started).is_some_and(|started| started.0 / 1000 >= requested.0 / 1000);
            let is_requested = requested > attempted && requested <= now() && !is_met;
            let is_new = |due: &BackupSchedule| is_tested || (attempted..now()).contains(&due.tested);
            let is_scheduled = due
                .as_ref()
                .is_some_and(|due| due.next <= now() && (is_new(due) || now().since_ms(attempted) >= PAUSE_MS));
            let is_due = retry.map_or(is_scheduled, |(at, pause)| at.elapsed() >= pause);
            if archiver.is_true(0) && (is_requested || is_due) {
                attempted = now();
                let full =
                    due.as_ref().and_then(|due| due.full).filter(|full| attempted.since_ms(*full) < FULL_EVERY_MS);
                if due.as_ref().is_none_or(|due| due.may_expire) {
                    self.expire(&archiver, false).await;
                }
                let fault = faults.borrow().clone();
                let has_failed = tokio::select! {
                    result = self.back_up(is_requested || full.is_none(), fault) => result.is_err(),
                    never = Box::pin(self.follow_tests(&archiver, due.clone())) => match never {},
                };
                let pause = retry.map_or(RETRY[0], |(_, pause)| (pause * 2).min(RETRY[1]));
                retry = has_failed.then(|| (Instant::now(), pause));
                surveyed = None;
                self.note(|status| {
                    status.running_since = None;
                    status.percent = None;
                });
            } else {
                sleep(LOOK_EVERY).await;
            }
        }
    }

    fn expiry_failed_at(&self) -> Option<Time> {
        let mut at = None;
        self.note(|status| at = status.expiry_failure.as_ref().map(|failure| failure.at));
        at
    }

    /// A failure must not prevent the backup. The survey reports a repository that cannot be read.
    async fn expire(&self, archiver: &Row, is_retry: bool) {
        let read = async {
            self.program.configure()?;
            read_own(&self.program, archiver).await
        };
        let Ok(archive) = Box::pin(read).await else { return };
        let since = self.expiry_failed_at();
        let why = Box::pin(self.program.expire(archive, is_retry || since.is_some())).await.err();
        if let Some(why) = &why {
            tracing::warn!("database {}: cannot delete old backups: {why}", self.name);
        }
        self.note(|status| status.expiry_failure = why.map(|why| BackupFailure { at: since.unwrap_or_else(now), why }));
    }

    /// With a `fault`, a backup could go into a repository that belongs to another history.
    async fn back_up(&self, is_full: bool, fault: Option<String>) -> DriverResult<()> {
        self.note(|status| status.running_since = Some(now()));
        let progress = |percent| self.note(|status| status.percent = Some(percent));
        let result = match fault {
            Some(why) => Err(why),
            None => self.program.back_up(is_full, progress).await,
        };
        match &result {
            Ok(()) => tracing::info!("database {}: backup complete", self.name),
            Err(why) => tracing::error!("database {}: the backup failed: {why}", self.name),
        }
        self.note(|status| status.failure = result.clone().err().map(|why| BackupFailure { at: now(), why }));
        result
    }
}

/// What the repository means for the next backup.
#[derive(Debug, Clone)]
struct BackupSchedule {
    /// `Archive::id`, and the time of its verdict.
    id: String,
    tested: Time,
    next: Time,
    /// The start of the last backup from which the present can be restored.
    started: Option<Time>,
    /// The start of the full backup on which the next one can build.
    full: Option<Time>,
    has_hole: bool,
    /// A backup is older than `keep`.
    may_expire: bool,
}
