//! What this node needs for fencing: addresses and passwords of devices, watchdogs, SBD, and whether other machines are
//! up.

pub mod device_addresses;
pub mod ipmi_password;
pub mod machines;
pub mod sbd;
pub mod silent_devices;
#[expect(unsafe_code, reason = "the ioctls of watchdogs have no safe wrapper")]
pub mod watchdog;
