//! Integration tests of luci. They are one program, because each test program links the whole console.
#![expect(clippy::unwrap_used, reason = "test helpers may panic")]

mod actions;
mod api;
mod audit;
mod availability;
mod backup;
mod balancers;
mod building;
mod checks;
mod commands;
mod console;
mod databases;
mod detection;
mod diagnosis;
mod disk;
mod drafts;
mod everyday;
mod fake;
mod fencing;
mod forms;
mod guide;
mod health;
mod heartbeat;
mod kept_api;
mod killed;
mod language;
mod link;
mod live;
mod load;
mod login;
mod maintenance;
mod manual;
mod metrics;
mod notifications;
mod offers;
mod overview;
mod pages;
mod postgres;
mod predictions;
mod program;
mod reference;
mod released;
mod roles;
mod scene;
mod sources;
mod stage;
mod storage;
mod strangers;
mod support;
mod timeline;
mod tree;
mod window;

#[path = "../../../ricci/tests/cli/pages.rs"]
mod cli_pages;
