//! Starts, stops and checks resources: OCF agents, init scripts and systemd units, and what the daemon does around
//! them.

pub mod address;
pub mod agents;
pub mod file_system_check;
pub mod kernel_events;
mod migration;
pub(crate) mod mounts;
pub(crate) mod nonlocal_bind;
pub mod orphaned_agents;
pub mod output;
mod overlooked_processes;
pub mod paths;
pub(crate) mod plan;
pub(crate) mod replicas;
pub mod run;
mod symlinks;
pub(crate) mod timeouts;
pub mod units;
pub mod without_cluster;
