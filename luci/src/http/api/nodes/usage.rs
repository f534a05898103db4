//! The usage of nodes and the latency of their links in the API.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{Path, State};
use backend::app::App;
use backend::clock;
use backend::repo::history::usage::UsagePoint;
use management::wire::usage::NodeUsage;
use schemars::JsonSchema;
use serde::Serialize;

use crate::http::api::route::{ApiResult, VIEWER, says};
use crate::http::auth::{Route, get};

pub(in crate::http::api) fn routes() -> Vec<Route> {
    let now = says(
        "Get the processor, memory, disk and network usage of all nodes, and the latency of their cluster \
                 links",
        200,
    )
    .gives::<ClusterUsage>();
    let day =
        says("Get the current resource usage of a node, and its history for the last day", 200).gives::<UsageHistory>();
    vec![
        get("/api/v1/clusters/{cluster}/usage", VIEWER, of_cluster).doc(now),
        get("/api/v1/clusters/{cluster}/nodes/{node}/usage", VIEWER, of_node).doc(day),
    ]
}

#[derive(Serialize, JsonSchema)]
struct ClusterUsage {
    /// By name; null for a node that does not report its usage.
    nodes: BTreeMap<String, Option<NodeUsage>>,
}

#[derive(Serialize, JsonSchema)]
struct UsageHistory {
    now: Option<NodeUsage>,
    /// Oldest first. Times at which luci or the node was down are missing.
    history: Vec<UsagePoint>,
}

async fn of_cluster(State(app): State<App>, Path(name): Path<String>) -> ApiResult<Json<ClusterUsage>> {
    let snapshot = app.watchers.snapshot_or_unknown(&app.cluster(&name).await?);
    let nodes = snapshot.nodes.iter().map(|(name, seen)| (name.to_string(), seen.current_usage().cloned()));
    Ok(Json(ClusterUsage { nodes: nodes.collect() }))
}

async fn of_node(State(app): State<App>, Path((name, node)): Path<(String, String)>) -> ApiResult<Json<UsageHistory>> {
    let cluster = app.cluster(&name).await?;
    let node = app.node(&cluster, &node).await?;
    let now =
        app.watchers.snapshot_or_unknown(&cluster).nodes.get(&node.name).and_then(|seen| seen.current_usage().cloned());
    Ok(Json(UsageHistory { now, history: app.repo.usage_of(node.id, clock::now_ms()).await? }))
}
