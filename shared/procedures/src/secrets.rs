//! The rule for a password that a user has entered: it becomes a secret only if every node has stored it. A node that
//! lacks a secret could not fence with it, and might be the only node left when it is needed.

use management::wire::api::Secret;
use model::sentence;
use model::status::Membership;

use crate::runner::cluster::Cluster;
use crate::runner::failure::{Failure, Result};

/// Stores these names and values on all nodes, or fails.
pub async fn store_on_all_nodes(cluster: &dyn Cluster, secrets: &[(String, String)]) -> Result<()> {
    // Spares the wait for a node that is known to be away.
    let view = cluster.view().await;
    let mut nodes = view.live().into_iter().flat_map(|status| &status.nodes);
    if let Some(node) = nodes.find(|node| node.configured && node.member != Membership::Member) {
        return Err(Failure::unreachable(sentence!("{node} is not a member", node = node.name)));
    }
    for node in cluster.nodes().await? {
        for (name, value) in secrets {
            cluster.call(&node, calls::PUT_SECRET.of(name), &Secret { value: value.clone() }).await?;
        }
    }
    Ok(())
}
