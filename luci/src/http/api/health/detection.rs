//! Failure detection time and the safe token timeout for a cluster.

use axum::Json;
use axum::extract::State;
use backend::app::{App, AppError};
use backend::repo::clusters::Cluster;
use model::detection::pauses::Detection;
use views::health::detection::detection;

use crate::http::api::route::{ApiResult, VIEWER, says};
use crate::http::auth::{Route, get};
use crate::http::layout::page::snapshot;

pub(in crate::http::api) fn routes() -> Vec<Route> {
    let doc =
        says("Get the time that the cluster needs to detect a failed node, and the recommended token timeout", 200)
            .gives::<Detection>();
    vec![get("/api/v1/clusters/{cluster}/detection", VIEWER, read).doc(doc)]
}

async fn read(State(app): State<App>, cluster: Cluster) -> ApiResult<Json<Detection>> {
    let conf = app.current_conf(&cluster).await?.loaded.conf;
    let conf = conf.ok_or_else(|| AppError::Conflict("correct the errors in cluster.conf first".into()))?;
    Ok(Json(detection(&conf, &snapshot(&app, &cluster))))
}
