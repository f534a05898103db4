//! Plans, checks and steps that set something up on the nodes.

pub mod balancer;
pub mod databases;
pub mod fencing;
pub mod storage;
pub mod witness;
