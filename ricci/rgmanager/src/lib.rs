//! The daemon around the engine. `daemon` has the loop that sends reports to the engine and carries out its actions;
//! every other folder is an adapter of that loop. Only the engine decides where services run.
//!
//! Everything here runs in the daemon. Other programs use only `resources::without_cluster`, and the backups and the
//! reindexing of PostgreSQL, because these share their code with the drivers.

mod alarms;
mod client_checks;
mod conf;
mod connections;
mod connectivity;
pub mod control;
pub mod daemon;
mod databases;
#[cfg(test)]
#[path = "../../tests/rgmanager/fake_systemd.rs"]
mod fake_systemd;
mod fast_detection;
mod fencing;
mod hangs;
mod membership;
mod neighbors;
mod options;
mod prerequisites;
mod readiness;
#[cfg(test)]
mod released;
pub mod resources;
mod service_files;
mod take_over;
mod without_fencing;

use node::output::masking;
use resources::kernel_events;
use resources::output::{cause, ports};

pub use databases::{BackupRequest, BackupWork, reindex};

/// Reads a text as what systemctl prints and as what the kernel reports. Only for tests with damaged text.
#[doc(hidden)]
pub fn read_output(text: &str) {
    machine::read_output(text);
    ports::read_output(text);
    readiness::trials::read_output(text);
    node::fencing::own_bmc::read_address(text);
    databases::read_output(text);
    node::hazards::network_managers::keeps_addresses(text);
    node::hazards::network_managers::ignores_carrier(text);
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
    node::client_checks::read_answer(bytes);
    fast_detection::read_packet(bytes);
    neighbors::read_packet(bytes);
    without_fencing::read_claim(bytes);
    connections::read_packet(bytes);
}
