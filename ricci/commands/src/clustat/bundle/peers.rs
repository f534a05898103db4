//! Exchanges the parts of a support bundle with the ricci of the other nodes. As for the diagnosis, both sides prove
//! that they have the corosync key, and the ricci of the calling node confirms the call.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use management::formats::period::Period;
use management::wire::api::path;
use management::wire::bundle::{BundlePart, PART_MAX_BYTES, PeerBundleAnswer, PeerBundleQuestion};
use reqwest::StatusCode;

use super::part::collect;
use crate::clustat::diagnosis::NodePaths;
use crate::cluster::peer_client::{PeerClient, body};

const ANSWER_LIMIT: Duration = Duration::from_secs(40);

/// For the proofs of the corosync key.
pub const TOPIC: &str = "bundle";

/// The response to an admitted question.
pub async fn answer(places: &NodePaths, proof: String, question: &PeerBundleQuestion) -> PeerBundleAnswer {
    PeerBundleAnswer { proof, part: Box::pin(collect(places, question.period)).await }
}

/// The part of the node with these addresses, or why it has none.
pub(super) async fn ask(
    addresses: Vec<SocketAddr>,
    key: Option<Vec<u8>>,
    run_dir: PathBuf,
    period: Period,
) -> BundlePart {
    let asked = async {
        let key = key.ok_or("this node has no corosync key to identify itself with")?;
        for address in addresses {
            if let Some(peer) = PeerClient::connect(address, TOPIC).await {
                return ask_at(&peer, &key, &run_dir, period).await;
            }
        }
        Err("cannot reach ricci")
    };
    let failed = |why: &str| BundlePart::failed(format!("{why}; run clustat --bundle on that node, too"));
    Box::pin(asked).await.unwrap_or_else(failed)
}

async fn ask_at(peer: &PeerClient, key: &[u8], run_dir: &Path, period: Period) -> Result<BundlePart, &'static str> {
    const LOST: &str = "ricci sent no complete response";
    const OTHER_KEY: &str = "the node does not have the same corosync key";
    let request = peer.post(path::PEER_BUNDLE).json(&PeerBundleQuestion { proof: peer.proof(key), period });
    let response = peer.send(request.timeout(ANSWER_LIMIT), run_dir).await.map_err(|_| LOST)?;
    match response.status() {
        StatusCode::OK => {}
        StatusCode::FORBIDDEN => return Err(OTHER_KEY),
        StatusCode::CONFLICT => return Err("this node is not in its cluster.conf, or it cannot reach ricci here"),
        // ricci refuses an unknown path as unpaired.
        StatusCode::UNAUTHORIZED => return Err("this needs a newer ricci"),
        _ => return Err(LOST),
    }
    let answer: PeerBundleAnswer = body(response, PART_MAX_BYTES).await.ok_or(LOST)?;
    peer.has_key(key, &answer.proof).then_some(answer.part).ok_or(OTHER_KEY)
}
