//! The driver of PostgreSQL: streaming replication, with `synchronous_standby_names` as the acknowledgers.
//!
//! The role of a running server is in role.conf, which is replaced and reloaded. Every change is confirmed by a query
//! before it is reported.

mod access;
mod alter_system;
mod backups;
mod closed_standby;
mod collation;
mod drain;
mod files;
mod history;
mod read_only;
mod readers;
mod requirements;
pub(super) mod session;
mod settings;
mod shutdown;
mod slots;
mod source;
mod trial;
mod unused_files;
mod writers;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use engine::database::{Job, Position, Role};
use machine::atomic_files::off_loop;
use machine::cgroup;
use model::conf::services::databases::Database;
use model::ids::{NodeId, NodeName, Time};
use model::status::ServerVersion;
use node::databases::postgresql::{Layout, VERSION_MIN, data_version, last_setting, setting};
use node::databases::{Contents, beside};
use postgres_protocol::escape::{escape_identifier, escape_literal};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use self::backups::BackupScheduler;
pub use self::backups::{BackupRequest, BackupWork};
pub use self::collation::reindex;
use self::files::{Control, Files, Postmaster, word};
use self::history::{History, PROMOTIONS_KEPT, SourceReport};
use self::readers::Replay;
use self::session::{Row, Session};
use self::settings::{ConfiguredRole, REPLICATOR};
use self::source::{EarlyQuery, PROMOTIONS, WRITE_WAIT};
use super::folder::{self, Folder, text};
use super::replay_progress::ReplayProgress;
use super::server::{ANSWER_WAIT, Context, FollowAbility, Server, ServerObservation, StandbyProgress, State};
use super::switchover::{ClientSession, DrainStage};
use super::{DriverResult, unit};

/// For replaying the log.
const REPLAY_WAIT: Duration = Duration::from_secs(6 * 3600);
/// PostgreSQL has no notification for the end of a start, a reload or a promotion.
const POLL: Duration = Duration::from_millis(5);
const SLOW_POLL: Duration = Duration::from_millis(200);

/// Between two comparisons of a standby's files with its node.
const TEND_EVERY: Duration = Duration::from_secs(10);

/// `pending_restart` stays set after a setting that never took effect is removed again. `ALTER SYSTEM` restarts nothing;
/// a star marks a setting whose present value comes from it.
const LOOK: &str = "select pg_is_in_recovery(), \
        case when pg_is_in_recovery() then greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) \
            else pg_current_wal_flush_lsn() end, \
        (select received_tli from pg_stat_wal_receiver where status = 'streaming'), \
        (select string_agg(lower(name) || case when sourcefile like '%/postgresql.auto.conf' then '*' else '' end, ' ') \
            from pg_settings s where pending_restart and coalesce((select f.sourcefile from pg_file_settings f \
                where lower(f.name) = lower(s.name) order by seqno desc limit 1), \
                case when source = 'configuration file' then '' end) not like '%/postgresql.auto.conf'), \
        (extract(epoch from pg_last_xact_replay_timestamp()) * 1000)::bigint, \
        current_setting('synchronous_standby_names'), \
        case when not pg_is_in_recovery() then left(pg_walfile_name(pg_current_wal_insert_lsn()), 8) end, \
        case when pg_is_in_recovery() then pg_is_wal_replay_paused() end, pg_last_wal_replay_lsn(), \
        (select setting from pg_settings where name = 'max_standby_streaming_delay'), pg_last_wal_receive_lsn(); \
    select application_name, flush_lsn, replay_lsn, (extract(epoch from replay_lag) * 1e6)::bigint \
        from pg_stat_replication where usename = 'rgmanager_replication' and state = 'streaming' order by backend_start";

/// Whether the standby receives nothing and waits for more log, and its positions.
const REPLAY: &str = "select not pg_is_in_recovery() or current_setting('primary_conninfo') = '' \
        and not exists (select from pg_stat_activity where backend_type = 'walreceiver') \
        and exists (select from pg_stat_activity where backend_type = 'startup' \
            and wait_event = 'RecoveryRetrieveRetryInterval'), \
    pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()";

/// What an administrator can change about the replication account.
const ROLE: &str = "select oid, rolpassword, rolcanlogin, rolreplication, rolvaliduntil, rolconnlimit \
    from pg_authid where rolname = 'rgmanager_replication'";

/// Only for tests with damaged text.
pub(super) fn read_output(text: &str) {
    drop((SourceReport::read(text), Postmaster::read(text), Control(text.to_owned()).last_record()));
    drop((settings::cleaned(text, Default::default()), ConfiguredRole::read(text), files::first_complaint(text)));
    backups::read_output(text);
    let _ = closed_standby::record_end(text, 8192, 1 << 24);
    let _ = (text.lines().filter_map(source::progress).max(), text.lines().any(settings::trusts_the_network));
}

