//! Rules for services, their resources and their failover domains.

pub(super) mod agent_instances;
pub(super) mod client_checks;
pub(super) mod cloud_addresses;
pub(super) mod copies;
pub mod data;
pub(super) mod databases;
pub(super) mod domains_and_services;
pub(super) mod drbd;
pub(super) mod mounts;
pub(super) mod overlap;
pub(super) mod placement;
pub(super) mod replicated;
pub(super) mod resources;
pub(super) mod service_files;
pub mod without_fencing;
