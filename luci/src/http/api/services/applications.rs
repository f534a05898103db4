//! Replicated folders and Compose applications in the API. The state of a folder is part of its service's status.

use std::time::Duration;

use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use backend::app::services::applications::ReviewedChange;
use backend::app::services::databases::AcceptedReview;
use backend::app::{App, AppError, Principal};
use backend::repo::accounts::users::Role;
use backend::repo::clusters::Cluster;
use management::setup::applications::{ContainerStatus, ImageSource, NewApplication};
use management::setup::folders::NewFolder;
use management::setup::review::Review;
use model::ids::{NodeName, ServiceName};
use model::sentence;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::databases::{accepted, refusal};
use crate::http::api::route::{ADMINISTRATOR, ApiResult, Body, VIEWER, says};
use crate::http::auth::{AccessRule, Route, get, post};

pub(in crate::http::api) type ServicePath = Path<(String, String)>;
pub(in crate::http::api) type TaskResponse = ApiResult<(StatusCode, Json<ReviewedTask>)>;

pub(in crate::http::api) fn routes() -> Vec<Route> {
    let starts = |summary| says(summary, 202).gives::<ReviewedTask>();
    let reviews = |summary| says(summary, 200).gives::<Review>();
    vec![
        post("/api/v1/clusters/{cluster}/application-review", ADMINISTRATOR, review_application).doc(
            reviews("Check whether the nodes can run a Docker Compose project as a service; nothing is changed")
                .takes::<NewApplication>(),
        ),
        post("/api/v1/clusters/{cluster}/applications", ADMINISTRATOR, add_application).doc(
            starts("Add a Docker Compose project to the cluster as a service; returns the task ID")
                .takes::<NewApplication>(),
        ),
        post("/api/v1/clusters/{cluster}/services/{service}/application/update", ADMINISTRATOR, update).doc(
            starts("Update a Compose application to new container images, or roll it back to the previous images")
                .takes::<ApplicationUpdate>(),
        ),
        post("/api/v1/clusters/{cluster}/services/{service}/application/remove", ADMINISTRATOR, remove_application)
            .doc(
                starts(
                    "Remove an application from the cluster, and leave it on one node as an ordinary Docker Compose \
                 project",
                )
                .takes::<ApplicationRemoval>(),
            ),
        get("/api/v1/clusters/{cluster}/services/{service}/containers", VIEWER, containers)
            .doc(says("List the containers of a service on the node that runs it", 200).gives::<Containers>()),
        get(
            "/api/v1/clusters/{cluster}/services/{service}/containers/{container}",
            AccessRule::Service(Role::Operator),
            log,
        )
        .doc(says("Get the status of a container and the last lines of its log", 200).gives::<ContainerStatus>()),
        post("/api/v1/clusters/{cluster}/folder-review", ADMINISTRATOR, review_folder).doc(
            reviews("Check whether a replicated folder can be created on the nodes; nothing is changed")
                .takes::<NewFolder>(),
        ),
        post("/api/v1/clusters/{cluster}/folders", ADMINISTRATOR, add_folder)
            .doc(starts("Add a replicated folder to a service; returns the task ID").takes::<NewFolder>()),
        post("/api/v1/clusters/{cluster}/folders/{folder}/grow", ADMINISTRATOR, grow_folder)
            .doc(starts("Enlarge a replicated folder while it is in use").takes::<FolderGrowth>()),
        post("/api/v1/clusters/{cluster}/folders/{folder}/remove", ADMINISTRATOR, remove_folder)
            .doc(starts("Stop replicating a folder; one node keeps the files").takes::<FolderRemoval>()),
    ]
}

#[derive(Serialize, JsonSchema)]
pub(in crate::http::api) struct ReviewedTask {
    task: String,
    review: Review,
}

pub(in crate::http::api) async fn review(
    app: &App,
    who: &Principal,
    cluster: &Cluster,
    change: ReviewedChange,
) -> ApiResult<Json<Review>> {
    Ok(Json(Box::pin(app.start_reviewed(who, cluster, &change, AcceptedReview::Nothing)).await?.0))
}

