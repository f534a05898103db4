//! The simulated surroundings of the engines: corosync, the daemon's loop, agents, watchdogs and administrators.

mod cluster_stop;
pub mod cpg;
mod driver;
mod lingering;
pub(crate) mod node_changes;
pub(crate) mod operator;
pub mod params;
pub mod ports;
pub mod quorum;
mod replicas;
mod resources;
pub mod targets;
pub(crate) mod tokens;
pub mod watchdogs;
pub mod witness;
