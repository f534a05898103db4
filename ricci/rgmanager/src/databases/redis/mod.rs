//! The driver of Redis and Valkey: asynchronous replication over TLS, with an append-only file on every copy.
//!
//! Redis lets a primary replace the data of its standbys without any check. Every server therefore starts as a standby
//! of nobody, and a standby follows a primary only after `position` has shown that it loses nothing by that.

mod drain;
mod files;
mod limits;
mod position;
mod settings;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use engine::database::Position;
use model::conf::services::databases::Database;
use model::ids::NodeName;
use model::status::UnusedFile;
use node::databases::redis::{self as installed, Layout, Session};
use node::databases::{Contents, beside};
use tokio::net::UnixStream;
use tokio::time::{sleep, timeout};

use self::files::{Files, RECORD, write_record};
use self::position::{PositionRecord, ServerInfo, TITLE, TermRecord};
use self::settings::{ADMINISTRATOR, Logins, NOBODY, REPLICATOR};
use super::folder::{self, Folder, text};
use super::server::{ANSWER_WAIT, Context, FollowAbility, Server, ServerObservation, State, local_setting};
use super::switchover::{ClientSession, DrainStage};
use super::{DriverResult, unit};

/// For loading or saving all data.
const LOAD_WAIT: Duration = Duration::from_secs(6 * 3600);
/// A server that has not stepped down by then is killed.
const STEP_DOWN_WAIT: Duration = Duration::from_secs(10);
/// How long standbys may take to confirm the last write of a primary that steps down, in milliseconds.
const LAST_WRITE_WAIT: &str = "2000";
/// With `appendfsync everysec`, a write is on the disk after this time.
const SYNCED_AFTER: Duration = Duration::from_secs(2);
/// Redis has no notification for the end of a start.
const POLL: Duration = Duration::from_millis(5);
const SLOW_POLL: Duration = Duration::from_millis(200);
const COMPARE_EVERY: Duration = Duration::from_secs(10);

const FREEZE: &[&str] = &["REPLICAOF", NOBODY[0], NOBODY[1]];
const LOOK: &[&[&str]] =
    &[&["CONFIG", "GET", TITLE], &["INFO", "server", "clients", "memory", "persistence", "replication"]];
/// Also makes a primary refuse all writes.
const STANDBYS_NEEDED: &str = "min-replicas-to-write";

/// Only for tests with damaged text.
pub(super) fn read_output(text: &str) {
    drop(ServerInfo::read(text).map(|info| (info.fit(info.record(), 1), info.followers(), info.next_title(1))));
    let _ = (PositionRecord::read(text), installed::version(text), installed::value(text, "dir"));
    let _ = installed::is_empty_snapshot(text.as_bytes());
    let _ = drain::Client::read(text);
    let mut session = Session::new(tokio::io::join(text.as_bytes(), tokio::io::sink()));
    drop(futures_util::FutureExt::now_or_never(session.run(LOOK)));
}

/// Everything here can be found again after a restart of the daemon.
#[derive(Default)]
pub(super) struct Redis {
    /// With the attribute `directory` for which it was found.
    layout: Option<(Option<String>, Layout)>,
    files: Option<Files>,
    session: Option<Session<UnixStream>>,
    is_down: bool,
    needs_restart: bool,
    configured: Option<(BTreeMap<String, String>, Logins)>,
    /// A position that is recorded when it has reached the disk.
    unsynced: Option<(Instant, Position)>,
    /// When the distribution's file was last compared with the server.
    compared: Option<Instant>,
}

impl Redis {
    fn layout(&mut self, database: &Database) -> DriverResult<Layout> {
        let directory = database.attribute("directory");
        if let Some((_, layout)) = self.layout.as_ref().filter(|(known, _)| known.as_deref() == directory) {
            return Ok(layout.clone());
        }
        let missing = || format!("{} is not installed on this node", database.kind.title());
        let layout = Layout::find(database.kind.name(), directory).ok_or_else(missing)?;
        self.layout = Some((directory.map(str::to_owned), layout.clone()));
        Ok(layout)
    }

    async fn files(&mut self, database: &Database) -> DriverResult<Files> {
        let layout = self.layout(database)?;
        if let Some(files) = self.files.as_ref().filter(|files| files.layout == layout) {
            return Ok(files.clone());
        }
        Ok(self.files.insert(Files::new(layout, database).await?).clone())
    }

