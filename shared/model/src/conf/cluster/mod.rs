//! The elements of cluster.conf that concern the whole cluster, and the corosync.conf that is generated from them.

pub mod connectivity;
pub mod corosync;
mod fence_effect;
pub mod fence_token;
pub mod gateway;
pub mod links;
pub mod logging;
pub mod network_work;
pub mod qdevice;
pub mod unsafe_fencing;
pub mod voter;
pub mod watchdog;
pub mod without_fencing;
