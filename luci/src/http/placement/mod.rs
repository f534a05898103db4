//! Pages for where services run: failover domains and placement rules.

pub(super) mod domain_fields;
pub(super) mod failover_domains;
pub(super) mod rules;
