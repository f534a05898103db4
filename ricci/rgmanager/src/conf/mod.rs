//! cluster.conf on this node: validating a new version, storing it with the administrators' intents, and reloading
//! corosync.

pub(crate) mod corosync_reload;
pub mod store;
pub mod validation;
pub(crate) mod writer;
