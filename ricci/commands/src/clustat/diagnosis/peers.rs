//! Exchanges facts with the ricci of the other nodes, so that every node can say why another one has not joined.
//!
//! Nodes are not paired with each other. Each side proves instead that it has the corosync key. A proof is derived from
//! the key and the certificate of the node that is asked, so it reveals nothing and is useless towards another node.

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use management::judgement::diagnosis::facts::{KeyFile, NodeAddress, NodeFacts, Peer, PeerAnswer, PeerQuestion};
use management::wire::api::{Alive, path};
use node::fingerprint::{Fingerprint, sha256_hex};
use pinning::Trust;
use rustls::crypto::aws_lc_rs::cipher_suite::TLS13_AES_128_GCM_SHA256;
use shared::ids::NodeName;

use super::{LIMIT, Places, within};

/// The other node gathers its facts in several rounds.
const ANSWER_LIMIT: Duration = Duration::from_secs(10);
/// Facts without services have some kilobytes.
const ANSWER_MAX_BYTES: usize = 1024 * 1024;

const QUESTION: &str = "diagnosis question";
const ANSWER: &str = "diagnosis answer";

/// HKDF with SHA-256.
pub fn proof(key: &[u8], purpose: &str, certificate: &Fingerprint) -> Option<String> {
    let expander = TLS13_AES_128_GCM_SHA256.tls13()?.hkdf_provider.extract_from_secret(None, key);
    Some(sha256_hex(expander.expand_block(&[purpose.as_bytes(), certificate.to_string().as_bytes()]).as_ref()))
}

/// Compares digests, so that the time reveals nothing about the right proof.
pub fn is_proof(given: &str, key: &[u8], purpose: &str, certificate: &Fingerprint) -> bool {
    proof(key, purpose, certificate).is_some_and(|right| sha256_hex(right.as_bytes()) == sha256_hex(given.as_bytes()))
}

pub async fn read_key(places: &Places) -> Option<Vec<u8>> {
    let path = places.corosync_dir.join("authkey");
    within(move || std::fs::read(&path).ok().filter(|_| super::key_state(&path) != KeyFile::Missing)).await?
}

/// The response of this node, whose ricci has `certificate`. Without the proof, nothing but the key is read.
pub async fn answer(places: &Places, certificate: &Fingerprint, question: &PeerQuestion) -> PeerAnswer {
    let Some(key) = read_key(places).await else { return PeerAnswer::Missing };
    let proven = is_proof(&question.proof, &key, QUESTION, certificate);
    let Some(proof) = proof(&key, ANSWER, certificate).filter(|_| proven) else { return PeerAnswer::Other };
    let (mut facts, _) = Box::pin(super::examine(places)).await;
    facts.status.iter_mut().for_each(|status| status.services.clear());
    PeerAnswer::Same { proof, facts: Box::new(facts) }
}

/// Asks all other nodes at once.
pub(super) async fn ask_all(places: &Places, local: &NodeFacts) -> Vec<(NodeName, Peer)> {
    let (own, key) = (local.name(), read_key(places).await);
    let mut asked = Vec::new();
    for other in local.addresses.iter().filter(|other| other.node != own) {
        let is_reached =
            local.ring.iter().flat_map(|ring| ring.members.iter().chain(&ring.reached)).any(|it| *it == other.node);
        let peer = ask_any(addresses_of(other, places.port), key.clone(), is_reached);
        asked.push((other.node.clone(), tokio::spawn(peer)));
    }
    let mut peers = Vec::new();
    for (node, task) in asked {
        peers.push((node, task.await.unwrap_or(Peer::Silent)));
    }
    peers
}

/// Where the ricci of a node may listen.
pub(in crate::clustat) fn addresses_of(node: &NodeAddress, port: u16) -> Vec<SocketAddr> {
    let resolved = node.resolved.iter().filter(|_| !node.is_only_loopback());
    let known = resolved.chain(&node.known).filter_map(|address| address.parse::<IpAddr>().ok());
    let mut addresses: Vec<SocketAddr> = known.map(|address| SocketAddr::new(address, port)).collect();
    addresses.dedup();
    addresses.truncate(2);
    addresses
}

