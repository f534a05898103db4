//! A cluster that forms without a node queries that node for a clean leave, before it fences it. rgmanager asks its own
//! ricci, which calls the ricci of the missing node. A wrong "yes" could start a service twice, so every doubt is a "no".

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use commands::cluster::peer_client::{PeerClient, address_of, body};
use machine::atomic_files::off_loop;
use management::wire::clean_leave::CleanLeaveAnswer;
use management::wire::managers::KeyProof;
use model::ids::{NodeId, NodeName};
use node::started_services::{self, StartRecords};
use node::{clean_leave, other_managers, ricci_sockets};

use super::peers::{check_proof, places};
use crate::app::App;
use crate::daemon_requests;
use crate::http::problem::ApiError;
use crate::http::request_body::JsonBody;

const TOPIC: &str = "clean leave";
const ANSWER_WAIT: Duration = Duration::from_secs(10);
const ANSWER_BYTES_MAX: usize = 4096;
const CONNECT_WAIT: Duration = Duration::from_secs(1);

/// Runs as long as ricci.
pub(crate) async fn listen(app: Arc<App>) {
    let path = ricci_sockets::for_clean_leaves(&app.options.socket);
    let answer = move |(id, name): (NodeId, NodeName)| {
        let app = Arc::clone(&app);
        // The name may resolve to another node.
        async move { Box::pin(query(&app, &name)).await == Some(id) }
    };
    let error = daemon_requests::listen(&path, answer).await;
    tracing::warn!("cannot listen on {}, so nodes that have left cleanly may be fenced: {error}", path.display());
}

/// The ID with which the machine at the address of this node has left.
async fn query(app: &App, node: &NodeName) -> Option<NodeId> {
    let key = places(app).corosync_key().await?;
    let address = address_of(&app.options.corosync_dir, node, app.options.listen.port()).await?;
    let peer = PeerClient::connect(address, TOPIC).await?;
    let request = peer.post(calls::PEER_CLEAN_LEAVE.spec.path).json(&KeyProof { proof: peer.proof(&key) });
    let response = request.timeout(ANSWER_WAIT).send().await.ok()?;
    let answer: CleanLeaveAnswer = body(response, ANSWER_BYTES_MAX).await?;
    answer.left_as.filter(|_| peer.has_key(&key, &answer.proof))
}

pub(crate) async fn answer_peer(
    State(app): State<Arc<App>>,
    JsonBody(question): JsonBody<KeyProof>,
) -> Result<Json<CleanLeaveAnswer>, ApiError> {
    let (_, KeyProof { proof }) = check_proof(&app, TOPIC, &question.proof).await?;
    Ok(Json(CleanLeaveAnswer { proof, left_as: own_leave(&app).await }))
}

/// The daemon of an earlier release does not remove the record, and another cluster manager does not either.
async fn own_leave(app: &App) -> Option<NodeId> {
    if app.rgmanager.listens(CONNECT_WAIT).await {
        return None;
    }
    let socket = app.options.socket.clone();
    let boot = app.boot_id.clone();
    off_loop(move || {
        let has_started_services = !StartRecords::new(started_services::FOLDER.into()).read().is_empty();
        let may_run_services = has_started_services || other_managers::running().is_some();
        clean_leave::read(&socket, &boot).filter(|_| !may_run_services)
    })
    .await
}
