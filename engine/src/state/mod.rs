//! The state that all members share, and its queries. Nothing here changes it.

pub(crate) mod by_hand;
pub(crate) mod connectivity;
pub(crate) mod copies;
pub(crate) mod copy_tasks;
mod data_identity;
mod database_roles;
pub(crate) mod database_view;
pub(crate) mod dependency;
pub(crate) mod doubts;
pub(crate) mod features;
mod first_start;
pub(crate) mod guests;
pub(crate) mod leftovers;
pub(crate) mod losses;
pub(crate) mod migration;
pub mod placement;
mod positions;
pub(crate) mod reachability;
pub(crate) mod record;
mod renames;
mod replicas;
pub(crate) mod replicated;
pub(crate) mod replication;
pub(crate) mod rivals;
pub(crate) mod services;
mod strays;
pub(crate) mod watchdogs;
