//! Starts and stops this node's cluster software, and reboots the node or powers it off. Each operation is saved before
//! it is accepted, runs in one task, and resumes if ricci was killed. The node report shows the result. Only one runs at
//! a time; a reboot cancels any other.

use std::sync::Arc;
use std::time::Duration;

use machine::atomic_files;
use management::wire::api::{HostOperation, HostOperationKind};
use model::control_socket::SocketRequest;
use tokio::time::{Instant, sleep};

use super::conf;
use crate::app::App;
use crate::app::last_operation::{OperationRecord, Operations, State, StopScope, name};
use crate::clock::now_ms;
use crate::control_socket::LISTEN_POLL;
use crate::host::{Daemon, Host};
use crate::http::problem::ApiError;

/// Time to send the response before rebooting.
const REBOOT_PAUSE: Duration = Duration::from_millis(500);
/// Time for the manager to see that the cluster has stopped on all nodes. It may run on this one.
const POWER_OFF_PAUSE: Duration = Duration::from_secs(3);
/// rgmanager accepts a stop of the cluster at once.
const ACCEPT_WAIT: Duration = Duration::from_secs(10);
/// rgmanager listens as soon as it has read its configuration.
const LISTEN_WAIT: Duration = Duration::from_secs(30);

impl Operations {
    /// Accepts an operation. Repeating the running operation succeeds and changes nothing.
    pub(crate) async fn begin(
        &self,
        app: &Arc<App>,
        kind: HostOperationKind,
        at_boot: bool,
        origin: &str,
    ) -> Result<(), ApiError> {
        self.accept(app, (kind, StopScope::Node), at_boot, origin).await
    }

    /// Like `begin`, for a stop that may include more than this node's daemons.
    pub(crate) async fn begin_stop(
        &self,
        app: &Arc<App>,
        scope: StopScope,
        at_boot: bool,
        origin: &str,
    ) -> Result<(), ApiError> {
        self.accept(app, (HostOperationKind::Stop, scope), at_boot, origin).await
    }

    async fn accept(
        &self,
        app: &Arc<App>,
        (kind, scope): (HostOperationKind, StopScope),
        at_boot: bool,
        origin: &str,
    ) -> Result<(), ApiError> {
        let mut state = self.state.lock().await;
        if let Some(running) = state.running() {
            // --stopall also waits for a node that is stopping already.
            let is_same_end = (running.scope == StopScope::PowerOff) == (scope == StopScope::PowerOff);
            if running.operation.kind == kind && running.at_boot == at_boot && is_same_end {
                return Ok(());
            }
            if kind != HostOperationKind::Reboot {
                return Err(ApiError::refused(format!(
                    "the {} requested by {} is still in progress on this node; wait until it finishes",
                    name(running.operation.kind),
                    running.operation.origin,
                )));
            }
        }
        let operation =
            HostOperation { kind, origin: origin.to_owned(), since_ms: now_ms(), ended_ms: None, failure: None };
        let record = OperationRecord { operation, at_boot, boot_id: app.boot_id.clone(), scope };
        self.store(&record).await?;
        tracing::info!(origin, at_boot, "{} of this node accepted", name(kind));
        if let Some(task) = state.task.take() {
            task.abort();
        }
        self.launch(&mut state, app, record);
        Ok(())
    }

    /// At startup, resumes the accepted operation, then starts the cluster if this is a new boot and it is enabled.
    pub(crate) async fn resume(&self, app: &Arc<App>) -> Result<(), ApiError> {
        let mut state = self.state.lock().await;
        if let Some(mut record) = state.last.clone().filter(|record| record.operation.ended_ms.is_none()) {
            if record.boot_id == app.boot_id {
                tracing::info!(origin = record.operation.origin, "{} resumed", name(record.operation.kind));
                self.launch(&mut state, app, record);
            } else {
                record.operation.ended_ms = Some(now_ms());
                record.operation.failure = (!record.ends_boot()).then(|| {
                    "the node rebooted before the operation finished; repeat it if it is still needed".to_owned()
                });
                self.store(&record).await?;
                state.last = Some(record);
            }
        }
        let busy = state.running().is_some();
        drop(state);
        let seen = atomic_files::read(&self.boot_id_path)?;
        let new_boot = seen.is_none_or(|seen| seen != app.boot_id.0.as_bytes());
        if new_boot && !busy && app.host.starts_at_boot() {
            self.begin(app, HostOperationKind::Start, false, "start at boot").await?;
        }
        // Write this only after the start is accepted, so that a crash in between cannot lose the start.
        atomic_files::write_atomic(&self.boot_id_path, app.boot_id.0.as_bytes(), 0o600)?;
        Ok(())
    }

