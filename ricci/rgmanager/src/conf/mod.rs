//! Writes new versions of cluster.conf and the administrators' intents beside the main loop, and reloads corosync.

pub(crate) mod corosync_reload;
pub(crate) mod floating_ips;
pub(crate) mod writer;
