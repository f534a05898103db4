//! What the form of a failover domain and that of a new service group share.

/// A node in the form of a failover domain.
#[derive(Debug, Clone)]
pub struct DomainNode {
    pub name: String,
    pub member: bool,
    /// The domain lists the node, but the node has left the cluster.
    pub gone: bool,
    pub priority: String,
}
