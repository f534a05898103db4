//! The bodies that several API routes share. Nothing here imports a handler.

pub(super) mod clusters;
pub(super) mod heartbeat;
pub(super) mod resources;
pub(super) mod versions;
