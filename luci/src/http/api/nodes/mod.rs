//! The API of nodes: their actions, their usage, and rolling maintenance.

pub(super) mod maintenance;
pub(super) mod routes;
pub(super) mod usage;
