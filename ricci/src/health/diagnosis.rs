//! The routes of the diagnosis: the result for a manager, and the facts of this node for another node.

use std::sync::Arc;

use axum::Json;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use commands::clustat::diagnosis::{gather, peers};
use management::health::diagnosis::facts::{PeerAnswer, PeerQuestion};
use management::health::diagnosis::{Diagnosis, diagnose};
use management::wire::api::ProblemCode;
use model::ids::ServiceName;
use serde::Deserialize;

use crate::app::App;
use crate::cluster::peers::{Fallback, PeerCall, own_certificate, places};
use crate::http::problem::ApiError;
use crate::http::request_body::JsonBody;

#[derive(Debug, Deserialize)]
pub(crate) struct DiagnosisQuery {
    service: Option<String>,
}

pub(crate) async fn diagnosis(
    State(app): State<Arc<App>>,
    subject: Result<Query<DiagnosisQuery>, QueryRejection>,
) -> Result<Json<Diagnosis>, ApiError> {
    let Query(subject) = subject.map_err(|error| ApiError::bad_request(error.body_text()))?;
    let service = subject.service.as_deref().map(ServiceName::parse);
    let facts = Box::pin(gather(&places(&app), service.as_ref())).await;
    match &service {
        Some(name) if facts.lacks(name) => Err(ApiError::new(ProblemCode::NotFound, format!("{name} does not exist"))),
        _ => Ok(Json(diagnose(&facts, service.as_ref()))),
    }
}

pub(crate) async fn peer_facts(
    State(app): State<Arc<App>>,
    call: PeerCall,
    JsonBody(question): JsonBody<PeerQuestion>,
) -> Result<Json<PeerAnswer>, ApiError> {
    let is_node = Box::pin(async { call.require_node(Fallback::Address).await.is_ok() });
    Ok(Json(peers::answer(&places(&app), &own_certificate(&app).await?, &question, is_node).await))
}
