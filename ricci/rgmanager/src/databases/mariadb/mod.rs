//! The driver of MariaDB: semi-synchronous replication with global transaction IDs.
//!
//! Every server starts read-only and without a source; its role exists only in its memory. `accounts` decides which
//! standbys confirm commits, and `history` turns GTIDs into positions.

mod accounts;
mod connection_limit;
mod copy;
mod drain;
mod events;
mod files;
mod history;
mod maintenance;
mod memory_tables;
mod option_files;
mod primary;
mod session;
mod standby;
mod survey;
mod upgrade;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use engine::database::{Position, Repair, Role};
use model::conf::services::databases::{Database, ReplicationMode};
use model::ids::NodeName;
use node::databases::mariadb::{self, Layout, PASSWORDLESS};
use node::databases::{Contents, beside};
use tokio::time::{sleep, timeout};

use self::files::{Files, ServerMarker, Settings};
use self::history::{FIRST_TERM, History};
pub(crate) use self::option_files::OptionFiles;
use self::primary::{Probe, WaitingCommit};
use self::session::{LOG, Log, Row, Session, silent};
use super::folder::{self, Folder, text};
use super::replay_progress::ReplayProgress;
use super::server::{ANSWER_WAIT, Context, FollowAbility, Server, ServerObservation, State};
use super::switchover::{ClientSession, DrainStage};
use super::{DriverResult, unit};

/// For a crash recovery, and for applying the relay log.
const REPLAY_WAIT: Duration = Duration::from_secs(6 * 3600);
/// For applying the relay log of a standby that stops.
const HALT_WAIT: Duration = Duration::from_secs(10);
/// MariaDB has no notification for the end of a start, of a session or of a stream.
const POLL: Duration = Duration::from_millis(5);
const SLOW_POLL: Duration = Duration::from_millis(200);
/// Only the first start after a crash can take back unconfirmed commits, and only a standby may do that. A crashed
/// primary waits this long for the job that names its successor.
const SUCCESSOR_WAIT: Duration = Duration::from_secs(3);

/// Makes a crash recovery roll back the commits that had not completed. Older releases need the second option.
const TAKE_BACK: [&str; 2] = ["--init-rpl-role=SLAVE", "--rpl-semi-sync-slave-enabled=1"];

const READ_ONLY: &str = "SET STATEMENT lock_wait_timeout = 1 FOR SET GLOBAL read_only = 1";

/// In the error of a server that has transactions whose outcome its binary log does not tell.
const UNDECIDED: &str = "prepared transactions";

/// Only for tests with damaged text.
pub(super) fn read_output(text: &str) {
    let history = History::read(text);
    assert!(history.contains(&History::read(&history.end())), "{text:?}");
    drop((session::values(text.as_bytes()), accounts::attached_networks(text), accounts::host(text)));
    drop((files::expression(text), text.lines().filter_map(mariadb::option).max()));
    drop(model::status::ServerVersion::of_release(text));
    let _ = (files::complaint(text), mariadb::version(text), history.position());
}

/// The limit of a loop that polls the server.
struct PollDeadline {
    begun: Instant,
    limit: Duration,
    what: &'static str,
}

impl PollDeadline {
    fn new(limit: Duration, what: &'static str) -> Self {
        Self { begun: Instant::now(), limit, what }
    }

    async fn pause(&self) -> DriverResult<()> {
        if self.begun.elapsed() > self.limit {
            return Err(format!("MariaDB did not {} within {} s", self.what, self.limit.as_secs()));
        }
        sleep((self.begun.elapsed() / 20).clamp(POLL, SLOW_POLL)).await;
        Ok(())
    }
}

/// What the driver remembers between two looks at the server. The role of the server is not here: each look reads it.
/// Everything can be found again after a restart of the daemon, and is forgotten when the server starts.
#[derive(Default)]
pub(super) struct Mariadb {
    /// With the attribute `directory` for which it was found.
    layout: Option<(Option<String>, Layout)>,
    files: Option<Files>,
    session: Option<Session>,
    /// The driver has seen the server end.
    is_down: bool,
    /// The settings of cluster.conf, the valid ones of them, and why the others are ignored.
    checked: Option<(Settings, (Settings, Vec<String>))>,
    applied: AppliedSettings,
    standby: StandbyMemory,
    primary: PrimaryMemory,
    findings: Findings,
    events: events::EventMemory,
}

