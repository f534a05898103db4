//! Daemons under systemd, controlled through `systemctl`: it reports more clearly than D-Bus and needs no library.

use std::path::Path;
use std::time::Duration;

use machine::systemd::systemctl;
use management::wire::api::DaemonState;

use super::{Daemon, HostError};

const QDEVICE: &str = "corosync-qdevice.service";
/// Timeout for queries. systemd does not respond while it reloads its units, which takes seconds on a busy node.
const ASK_WAIT: Duration = Duration::from_secs(25);
/// `TimeoutStartSec` of the units is 90 s.
const START_WAIT: Duration = Duration::from_secs(120);

/// systemd.
#[derive(Debug)]
pub(crate) struct Systemd;

impl Systemd {
    pub(super) async fn start(&self, daemon: Daemon) -> Result<(), HostError> {
        succeed(&["start", unit(daemon)], START_WAIT).await
    }

    pub(super) async fn start_qdevice(&self) -> Result<(), HostError> {
        if !self.is_loaded(QDEVICE).await? {
            return Err(HostError::NoQdevice);
        }
        succeed(&["start", QDEVICE], START_WAIT).await?;
        // It requires corosync: enabled alone it would start corosync at boot.
        if self.state(Daemon::Corosync).await?.enabled_at_boot {
            succeed(&["enable", QDEVICE], START_WAIT).await?;
        }
        Ok(())
    }

    pub(super) async fn stop(&self, daemon: Daemon) -> Result<(), HostError> {
        succeed(&["stop", unit(daemon)], daemon.stop_wait()).await
    }

    pub(super) async fn set_enabled(&self, enabled: bool) -> Result<(), HostError> {
        let verb = if enabled { "enable" } else { "disable" };
        if !enabled && self.is_loaded(QDEVICE).await? {
            succeed(&["disable", QDEVICE], START_WAIT).await?;
        }
        succeed(&[verb, unit(Daemon::Corosync), unit(Daemon::Rgmanager)], START_WAIT).await
    }

    pub(super) async fn state(&self, daemon: Daemon) -> Result<DaemonState, HostError> {
        let arguments = &["show", "--property=LoadState,ActiveState,SubState,Result,UnitFileState", unit(daemon)];
        let shown = systemctl::run_at(Path::new(systemctl::PATH), arguments, ASK_WAIT).await?;
        let has = |line: &str| shown.stdout.lines().any(|each| each == line);
        // rgmanager's unit pauses here before it restarts.
        let has_failed = has("SubState=stop-post") && !has("Result=success");
        let is_stopping = has("ActiveState=deactivating") && !has_failed;
        Ok(DaemonState {
            installed: has("LoadState=loaded"),
            running: has("ActiveState=active") || is_stopping || has("ActiveState=reloading"),
            enabled_at_boot: has("UnitFileState=enabled") || has("UnitFileState=enabled-runtime"),
            version: None,
        })
    }

    async fn is_loaded(&self, unit: &str) -> Result<bool, HostError> {
        let shown =
            systemctl::run_at(Path::new(systemctl::PATH), &["show", "--property=LoadState", unit], ASK_WAIT).await?;
        Ok(shown.stdout.trim() == "LoadState=loaded")
    }

    pub(super) async fn reboot(&self) -> Result<(), HostError> {
        succeed(&["reboot"], START_WAIT).await
    }

    pub(super) async fn power_off(&self) -> Result<(), HostError> {
        succeed(&["poweroff"], START_WAIT).await
    }
}

fn unit(daemon: Daemon) -> &'static str {
    match daemon {
        Daemon::Corosync => "corosync.service",
        Daemon::Rgmanager => "rgmanager.service",
    }
}

async fn succeed(arguments: &[&str], wait: Duration) -> Result<(), HostError> {
    let ended = systemctl::run_at(Path::new(systemctl::PATH), arguments, wait).await?;
    if ended.is_success() {
        return Ok(());
    }
    Err(HostError::Failed {
        command: format!("systemctl {}", arguments.join(" ")),
        code: ended.code.map_or_else(|| "a signal".to_owned(), |code| format!("status {code}")),
        said: ended.stderr.trim().to_owned(),
    })
}
