//! The daemon around the engine. `daemon` has the loop that sends reports to the engine and carries out its actions;
//! every other folder is an adapter of that loop. Only the engine decides where services run.

mod alarms;
mod client_checks;
pub mod conf;
mod connectivity;
pub mod control;
pub mod daemon;
mod databases;
#[cfg(test)]
#[path = "../../tests/rgmanager/fake_systemd.rs"]
mod fake_systemd;
mod fast_detection;
pub mod fencing;
pub mod membership;
mod options;
mod prerequisites;
pub mod readiness;
#[cfg(test)]
mod released;
pub mod resources;
pub mod ricci_sockets;
pub mod service_files;
pub mod take_over;
mod without_fencing;

use resources::kernel_events;
use resources::output::{cause, masking, ports};

pub use client_checks::passes_client_check;
pub use databases::{BackupRequest, BackupWork, reindex};
pub use fencing::watchdog::watchdog_problem;

/// Reads a text as what systemctl prints and as what the kernel reports. Only for tests with damaged text.
#[doc(hidden)]
pub fn read_output(text: &str) {
    machine::read_output(text);
    ports::read_output(text);
    readiness::trials::read_output(text);
    service_files::read_output(text);
    fencing::own_bmc::read_address(text);
    databases::read_output(text);
    for operation in [engine::Operation::Start, engine::Operation::Monitor] {
        let cause = cause::cause(&masking::mask_log(text, &[]), operation);
        assert!(cause.len() <= cause::CAUSE_BYTES_MAX && !cause.contains(char::is_control), "{cause:?}");
    }
    kernel_events::mounts::parse(text);
}

/// Reads bytes as the answer of every kind of server to a client check, and as a packet of another node. Only for
/// tests with damaged answers.
#[doc(hidden)]
pub fn read_answer(bytes: &[u8]) {
    client_checks::read_answer(bytes);
    fast_detection::read_packet(bytes);
    without_fencing::read_packet(bytes);
}