/// What the running server has already been told, so that it is not repeated at each look.
#[derive(Default)]
struct AppliedSettings {
    configured: Option<Database>,
    admitted: Option<accounts::Admission>,
    /// The accounts for replication have their privileges.
    has_granted: bool,
    /// When `max_connections` was last adjusted.
    limit_checked: Option<Instant>,
}

#[derive(Default)]
struct StandbyMemory {
    /// What an incomplete standby must receive.
    goal: Option<History>,
    /// When its logs and accounts were last tended.
    tended: Option<Instant>,
    /// The standby has a source, which can lock its account at any time.
    has_source: bool,
    /// The stream flows, and the source has the writes of other servers with which the log of this standby ends.
    has_vouched: bool,
    /// From where the binary log is searched for local writes.
    bookmark: Option<maintenance::BinlogCheckpoint>,
    /// A history whose local writes may have changed data.
    written: History,
    progress: ReplayProgress,
    /// An earlier daemon cannot have left the replay lenient.
    is_strict: bool,
}

#[derive(Default)]
struct PrimaryMemory {
    /// The queries of each standby's position.
    probes: BTreeMap<NodeName, Probe>,
    /// False for a primary that an earlier daemon has promoted, until its standbys have been queried.
    knows_standbys: bool,
    /// The commit that was waiting for a standby at the last look.
    waiting: Option<WaitingCommit>,
}

/// What the driver has found out about the server, and reports.
#[derive(Default)]
struct Findings {
    /// When the variables and views were last read.
    surveyed: Option<Instant>,
    /// A variable other than `read_only` that makes the server refuse writes.
    read_only_variable: Option<String>,
    /// The variables before any `SET GLOBAL`.
    started_with: Settings,
    /// The views that were broken when this copy was made.
    placeholders: Option<Vec<String>>,
    /// A MEMORY table whose rows differ from those of the primary.
    volatile_table: Option<String>,
    /// `None`: the system tables have not been compared with the server yet.
    upgraded: Option<DriverResult<()>>,
}

impl Mariadb {
    fn layout(&mut self, database: &Database) -> DriverResult<&Layout> {
        let wanted = database.attribute("directory").map(str::to_owned);
        let found = match self.layout.take().filter(|(known, _)| *known == wanted) {
            Some((_, layout)) => layout,
            None => Layout::find(wanted.as_deref()).ok_or("MariaDB is not installed on this node")?,
        };
        Ok(&self.layout.insert((wanted, found)).1)
    }

    async fn files(&mut self, database: &Database) -> DriverResult<Files> {
        let layout = self.layout(database)?.clone();
        if let Some(files) = self.files.as_ref().filter(|files| files.layout == layout) {
            return Ok(files.clone());
        }
        Ok(self.files.insert(Files::new(layout, database).await?).clone())
    }

    /// A cancelled or failed query drops the session, so that its answer cannot be taken for the next one.
    async fn query(&mut self, files: &Files, statement: &str, wait: Duration) -> DriverResult<Vec<Row>> {
        let kept = self.session.take();
        let asked = async {
            let mut session = match kept {
                Some(session) => session,
                None => {
                    let session = Session::local(&files.layout.socket, &files.generated("password")).await?;
                    files.note(ServerMarker::Ready, true)?;
                    session
                }
            };
            let rows = session.query(statement).await?;
            Ok::<_, String>((session, rows))
        };
        let (session, rows) = timeout(wait, Box::pin(asked)).await.map_err(|_| silent(wait))??;
        self.session = Some(session);
        Ok(rows)
    }

    /// Runs a statement that can be repeated. An administrator can end our session.
    async fn ask(&mut self, files: &Files, statement: &str) -> DriverResult<Vec<Row>> {
        let begun = Instant::now();
        let had_session = self.session.is_some();
        match self.query(files, statement, ANSWER_WAIT).await {
            Err(_) if had_session && begun.elapsed() < ANSWER_WAIT => self.query(files, statement, ANSWER_WAIT).await,
            other => other,
        }
    }

    async fn log(&mut self, files: &Files) -> DriverResult<Log> {
        Log::read(&self.ask(files, LOG).await?)
    }

