//! Compose applications on this node: their containers and notes, and the API of Docker.

pub mod compose;
pub mod docker;
