//! Nodes, requests and tasks in the API.

use axum::http::StatusCode;
use axum::response::Response;
use backend::app::clusters::lifecycle::NodeEntry;
use backend::app::memory::tasks::PairSecret;
use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use backend::repo::nodes::Node;
use backend::repo::requests::{RequestState, StoredRequest};
use backend::watcher::Snapshot;
use management::wire::api::NodeReport;
use model::status::{Command, NodeStatus};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::http::api::problem::ApiError;
use crate::http::api::route::{ApiResult, made};
use crate::http::layout::page::snapshot;

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Node")]
pub(in crate::http::api) struct NodeBody {
    pub(in crate::http::api) name: String,
    pub(in crate::http::api) host: String,
    pub(in crate::http::api) port: u16,
    paired: bool,
    fingerprint: Option<String>,
    /// Status reported by the cluster members; absent if no member responds.
    status: Option<NodeStatus>,
    /// The last report of the node, with its time.
    report: Option<NodeReport>,
    report_at: Option<i64>,
    silent_since: Option<i64>,
    silent_why: Option<String>,
}

impl NodeBody {
    pub(in crate::http::api) fn new(node: &Node, snapshot: &Snapshot) -> Self {
        let seen = snapshot.nodes.get(&node.name);
        Self {
            name: node.name.to_string(),
            host: node.host.clone(),
            port: node.port,
            paired: node.paired_at.is_some(),
            fingerprint: node.fingerprint.clone(),
            status: snapshot.live().and_then(|status| status.node(&node.name)).cloned(),
            report: seen.map_or_else(|| node.report.clone(), |seen| seen.report.clone()),
            report_at: seen.map_or(node.report_at, |seen| seen.report_at),
            silent_since: seen.map_or(node.silent_since, |seen| seen.silent_since),
            silent_why: seen.map_or_else(|| node.silent_why.clone(), |seen| seen.silent_why.clone()),
        }
    }
}

/// A node with the credentials for its ricci.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "NewNode")]
pub(in crate::http::api) struct NewNodeBody {
    pub(in crate::http::api) name: String,
    /// Host of ricci; default: the node name.
    host: Option<String>,
    port: Option<u16>,
    /// Password of the system user `ricci` on the node.
    password: Option<String>,
    /// Token printed by `ricci token`.
    token: Option<String>,
}

impl NewNodeBody {
    pub(in crate::http::api) fn entry(self) -> NodeEntry {
        let host = self.host.filter(|host| !host.is_empty()).unwrap_or_else(|| self.name.clone());
        let node = backend::repo::nodes::NewNode {
            name: self.name.into(),
            host,
            port: self.port.unwrap_or(management::wire::api::PORT),
        };
        let secret = match (self.token, self.password) {
            (Some(token), _) => Some(PairSecret::Token(token)),
            (None, password) => password.map(PairSecret::Password),
        };
        NodeEntry { node, secret }
    }
}

/// A task that was started.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Begun")]
pub(in crate::http::api) struct StartedTaskBody {
    pub(in crate::http::api) id: String,
}

pub(in crate::http::api) fn begun(task: String) -> Response {
    made(StatusCode::ACCEPTED, format!("/api/v1/tasks/{task}"), StartedTaskBody { id: task })
}

/// A request and its result.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ClusterRequest")]
pub(in crate::http::api) struct RequestBody {
    pub(in crate::http::api) id: String,
    pub(in crate::http::api) command: Command,
    /// The command that sends the same request from a node.
    command_line: String,
    user: String,
    pub(in crate::http::api) at: i64,
    state: RequestState,
    pub(in crate::http::api) text: Option<String>,
    ended_at: Option<i64>,
}

/// The response to an action.
#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
pub(in crate::http::api) enum ActionBody {
    /// A request to the cluster.
    Request(Box<RequestBody>),
    /// An order that the node has accepted; the result appears in the node's status.
    Order { node: String, order: &'static str },
}

pub(in crate::http::api) fn request_body(request: StoredRequest) -> RequestBody {
    RequestBody {
        id: request.id.0,
        command_line: management::formats::commands::of_request(&request.command),
        command: request.command,
        user: request.user,
        at: request.at,
        state: request.state,
        text: request.text.map(String::from),
        ended_at: request.ended_at,
    }
}

/// Submits a request: 202 with the URL of the result, or 409 with the reason why the engine rejected it.
pub(in crate::http::api) async fn ask(
    app: &App,
    who: &Principal,
    cluster: &Cluster,
    command: Command,
) -> ApiResult<Response> {
    let request = app.request(who, cluster, command).await?;
    if request.state == RequestState::Refused {
        let verb = request.command.verb();
        let why = request.text.unwrap_or_default();
        return Err(ApiError::from(AppError::Conflict(format!("{verb} was refused: {why}").into())));
    }
    let location = format!("/api/v1/clusters/{}/requests/{}", cluster.name, request.id);
    Ok(made(StatusCode::ACCEPTED, location, ActionBody::Request(Box::new(request_body(request)))))
}

/// The nodes of a cluster as known to luci.
pub(in crate::http::api) async fn node_bodies(app: &App, cluster: &Cluster) -> ApiResult<Vec<NodeBody>> {
    let snapshot = snapshot(app, cluster);
    let nodes = app.repo.nodes_of(cluster.id).await?;
    Ok(nodes.iter().map(|node| NodeBody::new(node, &snapshot)).collect())
}
