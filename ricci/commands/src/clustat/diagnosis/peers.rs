//! Exchanges facts with the ricci of the other nodes, so that every node can say why another one has not joined.

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use management::health::diagnosis::facts::{NodeAddress, NodeFacts, Peer, PeerAnswer, PeerQuestion};
use management::wire::api::path;
use model::ids::NodeName;
use node::fencing::machines;
use node::fingerprint::Fingerprint;
use tokio::time::timeout;

use super::{LIMIT, NodePaths};
use crate::cluster::peer_client::{PeerClient, admit, body};

/// The other node gathers its facts in several rounds.
const ANSWER_LIMIT: Duration = Duration::from_secs(10);
/// The response must arrive within `ANSWER_LIMIT`.
const CONFIRMATION_LIMIT: Duration = Duration::from_secs(7);
/// Facts without services have some kilobytes.
const ANSWER_MAX_BYTES: usize = 1024 * 1024;

const TOPIC: &str = "diagnosis";

/// The response of this node, whose ricci has `certificate`. Without the proof, nothing but the key is read.
/// `is_node` finds out whether the caller is a node of this cluster.
pub async fn answer(
    places: &NodePaths,
    certificate: &Fingerprint,
    question: &PeerQuestion,
    is_node: impl Future<Output = bool>,
) -> PeerAnswer {
    let Some(key) = places.corosync_key().await else { return PeerAnswer::Missing };
    let Some(proof) = admit(&key, TOPIC, certificate, &question.proof) else { return PeerAnswer::Other };
    let ((mut facts, _), is_node) =
        tokio::join!(Box::pin(super::examine(places)), timeout(CONFIRMATION_LIMIT, is_node));
    if is_node != Ok(true) {
        facts = facts.for_outsider();
    }
    facts.status.iter_mut().for_each(|status| status.services.clear());
    PeerAnswer::Same { proof, facts: Box::new(facts) }
}

/// Asks all other nodes at once.
pub(super) async fn ask_all(places: &NodePaths, local: &NodeFacts) -> Vec<(NodeName, Peer)> {
    let own = local.name();
    let key = places.corosync_key().await;
    let mut asked = Vec::new();
    for other in local.addresses.iter().filter(|other| other.node != own) {
        let is_reached =
            local.ring.iter().flat_map(|ring| ring.members.iter().chain(&ring.reached)).any(|it| *it == other.node);
        let peer = ask_any(addresses_of(other, places.port), key.clone(), places.run_dir.clone(), is_reached);
        asked.push((other.node.clone(), tokio::spawn(peer)));
    }
    let mut peers = Vec::new();
    for (node, task) in asked {
        peers.push((node, task.await.unwrap_or(Peer::Silent)));
    }
    peers
}

/// Where the ricci of a node may listen.
pub(crate) fn addresses_of(node: &NodeAddress, port: u16) -> Vec<SocketAddr> {
    let resolved = node.resolved.iter().filter(|_| !node.is_only_loopback());
    let known = resolved.chain(&node.known).filter_map(|address| address.parse::<IpAddr>().ok());
    let mut addresses: Vec<SocketAddr> = known.map(|address| SocketAddr::new(address, port)).collect();
    addresses.dedup();
    addresses.truncate(2);
    addresses
}

/// `is_reached`: the corosync of the node answers.
async fn ask_any(addresses: Vec<SocketAddr>, key: Option<Vec<u8>>, run_dir: PathBuf, is_reached: bool) -> Peer {
    for &address in &addresses {
        match timeout(LIMIT, tokio::net::TcpStream::connect(address)).await {
            Ok(Ok(_)) => return ask(address, key.as_deref(), &run_dir).await.unwrap_or(Peer::NoFacts),
            Ok(Err(error)) if error.kind() == std::io::ErrorKind::ConnectionRefused => return Peer::NoRicci,
            _ => {}
        }
    }
    let addresses = addresses.iter().map(SocketAddr::ip).collect();
    if is_reached || machines::up(addresses).await.is_empty() { Peer::Silent } else { Peer::Filtered }
}

async fn ask(address: SocketAddr, key: Option<&[u8]>, run_dir: &Path) -> Option<Peer> {
    let peer = PeerClient::connect(address, TOPIC).await?;
    let question = PeerQuestion { proof: key.map(|key| peer.proof(key)).unwrap_or_default() };
    let request = peer.post(path::PEER_FACTS).json(&question).timeout(ANSWER_LIMIT);
    let response = peer.send(request, run_dir).await.ok()?;
    match body(response.error_for_status().ok()?, ANSWER_MAX_BYTES).await? {
        PeerAnswer::Missing => Some(Peer::NoKey),
        PeerAnswer::Other => Some(Peer::OtherKey),
        PeerAnswer::Same { proof, facts } => peer.has_key(key?, &proof).then_some(Peer::Facts(facts)),
    }
}
