//! Gives root on a node of this cluster a session without a password. The corosync key is not enough, because revoked
//! managers and deleted nodes may have it: this ricci calls the node at its address in the cluster, and that node's ricci
//! must have root's ticket for the client certificate. The address of the caller counts for nothing.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Extension, State};
use commands::peer_client::{PeerClient, address_of, admit, body};
use commands::root_ticket::{self, LOGIN_TOPIC};
use management::wire::api::ProblemCode;
use management::wire::managers::{KeyProof, RootLogin, RootQuestion};
use node::files::off_loop;
use node::fingerprint::Fingerprint;
use shared::ids::NodeName;

use super::app::App;
use super::diagnosis::{own_certificate, places};
use super::problem::ApiError;
use super::request_body::JsonBody;
use super::routes::Caller;

const CONFIRMATION_TOPIC: &str = "root confirmation";
const ANSWER_WAIT: Duration = Duration::from_secs(10);
const ANSWER_BYTES_MAX: usize = 4096;
const EVERY: Duration = Duration::from_secs(2);

pub(super) async fn log_in(
    State(app): State<Arc<App>>,
    Extension(caller): Extension<Caller>,
    JsonBody(login): JsonBody<RootLogin>,
) -> Result<Json<KeyProof>, ApiError> {
    let (key, proof) = check_proof(&app, LOGIN_TOPIC, &login.proof).await?;
    let client = caller.certificate.ok_or_else(|| refused("the connection has no client certificate".into()))?;
    if let Err(why) = Box::pin(verify(&app, &key, &client, &login)).await {
        tracing::warn!(address = %caller.address, certificate = client.short(), why, "login of root refused");
        return Err(refused(why));
    }
    tracing::info!(address = %caller.address, node = %login.node, certificate = client.short(), "root logged in");
    app.pins.sessions.begin(client, login.node);
    Ok(Json(proof))
}

pub(super) async fn confirm(
    State(app): State<Arc<App>>,
    JsonBody(question): JsonBody<RootQuestion>,
) -> Result<Json<KeyProof>, ApiError> {
    let (_, proof) = check_proof(&app, CONFIRMATION_TOPIC, &question.proof).await?;
    let (run_dir, client) = (app.options.run_dir.clone(), Fingerprint::from_hex(&question.fingerprint));
    let is_root = off_loop(move || root_ticket::take(&run_dir, &client, &question.nonce)).await;
    if is_root { Ok(Json(proof)) } else { Err(refused("root on this node has not announced the login".into())) }
}

/// Ends the sessions of deleted nodes. Runs as long as ricci.
pub(super) async fn follow(app: Arc<App>) {
    let mut seen = None;
    loop {
        tokio::time::sleep(EVERY).await;
        let nodes = app.pins.sessions.nodes();
        if nodes.is_empty() {
            continue;
        }
        // Parsing a large configuration takes time.
        let now = Some((nodes, tokio::fs::read(&app.options.conf).await.ok()));
        // Without cluster.conf, the sessions last: one of them is destroying the cluster.
        if now != seen
            && let Some(configured) = configured_nodes(&app).await
        {
            app.pins.sessions.keep_only(&configured);
            seen = now.filter(|(nodes, _)| nodes.iter().all(|node| configured.contains(node)));
        }
    }
}

fn refused(why: String) -> ApiError {
    ApiError::new(ProblemCode::PairingRefused, why)
}

/// Returns the key, and the proof for the response.
async fn check_proof(app: &App, topic: &str, given: &str) -> Result<(Vec<u8>, KeyProof), ApiError> {
    let (certificate, key) = (own_certificate(app).await?, places(app).corosync_key().await);
    key.and_then(|key| admit(&key, topic, &certificate, given).map(|proof| (key, KeyProof { proof })))
        .ok_or_else(|| refused("it has another corosync key, or none".into()))
}

async fn configured_nodes(app: &App) -> Option<Vec<NodeName>> {
    let path = app.options.conf.clone();
    let conf = off_loop(move || shared::conf::load_view(&commands::conf_file::read(&path).ok()?)).await?;
    Some(conf.nodes.into_iter().map(|node| node.name).collect())
}

async fn verify(app: &App, key: &[u8], client: &Fingerprint, login: &RootLogin) -> Result<(), String> {
    let node = &login.node;
    if !configured_nodes(app).await.is_some_and(|nodes| nodes.contains(node)) {
        return Err(format!("{node} is not in its cluster.conf"));
    }
    let silent = || format!("it cannot reach ricci on {node}");
    let address = address_of(&app.options.corosync_dir, node, app.options.listen.port()).await.ok_or_else(silent)?;
    let peer = PeerClient::connect(address, CONFIRMATION_TOPIC).await.ok_or_else(silent)?;
    let question = RootQuestion { proof: peer.proof(key), fingerprint: client.to_string(), nonce: login.nonce.clone() };
    let response = peer.post(calls::PEER_ROOT.spec.path).json(&question).timeout(ANSWER_WAIT).send().await;
    match body(response.ok().ok_or_else(silent)?, ANSWER_BYTES_MAX).await {
        Some(KeyProof { proof }) if peer.has_key(key, &proof) => Ok(()),
        _ => Err(format!("ricci on {node} has not confirmed the login")),
    }
}
