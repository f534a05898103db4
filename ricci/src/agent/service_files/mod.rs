//! Compares and copies the files that follow a service; `rgmanager::service_files` has the rules and the disk.
//!
//! rgmanager asks for each look (`looks`): the `owner` records versions, and a `standby` fetches them from its `peer`.
//! `comparison` serves files that are not declared, and `steps` the calls of luci and `ccs`. `context` is what they share.

mod comparison;
mod conflicts;
mod context;
mod giving;
mod looks;
mod owner;
mod peer;
mod reviews;
mod standby;
mod steps;

pub(super) use giving::answer_peer;
pub(super) use looks::listen;
pub(super) use steps::{compare, history, propose, step};
