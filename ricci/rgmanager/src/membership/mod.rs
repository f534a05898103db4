//! This node's place in corosync: whether corosync belongs to this cluster, who speaks for each node, the quorum
//! device, and leaving.

pub(crate) mod group;
pub(crate) mod identity;
pub(crate) mod leaving;
pub mod pauses;
pub(crate) mod qdevice;
pub(crate) mod self_exclusion;
