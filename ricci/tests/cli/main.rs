//! Command-line tests: exact output and exit codes.
#![expect(clippy::unwrap_used, reason = "test helpers may panic, like the tests themselves")]

mod bad_input;
mod ccs;
mod clustat;
mod clustat_layout;
mod clusvcadm;
mod cman_tool;
mod conf;
mod definitions;
mod fake;
mod fencing;
mod needrestart;
mod pages;
mod resources;
mod shells;
mod shown_commands;
mod sizes;
mod story;
mod transcript;
mod transcripts;

#[path = "../agent/support.rs"]
mod agent_support;
#[path = "../../../tests/offline.rs"]
mod offline;
