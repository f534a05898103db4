//! Secrets in cluster.conf: which attributes are masked, and references to values that are stored outside of the file.

pub mod masking;
pub mod sealed;