    /// The valid settings of cluster.conf. Reports the others.
    async fn settings(&mut self, ctx: &Context, files: &Files) -> Settings {
        let Database { settings: given, clients, .. } = &ctx.job.database;
        let (valid, mut faults) = match self.checked.take().filter(|(known, _)| known == given) {
            Some((_, checked)) => checked,
            None => files.valid_settings(given).await,
        };
        self.checked = Some((given.clone(), (valid.clone(), faults.clone())));
        let unmatched = clients.iter().filter(|client| accounts::host(client).is_none());
        faults
            .extend(unmatched.map(|client| format!("MariaDB cannot match the clients {client}; list their addresses")));
        faults.extend(self.events.warning());
        faults.extend(files.unchecked_warning(&ctx.job));
        faults.extend(self.findings.placeholders.iter().flatten().map(|view| {
            format!(
                "the view {view} was broken, so this instance does not have its definition; drop or replace it on \
                the primary"
            )
        }));
        faults.extend(self.findings.volatile_table.iter().map(|table| {
            format!(
                "the MEMORY table {table} differs between the instances after a restart, which slows this replica \
                down; convert it to InnoDB, then rebuild the replicas"
            )
        }));
        faults.extend(self.findings.upgraded.clone().and_then(Result::err));
        ctx.warn((!faults.is_empty()).then(|| faults.join("; ")));
        valid
    }

    /// Starts the server, and returns when it answers.
    async fn launch(&mut self, ctx: &Context, options: &[&str]) -> DriverResult<Files> {
        // The option files of the node may have changed.
        *self = Self { checked: self.checked.take(), ..Self::default() };
        let files = self.files(&ctx.job.database).await?;
        let settings = self.settings(ctx, &files).await;
        let password = uuid::Uuid::new_v4().simple().to_string();
        let server = files.server();
        let defaults = files.write_options(ctx, &settings)?;
        files.generate("settings.json", &serde_json::to_string(&settings).map_err(text)?)?;
        files.note_started_options()?;
        files.forget_connection_limit()?;
        files.generate("init.sql", &accounts::init_file(&password))?;
        files.generate("password", &password)?;
        [ServerMarker::Ready, ServerMarker::Promoted, ServerMarker::NeedsRestart]
            .into_iter()
            .try_for_each(|note| files.note(note, false))?;
        files.note(ServerMarker::Complete, !files.has_unapplied())?;
        files.forget_source().await?;
        let command: Vec<&str> = [server.as_str(), defaults.as_str()].iter().chain(options).copied().collect();
        unit::start(&files.unit, &["User=mysql", "UMask=007", "LimitNOFILE=32768"], &command).await?;
        let patience = PollDeadline::new(REPLAY_WAIT, "start");
        let mut checked = Instant::now();
        while let Err(why) = self.query(&files, "DO 1", ANSWER_WAIT).await {
            if why.contains("Access denied") {
                return Err(format!("cannot log in to MariaDB: {why}"));
            }
            if checked.elapsed() > SLOW_POLL {
                if !unit::is_active(&files.unit).await? {
                    return Err(format!(
                        "MariaDB did not start: {}",
                        unit::last_words(&files.unit, &["[ERROR] "]).await
                    ));
                }
                checked = Instant::now();
            }
            patience.pause().await?;
        }
        Ok(files)
    }

    /// Prepares the data of a server without a network for the first promotion.
    async fn prepare(&mut self, ctx: &Context, files: &Files) -> DriverResult<()> {
        let query = format!("SELECT CONCAT(User, '@', Host) AS account FROM mysql.global_priv WHERE {PASSWORDLESS}");
        if let Some(account) = self.ask(files, &query).await?.first().map(|row| row.text("account")) {
            return Err(format!("MariaDB is not opened to the network, because the account {account} has no password"));
        }
        self.admit(ctx, files).await?;
        self.renew_password(ctx, files).await?;
        self.admit_clients(ctx, files).await?;
        // A standby without any GTID would accept the start of every binary log as the start of the data.
        self.query(files, "SET GLOBAL gtid_slave_pos = ''", ANSWER_WAIT).await?;
        self.log_nothing(files, FIRST_TERM, "@@gtid_domain_id").await
    }

