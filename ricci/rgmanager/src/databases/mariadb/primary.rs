//! The primary: its promotion, what its commits wait for, and how far its standbys are.
//!
//! MariaDB 10.11 does not show the positions of standbys, so the driver of the primary queries their servers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use engine::database::{Job, Role};
use model::ids::NodeName;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::files::{Files, ServerMarker};
use super::history::{History, primary_id};
use super::session::{Peer, Row, STREAM, Session, Stream};
use super::{ANSWER_WAIT, Mariadb, POLL, PollDeadline, READ_ONLY};
use crate::databases::DriverResult;
use crate::databases::server::{Context, StandbyProgress};

/// How long a look waits for a standby that has a session. A later answer counts in the next look.
const REPORT_WAIT: Duration = Duration::from_millis(100);
/// How long the first look of a new daemon waits. A standby that it misses stops being a guarantor.
const FIRST_REPORT_WAIT: Duration = Duration::from_secs(1);
/// A standby needs up to this time to connect with its other account.
const RECONNECT_WAIT: Duration = Duration::from_secs(2);
/// How long a connection may take to log in during a promotion. It may be that of a standby.
const LOGIN_WAIT: Duration = Duration::from_millis(200);
/// A confirmation that is on its way arrives within this time.
const CONFIRMATION_WAIT: Duration = Duration::from_millis(200);
/// How long standbys may take to receive the last commit of a primary that stops.
const LAST_COMMIT_WAIT: Duration = Duration::from_millis(500);
const STOP_ANSWER_WAIT: Duration = Duration::from_secs(5);

const WAIT_FOR_STANDBYS: &str = "SET GLOBAL rpl_semi_sync_master_timeout = 4294967295, \
    rpl_semi_sync_master_wait_no_slave = 1, rpl_semi_sync_master_enabled = 1";
const SESSIONS: &str = "FROM information_schema.processlist";

type QueryResult = DriverResult<(Session, Vec<Row>)>;

/// The primary's connection to the server of one standby.
#[derive(Default)]
pub(super) struct Probe {
    session: Option<Session>,
    /// A query that has not been answered yet, and until when a look waits for it.
    asked: Option<(Instant, JoinHandle<QueryResult>)>,
    seen: Option<(Instant, StandbyProgress)>,
}

/// A commit that waits for a standby.
#[derive(Debug, Clone, Copy)]
pub(super) struct WaitingCommit {
    query: u64,
    /// A standby with this offset has the commit.
    offset: u64,
    since: Instant,
}

fn acknowledgers(job: &Job) -> (BTreeSet<NodeName>, bool) {
    match &job.role {
        Role::Primary { acknowledgers, waits, .. } => (acknowledgers.clone(), *waits),
        _ => (BTreeSet::new(), true),
    }
}

impl Probe {
    fn begin(&mut self, peer: Peer, login_wait: Duration) {
        let kept = self.session.take();
        let until = Instant::now() + if kept.is_some() { REPORT_WAIT } else { login_wait };
        self.asked = Some((until, tokio::spawn(async move { peer.ask(kept, STREAM).await })));
    }

    /// `own`: the host of the primary, and the end of its log.
    async fn finish(&mut self, (host, offset): (&str, u64)) {
        let Some((until, asked)) = &mut self.asked else { return };
        let Ok(answer) = timeout(until.saturating_duration_since(Instant::now()), asked).await else { return };
        self.asked = None;
        let Ok(Ok((session, rows))) = answer else {
            self.seen = None;
            return;
        };
        self.session = Some(session);
        self.seen = match Stream::read(rows).filter(|stream| stream.flows() && stream.host() == host) {
            Some(stream) => {
                let saved = stream.received().offset();
                let replayed = stream.applied().offset();
                let lag = if replayed >= offset { Some(0) } else { stream.0.number("Seconds_Behind_Master") };
                let lag_us = lag.map(|seconds| seconds.saturating_mul(1_000_000));
                Some((Instant::now(), StandbyProgress { saved, replayed, lag_bytes: None, lag_us }))
            }
            None => self.seen.filter(|(at, _)| at.elapsed() < RECONNECT_WAIT * 2),
        };
    }
}

