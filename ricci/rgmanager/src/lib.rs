//! The daemon around the engine: independent adapters, and the loop that connects them.
//!
//! `start` prepares the daemon, with `admission` and `identity` (is this the cluster's corosync?). `driver` sends the
//! reports of the adapters to the engine and carries out its actions: `agents` (resource agents, with `plan`, `times`
//! and `address`), `fence` (fence agents) with `fence_attempt`, `fence_note`, `presence` and `own_board` (did they act
//! on the right machine?), `control` (the socket) with `publish` (the status stream) and `waiting`,
//! `files` and `disk`, `kernel_events` (kernel events), `targets` (connectivity), `alarms` (faults of the node itself),
//! `client_checks`, `clock`, `watchdog`, `leaving`, `withdrawal`.
//! `trial` tries starts without starting, and `evidence` keeps the results of all members.
//! `service_files` has the rules and the store of the files that follow a service; ricci copies them.
//! `by_hand` is for `rg_test` and works without the daemon.
//! `take_over` is for ricci, when services come from Pacemaker or return to it.
//! `databases` runs the copies of replicated databases, and `replicas` those of `<replicated>`, with `crm_tools`.
//! `fast_detection` detects certain failures before corosync does. `agents` and `fence` use
//! `systemd`, `output`, `cause`, `ports`, `masking`, `leftover`, `started` and `cgroup`. Only the engine decides where
//! services run.

mod address;
pub mod address_probe;
mod admission;
pub mod agents;
mod alarms;
pub mod by_hand;
mod cause;
pub mod cgroup;
mod client_checks;
pub mod clock;
pub mod control;
mod crm_tools;
mod databases;
mod disk;
mod driver;
mod evidence;
mod failed_runs;
#[cfg(test)]
#[path = "../../tests/rgmanager/fake_systemd.rs"]
mod fake_systemd;
mod fast_detection;
pub mod fence;
mod fence_attempt;
mod fence_note;
mod file_system_check;
pub mod files;
mod group;
pub mod hazards;
pub mod hypervisor;
mod identity;
pub mod kernel_events;
mod known_passwords;
mod last_served;
mod leaving;
pub mod leftover;
mod leftover_processes;
mod links;
pub mod log;
mod masking;
mod migration;
mod mounts;
mod netlink;
mod options;
mod output;
pub mod own_board;
pub mod pauses;
pub mod places;
mod plan;
mod ports;
mod power_on;
mod prerequisites;
mod presence;
pub mod publish;
mod qdevice;
mod reboot;
#[cfg(test)]
mod released;
mod reload;
mod replicas;
pub mod run;
pub mod service_files;
pub mod settings;
pub mod start;
pub mod started;
pub mod systemd;
pub mod take_over;
mod targets;
mod times;
mod trial;
pub mod validation;
mod waiting;
mod warm_up;
mod watchdog;
mod withdrawal;
mod withheld;

pub use client_checks::passes_client_check;
pub use databases::{BackupRequest, BackupWork, reindex};
pub use watchdog::watchdog_problem;

/// Reads a text as what systemctl prints and as what the kernel reports. Only for tests with damaged text.
#[doc(hidden)]
pub fn read_output(text: &str) {
    systemd::read_output(text);
    ports::read_output(text);
    trial::read_output(text);
    service_files::read_output(text);
    own_board::read_address(text);
    databases::read_output(text);
    for operation in [engine::Operation::Start, engine::Operation::Monitor] {
        let cause = cause::cause(&masking::mask_log(text, &[]), operation);
        assert!(cause.len() <= cause::CAUSE_BYTES_MAX && !cause.contains(char::is_control), "{cause:?}");
    }
    kernel_events::mounts::parse(text);
    for (_, body) in netlink::messages(text.as_bytes()) {
        drop((netlink::OwnAddress::read(body), netlink::Link::read(body)));
    }
}

/// Reads bytes as the answer of every kind of server to a client check, and as a heartbeat. Only for tests with
/// damaged answers.
#[doc(hidden)]
pub fn read_answer(bytes: &[u8]) {
    client_checks::read_answer(bytes);
    fast_detection::read_packet(bytes);
}
