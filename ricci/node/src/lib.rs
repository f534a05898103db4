//! What more than one of ricci, rgmanager and the commands runs: corosync, cluster.conf on the disk, agents, fence
//! devices, servers and secrets. Nothing here decides about services.
// SPDX-License-Identifier: MIT OR Apache-2.0

pub mod agents;
pub mod applications;
pub mod carrier;
pub mod clean_leave;
pub mod client_checks;
pub mod conf;
pub mod corosync;
pub mod databases;
#[expect(unsafe_code, reason = "the address and the filter of a packet socket have no safe wrapper")]
pub mod ethernet;
pub mod fencing;
pub mod folders;
pub mod hazards;
pub mod lock_managers;
pub mod other_managers;
pub mod output;
pub mod ricci_sockets;
pub mod secrets;
pub mod service_files;
pub mod start_refusal;
pub mod started_services;
pub mod take_over;

pub use journal;
pub use management::formats::masking;
pub use pinning::fingerprint;
