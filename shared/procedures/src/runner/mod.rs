//! What every procedure is written with: its interface, the cluster and the task as it sees them, claims, guards, and
//! the loop that runs its stages.

pub mod claims;
pub(crate) mod cluster;
pub(crate) mod context;
pub mod entries;
pub(crate) mod failure;
pub(crate) mod guard;
pub(crate) mod preview;
pub(crate) mod procedure;
pub mod quorum;
pub(crate) mod stages;
pub(crate) mod task;
