//! What ricci, rgmanager and the commands share: corosync, files, processes, installed agents and secrets.
//! Nothing here decides about services.
// SPDX-License-Identifier: MIT OR Apache-2.0

pub mod addresses;
pub mod catalogue;
pub mod compose;
pub mod corosync;
pub mod corosync_conf;
pub mod databases;
pub mod distribution;
pub mod docker;
pub mod fence_addresses;
pub mod files;
pub mod folder_parts;
pub mod folders;
pub mod guests;
pub mod ipmi_password;
pub mod lock_managers;
pub mod machines;
pub mod managers;
pub mod mount_points;
pub mod open_files;
pub mod parameters;
pub mod process;
pub mod refusal;
pub mod sbd;
pub mod secrets;
pub mod silent_devices;
#[expect(unsafe_code, reason = "the ioctls of watchdogs have no safe wrapper")]
pub mod watchdog;

pub use journal;
pub use management::formats::masking;
pub use pinning::fingerprint;
