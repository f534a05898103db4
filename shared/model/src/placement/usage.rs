//! What the placement rules need to know about a cluster: where services are, and what each node has.

use crate::conf::services::placement::Dimension;
use crate::conf::types::Conf;
use crate::ids::{NodeId, ServiceName};

/// What runs on the nodes. The engine reads it from the shared state, luci from the status.
pub trait Usage {
    fn is_in_standby(&self, node: NodeId) -> bool;
    /// Whether the node owns the service, or is about to.
    fn runs(&self, node: NodeId, service: &ServiceName) -> bool;
    /// The number of other services on the node.
    fn count_others(&self, node: NodeId, service: &ServiceName) -> usize;
    /// Whether a copy of the service runs on the node, and will keep running.
    fn has_copy(&self, node: NodeId, service: &ServiceName) -> bool;
    /// Whether the node's copy of the service's database is the primary, or can become it without a loss.
    fn has_data(&self, node: NodeId, service: &ServiceName) -> bool;
    fn position(&self, service: &ServiceName) -> Position;
    /// Whether the copies of the service's `<replicated>` resources run on the node.
    fn has_replica(&self, node: NodeId, service: &ServiceName) -> bool;
    /// An attribute that an agent has set.
    fn attribute(&self, node: NodeId, name: &str) -> Option<&str>;

    /// Whether the service runs on the node, or is on its way there.
    fn occupies(&self, node: NodeId, service: &ServiceName) -> bool {
        self.runs(node, service) || self.position(service) == Position::Heading(node)
    }

    /// What the services that occupy the node need.
    fn used(&self, conf: &Conf, node: NodeId, dimension: Dimension) -> u64 {
        let there = conf.sized_services().filter(|service| self.occupies(node, &service.name));
        there.filter_map(|service| service.rules.demand.of(dimension)).sum()
    }
}

/// Where a service is, for the other services of its `<together>`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Position {
    Nowhere,
    /// It runs on the node, and could move.
    Movable(NodeId),
    /// It is on the node and cannot move now: it is starting, frozen or failed.
    Fixed(NodeId),
    /// It is about to leave its node, and has no next one yet.
    Leaving,
    /// It is on its way to the node.
    Heading(NodeId),
}
