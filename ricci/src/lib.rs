//! ricci, the agent of a node: its HTTP interface over TLS. `api` has the table of routes, and each capability has its
//! handlers in a folder. The `main` of every program of a node is in `bin`, so that `cargo install` installs them all.
//!
//! Queries about the running cluster are forwarded to rgmanager; nothing here decides about services. Every request has
//! a timeout, so a hanging rgmanager, agent, PAM module or client affects only that request.
// SPDX-License-Identifier: MIT OR Apache-2.0

mod api;
mod app;
pub mod applications;
mod auth;
pub mod balancer;
pub mod cli;
mod clock;
mod cluster;
mod control_socket;
mod daemon_requests;
mod deleted_node;
mod fencing;
mod health;
mod host;
mod http;
mod leave;
mod legacy;
mod managers;
pub mod options;
mod rebuild;
mod servers;
pub mod service_files;
pub mod storage;
mod take_over;

pub use cluster::package_updates::run_package_update;
pub use host::log::OwnLines;
#[doc(hidden)]
pub use host::log::read_log;
#[doc(hidden)]
pub use legacy::rewrite_message;
#[doc(hidden)]
pub use servers::read_server_config;
