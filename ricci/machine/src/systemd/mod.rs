//! Reads systemd, and gives it commands.
//!
//! `server` is the model that everything else uses: the units of a resource under their real names, and their
//! processes. It reads each `unit` over `bus`. `boot` finds what would start a server without the cluster, `reloads`
//! whether it runs with its present settings, and `launch` how it would start. Commands go through `systemctl`.
//! Regular checks read stopped units through `unit_cache`.

mod boot;
mod bus;
mod launch;
mod listening;
mod names;
pub mod notify;
mod reloads;
mod server;
pub mod systemctl;
mod timers;
mod unit;
mod unit_cache;

use std::io;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use tokio::process::Child;

pub use boot::{BootStart, GUARD_FILE, UnsuitableUnits, unsuitable};
pub use bus::{ANSWER_WAIT, Bus, BusError, SOCKET, UNITS_PATH, path_of};
pub use launch::{Bind, Command, Condition, Launch};
pub use names::{groups_instances, is_needed_by_node, redirects, unit_of_script};
pub use reloads::{LoadTimes, Reloads};
pub use server::{Connections, Server, UNITS_MAX};
pub use unit::{Transition, Unit};

/// The recovery of a service waits meanwhile.
const SYNC_WAIT: Duration = Duration::from_secs(3);

/// Whether systemd runs on this machine (sd_booted(3)).
pub fn is_running() -> bool {
    Path::new("/run/systemd/system").is_dir()
}

/// Blocks.
pub fn is_virtual_machine() -> bool {
    let asked =
        std::process::Command::new("systemd-detect-virt").args(["--vm", "--quiet"]).stdin(Stdio::null()).status();
    asked.is_ok_and(|status| status.success())
}

/// Starts `journalctl`, with pipes for its outputs. It is killed if the child is dropped.
pub fn read_journal(arguments: &[String]) -> io::Result<Child> {
    tokio::process::Command::new("journalctl")
        .args(arguments)
        .env_clear()
        .env("PATH", "/usr/bin:/bin")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
}

/// Waits until journald has stored what programs have written so far, or until a short time has passed.
pub async fn sync_journal() {
    if let Ok(mut journalctl) = read_journal(&["--sync".to_owned()]) {
        drop(tokio::time::timeout(SYNC_WAIT, journalctl.wait()).await);
    }
}

/// Parses text as a message of systemd and as a unit file. Only for tests with malformed input.
pub fn read_output(text: &str) {
    bus::read_damaged(text.as_bytes());
    names::declares_alias(text, "a.service");
}
