//! `/api/v1`: the same data and the same permissions as the pages, as JSON. Each route includes its documentation, and
//! the OpenAPI document is generated from the routes.

mod accounts;
mod bodies;
mod clusters;
mod configuration;
mod health;
mod history;
pub(super) mod idempotency;
mod nodes;
pub(super) mod openapi;
pub(super) mod placement;
pub(super) mod problem;
mod resources;
mod route;
mod services;
mod storage;
mod tasks;

use std::sync::LazyLock;

use axum::Json;
use axum::extract::State;
use backend::app::App;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Map, Value};

use self::route::{ApiResult, says};
use super::auth::{AccessRule, Route, get};

pub(super) fn routes() -> Vec<Route> {
    let mut routes = vec![
        get("/api/v1/health", AccessRule::Open, health).doc(says("Check that luci is running", 200).gives::<Health>()),
        get("/api/v1/ready", AccessRule::Open, ready)
            .doc(says("Check that luci can write to its database", 200).gives::<Health>()),
        get("/api/v1/openapi.json", AccessRule::Open, document)
            .doc(says("Get the OpenAPI description", 200).gives_as::<Map<String, Value>>("Any")),
    ];
    routes.extend(history::audit::routes());
    routes.extend(accounts::users::routes());
    routes.extend(accounts::preferences::routes());
    routes.extend(clusters::routes::routes());
    routes.extend(services::routes::routes());
    routes.extend(clusters::heartbeat::routes());
    routes.extend(clusters::pacemaker::routes());
    routes.extend(history::availability::routes());
    routes.extend(history::incidents::routes());
    routes.extend(health::detection::routes());
    routes.extend(health::diagnosis::routes());
    routes.extend(history::logs::routes());
    routes.extend(nodes::usage::routes());
    routes.extend(health::checks::routes());
    routes.extend(nodes::routes::routes());
    routes.extend(nodes::maintenance::routes());
    routes.extend(clusters::witness::routes());
    routes.extend(clusters::network_work::routes());
    routes.extend(clusters::managers::routes());
    routes.extend(health::survival::routes());
    routes.extend(placement::routes());
    routes.extend(configuration::routes());
    routes.extend(resources::routes::routes());
    routes.extend(services::client_checks::routes());
    routes.extend(resources::balancers::routes());
    routes.extend(storage::routes());
    routes.extend(services::templates::routes());
    routes.extend(services::databases::routes());
    routes.extend(services::applications::routes());
    routes.extend(services::service_files::routes());
    routes.extend(services::backups::routes());
    routes.extend(tasks::routes());
    routes.extend(history::notifications::routes());
    routes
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

async fn ready(State(app): State<App>) -> ApiResult<Json<Health>> {
    app.repo.can_write().await?;
    Ok(Json(OK))
}

async fn document() -> Json<Value> {
    static DOCUMENT: LazyLock<Value> = LazyLock::new(|| openapi::build(&routes()));
    Json(DOCUMENT.clone())
}
