//! Where runs of resources find their programs and keep their files.

use std::path::PathBuf;

use machine::systemd::{self, systemctl};
use node::secrets::Secrets;
use node::started_services;

use super::units::permits;
use crate::resources::orphaned_agents;

/// Where agents keep small state files that must not survive a boot. The packaged agents expect it to exist.
pub(crate) const AGENT_STATE: &str = "/run/resource-agents";
/// Contains `resource.d` and `lib`.
pub const OCF_ROOT: &str = "/usr/lib/ocf";

/// Paths. They differ from the defaults only in tests.
#[derive(Debug, Clone)]
pub struct SystemPaths {
    pub ocf_root: PathBuf,
    pub systemctl: PathBuf,
    /// The program that reads and writes for the tests of file systems.
    pub rgmanager: PathBuf,
    /// Where systemd reads temporary unit settings.
    pub unit_drop_ins: PathBuf,
    /// Where systemd reads lasting ones.
    pub unit_guards: PathBuf,
    /// The socket of systemd.
    pub systemd: PathBuf,
    /// Contains a file for every unit that may start here. Deleted by a reboot.
    pub permits: PathBuf,
    /// Contains a record of every started unit. Deleted by a reboot.
    pub servers: PathBuf,
    /// Contains a file for every started grouping. Deleted by a reboot.
    pub groupings: PathBuf,
    /// Contains a record of every run, for the next daemon after a crash. Deleted by a reboot.
    pub records: PathBuf,
    /// Contains the services started on this node, for the next daemon. Deleted by a reboot.
    pub started: PathBuf,
    /// The secrets that parameters refer to.
    pub secrets: Secrets,
    /// Checks whether another machine has an address; `None`: no check.
    pub ping: Option<PathBuf>,
    /// Whether this daemon sets and removes addresses itself (`address`); otherwise only agents do.
    pub sets_addresses: bool,
}

impl Default for SystemPaths {
    fn default() -> Self {
        Self {
            ocf_root: OCF_ROOT.into(),
            systemctl: systemctl::PATH.into(),
            rgmanager: machine::process::installed_program("rgmanager"),
            unit_drop_ins: "/run/systemd/system".into(),
            unit_guards: "/etc/systemd/system".into(),
            systemd: systemd::SOCKET.into(),
            permits: permits::FOLDER.into(),
            servers: "/run/cluster/servers".into(),
            groupings: "/run/cluster/groupings".into(),
            records: orphaned_agents::RECORDS.into(),
            started: started_services::FOLDER.into(),
            secrets: Secrets::default(),
            ping: None,
            sets_addresses: false,
        }
    }
}
