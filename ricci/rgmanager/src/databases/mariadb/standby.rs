//! A standby: how it connects to its source, and how it stops without losing what it has confirmed.
//!
//! A standby confirms a commit that is only in its relay log. The server drops that log when it restarts, when it
//! gets another source, and when one replication thread starts after both had stopped. So the driver applies the log
//! first. Where that is impossible, the copy is incomplete until it has caught up with a primary.

use std::time::{Duration, Instant};

use model::ids::NodeName;

use super::accounts::{replication_password, stream_user};
use super::files::{Files, ServerMarker};
use super::session::{LOG, Log, Peer, STREAM, Stream, literal};
use super::{Mariadb, PollDeadline, REPLAY_WAIT};
use crate::databases::DriverResult;
use crate::databases::replay_progress::ReplayProgress;
use crate::databases::server::{Context, FollowAbility};

/// The errors of the receiving thread: the source lacks the requested log; the account is locked.
const LOG_IS_GONE: u64 = 1236;
const ACCOUNT_IS_LOCKED: u64 = 4151;
/// A client's open transaction can block a replicated `ALTER TABLE` for this long.
const READER_GRACE: Duration = Duration::from_secs(1);
const TEND_EVERY: Duration = Duration::from_secs(10);

const WAITS_FOR_LOCK: &str =
    "SELECT id FROM information_schema.processlist WHERE user = 'system user' AND state LIKE 'Waiting for % lock'";

impl Mariadb {
    pub(super) async fn stream(&mut self, files: &Files) -> DriverResult<Option<Stream>> {
        self.ask(files, STREAM).await.map(Stream::read)
    }

    /// A long statement also holds up the replay, but that is no fault.
    pub(super) async fn replay_obstacle(&mut self, files: &Files, stream: Option<&Stream>) -> Option<String> {
        let applied = stream.map_or(0, |stream| stream.applied().offset());
        let has_more = stream.is_some_and(|stream| stream.received().offset() > applied);
        let is_blocked = self.standby.progress.stalled_for(applied, has_more) > ReplayProgress::STALL_LIMIT
            && self.ask(files, WAITS_FOR_LOCK).await.is_ok_and(|threads| !threads.is_empty());
        is_blocked.then(|| "its replay waits for the lock of a client; see there: SHOW PROCESSLIST".into())
    }

    /// Stops receiving, applies the relay log and forgets the source. Returns the error if the log cannot be applied.
    pub(super) async fn halt(&mut self, files: &Files) -> DriverResult<Option<String>> {
        self.tidy_log(files).await?;
        self.standby.has_vouched = false;
        let patience = PollDeadline::new(REPLAY_WAIT, "apply its relay log");
        // This restarts the applying thread, which keeps the relay log only while the other thread runs.
        while self.replay_memory_rows(files).await? {
            self.end_sessions(files).await?;
            patience.pause().await?;
        }
        let Some(stream) = self.stream(files).await? else { return Ok(None) };
        if !stream.applies() && stream.0.text("Slave_IO_Running") != "No" {
            self.ask(files, "START SLAVE SQL_THREAD").await?;
        }
        self.ask(files, "STOP SLAVE IO_THREAD").await?;
        let mut received = stream.received();
        let mut has_readers = true;
        let error = loop {
            let stream = self.stream(files).await?.ok_or("the source of this replica was removed")?;
            received.extend(&stream.received());
            if stream.applied().reaches(&received) {
                self.note_progress(files, &stream)?;
                break None;
            }
            if !stream.applies() {
                self.standby.goal = None;
                files.note(ServerMarker::Complete, false)?;
                break Some(stream.0.text("Last_SQL_Error").to_owned()).filter(|error| !error.is_empty());
            }
            if patience.begun.elapsed() > READER_GRACE && std::mem::take(&mut has_readers) {
                self.end_sessions(files).await?;
            }
            patience.pause().await?;
        };
        self.ask(files, "STOP SLAVE").await?;
        self.ask(files, "RESET SLAVE ALL").await?;
        Ok(error)
    }

    /// Starts the stream of a halted standby. `confirms`: in semi-synchronous mode, with the account for it.
    async fn connect(&mut self, ctx: &Context, files: &Files, host: &str, confirms: bool) -> DriverResult<()> {
        files.set_unapplied(true).await?;
        self.make_replay_strict(files).await?;
        let end = self.log(files).await?.history.end();
        let change = format!(
            "CHANGE MASTER TO master_host = {}, master_port = {}, master_user = '{}', master_password = '{}', \
            master_ssl = 1, master_ssl_verify_server_cert = 0, master_use_gtid = slave_pos, master_connect_retry = 1, \
            master_heartbeat_period = 2",
            literal(host),
            ctx.job.database.port,
            stream_user(ctx.job.node.0, confirms),
            replication_password(ctx)?,
        );
        let position = format!("SET GLOBAL gtid_slave_pos = '{end}'");
        let mode = format!("SET GLOBAL rpl_semi_sync_slave_enabled = {}", u8::from(confirms));
        for statement in [position.as_str(), mode.as_str(), change.as_str(), "START SLAVE"] {
            self.ask(files, statement).await?;
        }
        Ok(())
    }