pub(in crate::http::api) async fn start(
    app: &App,
    who: &Principal,
    cluster: &Cluster,
    change: ReviewedChange,
    accept: bool,
) -> TaskResponse {
    match Box::pin(app.start_reviewed(who, cluster, &change, accepted(accept))).await? {
        (review, Some(task)) => Ok((StatusCode::ACCEPTED, Json(ReviewedTask { task, review }))),
        (review, None) => Err(refusal(&review).into()),
    }
}

async fn review_application(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Body(new): Body<NewApplication>,
) -> ApiResult<Json<Review>> {
    review(&app, &who, &cluster, ReviewedChange::AddApplication(new)).await
}

async fn add_application(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Body(new): Body<NewApplication>,
) -> TaskResponse {
    let accept = new.accept;
    start(&app, &who, &cluster, ReviewedChange::AddApplication(new), accept).await
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ApplicationUpdate {
    #[serde(default)]
    images: ImageSource,
    /// One of several. Default: the one with which the service was created.
    #[serde(default)]
    project: String,
}

async fn update(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, service)): ServicePath,
    Body(body): Body<ApplicationUpdate>,
) -> TaskResponse {
    start(
        &app,
        &who,
        &cluster,
        ReviewedChange::UpdateApplication(ServiceName::parse(&service), body.project, body.images),
        true,
    )
    .await
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ApplicationRemoval {
    /// One of several; the service keeps running. Default: all.
    #[serde(default)]
    project: String,
    /// Make the changes that the review lists. Without it, the refusal names them.
    #[serde(default)]
    accept: bool,
}

async fn remove_application(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, service)): ServicePath,
    Body(body): Body<ApplicationRemoval>,
) -> TaskResponse {
    start(
        &app,
        &who,
        &cluster,
        ReviewedChange::RemoveApplication(ServiceName::parse(&service), body.project),
        body.accept,
    )
    .await
}

#[derive(Serialize, JsonSchema)]
struct Containers {
    /// `null`: the service has no owner.
    node: Option<NodeName>,
    containers: Vec<ContainerStatus>,
}

async fn containers(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service)): ServicePath,
) -> ApiResult<Json<Containers>> {
    let name = ServiceName::parse(&service);
    if app.known_conf(cluster.id).await?.is_none_or(|conf| conf.service(&name).is_none()) {
        return Err(AppError::NoSuch { what: "service", name: service }.into());
    }
    let (node, containers) = app.containers(&cluster, &name, None, Duration::from_secs(20)).await?.unzip();
    Ok(Json(Containers { node, containers: containers.unwrap_or_default() }))
}

async fn log(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service, container)): Path<(String, String, String)>,
) -> ApiResult<Json<ContainerStatus>> {
    Ok(Json(app.container_log(&cluster, &ServiceName::parse(&service), &container).await?.1))
}

async fn review_folder(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Body(new): Body<NewFolder>,
) -> ApiResult<Json<Review>> {
    review(&app, &who, &cluster, ReviewedChange::AddFolder(new)).await
}

async fn add_folder(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Body(new): Body<NewFolder>,
) -> TaskResponse {
    let accept = new.accept;
    start(&app, &who, &cluster, ReviewedChange::AddFolder(new), accept).await
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct FolderGrowth {
    /// The new total, for example `40G`.
    size: String,
}

async fn grow_folder(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, name)): ServicePath,
    Body(body): Body<FolderGrowth>,
) -> TaskResponse {
    start(&app, &who, &cluster, ReviewedChange::GrowFolder { name, size: body.size }, true).await
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct FolderRemoval {
    /// The name of the folder again.
    confirm: String,
}

async fn remove_folder(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, name)): ServicePath,
    Body(body): Body<FolderRemoval>,
) -> TaskResponse {
    if body.confirm != name {
        return Err(AppError::field("confirm", sentence!("type the name {name} to confirm", name)).into());
    }
    start(&app, &who, &cluster, ReviewedChange::RemoveFolder { name }, true).await
}
