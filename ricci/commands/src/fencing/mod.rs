//! The fencing commands, and the fence handlers for dlm and DRBD.

pub mod fence_ack_manual;
pub mod fence_check;
pub mod fence_dlm;
pub mod fence_domain;
pub mod fence_drbd;
pub mod fence_node;
pub mod fence_tool;
mod proof;