/// Everything here can be found again after a restart of the daemon.
#[derive(Default)]
pub(super) struct Postgresql {
    /// With the attributes `directory` and `version` for which it was found.
    layout: Option<([Option<String>; 2], Layout)>,
    files: Option<Files>,
    session: Option<Session>,
    is_down: bool,
    /// A start has begun, and the server has not accepted connections since.
    is_launching: bool,
    /// A demoted primary has no process but its archiver.
    archives: bool,
    /// The position of a standby that accepts no connections.
    closed: Option<Position>,
    /// Since when the replay of a starting server sleeps.
    idle_since: Option<Instant>,
    /// The source is a standby, so the cluster waits for the position of this copy.
    catches_up: bool,
    has_dropped_slots: bool,
    slots: slots::SlotMemory,
    is_paused: bool,
    progress: ReplayProgress,
    write_refusal: Option<String>,
    tended: Option<Instant>,
    /// It ends when the next one is due.
    survey: Option<JoinHandle<()>>,
    archivist: Option<BackupScheduler>,
    /// These three have the job for which they were started.
    deputy: Option<(Job, backups::Task)>,
    renewals: Option<(Job, backups::Task)>,
    housekeeping: Option<(Job, backups::Task)>,
    /// The last term in which this copy was the primary or received from it.
    known_term: Option<u64>,
    /// The last query got no answer in time.
    is_hung: bool,
    /// When the last checkpoint before a stop ended.
    checkpointed: Option<Instant>,
    /// The final position of a frozen standby, and the end of its last complete record.
    frozen: Option<(Position, u64)>,
    /// The last answer of `identify`, with the received and the replayed offset at that time.
    identified: Option<([Option<u64>; 2], Position)>,
    early_query: Option<EarlyQuery>,
    /// The checkpointer has noticed that commits must wait.
    commits_wait: bool,
    /// The server last ran as the primary with the present files, so its next start needs no raised settings. On two
    /// nodes, the commits of a switchover wait for that start.
    has_own_limits: bool,
    configured: Option<(Database, BTreeMap<NodeId, NodeName>)>,
    /// The password and the user for which the accounts were last checked.
    accounts: Option<(String, Option<String>)>,
    /// The answer to `ROLE` after that.
    role: Row,
}

fn acknowledgers(job: &Job) -> (Vec<String>, bool) {
    match &job.role {
        Role::Primary { acknowledgers, waits, .. } => (settings::standby_names(job, acknowledgers), *waits),
        _ => (Vec::new(), true),
    }
}

impl Postgresql {
    fn layout(&mut self, database: &Database) -> DriverResult<Layout> {
        let wanted = ["directory", "version"].map(|name| database.attribute(name).map(str::to_owned));
        if let Some((_, layout)) = self.layout.as_ref().filter(|(known, it)| *known == wanted && it.bin.exists()) {
            return Ok(layout.clone());
        }
        let layout = Layout::of(database).ok_or("PostgreSQL is not installed on this node, or not in this version")?;
        if layout.version < VERSION_MIN {
            return Err(format!("PostgreSQL {} is too old; install version {VERSION_MIN} or later", layout.version));
        }
        self.layout = Some((wanted, layout.clone()));
        Ok(layout)
    }

    async fn files(&mut self, database: &Database) -> DriverResult<Files> {
        let layout = self.layout(database)?;
        if let Some(files) = self.files.as_ref().filter(|files| files.layout == layout) {
            return Ok(files.clone());
        }
        Ok(self.files.insert(Files::new(layout, database).await?).clone())
    }

    /// A cancelled or failed query drops the session, so that its answer cannot be taken for the next one.
    async fn query_within(&mut self, files: &Files, statements: &str, wait: Duration) -> DriverResult<Vec<Row>> {
        let kept = self.session.take();
        let asked = async {
            let mut session = match kept {
                Some(session) => session,
                None => open(files, false).await?,
            };
            let rows = session.query(statements).await?;
            Ok::<_, String>((session, rows))
        };
        let answer = timeout(wait, asked).await;
        self.is_hung = answer.is_err() && wait == ANSWER_WAIT;
        let (session, rows) = answer.map_err(|_| silent(wait))??;
        self.session = Some(session);
        self.is_launching = false;
        Ok(rows)
    }

    /// The first row of statements that can be repeated. An administrator or the replay can end our session.
    async fn ask(&mut self, files: &Files, statements: &str) -> DriverResult<Row> {
        let begun = Instant::now();
        let rows = match self.query_within(files, statements, ANSWER_WAIT).await {
            Err(_) if begun.elapsed() < ANSWER_WAIT => self.query_within(files, statements, ANSWER_WAIT).await?,
            other => other?,
        };
        Ok(rows.into_iter().next().unwrap_or_default())
    }

    /// Repeats a query until its first value is true.
    async fn until(&mut self, files: &Files, query: &str, wait: Duration, what: &str) -> DriverResult<Row> {
        let begun = Instant::now();
        loop {
            let row = self.ask(files, query).await?;
            if row.is_true(0) {
                return Ok(row);
            }
            if begun.elapsed() > wait {
                return Err(format!("PostgreSQL did not {what} within {} s", wait.as_secs()));
            }
            sleep((begun.elapsed() / 20).clamp(POLL, SLOW_POLL)).await;
        }
    }

    async fn set_part(&mut self, ctx: &Context, files: &Files, part: ConfiguredRole, value: &str) -> DriverResult<()> {
        files.generate("role.conf", &part.text(ctx.job.node.0, value))?;
        files.clean_auto_conf(&ctx.job.database).await?;
        if self.closed_at(files).is_some() {
            files.reload();
            return Ok(());
        }
        self.ask(files, "select pg_reload_conf()").await.map(drop)
    }

    /// Returns when new sessions have the job's acknowledgers.
    async fn set_acknowledgers(&mut self, ctx: &Context, files: &Files, part: ConfiguredRole) -> DriverResult<()> {
        let (names, waits) = acknowledgers(&ctx.job);
        let value = settings::synchronous(&names, waits);
        self.commits_wait &= waits;
        let query = format!("select current_setting('synchronous_standby_names') = {}", escape_literal(&value));
        // A reload keeps every process of the server busy, and the first commits after a promotion would wait for it.
        let is_written = files.generated("role.conf") == part.text(ctx.job.node.0, &value);
        if is_written && !files.clean_auto_conf(&ctx.job.database).await? && self.ask(files, &query).await?.is_true(0) {
            return Ok(());
        }
        self.set_part(ctx, files, part, &value).await?;
        self.until(files, &query, ANSWER_WAIT, "reload its configuration").await.map(drop)
    }

