//! The commands of `ccs` that list or edit cluster.conf.

pub(super) mod declared;
pub(super) mod edit;
pub(super) mod fence_secrets;
pub(super) mod import;
pub(super) mod list;
pub(super) mod list_items;
mod placement;
mod section;
mod watchdog;
