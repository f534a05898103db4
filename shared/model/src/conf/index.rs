//! Looks up nodes, failover domains and services by name. The index is built on first use, after which the
//! configuration must not change. A clone can still be changed, so it starts without an index.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::OnceLock;

use super::services::overlap::is_always_ready;
use super::services::placement_index::RuleIndex;
use super::types::Conf;
use crate::ids::{DomainName, NodeId, NodeName, ServiceName};

/// The index of one configuration.
#[derive(Default)]
pub struct Index(OnceLock<Positions>);

/// Indexes into the configuration's lists; if names are duplicated, the first wins.
#[derive(Default)]
pub(super) struct Positions {
    pub(super) nodes: BTreeMap<NodeName, usize>,
    pub(super) node_ids: BTreeMap<NodeId, usize>,
    domains: BTreeMap<String, usize>,
    pub(super) services: BTreeMap<ServiceName, usize>,
    /// The renamed services, by instance.
    pub(super) instances: BTreeMap<ServiceName, usize>,
    /// Keyed by the service that they depend on.
    pub(super) dependents: BTreeMap<ServiceName, Vec<ServiceName>>,
    pub(super) exclusive: Vec<ServiceName>,
    pub(super) always_ready: BTreeSet<ServiceName>,
    pub(super) with_copies: BTreeSet<ServiceName>,
    pub(super) with_database: BTreeSet<ServiceName>,
    pub(super) ties: RuleIndex,
}

impl Index {
    pub(super) fn of(&self, conf: &Conf) -> &Positions {
        self.0.get_or_init(|| Positions::new(conf))
    }
}

impl Clone for Index {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl fmt::Debug for Index {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Index")
    }
}

/// The index is derived data and does not affect equality.
impl PartialEq for Index {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Index {}

impl Positions {
    fn new(conf: &Conf) -> Self {
        let mut positions = Self::default();
        for (at, node) in conf.nodes.iter().enumerate() {
            positions.nodes.entry(node.name.clone()).or_insert(at);
            positions.node_ids.entry(node.id).or_insert(at);
        }
        for (at, domain) in conf.domains.iter().enumerate() {
            positions.domains.entry(folded(&domain.name)).or_insert(at);
        }
        for (at, service) in conf.services.iter().enumerate() {
            positions.services.entry(service.name.clone()).or_insert(at);
            if let Some(instance) = &service.instance {
                positions.instances.entry(instance.clone()).or_insert(at);
            }
            for needs in service.depend.iter().chain(&service.needs) {
                positions.dependents.entry(needs.clone()).or_default().push(service.name.clone());
            }
            if service.exclusive > 0 {
                positions.exclusive.push(service.name.clone());
            }
            if service.database.is_some() {
                positions.with_database.insert(service.name.clone());
            }
            if service.copies {
                positions.with_copies.insert(service.name.clone());
            } else if is_always_ready(conf, service) {
                positions.always_ready.insert(service.name.clone());
            }
        }
        positions.ties = RuleIndex::new(conf, &positions.services);
        positions
    }

    /// Failover domain names are case-insensitive (rhel6.md#service-attributes).
    pub(super) fn domain(&self, name: &DomainName) -> Option<usize> {
        // Placement asks for every node, and most names are in lower case already.
        self.domains.get(name.as_str()).or_else(|| self.domains.get(&folded(name))).copied()
    }
}

fn folded(name: &DomainName) -> String {
    name.0.to_ascii_lowercase()
}
