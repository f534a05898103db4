//! The state of the running corosync.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use management::health::diagnosis::facts::{OutlineNode, Ring};
use model::conf::cluster::corosync::DIGEST_KEY;
use model::ids::NodeName;
use node::corosync::RuntimeConf;
use node::corosync::query::{self, NodeLinks};

use super::LIMIT;
use super::files::PID_FILE;

/// Also returns the address that corosync uses for each node.
pub(super) async fn read() -> (Option<Ring>, BTreeMap<NodeName, String>) {
    let asked = tokio::try_join!(
        query::votes(LIMIT),
        RuntimeConf::query(LIMIT),
        query::values(DIGEST_KEY, LIMIT),
        // Only knet reports links.
        async { Ok(query::link_status(LIMIT).await.unwrap_or_default()) }
    );
    let Ok((votes, running, digest, links)) = asked else { return (None, BTreeMap::new()) };
    let nodes = running.nodes().into_iter().filter_map(|it| Some(OutlineNode { id: it.id?, name: it.label().into() }));
    let nodes: BTreeSet<OutlineNode> = nodes.collect();
    let members = || votes.nodes.iter().filter(|node| node.is_member);
    let started = std::fs::metadata(PID_FILE).and_then(|pid| pid.modified()).ok();
    let age = started.and_then(|started| started.elapsed().ok());
    let ring = Ring {
        cluster: running.name().to_owned(),
        packaged: running.is_packaged(),
        generated: !digest.is_empty(),
        quorate: votes.quorate,
        votes: votes.votes_total,
        votes_needed: votes.quorum,
        device_votes: votes.votes_total > members().map(|node| node.votes).sum(),
        members: nodes.iter().filter(|it| members().any(|node| node.node == it.id)).map(|it| it.name.clone()).collect(),
        reached: links.iter().filter(|node| node.reachable).filter_map(|node| node.name.clone()).collect(),
        nodes: nodes.into_iter().collect(),
        age_ms: age.and_then(|age| u64::try_from(age.as_millis()).ok()).unwrap_or(u64::MAX),
    };
    (Some(ring), addresses(&links))
}

fn addresses(links: &[NodeLinks]) -> BTreeMap<NodeName, String> {
    let first = |node: &NodeLinks| node.links.iter().find(|link| link.number == 0).cloned();
    let own = links.iter().filter(|node| !node.is_local).find_map(first).map(|link| link.from_address);
    let of = |node: &NodeLinks| {
        let address = if node.is_local { own.clone()? } else { first(node)?.to_address };
        Some((node.name.clone()?, address.parse::<IpAddr>().ok()?.to_string()))
    };
    links.iter().filter_map(of).collect()
}
