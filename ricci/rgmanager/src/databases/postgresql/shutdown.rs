//! Stops the server without waiting for its clients, but lets it archive the end of its log.
//!
//! A fast shutdown waits until every sender's client has confirmed the last record. A promoted standby archives only
//! what it has written, so a segment that the previous primary does not archive is missing for good.

use std::time::{Duration, Instant};

use engine::database::Position;
use tokio::time::sleep;

use super::files::Files;
use super::settings::{ConfiguredRole, REPLICATOR};
use super::{ANSWER_WAIT, Postgresql};
use crate::databases::server::Context;
use crate::databases::{DriverResult, unit};

/// How long the client of a sender may take to confirm the last record.
const LAST_RECORD_WAIT: Duration = Duration::from_millis(500);
/// For the checkpoint that shortens a stop.
const CHECKPOINT_WAIT: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(100);

/// Ends the senders that hold up the stop of a primary. Returns when only its archiver has work left.
async fn end_senders(files: &Files) {
    let begun = Instant::now();
    let mut written = None::<Instant>;
    loop {
        sleep(POLL).await;
        if written.is_none() && files.control().await.is_ok_and(|control| control.last_record().is_some()) {
            written = Some(Instant::now());
        }
        let children = files.children();
        let archives = children.iter().any(|child| child.is("archiver"));
        let senders: Vec<_> = children.iter().filter(|child| child.is("walsender")).collect();
        if written.is_some() && archives && senders.is_empty() {
            return;
        }
        let is_overdue = written.is_some_and(|at| at.elapsed() >= LAST_RECORD_WAIT);
        // The last checkpoint waits for logical senders and base backups.
        let is_foreign =
            |title: &str| title.split(' ').nth(1) != Some(REPLICATOR) && begun.elapsed() >= LAST_RECORD_WAIT;
        senders.iter().filter(|sender| is_overdue || is_foreign(&sender.title)).for_each(|sender| sender.end());
        if is_overdue && !archives {
            unit::signal(&files.unit, "SIGQUIT").await;
        }
    }
}

impl Postgresql {
    /// Clients can still write during this checkpoint, but not during that of the stop.
    pub(super) async fn checkpoint(&mut self, files: &Files) {
        drop(self.query_within(files, "checkpoint", CHECKPOINT_WAIT).await);
        self.checkpointed = Some(Instant::now());
    }

    /// `leaves_archiver`: returns while the archiver of a primary still works, and notes that in `archives`.
    pub(super) async fn shut_down(&mut self, ctx: &Context, leaves_archiver: bool) -> DriverResult<Option<Position>> {
        self.archivist = None;
        self.deputy = None;
        self.renewals = None;
        if self.is_down {
            return Ok(None);
        }
        let files = self.files(&ctx.job.database).await?;
        let was_primary = files.part() == ConfiguredRole::Primary;
        if self.session.is_none() && !self.is_hung && files.postmaster().is_some_and(|it| it.status == "ready") {
            drop(self.query_within(&files, "select", ANSWER_WAIT).await);
        }
        if self.is_hung {
            // A clean stop would hold up the failover until the timeout of the unit. systemd kills the other processes.
            tracing::warn!("database {}: killing the server because it does not respond", ctx.job.database.name);
            unit::signal(&files.unit, "SIGKILL").await;
        } else if was_primary && self.session.is_some() {
            if self.checkpointed.take().is_none_or(|at| at.elapsed() > CHECKPOINT_WAIT) {
                self.checkpoint(&files).await;
            }
            // A restore needs a commit after its time.
            if ctx.job.database.backup().is_some() {
                drop(self.query_within(&files, "select pg_current_xact_id()", CHECKPOINT_WAIT).await);
            }
        }
        self.note_password(&ctx.job.database, &files).await;
        self.frozen = None;
        self.closed = None;
        self.session = None;
        if was_primary {
            // systemd sends the same signal, but only when systemctl has started.
            files.interrupt();
        }
        let archiving = async {
            end_senders(&files).await;
            if !leaves_archiver {
                std::future::pending::<()>().await;
            }
        };
        self.archives = tokio::select! {
            stopped = unit::stop(&files.unit) => stopped.map(|()| false)?,
            () = archiving => true,
        };
        self.is_down = !self.archives;
        let last = if was_primary { files.control().await.ok().and_then(|it| it.last_record()) } else { None };
        // The length of the last record is not recorded. A standby that has it is beyond its start.
        Ok(last.map(|(timeline, start)| Position { timeline, offset: start + 1 }))
    }
}
