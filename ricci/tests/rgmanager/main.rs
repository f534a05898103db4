//! rgmanager with real processes, files and corosync.
#![expect(clippy::unwrap_used, reason = "test helpers may panic, like the tests themselves")]

mod agents;
mod control;
mod corosync;
mod corosync_check;
mod cpg_order;
mod daemon;
mod fence;
mod files;
mod released;
mod vacancy;
mod validation;
mod verdict;

#[path = "../agent/never.rs"]
mod never;