    /// A cancelled or failed request drops the session, so that its answer cannot be taken for the next one.
    async fn ask_within(&mut self, files: &Files, commands: &[&[&str]], wait: Duration) -> DriverResult<Vec<String>> {
        let kept = self.session.take();
        let asked = async {
            let mut session = match kept {
                Some(session) => session,
                None => {
                    let mut session = Session::new(UnixStream::connect(files.socket()).await?);
                    let password = files.administrator_password();
                    session.run(&[&["AUTH", ADMINISTRATOR, &password]]).await?;
                    session
                }
            };
            let values = session.run(commands).await?;
            Ok::<_, std::io::Error>((session, values))
        };
        let silent = |_| format!("the server did not respond for {} s", wait.as_secs());
        let (session, values) = timeout(wait, asked).await.map_err(silent)?.map_err(text)?;
        self.session = Some(session);
        Ok(values)
    }

    /// For commands that can be repeated. A client can end our session.
    async fn ask(&mut self, files: &Files, commands: &[&[&str]]) -> DriverResult<Vec<String>> {
        let begun = Instant::now();
        match self.ask_within(files, commands, ANSWER_WAIT).await {
            Err(_) if begun.elapsed() < ANSWER_WAIT => self.ask_within(files, commands, ANSWER_WAIT).await,
            other => other,
        }
    }

    /// `None`: no process is left.
    async fn info(&mut self, files: &Files) -> DriverResult<Option<ServerInfo>> {
        let begun = Instant::now();
        while !self.is_down {
            let why = match self.ask_within(files, LOOK, ANSWER_WAIT).await {
                Ok(values) => {
                    return Ok(Some(ServerInfo::read(&values.join("\n")).ok_or("the server reports no position")?));
                }
                Err(why) => why,
            };
            self.is_down = !unit::is_active(&files.unit).await?;
            if !self.is_down && begun.elapsed() >= ANSWER_WAIT {
                return Err(why);
            }
            sleep((begun.elapsed() / 20).min(SLOW_POLL)).await;
        }
        Ok(None)
    }

    /// Waits until the server has loaded its data and is in a state that `is_done` accepts.
    async fn until(&mut self, files: &Files, is_done: fn(&ServerInfo) -> bool) -> DriverResult<ServerInfo> {
        let begun = Instant::now();
        loop {
            match self.info(files).await? {
                Some(info) if !info.is_loading() && is_done(&info) => return Ok(info),
                Some(_) if begun.elapsed() > LOAD_WAIT => {
                    return Err(format!("the server is still loading; see: journalctl -u {}", files.unit));
                }
                Some(_) => sleep((begun.elapsed() / 20).clamp(POLL, SLOW_POLL)).await,
                None => {
                    let why = unit::last_words(&files.unit, &["# ", ">>> "]).await;
                    return Err(format!("the server has stopped: {why}"));
                }
            }
        }
    }

    async fn launch(&mut self, files: &Files, lines: &str, record: PositionRecord) -> DriverResult<ServerInfo> {
        self.is_down = false;
        self.needs_restart = false;
        self.session = None;
        self.unsynced = None;
        let title = settings::line(TITLE, &TermRecord::at_start(record).to_string());
        files.launch(&format!("{lines}{title}")).await?;
        self.until(files, |_| true).await
    }

    /// Makes a standby stop receiving. A transfer that it is loading is complete, and counts.
    async fn frozen(&mut self, files: &Files) -> DriverResult<ServerInfo> {
        let begun = Instant::now();
        loop {
            let info = self.until(files, |_| true).await?;
            if !info.is_primary() && info.source().is_none() {
                return require_log(info);
            }
            match self.ask(files, &[FREEZE]).await {
                Err(why) if !why.starts_with("LOADING") || begun.elapsed() > LOAD_WAIT => return Err(why),
                _ => {}
            }
        }
    }

