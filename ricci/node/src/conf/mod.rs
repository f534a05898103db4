//! cluster.conf on this node: its `store` on the disk, and its `validation` by the installed agents.

pub mod store;
pub mod validation;
