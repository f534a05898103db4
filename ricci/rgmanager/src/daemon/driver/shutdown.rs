//! How the driver leaves the cluster and ends.

use std::time::{Duration, Instant};

use engine::{Event, ExitReason};
use machine::systemd::systemctl;
use node::corosync;
use tokio::sync::{mpsc, oneshot};

use super::{BackgroundResult, DaemonExit, Driver, Reports};
use crate::membership::leaving::LeaveReporter;

/// How long to wait for the threads at exit.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the members wait for the daemon after a reload.
const JOIN_PATIENCE: Duration = Duration::from_secs(30);

/// How far the daemon is on its way out.
#[derive(Default)]
pub(super) struct Shutdown {
    pub(super) leaving: Option<LeaveReporter>,
    /// Clients that wait until the node has left.
    pub(super) waiters: Vec<oneshot::Sender<()>>,
    pub(super) exit: Option<DaemonExit>,
    /// This node must reset: the watchdog is no longer updated.
    pub(super) starving: bool,
    /// Until then, a successor joins before it leaves: only a member can leave without being fenced.
    joins_until: Option<Instant>,
    /// The engine has not received the request to leave yet.
    is_leave_pending: bool,
}

impl Shutdown {
    pub(super) fn new(is_successor: bool) -> Self {
        Self { joins_until: is_successor.then(|| Instant::now() + JOIN_PATIENCE), ..Self::default() }
    }
}

impl Driver {
    pub(super) fn leave(&mut self) {
        if self.shutdown.leaving.is_none() {
            self.watchdog.warn_without_end();
            self.shutdown.leaving = Some(LeaveReporter::begin(Instant::now()));
        }
        self.shutdown.is_leave_pending = true;
    }

    /// Called in every round of the loop. The reports of `LeaveReporter` keep the rounds coming.
    pub(super) fn pass_on_leave(&mut self) {
        let has_joined = self.engine.replicated().is_some();
        self.shutdown.joins_until.take_if(|until| has_joined || *until <= Instant::now());
        if self.shutdown.joins_until.is_none() && std::mem::take(&mut self.shutdown.is_leave_pending) {
            self.happen(Event::LeaveRequested);
        }
    }

    pub(super) fn report_leaving(&mut self) {
        let status = self.engine.status(self.clock.now());
        let Some(leaving) = &mut self.shutdown.leaving else { return };
        let Some(services) = leaving.report(Instant::now(), &status) else { return };
        let done = self.beside.clone();
        let systemctl = self.options.places.systemctl.clone();
        self.tasks.spawn(async move {
            if systemctl::is_shutting_down(&systemctl).await {
                let _ = done.send(BackgroundResult::Stuck(services)).await;
            }
        });
    }

    /// Flushes pending writes, answers waiting clients and leaves the group.
    pub(super) async fn end(mut self, mut reports: Reports) {
        self.publish();
        if let Some(events) = &mut reports.corosync
            && tokio::time::timeout(SHUTDOWN_TIMEOUT, to_the_end(events)).await.is_err()
        {
            tracing::warn!("corosync did not confirm that this node left the group");
        }
        drop(self.connection.handle.take());
        if let Some(report) = self.detection.last_report.take() {
            // The thread completes it by dropping the sender.
            let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, report).await;
        }
        Box::pin(self.poolers.before_exit()).await;
        for leaver in self.shutdown.waiters.drain(..) {
            // The client may have disconnected.
            let _ = leaver.send(());
        }
        self.clients.stop.cancel();
        if let Some(server) = self.clients.server.take()
            && tokio::time::timeout(SHUTDOWN_TIMEOUT, server).await.is_err()
        {
            tracing::warn!("the control socket did not close");
        }
        // Best effort: a new daemon replaces it anyway.
        let _ = std::fs::remove_file(&self.options.socket);
        self.tasks.shutdown().await;
        if self.options.places.sets_addresses {
            crate::resources::address::temporary::undo_all().await;
        }
        drop(reports);
        let disk = self.disk;
        if tokio::task::spawn_blocking(move || disk.finish()).await.is_err() {
            tracing::error!("cannot write the last files");
        }
    }
}

/// Services that keep running without a daemon, for its successor or because they failed to stop, are protected by
/// the watchdog.
pub(super) fn leaves_nothing_running(end: &DaemonExit) -> bool {
    match end {
        DaemonExit::Done(ExitReason::Left | ExitReason::ConfUnusable { .. }) => true,
        DaemonExit::Done(ExitReason::CorosyncLost { failed_to_stop }) => failed_to_stop.is_empty(),
        DaemonExit::Done(ExitReason::Restart) | DaemonExit::Stuck(_) => false,
    }
}

/// Discards events until the stream ends.
async fn to_the_end(events: &mut mpsc::Receiver<corosync::Event>) {
    while events.recv().await.is_some() {}
}
