//! This node as a part of a cluster: its configuration, key and secrets, starting and stopping, updates, tasks, calls
//! of other nodes, and the witness.

pub(crate) mod clean_leaves;
pub(crate) mod conf;
pub(crate) mod corosync_key;
pub(crate) mod corosync_times;
pub(crate) mod drill_connections;
mod operations;
pub(crate) mod other_cluster;
pub(crate) mod package_updates;
pub(crate) mod peers;
pub(crate) mod repair;
pub(crate) mod secrets;
pub(crate) mod survival;
pub(crate) mod task_marks;
pub(crate) mod tasks;
pub(crate) mod witness;
