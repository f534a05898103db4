//! One handler per path of `management::wire::api`. Each takes the parsed request, makes one call and responds.
//! `routes` enforces access rules and timeouts.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::body::{Body, Bytes};
use axum::extract::rejection::QueryRejection;
use axum::extract::{Extension, Path, Query, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use calls::claims::{Lease, LeaseRequest};
use calls::receipts::{ReceiptRequest, ReceiptResponse};
use imports::heartbeat::HeartbeatFiles;
use imports::pacemaker::PacemakerFiles;
use management::formats::openmetrics::CONTENT_TYPE;
use management::setup::balancer::{KernelTable, NodeNetwork, TestedServer};
use management::setup::storage::{Inspection, InspectionRequest, NodeStorage, StepRequest};
use management::wire::api::{
    AgentMetadata, AgentSummary, CheckConf, CheckConfResponse, ConfAccepted, ConfDocument, ConfPreview, CorosyncKey,
    FenceKey, FenceTest, FenceTestResponse, HostOperationKind, LogLine, MakeFenceKey, NodeHealth, NodeReport,
    PairRequest, PairResponse, ProblemCode, PutConf, RicciInfo, Secret, SecretNames, StartCluster, StopCluster,
    StorageStepResult, TestBalancer, ValidateAgent, ValidateAgentResponse,
};
use model::agents::metadata::{AgentClass, AgentSchema};
use model::conf::Document;
use model::control_socket::{PutConfResult, Reply, SocketRequest};
use model::detection;
use model::ids::{NodeName, RequestId, ServiceName};
use model::placement::why::{Assumption, Explanation, Prediction};
use model::status::{Answer, ClusterStatus, Outcome, Request, StreamItem, StreamPosition, failure_watch};
use node::conf::store::{self, PAUSES};
use serde::Deserialize;

use super::openapi;
use crate::app::App;
use crate::app::last_operation::StopScope;
use crate::clock::now_ms;
use crate::cluster::{conf, corosync_key, other_cluster, secrets, task_marks};
use crate::control_socket::{SocketError, StatusWatch, unexpected};
use crate::fencing::{fence_key, fence_tests};
use crate::health::{checks, metrics};
use crate::host::Daemon;
use crate::http::caller::{Caller, Manager};
use crate::http::problem::ApiError;
use crate::http::request_body::JsonBody;
use crate::managers::pairing;
use crate::take_over::{heartbeat_files, pacemaker_files};
use crate::{balancer, leave, storage};

/// Timeout for queries that rgmanager serves from memory.
const ASK_WAIT: Duration = Duration::from_secs(3);
/// Timeout for an optional part of the node report.
const WATCHES_WAIT: Duration = Duration::from_secs(1);
/// A request is multicast before it is answered.
const REQUEST_WAIT: Duration = Duration::from_secs(4);
/// Duration of the long poll on the result of a request.
const OUTCOME_WAIT: Duration = Duration::from_secs(20);
/// A new stream sends the complete status immediately.
const STREAM_WAIT: Duration = Duration::from_secs(4);
/// A resumed stream sends only the missed changes, and there may be none.
const RESUME_WAIT: Duration = Duration::from_secs(1);
/// rgmanager sends data every few seconds; a gap this long means that it is hung.
const STREAM_SILENCE: Duration = Duration::from_secs(12);

type JsonResult<T> = Result<Json<T>, ApiError>;
type AppState = State<Arc<App>>;

pub(super) async fn alive() -> Json<RicciInfo> {
    Json(RicciInfo { program: "ricci".into(), version: release::VERSION.into() })
}

pub(crate) async fn claim(State(app): AppState, JsonBody(request): JsonBody<LeaseRequest>) -> JsonResult<Vec<Lease>> {
    let ahead = app.claims.handle(&request)?;
    if ahead.is_empty() || request.action == calls::claims::LeaseAction::End {
        task_marks::publish(&app, app.claims.marks(&request, model::ids::Time(now_ms())));
    }
    Ok(Json(ahead))
}

pub(crate) async fn receipts(
    State(app): AppState,
    JsonBody(request): JsonBody<ReceiptRequest>,
) -> Json<ReceiptResponse> {
    Json(app.receipts.lock().await.handle(&request, model::ids::Time(now_ms())))
}

pub(crate) async fn pair(
    State(app): AppState,
    Extension(caller): Extension<Caller>,
    JsonBody(request): JsonBody<PairRequest>,
) -> JsonResult<PairResponse> {
    let certificate = caller
        .certificate
        .ok_or_else(|| ApiError::bad_request("pairing requires a client certificate, and this connection has none"))?;
    pairing::pair(&app, caller.address.ip(), certificate, request).await?;
    let cluster = conf::on_disk(&app).await?.map(|conf| conf.cluster);
    Ok(Json(PairResponse { hostname: app.hostname.clone(), boot_id: app.boot_id.clone(), cluster }))
}

pub(super) async fn unpair(
    State(app): AppState,
    Extension(manager): Extension<Manager>,
) -> Result<StatusCode, ApiError> {
    app.pins.remove(&manager.0.fingerprint).await?;
    tracing::info!(who = %manager, "unpaired");
    Ok(StatusCode::NO_CONTENT)
}

pub(crate) async fn node(State(app): AppState) -> JsonResult<NodeReport> {
    let (corosync, rgmanager) = tokio::join!(app.host.state(Daemon::Corosync), app.host.state(Daemon::Rgmanager));
    let mut corosync = corosync.map_err(|error| ApiError::internal(&error))?;
    let mut rgmanager = rgmanager.map_err(|error| ApiError::internal(&error))?;
    // rgmanager runs only on the corosync of its own cluster; the report is returned even if corosync does not respond.
    let other_cluster = if rgmanager.running {
        None
    } else {
        other_cluster::find(&app, other_cluster::REPORT_WAIT).await.ok().flatten()
    };
    // An upgrade does not restart rgmanager, so the installed version may not be the running one.
    let installed = app.options.rgmanager();
    let rgmanager_program = app.rgmanager.replaced_program(&installed, WATCHES_WAIT).await.unwrap_or(installed);
    (corosync.version, rgmanager.version) = tokio::join!(
        app.versions.of(&app.options.corosync_program, "-v"),
        app.versions.of(&rgmanager_program, "--version"),
    );
    Ok(Json(NodeReport {
        hostname: app.hostname.clone(),
        boot_id: app.boot_id.clone(),
        ricci_version: release::VERSION.into(),
        uptime_s: u64::try_from(rustix::system::sysinfo().uptime).unwrap_or_default(),
        corosync,
        rgmanager,
        conf: conf::on_disk(&app).await?,
        has_corosync_key: corosync_key::path(&app).is_file(),
        secrets_missing: secrets::missing(&app).await?,
        fence_key: fence_key::fingerprint(&app).await?,
        operation: app.operations.last().await,
        watches: watches(&app).await,
        distribution: machine::packages::distribution::here(),
        other_cluster,
        pauses: store::read_pauses(&app.options.cluster_state_dir.join(PAUSES))
            .map(detection::pauses::Pauses::summarized),
    }))
}

pub(super) async fn node_health(State(app): AppState) -> Json<NodeHealth> {
    Json(checks::read(&app).await)
}

pub(crate) async fn metrics(State(app): AppState) -> Result<Response, ApiError> {
    let (report, health, status) = tokio::join!(
        node(State(Arc::clone(&app))),
        checks::read(&app),
        app.rgmanager.ask(&SocketRequest::Status, ASK_WAIT)
    );
    let Json(report) = report?;
    let status = match status {
        Ok(Reply::Status { status }) => Some(status),
        _ => None,
    };
    let conf = if status.is_none() { metrics::conf_on_disk(&app).await } else { None };
    let text = metrics::render(&metrics::MetricsInput { now_ms: now_ms(), report, health, status, conf });
    Ok(([(header::CONTENT_TYPE, CONTENT_TYPE)], text).into_response())
}

/// Uses a short timeout, so that a hanging rgmanager does not block the node report.
async fn watches(app: &App) -> Vec<failure_watch::Watch> {
    match app.rgmanager.ask(&SocketRequest::Status, WATCHES_WAIT).await {
        Ok(Reply::Status { status }) => status.nodes.into_iter().find(|node| node.local).map(|node| node.watches),
        _ => None,
    }
    .unwrap_or_default()
}

pub(crate) async fn status(State(app): AppState) -> JsonResult<Box<ClusterStatus>> {
    match app.rgmanager.ask(&SocketRequest::Status, ASK_WAIT).await? {
        Reply::Status { status } => Ok(Json(status)),
        other => Err(unexpected(&other).into()),
    }
}

#[derive(Debug, Deserialize)]
pub(crate) struct StreamQuery {
    stream: Option<String>,
    sequence: Option<u64>,
}

pub(super) async fn stream_status(
    State(app): AppState,
    Extension(manager): Extension<Manager>,
    since: Result<Query<StreamQuery>, QueryRejection>,
) -> Result<Response, ApiError> {
    let Query(since) = since.map_err(|error| ApiError::bad_request(error.body_text()))?;
    let since = match (since.stream, since.sequence) {
        (Some(stream), Some(sequence)) => Some(StreamPosition { stream, sequence }),
        (None, None) => None,
        _ => return Err(ApiError::bad_request("to resume, specify both `stream` and `sequence`")),
    };
    let place = Arc::clone(&app.streams).try_acquire_owned().map_err(|_| {
        ApiError::refused("too many status streams are open on this node; close one, or use another node")
    })?;
    let resumes = since.is_some();
    let mut watch = app.rgmanager.watch(since, ASK_WAIT).await?;
    let first = match watch.next(if resumes { RESUME_WAIT } else { STREAM_WAIT }).await {
        Ok(first) => Some(first),
        Err(SocketError::TooSlow { .. }) if resumes => None,
        Err(error) => return Err(error.into()),
    };
    let state = (app, manager, first, watch, place);
    let lines = futures_util::stream::unfold(state, |(app, manager, first, mut watch, place)| async move {
        let item = match first {
            Some(first) => first,
            None => next_item(&app, &manager, &mut watch).await?,
        };
        let line = serde_json::to_vec(&item).map(|mut line| {
            line.push(b'\n');
            Bytes::from(line)
        });
        Some((line, (app, manager, None, watch, place)))
    });
    Ok(([(header::CONTENT_TYPE, "application/x-ndjson")], Body::from_stream(lines)).into_response())
}

/// The next line of a stream. `None` ends the stream; the client can resume from its position.
async fn next_item(app: &App, manager: &Manager, watch: &mut StatusWatch) -> Option<StreamItem> {
    let mut stopping = app.stopping.clone();
    let item = tokio::select! {
        item = watch.next(STREAM_SILENCE) => item,
        _ = stopping.wait_for(|stopping| *stopping) => return None,
    };
    // Unpairing ends the client's streams.
    app.pins.find(&manager.0.fingerprint)?;
    match item {
        Ok(item) => Some(item),
        Err(error) => {
            tracing::info!(who = %manager, error = %model::chain(&error), "status stream ended");
            None
        }
    }
}

pub(crate) async fn request(
    State(app): AppState,
    Extension(manager): Extension<Manager>,
    JsonBody(request): JsonBody<Request>,
) -> Result<Response, ApiError> {
    let id = request.id.clone();
    let verb = request.command.verb();
    let origin = request.origin.clone();
    let service = request.command.service().map(ToString::to_string).unwrap_or_default();
    match app.rgmanager.ask(&SocketRequest::Request { request }, REQUEST_WAIT).await? {
        Reply::Answer { answer: Answer::Accepted } => {
            tracing::info!(who = %manager, origin, verb, service, %id, "request accepted");
            Ok((StatusCode::ACCEPTED, Json(Answer::Accepted)).into_response())
        }
        Reply::Answer { answer: Answer::Refused(refusal) } => {
            tracing::info!(who = %manager, origin, verb, service, %id, why = &*refusal.text, "request refused");
            Err(ApiError::refusal(refusal))
        }
        other => Err(unexpected(&other).into()),
    }
}

pub(crate) async fn outcome(State(app): AppState, Path(id): Path<String>) -> Result<Response, ApiError> {
    let ask = SocketRequest::Await { id: RequestId(id) };
    match app.rgmanager.ask(&ask, OUTCOME_WAIT).await {
        Ok(Reply::Outcome { outcome }) => Ok(Json::<Outcome>(outcome).into_response()),
        Ok(other) => Err(unexpected(&other).into()),
        // A hanging rgmanager also times out here; other queries detect that.
        Err(SocketError::TooSlow { .. }) => Ok(StatusCode::NO_CONTENT.into_response()),
        Err(error) => Err(error.into()),
    }
}

pub(crate) async fn conf(State(app): AppState) -> JsonResult<ConfDocument> {
    match app.rgmanager.ask(&SocketRequest::Conf, ASK_WAIT).await {
        Ok(Reply::Conf { version, digest, text }) => Ok(Json(ConfDocument { version, digest, text })),
        // A node that waits for the others has no active configuration yet.
        Ok(Reply::Error { .. }) | Err(SocketError::NotRunning { .. }) => conf::document(&app).await.map(Json),
        Ok(other) => Err(unexpected(&other).into()),
        Err(error) => Err(error.into()),
    }
}

pub(super) async fn put_conf(
    State(app): AppState,
    Extension(manager): Extension<Manager>,
    JsonBody(put): JsonBody<PutConf>,
) -> Result<(StatusCode, Json<ConfAccepted>), ApiError> {
    let who = manager.to_string();
    if put.offline {
        let accepted = conf::put_offline(&app, &who, &put).await?;
        return Ok((StatusCode::ACCEPTED, Json(accepted)));
    }
    conf::check_length(&put.text)?;
    let PutConf { text, origin, despite_agents, .. } = put;
    let ask = SocketRequest::PutConf { text, origin: origin.clone(), despite_agents };
    match conf::offer(&app, &ask).await? {
        PutConfResult::Accepted { version, digest, findings } => {
            tracing::info!(who, origin, %version, %digest, "configuration accepted by the cluster");
            Ok((StatusCode::ACCEPTED, Json(ConfAccepted { version, digest, findings })))
        }
        PutConfResult::Refused { findings } => {
            tracing::info!(who, origin, findings = findings.len(), "configuration refused by the cluster");
            Err(ApiError::findings(findings))
        }
    }
}

pub(super) async fn check_conf(
    State(app): AppState,
    JsonBody(check): JsonBody<CheckConf>,
) -> JsonResult<CheckConfResponse> {
    conf::check_length(&check.text)?;
    let said = if check.agents { conf::ask_agents(&app, &check.text, None).await } else { Vec::new() };
    let secrets = app.secrets.clone();
    let mut findings = machine::atomic_files::off_loop(move || {
        let mut findings = conf::check(&check.text);
        findings.extend(node::secrets::findings(&secrets, &Document::parse(&check.text).0));
        findings
    })
    .await;
    findings.extend(said);
    Ok(Json(CheckConfResponse { findings }))
}

pub(super) async fn try_conf(
    State(app): AppState,
    JsonBody(check): JsonBody<CheckConf>,
) -> JsonResult<CheckConfResponse> {
    conf::check_length(&check.text)?;
    match app.rgmanager.ask(&SocketRequest::CheckConf { text: check.text }, model::control_socket::CHECK_LIMIT).await {
        Ok(Reply::Findings { findings }) => Ok(Json(CheckConfResponse { findings })),
        Ok(other) => Err(unexpected(&other).into()),
        // rgmanager is ending, or does not respond.
        Err(SocketError::Told(text)) => Err(ApiError::new(ProblemCode::NotFound, text)),
        Err(error) => Err(error.into()),
    }
}

pub(super) async fn preview_conf(
    State(app): AppState,
    JsonBody(check): JsonBody<CheckConf>,
) -> JsonResult<ConfPreview> {
    conf::check_length(&check.text)?;
    let Json(present) = conf(State(app)).await?;
    machine::atomic_files::off_loop(move || conf::preview(&present, &check.text)).await.map(Json)
}

pub(super) async fn explain(State(app): AppState, Path(service): Path<String>) -> JsonResult<Box<Explanation>> {
    let service = ServiceName::parse(&service);
    match app.rgmanager.ask(&SocketRequest::Explain { service }, ASK_WAIT).await {
        Ok(Reply::Explanation { explanation }) => Ok(Json(explanation)),
        Ok(other) => Err(unexpected(&other).into()),
        // The service does not exist, or this node is not a member yet.
        Err(SocketError::Told(text)) => Err(ApiError::new(ProblemCode::NotFound, text)),
        Err(error) => Err(error.into()),
    }
}

pub(super) async fn explain_node(State(app): AppState, Path(node): Path<String>) -> JsonResult<Vec<Explanation>> {
    match app.rgmanager.ask(&SocketRequest::ExplainNode { node: NodeName(node) }, ASK_WAIT).await {
        Ok(Reply::Explanations { explanations }) => Ok(Json(explanations)),
        Ok(other) => Err(unexpected(&other).into()),
        // The node does not exist, or this node is not a member yet.
        Err(SocketError::Told(text)) => Err(ApiError::new(ProblemCode::NotFound, text)),
        Err(error) => Err(error.into()),
    }
}

pub(super) async fn predict(
    State(app): AppState,
    JsonBody(assumption): JsonBody<Assumption>,
) -> JsonResult<Box<Prediction>> {
    if let Assumption::Conf { text } = &assumption {
        conf::check_length(text)?;
    }
    match app.rgmanager.ask(&SocketRequest::Predict { assumption }, ASK_WAIT).await? {
        Reply::Prediction { prediction } => Ok(Json(prediction)),
        other => Err(unexpected(&other).into()),
    }
}

pub(super) async fn leave_cluster(
    State(app): AppState,
    Extension(manager): Extension<Manager>,
) -> Result<StatusCode, ApiError> {
    leave::leave(&app, &manager.to_string()).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(super) async fn secret_names(State(app): AppState) -> JsonResult<SecretNames> {
    secrets::names(&app).await.map(Json)
}

pub(crate) async fn secret(
    State(app): AppState,
    Extension(manager): Extension<Manager>,
    Path(name): Path<String>,
) -> JsonResult<Secret> {
    secrets::read(&app, &manager.to_string(), &name).await.map(Json)
}

pub(super) async fn put_secret(
    State(app): AppState,
    Extension(manager): Extension<Manager>,
    Path(name): Path<String>,
    JsonBody(secret): JsonBody<Secret>,
) -> Result<StatusCode, ApiError> {
    secrets::put(&app, &manager.to_string(), &name, secret).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(super) async fn remove_secret(
    State(app): AppState,
    Extension(manager): Extension<Manager>,
    Path(name): Path<String>,
) -> Result<StatusCode, ApiError> {
    secrets::remove(&app, &manager.to_string(), &name).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(super) async fn fence_key(State(app): AppState, Extension(manager): Extension<Manager>) -> JsonResult<FenceKey> {
    fence_key::read(&app, &manager.to_string()).await.map(Json)
}

pub(super) async fn put_fence_key(
    State(app): AppState,
    Extension(manager): Extension<Manager>,
    JsonBody(key): JsonBody<FenceKey>,
) -> Result<StatusCode, ApiError> {
    fence_key::put(&app, &manager.to_string(), &key).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(super) async fn make_fence_key(
    State(app): AppState,
    Extension(manager): Extension<Manager>,
    JsonBody(wanted): JsonBody<MakeFenceKey>,
) -> JsonResult<FenceKey> {
    fence_key::make(&app, &manager.to_string(), &wanted).await.map(Json)
}

pub(crate) async fn corosync_key(State(app): AppState) -> JsonResult<CorosyncKey> {
    let key = corosync_key::read(&app).await?;
    key.map(Json).ok_or_else(|| ApiError::new(ProblemCode::NotFound, "this node has no corosync key yet"))
}

pub(super) async fn put_corosync_key(
    State(app): AppState,
    Extension(manager): Extension<Manager>,
    JsonBody(key): JsonBody<CorosyncKey>,
) -> Result<StatusCode, ApiError> {
    corosync_key::put(&app, &manager.to_string(), &key).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(super) async fn make_corosync_key(
    State(app): AppState,
    Extension(manager): Extension<Manager>,
) -> JsonResult<CorosyncKey> {
    corosync_key::make(&app, &manager.to_string()).await.map(Json)
}

pub(super) async fn start_cluster(
    State(app): AppState,
    Extension(manager): Extension<Manager>,
    JsonBody(start): JsonBody<StartCluster>,
) -> Result<StatusCode, ApiError> {
    conf::document(&app).await?;
    app.operations.begin(&app, HostOperationKind::Start, start.enable, &manager.to_string()).await?;
    Ok(StatusCode::ACCEPTED)
}

pub(super) async fn stop_cluster(
    State(app): AppState,
    Extension(manager): Extension<Manager>,
    JsonBody(stop): JsonBody<StopCluster>,
) -> Result<StatusCode, ApiError> {
    let scope = if stop.all_nodes { StopScope::Cluster } else { StopScope::Node };
    app.operations.begin_stop(&app, scope, stop.disable, &manager.to_string()).await?;
    Ok(StatusCode::ACCEPTED)
}

pub(super) async fn power_off(
    State(app): AppState,
    Extension(manager): Extension<Manager>,
) -> Result<StatusCode, ApiError> {
    app.host.check_power_off().map_err(|error| ApiError::refused(error.to_string()))?;
    app.operations.begin_stop(&app, StopScope::PowerOff, false, &manager.to_string()).await?;
    Ok(StatusCode::ACCEPTED)
}

pub(crate) async fn reboot(
    State(app): AppState,
    Extension(manager): Extension<Manager>,
) -> Result<StatusCode, ApiError> {
    app.operations.begin(&app, HostOperationKind::Reboot, false, &manager.to_string()).await?;
    Ok(StatusCode::ACCEPTED)
}

pub(super) async fn test_fence(
    State(app): AppState,
    Extension(manager): Extension<Manager>,
    JsonBody(test): JsonBody<FenceTest>,
) -> JsonResult<FenceTestResponse> {
    fence_tests::run(&app, &manager.to_string(), &test).await.map(Json)
}

pub(crate) async fn storage(State(app): State<Arc<App>>) -> JsonResult<NodeStorage> {
    storage::read(&app).await.map(Json)
}

pub(super) async fn heartbeat_files(Extension(manager): Extension<Manager>) -> JsonResult<HeartbeatFiles> {
    let files = heartbeat_files::read().await?;
    tracing::info!(who = %manager, "configuration of Heartbeat read");
    Ok(Json(files))
}

pub(super) async fn pacemaker_files(Extension(manager): Extension<Manager>) -> JsonResult<PacemakerFiles> {
    let files = pacemaker_files::read().await?;
    tracing::info!(who = %manager, "configuration of Pacemaker read");
    Ok(Json(files))
}

pub(super) async fn load_balancer() -> JsonResult<KernelTable> {
    balancer::table().await.map(Json)
}

pub(super) async fn load_balancer_network() -> JsonResult<NodeNetwork> {
    balancer::network().await.map(Json)
}

pub(super) async fn test_load_balancer(
    State(app): AppState,
    JsonBody(request): JsonBody<TestBalancer>,
) -> JsonResult<Vec<TestedServer>> {
    balancer::test_servers(&app, &request.config).await.map(Json)
}

#[derive(Deserialize)]
pub(crate) struct PortalQuery {
    portal: String,
}

pub(super) async fn storage_targets(query: Result<Query<PortalQuery>, QueryRejection>) -> JsonResult<Vec<String>> {
    let Query(query) = query.map_err(|error| ApiError::bad_request(error.body_text()))?;
    storage::targets(&query.portal).await.map(Json)
}

pub(super) async fn inspect_storage(
    State(app): AppState,
    JsonBody(subjects): JsonBody<InspectionRequest>,
) -> JsonResult<Inspection> {
    storage::inspect(&app, subjects).await.map(Json)
}

pub(super) async fn storage_step(
    State(app): AppState,
    Extension(manager): Extension<Manager>,
    JsonBody(request): JsonBody<StepRequest>,
) -> JsonResult<StorageStepResult> {
    storage::perform(&app, &manager.to_string(), request).await.map(Json)
}

pub(super) async fn resource_agents(State(app): AppState) -> Json<Vec<AgentSummary>> {
    Json(app.catalogue.list(AgentClass::Resource).await)
}

pub(super) async fn fence_agents(State(app): AppState) -> Json<Vec<AgentSummary>> {
    Json(app.catalogue.list(AgentClass::Fence).await)
}

pub(super) async fn resource_agent_metadata(
    State(app): AppState,
    Path(name): Path<String>,
) -> JsonResult<AgentMetadata> {
    Ok(Json(app.catalogue.metadata(AgentClass::Resource, &name).await?))
}

pub(super) async fn fence_agent_metadata(State(app): AppState, Path(name): Path<String>) -> JsonResult<AgentMetadata> {
    Ok(Json(app.catalogue.metadata(AgentClass::Fence, &name).await?))
}

pub(super) async fn resource_agent_schema(State(app): AppState, Path(name): Path<String>) -> JsonResult<AgentSchema> {
    Ok(Json(app.catalogue.schema(AgentClass::Resource, &name).await?))
}

pub(super) async fn fence_agent_schema(State(app): AppState, Path(name): Path<String>) -> JsonResult<AgentSchema> {
    Ok(Json(app.catalogue.schema(AgentClass::Fence, &name).await?))
}

pub(super) async fn validate_resource_agent(
    State(app): AppState,
    Path(name): Path<String>,
    JsonBody(asked): JsonBody<ValidateAgent>,
) -> JsonResult<ValidateAgentResponse> {
    Ok(Json(app.catalogue.validate(&name, &asked.parameters).await?))
}

#[derive(Debug, Deserialize)]
pub(crate) struct LogQuery {
    lines: Option<usize>,
}

pub(crate) async fn log(
    State(app): AppState,
    query: Result<Query<LogQuery>, QueryRejection>,
) -> JsonResult<Vec<LogLine>> {
    let Query(query) = query.map_err(|error| ApiError::bad_request(error.body_text()))?;
    app.log.lines(query.lines.unwrap_or(200)).await.map(Json)
}

pub(super) async fn openapi() -> Json<serde_json::Value> {
    Json(openapi::document())
}
