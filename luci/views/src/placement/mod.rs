//! Views of where services run: failover domains and placement rules.

pub mod failover_domains;
pub mod rules;
