//! Servers that systemd runs: units, and the init scripts that end in one.
//!
//! `server` is the model that everything else uses: the units of a resource under their real names, and their
//! processes. It reads each `unit` over `bus`. `resource` starts and checks a server, with `liveness`, `record` and
//! `planned_work`; `stop` stops it; both give their `jobs` to `systemctl`. `drop_ins` and `permits` keep others from
//! starting it, and `boot` finds what would. `reloads` tells whether it runs with its present settings.

mod boot;
mod bus;
mod dpkg;
pub mod drop_ins;
mod jobs;
mod launch;
mod liveness;
mod names;
pub(crate) mod permits;
pub(crate) mod planned_work;
mod record;
mod reloads;
pub(super) mod remaining_processes;
mod resource;
mod server;
mod stop;
mod timers;
mod unit;

use std::path::Path;

pub use boot::{BootStart, UnsuitableUnits, unsuitable};
pub use bus::{Bus, BusError, SOCKET};
pub(crate) use bus::{UNITS_PATH, path_of};
pub use dpkg::{is_working as is_dpkg_working, package_files};
pub(crate) use jobs::{Jobs, is_shutting_down, succeeds};
pub(crate) use launch::{Command, Condition, Launch};
pub(crate) use liveness::LASTING;
pub(crate) use names::redirects;
pub use names::{is_needed_by_node, unit_of_script};
pub(crate) use record::ServerRecord;
pub use reloads::{LoadTimes, Reloads};
pub(crate) use resource::{Resource, Servers};
pub use server::Server;
pub use unit::Unit;

/// The unit of this daemon.
pub(crate) const OWN_UNIT: &str = "rgmanager.service";

/// Whether systemd runs on this machine (sd_booted(3)).
pub fn is_running() -> bool {
    Path::new("/run/systemd/system").is_dir()
}

/// Parses text as a message of systemd, a unit file and dpkg's database. Only for tests with malformed input.
pub(crate) fn read_output(text: &str) {
    bus::read_damaged(text.as_bytes());
    drop((names::declares_alias(text, "a.service"), dpkg::unfinished([text])));
}