    async fn write_files(&mut self, ctx: &Context, files: &Files) -> DriverResult<bool> {
        let has_changed = files.configure(ctx).await?;
        self.has_own_limits &= !has_changed;
        self.configured = Some((ctx.job.database.clone(), ctx.job.copies.clone()));
        Ok(has_changed)
    }

    /// Starts the server as a standby with role.conf of `part`.
    async fn start_standby(
        &mut self,
        ctx: &Context,
        files: &Files,
        part: ConfiguredRole,
        value: &str,
    ) -> DriverResult<()> {
        files.hold_unarchived(&ctx.job.database);
        self.write_files(ctx, files).await?;
        files.generate("role.conf", &part.text(ctx.job.node.0, value))?;
        if !self.has_own_limits {
            files.generate("raised.conf", &files.raised().await?)?;
        }
        files.account.write(&files.layout.data.join("standby.signal"), "")?;
        files.unskip_timelines()?;
        slots::forget(ctx, files)?;
        // Only an argument overrides `ALTER SYSTEM`.
        let raised = files.generated("raised.conf");
        let altered = files.auto_conf();
        let overridden = raised.lines().filter_map(setting).filter(|(name, _)| last_setting(&altered, name).is_some());
        let options: Vec<String> = overridden.map(|(name, value)| format!("--{name}={value}")).collect();
        self.launch(files, &options.iter().map(String::as_str).collect::<Vec<_>>()).await?;
        self.commits_wait = true;
        Ok(())
    }

    /// Starts the server without standby.signal. It accepts writes when this returns.
    async fn start_writable(
        &mut self,
        ctx: &Context,
        files: &Files,
        value: &str,
        options: &[&str],
    ) -> DriverResult<()> {
        self.write_files(ctx, files).await?;
        files.generate("role.conf", &ConfiguredRole::Promoting.text(ctx.job.node.0, value))?;
        files.generate("raised.conf", "")?;
        folder::remove(files.layout.data.join("standby.signal")).await?;
        self.commits_wait = false;
        self.launch(files, options).await
    }

    async fn launch(&mut self, files: &Files, options: &[&str]) -> DriverResult<()> {
        self.is_down = false;
        self.is_launching = true;
        self.is_hung = false;
        self.frozen = None;
        self.identified = None;
        self.session = None;
        self.closed = None;
        self.idle_since = None;
        self.has_dropped_slots = false;
        self.progress = ReplayProgress::default();
        self.write_refusal = None;
        let properties = [
            "User=postgres",
            // A fast shutdown. Sessions may be killed for lack of memory, but not the main process.
            "KillSignal=SIGINT",
            "OOMScoreAdjust=-900",
            "OOMPolicy=continue",
            "Environment=PG_OOM_ADJUST_FILE=/proc/self/oom_score_adj",
        ];
        let program = files.program("postgres");
        let data = files.data();
        let config = format!("config_file={}", word(&files.run.join("postgresql.conf")));
        let command: Vec<&str> =
            [program.as_str(), "-D", &data, "-c", &config].iter().chain(options).copied().collect();
        self.has_own_limits = false;
        unit::start(&files.unit, &properties, &command).await?;
        let Err(why) = self.await_start(files).await else { return Ok(()) };
        if unit::is_active(&files.unit).await? || !files.suspend_rules(&why)? {
            return Err(why);
        }
        unit::start(&files.unit, &properties, &command).await?;
        self.await_start(files).await
    }

    /// Returns when the server accepts connections, or is a standby that stays closed.
    async fn await_start(&mut self, files: &Files) -> DriverResult<()> {
        let begun = Instant::now();
        let mut checked = Instant::now();
        while files.postmaster().is_none_or(|postmaster| postmaster.status != "ready") {
            if checked.elapsed() > SLOW_POLL {
                if files.is_starting() && matches!(self.see_starting(files).await?.state, State::Standby { .. }) {
                    break;
                }
                if files.postmaster().is_none() && !unit::is_active(&files.unit).await? {
                    let why = unit::last_words(&files.unit, &["FATAL: ", "PANIC: ", "DETAIL: "]).await;
                    return Err(format!("PostgreSQL did not start: {why}"));
                }
                checked = Instant::now();
            }
            if begun.elapsed() > REPLAY_WAIT {
                return Err(format!("PostgreSQL is still starting; see: journalctl -u {}", files.unit));
            }
            sleep((begun.elapsed() / 20).clamp(POLL, SLOW_POLL)).await;
        }
        Ok(())
    }

    /// Creates the replication account and the account for clients.
    async fn create_accounts(&mut self, ctx: &Context, files: &Files) -> DriverResult<()> {
        let wanted = (ctx.password("password")?, ctx.job.database.attribute("user").map(str::to_owned));
        if self.accounts.as_ref() == Some(&wanted) {
            if self.ask(files, ROLE).await? == self.role {
                return Ok(());
            }
            tracing::warn!("database {}: resetting the role {REPLICATOR}, which was changed", ctx.job.database.name);
        }
        let statements = format!(
            "do $$begin if to_regrole('{REPLICATOR}') is null then create role {REPLICATOR}; end if; end$$; \
            alter role {REPLICATOR} login replication connection limit -1 valid until 'infinity' password {}; \
            grant pg_checkpoint to {REPLICATOR}; \
            grant execute on function pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean), \
                pg_read_binary_file(text), pg_read_binary_file(text, bigint, bigint, boolean) to {REPLICATOR}; \
            {ROLE}",
            verifier(wanted.0.clone()).await
        );
        self.role = self.ask(files, &statements).await?;
        if let Some(user) = &wanted.1 {
            let name = escape_identifier(user);
            let literal = escape_literal(user);
            let exist = format!(
                "select exists (select from pg_roles where rolname = {literal}), \
                exists (select from pg_database where datname = {literal})"
            );
            let exist = self.ask(files, &exist).await?;
            if !exist.is_true(0) {
                let password = verifier(ctx.password("user_password")?).await;
                self.ask(files, &format!("create role {name} login password {password}")).await?;
            }
            if !exist.is_true(1) {
                self.query_within(files, &format!("create database {name} owner {name}"), WRITE_WAIT).await?;
            }
        }
        self.accounts = Some(wanted);
        Ok(())
    }

