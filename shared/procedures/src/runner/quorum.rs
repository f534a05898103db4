//! Whether a cluster keeps its quorum while some nodes are away. Procedures and the console's questions both ask this.

use model::conf::types::Conf;
use model::ids::NodeName;
use model::placement::why::Assumption;
use model::sentence;
use model::status::FactKind;

use crate::runner::cluster::{Cluster, model};
use crate::runner::failure::{Failure, Result};

/// Whether the cluster would lose its quorum without these nodes. Fails if that is unknown.
pub async fn is_lost_without(cluster: &dyn Cluster, nodes: &[NodeName]) -> Result<bool> {
    if let [node] = nodes {
        let prediction = cluster.predict(&Assumption::NodeLost { node: node.clone() }).await?;
        return Ok(prediction.steps.iter().any(|step| step.kind == FactKind::QuorumLost));
    }
    // The engine predicts the loss of only one node at a time.
    let view = cluster.view().await;
    let status = view.require_live()?;
    let unknown = || Failure::unreachable(sentence!("the cluster has not reported its votes"));
    let (present, expected) = status.quorum.votes.zip(status.quorum.votes_expected).ok_or_else(unknown)?;
    let conf = model(&cluster.conf().await?)?;
    let online = conf.machines().filter(|node| status.node(&node.name).is_some_and(|it| it.online));
    let (leaving, staying): (Vec<_>, Vec<_>) = online.partition(|node| nodes.contains(&node.name));
    let left = present.saturating_sub(leaving.iter().map(|node| node.votes).sum());
    let needed = if conf.cman.two_node && conf.qdevice.is_none() { 1 } else { Conf::quorum_of(expected) };
    Ok(status.quorum.quorate && (staying.iter().all(|node| conf.is_voter(node.id)) || left < needed))
}