    /// Ends all writes. Returns whether the server was the primary, and its state afterwards.
    async fn step_down(&mut self, files: &Files) -> DriverResult<(bool, ServerInfo)> {
        let info = self.info(files).await?.filter(|info| !info.is_loading()).ok_or("the server is not ready")?;
        if info.is_primary() {
            let standbys = info.followers().values().filter(|(_, silent)| *silent <= 1).count().to_string();
            // WAIT waits for the last write of its own session. A message is replicated, but not refused.
            let commands: [&[&str]; 6] = [
                &["CONFIG", "SET", STANDBYS_NEEDED, "1000"],
                &["CLIENT", "KILL", "TYPE", "pubsub"],
                &["PUBLISH", ADMINISTRATOR, "demotion"],
                &["WAIT", &standbys, LAST_WRITE_WAIT],
                FREEZE,
                &["CLIENT", "KILL", "TYPE", "normal"],
            ];
            self.ask_within(files, &commands, ANSWER_WAIT).await?;
        }
        Ok((info.is_primary(), self.frozen(files).await?))
    }

    /// Its append-only file has everything but the writes of the last moment.
    async fn kill(&mut self, files: &Files) -> DriverResult<()> {
        if !self.is_down {
            unit::signal(&files.unit, "SIGKILL").await;
        }
        self.end(files).await
    }

    async fn end(&mut self, files: &Files) -> DriverResult<()> {
        self.session = None;
        if !self.is_down {
            unit::stop(&files.unit).await?;
        }
        self.is_down = true;
        Ok(())
    }

    /// Keeps the record close behind the server. After a power failure of all nodes, it decides on the primary.
    async fn update_record(&mut self, files: &Files, info: &ServerInfo) {
        // The server runs on after its folder was emptied.
        if !info.is_logged() || !files.layout.has_log() {
            self.unsynced = None;
            return;
        }
        let (since, position) = *self.unsynced.get_or_insert((Instant::now(), info.record().position));
        if since.elapsed() < SYNCED_AFTER || info.number("aof_pending_bio_fsync") != 0 {
            return;
        }
        self.unsynced = Some((Instant::now(), info.record().position));
        let record = PositionRecord::at_least(position);
        if files.record() != record
            && let Err(why) = write_record(&files.layout.data, record).await
        {
            tracing::debug!("{why}");
        }
    }

    /// The settings in the distribution's file that neither cluster.conf nor the server has.
    async fn unused_file(&mut self, database: &Database) -> DriverResult<Option<UnusedFile>> {
        let files = self.files(database).await?;
        let Some(layout) = Layout::find(database.kind.name(), database.attribute("directory")) else { return Ok(None) };
        let mut arguments = Vec::new();
        for (name, value) in layout.own_settings() {
            if !database.settings.keys().any(|it| it.eq_ignore_ascii_case(&name))
                && self.ask(&files, &[&["CONFIG", "GET", &name]]).await?.get(1) != Some(&value)
            {
                arguments.push(format!("{name}={}", local_setting(&name, &value, false).value));
            }
        }
        Ok((!arguments.is_empty()).then(|| UnusedFile { path: layout.config_file.display().to_string(), arguments }))
    }

    /// Replaces the snapshot with the contents of the append-only file.
    async fn save_snapshot(&mut self, files: &Files, database: &Database) -> DriverResult<()> {
        let lines = format!("{}port 0\n", settings::lines(&files.accepted(database).await.0));
        self.launch(files, &lines, PositionRecord::default()).await?;
        self.ask_within(files, &[&["SAVE"]], LOAD_WAIT).await.map(drop)
    }
}

/// A transfer that fails to load leaves a server without data, and with the append-only file off.
fn require_log(info: ServerInfo) -> DriverResult<ServerInfo> {
    match info.has_log() || info.is_loading() {
        true => Ok(info),
        false => Err("the server has turned its append-only file off, and may have lost its data".into()),
    }
}

impl Server for Redis {
    fn folder(&mut self, database: &Database) -> DriverResult<(PathBuf, Contents)> {
        let layout = self.layout(database)?;
        let contents = match layout.contents() {
            // Redis would start empty. Only a new copy has no append-only file yet.
            Contents::Managed { database: name }
                if name == database.name && !layout.has_log() && !is_unfinished(&layout.data) =>
            {
                Contents::Fresh
            }
            other => other,
        };
        Ok((layout.data, contents))
    }

    async fn claim(&mut self, ctx: &Context) -> DriverResult<()> {
        let layout = self.layout(&ctx.job.database)?;
        let Some(theirs) = &layout.unit else { return Ok(()) };
        if unit::is_active(theirs).await? {
            layout.save_at_stop().await;
        }
        unit::mask(theirs).await
    }

