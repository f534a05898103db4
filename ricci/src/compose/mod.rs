//! Runs projects of Docker Compose on this node. `resource` is the resource agent of `<compose>`; ricci uses the other
//! modules to adopt and update an application. The user's files are never changed.

pub(crate) mod images;
mod launch;
pub mod resource;
pub(crate) mod states;
pub(crate) mod tool;
pub(crate) mod volumes;
