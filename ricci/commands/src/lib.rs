//! The commands: `clustat`, `clusvcadm`, `fence_node` and others, compatible with RHEL 6.
//!
//! Each command parses its options with [`getopt`], queries `rgmanager` with [`client`], and prints the result. Pure
//! functions render a `ClusterStatus`. Data goes to stdout, messages go to stderr. The commands make no decisions
//! about the cluster, and every wait has a time limit.

pub mod ccs;
pub mod client;
pub mod clock;
pub mod clustat;
pub mod clusvcadm;
pub mod cman_tool;
pub mod conf_file;
pub mod console;
pub mod crm;
pub mod definition;
pub mod fence_ack;
pub mod fence_check;
pub mod fence_dlm;
pub mod fence_domain;
pub mod fence_drbd;
pub mod fence_node;
pub mod fence_tool;
mod fencing_proof;
pub mod getopt;
pub mod heartbeat;
mod interruption;
pub mod likeness;
mod live;
pub mod logs;
mod members;
pub mod peer_client;
mod prediction;
mod request;
pub mod rg_test;
mod rgmanager_status;
pub mod root_ticket;
pub mod stored_conf;
pub mod time_limit;
pub mod validate;

pub use release::VERSION;

/// All commands, by name.
pub const ALL: &[&definition::Definition] = &[
    &ccs::DEFINITION,
    &validate::DEFINITION,
    &heartbeat::cl_status::DEFINITION,
    &clustat::DEFINITION,
    &clusvcadm::DEFINITION,
    &cman_tool::DEFINITION,
    &fence_ack::DEFINITION,
    &fence_check::DEFINITION,
    &fence_node::DEFINITION,
    &fence_tool::DEFINITION,
    &heartbeat::ha_log::DEFINITION,
    &heartbeat::standby::DEFINITION,
    &heartbeat::takeover::DEFINITION,
    &rg_test::DEFINITION,
];

/// The user who runs the command, for the log. With sudo, the original user.
fn operator() -> String {
    ["SUDO_USER", "LOGNAME", "USER"]
        .iter()
        .find_map(|variable| std::env::var(variable).ok().filter(|name| !name.is_empty()))
        .unwrap_or_else(|| "root".to_owned())
}
