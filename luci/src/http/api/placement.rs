//! Placement rules and rebalancing in the API. Rules are changed with the edits of `config/edits`.

use axum::Json;
use axum::extract::State;
use backend::app::{App, AppError};
use backend::repo::clusters::Cluster;
use model::conf::services::placement::PlacementRule;
use model::placement::why::{Assumption, PredictedChange};
use model::status::Command;
use schemars::JsonSchema;
use serde::Serialize;

use super::route::{ApiResult, VIEWER, says};
use crate::http::auth::{Route, get};

pub(super) fn routes() -> Vec<Route> {
    vec![
        get("/api/v1/clusters/{cluster}/placement-rules", VIEWER, rules)
            .doc(says("List the placement rules", 200).gives_as::<Vec<PlacementRule>>("PlacementRules")),
        get("/api/v1/clusters/{cluster}/rebalance", VIEWER, rebalance).doc(
            says("List the service moves that would rebalance the cluster; nothing is moved", 200).gives::<Rebalance>(),
        ),
    ]
}

#[derive(Serialize, JsonSchema)]
struct Rebalance {
    /// The requests to send, in any order.
    requests: Vec<Command>,
    /// Their result, including services that follow.
    changes: Vec<PredictedChange>,
}

async fn rules(State(app): State<App>, cluster: Cluster) -> ApiResult<Json<Vec<PlacementRule>>> {
    let conf = app.known_conf(cluster.id).await?;
    let conf =
        conf.ok_or_else(|| AppError::Conflict("the configuration of this cluster is not available yet".into()))?;
    Ok(Json(conf.placement_rules()))
}

async fn rebalance(State(app): State<App>, cluster: Cluster) -> ApiResult<Json<Rebalance>> {
    let prediction = app.predict(&cluster, &Assumption::Rebalance).await?.what;
    if let Some(refusal) = prediction.refused {
        return Err(AppError::Conflict(refusal.text).into());
    }
    Ok(Json(Rebalance { requests: prediction.requests(), changes: prediction.changes }))
}
