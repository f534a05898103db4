//! Clusters, services, requests, events and the status stream of the API.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use backend::app::clusters::setup::{Setup, Timeouts};
use backend::app::clusters::tags;
use backend::app::health::predictions::MemberResponse;
use backend::app::{App, AppError, Principal};
use backend::repo::accounts::users::Role;
use backend::repo::clusters::Cluster;
use backend::repo::history::events::{self, EventFilter};
use backend::watcher::StreamState;
use futures_util::Stream;
use management::health::{Problem, Readiness};
use model::conf::services;
use model::ids::{NodeName, RequestId, ServiceName};
use model::placement::why::{Assumption, Explanation, Prediction};
use model::status::{ClusterStatus, Command, ServiceStatus};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use views::history::event_filter::Choice;
use views::layout::header::verdict;

use crate::http::api::bodies::clusters::{
    ActionBody, NewNodeBody, RequestBody, StartedTaskBody, ask, begun, request_body,
};
use crate::http::api::route::{ADMINISTRATOR, ApiResult, Body, LUCI, OPERATOR, VIEWER, says};
use crate::http::auth::{AccessRule, QueryParameter, Route, delete, get, post, put};
use crate::http::layout::page::snapshot;
use crate::http::services::panels::TagQuery;

/// Maximum number of requests and events in a response.
const LINES: i64 = 100;
/// Interval of keep-alive comments, which detect a broken connection.
const KEEP_ALIVE: Duration = Duration::from_secs(10);

