//! (see docs/architecture.md)

pub mod agent;
pub mod cli;
pub mod corosync;
mod corosync_conf;
mod distribution;
mod fingerprint;
mod guests;
pub mod journal;
pub mod judge;
mod lock_managers;
mod pinned;
mod pipe;
pub mod rgmanager;
pub mod secrets;