    /// Before the first write of a client, so that no copy has that write without this record.
    async fn record_locales(&mut self, ctx: &Context, files: &Files) -> DriverResult<()> {
        let mut surveyed = Vec::new();
        ctx.reporter.note(|figures| surveyed.extend(figures.locale_versions.iter().cloned()));
        match self.ask(files, &writers::update("", &surveyed)).await?.text(0) {
            "" => Ok(()),
            statement => self.ask(files, statement).await.map(drop),
        }
    }

    /// The history of a standby, which is frozen for it.
    async fn history(&mut self, ctx: &Context, files: &Files) -> DriverResult<History> {
        let Position { timeline, offset } = self.freeze(ctx).await?;
        let (system, promotions) = if self.closed_at(files).is_some() {
            (files.control().await?.system().to_owned(), String::new())
        } else {
            let query = format!("select system_identifier, {PROMOTIONS} from pg_control_system()");
            let row = self.ask(files, &query).await?;
            // This function shows the unsigned identifier as a signed number.
            (row.text(0).parse::<i64>().map_err(text)?.cast_unsigned().to_string(), row.text(1).to_owned())
        };
        let (_, latest) = files.latest_history(timeline).unwrap_or_default();
        Ok(History {
            system,
            timeline,
            end: self.frozen.map_or(offset, |(_, replayed)| replayed),
            forks: history::forks(&latest),
            marks: history::marks(&latest),
            promotions: promotions.split_whitespace().map(str::to_owned).collect(),
        })
    }

    async fn tend_standby(&mut self, ctx: &Context, files: &Files, source: &NodeName) -> DriverResult<()> {
        if !self.has_dropped_slots {
            // Slots from a time as the primary would keep the log forever.
            self.ask(files, &drop_slots(&[])).await?;
            self.has_dropped_slots = true;
        }
        // The primary has started with higher limits. The replay continues only after a restart.
        if self.is_paused && files.raised().await? != files.generated("raised.conf") {
            tracing::info!("database {}: restarting this replica with the limits of {source}", ctx.job.database.name);
            self.stop(ctx).await?;
            let stream = Self::stream_from(ctx, files, source);
            return self.start_standby(ctx, files, ConfiguredRole::Follows(source.clone()), &stream).await;
        }
        if self.tended.get_or_insert_with(Instant::now).elapsed() >= TEND_EVERY {
            self.tended = None;
            match self.write_files(ctx, files).await {
                Ok(true) => files.reload(),
                Ok(false) => {}
                Err(why) => tracing::warn!("database {}: {why}", ctx.job.database.name),
            }
        }
        Ok(())
    }

    /// Data that an earlier database of the cluster has left has the password of that database. If that was
    /// this one, as after a major upgrade, the password may be newer than that of cluster.conf.
    async fn renew_password(&mut self, ctx: &Context, files: &Files) -> DriverResult<()> {
        let Some(user) = ctx.job.database.attribute("user") else { return Ok(()) };
        if !backups::password::was_released(&ctx.job.database)
            && self.ask(files, &format!("select {PROMOTIONS} <> ''")).await?.is_true(0)
        {
            let password = verifier(ctx.password("user_password")?).await;
            self.ask(files, &format!("alter role {} password {password}", escape_identifier(user))).await?;
        }
        Ok(())
    }

    /// The connection string with which this copy streams.
    fn stream_from(ctx: &Context, files: &Files, source: &NodeName) -> String {
        let name = settings::standby_name(ctx.job.node.0, &ctx.job.node.1);
        format!("{} application_name='{name}'", files.connection(ctx, source))
    }

    /// The position of a standby that has just reported these offsets, as received and as replayed. The question needs
    /// a new server process, and its answer changes only with them.
    async fn position_at(&mut self, files: &Files, offsets: [Option<u64>; 2]) -> DriverResult<Position> {
        if let Some((_, position)) = self.identified.filter(|(known, _)| *known == offsets) {
            return Ok(position);
        }
        let position = identify(files).await?;
        // Otherwise the replay may have reached another timeline between the two questions.
        let [received, replayed] = offsets;
        let is_at_rest = received <= replayed && replayed == Some(position.offset);
        self.identified = is_at_rest.then_some((offsets, position));
        Ok(position)
    }

