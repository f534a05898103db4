//! The API of resources, their agents, and load balancers.

pub(super) mod balancers;
pub(super) mod routes;
