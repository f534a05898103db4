//! What a new version of cluster.conf changes: the difference for people, and the effect on running services.

pub mod declared;
pub mod delta;
pub mod diff;
pub(super) mod diff_stack;
pub mod handover;
pub mod renames;
