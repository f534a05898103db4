//! The questions of one node to the ricci of another. Both prove that they have the corosync key, the asking node
//! confirms its call, and only the answers carry contents or hashes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use commands::cluster::peer_client::{PeerClient, address_of, body};
use model::conf::services::service_files::FileSet;
use model::ids::{NodeName, ServiceName};
use model::sentence;
use node::service_files::Result;
use node::service_files::version::{BYTES_MAX, Tree, Version};
use reqwest::StatusCode;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::context::{Context, lock};
use super::local::served::ServedVersion;
use crate::cluster::peers::places;

pub(super) const TOPIC: &str = "files";
pub(super) const PROOF_HEADER: &str = "x-cluster-proof";
const ANSWER_WAIT: Duration = Duration::from_secs(120);
/// For the question that begins each look. A look must not outlast the failover from the node that it queries.
const OFFER_WAIT: Duration = Duration::from_secs(15);
const ANSWER_BYTES_MAX: usize = 2 * BYTES_MAX as usize;

#[derive(Serialize, Deserialize)]
pub(crate) struct Envelope {
    pub(super) proof: String,
    pub(super) from: NodeName,
    pub(super) service: ServiceName,
    pub(super) question: Question,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Question {
    /// → `Offer`.
    Offer { known: Option<String> },
    /// → the `Version`. Only for one that an offer lists as served, which earlier releases never do.
    Version { id: String },
    /// → the contents at these places of the version's tree, in Base64.
    Contents { id: String, places: Vec<usize> },
    /// → `Listing`, of the paths in a review or else of the proposed ones.
    Listing { reviewed: Option<FileSet>, is_asked: bool },
    /// → a `ContentSummary` for each path.
    Meanings { reviewed: Option<FileSet>, paths: Vec<String>, names: BTreeSet<String> },
    /// → `Release`.
    Release,
    /// The service is about to move → `ScanResponse`, when the standby has looked.
    Follow,
    /// There is a new version → the same.
    Fetch,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Offer {
    /// Of the current version, if that has the declared paths.
    pub(super) id: Option<String>,
    /// Left out if it is known.
    pub(super) version: Option<Arc<Version>>,
    pub(super) names: BTreeSet<String>,
    pub(super) packages: BTreeMap<String, String>,
    /// The node could not list its packages.
    #[serde(default)]
    pub(super) packages_unknown: bool,
    #[serde(default)]
    pub(super) served: Vec<ServedVersion>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Listing {
    pub(super) files: FileSet,
    /// Those of its paths to which only links lead.
    pub(super) linked: BTreeSet<String>,
    pub(super) tree: Arc<Tree>,
    /// Earlier releases do not list capabilities and ACLs.
    #[serde(default)]
    pub(super) has_attributes: bool,
    pub(super) names: BTreeSet<String>,
}

impl Context {
    pub(super) async fn ask<T: DeserializeOwned>(&self, node: &NodeName, question: Question) -> Result<T> {
        static CLIENTS: Mutex<BTreeMap<NodeName, Arc<PeerClient>>> = Mutex::new(BTreeMap::new());
        let places = places(&self.app);
        let silent = || sentence!("ricci on {node} is not responding", node);
        let key = places.corosync_key().await.ok_or_else(|| sentence!("{node} has no corosync key", node = self.me))?;
        let known = lock(&CLIENTS).get(node).cloned();
        let peer = match known {
            Some(peer) => peer,
            None => {
                let address = address_of(&places.corosync_dir, node, places.port).await.ok_or_else(silent)?;
                Arc::new(PeerClient::connect(address, TOPIC).await.ok_or_else(silent)?)
            }
        };
        let wait = if matches!(question, Question::Offer { .. }) { OFFER_WAIT } else { ANSWER_WAIT };
        let envelope =
            Envelope { proof: peer.proof(&key), from: self.me.clone(), service: self.name.clone(), question };
        let request = peer.post(calls::PEER_FILES.spec.path).json(&envelope).timeout(wait);
        let response = peer.send(request, &places.run_dir).await;
        // The node may have a new address or certificate.
        lock(&CLIENTS).remove(node);
        let response = response.ok().filter(|it| it.status() != StatusCode::GATEWAY_TIMEOUT).ok_or_else(silent)?;
        let given = response.headers().get(PROOF_HEADER).and_then(|value| value.to_str().ok()).unwrap_or_default();
        if !peer.has_key(&key, given) {
            return Err(sentence!("ricci on {node} is too old, or has another corosync key", node));
        }
        lock(&CLIENTS).insert(node.clone(), peer);
        let answer: Result<T> = body(response, ANSWER_BYTES_MAX).await.ok_or_else(silent)?;
        answer.map_err(|why| sentence!("{node} reports: {why}", node, why))
    }
}
