//! Statements that change no data, but that a standby writes to its binary log when root runs them: `FLUSH PRIVILEGES`,
//! `ANALYZE TABLE`. They take the sequence numbers of the next commits, which ends the replay. The driver removes them
//! from the history, so that they cost no new copy.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::Mariadb;
use super::files::Files;
use super::history::History;
use super::session::{Log, literal};
use crate::databases::DriverResult;

const HARMLESS: [&str; 3] = ["flush ", "analyze table", "optimize table"];
const BOOKMARK_EVERY: Duration = Duration::from_secs(2);
const PAGE_EVENTS: usize = 10_000;
const PAGES_MAX: usize = 100;
/// The position of the first event of a file.
const START: u64 = 4;

/// A place in the binary log before which the standby had no writes of its own.
#[derive(Debug, Clone)]
pub(super) struct BinlogCheckpoint {
    file: String,
    position: u64,
    at: Instant,
}

/// `info`: a statement as `SHOW BINLOG EVENTS` prints it.
fn is_harmless(info: &str) -> bool {
    let statement = info.strip_prefix("use `").and_then(|rest| rest.split_once("`; ")).map_or(info, |(_, it)| it);
    let words = statement.split_whitespace().take(2).collect::<Vec<_>>().join(" ").to_ascii_lowercase();
    HARMLESS.iter().any(|start| words.starts_with(start))
}

impl Mariadb {
    /// The state of the binary log, after such statements are removed from that of a standby with a source.
    pub(super) async fn tidy_log(&mut self, files: &Files) -> DriverResult<Log> {
        let is_due = self.standby.has_source
            && self.standby.bookmark.as_ref().is_none_or(|it| it.at.elapsed() >= BOOKMARK_EVERY);
        let end = if is_due { self.ask(files, "SHOW MASTER STATUS").await?.pop() } else { None };
        let mut log = self.log(files).await?;
        if let Some(end) = end.filter(|_| !log.history.has_local_writes()) {
            let file = end.text("File").to_owned();
            let position = end.number("Position").unwrap_or(START);
            self.standby.bookmark = Some(BinlogCheckpoint { file, position, at: Instant::now() });
        }
        // A script can run the next statement meanwhile.
        for _ in 0..PAGES_MAX {
            if log.has_term
                || self.standby.has_vouched
                || !log.history.has_local_writes()
                || self.standby.written == log.history
            {
                break;
            }
            if !Box::pin(self.forget_maintenance(files, &log.history)).await? {
                self.standby.written = log.history.clone();
                break;
            }
            log = self.log(files).await?;
        }
        Ok(log)
    }

    /// Returns whether all local writes of this history are harmless.
    async fn forget_maintenance(&mut self, files: &Files, history: &History) -> DriverResult<bool> {
        let (clean, local) = history.split_local_writes();
        // The relay log lasts only while one thread runs, and the position must survive a crash without the binary log.
        let stream = self.stream(files).await?.filter(|it| it.0.text("Slave_IO_Running") != "No");
        if !stream.is_some_and(|stream| stream.applied().reaches(&clean)) {
            return Ok(false);
        }
        let harmless = self.harmless_writes(files).await.unwrap_or_default();
        if !local.into_iter().all(|gtid| harmless.contains(&gtid)) {
            return Ok(false);
        }
        self.ask(files, "STOP SLAVE SQL_THREAD").await?;
        if self.log(files).await?.history == *history {
            tracing::info!("{}: removing statements that change no data from the history of this replica", files.unit);
            self.standby.bookmark = None;
            self.ask(files, "RESET MASTER").await?;
            // This fails after another local statement. `gtid_slave_pos` has the position, too.
            drop(self.ask(files, &format!("SET GLOBAL gtid_binlog_state = '{}'", clean.state())).await);
        }
        self.ask(files, "START SLAVE SQL_THREAD").await.map(|_| true)
    }

    /// The GTIDs of such statements since the bookmark, or else in the last file.
    async fn harmless_writes(&mut self, files: &Files) -> DriverResult<BTreeSet<String>> {
        let logs = self.ask(files, "SHOW BINARY LOGS").await?;
        let marked = self
            .standby
            .bookmark
            .as_ref()
            .and_then(|mark| Some((logs.iter().position(|log| log.text("Log_name") == mark.file)?, mark.position)));
        let (mut place, mut position) = marked.unwrap_or((logs.len().saturating_sub(1), START));
        let mut harmless = BTreeSet::new();
        let mut gtid = None;
        for _ in 0..PAGES_MAX {
            let Some(name) = logs.get(place).map(|log| literal(log.text("Log_name"))) else { break };
            let events =
                self.ask(files, &format!("SHOW BINLOG EVENTS IN {name} FROM {position} LIMIT {PAGE_EVENTS}")).await?;
            for event in &events {
                let kind = event.text("Event_type");
                let info = event.text("Info");
                harmless.extend(gtid.take().filter(|_| kind == "Query" && is_harmless(info)));
                // A transaction with several statements has `BEGIN GTID`.
                gtid = info
                    .strip_prefix("GTID ")
                    .filter(|_| kind == "Gtid")
                    .and_then(|it| it.split(' ').next())
                    .map(str::to_owned);
            }
            let last = events.get(PAGE_EVENTS - 1).and_then(|event| event.number("Pos"));
            (place, position) = last.map_or((place + 1, START), |last| (place, last));
        }
        Ok(harmless)
    }
}
