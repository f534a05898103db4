//! Runs projects of Docker Compose on this node. `resource` is the resource agent of `<compose>`; ricci uses the other
//! modules to adopt, update and hand back an application. The user's files are never changed.

mod budget;
mod by_hand;
mod deployment;
pub(crate) mod images;
mod launch;
pub(crate) mod memory;
mod notes;
pub(crate) mod plain;
pub(crate) mod repairs;
pub mod resource;
pub(crate) mod states;
pub(crate) mod store;
pub(crate) mod tool;
pub(crate) mod trial;
pub(crate) mod volumes;
