//! This node's place in corosync: who speaks for each node, the pauses of the token, the quorum device, leaving,
//! the groups beside the engine's, and keeping the links up while other programs reload their settings.

pub(crate) mod group;
pub(crate) mod last_alive;
pub(crate) mod leaving;
pub(crate) mod link_addresses;
pub(crate) mod pauses;
pub(crate) mod qdevice;
pub(crate) mod self_exclusion;
pub(crate) mod side_group;
pub(crate) mod ufw;
