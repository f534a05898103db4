//! This node while `ccs` rebuilds its cluster from an archive. A record of the rebuild lets the command be repeated.
//! No step changes a node that has belonged to a cluster before, or on which the rebuilt one may have run.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Extension, State};
use axum::http::StatusCode;
use calls::rebuild::{RebuildAction, RebuildState, RebuildStep};
use engine::{Intent, Intents};
use machine::atomic_files::{self, off_loop};
use model::ids::ServiceName;
use model::sentence;
use node::conf::store::INTENTS;
use serde::Serialize;

use crate::app::App;
use crate::cluster::conf;
use crate::http::caller::Manager;
use crate::http::problem::ApiError;
use crate::http::request_body::JsonBody;
use crate::service_files;

pub(crate) fn path(app: &App) -> PathBuf {
    app.options.state_dir.join("rebuild.json")
}

/// A damaged record permits nothing.
async fn read(app: &App) -> Result<RebuildState, ApiError> {
    let path = path(app);
    let bytes = off_loop(move || atomic_files::read(&path)).await?;
    Ok(bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default())
}

async fn save(path: PathBuf, value: &impl Serialize) -> Result<(), ApiError> {
    let bytes = serde_json::to_vec(value).map_err(|error| ApiError::internal(&error))?;
    Ok(off_loop(move || atomic_files::write_atomic(&path, &bytes, 0o600)).await?)
}

pub(crate) async fn show(State(app): State<Arc<App>>) -> Result<Json<RebuildState>, ApiError> {
    read(&app).await.map(Json)
}

/// The step continues if its caller gives up, so that no change of files stays unfinished.
pub(crate) async fn step(
    State(app): State<Arc<App>>,
    Extension(manager): Extension<Manager>,
    JsonBody(step): JsonBody<RebuildStep>,
) -> Result<StatusCode, ApiError> {
    let work = tokio::spawn(async move { Box::pin(perform(&app, &manager, step)).await });
    work.await.map_err(|error| ApiError::internal(&error))?.map(|()| StatusCode::NO_CONTENT)
}

async fn perform(app: &App, manager: &Manager, RebuildStep { id, action }: RebuildStep) -> Result<(), ApiError> {
    let _one_at_a_time = app.changing_files.lock().await;
    let state = read(app).await?;
    let is_own = state.id.as_ref() == Some(&id);
    let is_preparing = is_own && !state.is_prepared;
    match action {
        RebuildAction::Begin => {
            require_fresh(app, is_preparing || conf::on_disk(app).await?.is_none()).await?;
            tracing::info!(who = %manager, "rebuild from an archive begun");
            save(path(app), &RebuildState { id: Some(id), is_prepared: false }).await
        }
        RebuildAction::InstallFiles { service, node, files, contents, served } => {
            require_fresh(app, is_preparing).await?;
            let installed = Box::pin(service_files::install(app, &service, node, files, (contents, served))).await;
            installed.map_err(ApiError::refused)?;
            tracing::info!(who = %manager, %service, "files of the service installed from an archive");
            Ok(())
        }
        RebuildAction::Prepare { .. } if is_own && state.is_prepared => Ok(()),
        RebuildAction::Prepare { disabled } => {
            require_fresh(app, is_preparing).await?;
            disable(app, disabled).await?;
            save(path(app), &RebuildState { is_prepared: true, ..state }).await
        }
        RebuildAction::End if is_own => {
            let path = path(app);
            off_loop(move || atomic_files::remove(&path)).await?;
            tracing::info!(who = %manager, "rebuild from an archive finished");
            Ok(())
        }
        RebuildAction::End => Ok(()),
    }
}

async fn require_fresh(app: &App, is_fresh: bool) -> Result<(), ApiError> {
    conf::refuse_while_running(app, "a rebuild needs fresh nodes").await?;
    if is_fresh {
        return Ok(());
    }
    Err(ApiError::refused(sentence!(
        "{node} is not one of the freshly installed nodes on which the cluster is being rebuilt",
        node = app.hostname
    )))
}

/// Saves the intents with which rgmanager forms the cluster.
async fn disable(app: &App, instances: BTreeSet<ServiceName>) -> Result<(), ApiError> {
    let services = instances.into_iter().map(|name| (name, Intent { disabled: true, ..Intent::default() })).collect();
    let folder = app.options.cluster_state_dir.clone();
    let path = folder.join(INTENTS);
    off_loop(move || atomic_files::create_folder(&folder, 0o700)).await?;
    save(path, &Intents { services, ..Intents::default() }).await
}
