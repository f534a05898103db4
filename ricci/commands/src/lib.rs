//! The commands: `clustat`, `clusvcadm`, `fence_node` and others, compatible with RHEL 6.
//!
//! Each command parses its options with [`command_line::getopt`], queries `rgmanager` with [`cluster::client`], and
//! prints the result. Pure functions render a `ClusterStatus`. Data goes to stdout, messages go to stderr. The commands
//! make no decisions about the cluster, and every wait has a time limit.

pub mod ccs;
pub mod ccs_config_validate;
pub mod clustat;
pub mod cluster;
pub mod clusvcadm;
pub mod cman_tool;
pub mod command_line;
pub mod crm;
pub mod fencing;
pub mod heartbeat;
pub mod rg_test;
pub mod terminal;

pub use release::VERSION;

/// All commands, by name.
pub const ALL: &[&command_line::definition::Definition] = &[
    &ccs::DEFINITION,
    &ccs_config_validate::DEFINITION,
    &heartbeat::cl_status::DEFINITION,
    &clustat::DEFINITION,
    &clusvcadm::DEFINITION,
    &cman_tool::DEFINITION,
    &fencing::fence_ack_manual::DEFINITION,
    &fencing::fence_check::DEFINITION,
    &fencing::fence_node::DEFINITION,
    &fencing::fence_tool::DEFINITION,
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
