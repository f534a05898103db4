//! What this node needs for fencing: fence agents with the addresses and passwords of their devices, hypervisors,
//! watchdogs, SBD, and whether other machines are up.

pub mod device_addresses;
pub mod fence_agents;
pub mod guest;
pub mod hypervisor;
pub mod ipmi_password;
pub mod lost_node;
pub mod machines;
pub mod own_bmc;
pub mod pinned_agent;
mod refused_logins;
pub mod sbd;
#[expect(unsafe_code, reason = "the ioctls of watchdogs have no safe wrapper")]
pub mod watchdog;
pub mod watchdog_devices;
pub mod watchdog_drivers;
