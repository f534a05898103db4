//! The state that all members share, and its queries. Only `fold/` changes it.

pub(crate) mod address_record;
pub(crate) mod connectivity;
pub(crate) mod copies;
pub(crate) mod copy_tasks;
pub(crate) mod databases;
pub(crate) mod dependency;
pub(crate) mod features;
pub(crate) mod fencing;
mod join_delay;
pub(crate) mod migration;
pub(crate) mod outdated_nodes;
pub mod placement;
mod positions;
pub(crate) mod power_off;
pub(crate) mod reachability;
pub(crate) mod record;
pub(crate) mod removed_resources;
mod renames;
mod replicas;
pub(crate) mod replicated;
pub(crate) mod rivals;
pub(crate) mod services;
pub(crate) mod voter;
pub(crate) mod without_fencing;
