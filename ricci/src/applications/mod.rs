//! The routes of Compose applications: `inspection` reads a project and checks this node, `steps` adopts and updates
//! one, `transfer` carries images between nodes, and `upkeep` brings pruned ones back.
//! `procedures::applications` decides which node does what.
//!
//! `agent` is `ricci compose`, the resource agent that starts, stops and checks an application.

pub mod agent;
mod deployments;
mod inspection;
mod steps;
mod transfer;
mod upkeep;

use std::sync::Arc;

use axum::Json;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Extension, Path, Query, State};
use commands::cluster::logs::LocalConf;
use machine::atomic_files::off_loop;
use management::setup::applications::{
    ApplicationStep, ApplicationStepResult, ContainerStatus, HostFacts, HostNeeds, ProjectFacts, ProjectQuery,
};
use management::wire::api::ProblemCode;
use model::conf::services::compose::{Application, short_id};
use model::conf::types::Conf;
use model::ids::ServiceName;
use model::sentence;
use node::applications::compose::{ComposeRecord, SERVICE};
use node::applications::docker;
use serde::Deserialize;

use self::agent::repairs;
use self::agent::states::observe;
use super::app::App;
use crate::cluster::conf;
use crate::http::caller::Manager;
use crate::http::problem::ApiError;
use crate::http::request_body::JsonBody;

pub(super) use transfer::send_images;
pub(super) use upkeep::keep_images;

/// The end of a long log is what matters.
const LOG_MAX_BYTES: usize = 256 * 1024;

fn refused(error: impl Into<anyhow::Error>) -> ApiError {
    ApiError::refused(sentence!(
        "{program} ended with an error: {output}",
        program = "docker",
        output = format!("{:#}", error.into())
    ))
}

async fn conf(app: &App) -> Result<Option<Conf>, ApiError> {
    Ok(conf::read(app).await?.and_then(|(_, text)| model::conf::load_view(&text)))
}

/// A request names a directory and a project, which become paths.
fn checked(application: &Application) -> Result<Application, ApiError> {
    let attributes = application.attributes();
    let read = Application::read(|name| attributes.get(name).cloned());
    read.map_err(|(attribute, why)| ApiError::bad_request(format!("{attribute}: {why}")))
}

pub(super) async fn project(JsonBody(query): JsonBody<ProjectQuery>) -> Json<ProjectFacts> {
    Json(Box::pin(inspection::project(&query)).await)
}

pub(super) async fn inspect(JsonBody(needs): JsonBody<HostNeeds>) -> Result<Json<HostFacts>, ApiError> {
    Box::pin(inspection::host(&needs)).await.map(Json)
}

pub(super) async fn step(
    State(app): State<Arc<App>>,
    Extension(manager): Extension<Manager>,
    JsonBody(step): JsonBody<ApplicationStep>,
) -> Result<Json<ApplicationStepResult>, ApiError> {
    tracing::info!(who = %manager, ?step, "application step");
    // A lost connection must not end a copy half-way.
    let work = tokio::spawn(async move {
        let _one_at_a_time = app.storage.lock().await;
        Box::pin(steps::perform(&app, step)).await
    });
    work.await.map_err(|error| ApiError::internal(&error))?.map(Json)
}

#[derive(Debug, Deserialize)]
pub(super) struct ContainersQuery {
    log: Option<String>,
}

pub(super) async fn containers(
    State(app): State<Arc<App>>,
    Path(service): Path<String>,
    wanted: Result<Query<ContainersQuery>, QueryRejection>,
) -> Result<Json<Vec<ContainerStatus>>, ApiError> {
    let Query(wanted) = wanted.map_err(|error| ApiError::bad_request(error.body_text()))?;
    let conf = conf(&app).await?;
    let name = ServiceName::parse(&service);
    let mut all = Vec::new();
    let service = conf.as_ref().and_then(|conf| conf.service(&name));
    let service = service.ok_or_else(|| ApiError::new(ProblemCode::NotFound, format!("{name} does not exist")))?;
    for application in Application::all_of(service).filter(|_| docker::is_running()).collect::<Vec<_>>() {
        let record = ComposeRecord::read(&application).unwrap_or_default();
        for seen in observe(&application, &record).await.map_err(refused)? {
            let name = seen.container.name().to_owned();
            let service = seen.container.label(SERVICE).to_owned();
            let recreated = if name == service { 0 } else { repairs::recent(&record, &service).len() };
            let repairs = repairs::recent(&record, &name).len() + recreated;
            let mut log = None;
            if wanted.log.as_ref() == Some(&name) {
                let path = app.options.conf.clone();
                let text = seen.log().await.map_err(refused)?;
                let masked = off_loop(move || LocalConf::read(&path).map(|local| local.mask.hide(&text))).await;
                log = Some(masked.map_err(|error| ApiError::internal(&error))?);
            }
            log.iter_mut()
                .for_each(|log| drop(log.drain(..log.ceil_char_boundary(log.len().saturating_sub(LOG_MAX_BYTES)))));
            let state = seen.state.name().to_owned();
            let image = short_id(&seen.container.image_id);
            let detail = seen.container.status;
            let is_optional = !seen.is_needed;
            all.push(ContainerStatus { name, service, state, detail, image, repairs, is_optional, log });
        }
    }
    all.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(Json(all))
}
