//! What is wrong with a cluster, and why.

pub mod agent_differences;
pub mod checks;
pub mod diagnosis;
pub mod health;
mod prerequisites;
