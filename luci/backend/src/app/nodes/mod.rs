//! Nodes: adding, deleting, starting and stopping them, and rolling maintenance.

pub mod actions;
pub mod maintenance;
