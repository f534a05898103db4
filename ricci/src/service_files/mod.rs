//! Compares and copies the files that follow a service; `local` has the rules and the disk.
//!
//! rgmanager asks for each look (`daemon_socket`): the `owner` records versions, and a `standby` fetches them from its
//! `peer`. `comparison` serves files that are not declared, and `steps` the calls of luci and `ccs`. `context` is what
//! they share. `packing` reads and writes the files for the archive of a cluster.
//! Owner and standbys note which versions have `served`, for the `fallback` after a failed start.

mod comparison;
mod conflicts;
mod context;
mod daemon_socket;
mod fallback;
pub mod local;
mod owner;
mod packing;
mod peer;
mod peer_answers;
mod releases;
mod reviews;
mod served;
mod spares;
mod standby;
mod steps;

pub(super) use daemon_socket::listen;
pub(super) use packing::{install, pack};
pub(super) use peer_answers::answer_peer;
pub(super) use steps::{compare, history, propose, step};
