//! Why a node has not joined or a service does not run.

use axum::Json;
use axum::extract::{Path, State};
use backend::app::App;
use backend::app::health::diagnosis::ClusterDiagnosis;
use backend::repo::clusters::Cluster;
use model::ids::ServiceName;

use crate::http::api::route::{ApiResult, VIEWER, says};
use crate::http::auth::{Route, get};

pub(in crate::http::api) fn routes() -> Vec<Route> {
    let cluster = says("Find out why nodes have not joined or services do not run", 200).gives::<ClusterDiagnosis>();
    let service = says("Find out why a service does not run", 200).gives::<ClusterDiagnosis>();
    vec![
        get("/api/v1/clusters/{cluster}/diagnosis", VIEWER, of_cluster).doc(cluster),
        get("/api/v1/clusters/{cluster}/services/{service}/diagnosis", VIEWER, of_service).doc(service),
    ]
}

async fn of_cluster(State(app): State<App>, cluster: Cluster) -> ApiResult<Json<ClusterDiagnosis>> {
    Ok(Json(app.diagnose(&cluster, None).await?))
}

async fn of_service(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
) -> ApiResult<Json<ClusterDiagnosis>> {
    Ok(Json(app.diagnose(&cluster, Some(&ServiceName::parse(&service))).await?))
}
