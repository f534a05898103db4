//! The routes that forward the search for weak points, checks, accepted risks, and the failure of a drill to rgmanager.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Extension, State};
use axum::http::StatusCode;
use management::wire::api::FailService;
use model::attributes::AttributeChange;
use model::control_socket::{Reply, SocketRequest};
use model::ids::Time;
use model::status::Answer;
use model::status::legacy_texts::INVALID_REQUEST;
use model::status::risks::AcceptedRisk;
use model::survival::{Survival, SurvivalQuery};

use super::conf;
use crate::app::App;
use crate::control_socket::{SocketError, unexpected};
use crate::http::caller::Manager;
use crate::http::problem::ApiError;
use crate::http::request_body::JsonBody;

/// Longer than rgmanager's own limit.
const SURVIVAL_WAIT: Duration = Duration::from_secs(18);
const CHECKS_WAIT: Duration = Duration::from_secs(100);
/// A page waits for the answer. Later results arrive with the status.
const ANSWER_WAIT: Duration = Duration::from_secs(4);
const FAIL_WAIT: Duration = Duration::from_secs(3);

pub(crate) async fn survival(
    State(app): State<Arc<App>>,
    JsonBody(query): JsonBody<SurvivalQuery>,
) -> Result<Json<Box<Survival>>, ApiError> {
    if let Some(text) = &query.conf {
        conf::check_length(text)?;
    }
    match app.rgmanager.ask(&SocketRequest::Survival { query }, SURVIVAL_WAIT).await.map_err(of_older)? {
        Reply::Survival { survival } => Ok(Json(survival)),
        other => Err(unexpected(&other).into()),
    }
}

pub(crate) async fn fail_service(
    State(app): State<Arc<App>>,
    Extension(manager): Extension<Manager>,
    JsonBody(FailService { service }): JsonBody<FailService>,
) -> Result<Json<Answer>, ApiError> {
    let ask = SocketRequest::FailService { service, origin: manager.to_string() };
    match app.rgmanager.ask(&ask, FAIL_WAIT).await.map_err(of_older)? {
        Reply::Answer { answer } => Ok(Json(answer)),
        other => Err(unexpected(&other).into()),
    }
}

pub(crate) async fn repeat_checks(State(app): State<Arc<App>>) -> Result<Json<bool>, ApiError> {
    let checks = tokio::spawn(async move { app.rgmanager.ask(&SocketRequest::Try, CHECKS_WAIT).await });
    let Ok(Ok(reply)) = tokio::time::timeout(ANSWER_WAIT, checks).await else { return Ok(Json(false)) };
    match reply.map_err(of_older)? {
        Reply::Done => Ok(Json(true)),
        other => Err(unexpected(&other).into()),
    }
}

pub(crate) async fn accept_risk(
    State(app): State<Arc<App>>,
    JsonBody(risk): JsonBody<AcceptedRisk>,
) -> Result<StatusCode, ApiError> {
    set_attributes(&app, risk.changes(Time(crate::clock::now_ms()))).await.map(|()| StatusCode::NO_CONTENT)
}

pub(crate) async fn set_attributes(app: &App, changes: Vec<AttributeChange>) -> Result<(), ApiError> {
    for change in changes {
        change.check().map_err(|why| ApiError::refused(why.text()))?;
        app.rgmanager.ask(&SocketRequest::SetAttribute { change }, FAIL_WAIT).await.map_err(of_older)?;
    }
    Ok(())
}

/// After an upgrade, the old rgmanager may still run and not support the request.
fn of_older(error: SocketError) -> ApiError {
    match error {
        SocketError::Told(text) if text.starts_with(INVALID_REQUEST) => {
            ApiError::refused("rgmanager on this node is older than ricci; run: systemctl reload rgmanager".to_owned())
        }
        other => other.into(),
    }
}