impl Mariadb {
    pub(super) async fn followers(&mut self, ctx: &Context, offset: u64) -> BTreeMap<NodeName, StandbyProgress> {
        let job = &ctx.job;
        let own = ctx.host(&ctx.job.node.1);
        self.primary.probes.retain(|node, _| job.copies.values().any(|copy| copy == node));
        for node in job.copies.values().filter(|node| **node != job.node.1) {
            let probe = self.primary.probes.entry(node.clone()).or_default();
            if probe.asked.is_none()
                && let Ok(peer) = Peer::of(ctx, node)
            {
                probe.begin(peer, if self.primary.knows_standbys { Duration::ZERO } else { FIRST_REPORT_WAIT });
            }
        }
        for probe in self.primary.probes.values_mut() {
            probe.finish((own.as_str(), offset)).await;
        }
        self.primary.knows_standbys = true;
        self.primary.probes.iter().filter_map(|(node, probe)| Some((node.clone(), probe.seen?.1))).collect()
    }

    /// Ends the present sessions of clients.
    pub(super) async fn end_sessions(&mut self, files: &Files) -> DriverResult<()> {
        let newest = self.ask(files, &format!("SELECT MAX(id) AS id {SESSIONS}")).await?;
        let query = format!(
            "SELECT id AS id, user = 'unauthenticated user' AS logs_in {SESSIONS} WHERE id <= {} \
            AND command NOT IN ('Killed', 'Daemon') AND user <> 'system user' AND user NOT RLIKE '^rgmanager(_|$)'",
            newest.first().and_then(|row| row.number("id")).unwrap_or_default()
        );
        let patience = PollDeadline::new(ANSWER_WAIT, "end the sessions of its clients");
        loop {
            let sessions = self.ask(files, &query).await?;
            if sessions.is_empty() {
                return Ok(());
            }
            for row in &sessions {
                if row.text("logs_in") != "1" || patience.begun.elapsed() > LOGIN_WAIT {
                    // The session may have ended by itself.
                    drop(self.query(files, &format!("KILL CONNECTION {}", row.text("id")), ANSWER_WAIT).await);
                }
            }
            patience.pause().await?;
        }
    }

    pub(super) async fn lead(&mut self, ctx: &Context, files: &Files) -> DriverResult<()> {
        self.halt(files).await?;
        // What this copy has is now the whole database, also after an accepted loss.
        files.set_unapplied(false).await?;
        self.primary.probes = BTreeMap::new();
        self.primary.knows_standbys = true;
        self.primary.waiting = None;
        self.events = Default::default();
        self.ask(files, &format!("SET GLOBAL server_id = {}", primary_id(ctx.job.term))).await?;
        // A session keeps the server ID with which it began.
        self.end_sessions(files).await?;
        // A dump has only the positions of the binary log, which is empty in a new copy. After an accepted loss, writes
        // to this standby become a part of the cluster's history.
        let history = self.log(files).await?.history;
        let logged = self.ask(files, "SELECT @@global.gtid_binlog_state AS gtids").await?;
        let logged = History::read(logged.first().map_or("", |row| row.text("gtids")));
        for domain in &(&history.domains() - &logged.domains()) | &history.local_domains() {
            self.log_nothing(files, primary_id(ctx.job.term), &domain.to_string()).await?;
        }
        self.admit(ctx, files).await?;
        if acknowledgers(&ctx.job).1 {
            self.ask(files, WAIT_FOR_STANDBYS).await?;
        }
        self.ask(files, "SET GLOBAL read_only = 0").await?;
        files.note(ServerMarker::Promoted, true)
    }

