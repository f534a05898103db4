//! Integration tests of luci. They are one program, because each test program links the whole console.
#![expect(clippy::unwrap_used, reason = "test helpers may panic")]

mod accounts;
mod api;
mod browser;
mod clusters;
mod commands;
mod concurrent;
mod console;
mod demo;
mod drafts;
mod fake;
mod fencing;
mod health;
mod help;
mod history;
mod language;
mod manual;
#[path = "../../../tests/offline.rs"]
mod offline;
mod overview;
mod previews;
mod reference;
#[path = "../../../tests/sample.rs"]
mod sample;
mod services;
mod simulated_demo;
mod store;
mod support;
mod units;

#[path = "../../../ricci/tests/cli/pages.rs"]
mod cli_pages;
