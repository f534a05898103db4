//! Everyday changes of services in the API: rename, copy, tags, and one action for several services.

use axum::Json;
use axum::extract::{Path, State};
use axum::response::Response;
use backend::app::clusters::tags;
use backend::app::configuration::conf::CurrentConf;
use backend::app::services::rename_and_copy::{self, CopyValues};
use backend::app::{App, Principal};
use backend::repo::accounts::users::Role;
use backend::repo::clusters::Cluster;
use futures_util::future::join_all;
use model::ids::{ConfVersion, NodeName, ServiceName};
use model::sentence;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::http::api::bodies::clusters::{RequestBody, request_body};
use crate::http::api::bodies::versions::{ChangedBody, changed};
use crate::http::api::route::{ADMINISTRATOR, ApiResult, Body, says};
use crate::http::auth::{AccessRule, Route, post, put};
use crate::http::services::request_verbs::command_of;

pub(in crate::http::api) fn routes() -> Vec<Route> {
    vec![
        post("/api/v1/clusters/{cluster}/services/{service}/rename", ADMINISTRATOR, rename).doc(
            says("Rename a service without stopping it", 201)
                .takes::<NewServiceName>()
                .gives_as::<ChangedBody>("Changed"),
        ),
        post("/api/v1/clusters/{cluster}/services/{service}/copy", ADMINISTRATOR, copy).doc(
            says("Copy a service under a new name; the copy is disabled at first", 201)
                .takes::<ServiceCopy>()
                .gives_as::<ChangedBody>("Changed"),
        ),
        put("/api/v1/clusters/{cluster}/services/{service}/tags", ADMINISTRATOR, set_tags)
            .doc(says("Replace the tags of a service", 201).takes::<ServiceTags>().gives_as::<ChangedBody>("Changed")),
        post("/api/v1/clusters/{cluster}/service-actions/{action}", AccessRule::SomeServices(Role::Operator), act).doc(
            says(
                "Run an action on several services, selected by name or by tag; returns a separate result for each \
                 service",
                200,
            )
            .takes::<ServiceSelection>()
            .gives_as::<Vec<ServiceResult>>("ServiceResults"),
        ),
    ]
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct NewServiceName {
    /// The version that the change is based on.
    base: u64,
    name: String,
}

async fn rename(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
    Body(body): Body<NewServiceName>,
) -> ApiResult<Response> {
    let name = ServiceName::parse(&service);
    let edit = rename_and_copy::rename(&name, &body.name)?;
    let message = sentence!("{name} renamed to {to}", name = name.bare(), to = body.name);
    let done = app.edit_conf(&who, &cluster, ConfVersion(body.base), message, |_| Ok(vec![edit])).await?;
    Ok(changed(&cluster, &done))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ServiceCopy {
    /// The version that the change is based on.
    base: u64,
    name: String,
    /// Other attributes for resources, by position in the tree: `{"0": {"address": "10.0.0.11"}}`. Required for
    /// addresses and disks.
    #[serde(default)]
    resources: CopyValues,
}

async fn copy(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
    Body(body): Body<ServiceCopy>,
) -> ApiResult<Response> {
    let name = ServiceName::parse(&service);
    let message = sentence!("{name} copied to {to}", name = name.bare(), to = body.name);
    let copied = |current: &CurrentConf| {
        rename_and_copy::copy(&current.loaded.document, &name, &body.name, &body.resources).map(|edit| vec![edit])
    };
    let done = app.edit_conf(&who, &cluster, ConfVersion(body.base), message, copied).await?;
    Ok(changed(&cluster, &done))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ServiceTags {
    /// The version that the change is based on.
    base: u64,
    tags: Vec<String>,
}

async fn set_tags(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
    Body(body): Body<ServiceTags>,
) -> ApiResult<Response> {
    let name = ServiceName::parse(&service);
    let text = body.tags.join(",");
    let message = sentence!("tags of {name} changed", name = name.bare());
    let done =
        app.edit_conf(&who, &cluster, ConfVersion(body.base), message, |current| tags::set(current, &name, &text));
    Ok(changed(&cluster, &done.await?))
}

/// The named services, and those with the tag.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ServiceSelection {
    #[serde(default)]
    services: Vec<String>,
    #[serde(default)]
    tag: String,
    /// The target node; by default the failover domains decide.
    #[serde(default)]
    node: Option<NodeName>,
}

/// Either the request, which the cluster may have refused, or why luci did not send one.
#[derive(Serialize, JsonSchema)]
struct ServiceResult {
    service: ServiceName,
    request: Option<RequestBody>,
    error: Option<String>,
}

async fn act(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, action)): Path<(String, String)>,
    Body(body): Body<ServiceSelection>,
) -> ApiResult<Json<Vec<ServiceResult>>> {
    let services = app.select_services(&cluster, &body.services, &body.tag).await?;
    let commands = services.iter().map(|service| command_of(&action, body.node.clone(), service.clone()));
    let commands = commands.collect::<Result<Vec<_>, _>>()?;
    let results = join_all(commands.into_iter().map(|command| app.request(&who, &cluster, command))).await;
    let results = services.into_iter().zip(results).map(|(service, result)| match result {
        Ok(request) => ServiceResult { service, request: Some(request_body(request)), error: None },
        Err(error) => ServiceResult { service, request: None, error: Some(error.text().into()) },
    });
    Ok(Json(results.collect()))
}
