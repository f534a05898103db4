//! The state that all handlers share, created once at startup.
//!
//! The other files of this folder have the leases of procedures, and the last start, stop or reboot.

mod claims;
pub(crate) mod last_operation;

use std::path::Path;
use std::sync::Arc;

use calls::receipts::Receipts;
use machine::atomic_files::FileError;
use management::wire::usage::Counters;
use model::ids::BootId;
use node::agents::catalogue::Catalogue;
use node::secrets::Secrets;
use tokio::sync::{Mutex, Semaphore, watch};
use tokio::time::Instant;

use self::claims::Claims;
use self::last_operation::Operations;
use super::host::{Host, Versions};
use super::options::Options;
use crate::auth::attempts::Attempts;
use crate::auth::pam::{self, PasswordChecks};
use crate::auth::pins::{PINS, PinError, Pins};
use crate::auth::tokens::Tokens;
use crate::control_socket::Rgmanager;
use crate::host::log::{Log, OwnLines};

/// Maximum concurrent status streams; each holds a connection to rgmanager.
const STREAMS_MAX: usize = 32;
/// Maximum concurrent fence tests; some devices accept one session only.
const FENCE_TESTS_MAX: usize = 4;
/// Maximum concurrent runs of `journalctl`; further requests wait until their timeout.
const LOG_READERS_MAX: usize = 4;

/// The parts of a running ricci.
#[derive(Debug)]
pub(super) struct App {
    pub(super) options: Options,
    pub(super) hostname: String,
    pub(super) boot_id: BootId,
    pub(super) pins: Pins,
    pub(super) tokens: Arc<Tokens>,
    pub(super) attempts: Attempts,
    pub(super) passwords: PasswordChecks,
    pub(super) rgmanager: Rgmanager,
    pub(super) host: Host,
    pub(super) operations: Operations,
    pub(super) catalogue: Catalogue,
    pub(super) versions: Versions,
    pub(super) log: Log,
    pub(super) secrets: Secrets,
    pub(super) streams: Arc<Semaphore>,
    pub(super) fence_tests: Semaphore,
    pub(super) log_readers: Semaphore,
    pub(super) meter: Meter,
    pub(super) claims: Claims,
    pub(super) receipts: Mutex<Receipts>,
    /// Held while the copy of a task is replaced.
    pub(super) keeping_task: Mutex<()>,
    pub(super) backups: rgmanager::BackupWork,
    /// Held while a step changes the storage of this node.
    pub(super) storage: Mutex<()>,
    /// Held while ldirectord checks real servers on request.
    pub(super) balancer_tests: Mutex<()>,
    /// Held while cluster.conf, corosync.conf or the key is replaced.
    pub(super) changing_files: Mutex<()>,
    /// Becomes true when ricci stops.
    pub(super) stopping: watch::Receiver<bool>,
}

/// Why ricci cannot start.
#[derive(Debug, thiserror::Error)]
pub(super) enum OpenError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Pins(#[from] PinError),
    #[error("cannot read the boot ID from {path}")]
    BootId {
        path: String,
        #[source]
        source: std::io::Error,
    },
}

impl App {
    /// Loads the saved state from the state folder.
    pub(super) fn open(options: Options, own: OwnLines, stopping: watch::Receiver<bool>) -> Result<Self, OpenError> {
        let boot_id = std::fs::read_to_string(&options.boot_id_file)
            .map_err(|source| OpenError::BootId { path: options.boot_id_file.display().to_string(), source })?;
        let host = Host::new(&options);
        Ok(Self {
            hostname: hostname(),
            boot_id: BootId(boot_id.trim().to_owned()),
            pins: Pins::open(options.state_dir.join(PINS))?,
            tokens: Arc::new(tokens(&options.state_dir)),
            attempts: Attempts::default(),
            passwords: pam::checks(),
            rgmanager: Rgmanager::at(options.socket.clone()),
            log: Log::new(&host, own),
            secrets: Secrets::beside(&options.conf),
            host,
            operations: Operations::open(&options.state_dir)?,
            catalogue: Catalogue::new(
                options.ocf_root.clone(),
                options.fence_dir.clone(),
                options.state_dir.join("agents.json"),
                Secrets::beside(&options.conf),
            ),
            versions: Versions::default(),
            streams: Arc::new(Semaphore::new(STREAMS_MAX)),
            fence_tests: Semaphore::new(FENCE_TESTS_MAX),
            log_readers: Semaphore::new(LOG_READERS_MAX),
            meter: Meter::default(),
            claims: Claims::default(),
            receipts: Mutex::default(),
            keeping_task: Mutex::new(()),
            backups: rgmanager::BackupWork::default(),
            storage: Mutex::new(()),
            balancer_tests: Mutex::new(()),
            changing_files: Mutex::new(()),
            stopping,
            options,
        })
    }
}

/// The folder of one-time tokens; `ricci token` opens it without the rest.
pub(super) fn tokens(state_dir: &Path) -> Tokens {
    Tokens::new(state_dir.join("tokens"))
}

/// The node's own name.
pub(super) fn hostname() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// The previous reading.
#[derive(Debug, Default)]
pub(super) struct Meter(pub(super) Mutex<Option<(Instant, Counters)>>);