    async fn see(&mut self, ctx: &Context, files: &Files) -> DriverResult<ServerObservation> {
        let rows = self.query_within(files, LOOK, ANSWER_WAIT).await?;
        let (own, followers) = rows.split_first().ok_or("the server returned no row")?;
        let is_configured = |name: &str| ctx.job.database.settings.keys().any(|it| it.eq_ignore_ascii_case(name));
        let mut needs_restart =
            own.text(3).split_whitespace().any(|name| name.strip_suffix('*').is_none_or(is_configured));
        let offset = own.lsn(1).unwrap_or_default();
        self.is_paused = own.is_true(7);
        let replayed = own.lsn(8).filter(|_| own.is_true(0)).unwrap_or(offset);
        let stall = self.watch_replay(files, Replay { received: offset, replayed, delay_ms: own.number(9) }).await?;
        let pause = self.is_paused.then(|| "its replay is paused; run there: select pg_wal_replay_resume()".into());
        let state = match (own.is_true(0), files.part()) {
            (_, ConfiguredRole::Promoting) | (true, ConfiguredRole::Primary) => State::Promoting,
            (false, _) => {
                let role = files.generated("role.conf");
                if last_setting(&role, "synchronous_standby_names").as_deref() != Some(own.text(5)) {
                    files.clean_auto_conf(&ctx.job.database).await?;
                    self.ask(files, "select pg_reload_conf()").await?;
                }
                State::Primary { offset, standbys: read_followers(&ctx.job, offset, followers) }
            }
            (true, part) => {
                let raised = files.generated("raised.conf");
                needs_restart |= !raised.is_empty() && files.raised().await? != raised;
                let position = match (self.frozen, own.number(2)) {
                    (Some((position, _)), _) => position,
                    (None, Some(timeline)) => Position { timeline, offset },
                    (None, None) => self.position_at(files, [own.lsn(10), own.lsn(8)]).await?,
                };
                let source = if let ConfiguredRole::Follows(node) = part { Some(node) } else { None };
                State::Standby { position, is_complete: true, receives_from: own.number(2).and(source) }
            }
        };
        if matches!(state, State::Primary { .. } | State::Standby { receives_from: Some(_), .. }) {
            self.known_term = Some(ctx.job.term);
        }
        let number = match &state {
            State::Standby { position, .. } => Some(position.timeline),
            _ => u64::from_str_radix(own.text(6), 16).ok(),
        };
        let timeline = number.and_then(|number| files.timeline(number));
        Ok(ServerObservation {
            needs_restart,
            last_commit: own.number(4).map(Time),
            timeline,
            obstacle: pause.or(stall),
            write_refusal: self.write_refusal.clone(),
            ..ServerObservation::from(state)
        })
    }
}

impl Server for Postgresql {
    fn folder(&mut self, database: &Database) -> DriverResult<(PathBuf, Contents)> {
        let layout = self.layout(database)?;
        Ok((layout.data.clone(), layout.contents()))
    }

    async fn claim(&mut self, ctx: &Context) -> DriverResult<()> {
        let files = self.files(&ctx.job.database).await?;
        if let Some(theirs) = &files.layout.unit {
            unit::mask(theirs).await?;
        }
        let pid = files.read("postmaster.pid").and_then(|text| Postmaster::read(&text)).map(|it| it.pid);
        let uses_data = |pid: &u32| {
            let folder = std::fs::read_link(format!("/proc/{pid}/cwd")).ok();
            folder.is_some()
                && folder == files.layout.data.canonicalize().ok()
                && !cgroup::unit_has_process(&files.unit, *pid)
        };
        match pid.filter(uses_data) {
            Some(pid) => Err(format!("a server outside of the cluster uses {}; stop process {pid}", files.data())),
            None => Ok(()),
        }
    }

    async fn create(&mut self, ctx: &Context) -> DriverResult<()> {
        let files = self.files(&ctx.job.database).await?;
        let data = &files.layout.data;
        if files.layout.contents() == Contents::Nothing {
            let new = beside(data, "new");
            folder::remove(new.clone()).await?;
            files.account.create_folder(&new)?;
            let program = files.program("initdb");
            let target = word(&new);
            let command =
                [&program, "-D", &target, "--locale=C.UTF-8", "--auth-local=peer", "--auth-host=scram-sha-256"];
            files.account.run(&command, "", WRITE_WAIT).await?;
            std::fs::rename(&new, data).map_err(|error| format!("cannot create {}: {error}", data.display()))?;
        } else if data_version(data).is_none() {
            return Err(format!("{} contains other files; use an empty directory", data.display()));
        }
        files.inherit().await?;
        files.inherit_auto_conf(&ctx.job.database).await?;
        self.start_writable(ctx, &files, "", &["-c", "listen_addresses="]).await?;
        self.accounts = None;
        let created = match self.create_accounts(ctx, &files).await {
            Ok(()) => self.renew_password(ctx, &files).await,
            failed => failed,
        };
        self.stop(ctx).await?;
        created.map_err(|why| format!("cannot create the accounts: {why}"))
    }

    async fn start(&mut self, ctx: &Context) -> DriverResult<()> {
        let files = self.files(&ctx.job.database).await?;
        if self.archives {
            self.stop(ctx).await?;
        }
        if requirements::doubt_locales(&ctx.reporter) {
            self.survey.take().inspect(JoinHandle::abort);
        }
        self.start_standby(ctx, &files, ConfiguredRole::Frozen, "").await
    }

    async fn stop(&mut self, ctx: &Context) -> DriverResult<Option<Position>> {
        self.shut_down(ctx, false).await
    }

    async fn prepare_demotion(&mut self, ctx: &Context) {
        if let Ok(files) = self.files(&ctx.job.database).await {
            self.checkpoint(&files).await;
        }
    }

    async fn end_idle_sessions(&mut self, ctx: &Context, stage: DrainStage) -> DriverResult<Vec<ClientSession>> {
        let files = self.files(&ctx.job.database).await?;
        let rows = self.query_within(&files, &drain::statements(stage), ANSWER_WAIT).await?;
        Ok(rows.iter().filter_map(drain::read_session).collect())
    }

    async fn demote(&mut self, ctx: &Context) -> DriverResult<Option<Position>> {
        self.shut_down(ctx, true).await
    }

