//! Tasks: starting and stopping them, and luci's implementation of the cluster and the task that procedures see.

pub mod cluster;
mod enrolment;
pub mod inputs;
pub(crate) mod journal;
pub mod lifecycle;
