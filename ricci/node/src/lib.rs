//! What ricci, rgmanager and the commands share: corosync, installed agents, servers and secrets.
//! Nothing here decides about services.
// SPDX-License-Identifier: MIT OR Apache-2.0

pub mod agents;
pub mod applications;
pub mod clean_leave;
pub mod corosync;
pub mod databases;
#[expect(unsafe_code, reason = "the address of a packet socket has no safe wrapper")]
pub mod ethernet;
pub mod fencing;
pub mod folders;
pub mod lock_managers;
pub mod other_managers;
pub mod secrets;
pub mod start_refusal;

pub use journal;
pub use management::formats::masking;
pub use pinning::fingerprint;
