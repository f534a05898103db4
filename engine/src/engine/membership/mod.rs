//! This node as a member of the group: joining and leaving, the ring, and quorum.

mod cluster_stop;
mod forming;
mod joining;
mod leaving;
pub(crate) mod merging;
pub(crate) mod progress;
mod quorum;
mod releases;
pub(super) mod ring;
mod snapshots;
pub(crate) mod voter;
mod votes;
