//! The commands of `ccs` that run a procedure or query the nodes. `commands` lists them all.

mod applications;
pub(super) mod backups;
pub(super) mod commands;
mod database_settings;
pub(super) mod databases;
pub(super) mod delete_node;
pub(super) mod fence_devices;
mod managers;
mod network_work;
mod secrets;
pub(super) mod servers;
mod service_files;
mod storage;
mod storage_plan;
mod take_over;
pub(super) mod voter;
pub(super) mod witness;
