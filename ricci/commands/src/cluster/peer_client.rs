//! The client with which one node calls the ricci of another: for the diagnosis, support bundles, images and files.
//!
//! Nodes are not paired with each other. Each side proves instead that it has the corosync key. A proof is derived from
//! the key, the topic of the call and the certificate of the node that is asked, so it reveals nothing and is useless
//! towards another node. Former managers and nodes may have the key too, so a call also has a ticket (`root_ticket`),
//! which the ricci of the calling node confirms.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use machine::atomic_files::off_loop;
use management::wire::api::{RicciInfo, path};
use node::corosync::addresses;
use node::fingerprint::{Fingerprint, sha256_hex};
use pinning::Trust;
use rustls::crypto::aws_lc_rs::cipher_suite::TLS13_AES_128_GCM_SHA256;

use crate::cluster::root_ticket::{Ticket, TicketPurpose};

/// Names the ticket of a call.
pub const NONCE_HEADER: &str = "x-cluster-call";

const ALIVE_LIMIT: Duration = Duration::from_secs(3);
const LOOKUP_WAIT: Duration = Duration::from_secs(10);
const ALIVE_MAX_BYTES: usize = 64 * 1024;

/// The ricci of another node, pinned to the certificate that it has shown.
#[derive(Debug)]
pub struct PeerClient {
    address: SocketAddr,
    topic: &'static str,
    certificate: Fingerprint,
    http: reqwest::Client,
}

impl PeerClient {
    /// `None` if no ricci responds at this address.
    pub async fn connect(address: SocketAddr, topic: &'static str) -> Option<Self> {
        let seen = Arc::default();
        let alive = client(Trust::Any(Arc::clone(&seen)))?.get(format!("https://{address}{}", path::ALIVE));
        body::<RicciInfo>(alive.timeout(ALIVE_LIMIT).send().await.ok()?.error_for_status().ok()?, ALIVE_MAX_BYTES)
            .await?;
        let certificate = seen.lock().unwrap_or_else(PoisonError::into_inner).clone()?;
        Some(Self { address, topic, http: client(Trust::Pinned(certificate.clone()))?, certificate })
    }

    /// The proof to send with the request.
    pub fn proof(&self, key: &[u8]) -> String {
        question(key, self.topic, &self.certificate)
    }

    pub fn post(&self, path: &str) -> reqwest::RequestBuilder {
        self.http.post(format!("https://{}{path}", self.address))
    }

    /// Sends a request that the ricci of this node, whose folder is `run_dir`, will confirm.
    pub async fn send(&self, request: reqwest::RequestBuilder, run_dir: &Path) -> reqwest::Result<reqwest::Response> {
        let nonce = uuid::Uuid::new_v4().to_string();
        let request = request.header(NONCE_HEADER, &nonce);
        let run_dir = run_dir.to_owned();
        let certificate = self.certificate.clone();
        // Only root can write a ticket. Without one, the response says what is refused.
        let _ticket = off_loop(move || Ticket::create(&run_dir, TicketPurpose::PeerCall, &certificate, &nonce)).await;
        request.send().await
    }

    /// Whether the proof in a response shows that the other node has this key.
    pub fn has_key(&self, key: &[u8], given: &str) -> bool {
        is_answer(key, self.topic, &self.certificate, given)
    }
}

/// Where the ricci of a node listens: at the address that corosync uses, or else at that of its name.
pub async fn address_of(corosync_dir: &Path, node: &model::ids::NodeName, port: u16) -> Option<SocketAddr> {
    match addresses::Addresses::read(corosync_dir).of(node.as_str()) {
        Some(address) => Some(SocketAddr::new(address, port)),
        None => {
            tokio::time::timeout(LOOKUP_WAIT, tokio::net::lookup_host((node.as_str(), port))).await.ok()?.ok()?.next()
        }
    }
}

/// The proof for a request to the ricci that has `certificate`.
pub fn question(key: &[u8], topic: &str, certificate: &Fingerprint) -> String {
    proof(key, &format!("{topic} question"), certificate).unwrap_or_default()
}

pub(crate) fn is_answer(key: &[u8], topic: &str, certificate: &Fingerprint, given: &str) -> bool {
    is_proof(given, key, &format!("{topic} answer"), certificate)
}

/// The proof for the response of the ricci that has `certificate`. `None` if the proof of the request is invalid.
pub fn admit(key: &[u8], topic: &str, certificate: &Fingerprint, given: &str) -> Option<String> {
    let is_valid = is_proof(given, key, &format!("{topic} question"), certificate);
    proof(key, &format!("{topic} answer"), certificate).filter(|_| is_valid)
}

/// HKDF with SHA-256.
fn proof(key: &[u8], purpose: &str, certificate: &Fingerprint) -> Option<String> {
    let expander = TLS13_AES_128_GCM_SHA256.tls13()?.hkdf_provider.extract_from_secret(None, key);
    Some(sha256_hex(expander.expand_block(&[purpose.as_bytes(), certificate.to_string().as_bytes()]).as_ref()))
}

/// Compares digests, so that the time reveals nothing about the right proof.
fn is_proof(given: &str, key: &[u8], purpose: &str, certificate: &Fingerprint) -> bool {
    proof(key, purpose, certificate).is_some_and(|right| sha256_hex(right.as_bytes()) == sha256_hex(given.as_bytes()))
}

/// `None` if it is too long, or no such JSON.
pub async fn body<T: serde::de::DeserializeOwned>(mut response: reqwest::Response, max_bytes: usize) -> Option<T> {
    let mut bytes = Vec::new();
    while let Some(chunk) = response.chunk().await.ok()?.filter(|_| bytes.len() < max_bytes) {
        bytes.extend_from_slice(&chunk);
    }
    serde_json::from_slice(&bytes).ok()
}

fn client(trust: Trust) -> Option<reqwest::Client> {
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
        let given = proof(&key, "question", &node).unwrap();
        assert!(is_proof(&given, &key, "question", &node));
        assert!(!is_proof(&given, &[2; 128], "question", &node));
        assert!(!is_proof(&given, &key, "answer", &node));
        assert!(!is_proof(&given, &key, "question", &Fingerprint::of(b"node2")));
        assert!(!is_proof("", &key, "question", &node));
    }
}
