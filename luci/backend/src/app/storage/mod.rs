//! Shared storage: what the nodes report, and the plans that change it.

pub mod plans;
pub mod reports;
