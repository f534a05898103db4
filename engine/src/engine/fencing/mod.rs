//! This node's part in fencing: its attempts, what it finds out about methods and guests, and fast detection.

pub(super) mod attempts;
pub(super) mod clean_leaves;
mod doubts;
pub(super) mod fast_detection;
mod fence_node;
mod guests;
