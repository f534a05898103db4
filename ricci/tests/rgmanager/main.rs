//! rgmanager with real processes, files and corosync.
#![expect(clippy::unwrap_used, reason = "test helpers may panic, like the tests themselves")]

mod address_probe;
mod agents;
mod control;
mod corosync;
mod corosync_check;
mod cpg_order;
mod daemon;
mod fake_systemd;
mod fence;
mod files;
mod released;
mod unit_cache;
mod validation;
mod verdict;

#[path = "../agent/never.rs"]
mod never;
#[path = "../../../tests/offline.rs"]
mod offline;
