//! Services: requests, copies and renames, templates, databases with their backups, applications, files and client
//! checks.

pub mod applications;
mod backups;
pub mod client_checks;
pub mod databases;
pub mod rename_and_copy;
pub mod requests;
mod service_files;
pub mod templates;
