//! What ricci does on this node for the procedures of backups and restores. Long work continues between the calls that
//! follow it. A restart of ricci ends it, and the next call begins it again.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use machine::atomic_files::off_loop;
use management::setup::databases::backups::{
    Catalog, RepositoryFacts, RestoreOptions, WorkKind, WorkState, state_text,
};
use management::setup::databases::state_text::bytes_text;
use model::conf::secrets::sealed::referred;
use model::conf::services::databases::Database;
use model::ids::Time;
use model::sentence;
use model::sentence::{Sentence, Text};
use node::databases::postgresql::Layout;
use node::secrets::Secrets;
use tokio::sync::{Mutex, watch};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::archiver_status::ask_archiver;
use super::pgbackrest::Pgbackrest;
use super::recovery::{Recovery, RestoreState};
use super::scheduler::survey;
use super::scratch::ScratchPurpose;
use super::{CONFIG, REQUEST, SURVEY_REQUEST, now};
use crate::databases::DriverResult;
use crate::databases::folder::{self, text};
use crate::databases::postgresql::files::{Files, word};
use crate::databases::postgresql::session::Row;
use crate::databases::postgresql::{ANSWER_WAIT, SLOW_POLL, open};

/// How long a call waits for the end of its work.
const CALL_WAIT: Duration = Duration::from_secs(3);
/// Less than the time limit of the call.
const INSPECTION_WAIT: Duration = Duration::from_secs(100);
/// A result that nobody has fetched in this time may be out of date.
const RESULT_KEPT_MS: u64 = 60_000;
/// A new primary reads the repository within this time.
const SURVEY_WAIT: Duration = Duration::from_secs(45);
/// For each file of the log.
const ARCHIVE_WAIT: Duration = Duration::from_secs(90);

/// The work of all databases of this node.
#[derive(Debug, Default)]
pub struct BackupWork {
    /// By the database and by what the work uses.
    running: Mutex<BTreeMap<(String, &'static str), RunningWork>>,
}

/// What a call is about.
pub struct BackupRequest {
    /// With the attributes of the requested repository.
    pub database: Database,
    /// cluster.conf names that repository.
    pub is_configured: bool,
    pub only_reads: bool,
    pub secrets: Secrets,
}

#[derive(Debug)]
struct RunningWork {
    number: u64,
    kind: WorkKind,
    state: watch::Receiver<WorkState>,
    task: JoinHandle<()>,
}

/// A database with the repository of a request. The configuration of pgBackRest lasts as long as this.
struct BackupTarget {
    database: Database,
    secrets: Secrets,
    program: Pgbackrest,
}

impl Drop for BackupTarget {
    fn drop(&mut self) {
        drop(std::fs::remove_file(&self.program.config));
    }
}

impl RunningWork {
    /// Returns when its processes are killed.
    async fn end(self) {
        self.task.abort();
        drop(self.task.await);
    }
}

impl BackupWork {
    /// What this node finds.
    pub async fn inspect(request: BackupRequest) -> Result<RepositoryFacts, String> {
        let only_reads = request.only_reads;
        let subject = BackupTarget::new(request).await?;
        let program = &subject.program;
        let files = &subject.program.files;
        let others = format!(
            "select current_setting('archive_mode') <> 'off' and (current_setting('archive_library') <> '' \
            or current_setting('archive_command') <> '' and strpos(current_setting('archive_command'), '{}') = 0)",
            word(&files.run.join(CONFIG))
        );
        let mut facts = RepositoryFacts {
            program: program.version().await,
            version: files.layout.version.to_string(),
            system: files.control().await.ok().map(|control| control.system().to_owned()),
            directory: files.data(),
            free_bytes: files.layout.data.ancestors().find_map(folder::room).map_or(0, |room| room.free),
            has_other_archiver: subject.ask(&others).await.is_ok_and(|row| row.is_true(0)),
            lineage: folder::lineage(&files.layout.data),
            has_options: true,
            is_confined: super::confinement::may_prevent_archiving(&program.backup).await,
            ..RepositoryFacts::default()
        };
        if facts.program.is_some() {
            let slow = |_| Err(format!("no answer within {} s", INSPECTION_WAIT.as_secs()));
            match timeout(INSPECTION_WAIT, subject.catalog(only_reads)).await.unwrap_or_else(slow) {
                Ok(catalog) => facts.catalog = catalog,
                Err(why) => facts.failure = Some(why),
            }
        }
        Ok(RepositoryFacts { now: now(), ..facts })
    }