    async fn create(&mut self, ctx: &Context) -> DriverResult<()> {
        let files = self.files(&ctx.job.database).await?;
        let layout = &files.layout;
        if layout.contents() == Contents::Data
            && !layout.snapshot().exists()
            && !layout.log_folder().exists()
            && !layout.has_log()
        {
            return Err(format!("{} contains other files; use an empty directory", layout.data.display()));
        }
        files.account.create_folder(&layout.data)?;
        unit::relabel(&layout.data).await?;
        files.set_stale_log_aside()?;
        // A record of an earlier database would outrank later terms.
        folder::remove(layout.data.join(RECORD)).await?;
        self.start(ctx).await?;
        self.stop(ctx).await.map(drop)
    }

    async fn start(&mut self, ctx: &Context) -> DriverResult<()> {
        let files = self.files(&ctx.job.database).await?;
        let logins = Logins::of(ctx)?;
        let (accepted, warning) = files.accepted(&ctx.job.database).await;
        ctx.warn(warning);
        files.set_in_force(&accepted)?;
        let record = files.record();
        if record.is_exact {
            write_record(&files.layout.data, PositionRecord::at_least(record.position)).await?;
        }
        let lines =
            format!("{}{}", settings::lines(&accepted), logins.required(ctx, &files.certificates(&logins).await?));
        self.configured = Some((ctx.job.database.settings.clone(), logins));
        if !self.launch(&files, &lines, record).await?.has_log() {
            self.ask(&files, &[&["CONFIG", "SET", "appendonly", "yes"]]).await?;
            let has_ended = |info: &ServerInfo| info.is_logged() || info.text("aof_last_bgrewrite_status") != "ok";
            if !self.until(&files, has_ended).await?.is_logged() {
                return Err(format!("cannot write the append-only file; see: journalctl -u {}", files.unit));
            }
        }
        Ok(())
    }

    async fn end_idle_sessions(&mut self, ctx: &Context, stage: DrainStage) -> DriverResult<Vec<ClientSession>> {
        let files = self.files(&ctx.job.database).await?;
        let list = self.ask(&files, &[&["CLIENT", "LIST"]]).await?.concat();
        let clients = Vec::from_iter(list.lines().filter_map(drain::Client::read));
        let kills =
            Vec::from_iter(clients.iter().filter(|it| it.may_end(stage)).map(|it| ["CLIENT", "KILL", "ID", it.id]));
        if !kills.is_empty() {
            self.ask(&files, &Vec::from_iter(kills.iter().map(|kill| &kill[..]))).await?;
        }
        Ok(clients.iter().map(|it| it.session).collect())
    }

    async fn demote(&mut self, ctx: &Context) -> DriverResult<Option<Position>> {
        let files = self.files(&ctx.job.database).await?;
        // A restart would cost a full transfer.
        match timeout(STEP_DOWN_WAIT, self.step_down(&files)).await {
            Ok(Ok(_)) => Ok(None),
            _ => self.kill(&files).await.map(|()| None),
        }
    }

    async fn stop(&mut self, ctx: &Context) -> DriverResult<Option<Position>> {
        let files = self.files(&ctx.job.database).await?;
        let Ok(Ok((was_primary, info))) = timeout(STEP_DOWN_WAIT, self.step_down(&files)).await else {
            return self.kill(&files).await.map(|()| None);
        };
        self.end(&files).await?;
        // The server syncs the file when it stops.
        let is_saved = info.is_logged() && write_record(&files.layout.data, info.record()).await.is_ok();
        Ok((is_saved && was_primary).then(|| info.record().position))
    }

