//! `/api/v1`: the same data and the same permissions as the pages, as JSON. Each route includes its documentation, and
//! the OpenAPI document is generated from the routes.

mod account;
mod audit;
mod availability;
mod balancers;
mod checks;
mod client_checks;
mod clusters;
mod databases;
mod detection;
mod diagnosis;
mod heartbeat;
mod incidents;
mod logs;
mod maintenance;
mod nodes;
mod notifications;
pub(super) mod once;
pub(super) mod openapi;
mod pacemaker;
pub(super) mod placement;
pub(super) mod problem;
mod resources;
mod services;
mod storage;
mod survival;
mod tasks;
mod templates;
mod usage;
mod users;
mod versions;
mod witness;

use axum::Json;
use axum::extract::{FromRequest, Request, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use schemars::JsonSchema;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use tokio::time::timeout;

use super::auth::{Doc, Route, Rule, get};
use super::error::PageError;
use super::forms::BODY_WAIT;
use crate::app::App;
use crate::repo::users::Role;

pub(super) use problem::ApiError;

const VIEWER: Rule = Rule::Cluster(Role::Viewer);
const OPERATOR: Rule = Rule::Cluster(Role::Operator);
const ADMINISTRATOR: Rule = Rule::Cluster(Role::Administrator);
const LUCI: Rule = Rule::Luci(Role::Administrator);

/// Return type of API handlers.
type Answer<T> = Result<T, ApiError>;

/// Documentation of a route, with its status on success.
const fn says(summary: &'static str, status: u16) -> Doc {
    Doc { summary, body: None, status, answer: None, query: &[] }
}

pub(super) fn routes() -> Vec<Route> {
    let mut routes = vec![
        get("/api/v1/health", Rule::Open, health).doc(says("Check that luci is running", 200).gives::<Health>()),
        get("/api/v1/ready", Rule::Open, ready)
            .doc(says("Check that luci can write to its database", 200).gives::<Health>()),
        get("/api/v1/openapi.json", Rule::Open, openapi::document)
            .doc(says("Get the OpenAPI description", 200).gives_as::<Map<String, Value>>("Any")),
    ];
    routes.extend(audit::routes());
    routes.extend(users::routes());
    routes.extend(account::routes());
    routes.extend(clusters::routes());
    routes.extend(services::routes());
    routes.extend(heartbeat::routes());
    routes.extend(pacemaker::routes());
    routes.extend(availability::routes());
    routes.extend(incidents::routes());
    routes.extend(detection::routes());
    routes.extend(diagnosis::routes());
    routes.extend(logs::routes());
    routes.extend(usage::routes());
    routes.extend(checks::routes());
    routes.extend(nodes::routes());
    routes.extend(maintenance::routes());
    routes.extend(witness::routes());
    routes.extend(survival::routes());
    routes.extend(placement::routes());
    routes.extend(versions::routes());
    routes.extend(resources::routes());
    routes.extend(client_checks::routes());
    routes.extend(balancers::routes());
    routes.extend(storage::routes());
    routes.extend(templates::routes());
    routes.extend(databases::routes());
    routes.extend(tasks::routes());
    routes.extend(notifications::routes());
    routes
}

/// A JSON body; an invalid body is reported as a problem.
struct Body<T>(T);

impl<T: DeserializeOwned> FromRequest<App> for Body<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, app: &App) -> Result<Self, ApiError> {
        match timeout(BODY_WAIT, Json::<T>::from_request(request, app)).await {
            Ok(Ok(Json(body))) => Ok(Self(body)),
            Ok(Err(rejection)) if rejection.status() == StatusCode::PAYLOAD_TOO_LARGE => {
                Err(PageError::TooLarge.into())
            }
            Ok(Err(rejection)) => Err(PageError::Unreadable(rejection.body_text()).into()),
            Err(_) => Err(PageError::TooSlow.into()),
        }
    }
}

/// Response for a new object, with its URL.
fn made(status: StatusCode, location: String, body: impl Serialize) -> Response {
    (status, [(header::LOCATION, location)], Json(body)).into_response()
}

#[derive(Serialize, JsonSchema)]
struct Health {
    #[schemars(extend("enum" = ["ok"]))]
    status: &'static str,
    version: &'static str,
}

const OK: Health = Health { status: "ok", version: release::VERSION };

async fn health() -> Json<Health> {
    Json(OK)
}

async fn ready(State(app): State<App>) -> Answer<Json<Health>> {
    app.repo.can_write().await?;
    Ok(Json(OK))
}