    /// Writes a transaction without an effect to the binary log.
    async fn log_nothing(&mut self, files: &Files, server: u64, domain: &str) -> DriverResult<()> {
        let statement = format!("SET SESSION sql_log_bin = 1, server_id = {server}, gtid_domain_id = {domain}");
        self.query(files, &statement, ANSWER_WAIT).await?;
        self.query(files, "DROP TABLE IF EXISTS mysql.rgmanager_start", ANSWER_WAIT).await?;
        self.session = None;
        Ok(())
    }

    /// Returns whether the value is in force. The server refuses or cuts a value that needs a restart.
    async fn set_variable(&mut self, files: &Files, name: &str, value: &str) -> bool {
        let value = files::expression(value);
        if self.ask(files, &format!("SET GLOBAL {name} = {value}")).await.is_err() {
            return false;
        }
        let query = format!("SELECT 1 FROM DUAL WHERE @@global.{name} = {value}");
        value.starts_with('\'') || self.ask(files, &query).await.is_ok_and(|rows| !rows.is_empty())
    }

    async fn keep_house(&mut self, ctx: &Context, files: &Files) -> DriverResult<()> {
        if let Some(purge) = files.purge() {
            self.ask(files, &purge).await?;
        }
        // An administrator may have changed or dropped the accounts.
        self.applied.admitted = None;
        self.admit(ctx, files).await?;
        self.survey(ctx, files).await
    }

    async fn see(&mut self, ctx: &Context, files: &Files) -> DriverResult<ServerObservation> {
        let Log { has_term, is_writable, history, version } = self.tidy_log(files).await?;
        ctx.note_version(version);
        if let Err(why) = self.keep_connection_free(files).await {
            tracing::debug!("database {}: cannot adjust max_connections: {why}", ctx.job.database.name);
        }
        self.standby.has_source = false;
        let mut obstacle = None;
        // The primary can itself replicate from a server outside of the cluster.
        let has_local_writes = !has_term && history.has_local_writes() && !self.standby.has_vouched;
        let state = if !has_term {
            if is_writable && !matches!(ctx.job.role, Role::Watch) {
                tracing::warn!("database {}: read_only was off on this replica; enabling it", ctx.job.database.name);
                // A client's lock can prevent that until the next look.
                drop(self.query(files, READ_ONLY, ANSWER_WAIT).await);
            }
            let stream = self.stream(files).await?;
            self.standby.has_source = stream.is_some();
            obstacle = self.replay_obstacle(files, stream.as_ref()).await;
            let host = stream.as_ref().filter(|stream| stream.flows()).map(|stream| stream.host());
            State::Standby {
                position: history.position(),
                is_complete: files.has(ServerMarker::Complete),
                receives_from: host.and_then(|host| ctx.job.copies.values().find(|it| ctx.host(it) == host)).cloned(),
            }
        } else if files.has(ServerMarker::Promoted) {
            State::Primary { offset: history.offset(), standbys: self.followers(ctx, history.offset()).await }
        } else {
            State::Promoting
        };
        let read_only = if is_writable { self.findings.read_only_variable.as_deref() } else { Some("read_only") };
        Ok(ServerObservation {
            obstacle,
            write_refusal: read_only.map(|name| format!("{name} is on")),
            needs_restart: files.has(ServerMarker::NeedsRestart),
            has_local_writes,
            ..ServerObservation::from(state)
        })
    }
}

impl Server for Mariadb {
    fn folder(&mut self, database: &Database) -> DriverResult<(PathBuf, Contents)> {
        self.layout(database).map(|layout| (layout.data.clone(), layout.contents()))
    }

    async fn claim(&mut self, ctx: &Context) -> DriverResult<()> {
        let Some(theirs) = self.layout(&ctx.job.database)?.unit.clone() else { return Ok(()) };
        unit::mask(&theirs).await
    }