    async fn look(&mut self, ctx: &Context) -> DriverResult<ServerObservation> {
        let files = self.files(&ctx.job.database).await?;
        let Some(info) = self.info(&files).await? else { return Ok(ServerObservation::from(State::Down)) };
        let info = require_log(info)?;
        ctx.note_version(info.version());
        self.update_record(&files, &info).await;
        if let Err(why) = self.admit_standbys(ctx, &files, &info).await {
            tracing::debug!("database {}: cannot change maxclients: {why}", ctx.job.database.name);
        }
        let is_copy = |node: &NodeName| ctx.job.copies.values().any(|copy| copy == node);
        let state = if info.is_primary() {
            let followers = info.followers().into_iter().filter(|(node, _)| is_copy(node));
            State::Primary { offset: info.offset(), standbys: followers.map(|(node, it)| (node, it.0)).collect() }
        } else if info.accepts_writes() {
            State::Promoting
        } else if info.is_loading() && info.source().is_none() {
            State::Starting
        } else {
            let host =
                info.source().filter(|_| info.text("master_link_status") == "up" && info.title.term == ctx.job.term);
            let source = host.and_then(|host| ctx.job.copies.values().find(|node| ctx.host(node) == host));
            let PositionRecord { position, is_exact } = info.record();
            // Nothing is acknowledged before the first promotion.
            State::Standby { position, is_complete: is_exact || ctx.job.term == 0, receives_from: source.cloned() }
        };
        let refuses = info.text("aof_last_write_status") == "err";
        let write_error = refuses.then(|| "the server cannot write its append-only file".to_owned());
        let write_refusal = limits::write_refusal(&info, &files);
        Ok(ServerObservation {
            needs_restart: self.needs_restart,
            write_error,
            write_refusal,
            ..ServerObservation::from(state)
        })
    }

    async fn pause(&mut self, limit: Duration) {
        match &mut self.session {
            Some(session) => timeout(limit, session.disturbed()).await.unwrap_or_default(),
            None => sleep(limit).await,
        }
    }

    async fn configure(&mut self, ctx: &Context) -> DriverResult<()> {
        // A missing secret is no reason to end a running server.
        let logins = Logins::of(ctx).or_else(|why| self.configured.clone().map(|(_, logins)| logins).ok_or(why))?;
        let wanted = (ctx.job.database.settings.clone(), logins);
        if self.configured.as_ref() == Some(&wanted) {
            return Ok(());
        }
        let files = self.files(&ctx.job.database).await?;
        let logins = &wanted.1;
        self.configured = None;
        let tls = files.certificates(logins).await?;
        let [client, replication] = [&logins.client, &logins.replication].map(|it| settings::password_rule(it));
        let commands: [&[&str]; 4] = [
            &["ACL", "SETUSER", "default", "resetpass", &client],
            &["ACL", "SETUSER", REPLICATOR, "resetpass", &replication],
            &["CONFIG", "SET", "masterauth", &logins.replication],
            &["CONFIG", "SET", "tls-cert-file", &tls.own, "tls-key-file", &tls.own, "tls-ca-cert-file", &tls.trusted],
        ];
        self.ask(&files, &commands).await?;
        let (accepted, warning) = files.accepted(&ctx.job.database).await;
        let mut in_force = files.in_force();
        ctx.warn(warning);
        for (name, value) in &accepted {
            if in_force.get(name) != Some(value) && self.ask(&files, &[&["CONFIG", "SET", name, value]]).await.is_ok() {
                in_force.insert(name.clone(), value.clone());
                files.set_in_force(&in_force)?;
            }
        }
        // Some settings cannot change in a running server, and no command restores a default.
        self.needs_restart = in_force != accepted;
        self.configured = Some(wanted);
        Ok(())
    }

    async fn try_settings(&mut self, ctx: &Context, replaced: &[String]) -> DriverResult<()> {
        let mut database = ctx.job.database.clone();
        let files = self.files(&database).await?;
        self.require_databases(&files, &database.settings).await?;
        database.settings.retain(|name, _| replaced.contains(name));
        files.accepted(&database).await.1.map_or(Ok(()), Err)
    }

    async fn steer(&mut self, ctx: &Context) -> DriverResult<()> {
        if self.compared.is_none_or(|at| at.elapsed() >= COMPARE_EVERY) {
            self.compared = Some(Instant::now());
            match self.unused_file(&ctx.job.database).await {
                Ok(unused) => ctx.reporter.note(|figures| figures.unused_file = unused.map(Box::new)),
                Err(why) => tracing::debug!("database {}: cannot read its settings: {why}", ctx.job.database.name),
            }
        }
        Ok(())
    }

    async fn freeze(&mut self, ctx: &Context) -> DriverResult<Position> {
        let files = self.files(&ctx.job.database).await?;
        Ok(self.frozen(&files).await?.record().position)
    }

