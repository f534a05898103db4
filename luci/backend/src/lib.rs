//! luci's state and work, without its pages.
//!
//! `app` is what an operator can do, with role, audit and request ID. It uses `repo` (SQL), `ricci_client` (the nodes)
//! and `watcher` (luci's own copy of each cluster's state). `tasks` carries out work that outlives a request, and
//! `notify` delivers messages about incidents; `app` writes the row and wakes them.

// SPDX-License-Identifier: MIT OR Apache-2.0

pub mod app;
pub mod availability;
pub mod clock;
mod history;
pub mod ids;
pub mod incidents;
pub mod language;
pub mod machine;
pub mod notify;
pub mod proxies;
pub mod remedies;
pub mod repo;
pub mod resume;
pub mod ricci_client;
pub mod spawn;
pub mod tasks;
pub mod tls;
pub mod tokens;
pub mod typed_secrets;
pub mod url;
pub mod watcher;
