//! The API of services: everyday changes, templates, databases with their backups, applications, files and client
//! checks.

pub(super) mod applications;
pub(super) mod backups;
pub(super) mod client_checks;
pub(super) mod databases;
pub(super) mod routes;
pub(super) mod service_files;
pub(super) mod templates;