    /// Starts the work unless it is running, and waits a moment for its end.
    pub async fn follow(
        &self,
        request: BackupRequest,
        number: u64,
        kind: WorkKind,
        options: RestoreOptions,
    ) -> WorkState {
        let name = request.database.name.clone();
        let mut all = self.running.lock().await;
        let key = (name.clone(), place(kind));
        if kind == WorkKind::Discard {
            let test = (name, place(WorkKind::Test { target_us: None }));
            if all.get(&test).is_some_and(|running| running.number == number) {
                all.remove(&test).expect("it was just found").end().await;
                return finished(
                    async { BackupTarget::new(request).await?.discard(number, test_purpose(options)).await }.await,
                );
            }
        }
        let is_stale =
            |state: &WorkState| matches!(state, WorkState::Done { at, .. } if now().since_ms(*at) > RESULT_KEPT_MS);
        let mut state = match all.get(&key) {
            Some(it) if (it.number, it.kind) == (number, kind) && !is_stale(&it.state.borrow()) => it.state.clone(),
            Some(it) if it.number > number && !it.task.is_finished() => {
                return WorkState::Failed { text: sentence!("this operation was superseded by a newer task").into() };
            }
            _ => {
                if let Some(earlier) = all.remove(&key) {
                    earlier.end().await;
                }
                let (sender, state) = watch::channel(WorkState::Running { text: Text::default() });
                let task = tokio::spawn(async move {
                    let progress = |text: Sentence| drop(sender.send_replace(WorkState::Running { text: text.into() }));
                    let work = async { BackupTarget::new(request).await?.work(number, kind, options, &progress).await };
                    sender.send_replace(finished(Box::pin(work).await));
                });
                all.insert(key.clone(), RunningWork { number, kind, state: state.clone(), task });
                state
            }
        };
        drop(all);
        let has_ended = |state: &WorkState| !matches!(state, WorkState::Running { .. });
        let is_gone = timeout(CALL_WAIT, state.wait_for(has_ended)).await.is_ok();
        let result = state.borrow().clone();
        if is_gone {
            self.running.lock().await.retain(|other, it| *other != key || !it.state.same_channel(&state));
        }
        result
    }
}

/// Work with the same place cannot run at the same time.
fn place(kind: WorkKind) -> &'static str {
    match kind {
        WorkKind::Prepare => "repository",
        WorkKind::BackUp => "request",
        WorkKind::Flush => "archiver",
        WorkKind::Survey => "survey",
        WorkKind::Test { .. } => "test",
        WorkKind::Restore { .. } | WorkKind::Release { .. } | WorkKind::Discard => "restore",
    }
}

fn test_purpose(options: RestoreOptions) -> ScratchPurpose {
    if options.stay_s.is_some() { ScratchPurpose::Open } else { ScratchPurpose::Test }
}

fn finished(result: DriverResult<(Text, Time)>) -> WorkState {
    match result {
        Ok((text, at)) => WorkState::Done { text, at },
        Err(why) => WorkState::Failed { text: why.into() },
    }
}

