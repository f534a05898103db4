//! Reads systemd, and gives it commands.
//!
//! `server` is the model that everything else uses: the units of a resource under their real names, and their
//! processes. It reads each `unit` over `bus`. `boot` finds what would start a server without the cluster, `reloads`
//! whether it runs with its present settings, and `launch` how it would start. Commands go through `systemctl`.

mod boot;
mod bus;
mod launch;
mod names;
mod reloads;
mod server;
pub mod systemctl;
mod timers;
mod unit;

use std::path::Path;

pub use boot::{BootStart, GUARD_FILE, UnsuitableUnits, unsuitable};
pub use bus::{ANSWER_WAIT, Bus, BusError, SOCKET, UNITS_PATH, path_of};
pub use launch::{Bind, Command, Condition, Launch};
pub use names::{groups_instances, is_needed_by_node, redirects, unit_of_script};
pub use reloads::{LoadTimes, Reloads};
pub use server::{Connections, Server, UNITS_MAX};
pub use unit::{Transition, Unit};

/// Whether systemd runs on this machine (sd_booted(3)).
pub fn is_running() -> bool {
    Path::new("/run/systemd/system").is_dir()
}

/// Parses text as a message of systemd and as a unit file. Only for tests with malformed input.
pub fn read_output(text: &str) {
    bus::read_damaged(text.as_bytes());
    names::declares_alias(text, "a.service");
}