    pub(super) async fn join(
        &mut self,
        ctx: &Context,
        files: &Files,
        source: &NodeName,
    ) -> DriverResult<FollowAbility> {
        let peer = Peer::of(ctx, source)?;
        let is_replaying = self.replay_memory_rows(files).await?;
        let stream = self.stream(files).await?.filter(|stream| stream.host() == peer.host);
        let error = stream.as_ref().and_then(|stream| stream.0.number("Last_IO_Errno"));
        // A login can take long, for example with slow DNS. `steer_standby` changes a locked account.
        if stream.as_ref().is_some_and(|it| {
            is_replaying || it.is_connecting() || it.flows() || (it.applies() && error == Some(ACCOUNT_IS_LOCKED))
        }) {
            return Ok(FollowAbility::Follows { behind: None });
        }
        let is_refused = error == Some(LOG_IS_GONE);
        let confirms = stream.is_none_or(|it| it.0.text("Master_User") != stream_user(ctx.job.node.0, false));
        if let Some(error) = self.halt(files).await? {
            return Ok(FollowAbility::NeedsCopy(format!("it cannot apply a commit: {error}")));
        }
        let own = self.log(files).await?.history;
        let Log { has_term, history, version, .. } = match peer.ask(None, LOG).await {
            Ok((_, rows)) => Log::read(&rows)?,
            Err(why) => return Ok(FollowAbility::Later(why)),
        };
        if let Err(why) = ctx.refuse_newer(source, version) {
            return Ok(FollowAbility::Later(why));
        }
        match (history.contains(&own), has_term) {
            (false, false) => {
                return Ok(FollowAbility::Later("it is not promoted, and is missing commits of this instance".into()));
            }
            (false, true) if own.has_local_writes() => return Ok(FollowAbility::Stray),
            (false, true) => {
                return Ok(FollowAbility::NeedsCopy(format!("it has commits that {source} does not have")));
            }
            (true, true) if is_refused => {
                return Ok(FollowAbility::NeedsCopy(format!("{source} no longer has the log")));
            }
            (true, _) => {}
        }
        // Before the stream flows: the copy can become a guarantor, and the primary can fail, before the next look.
        self.standby.goal = has_term.then(|| history.clone());
        self.connect(ctx, files, &peer.host, confirms).await?;
        Ok(FollowAbility::Follows { behind: (!has_term).then(|| history.position()) })
    }

    /// A primary has every commit that this copy has ever confirmed. With those, the copy is complete again.
    fn note_progress(&self, files: &Files, stream: &Stream) -> DriverResult<()> {
        let has_reached = self.standby.goal.as_ref().is_some_and(|goal| stream.received().reaches(goal));
        if has_reached && !files.has(ServerMarker::Complete) {
            files.note(ServerMarker::Complete, true)
        } else {
            Ok(())
        }
    }

    /// Changes to the account that the primary has unlocked, and notes when the copy has become complete.
    pub(super) async fn steer_standby(&mut self, ctx: &Context, files: &Files, source: &NodeName) -> DriverResult<()> {
        self.replay_memory_rows(files).await?;
        let stream = self.stream(files).await?.filter(|stream| stream.host() == ctx.host(source));
        let Some(stream) = stream else { return Ok(()) };
        let is_locked =
            stream.applies() && !stream.flows() && stream.0.number("Last_IO_Errno") == Some(ACCOUNT_IS_LOCKED);
        if self.standby.goal.is_none() && (is_locked || stream.flows()) && !files.has(ServerMarker::Complete) {
            let asked = Peer::of(ctx, source)?.ask(None, LOG).await.and_then(|(_, rows)| Log::read(&rows));
            self.standby.goal = asked.ok().filter(|log| log.has_term).map(|log| log.history);
        }
        if is_locked {
            let confirms = stream.0.text("Master_User") != stream_user(ctx.job.node.0, true);
            self.halt(files).await?;
            return self.connect(ctx, files, stream.host(), confirms).await;
        }
        if stream.flows() {
            self.note_progress(files, &stream)?;
        }
        if stream.flows() && !self.standby.has_vouched {
            self.check_local_writes(ctx, files, source).await?;
        }
        if self.standby.tended.is_none_or(|at| at.elapsed() >= TEND_EVERY) {
            self.standby.tended = Some(Instant::now());
            if let Err(why) = self.keep_house(ctx, files).await {
                tracing::warn!("database {}: {why}", ctx.job.database.name);
            }
        }
        Ok(())
    }

    /// Ends the stream of a standby that was written to. Otherwise it would flow until the next commit.
    async fn check_local_writes(&mut self, ctx: &Context, files: &Files, source: &NodeName) -> DriverResult<()> {
        let own = self.tidy_log(files).await?.history;
        if !own.has_local_writes() {
            return Ok(());
        }
        match Peer::of(ctx, source)?.ask(None, LOG).await.and_then(|(_, rows)| Log::read(&rows)) {
            Ok(theirs) if theirs.history.contains(&own) => self.standby.has_vouched = true,
            Ok(_) => drop(self.halt(files).await?),
            Err(_) => {}
        }
        Ok(())
    }
}
