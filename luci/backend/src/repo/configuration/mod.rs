//! The tables of versions of cluster.conf, drafts, and the metadata of agents.

pub mod agents;
pub mod drafts;
pub mod versions;
