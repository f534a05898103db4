//! The elements and attributes of services that are more than a resource with an agent, and the order in which
//! resources start.

pub mod addresses;
pub mod backups;
pub mod client_checks;
pub mod compose;
pub mod data_id;
pub mod database_access;
pub mod databases;
pub mod ldirectord;
pub mod overlap;
pub mod placement;
pub(super) mod placement_index;
pub mod poolers;
pub mod prerequisites;
pub mod probe_port;
pub mod replicated;
pub mod service_files;
pub mod start_guards;
pub mod start_order;
pub mod tags;
pub mod without_fencing;
