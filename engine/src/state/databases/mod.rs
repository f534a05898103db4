//! Replicated databases in the shared state: the roster, the role of each copy, and which copy may be promoted.

mod data_identity;
mod first_start;
pub(crate) mod replication;
mod roles;
mod strays;
pub(crate) mod view;
