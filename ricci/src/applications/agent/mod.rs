//! Runs projects of Docker Compose on this node. `resource` is the resource agent of `<compose>`; ricci uses the other
//! modules to adopt, update and hand back an application. The user's files are never changed.

mod budget;
mod by_hand;
mod deployment;
pub(super) mod docker_compose;
pub(super) mod hand_back;
pub(crate) mod images;
pub(super) mod last_start;
mod launch;
mod notes;
pub(crate) mod repairs;
pub mod resource;
pub(crate) mod states;
pub(crate) mod store;
pub(crate) mod trial;
pub(crate) mod volumes;
