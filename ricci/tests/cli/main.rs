//! Command-line tests: exact output and exit codes.
#![expect(clippy::unwrap_used, reason = "test helpers may panic, like the tests themselves")]

mod bad_input;
mod ccs;
mod ccs_help;
mod ccs_host;
mod ccs_root;
mod clustat;
mod clustat_layout;
mod clusvcadm;
mod cman_tool;
mod conf;
mod copy_files;
mod definitions;
mod fake;
mod fence_dlm;
mod fence_drbd;
mod fence_node;
mod fence_tool;
mod file_system_check;
mod folder_data;
mod load_balancer;
mod needrestart;
mod pages;
mod shells;
mod shown_commands;
mod sizes;
mod story;
mod transcript;
mod transcripts;

#[path = "../agent/support.rs"]
mod agent_support;
