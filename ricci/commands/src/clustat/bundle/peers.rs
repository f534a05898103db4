//! Exchanges the parts of a support bundle with the ricci of the other nodes. As for the diagnosis, both sides prove
//! that they have the corosync key.

use std::net::SocketAddr;
use std::time::Duration;

use management::formats::period::Period;
use management::wire::api::path;
use management::wire::bundle::{BundlePart, PART_MAX_BYTES, PeerBundleAnswer, PeerBundleQuestion};
use node::fingerprint::Fingerprint;
use pinning::Trust;
use reqwest::StatusCode;

use super::part::collect;
use crate::clustat::diagnosis::Places;
use crate::clustat::diagnosis::peers::{body, certificate_of, client, is_proof, proof, read_key};

const ANSWER_LIMIT: Duration = Duration::from_secs(40);

const QUESTION: &str = "bundle question";
const ANSWER: &str = "bundle answer";

/// The proof of this node, whose ricci has `certificate`. `None` if the question has no valid proof.
pub async fn admit(places: &Places, certificate: &Fingerprint, question: &PeerBundleQuestion) -> Option<String> {
    let key = read_key(places).await.filter(|key| is_proof(&question.proof, key, QUESTION, certificate))?;
    proof(&key, ANSWER, certificate)
}

/// The response to an admitted question.
pub async fn answer(places: &Places, proof: String, question: &PeerBundleQuestion) -> PeerBundleAnswer {
    PeerBundleAnswer { proof, part: Box::pin(collect(places, question.period)).await }
}

/// The part of the node with these addresses, or why it has none.
pub(super) async fn ask(addresses: Vec<SocketAddr>, key: Option<Vec<u8>>, period: Period) -> BundlePart {
    let asked = async {
        let key = key.ok_or("this node has no corosync key to identify itself with")?;
        for address in addresses {
            if let Some(certificate) = certificate_of(address).await {
                return ask_at(address, &certificate, &key, period).await;
            }
        }
        Err("cannot reach ricci")
    };
    let failed = |why: &str| BundlePart::failed(format!("{why}; run clustat --bundle on that node, too"));
    Box::pin(asked).await.unwrap_or_else(failed)
}

async fn ask_at(
    address: SocketAddr,
    certificate: &Fingerprint,
    key: &[u8],
    period: Period,
) -> Result<BundlePart, &'static str> {
    const LOST: &str = "ricci sent no complete response";
    const OTHER_KEY: &str = "the node does not have the same corosync key";
    let question = PeerBundleQuestion { proof: proof(key, QUESTION, certificate).unwrap_or_default(), period };
    let client = client(Trust::Pinned(certificate.clone())).ok_or(LOST)?;
    let request = client.post(format!("https://{address}{}", path::PEER_BUNDLE)).json(&question);
    let response = request.timeout(ANSWER_LIMIT).send().await.map_err(|_| LOST)?;
    match response.status() {
        StatusCode::OK => {}
        StatusCode::FORBIDDEN => return Err(OTHER_KEY),
        // ricci refuses an unknown path as unpaired.
        StatusCode::UNAUTHORIZED => return Err("this needs a newer ricci"),
        _ => return Err(LOST),
    }
    let answer: PeerBundleAnswer = body(response, PART_MAX_BYTES).await.ok_or(LOST)?;
    is_proof(&answer.proof, key, ANSWER, certificate).then_some(answer.part).ok_or(OTHER_KEY)
}
