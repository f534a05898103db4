//! The client checks of a service in the API. Their results are part of the service's status.

use axum::Json;
use axum::extract::{Path, State};
use axum::response::Response;
use backend::app::services::client_checks::{self, ClientCheckChange};
use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use model::conf::edit::Attributes;
use model::ids::{ConfVersion, ServiceName};
use model::sentence;
use model::sentence::Text;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::http::api::bodies::resources::{mask_secrets, newest};
use crate::http::api::bodies::versions::{ChangedBody, changed};
use crate::http::api::route::{ADMINISTRATOR, ApiResult, Body, VIEWER, says};
use crate::http::auth::{Route, get, post};

const PATH: &str = "/api/v1/clusters/{cluster}/services/{service}/client-checks";

pub(in crate::http::api) fn routes() -> Vec<Route> {
    vec![
        get(PATH, VIEWER, list).doc(
            says("List the client checks of a service, which test it by connecting as a client would", 200)
                .gives::<ClientChecks>(),
        ),
        post(PATH, ADMINISTRATOR, change).doc(
            says("Add, change or remove client checks, and save the changes as one new configuration version", 201)
                .takes::<ClientCheckChanges>()
                .gives_as::<ChangedBody>("Changed"),
        ),
    ]
}

#[derive(Serialize, JsonSchema)]
struct ClientChecks {
    /// The version that a change is based on.
    version: u64,
    checks: Vec<ConfiguredClientCheck>,
}

#[derive(Serialize, JsonSchema)]
struct ConfiguredClientCheck {
    name: String,
    attributes: Attributes,
}

async fn list(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
) -> ApiResult<Json<ClientChecks>> {
    let (stored, loaded) = newest(&app, &cluster).await?;
    let (_, specs) = client_checks::split(&loaded.document, &ServiceName::parse(&service))?;
    let named = client_checks::names(&specs).into_iter().zip(&specs);
    let checks = named.map(|(name, spec)| ConfiguredClientCheck { name, attributes: mask_secrets(&spec.attributes) });
    Ok(Json(ClientChecks { version: stored.version.0, checks: checks.collect() }))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ClientCheckChanges {
    base: u64,
    #[serde(default)]
    message: String,
    changes: Vec<ClientCheckChange>,
}

async fn change(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
    Body(body): Body<ClientCheckChanges>,
) -> ApiResult<Response> {
    let name = ServiceName::parse(&service);
    let message: Text = match body.message.as_str() {
        "" => sentence!("client checks of {name} changed", name).into(),
        message => message.into(),
    };
    let done = app
        .edit_conf(&who, &cluster, ConfVersion(body.base), message, |current| {
            Ok(vec![client_checks::edit(&current.loaded.document, &name, &body.changes)?])
        })
        .await?;
    Ok(changed(&cluster, &done))
}