fn summary(RestoreState { label, size_bytes, last_commit, paused_at, warnings, .. }: &RestoreState) -> Text {
    let size = bytes_text(*size_bytes);
    let result = match last_commit {
        _ if paused_at.is_some() => {
            sentence!(
                "restored {size} from the backup {label}; the most recent transactions will be applied after the \
                 database is stopped",
                size,
                label
            )
        }
        Some(at) => {
            sentence!("{size} from the backup {label}; last commit: {time}", size, label, time = state_text::time(*at))
        }
        None => sentence!(
            "restored {size} from the backup {label}; no transactions after that backup were applied",
            size,
            label
        ),
    };
    Text::clauses(
        [result].into_iter().chain(warnings.iter().map(|text| sentence!("warning: {text}", text))).map(Text::from),
    )
}

impl BackupTarget {
    async fn new(BackupRequest { database, is_configured, secrets, .. }: BackupRequest) -> DriverResult<Self> {
        let layout = Layout::of(&database).ok_or("PostgreSQL is not installed on this node, or not in this version")?;
        let config = format!("pgbackrest-{}.conf", uuid::Uuid::new_v4().simple());
        let mut program = Pgbackrest::new(&Files::new(layout, &database).await?, &database, &secrets, &config)?;
        program.is_configured = is_configured;
        program.configure()?;
        Ok(Self { database, secrets, program })
    }

    async fn ask(&self, query: &str) -> DriverResult<Row> {
        let asked = async { open(&self.program.files, false).await?.query(query).await };
        Ok(timeout(ANSWER_WAIT, asked).await.map_err(|_| "PostgreSQL does not respond")??.pop().unwrap_or_default())
    }

    async fn catalog(&self, only_reads: bool) -> DriverResult<Option<Catalog>> {
        if !only_reads {
            self.program.check_access().await?;
        }
        let Some(archive) = self.program.archive().await? else { return Ok(None) };
        let (archived_periods, mut archive) = off_loop(move || (archive.periods(), archive)).await;
        self.program.date_holes(&mut archive).await;
        let is_unrecorded = archive.writers.is_empty() && !self.program.has_data_of(&archive);
        let has_other_history = !self.program.is_own(&archive);
        let unarchived = Box::pin(self.program.first_unarchived(&archive)).await;
        let catalog = move || Catalog {
            unarchived,
            has_other_history,
            archived_periods,
            unrecorded_write: archive.last_write().filter(|_| is_unrecorded),
            periods: archive.periods(),
            has_hole: archive.head().has_hole(&[]),
            foreign_timeline: Some(archive.newest()).filter(|newest| *newest > archive.head().timeline),
            damaged: archive
                .backups
                .iter()
                .filter(|it| archive.is_damaged(it))
                .map(|it| it.backup.label.clone())
                .collect(),
            writers: archive.writers,
            backups: archive.backups.into_iter().map(|placed| placed.backup).collect(),
            system: archive.system,
            version: archive.version,
        };
        Ok(Some(off_loop(catalog).await))
    }

    /// The password that clients and client checks use now.
    fn user_password(&self) -> DriverResult<Option<String>> {
        let read =
            |value: &str| referred(value).map_or(Ok(value.to_owned()), |name| self.secrets.read(name).map_err(text));
        self.database.attribute("user_password").map(read).transpose()
    }

