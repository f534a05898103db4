//! This node's place in corosync: who speaks for each node, the pauses of the token, the quorum device, leaving,
//! and the groups beside the engine's.

pub(crate) mod group;
pub(crate) mod leaving;
pub(crate) mod pauses;
pub(crate) mod qdevice;
pub(crate) mod self_exclusion;
pub(crate) mod side_group;
