//! Replicated folders on this node: their routes, the space that they take, and their data.

pub(crate) mod data;
pub(crate) mod routes;
mod space;
