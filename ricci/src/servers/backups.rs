//! The calls for backups and restores of a replicated database. `rgmanager::BackupWork` does the work.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use management::setup::databases::backups::{BackupWorkRequest, RepositoryFacts, RepositoryQuery, WorkState};
use model::conf::services::backups::{Backup, PREFIX};
use model::conf::services::databases::{Database, DatabaseKind};
use model::sentence;
use rgmanager::{BackupRequest, BackupWork};

use crate::app::App;
use crate::health::metrics::conf_on_disk;
use crate::http::problem::ApiError;
use crate::http::request_body::JsonBody;

/// The database of this node's cluster.conf, with the repository of the request. A request names no other path.
async fn request(app: &App, query: RepositoryQuery) -> Result<BackupRequest, ApiError> {
    let services = conf_on_disk(app).await.into_iter().flat_map(|conf| conf.services);
    let mut databases =
        services.filter_map(|service| service.database).filter(|it| it.kind == DatabaseKind::Postgresql);
    let missing = || ApiError::refused(sentence!("there is no replicated database {name}", name = query.database));
    let mut database = *databases.find(|database| database.name == query.database).ok_or_else(missing)?;
    let identity = |database: &Database| database.backup().map(|backup| backup.repository.identity());
    let configured = identity(&database);
    database.attributes.retain(|name, _| !name.starts_with(PREFIX));
    database.attributes.extend(query.attributes.into_iter().filter(|(name, _)| name.starts_with(PREFIX)));
    Backup::read(&database.attributes).map_err(|fault| ApiError::bad_request(fault.hint))?;
    let is_configured = identity(&database) == configured;
    Ok(BackupRequest { database, is_configured, only_reads: query.only_reads, secrets: app.secrets.clone() })
}

pub(crate) async fn inspect_repository(
    State(app): State<Arc<App>>,
    JsonBody(query): JsonBody<RepositoryQuery>,
) -> Result<Json<RepositoryFacts>, ApiError> {
    let facts = Box::pin(BackupWork::inspect(request(&app, query).await?)).await;
    facts.map(Json).map_err(ApiError::refused)
}

pub(crate) async fn follow_backup_work(
    State(app): State<Arc<App>>,
    JsonBody(BackupWorkRequest { repository, number, kind, options }): JsonBody<BackupWorkRequest>,
) -> Result<Json<WorkState>, ApiError> {
    let request = request(&app, repository).await?;
    let name = request.database.name.clone();
    let state = Box::pin(app.backups.follow(request, number, kind, options)).await;
    match &state {
        WorkState::Running { .. } => {}
        WorkState::Done { text, .. } => tracing::info!(database = name, ?kind, "backup work done: {text}"),
        WorkState::Failed { text } => tracing::warn!(database = name, ?kind, "backup work failed: {text}"),
    }
    Ok(Json(state))
}
