//! Failure detection time and the safe token timeout for a cluster.

use axum::Json;
use axum::extract::State;
use shared::pauses::Detection;

use super::route::{Answer, VIEWER, says};
use crate::app::{App, AppError};
use crate::http::auth::{Route, get};
use crate::http::pages::snapshot;
use crate::repo::clusters::Cluster;
use crate::views::detection::detection;

pub(super) fn routes() -> Vec<Route> {
    let doc = says("Get how soon a failed node is noticed, and the advised token timeout", 200).gives::<Detection>();
    vec![get("/api/v1/clusters/{cluster}/detection", VIEWER, read).doc(doc)]
}

async fn read(State(app): State<App>, cluster: Cluster) -> Answer<Json<Detection>> {
    let conf = app.current_conf(&cluster).await?.loaded.conf;
    let conf = conf.ok_or_else(|| AppError::Conflict("correct the errors in cluster.conf first".into()))?;
    Ok(Json(detection(&conf, &snapshot(&app, &cluster))))
}
