//! Every procedure against a fake cluster with a virtual clock.

mod administrator;
mod applications;
mod backups;
mod claims;
mod data;
mod drills;
mod fake;
mod faults;
mod folders;
mod handover;
mod network_work;
mod previews;
#[path = "../../../../tests/sample.rs"]
mod sample;
mod service_files;
mod templates;
mod volumes;
mod world;