    /// Whether commits wait for a standby, and whether one is waiting now.
    async fn semi_sync(&mut self, files: &Files, wait: Duration) -> DriverResult<(bool, bool)> {
        let rows = self.query(files, "SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync_master_%s'", wait).await?;
        let value = |name: &str| rows.iter().find(|it| it.text("Variable_name") == name).map(|it| it.text("Value"));
        Ok((
            value("Rpl_semi_sync_master_status") == Some("ON"),
            value("Rpl_semi_sync_master_wait_sessions") != Some("0"),
        ))
    }

    /// Returns the offset that an acknowledger must reach.
    pub(super) async fn set_acknowledgers(&mut self, ctx: &Context, files: &Files) -> DriverResult<u64> {
        let (nodes, waits) = acknowledgers(&ctx.job);
        if !waits {
            self.ask(files, "SET GLOBAL rpl_semi_sync_master_enabled = 0").await?;
        }
        self.admit(ctx, files).await?;
        if waits && !self.semi_sync(files, ANSWER_WAIT).await?.0 {
            // The primary is still a guarantor, so commits need not wait while the first standby changes its account.
            let query =
                format!("SELECT id {SESSIONS} WHERE command = 'Binlog Dump' AND user RLIKE '^rgmanager_.*_sync$'");
            let patience = PollDeadline::new(RECONNECT_WAIT, "get a standby");
            while !nodes.is_empty() && self.ask(files, &query).await?.is_empty() && patience.pause().await.is_ok() {}
            self.ask(files, WAIT_FOR_STANDBYS).await?;
        }
        Ok(self.log(files).await?.history.offset())
    }

    /// Keeps commits waiting for a standby, but not for one that has them.
    pub(super) async fn steer_primary(&mut self, ctx: &Context, files: &Files) -> DriverResult<()> {
        let (nodes, waits) = acknowledgers(&ctx.job);
        let before = self.primary.waiting.take();
        let (is_on, has_waiting) = self.semi_sync(files, ANSWER_WAIT).await?;
        if waits && !is_on {
            tracing::warn!("database {}: semi-synchronous replication was off; enabling it", ctx.job.database.name);
            self.ask(files, WAIT_FOR_STANDBYS).await?;
        }
        if !has_waiting {
            return Ok(());
        }
        // A standby that reconnects does not confirm what it received before. That commit would wait forever, and all
        // later ones behind it. KILL QUERY ends the wait with success.
        let query = format!("SELECT query_id AS id {SESSIONS} WHERE state LIKE 'Waiting for semi-sync ACK%'");
        let Some(query) = self.ask(files, &query).await?.first().and_then(|row| row.number("id")) else {
            return Ok(());
        };
        let now = WaitingCommit { query, offset: self.log(files).await?.history.offset(), since: Instant::now() };
        let waiting = *self.primary.waiting.insert(before.filter(|before| before.query == query).unwrap_or(now));
        let saved = nodes.iter().filter_map(|node| Some(self.primary.probes.get(node)?.seen?.1.saved)).max();
        if waiting.since.elapsed() >= CONFIRMATION_WAIT && saved >= Some(waiting.offset) {
            // The confirmation may have arrived meanwhile.
            drop(self.query(files, &format!("KILL QUERY ID {query}"), ANSWER_WAIT).await);
        }
        Ok(())
    }

    /// Ends the writes, and lets the standbys receive the last one. Returns whether the server can shut down: a
    /// shutdown would complete the commits that no standby has confirmed, whereas a crash recovery can take them back.
    pub(super) async fn step_down(&mut self, ctx: &Context, files: &Files) -> bool {
        if self.query(files, READ_ONLY, STOP_ANSWER_WAIT).await.is_err() {
            return self.semi_sync(files, STOP_ANSWER_WAIT).await.is_ok_and(|(_, has_waiting)| !has_waiting);
        }
        let sent = async {
            while let Ok(offset) = self.log(files).await.map(|log| log.history.offset())
                && self.followers(ctx, offset).await.values().any(|standby| standby.saved < offset)
            {
                sleep(POLL).await;
            }
        };
        timeout(LAST_COMMIT_WAIT, sent).await.unwrap_or_default();
        true
    }
}