    async fn create(&mut self, ctx: &Context) -> DriverResult<()> {
        let files = self.files(&ctx.job.database).await?;
        let data = &files.layout.data;
        if files.layout.contents() == Contents::Nothing {
            let new = beside(data, "new");
            let settings = self.settings(ctx, &files).await;
            folder::remove(new.clone()).await?;
            files.install(&new, &settings).await?;
            std::fs::rename(&new, data).map_err(|error| format!("cannot create {}: {error}", data.display()))?;
            unit::relabel(data).await?;
        } else if !mariadb::has_data(data) {
            return Err(format!("{} contains other files; use an empty directory", data.display()));
        }
        files.forget_history().await?;
        let files = self.launch(ctx, &["--skip-networking"]).await?;
        let prepared = self.prepare(ctx, &files).await;
        self.session = None;
        self.stop(ctx).await?;
        prepared
    }

    async fn start(&mut self, ctx: &Context) -> DriverResult<()> {
        let job = &ctx.job;
        let files = self.files(&ctx.job.database).await?;
        // In asynchronous mode, the old primary keeps everything that its clients may have seen.
        let is_synchronous = job.database.mode != ReplicationMode::Async;
        if is_synchronous && matches!(job.role, Role::Standby { source: Some(_), .. }) {
            // This can also take back completed commits that InnoDB had not synced; the source has those.
            files.set_unapplied(true).await?;
            match self.launch(ctx, &TAKE_BACK).await {
                Ok(_) => return self.configure(ctx).await,
                // The server refuses if the end of its log contains a statement that cannot be rolled back.
                Err(why) => tracing::warn!("database {}: {why}; starting it with all commits", job.database.name),
            }
            unit::stop(&files.unit).await?;
        } else if is_synchronous && files.has(ServerMarker::Promoted) {
            sleep(SUCCESSOR_WAIT).await;
        }
        let Err(why) = self.launch(ctx, &[]).await else { return self.configure(ctx).await };
        let is_beyond_repair = why.contains(UNDECIDED) || files.has_crashed_before_upgrade().await;
        if is_beyond_repair && matches!(job.role, Role::Standby { repair: Repair::Replace, .. }) {
            tracing::warn!("database {} needs a new replica on this node: its crash recovery fails", job.database.name);
            Folder::judge(&files.layout.data, &files.layout.contents(), job).set_unfinished(true).await?;
        }
        Err(why)
    }

    /// The end of the log is never reported, because privileged accounts can write until the server has ended.
    async fn end_idle_sessions(&mut self, ctx: &Context, stage: DrainStage) -> DriverResult<Vec<ClientSession>> {
        let files = self.files(&ctx.job.database).await?;
        self.end_sleeping_sessions(&files, stage).await
    }

    async fn stop(&mut self, ctx: &Context) -> DriverResult<Option<Position>> {
        if self.is_down {
            return Ok(None);
        }
        let files = self.files(&ctx.job.database).await?;
        if files.has(ServerMarker::Promoted) {
            match self.step_down(ctx, &files).await {
                true => files.note(ServerMarker::Promoted, false)?,
                false => unit::signal(&files.unit, "SIGKILL").await,
            }
        } else if files.has(ServerMarker::Ready) {
            // Otherwise the copy is incomplete at its next start.
            drop(timeout(HALT_WAIT, Box::pin(self.freeze(ctx))).await);
        }
        if self.session.is_some() {
            // InnoDB leaves it to the binary log to make the last commits durable, but a shutdown closes that log
            // first. After a crash at that moment, the server would not start.
            drop(self.query(&files, "FLUSH NO_WRITE_TO_BINLOG ENGINE LOGS", HALT_WAIT).await);
        }
        self.session = None;
        self.primary.probes = BTreeMap::new();
        unit::stop(&files.unit).await?;
        self.is_down = true;
        Ok(None)
    }

    async fn look(&mut self, ctx: &Context) -> DriverResult<ServerObservation> {
        let files = self.files(&ctx.job.database).await?;
        let begun = Instant::now();
        while !self.is_down {
            let why = match self.see(ctx, &files).await {
                Ok(seen) => return Ok(seen),
                Err(why) => why,
            };
            self.is_down = !unit::is_active(&files.unit).await?;
            if self.is_down {
                break;
            } else if !files.has(ServerMarker::Ready) {
                return Ok(ServerObservation::from(State::Starting));
            } else if begun.elapsed() >= ANSWER_WAIT {
                return Err(why);
            }
            sleep((begun.elapsed() / 20).min(SLOW_POLL)).await;
        }
        Ok(ServerObservation::from(State::Down))
    }

