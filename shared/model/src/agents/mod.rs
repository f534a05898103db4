//! Resource and fence agents: the mapping of cluster.conf types to current agents, and agent metadata.

pub mod fence_arguments;
pub mod fence_names;
pub mod fence_targets;
pub mod footprint;
pub mod kinds;
pub mod mapping;
pub mod metadata;
mod packaged_units;
pub mod packages;
pub mod programs;
pub mod sbd;
pub mod servers;
