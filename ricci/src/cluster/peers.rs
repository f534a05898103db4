//! Decides whether a caller with the corosync key is a node of this cluster. Revoked managers and deleted nodes may
//! have the key too, so this ricci calls the nodes at their addresses in the cluster, and one of them must have the
//! ticket for the call (`commands::cluster::root_ticket`).

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Extension, FromRequestParts, State};
use axum::http::request::Parts;
use commands::clustat::diagnosis::{NodePaths, corosync_nodes};
use commands::cluster::conf_file;
use commands::cluster::peer_client::{NONCE_HEADER, PeerClient, address_of, admit, body};
use commands::cluster::root_ticket::{self, TicketPurpose};
use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use machine::atomic_files::off_loop;
use management::wire::api::ProblemCode;
use management::wire::managers::{KeyProof, RootQuestion};
use model::ids::NodeName;
use node::fingerprint::Fingerprint;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use crate::app::App;
use crate::auth::tls::CERTIFICATE;
use crate::host::Host;
use crate::http::caller::Caller;
use crate::http::problem::ApiError;
use crate::http::request_body::JsonBody;

const ANSWER_WAIT: Duration = Duration::from_secs(10);
const ANSWER_BYTES_MAX: usize = 4096;

/// What the ricci of a node says about a ticket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Confirmation {
    Given,
    Denied,
    Unreachable,
}

/// Whether the address of the caller can replace the confirmation of a node whose ricci cannot be reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fallback {
    None,
    /// For the commands that must work on a broken node.
    Address,
}

/// A ticket that another node should have.
pub(crate) struct TicketQuery<'a> {
    pub(crate) purpose: TicketPurpose,
    pub(crate) certificate: &'a Fingerprint,
    pub(crate) nonce: &'a str,
}

/// The topic of the proofs, and the route.
fn protocol(purpose: TicketPurpose) -> (&'static str, &'static str) {
    match purpose {
        TicketPurpose::Login => ("root confirmation", calls::PEER_ROOT.spec.path),
        TicketPurpose::PeerCall => ("call confirmation", calls::PEER_CALL.spec.path),
    }
}

impl TicketQuery<'_> {
    pub(crate) async fn send(&self, address: SocketAddr, key: &[u8]) -> Confirmation {
        let (topic, path) = protocol(self.purpose);
        let Some(peer) = PeerClient::connect(address, topic).await else { return Confirmation::Unreachable };
        let fingerprint = self.certificate.to_string();
        let question = RootQuestion { proof: peer.proof(key), fingerprint, nonce: self.nonce.to_owned() };
        let Ok(response) = peer.post(path).json(&question).timeout(ANSWER_WAIT).send().await else {
            return Confirmation::Unreachable;
        };
        match body(response, ANSWER_BYTES_MAX).await {
            Some(KeyProof { proof }) if peer.has_key(key, &proof) => Confirmation::Given,
            _ => Confirmation::Denied,
        }
    }
}

/// Returns the key, and the proof for the response.
pub(crate) async fn check_proof(app: &App, topic: &str, given: &str) -> Result<(Vec<u8>, KeyProof), ApiError> {
    let certificate = own_certificate(app).await?;
    let key = places(app).corosync_key().await;
    key.and_then(|key| admit(&key, topic, &certificate, given).map(|proof| (key, KeyProof { proof })))
        .ok_or_else(|| ApiError::new(ProblemCode::PairingRefused, "it has another corosync key, or none"))
}

/// Answers a `TicketQuery`, and uses the ticket up.
pub(crate) async fn confirm(
    app: &App,
    purpose: TicketPurpose,
    question: RootQuestion,
) -> Result<Json<KeyProof>, ApiError> {
    let (topic, _) = protocol(purpose);
    let (_, proof) = check_proof(app, topic, &question.proof).await?;
    let run_dir = app.options.run_dir.clone();
    let certificate = Fingerprint::from_hex(&question.fingerprint);
    if off_loop(move || root_ticket::take(&run_dir, purpose, &certificate, &question.nonce)).await {
        Ok(Json(proof))
    } else {
        Err(ApiError::new(ProblemCode::PairingRefused, "root on this node has not announced the request"))
    }
}

pub(crate) async fn confirm_call(
    State(app): State<Arc<App>>,
    JsonBody(question): JsonBody<RootQuestion>,
) -> Result<Json<KeyProof>, ApiError> {
    confirm(&app, TicketPurpose::PeerCall, question).await
}

/// A request that claims to come from a node. Check its proof of the key first, so that strangers cause no calls.
pub(crate) struct PeerCall {
    app: Arc<App>,
    pub(crate) caller: Caller,
    nonce: String,
}