    async fn pause(&mut self, limit: Duration) {
        let limit =
            if self.standby.has_source || self.primary.waiting.is_some() { limit.min(SLOW_POLL) } else { limit };
        let Some(session) = &mut self.session else { return sleep(limit).await };
        if timeout(limit, session.disturbed()).await.is_ok() {
            self.session = None;
        }
    }

    async fn configure(&mut self, ctx: &Context) -> DriverResult<()> {
        let files = self.files(&ctx.job.database).await?;
        Box::pin(self.upgrade(ctx, &files)).await?;
        self.admit(ctx, &files).await?;
        if self.applied.configured.as_ref() == Some(&ctx.job.database) {
            return Ok(());
        }
        self.applied.configured = None;
        self.admit_clients(ctx, &files).await?;
        self.follow_password(ctx, &files).await?;
        let wanted = self.settings(ctx, &files).await;
        let mut in_force: Settings = serde_json::from_str(&files.generated("settings.json")).unwrap_or_default();
        for (name, value) in &wanted {
            if in_force.get(name) != Some(value) && self.set_variable(&files, name, value).await {
                in_force.insert(name.clone(), value.clone());
                if name == "max_connections" {
                    files.forget_connection_limit()?;
                }
                files.generate("settings.json", &serde_json::to_string(&in_force).map_err(text)?)?;
            }
        }
        files.note(ServerMarker::NeedsRestart, in_force != wanted)?;
        self.applied.configured = Some(ctx.job.database.clone());
        Ok(())
    }

    async fn try_settings(&mut self, ctx: &Context, replaced: &[String]) -> DriverResult<()> {
        let mut settings = ctx.job.database.settings.clone();
        settings.retain(|name, _| replaced.contains(name));
        self.files(&ctx.job.database).await?.valid_settings(&settings).await.1.pop().map_or(Ok(()), Err)
    }

    async fn freeze(&mut self, ctx: &Context) -> DriverResult<Position> {
        let files = self.files(&ctx.job.database).await?;
        self.halt(&files).await?;
        if files.has(ServerMarker::Complete) {
            files.set_unapplied(false).await?;
        }
        Ok(self.log(&files).await?.history.position())
    }

    async fn follow(&mut self, ctx: &Context, source: &NodeName) -> DriverResult<FollowAbility> {
        let files = self.files(&ctx.job.database).await?;
        self.join(ctx, &files, source).await
    }

    async fn steer(&mut self, ctx: &Context) -> DriverResult<()> {
        let files = self.files(&ctx.job.database).await?;
        match &ctx.job.role {
            Role::Standby { source: Some(source), .. } => self.steer_standby(ctx, &files, source).await?,
            Role::Primary { .. } => self.steer_primary(ctx, &files).await?,
            _ => {}
        }
        if let Err(why) = Box::pin(self.steer_events(ctx, &files)).await {
            tracing::warn!("database {}: cannot update its scheduled events: {why}", ctx.job.database.name);
        }
        Ok(())
    }

    async fn rewind(&mut self, _: &Context, _: &NodeName, _: &Folder) -> DriverResult<()> {
        Err("MariaDB can take back commits only in a crash recovery".into())
    }

    async fn copy(&mut self, ctx: &Context, source: &NodeName, into: &Path) -> DriverResult<()> {
        let files = self.files(&ctx.job.database).await?;
        let settings = self.settings(ctx, &files).await;
        files.copy(ctx, source, into, &settings).await
    }

    async fn promote(&mut self, ctx: &Context) -> DriverResult<()> {
        let files = self.files(&ctx.job.database).await?;
        self.lead(ctx, &files).await
    }

    async fn require(&mut self, ctx: &Context) -> DriverResult<u64> {
        let files = self.files(&ctx.job.database).await?;
        self.set_acknowledgers(ctx, &files).await
    }

    async fn tend(&mut self, ctx: &Context) -> DriverResult<()> {
        let files = self.files(&ctx.job.database).await?;
        self.keep_house(ctx, &files).await
    }

    async fn release(&mut self, database: &Database, was_primary: bool) -> DriverResult<()> {
        let files = self.files(database).await?;
        files.forget_source().await?;
        let Some(theirs) = &files.layout.unit else { return Ok(()) };
        unit::give_back(theirs, was_primary).await
    }
}
