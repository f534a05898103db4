//! Plans, checks and steps that set something up on the nodes.

pub mod applications;
pub mod balancer;
pub mod databases;
pub mod fencing;
pub mod folders;
pub mod guest_token;
pub mod guests;
pub mod platforms;
pub mod probe_port;
pub mod review;
pub mod storage;
pub mod witness;
