//! Controls the node's daemons through systemd if it is running, otherwise directly. Both implementations support the
//! same fixed set of operations. Called by `operations` and by the node report.
//!
//! The other files of this folder read the logs of these daemons, and run programs for the steps of procedures.

mod direct;
pub(crate) mod log;
pub(crate) mod programs;
mod reboot;
mod systemd;

use std::path::{Path, PathBuf};
use std::time::Duration;

use machine::atomic_files::{FileError, FileIdentity};
use machine::process::{ProcessError, capture};
use management::wire::api::DaemonState;

use super::options::{InitChoice, Options};
use direct::DirectInit;
use systemd::Systemd;

/// The cluster daemons of a node, in start order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Daemon {
    Corosync,
    Rgmanager,
}

impl Daemon {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Corosync => "corosync",
            Self::Rgmanager => "rgmanager",
        }
    }

    /// rgmanager stops its services first, which can take long. corosync only announces that it is leaving.
    fn stop_wait(self) -> Duration {
        match self {
            Self::Corosync => Duration::from_secs(30),
            Self::Rgmanager => Duration::from_secs(15 * 60),
        }
    }
}

/// Why a daemon did not start or stop.
#[derive(Debug, thiserror::Error)]
pub(super) enum HostError {
    #[error("{name} is not installed at {path}; install it on this node and try again", path = path.display())]
    NotInstalled { name: &'static str, path: PathBuf },
    #[error(
        "cluster.conf contains a quorum device, but corosync-qdevice is not installed on this node. Install the \
         package corosync-qdevice, then start the cluster again"
    )]
    NoQdevice,
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Process(#[from] ProcessError),
    #[error("{command} failed with {code}: {said}; see the log of this node")]
    Failed { command: String, code: String, said: String },
    #[error("{name} exited immediately after it started: {said}")]
    Died { name: &'static str, said: String },
    #[error("{name} was not ready within {seconds} seconds; see the log of this node")]
    NotReady { name: &'static str, seconds: u64 },
    #[error("{name} did not stop within {seconds} seconds; see the log of this node")]
    StillRuns { name: &'static str, seconds: u64 },
    #[error("cannot signal {name}")]
    Signal {
        name: &'static str,
        #[source]
        source: std::io::Error,
    },
    #[error("cannot power off a node without systemd; run ccs --stopall --nodisable, then shut it down manually")]
    NoPowerOff,
    #[error("the kernel refused to reboot")]
    Reboot(#[source] std::io::Error),
}

/// The node's init.
#[derive(Debug)]
pub(super) enum Host {
    Systemd(Systemd),
    Direct(Box<DirectInit>),
}

impl Host {
    pub(super) fn new(options: &Options) -> Self {
        let systemd = match options.init {
            InitChoice::Systemd => true,
            InitChoice::Direct => false,
            InitChoice::Auto => Path::new("/run/systemd/system").is_dir(),
        };
        if systemd { Self::Systemd(Systemd) } else { Self::Direct(Box::new(DirectInit::new(options))) }
    }

    /// Starts a daemon and waits until it is ready; does nothing if it is already running.
    pub(super) async fn start(&self, daemon: Daemon) -> Result<(), HostError> {
        match self {
            Self::Systemd(systemd) => systemd.start(daemon).await,
            Self::Direct(direct) => direct.start(daemon).await,
        }
    }

    /// Stops a daemon and waits until it exits. Never kills: a killed rgmanager would leave services running.
    pub(super) async fn stop(&self, daemon: Daemon) -> Result<(), HostError> {
        match self {
            Self::Systemd(systemd) => systemd.stop(daemon).await,
            Self::Direct(direct) => direct.stop(daemon).await,
        }
    }

    /// Whether the cluster starts here at boot.
    pub(super) async fn set_enabled(&self, enabled: bool) -> Result<(), HostError> {
        match self {
            Self::Systemd(systemd) => systemd.set_enabled(enabled).await,
            Self::Direct(direct) => direct.set_enabled(enabled).await,
        }
    }

    /// The current state of the daemon, without its version.
    pub(super) async fn state(&self, daemon: Daemon) -> Result<DaemonState, HostError> {
        match self {
            Self::Systemd(systemd) => systemd.state(daemon).await,
            Self::Direct(direct) => direct.state(daemon).await,
        }
    }

    /// Reboots the node. Returns once the reboot has started.
    pub(super) async fn reboot(&self) -> Result<(), HostError> {
        match self {
            Self::Systemd(systemd) => systemd.reboot().await,
            Self::Direct(direct) => direct.reboot().await,
        }
    }

    /// Only an init can unmount the disks and end the other programs.
    pub(super) fn check_power_off(&self) -> Result<(), HostError> {
        match self {
            Self::Systemd(_) => Ok(()),
            Self::Direct(_) => Err(HostError::NoPowerOff),
        }
    }

    /// Shuts the node down. Returns once the shutdown has started.
    pub(super) async fn power_off(&self) -> Result<(), HostError> {
        match self {
            Self::Systemd(systemd) => systemd.power_off().await,
            Self::Direct(_) => Err(HostError::NoPowerOff),
        }
    }

    /// Whether ricci itself must start the cluster after a boot.
    pub(super) fn starts_at_boot(&self) -> bool {
        match self {
            Self::Systemd(_) => false,
            Self::Direct(direct) => direct.enabled(),
        }
    }

    /// Starts corosync-qdevice, and enables it at boot if corosync is enabled. It stops with corosync. Without it, the
    /// configured quorum device never votes.
    pub(super) async fn start_qdevice(&self) -> Result<(), HostError> {
        match self {
            Self::Systemd(systemd) => systemd.start_qdevice().await,
            Self::Direct(direct) => direct.start_qdevice().await,
        }
    }

    /// Log files of the daemons; `None` if they log to the journal.
    pub(super) fn log_files(&self) -> Option<Vec<(&'static str, PathBuf)>> {
        match self {
            Self::Systemd(_) => None,
            Self::Direct(direct) => {
                Some([Daemon::Corosync, Daemon::Rgmanager].map(|each| (each.name(), direct.log_file(each))).to_vec())
            }
        }
    }
}

/// A working program prints its version immediately.
const VERSION_WAIT: Duration = Duration::from_secs(2);

/// Program versions, queried once per file.
#[derive(Debug, Default)]
pub(super) struct Versions {
    known: tokio::sync::Mutex<std::collections::HashMap<PathBuf, (FileIdentity, Option<String>)>>,
}

impl Versions {
    /// The version that `program flag` prints, if it does so quickly.
    pub(super) async fn of(&self, program: &Path, flag: &str) -> Option<String> {
        let identity = FileIdentity::of(program)?;
        if let Some((of, version)) = self.known.lock().await.get(program)
            && *of == identity
        {
            return version.clone();
        }
        let version = capture(program, &[flag], VERSION_WAIT).await.ok().and_then(|ended| find_version(&ended.stdout));
        self.known.lock().await.insert(program.to_owned(), (identity, version.clone()));
        version
    }
}

/// The first word of the first line that begins with a digit: `… version '3.1.7'`, `rgmanager 0.1.0`.
fn find_version(text: &str) -> Option<String> {
    let words = text.lines().next()?.split(|c: char| c.is_whitespace() || c == '\'' || c == '"');
    words.into_iter().find(|word| word.starts_with(|c: char| c.is_ascii_digit())).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_is_parsed_from_program_output() {
        assert_eq!(
            find_version("Corosync Cluster Engine, version '3.1.7'\nCopyright (c) 2006").as_deref(),
            Some("3.1.7")
        );
        assert_eq!(find_version("rgmanager 0.1.0\n").as_deref(), Some("0.1.0"));
        assert_eq!(find_version("error\n"), None);
    }
}