pub(in crate::http::api) fn routes() -> Vec<Route> {
    vec![
        get("/api/v1/clusters", AccessRule::Account, clusters)
            .doc(says("List clusters", 200).gives_as::<Vec<ClusterBody>>("Clusters").asking(WITH_TAG)),
        post("/api/v1/clusters", LUCI, create).doc(
            says("Create a cluster; the task waits until you confirm the certificate fingerprints of the nodes", 202)
                .takes_as::<NewClusterBody>("NewCluster")
                .gives_as::<StartedTaskBody>("Task"),
        ),
        post("/api/v1/import-cluster", LUCI, import).doc(
            says("Add an existing cluster to luci by connecting to one of its nodes", 202)
                .takes::<NewNodeBody>()
                .gives_as::<StartedTaskBody>("Task"),
        ),
        get("/api/v1/clusters/{cluster}", VIEWER, cluster)
            .doc(says("Get a cluster with its complete state", 200).gives::<ClusterBody>()),
        delete("/api/v1/clusters/{cluster}", ADMINISTRATOR, remove)
            .doc(says("Remove a cluster from luci; the cluster keeps running", 204)),
        post("/api/v1/clusters/{cluster}/destroy", LUCI, destroy).doc(
            says("Stop a cluster, and delete its configuration and key on all nodes", 202)
                .takes::<ConfirmedName>()
                .gives_as::<StartedTaskBody>("Task"),
        ),
        put("/api/v1/clusters/{cluster}/tags", ADMINISTRATOR, set_tags)
            .doc(says("Replace the tags of a cluster", 200).takes::<ClusterTags>().gives::<ClusterBody>()),
        get("/api/v1/clusters/{cluster}/stream", VIEWER, stream).doc(
            says(
                "Stream the complete state of the cluster as server-sent events, once at the start and again after \
                 each change",
                200,
            )
            .gives_as::<String>("Stream"),
        ),
        post("/api/v1/clusters/{cluster}/actions/{action}", OPERATOR, cluster_action).doc(
            says(
                "Run the action `lock`, which prevents all services from starting and failing over, or `unlock`, \
                 which ends the lock",
                202,
            )
            .gives_as::<ActionBody>("Request"),
        ),
        get("/api/v1/clusters/{cluster}/services", VIEWER, services)
            .doc(says("List services", 200).gives_as::<Vec<ServiceBody>>("Services").asking(WITH_TAG)),
        get("/api/v1/clusters/{cluster}/services/{service}", VIEWER, service)
            .doc(says("Get a service", 200).gives_as::<ServiceBody>("Service")),
        post(
            "/api/v1/clusters/{cluster}/services/{service}/actions/{action}",
            AccessRule::Service(Role::Operator),
            service_action,
        )
        .doc(
            says(
                "Run an action on a service: `enable`, `disable`, `stop`, `restart`, `relocate`, `migrate`, \
                 `freeze`, `unfreeze` or `convalesce`",
                202,
            )
            .takes::<Target>()
            .gives_as::<ActionBody>("Request"),
        ),
        get("/api/v1/clusters/{cluster}/services/{service}/why", VIEWER, why).doc(
            says("Explain why a service is in its current state, and why it runs on its current node", 200)
                .gives_as::<MemberResponseBody<Explanation>>("Explanation"),
        ),
        post("/api/v1/clusters/{cluster}/predictions", VIEWER, predict).doc(
            says("Predict what would happen to the services after a failure, a request or a configuration change", 200)
                .takes::<Assumption>()
                .gives_as::<MemberResponseBody<Prediction>>("Prediction"),
        ),
        get("/api/v1/clusters/{cluster}/requests", VIEWER, requests).doc(
            says("List the requests sent to the cluster, such as starting or moving a service, newest first", 200)
                .gives_as::<Vec<ActionBody>>("Requests"),
        ),
        get("/api/v1/clusters/{cluster}/requests/{request}", VIEWER, request).doc(
            says("Get a request that was sent to the cluster, and its result", 200).gives_as::<ActionBody>("Request"),
        ),
        get("/api/v1/clusters/{cluster}/events", VIEWER, events)
            .doc(says("List events, newest first", 200).gives_as::<Vec<events::Event>>("Events").asking(WHICH_EVENTS)),
    ]
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Cluster")]
pub(in crate::http::api) struct ClusterBody {
    name: String,
    tags: BTreeSet<String>,
    /// `live`, `not-running` or `unknown`.
    #[schemars(extend("enum" = ["live", "not-running", "unknown"]))]
    known: &'static str,
    /// When a member last confirmed the status, in milliseconds since the epoch.
    status_at: Option<i64>,
    verdict: &'static str,
    sentence: String,
    /// The most serious first; empty if the cluster is healthy.
    problems: Vec<Problem>,
    /// Problems that an administrator has accepted.
    accepted_problems: Vec<Problem>,
    /// For each enabled service: whether it is served, would survive the loss of its node, and can be restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    readiness: Option<Vec<Readiness>>,
    /// The user's role on the cluster.
    role: Option<Role>,
    /// The user is a viewer, and can operate the services with one of these tags.
    operator_tags: BTreeSet<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<ClusterStatus>,
}

fn body(app: &App, who: &Principal, cluster: &Cluster, whole: bool) -> ClusterBody {
    let snapshot = snapshot(app, cluster);
    let health = snapshot.health();
    ClusterBody {
        name: cluster.name.clone(),
        known: match snapshot.link {
            StreamState::Live { .. } => "live",
            StreamState::NotRunning { .. } => "not-running",
            StreamState::Lost { .. } => "unknown",
        },
        status_at: snapshot.status_at,
        verdict: verdict(&health).word,
        sentence: health.headline.to_string(),
        readiness: snapshot.live().filter(|_| whole).map(|status| health.readiness(status)),
        problems: health.problems,
        accepted_problems: health.accepted,
        role: who.access.on(cluster.id),
        operator_tags: who.access.operator_tags(cluster.id).cloned().unwrap_or_default(),
        tags: services::tags::read(&cluster.tags),
        status: if whole { snapshot.status.as_deref().cloned() } else { None },
    }
}

const WITH_TAG: &[QueryParameter] = &[QueryParameter::optional("tag", "string", "Only those with this tag")];

async fn clusters(
    State(app): State<App>,
    who: Principal,
    Query(TagQuery { tag }): Query<TagQuery>,
) -> ApiResult<Json<Vec<ClusterBody>>> {
    let clusters = app.repo.clusters().await?;
    let seen = clusters.iter().filter(|cluster| who.access.on(cluster.id).is_some());
    let seen = seen.filter(|cluster| tags::matches(&tag, &services::tags::read(&cluster.tags)));
    Ok(Json(seen.map(|cluster| body(&app, &who, cluster, false)).collect()))
}

async fn cluster(State(app): State<App>, who: Principal, cluster: Cluster) -> Json<ClusterBody> {
    Json(body(&app, &who, &cluster, true))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct NewClusterBody {
    name: String,
    nodes: Vec<NewNodeBody>,
    /// By node name: the addresses on a second link, of all nodes or of none.
    #[serde(default)]
    second_addresses: BTreeMap<NodeName, String>,
    #[serde(default)]
    timeouts: Timeouts,
}

async fn create(State(app): State<App>, who: Principal, Body(new): Body<NewClusterBody>) -> ApiResult<Response> {
    let entries = new.nodes.into_iter().map(NewNodeBody::entry).collect();
    let setup = Setup { second_addresses: new.second_addresses, timeouts: new.timeouts };
    Ok(begun(app.create_cluster(&who, &new.name, entries, &setup).await?))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ConfirmedName {
    /// The name of the cluster, as a confirmation.
    name: String,
}

async fn destroy(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Body(sure): Body<ConfirmedName>,
) -> ApiResult<Response> {
    Ok(begun(app.destroy_cluster(&who, &cluster, &sure.name).await?))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ClusterTags {
    tags: Vec<String>,
}

async fn set_tags(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Body(new): Body<ClusterTags>,
) -> ApiResult<Json<ClusterBody>> {
    app.set_cluster_tags(&who, &cluster, &new.tags.join(",")).await?;
    let cluster = app.cluster(&cluster.name).await?;
    Ok(Json(body(&app, &who, &cluster, false)))
}

async fn import(State(app): State<App>, who: Principal, Body(node): Body<NewNodeBody>) -> ApiResult<Response> {
    Ok(begun(app.import_cluster(&who, node.entry()).await?))
}

async fn remove(State(app): State<App>, who: Principal, cluster: Cluster) -> ApiResult<StatusCode> {
    app.remove_cluster(&who, &cluster).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Sends the whole status immediately and after every change. Ends when luci stops, when the cluster is removed, or
/// when the user loses access.
async fn stream(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
) -> ApiResult<Sse<impl Stream<Item = Result<Event, Infallible>>>> {
    let missing = || AppError::NoSuch { what: "cluster", name: cluster.name.clone() };
    let mut changes = app.watchers.subscribe(cluster.id).ok_or_else(missing)?;
    let mut any = app.watchers.subscribe_any();
    let (sender, receiver) = tokio::sync::mpsc::channel::<Result<Event, Infallible>>(8);
    let background = app.background.clone();
    background.spawn("api stream", async move {
        let mut due = true;
        loop {
            any.mark_unchanged();
            let Ok(Some(who)) = app.still(&who).await else { return };
            if due {
                changes.mark_unchanged();
                let Ok(text) = serde_json::to_string(&body(&app, &who, &cluster, true)) else { return };
                if sender.send(Ok(Event::default().event("cluster").data(text))).await.is_err() {
                    return;
                }
            }
            tokio::select! {
                changed = changes.changed() => if changed.is_err() { return } else { due = true },
                // The user's role may have been removed.
                changed = any.changed() => if changed.is_err() { return } else { due = changes.has_changed().unwrap_or(false) },
                () = sender.closed() => return,
            }
        }
    });
    let stream = tokio_stream::wrappers::ReceiverStream::new(receiver);
    Ok(Sse::new(stream).keep_alive(KeepAlive::new().interval(KEEP_ALIVE)))
}

async fn cluster_action(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, action)): Path<(String, String)>,
) -> ApiResult<Response> {
    let command = match action.as_str() {
        "lock" => Command::Lock,
        "unlock" => Command::Unlock,
        _ => return Err(AppError::NoSuch { what: "action on a cluster", name: action }.into()),
    };
    ask(&app, &who, &cluster, command).await
}

/// The state of a service, with its tags.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "TaggedService")]
struct ServiceBody {
    #[serde(flatten)]
    status: ServiceStatus,
    tags: BTreeSet<String>,
}

impl ServiceBody {
    fn new(status: ServiceStatus, conf: Option<&model::conf::types::Conf>) -> Self {
        let tags = conf.and_then(|conf| conf.service(&status.name)).map(|service| service.tags.clone());
        Self { status, tags: tags.unwrap_or_default() }
    }
}

async fn services(
    State(app): State<App>,
    cluster: Cluster,
    Query(TagQuery { tag }): Query<TagQuery>,
) -> ApiResult<Json<Vec<ServiceBody>>> {
    let conf = app.known_conf(cluster.id).await?;
    let all = snapshot(&app, &cluster).status.map(|status| status.services.clone()).unwrap_or_default();
    let bodies = all.into_iter().map(|status| ServiceBody::new(status, conf.as_deref()));
    Ok(Json(bodies.filter(|service| tags::matches(&tag, &service.tags)).collect()))
}

async fn service(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
) -> ApiResult<Json<ServiceBody>> {
    let snapshot = snapshot(&app, &cluster);
    let service = ServiceName::parse(&service);
    let found = snapshot.status.as_deref().and_then(|status| status.service(&service)).cloned();
    let status = found.ok_or(AppError::NoSuch { what: "service", name: service.into() })?;
    Ok(Json(ServiceBody::new(status, app.known_conf(cluster.id).await?.as_deref())))
}

/// The target node; by default the failover domain decides.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Target {
    #[serde(default)]
    node: Option<String>,
}

async fn service_action(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, service, action)): Path<(String, String, String)>,
    Body(target): Body<Target>,
) -> ApiResult<Response> {
    let node = target.node.map(NodeName);
    let command = crate::http::services::request_verbs::command_of(&action, node, ServiceName::parse(&service))?;
    ask(&app, &who, &cluster, command).await
}