/// `is_reached`: the corosync of the node answers.
async fn ask_any(addresses: Vec<SocketAddr>, key: Option<Vec<u8>>, is_reached: bool) -> Peer {
    for &address in &addresses {
        match tokio::time::timeout(LIMIT, tokio::net::TcpStream::connect(address)).await {
            Ok(Ok(_)) => return ask(address, key.as_deref()).await.unwrap_or(Peer::NoFacts),
            Ok(Err(error)) if error.kind() == std::io::ErrorKind::ConnectionRefused => return Peer::NoRicci,
            _ => {}
        }
    }
    let addresses = addresses.iter().map(SocketAddr::ip).collect();
    if is_reached || node::machines::up(addresses).await.is_empty() { Peer::Silent } else { Peer::Filtered }
}

/// The certificate of the ricci at this address.
pub async fn certificate_of(address: SocketAddr) -> Option<Fingerprint> {
    let seen = Arc::default();
    let alive = client(Trust::Any(Arc::clone(&seen)))?.get(format!("https://{address}{}", path::ALIVE));
    read::<Alive>(alive.timeout(LIMIT)).await?;
    seen.lock().unwrap_or_else(PoisonError::into_inner).clone()
}

async fn ask(address: SocketAddr, key: Option<&[u8]>) -> Option<Peer> {
    let certificate = certificate_of(address).await?;
    let question = PeerQuestion { proof: key.and_then(|key| proof(key, QUESTION, &certificate)).unwrap_or_default() };
    let request = client(Trust::Pinned(certificate.clone()))?.post(format!("https://{address}{}", path::PEER_FACTS));
    match read(request.json(&question).timeout(ANSWER_LIMIT)).await? {
        PeerAnswer::Missing => Some(Peer::NoKey),
        PeerAnswer::Other => Some(Peer::OtherKey),
        PeerAnswer::Same { proof, facts } => is_proof(&proof, key?, ANSWER, &certificate).then_some(Peer::Facts(facts)),
    }
}

async fn read<T: serde::de::DeserializeOwned>(request: reqwest::RequestBuilder) -> Option<T> {
    body(request.send().await.ok()?.error_for_status().ok()?, ANSWER_MAX_BYTES).await
}

pub(in crate::clustat) async fn body<T: serde::de::DeserializeOwned>(
    mut response: reqwest::Response,
    max_bytes: usize,
) -> Option<T> {
    let mut bytes = Vec::new();
    while let Some(chunk) = response.chunk().await.ok()?.filter(|_| bytes.len() < max_bytes) {
        bytes.extend_from_slice(&chunk);
    }
    serde_json::from_slice(&bytes).ok()
}

pub fn client(trust: Trust) -> Option<reqwest::Client> {
    let mut config = pinning::client(trust).ok()?.with_no_client_auth();
    // With the legacy protocol enabled, ricci treats a client without ALPN as a legacy client.
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    let builder = reqwest::Client::builder().tls_backend_preconfigured(config).no_proxy();
    builder.redirect(reqwest::redirect::Policy::none()).build().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proof_holds_only_for_its_key_its_direction_and_its_node() {
        let (key, node) = ([1; 128], Fingerprint::of(b"node1"));
        let given = proof(&key, QUESTION, &node).unwrap();
        assert!(is_proof(&given, &key, QUESTION, &node));
        assert!(!is_proof(&given, &[2; 128], QUESTION, &node));
        assert!(!is_proof(&given, &key, ANSWER, &node));
        assert!(!is_proof(&given, &key, QUESTION, &Fingerprint::of(b"node2")));
        assert!(!is_proof("", &key, QUESTION, &node));
    }
}
