//! Queries on standbys. The primary keeps the rows that they need, and they must not stop the replay for good.

use std::time::{Duration, Instant};

use tokio::time::{sleep, timeout};

use super::files::Files;
use super::session::Row;
use super::{ANSWER_WAIT, POLL, Postgresql, REPLAY, REPLAY_WAIT, SLOW_POLL, open, silent};
use crate::databases::DriverResult;
use crate::databases::replay_progress::ReplayProgress;

/// The server cancels a query that blocks its replay, but a session notices that only when its client reads again.
const END_STALLED: &str = "select count(pg_terminate_backend(pid)) from pg_stat_activity \
    where backend_type = 'client backend' and state = 'active' and wait_event = 'ClientWrite'";
/// For the server's own cancellation.
const CANCEL_WAIT: Duration = Duration::from_secs(2);

const ABANDONED_SLOTS: &str = "select slot_name, pg_current_wal_flush_lsn() from pg_replication_slots \
    where slot_name ~ '^rgmanager_[0-9]+$' and not active and xmin is not null";

/// What a standby reports about its replay.
pub(super) struct Replay {
    pub(super) received: u64,
    pub(super) replayed: u64,
    /// `max_standby_streaming_delay`; `None`: queries may delay it forever.
    pub(super) delay_ms: Option<u64>,
}

impl Postgresql {
    /// Returns the obstacle of a standby whose replay stands still.
    pub(super) async fn watch_replay(&mut self, files: &Files, replay: Replay) -> DriverResult<Option<String>> {
        let stalled = self.progress.stalled_for(replay.replayed, replay.received > replay.replayed && !self.is_paused);
        if replay.delay_ms.is_some_and(|delay| stalled > Duration::from_millis(delay) + CANCEL_WAIT) {
            self.end_stalled_readers(files).await?;
        }
        let advice = "a client's query may block it: see pg_stat_activity and max_standby_streaming_delay";
        let is_stuck = stalled > ReplayProgress::STALL_LIMIT + CANCEL_WAIT * 2;
        Ok(is_stuck.then(|| format!("its replay makes no progress; {advice}")))
    }

    /// Returns the answer to `REPLAY` when a frozen standby has replayed its log.
    pub(super) async fn await_replay(&mut self, files: &Files) -> DriverResult<Row> {
        let begun = Instant::now();
        let mut progress = ReplayProgress::default();
        loop {
            let row = self.ask(files, REPLAY).await?;
            if row.is_true(0) {
                return Ok(row);
            }
            if begun.elapsed() > REPLAY_WAIT {
                return Err(format!("PostgreSQL did not replay its log within {} s", REPLAY_WAIT.as_secs()));
            }
            if progress.stalled_for(row.lsn(2).unwrap_or_default(), true) > CANCEL_WAIT {
                self.end_stalled_readers(files).await?;
            }
            sleep((begun.elapsed() / 20).clamp(POLL, SLOW_POLL)).await;
        }
    }

    async fn end_stalled_readers(&mut self, files: &Files) -> DriverResult<()> {
        if let Some(count @ 1..) = self.ask(files, END_STALLED).await?.number(0) {
            tracing::warn!("{}: the replay is blocked; ended {count} sessions whose clients do not read", files.unit);
        }
        Ok(())
    }

    /// The slot of a standby that is away would keep the primary from vacuuming any table.
    pub(super) async fn release_rows_of_absent_standbys(&mut self, files: &Files) -> DriverResult<()> {
        for slot in self.query_within(files, ABANDONED_SLOTS, ANSWER_WAIT).await? {
            let released = async { open(files, true).await?.release_rows(slot.text(0), slot.text(1)).await };
            timeout(ANSWER_WAIT, released).await.map_err(|_| silent(ANSWER_WAIT))??;
        }
        Ok(())
    }
}
