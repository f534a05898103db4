//! `/api/v1`: the same data and the same permissions as the pages, as JSON. Each route includes its documentation, and
//! the OpenAPI document is generated from the routes.

mod account;
mod applications;
mod audit;
mod availability;
mod balancers;
mod bodies;
mod checks;
mod client_checks;
mod clusters;
mod database_backups;
mod databases;
mod detection;
mod diagnosis;
mod heartbeat;
mod incidents;
mod logs;
mod maintenance;
mod managers;
mod network_work;
mod nodes;
mod notifications;
pub(super) mod once;
pub(super) mod openapi;
mod pacemaker;
pub(super) mod placement;
pub(super) mod problem;
mod resources;
mod route;
mod service_files;
mod services;
mod storage;
mod survival;
mod tasks;
mod templates;
mod usage;
mod users;
mod versions;
mod witness;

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
    routes.extend(network_work::routes());
    routes.extend(managers::routes());
    routes.extend(survival::routes());
    routes.extend(placement::routes());
    routes.extend(versions::routes());
    routes.extend(resources::routes());
    routes.extend(client_checks::routes());
    routes.extend(balancers::routes());
    routes.extend(storage::routes());
    routes.extend(templates::routes());
    routes.extend(databases::routes());
    routes.extend(applications::routes());
    routes.extend(service_files::routes());
    routes.extend(database_backups::routes());
    routes.extend(tasks::routes());
    routes.extend(notifications::routes());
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