    async fn follow(&mut self, ctx: &Context, source: &NodeName) -> DriverResult<FollowAbility> {
        let files = self.files(&ctx.job.database).await?;
        let host = ctx.host(source);
        let term = ctx.job.term;
        // The stream may be down because the replication password has changed.
        self.configure(ctx).await?;
        // Redis connects again by itself, and a transfer must not be interrupted.
        if self.info(&files).await?.is_some_and(|info| info.source() == Some(host.as_str()) && info.title.term == term)
        {
            return Ok(FollowAbility::Follows { behind: None });
        }
        let own = self.frozen(&files).await?;
        let theirs =
            files.ask_source(ctx, source).await.and_then(|it| ctx.refuse_newer(source, it.version()).map(|()| it));
        let fit = theirs.map_or_else(FollowAbility::Later, |theirs| theirs.fit(own.record(), term));
        if matches!(fit, FollowAbility::Follows { .. }) {
            let title = own.next_title(term).to_string();
            let port = settings::replication_port(ctx.job.database.port);
            let port = port.to_string();
            self.ask(&files, &[&["CONFIG", "SET", TITLE, &title], &["REPLICAOF", &host, &port]]).await?;
        }
        Ok(fit)
    }

    async fn rewind(&mut self, _: &Context, _: &NodeName, _: &Folder) -> DriverResult<()> {
        Err("this server cannot take writes back".into())
    }

    async fn copy(&mut self, ctx: &Context, source: &NodeName, into: &Path) -> DriverResult<()> {
        let files = self.files(&ctx.job.database).await?;
        let begun = Instant::now();
        let theirs = loop {
            match files.ask_source(ctx, source).await {
                Ok(theirs) if theirs.is_primary() => break theirs,
                other if begun.elapsed() > ANSWER_WAIT => {
                    return Err(other.err().unwrap_or_else(|| "it is not promoted".into()));
                }
                _ => sleep((begun.elapsed() / 5).max(SLOW_POLL)).await,
            }
        };
        let printed = files.account.run(&[&files.layout.program("server"), "--version"], "", ANSWER_WAIT).await?;
        ctx.note_version(installed::version(&printed).map(Into::into));
        ctx.refuse_newer(source, theirs.version())?;
        files.copy(ctx, source, into, theirs.number("used_memory_dataset")).await?;
        write_record(into, PositionRecord::at_least(Position { timeline: theirs.title.term, offset: 0 })).await
    }

    async fn promote(&mut self, ctx: &Context) -> DriverResult<()> {
        let files = self.files(&ctx.job.database).await?;
        let title = self.frozen(&files).await?.next_title(ctx.job.term).to_string();
        let needed = files.in_force().remove(STANDBYS_NEEDED).unwrap_or_else(|| "0".into());
        let commands: [&[&str]; 2] =
            [&["CONFIG", "SET", TITLE, &title, STANDBYS_NEEDED, &needed], &["REPLICAOF", "NO", "ONE"]];
        self.ask(&files, &commands).await.map(drop)
    }

    async fn require(&mut self, ctx: &Context) -> DriverResult<u64> {
        let files = self.files(&ctx.job.database).await?;
        Ok(self.until(&files, |_| true).await?.offset())
    }

    async fn tend(&mut self, ctx: &Context) -> DriverResult<()> {
        // The contents of a secret can change without a new job.
        self.configure(ctx).await
    }

    async fn release(&mut self, database: &Database, was_primary: bool) -> DriverResult<()> {
        let files = self.files(database).await?;
        let layout = &files.layout;
        folder::remove(layout.data.join(RECORD)).await?;
        // By default, the distribution's server loads only the snapshot.
        if layout.has_log() && !layout.uses_log() {
            let saved = self.save_snapshot(&files, database).await;
            self.end(&files).await?;
            folder::remove(files.run.clone()).await?;
            saved.map_err(|why| format!("cannot save a snapshot; the data is in the append-only file: {why}"))?;
            folder::remove(layout.log_folder()).await?;
        }
        let Some(theirs) = &layout.unit else { return Ok(()) };
        unit::give_back(theirs, was_primary).await
    }
}

fn is_unfinished(data: &Path) -> bool {
    beside(&data.canonicalize().unwrap_or_else(|_| data.to_owned()), "unfinished").exists()
}
