//! Tests of services and their resources, with databases, applications, storage and placement.

mod applications;
mod balancers;
mod client_checks;
mod database_backups;
mod forms;
mod new_service;
mod placement;
mod replication;
pub(crate) mod service_changes;
mod service_files;
mod storage;
mod templates;
mod tree;
