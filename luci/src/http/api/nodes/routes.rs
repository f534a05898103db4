//! Nodes in the API: status, adding, pairing, deleting and actions.

use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use backend::app::nodes::actions::NodeOrder;
use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use management::wire::api::FenceKey;
use model::ids::NodeName;
use model::status::Command;
use procedures::fence_tests::Depth;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::http::api::bodies::clusters::{ActionBody, NewNodeBody, NodeBody, StartedTaskBody, ask, begun, node_bodies};
use crate::http::api::route::{ADMINISTRATOR, ApiResult, Body, OPERATOR, VIEWER, says};
use crate::http::auth::{Route, delete, get, post};
use crate::http::fencing::fence_key_panel::{FenceKeyBody, KeySentBody, fence_key_body, sent_body};
use crate::http::fencing::fence_tests_panel::{FencingBody, fencing_body};

pub(in crate::http::api) fn routes() -> Vec<Route> {
    vec![
        get("/api/v1/clusters/{cluster}/nodes", VIEWER, nodes)
            .doc(says("List nodes", 200).gives_as::<Vec<NodeBody>>("Nodes")),
        post("/api/v1/clusters/{cluster}/nodes", ADMINISTRATOR, add).doc(
            says("Add a node; the task waits until you confirm the node's certificate fingerprint", 202)
                .takes::<NewNodeBody>()
                .gives_as::<StartedTaskBody>("Task"),
        ),
        get("/api/v1/clusters/{cluster}/nodes/{node}", VIEWER, node).doc(says("Get a node", 200).gives::<NodeBody>()),
        delete("/api/v1/clusters/{cluster}/nodes/{node}", ADMINISTRATOR, remove)
            .doc(says("Remove a node from its cluster", 202).gives_as::<StartedTaskBody>("Task")),
        post("/api/v1/clusters/{cluster}/nodes/{node}/pair", ADMINISTRATOR, pair).doc(
            says("Pair luci with a node again, for example after the node's address has changed", 202)
                .takes::<NewNodeBody>()
                .gives_as::<StartedTaskBody>("Task"),
        ),
        get("/api/v1/clusters/{cluster}/nodes/{node}/fencing", VIEWER, fencing).doc(
            says(
                "Get the test results of a node's fence methods, and whether each method has been proven to work",
                200,
            )
            .gives_as::<FencingBody>("NodeFencing"),
        ),
        post("/api/v1/clusters/{cluster}/nodes/{node}/fencing/tests", OPERATOR, test_fencing).doc(
            says(
                "Test the fence methods of a node; if you set `power_cycle`, the test really fences the node, which \
                 reboots it",
                202,
            )
            .takes::<FenceTests>()
            .gives_as::<StartedTaskBody>("Task"),
        ),
        get("/api/v1/clusters/{cluster}/fence-key", VIEWER, fence_key).doc(
            says("Get the SHA-256 checksum of the fence_xvm key on each node", 200)
                .gives_as::<FenceKeyBody>("FenceKey"),
        ),
        post("/api/v1/clusters/{cluster}/fence-key", ADMINISTRATOR, send_fence_key).doc(
            says("Copy the fence_xvm key to all nodes; set `replace` to generate a new key first", 200)
                .takes::<SendFenceKey>()
                .gives_as::<Vec<KeySentBody>>("FenceKeySent"),
        ),
        get("/api/v1/clusters/{cluster}/fence-key/file", ADMINISTRATOR, fence_key_file).doc(
            says(
                "Download the fence_xvm key, so that you can install it on the host that runs the virtual machines",
                200,
            )
            .gives_as::<FenceKey>("FenceKeyFile"),
        ),
        post("/api/v1/clusters/{cluster}/nodes/{node}/actions/{action}", OPERATOR, action).doc(
            says(
                "Run an action on a node: `join`, `leave`, `standby`, `unstandby`, `reboot`, `fence`, \
                 `acknowledge-fence` to confirm that the node is off, or `force-acknowledge-fence` if it still answers",
                202,
            )
            .gives_as::<ActionBody>("Request"),
        ),
    ]
}

