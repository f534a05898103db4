//! Procedures for a cluster and its nodes: joining and leaving, maintenance, planned work on the network, the witness,
//! and paired managers.

pub mod join;
pub mod leave;
pub mod maintenance;
pub mod managers;
pub mod network_work;
pub mod witness;