    async fn look(&mut self, ctx: &Context) -> DriverResult<ServerObservation> {
        let files = self.files(&ctx.job.database).await?;
        let begun = Instant::now();
        self.keep_house(ctx, &files);
        self.early_query.take_if(|query| !query.is_for(&ctx.job));
        ctx.note_version(ServerVersion(vec![files.layout.version]));
        while !self.is_down && !self.archives {
            if files.is_starting() {
                return self.see_starting(&files).await;
            }
            let why = match self.see(ctx, &files).await {
                Ok(seen) => return Ok(seen),
                Err(why) => why,
            };
            // A server that was started a moment ago has not written its PID file yet. systemctl would take longer.
            if begun.elapsed() < SLOW_POLL && self.is_launching && unit::exists(&files.unit) {
                sleep(POLL).await;
                continue;
            }
            self.is_down = !unit::is_active(&files.unit).await?;
            if !self.is_down && begun.elapsed() >= ANSWER_WAIT {
                return Err(why);
            }
            sleep((begun.elapsed() / 20).min(SLOW_POLL)).await;
        }
        self.archivist = None;
        self.renewals = None;
        Ok(ServerObservation::from(State::Down))
    }

    fn forget_data(&mut self) {
        self.has_own_limits = false;
        self.accounts = None;
        self.known_term = None;
        self.early_query = None;
    }

    fn has_left_standby(&self) -> bool {
        self.files.as_ref().is_some_and(|files| !files.layout.data.join("standby.signal").exists())
    }

    async fn pause(&mut self, limit: Duration) {
        match &mut self.session {
            // Every process of the server ends at once when one crashes.
            Some(session) => timeout(limit, session.disturbed()).await.unwrap_or_default(),
            None => sleep(limit).await,
        }
    }

    async fn configure(&mut self, ctx: &Context) -> DriverResult<()> {
        if self
            .configured
            .as_ref()
            .is_some_and(|(database, copies)| *database == ctx.job.database && *copies == ctx.job.copies)
        {
            return Ok(());
        }
        let files = self.files(&ctx.job.database).await?;
        self.write_files(ctx, &files).await?;
        if self.closed_at(&files).is_some() {
            files.reload();
            return Ok(());
        }
        // A cancelled step may have written the files without a reload.
        let configured = self.configured.take();
        let loaded = self.ask(&files, "select pg_conf_load_time(), pg_reload_conf()").await?;
        let query = format!("select pg_conf_load_time() <> {}", escape_literal(loaded.text(0)));
        self.until(&files, &query, ANSWER_WAIT, "reload its configuration").await?;
        self.configured = configured;
        Ok(())
    }

    async fn try_settings(&mut self, ctx: &Context, replaced: &[String]) -> DriverResult<()> {
        let files = self.files(&ctx.job.database).await?;
        let settings = files.try_settings(ctx, replaced).await?;
        self.require_room_for_slots(&files, &settings).await
    }

    async fn freeze(&mut self, ctx: &Context) -> DriverResult<Position> {
        if let Some((position, _)) = self.frozen {
            return Ok(position);
        }
        let files = self.files(&ctx.job.database).await?;
        // No query can confirm that a closed server has stopped receiving.
        if self.closed_at(&files).is_some() && files.part() != ConfiguredRole::Frozen {
            self.stop(ctx).await?;
            self.start(ctx).await?;
        }
        if let Some(position) = self.closed_at(&files) {
            self.frozen = Some((position, position.offset));
            return Ok(position);
        }
        // A server that has just started needs no reload.
        if files.part() != ConfiguredRole::Frozen || !self.ask(&files, REPLAY).await?.is_true(0) {
            self.set_part(ctx, &files, ConfiguredRole::Frozen, "").await?;
        }
        self.ask(&files, "select pg_wal_replay_resume()").await?;
        let mut last = None;
        let mut unchanged = 0;
        loop {
            let row = self.await_replay(&files).await?;
            let received = row.lsn(1);
            let replayed = row.lsn(2);
            unchanged = if replayed == last { unchanged + 1 } else { 0 };
            // After a restart nothing counts as received. The rest can also be half a record, which is never replayed.
            if received <= replayed || unchanged == 3 {
                let mut position = self.position_at(&files, [received, replayed]).await?;
                position.offset = position.offset.max(received.unwrap_or_default());
                self.frozen = Some((position, replayed.unwrap_or_default()));
                return Ok(position);
            }
            // The server waits even before it has read what it received last. A reload wakes it.
            last = replayed;
            self.ask(&files, "select pg_reload_conf(), pg_sleep(0.02)").await?;
        }
    }

    async fn prepare_following(&mut self, ctx: &Context, source: &NodeName) {
        self.early_query.take_if(|query| !query.is_for(&ctx.job));
        let Ok(files) = self.files(&ctx.job.database).await else { return };
        if self.early_query.is_none() && files.part() == ConfiguredRole::Frozen {
            self.early_query = Some(EarlyQuery::start(ctx, files, source));
        }
    }

    async fn follow(&mut self, ctx: &Context, source: &NodeName) -> DriverResult<FollowAbility> {
        let files = self.files(&ctx.job.database).await?;
        let own = self.history(ctx, &files).await?;
        let answer = match self.early_query.take().filter(|query| query.is_for(&ctx.job)) {
            Some(query) => query.answer().await,
            None => files.ask_source(ctx, source).await,
        };
        let theirs = match answer {
            Ok(theirs) => theirs,
            Err(why) => return Ok(FollowAbility::Later(why)),
        };
        let fit = theirs.fit(&own);
        if !matches!(fit, FollowAbility::Follows { .. }) {
            return Ok(fit);
        }
        self.frozen = None;
        self.set_part(ctx, &files, ConfiguredRole::Follows(source.clone()), &Self::stream_from(ctx, &files, source))
            .await?;
        self.catches_up = theirs.is_standby;
        self.has_dropped_slots = false;
        // Another primary sets the password with a new salt, which is no change by an administrator.
        self.accounts = None;
        let History { timeline, end, .. } = theirs.history;
        Ok(FollowAbility::Follows { behind: theirs.is_standby.then_some(Position { timeline, offset: end }) })
    }

