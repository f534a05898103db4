//! The routes for logs and for this node's part of a support bundle. Secrets are masked before anything leaves the node.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use commands::clustat::bundle::{part, peers};
use commands::cluster::logs::LocalConf;
use machine::atomic_files::off_loop;
use management::formats::period::Period;
use management::wire::bundle::{BundlePart, PeerBundleAnswer, PeerBundleQuestion};
use management::wire::logs::{LogQuery, NodeLog};

use crate::app::App;
use crate::cluster::peers::{Fallback, PeerCall, check_proof, places};
use crate::http::problem::ApiError;
use crate::http::request_body::JsonBody;

pub(crate) async fn logs(
    State(app): State<Arc<App>>,
    JsonBody(query): JsonBody<LogQuery>,
) -> Result<Json<NodeLog>, ApiError> {
    let _turn = app.log_readers.acquire().await;
    let conf = app.options.conf.clone();
    let selection = off_loop(move || LocalConf::read(&conf).map(|local| local.selection(&query))).await;
    app.log.select(selection.map_err(|error| ApiError::internal(&error))?).await.map(Json)
}

pub(crate) async fn bundle(State(app): State<Arc<App>>, JsonBody(period): JsonBody<Period>) -> Json<BundlePart> {
    let _turn = app.log_readers.acquire().await;
    Json(Box::pin(part::collect(&places(&app), period)).await)
}

pub(crate) async fn peer_bundle(
    State(app): State<Arc<App>>,
    call: PeerCall,
    JsonBody(question): JsonBody<PeerBundleQuestion>,
) -> Result<Json<PeerBundleAnswer>, ApiError> {
    let (_, own) = check_proof(&app, peers::TOPIC, &question.proof).await?;
    Box::pin(call.require_node(Fallback::Address)).await?;
    let _turn = app.log_readers.acquire().await;
    Ok(Json(peers::answer(&places(&app), own.proof, &question).await))
}