async fn requests(State(app): State<App>, cluster: Cluster) -> ApiResult<Json<Vec<RequestBody>>> {
    let requests = app.repo.recent_requests(cluster.id, LINES).await?;
    Ok(Json(requests.into_iter().map(request_body).collect()))
}

async fn request(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, id)): Path<(String, String)>,
) -> ApiResult<Json<RequestBody>> {
    let found = app.repo.request(&RequestId(id.clone())).await?.filter(|request| request.cluster == cluster.id);
    Ok(Json(request_body(found.ok_or(AppError::NoSuch { what: "request", name: id })?)))
}

/// The answer of a member, with its time.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ToldBody")]
struct MemberResponseBody<T> {
    by: NodeName,
    at: i64,
    #[serde(flatten)]
    what: T,
}

impl<T> From<MemberResponse<T>> for MemberResponseBody<T> {
    fn from(MemberResponse { by, at, what }: MemberResponse<T>) -> Self {
        Self { by, at, what }
    }
}

async fn why(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
) -> ApiResult<Json<MemberResponseBody<Explanation>>> {
    Ok(Json(app.explain(&cluster, &ServiceName::parse(&service)).await?.into()))
}

async fn predict(
    State(app): State<App>,
    cluster: Cluster,
    Body(assumption): Body<Assumption>,
) -> ApiResult<Json<MemberResponseBody<Prediction>>> {
    Ok(Json(app.predict(&cluster, &assumption).await?.into()))
}