    fn launch(&self, state: &mut State, app: &Arc<App>, record: OperationRecord) {
        state.last = Some(record.clone());
        let app = Arc::clone(app);
        state.task = Some(tokio::spawn(async move {
            let outcome = carry_out(&app, &record).await;
            app.operations.end(record, outcome).await;
        }));
    }
}

/// The error is a message for the administrator.
async fn carry_out(app: &App, record: &OperationRecord) -> Result<(), String> {
    let host = &app.host;
    let told = |error: &dyn std::error::Error| model::chain(error);
    match record.operation.kind {
        HostOperationKind::Start => {
            let prepared = conf::prepare_start(app).await?;
            if record.at_boot {
                host.set_enabled(true).await.map_err(|error| told(&error))?;
            }
            start(app, Daemon::Corosync).await?;
            if prepared.has_qdevice {
                host.start_qdevice().await.map_err(|error| told(&error))?;
            }
            start(app, Daemon::Rgmanager).await?;
            wait_for_rgmanager(app).await
        }
        HostOperationKind::Stop => {
            if record.at_boot {
                host.set_enabled(false).await.map_err(|error| told(&error))?;
            }
            let powers_off = record.scope == StopScope::PowerOff;
            if record.scope != StopScope::Node {
                stop_all_members(app, powers_off).await;
            }
            host.stop(Daemon::Rgmanager).await.map_err(|error| told(&error))?;
            host.stop(Daemon::Corosync).await.map_err(|error| told(&error))?;
            if powers_off {
                sleep(POWER_OFF_PAUSE).await;
                host.power_off().await.map_err(|error| told(&error))?;
            }
            Ok(())
        }
        HostOperationKind::Reboot => {
            sleep(REBOOT_PAUSE).await;
            host.reboot().await.map_err(|error| told(&error))
        }
    }
}

/// Every node does this first, so that no service moves whichever node stops first. The request fails if rgmanager has
/// already left, or is of an earlier release; an ordinary stop follows in any case.
async fn stop_all_members(app: &App, powers_off: bool) {
    if let Err(error) = app.rgmanager.ask(&SocketRequest::StopCluster { powers_off }, ACCEPT_WAIT).await {
        tracing::debug!("rgmanager did not stop the other members: {}", model::chain(&error));
    }
}

/// systemd reports only that a start failed; the daemon's last log lines give the reason.
async fn start(app: &App, daemon: Daemon) -> Result<(), String> {
    let Err(error) = app.host.start(daemon).await else { return Ok(()) };
    let why = model::chain(&error);
    match (&app.host, app.log.last_words(daemon.name()).await) {
        (Host::Systemd(_), words) if !words.is_empty() => {
            Err(format!("{why}. Last lines of {}: {words}", daemon.name()))
        }
        _ => Err(why),
    }
}

async fn wait_for_rgmanager(app: &App) -> Result<(), String> {
    let until = Instant::now() + LISTEN_WAIT;
    while Instant::now() < until {
        if app.rgmanager.listens(LISTEN_POLL).await {
            return Ok(());
        }
        let state = app.host.state(Daemon::Rgmanager).await.map_err(|error| model::chain(&error))?;
        if !state.running {
            let said = app.log.last_words(Daemon::Rgmanager.name()).await;
            return Err(format!("rgmanager exited immediately after it started: {said}"));
        }
        sleep(LISTEN_POLL).await;
    }
    Err(format!(
        "rgmanager did not listen on {} within {} seconds; see its log",
        app.options.socket.display(),
        LISTEN_WAIT.as_secs()
    ))
}
