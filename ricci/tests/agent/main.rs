//! Integration tests of the HTTP interface of ricci, over TLS.
#![expect(clippy::unwrap_used, reason = "test helpers may panic, like the tests themselves")]

mod bad_input;
mod balancer;
mod catalogue;
mod commands;
mod conf;
mod diagnosis;
mod health;
mod host;
mod legacy;
mod logs;
mod never;
mod packaged;
mod pairing;
mod peers;
mod rebuild;
mod released;
mod revocations;
mod secrets;
mod stream;
mod support;
mod why;

#[path = "../../../luci/tests/it/support/kept_api.rs"]
mod kept_api;
#[path = "../../../tests/offline.rs"]
mod offline;