/// Query parameters of [`EventsQuery`].
const WHICH_EVENTS: &[QueryParameter] = &[
    QueryParameter::optional("before", "integer", "Only events listed after the event with this id"),
    QueryParameter::optional("problems", "boolean", "Only warnings and errors"),
    QueryParameter::optional("about", "string", "Only about `cluster`, `node:NAME` or `service:NAME`"),
    QueryParameter::optional(
        "group",
        "string",
        "Only `membership`, `fencing`, `services`, `requests` or `configuration`",
    ),
    QueryParameter::optional("words", "string", "Only those with each of these words in text, reason or subject"),
];

#[derive(Deserialize)]
struct EventsQuery {
    #[serde(default)]
    before: Option<i64>,
    #[serde(default)]
    problems: bool,
    /// `cluster`, `node:NAME`, `service:NAME`.
    #[serde(default)]
    about: String,
    /// `membership`, `fencing`, `services`, `requests`, `configuration`.
    #[serde(default)]
    group: String,
    /// Words that must all occur in the text, reason or subject of an event.
    #[serde(default)]
    words: String,
}

async fn events(State(app): State<App>, cluster: Cluster, Query(which): Query<EventsQuery>) -> ApiResult<Response> {
    let choice = Choice { about: which.about, group: which.group, words: which.words, problems: which.problems };
    let filter = choice.filter().ok_or_else(|| {
        AppError::field("about", "about is cluster, node:NAME or service:NAME; group is one of the timeline's groups")
    })?;
    let filter = EventFilter { before: which.before, ..filter };
    Ok(Json(app.repo.events(cluster.id, &filter, LINES).await?).into_response())
}
