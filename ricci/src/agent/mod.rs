//! ricci: the HTTP interface of one node over TLS. Pairing, cluster.conf and the corosync key on disk, start and stop
//! of the cluster, agent metadata, fence tests and logs. Queries about the running cluster are forwarded to rgmanager.
//!
//! `main` of the program `ricci` calls `serve` and the small commands. Nothing here decides about services, and
//! nothing here uses the engine. Every request has a timeout, so a hanging rgmanager, agent, PAM module or client
//! affects only that request.

mod app;
mod applications;
pub mod arguments;
mod attempts;
pub mod balancer;
mod caller;
mod claims;
mod clock;
pub mod commands;
mod conf;
mod corosync_key;
mod corosync_times;
mod detach;
mod diagnosis;
mod fence_key;
mod fence_test;
mod folders;
mod handlers;
mod health;
mod heartbeat;
mod host;
mod last_operation;
mod leave;
mod legacy;
mod log;
mod metrics;
mod old_certificate;
mod openapi;
mod operations;
pub mod options;
mod other_cluster;
mod pacemaker;
mod packages;
mod pairing;
mod pam;
mod peers;
mod pins;
mod problem;
mod reboot;
mod repair;
mod request_body;
mod revocations;
mod root_login;
mod routes;
mod secrets;
mod server;
mod servers;
mod service_files;
mod sessions;
mod socket;
mod stall;
mod storage;
mod support;
mod survival;
mod take_over;
mod task_marks;
mod tasks;
mod tls;
mod tokens;
mod usage;
mod witness;

pub use log::OwnLines;
pub use packages::run_package_update;
#[doc(hidden)]
pub use {legacy::rewrite_message, log::read_log, servers::read_server_config};