async fn nodes(State(app): State<App>, cluster: Cluster) -> ApiResult<Json<Vec<NodeBody>>> {
    Ok(Json(node_bodies(&app, &cluster).await?))
}

async fn node(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, node)): Path<(String, String)>,
) -> ApiResult<Json<NodeBody>> {
    let found = node_bodies(&app, &cluster).await?.into_iter().find(|body| body.name == node);
    Ok(Json(found.ok_or(AppError::NoSuch { what: "node", name: node })?))
}

async fn add(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Body(new): Body<NewNodeBody>,
) -> ApiResult<Response> {
    Ok(begun(app.add_node(&who, &cluster, new.entry(), false).await?))
}

async fn remove(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, node)): Path<(String, String)>,
) -> ApiResult<Response> {
    Ok(begun(app.delete_node(&who, &cluster, &node).await?))
}

async fn pair(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, node)): Path<(String, String)>,
    Body(new): Body<NewNodeBody>,
) -> ApiResult<Response> {
    let entry = new.entry();
    let task = app.pair_node(&who, &cluster, (&node, &entry.node.host, entry.node.port), entry.secret, false).await?;
    Ok(begun(task))
}

async fn fencing(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, node)): Path<(String, String)>,
) -> ApiResult<Json<FencingBody>> {
    Ok(Json(fencing_body(&app, &cluster, &node).await?))
}

async fn fence_key(State(app): State<App>, cluster: Cluster) -> Json<FenceKeyBody> {
    Json(fence_key_body(&app, &cluster))
}

/// The action to carry out.
#[derive(Debug, Deserialize, JsonSchema)]
struct SendFenceKey {
    #[serde(default)]
    replace: bool,
}

async fn send_fence_key(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Body(wanted): Body<SendFenceKey>,
) -> ApiResult<Json<Vec<KeySentBody>>> {
    Ok(Json(sent_body(app.send_fence_key(&who, &cluster, wanted.replace).await?)))
}

async fn fence_key_file(State(app): State<App>, who: Principal, cluster: Cluster) -> ApiResult<Json<FenceKey>> {
    let bytes = app.fence_key_for_host(&who, &cluster).await?;
    Ok(Json(FenceKey { key_base64: STANDARD.encode(bytes) }))
}

/// The test to run.
#[derive(Debug, Deserialize, JsonSchema)]
struct FenceTests {
    /// Include a real power cycle of the node.
    #[serde(default)]
    power_cycle: bool,
}

async fn test_fencing(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, node)): Path<(String, String)>,
    Body(tests): Body<FenceTests>,
) -> ApiResult<Response> {
    let depth = if tests.power_cycle { Depth::PowerCycle } else { Depth::Checks };
    Ok(begun(app.prove_fencing(&who, &cluster, &[&node], depth).await?))
}

async fn action(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, node, action)): Path<(String, String, String)>,
) -> ApiResult<Response> {
    app.node(&cluster, &node).await?;
    let named = NodeName(node.clone());
    match action.as_str() {
        "fence" => ask(&app, &who, &cluster, Command::Fence { node: named }).await,
        word @ ("acknowledge-fence" | "force-acknowledge-fence") => {
            let force = word != "acknowledge-fence";
            ask(&app, &who, &cluster, Command::AcknowledgeFence { node: named, force }).await
        }
        "standby" => ask(&app, &who, &cluster, Command::Standby { node: named }).await,
        "unstandby" => ask(&app, &who, &cluster, Command::Unstandby { node: named }).await,
        word => {
            let order = NodeOrder::parse(word);
            let order = order.ok_or_else(|| AppError::NoSuch { what: "action on a node", name: word.to_owned() })?;
            app.order_node(&who, &cluster, &node, order).await?;
            Ok((StatusCode::ACCEPTED, Json(ActionBody::Order { node, order: order.word() })).into_response())
        }
    }
}
