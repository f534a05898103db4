//! What the daemon is started with, and why a start can fail.

use std::path::PathBuf;

use machine::cgroup::Cgroups;
use model::conf::document::encoding::NotText;
use model::ids::NodeName;
use model::status::Alarm;
use node::conf::store::{FileError, Paths};
use node::corosync::query;
use node::fencing::fence_agents::FenceAgents;

use super::fencing::watchdog::WatchdogError;
use super::resources::paths::SystemPaths;

/// The options from `main`.
#[derive(Debug, Clone)]
pub struct Options {
    pub paths: Paths,
    pub socket: PathBuf,
    /// The folder of `dev` and `sys`: `/` except in tests.
    pub root: PathBuf,
    /// The cgroups, or why they are unavailable.
    pub cgroups: Result<Cgroups, String>,
    pub places: SystemPaths,
    pub fence_agents: FenceAgents,
    /// Writing `b` to it resets the machine: `/proc/sysrq-trigger`, or a file in tests.
    pub sysrq: PathBuf,
    /// Highest protocol version to use with the other members.
    pub protocol: u8,
    /// Leave the cluster in place of the previous daemon.
    pub leaves: bool,
    /// The previous daemon is known to have ended for a reload.
    pub follows_reload: bool,
}

/// Why the daemon could not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error("{} does not exist; create a cluster with luci or ccs first", path.display())]
    NoConf { path: PathBuf },
    #[error("cannot read {}", path.display())]
    ConfNotText {
        path: PathBuf,
        #[source]
        source: NotText,
    },
    #[error("cluster.conf, line {line}: {text}. See all errors with: ccs_config_validate")]
    ConfInvalid { line: String, text: String },
    /// Only an administrator can correct it.
    #[error("{}. {}", .0.cause, .0.remedy)]
    Refused(Box<Alarm>),
    #[error("cannot replace the packaged configuration of corosync")]
    Takeover(#[source] machine::atomic_files::FileError),
    #[error("cannot remove the record of the last leave")]
    CleanLeave(#[source] machine::atomic_files::FileError),
    #[error("cannot get the ID of this node from corosync; check it with: systemctl status corosync")]
    NoCorosync(#[source] query::QueryError),
    #[error("cannot unfence {node}; no services start on it. Check the devices in its <unfence> section")]
    Unfence { node: NodeName },
    #[error("cannot listen on {}", path.display())]
    Socket {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    #[error(transparent)]
    Watchdog(#[from] WatchdogError),
    #[error("cannot start a thread or handle signals")]
    System(#[from] std::io::Error),
}
