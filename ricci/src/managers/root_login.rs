//! Gives root on a node of this cluster a session without a password. The corosync key is not enough, because revoked
//! managers and deleted nodes may have it: this ricci calls the node at its address in the cluster, and that node's ricci
//! must have root's ticket for the client certificate. The address of the caller counts for nothing.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Extension, State};
use commands::cluster::peer_client::address_of;
use commands::cluster::root_ticket::{LOGIN_TOPIC, TicketPurpose};
use machine::ticks;
use management::wire::api::ProblemCode;
use management::wire::managers::{KeyProof, RootLogin, RootQuestion};
use node::fingerprint::Fingerprint;

use crate::app::App;
use crate::cluster::peers::{self, Confirmation, TicketQuery, check_proof, configured_nodes};
use crate::http::caller::Caller;
use crate::http::problem::ApiError;
use crate::http::request_body::JsonBody;

const EVERY: Duration = Duration::from_secs(2);

pub(crate) async fn log_in(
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

pub(crate) async fn confirm(
    State(app): State<Arc<App>>,
    JsonBody(question): JsonBody<RootQuestion>,
) -> Result<Json<KeyProof>, ApiError> {
    peers::confirm(&app, TicketPurpose::Login, question).await
}

/// Ends the sessions of deleted nodes. Runs as long as ricci.
pub(crate) async fn follow(app: Arc<App>) {
    let mut seen = None;
    loop {
        ticks::sleep(EVERY).await;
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

async fn verify(app: &App, key: &[u8], client: &Fingerprint, login: &RootLogin) -> Result<(), String> {
    let node = &login.node;
    if !configured_nodes(app).await.is_some_and(|nodes| nodes.contains(node)) {
        return Err(format!("{node} is not in its cluster.conf"));
    }
    let silent = || format!("it cannot reach ricci on {node}");
    let address = address_of(&app.options.corosync_dir, node, app.options.listen.port()).await.ok_or_else(silent)?;
    let query = TicketQuery { purpose: TicketPurpose::Login, certificate: client, nonce: &login.nonce };
    match query.send(address, key).await {
        Confirmation::Given => Ok(()),
        Confirmation::Unreachable => Err(silent()),
        Confirmation::Denied => Err(format!("ricci on {node} has not confirmed the login")),
    }
}