    async fn steer(&mut self, ctx: &Context) -> DriverResult<()> {
        let files = self.files(&ctx.job.database).await?;
        if self.closed_at(&files).is_some() {
            return Ok(());
        }
        if let Err(why) = self.check_rules(ctx, &files).await {
            tracing::warn!("database {}: cannot check the access rules: {why}", ctx.job.database.name);
        }
        self.tend_backups(ctx, &files);
        Box::pin(self.tend_slots(ctx, &files)).await;
        self.note_password(&ctx.job.database, &files).await;
        ctx.reporter.note(|figures| figures.local_settings = files.local_settings());
        ctx.reporter.note(|figures| figures.unused_file = files.unused_file(&ctx.job).map(Box::new));
        if self.survey.as_ref().is_none_or(JoinHandle::is_finished) {
            self.survey =
                Some(tokio::spawn(requirements::survey(files.clone(), ctx.job.database.port, ctx.reporter.clone())));
        }
        match &ctx.job.role {
            Role::Standby { source: Some(source), .. } => self.tend_standby(ctx, &files, source).await,
            _ => Ok(()),
        }
    }

    async fn rewind(&mut self, ctx: &Context, source: &NodeName, folder: &Folder) -> DriverResult<()> {
        let files = self.files(&ctx.job.database).await?;
        self.early_query = None;
        let own = self.history(ctx, &files).await?;
        let theirs = files.ask_source(ctx, source).await?;
        // After a restartpoint, the stop records the exact end of the log, which `pg_rewind` reads.
        let is_open = self.closed_at(&files).is_none();
        let ours = async {
            if is_open { self.query_within(&files, "checkpoint", WRITE_WAIT).await.map(drop) } else { Ok(()) }
        };
        tokio::try_join!(ours, files.checkpoint_source(ctx, source))?;
        self.stop(ctx).await?;
        files.save_log(&own, &theirs).await?;
        folder.set_unfinished(true).await?;
        if !is_open || files.control().await?.checkpoint_timeline() != Some(own.timeline) {
            files.recover_alone().await?;
        }
        files.rewind(ctx, source).await?;
        // The data is consistent only with log that the source has written during the rewind.
        self.start_standby(
            ctx,
            &files,
            ConfiguredRole::Follows(source.clone()),
            &Self::stream_from(ctx, &files, source),
        )
        .await
    }

    async fn copy(&mut self, ctx: &Context, source: &NodeName, into: &Path) -> DriverResult<()> {
        let files = self.files(&ctx.job.database).await?;
        self.forget_data();
        files.write_password(ctx)?;
        let begun = Instant::now();
        let theirs = loop {
            match files.ask_source(ctx, source).await {
                Ok(theirs) if !theirs.is_standby => break theirs,
                other if begun.elapsed() > ANSWER_WAIT => {
                    return Err(other.err().unwrap_or_else(|| "it is not promoted".into()));
                }
                _ => sleep((begun.elapsed() / 5).max(SLOW_POLL)).await,
            }
        };
        if theirs.version != u64::from(files.layout.version) {
            return Err(format!("it has PostgreSQL {}, and this node {}", theirs.version, files.layout.version));
        }
        files.copy(ctx, source, into).await
    }

    async fn promote(&mut self, ctx: &Context) -> DriverResult<()> {
        let files = self.files(&ctx.job.database).await?;
        if let Some((position, _)) = self.frozen {
            self.avoid_archived_timelines(ctx, &files, position.timeline).await?;
            self.frozen = None;
            files.account.append(&files.layout.data.join(history::file(position.timeline)), &history::new_mark())?;
        }
        if files.is_starting() {
            // No commit completes until the acknowledgers below are in force.
            files.generate(
                "role.conf",
                &ConfiguredRole::Promoting.text(ctx.job.node.0, &settings::synchronous(&[], true)),
            )?;
            let command = [&files.program("pg_ctl"), "promote", "--no-wait", "-D", &files.data()];
            let asked = files.account.run(&command, "", ANSWER_WAIT).await;
            // An earlier attempt may have got that far.
            if !self.has_left_standby() {
                asked?;
            }
            self.await_start(&files).await?;
        }
        self.set_acknowledgers(ctx, &files, ConfiguredRole::Promoting).await?;
        self.ask(&files, "select pg_promote(false) where pg_is_in_recovery()").await?;
        let promoted = format!("select not pg_is_in_recovery(), {PROMOTIONS}");
        let row = self.until(&files, &promoted, REPLAY_WAIT, "finish its promotion").await?;
        let new = format!("{:012x}", uuid::Uuid::new_v4().as_u64_pair().0 >> 16);
        let mut promotions: Vec<&str> = row.text(1).split_whitespace().chain([new.as_str()]).collect();
        promotions.drain(..promotions.len().saturating_sub(PROMOTIONS_KEPT * 2));
        self.ask(&files, &format!("comment on role {REPLICATOR} is {}", escape_literal(&promotions.join(" ")))).await?;
        // The survey repeats this, so a failure must not keep the database down.
        if let Err(why) = self.record_locales(ctx, &files).await {
            tracing::warn!("database {}: cannot record the versions of its locales: {why}", ctx.job.database.name);
        }
        let (names, waits) = acknowledgers(&ctx.job);
        let value = settings::synchronous(&names, waits);
        // Only a server that starts as the primary can lower these settings.
        if !files.generated("raised.conf").is_empty() {
            self.stop(ctx).await?;
            self.start_writable(ctx, &files, &value, &[]).await?;
        }
        self.has_own_limits = !self.look(ctx).await?.needs_restart;
        files.generate("role.conf", &ConfiguredRole::Primary.text(ctx.job.node.0, &value)).map(drop)
    }

