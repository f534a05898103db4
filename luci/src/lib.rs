//! luci, the management server: one console for any number of clusters, outside of them.
//!
//! `http` (thin handlers) calls `app` (what an operator can do: role, audit, request ID) and renders `views` (one
//! struct per template). Both use `repo` (SQL), `ricci_client` (the nodes) and `watcher` (luci's own copy of each
//! cluster's state). Beside `http`, `tasks` carries out work that outlives a request and `notify` delivers messages
//! about incidents; `app` writes the row and wakes them.
//!
//! A page has the same name in `http`, `views`, `app` and `repo`, and its template names start with it. Pages are
//! rendered from luci's own copy; only "why" and "what if" query a member, because they need the engine.

// SPDX-License-Identifier: MIT OR Apache-2.0

pub mod app;
pub mod audit_files;
pub mod availability;
pub mod backup;
pub mod cleanup;
pub mod clock;
pub mod connections;
pub mod history;
pub mod http;
pub mod ids;
pub mod incidents;
pub mod language;
pub mod machine;
pub mod metrics;
pub mod notify;
pub mod proxies;
pub mod remedies;
pub mod repo;
pub mod ricci_client;
pub mod secrets;
pub mod server;
pub mod settings;
pub mod spawn;
pub mod tasks;
pub mod tls;
pub mod tokens;
mod url;
pub mod views;
pub mod watcher;
