//! Tests of the fencing commands, and of the fence handlers for dlm and DRBD.

mod fence_dlm;
mod fence_drbd;
mod fence_node;
mod fence_tool;