impl FromRequestParts<Arc<App>> for PeerCall {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, app: &Arc<App>) -> Result<Self, ApiError> {
        let caller = Extension::<Caller>::from_request_parts(parts, app).await;
        let Extension(caller) = caller.map_err(|error| ApiError::internal(&error))?;
        let nonce = parts.headers.get(NONCE_HEADER).and_then(|value| value.to_str().ok()).unwrap_or_default();
        Ok(Self { app: Arc::clone(app), caller, nonce: nonce.to_owned() })
    }
}

impl PeerCall {
    /// Asks this node whether the call is its own. One confirmation is enough for a connection.
    pub(crate) async fn confirmation_by(&self, node: &NodeName) -> Confirmation {
        if self.caller.node.get() == Some(node) {
            return Confirmation::Given;
        }
        match self.address_of(node).await {
            Some(address) => Box::pin(self.call_back(node, address)).await,
            None => Confirmation::Unreachable,
        }
    }

    /// Fails unless a node of cluster.conf confirms the call.
    pub(crate) async fn require_node(&self, fallback: Fallback) -> Result<(), ApiError> {
        let nodes = self.nodes().await;
        let addresses = join_all(nodes.iter().map(|node| self.address_of(node))).await;
        let located = nodes.iter().zip(addresses).filter_map(|(node, address)| Some((node, address?)));
        // A node usually calls from its address in the cluster. The others are asked only if that fails.
        let (likely, others): (Vec<_>, Vec<_>) = located.partition(|(_, address)| self.comes_from(*address));
        for (group, fallback) in [(likely, fallback), (others, Fallback::None)] {
            let mut answers = FuturesUnordered::new();
            for (node, address) in group {
                answers.push(self.call_back(node, address));
            }
            while let Some(answer) = answers.next().await {
                match answer {
                    Confirmation::Given => return Ok(()),
                    Confirmation::Unreachable if fallback == Fallback::Address => return Ok(()),
                    Confirmation::Unreachable | Confirmation::Denied => {}
                }
            }
        }
        self.log_refusal();
        Err(ApiError::refused("no node in the cluster.conf of this node has confirmed the request".to_owned()))
    }

    pub(crate) fn log_refusal(&self) {
        tracing::warn!(address = %self.caller.address, "refused: it has the corosync key, but no node confirms it");
    }

    /// Lets the connection last like a paired one, for a long transfer.
    pub(crate) fn keep_connection(&self) {
        self.caller.is_peer.get_or_init(|| ());
    }

    /// Without a usable cluster.conf, those of the last one.
    async fn nodes(&self) -> Vec<NodeName> {
        if let Some(nodes) = configured_nodes(&self.app).await {
            return nodes;
        }
        let corosync_dir = self.app.options.corosync_dir.clone();
        off_loop(move || corosync_nodes(&corosync_dir)).await
    }

    fn comes_from(&self, address: SocketAddr) -> bool {
        address.ip().to_canonical() == self.caller.address.ip()
    }

    async fn address_of(&self, node: &NodeName) -> Option<SocketAddr> {
        address_of(&self.app.options.corosync_dir, node, self.app.options.listen.port()).await
    }

    async fn call_back(&self, node: &NodeName, address: SocketAddr) -> Confirmation {
        let Ok(certificate) = own_certificate(&self.app).await else { return Confirmation::Denied };
        let Some(key) = places(&self.app).corosync_key().await else { return Confirmation::Denied };
        let query = TicketQuery { purpose: TicketPurpose::PeerCall, certificate: &certificate, nonce: &self.nonce };
        let confirmation = query.send(address, &key).await;
        if confirmation == Confirmation::Given {
            self.caller.node.get_or_init(|| node.clone());
        }
        confirmation
    }
}

/// `None` without a usable cluster.conf.
pub(crate) async fn configured_nodes(app: &App) -> Option<Vec<NodeName>> {
    let path = app.options.conf.clone();
    let conf = off_loop(move || model::conf::load_view(&conf_file::read(&path).ok()?)).await?;
    Some(conf.machines().map(|node| node.name.clone()).collect())
}

pub(crate) fn places(app: &App) -> NodePaths {
    let options = &app.options;
    NodePaths {
        conf: options.conf.clone(),
        corosync_dir: options.corosync_dir.clone(),
        socket: options.socket.clone(),
        state_dir: options.cluster_state_dir.clone(),
        run_dir: options.run_dir.clone(),
        systemd: matches!(app.host, Host::Systemd(_)),
        port: options.listen.port(),
    }
}

pub(crate) async fn own_certificate(app: &App) -> Result<Fingerprint, ApiError> {
    let path = app.options.state_dir.join(CERTIFICATE);
    let certificate = off_loop(move || CertificateDer::from_pem_file(path)).await;
    Ok(Fingerprint::of(&certificate.map_err(|error| ApiError::internal(&error))?))
}
