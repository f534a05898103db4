//! Tests of single modules. Beside their code, they would make cargo compile the whole crate a second time.

mod audit_files;
mod cleanup;
mod connections;
mod login;
mod metrics;
mod settings;
mod virtuals;
