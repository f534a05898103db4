//! The files that follow a service, in the API.

use std::time::Duration;

use axum::Json;
use axum::extract::{Path, State};
use backend::app::services::applications::ReviewedChange;
use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use management::setup::review::Review;
use model::ids::ServiceName;
use procedures::service_files::{FileChoice, FileVersions};

use super::applications::{ReviewedTask, ServicePath, TaskResponse, review, start};
use crate::http::api::route::{ADMINISTRATOR, ApiResult, Body, VIEWER, says};
use crate::http::auth::{Route, get, post};

pub(in crate::http::api) fn routes() -> Vec<Route> {
    vec![
        get("/api/v1/clusters/{cluster}/services/{service}/files", VIEWER, list).doc(
            says("List the files of a service that are synchronized between the nodes, and their versions", 200)
                .gives::<FileVersions>(),
        ),
        post("/api/v1/clusters/{cluster}/services/{service}/files/review", ADMINISTRATOR, compare).doc(
            says(
                "Compare the files of a service across the nodes before you synchronize them; nothing is changed",
                200,
            )
            .gives::<Review>()
            .takes::<FileChoice>(),
        ),
        post("/api/v1/clusters/{cluster}/services/{service}/files/sync", ADMINISTRATOR, sync).doc(
            says(
                "Choose which files of a service are synchronized, and copy them from one node to the other nodes",
                202,
            )
            .gives::<ReviewedTask>()
            .takes::<FileChoice>(),
        ),
    ]
}

async fn list(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service)): ServicePath,
) -> ApiResult<Json<FileVersions>> {
    Ok(Json(app.file_versions(&cluster, &ServiceName::parse(&service), Duration::from_secs(20)).await?))
}

async fn compare(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, service)): ServicePath,
    Body(choice): Body<FileChoice>,
) -> ApiResult<Json<Review>> {
    review(&app, &who, &cluster, ReviewedChange::SyncFiles(ServiceName::parse(&service), choice)).await
}

async fn sync(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, service)): ServicePath,
    Body(choice): Body<FileChoice>,
) -> TaskResponse {
    let accept = choice.accept;
    start(&app, &who, &cluster, ReviewedChange::SyncFiles(ServiceName::parse(&service), choice), accept).await
}