    async fn work(
        &self,
        number: u64,
        kind: WorkKind,
        options: RestoreOptions,
        progress: &(dyn Fn(Sentence) + Sync),
    ) -> DriverResult<(Text, Time)> {
        let recovery = |purpose, target_us| Recovery {
            target_us,
            options,
            progress,
            ..Recovery::new(&self.program, &self.database, purpose, number)
        };
        let text = match kind {
            WorkKind::Prepare => self.program.create_stanza().await.map(|()| Text::default())?,
            WorkKind::BackUp => {
                let at = Time(number).min(now());
                return self.program.files.generate(REQUEST, &at.0.to_string()).map(|_| (Text::default(), at));
            }
            WorkKind::Flush => self.flush(options.catches_up, progress).await.map(|()| Text::default())?,
            WorkKind::Survey => self.request_survey().await.map(|()| Text::default())?,
            WorkKind::Test { target_us } => match options.stay_s {
                Some(stay_s) => self.open(&recovery(ScratchPurpose::Open, target_us), stay_s).await?,
                None => summary(&recovery(ScratchPurpose::Test, target_us).test().await?),
            },
            // Its tablespaces are in use.
            WorkKind::Restore { .. } | WorkKind::Release { .. } if self.database.restored() >= number => {
                return Err("this restore or a later one has replaced the data already".into());
            }
            WorkKind::Restore { target_us } | WorkKind::Release { target_us } => {
                let restore =
                    Recovery { password: self.user_password()?, ..recovery(ScratchPurpose::Restore, target_us) };
                let _lock = self.program.files.lock_scratch(ScratchPurpose::Restore).await?;
                summary(&match kind {
                    WorkKind::Release { .. } => restore.release().await?,
                    _ => restore.ensure(&restore.archive().await?, options.catches_up).await?,
                })
            }
            WorkKind::Discard => return self.discard(number, ScratchPurpose::Restore).await,
        };
        Ok((text, now()))
    }

    async fn discard(&self, number: u64, purpose: ScratchPurpose) -> DriverResult<(Text, Time)> {
        let recovery = Recovery::new(&self.program, &self.database, purpose, number);
        if purpose != ScratchPurpose::Restore || (self.database.restored() < number && !recovery.has_other_result()) {
            recovery.remove().await?;
        }
        Ok((Text::default(), now()))
    }

    async fn request_survey(&self) -> DriverResult<()> {
        let files = &self.program.files;
        let begun = Instant::now();
        if self.program.is_configured {
            files.generate(SURVEY_REQUEST, &now().0.to_string())?;
            while files.run.join(SURVEY_REQUEST).exists() && begun.elapsed() < SURVEY_WAIT {
                sleep(SLOW_POLL).await;
            }
        }
        Ok(())
    }

    /// The administrator waits for a table, so nothing is verified, and this does not count as a test.
    async fn open(&self, recovery: &Recovery<'_>, stay_s: u64) -> DriverResult<Text> {
        let _lock = self.program.files.lock_scratch(ScratchPurpose::Open).await?;
        recovery.remove().await?;
        let recovered = recovery.ensure(&recovery.archive().await?, false).await?;
        let open = self.program.files.open_scratch(stay_s).await?;
        let usage = sentence!(
            "the restored copy is available until {until}; to read it, run as root on this node: {command}",
            until = state_text::time(open.until),
            command = open.command
        );
        Ok(Text::clauses([summary(&recovered), usage.into()]))
    }

    /// PostgreSQL stops a replay only at a commit after the target, so this makes one.
    async fn flush(&self, catches_up: bool, progress: &(dyn Fn(Sentence) + Sync)) -> DriverResult<()> {
        let files = &self.program.files;
        if catches_up {
            // A paused replay continues at its last checkpoint. A slow one only makes that longer.
            drop(self.ask("checkpoint").await);
            self.ask("select pg_switch_wal()").await?;
        }
        self.ask("select pg_current_xact_id()").await?;
        let last = self.ask("select pg_walfile_name(pg_switch_wal())").await?;
        let mut waiting = 0;
        let mut changed = Instant::now();
        loop {
            let count = files.unarchived().iter().filter(|name| name.as_str() <= last.text(0)).count();
            if count == 0 {
                // The restore reports a hole that stays, and ignores the timelines of other servers.
                if let Err(why) = survey(&self.program, &ask_archiver(&mut None, files).await?).await {
                    tracing::warn!("database {}: {why}", self.database.name);
                }
                return Ok(());
            }
            if count != std::mem::replace(&mut waiting, count) {
                changed = Instant::now();
                progress(sentence!("files left to archive: {count}", count));
            } else if changed.elapsed() > ARCHIVE_WAIT {
                return Err(format!("the primary has archived nothing for {} s", ARCHIVE_WAIT.as_secs()));
            }
            sleep(SLOW_POLL / 5).await;
        }
    }
}