    async fn require(&mut self, ctx: &Context) -> DriverResult<u64> {
        let files = self.files(&ctx.job.database).await?;
        self.set_acknowledgers(ctx, &files, ConfiguredRole::Primary).await?;
        let (names, waits) = acknowledgers(&ctx.job);
        if waits {
            // Each sender reloads by itself. Until then, a removed standby still completes commits.
            let names = escape_literal(&format!("{{\"{}\"}}", names.join("\",\"").to_lowercase()));
            let query = format!(
                "select not exists (select from pg_stat_replication \
                where sync_priority > 0 and lower(application_name) <> all ({names}::text[]))"
            );
            self.until(&files, &query, ANSWER_WAIT * 2, "apply the list of synchronous standbys").await?;
        }
        if waits && !self.commits_wait {
            // The checkpointer switches the waiting on. The first checkpoint may be one that it had already begun.
            self.query_within(&files, "checkpoint; checkpoint", WRITE_WAIT).await?;
            self.commits_wait = true;
        }
        self.ask(&files, "select pg_current_wal_flush_lsn()").await?.lsn(0).ok_or_else(|| "no log position".into())
    }

    async fn tend(&mut self, ctx: &Context) -> DriverResult<()> {
        let files = self.files(&ctx.job.database).await?;
        if self.write_files(ctx, &files).await? {
            self.ask(&files, "select pg_reload_conf()").await?;
        }
        // A copy that is away can catch up later without a new copy, until its slot reaches the limit.
        let slots: Vec<String> =
            ctx.job.copies.keys().filter(|id| **id != ctx.job.node.0).map(|id| settings::slot(*id)).collect();
        let create = format!(
            "select pg_create_physical_replication_slot(name, true) from unnest('{{{}}}'::name[]) name \
            where name not in (select slot_name from pg_replication_slots)",
            slots.join(",")
        );
        self.ask(&files, &format!("{}; {create}", drop_slots(&slots))).await?;
        self.create_accounts(ctx, &files).await?;
        self.note_write_refusal(&ctx.job.database, &files).await?;
        self.release_rows_of_absent_standbys(&files).await
    }

    async fn release(&mut self, database: &Database, was_primary: bool) -> DriverResult<()> {
        let files = self.files(database).await?;
        let data = &files.layout.data;
        self.housekeeping = None;
        files.end_tests().await?;
        backups::password::note_release(database);
        // `pg_ctl` can start a server whose unit is masked.
        if was_primary {
            folder::remove(data.join("standby.signal")).await?;
        }
        files.restore_auto_conf().await?;
        // The distribution's configuration has no limit for slots.
        for slot in node::databases::entries(&data.join("pg_replslot")) {
            if slot.file_name().is_some_and(|name| name.to_string_lossy().starts_with("rgmanager_")) {
                folder::remove(slot).await?;
            }
        }
        let Some(theirs) = &files.layout.unit else { return Ok(()) };
        unit::give_back(theirs, was_primary).await
    }
}

async fn open(files: &Files, replicates: bool) -> DriverResult<Session> {
    let postmaster = files.postmaster().ok_or("PostgreSQL is not running")?;
    Session::open(&postmaster.socket, replicates).await
}

fn silent(wait: Duration) -> String {
    format!("PostgreSQL did not respond for {} s", wait.as_secs())
}

/// The position of a standby. SQL shows only the timeline of the last checkpoint, which can be an earlier one.
async fn identify(files: &Files) -> DriverResult<Position> {
    let asked = async { open(files, true).await?.query("IDENTIFY_SYSTEM").await };
    let rows = timeout(ANSWER_WAIT, asked).await.map_err(|_| silent(ANSWER_WAIT))??;
    let position = rows.first().and_then(|row| Some(Position { timeline: row.number(1)?, offset: row.lsn(2)? }));
    position.ok_or_else(|| "the server did not report its position".into())
}

/// A password as a literal for `CREATE ROLE`. The server never sees the plain text.
async fn verifier(password: String) -> String {
    off_loop(move || escape_literal(&postgres_protocol::password::scram_sha_256(password.as_bytes()))).await
}

/// The statement that drops our unused slots, except these.
fn drop_slots(kept: &[String]) -> String {
    format!(
        "select pg_drop_replication_slot(slot_name) from pg_replication_slots \
        where slot_name ~ '^rgmanager_[0-9]+$' and not active and slot_name <> all ('{{{}}}'::name[])",
        kept.join(",")
    )
}

fn read_followers(job: &Job, offset: u64, rows: &[Row]) -> BTreeMap<NodeName, StandbyProgress> {
    let follower = |row: &Row| {
        let (_, node) = job.copies.iter().find(|(id, node)| settings::standby_name(**id, node) == row.text(0))?;
        let saved = row.lsn(1)?;
        let replayed = row.lsn(2)?;
        let lag_bytes = offset.saturating_sub(replayed);
        let lag_us = row.number(3).or((lag_bytes == 0).then_some(0));
        Some((node.clone(), StandbyProgress { saved, replayed, lag_bytes: Some(lag_bytes), lag_us }))
    };
    rows.iter().filter_map(follower).collect()
}
