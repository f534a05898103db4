//! Rolling maintenance in the API. Its progress is a task.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use backend::app::nodes::maintenance::{Maintenance, failure};
use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use backend::repo::nodes::Node;
use futures_util::future::join_all;
use management::health::failed_trials;
use model::ids::NodeName;
use model::status::Command;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::http::api::bodies::clusters::StartedTaskBody;
use crate::http::api::route::{ADMINISTRATOR, ApiResult, Body, made, says};
use crate::http::auth::{Route, get, post};

pub(in crate::http::api) fn routes() -> Vec<Route> {
    vec![
        get("/api/v1/clusters/{cluster}/maintenance", ADMINISTRATOR, readiness)
            .doc(says("Check whether a rolling maintenance can start", 200).gives::<MaintenanceReadiness>()),
        post("/api/v1/clusters/{cluster}/maintenance", ADMINISTRATOR, start).doc(
            says("Start a rolling maintenance, which updates or reboots the nodes one at a time", 202)
                .takes::<NewMaintenance>()
                .gives_as::<StartedMaintenanceBody>("MaintenanceTask"),
        ),
    ]
}

#[derive(Serialize, JsonSchema)]
struct MaintenanceReadiness {
    /// The task of a maintenance that is running or has failed.
    task: Option<String>,
    /// The problem of the cluster that prevents a maintenance.
    problem: Option<String>,
    nodes: Vec<MaintenanceNode>,
}

#[derive(Serialize, JsonSchema)]
struct MaintenanceNode {
    name: String,
    /// Why the cluster cannot do without this node.
    obstacle: Option<String>,
    /// Why this node cannot update its packages.
    update_obstacle: Option<String>,
    /// What the checks have found on the nodes that would get its services.
    warnings: Vec<String>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct NewMaintenance {
    /// In the order of their turns. Default: all nodes.
    nodes: Option<Vec<NodeName>>,
    /// Update all packages.
    #[serde(default)]
    update: bool,
    #[serde(default)]
    reboot: bool,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "BegunMaintenance")]
struct StartedMaintenanceBody {
    #[serde(flatten)]
    task: StartedTaskBody,
    /// What the checks have found on the nodes that get services. The task takes back a move that fails.
    warnings: Vec<String>,
}

fn warnings(app: &App, cluster: &Cluster, nodes: &[NodeName]) -> Vec<String> {
    let moves: Vec<Command> = nodes.iter().map(|node| Command::Standby { node: node.clone() }).collect();
    let found = app.watchers.snapshot_or_unknown(cluster).live().map(|status| failed_trials(status, &moves));
    found.into_iter().flatten().map(String::from).collect()
}

async fn node_readiness(app: &App, cluster: &Cluster, node: &Node) -> MaintenanceNode {
    let (obstacle, update) =
        tokio::join!(app.maintenance_obstacle(cluster, &node.name), app.update_obstacle(cluster, &node.name));
    MaintenanceNode {
        name: node.name.to_string(),
        obstacle: obstacle.unwrap_or_else(|error| Some(error.text())).map(String::from),
        update_obstacle: update.map(String::from),
        warnings: warnings(app, cluster, std::slice::from_ref(&node.name)),
    }
}

async fn readiness(State(app): State<App>, cluster: Cluster) -> ApiResult<Json<MaintenanceReadiness>> {
    let task = app.open_maintenance(&cluster).await?.map(|task| task.id);
    let problem = failure(&app.watchers.snapshot_or_unknown(&cluster)).map(|problem| problem.summary.into());
    let nodes = app.repo.nodes_of(cluster.id).await?;
    let nodes = join_all(nodes.iter().map(|node| node_readiness(&app, &cluster, node))).await;
    Ok(Json(MaintenanceReadiness { task, problem, nodes }))
}

async fn start(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Body(new): Body<NewMaintenance>,
) -> ApiResult<Response> {
    let nodes = match new.nodes {
        Some(nodes) => nodes,
        None => app.repo.nodes_of(cluster.id).await?.into_iter().map(|node| node.name).collect(),
    };
    let wish = Maintenance { nodes, update: new.update, reboot: new.reboot };
    let warnings = warnings(&app, &cluster, &wish.nodes);
    let id = app.begin_maintenance(&who, &cluster, &wish).await?;
    Ok(made(
        StatusCode::ACCEPTED,
        format!("/api/v1/tasks/{id}"),
        StartedMaintenanceBody { task: StartedTaskBody { id }, warnings },
    ))
}
