//! Replicated databases in the API. Their state is part of the status of their service.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::Response;
use backend::app::configuration::conf::ChangeOutcome;
use backend::app::services::databases::{AcceptedReview, Repair, model};
use backend::app::{App, AppError, FieldError, Principal};
use backend::repo::accounts::users::Role;
use backend::repo::clusters::Cluster;
use management::formats::secret_marks::{MASK, is_secret_setting};
use management::setup::databases::NewDatabase;
use management::setup::databases::edits::{self, SettingsChange};
use management::setup::review::Review;
use model::conf::services::databases::{DatabaseKind, ReplicationMode};
use model::conf::services::poolers::{self, Pooler};
use model::ids::{ConfVersion, NodeName, ServiceName};
use model::sentence;
use model::sentence::Text;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::http::api::bodies::clusters::{ActionBody, StartedTaskBody, ask, begun};
use crate::http::api::bodies::versions::{ChangedBody, changed};
use crate::http::api::route::{ADMINISTRATOR, ApiResult, Body, VIEWER, says};
use crate::http::auth::{AccessRule, Route, get, post};

type Service = Path<(String, String)>;

pub(in crate::http::api) fn routes() -> Vec<Route> {
    let changes = |summary| says(summary, 201).gives_as::<ChangedBody>("Changed");
    vec![
        post("/api/v1/clusters/{cluster}/database-review", ADMINISTRATOR, review).doc(
            says("Check whether the nodes can run a new replicated database; nothing is changed", 200)
                .takes::<NewDatabase>()
                .gives::<Review>(),
        ),
        post("/api/v1/clusters/{cluster}/databases", ADMINISTRATOR, create).doc(
            says("Add a replicated database; returns the task ID", 202).takes::<NewDatabase>().gives::<DatabaseTask>(),
        ),
        get("/api/v1/clusters/{cluster}/services/{service}/database", VIEWER, show)
            .doc(says("Get the options and server settings of a database", 200).gives::<ConfiguredDatabase>()),
        post("/api/v1/clusters/{cluster}/services/{service}/database", ADMINISTRATOR, change)
            .doc(changes("Change the options and server settings of a database").takes::<DatabaseChange>()),
        post("/api/v1/clusters/{cluster}/services/{service}/database/remove", ADMINISTRATOR, remove)
            .doc(changes("Remove a database from the cluster without deleting its data").takes::<DatabaseRemoval>()),
        post("/api/v1/clusters/{cluster}/services/{service}/database/add-copy", ADMINISTRATOR, add_copy).doc(
            changes("Add a database replica on a node, after checking that the node can run it").takes::<NewCopy>(),
        ),
        post("/api/v1/clusters/{cluster}/services/{service}/database/remove-copy", ADMINISTRATOR, remove_copy)
            .doc(changes("Remove a database replica from a node").takes::<CopyRemoval>()),
        post("/api/v1/clusters/{cluster}/services/{service}/database/rolling-restart", ADMINISTRATOR, restart).doc(
            says("Restart the primary and the replicas of a database, one at a time", 202)
                .gives_as::<StartedTaskBody>("Task"),
        ),
        post(
            "/api/v1/clusters/{cluster}/services/{service}/database/actions/{action}",
            AccessRule::Service(Role::Operator),
            repair,
        )
        .doc(
            says(
                "Repair a database with the action `rebuild-copy`, `discard-data`, `accept-loss` or `start-empty`; \
                 the last three require the administrator role",
                202,
            )
            .takes::<DatabaseRepair>()
            .gives_as::<ActionBody>("Request"),
        ),
    ]
}

#[derive(Serialize, JsonSchema)]
struct DatabaseTask {
    task: String,
    review: Review,
}

/// Why a review did not lead to a change: its errors, or else what must be accepted.
pub(in crate::http::api) fn refusal(review: &Review) -> AppError {
    let field = if review.has_errors() { "nodes" } else { "accept" };
    let findings =
        review.findings.iter().map(|finding| Text::sentences([finding.text.clone(), finding.remedy.clone()]));
    let changes = review.changes.iter().filter(|_| !review.has_errors()).cloned();
    AppError::Invalid { fields: findings.chain(changes).map(|text| FieldError::new(field, text)).collect() }
}

pub(in crate::http::api) fn accepted(accept: bool) -> AcceptedReview<'static> {
    if accept { AcceptedReview::Any } else { AcceptedReview::Nothing }
}

async fn review(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Body(new): Body<NewDatabase>,
) -> ApiResult<Json<Review>> {
    Ok(Json(Box::pin(app.add_database(&who, &cluster, &new, AcceptedReview::Nothing)).await?.0))
}

async fn create(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Body(new): Body<NewDatabase>,
) -> ApiResult<(StatusCode, Json<DatabaseTask>)> {
    match Box::pin(app.add_database(&who, &cluster, &new, accepted(new.accept))).await? {
        (review, Some(task)) => Ok((StatusCode::ACCEPTED, Json(DatabaseTask { task, review }))),
        (review, None) => Err(refusal(&review).into()),
    }
}

#[derive(Serialize, JsonSchema)]
struct ConfiguredDatabase {
    /// The version that a change is based on.
    version: u64,
    name: String,
    #[serde(rename = "type")]
    kind: DatabaseKind,
    mode: ReplicationMode,
    port: u16,
    clients: Vec<String>,
    /// Lines of pg_hba.conf.
    access: Vec<String>,
    poolers: Vec<PoolerSpec>,
    /// The nodes that have a copy.
    nodes: Vec<NodeName>,
    /// Only administrators see values that may contain a password.
    settings: BTreeMap<String, String>,
}

async fn show(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, service)): Service,
) -> ApiResult<Json<ConfiguredDatabase>> {
    let missing = || AppError::NoSuch { what: "service", name: service.clone() };
    let conf = app.known_conf(cluster.id).await?.ok_or_else(missing)?;
    let (own, database, _) = edits::find(&conf, &ServiceName::parse(&service)).map_err(|_| missing())?;
    let mut settings = database.settings.clone();
    for (name, value) in settings.iter_mut().filter(|_| !who.may(Role::Administrator)) {
        if is_secret_setting(name, value) {
            MASK.clone_into(value);
        }
    }
    Ok(Json(ConfiguredDatabase {
        version: conf.version.0,
        name: database.name.clone(),
        kind: database.kind,
        mode: database.mode,
        port: database.port,
        clients: database.clients.clone(),
        access: database.access.clone(),
        poolers: database.poolers.iter().map(PoolerSpec::from).collect(),
        nodes: conf.copy_nodes(own).map(|node| node.name.clone()).collect(),
        settings,
    }))
}

/// What is absent stays as it is.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct DatabaseChange {
    /// The version that the change is based on.
    base: u64,
    #[serde(default)]
    clients: Option<Vec<String>>,
    #[serde(default)]
    mode: Option<String>,
    /// Lines of pg_hba.conf. They replace all access rules.
    #[serde(default)]
    access: Option<Vec<String>>,
    /// `null` removes a setting.
    #[serde(default)]
    settings: BTreeMap<String, Option<String>>,
    /// They replace all PgBouncers.
    #[serde(default)]
    poolers: Option<Vec<PoolerSpec>>,
    /// A duration. An empty text restores the default.
    #[serde(default)]
    drain: Option<String>,
    /// A duration. An empty text restores the default.
    #[serde(default)]
    switchover_lag: Option<String>,
}

/// A PgBouncer that is paused during a switchover.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(inline)]
struct PoolerSpec {
    host: String,
    #[serde(default)]
    port: Option<u16>,
    user: String,
    /// It is never returned. Without it, the present password of the user stays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    password: Option<String>,
}

impl From<&Pooler> for PoolerSpec {
    fn from(Pooler { host, port, user, .. }: &Pooler) -> Self {
        Self { host: host.clone(), port: Some(*port), user: user.clone(), password: None }
    }
}

impl From<PoolerSpec> for Pooler {
    fn from(PoolerSpec { host, port, user, password }: PoolerSpec) -> Self {
        Self { host, port: port.unwrap_or(poolers::PORT), user, password }
    }
}

async fn change(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, service)): Service,
    Body(DatabaseChange { base, clients, mode, access, settings, poolers, drain, switchover_lag }): Body<
        DatabaseChange,
    >,
) -> ApiResult<Response> {
    let name = ServiceName::parse(&service);
    let clients = clients.map(|networks| networks.join(" "));
    let access = access.map(|rules| rules.join("\n"));
    let poolers = poolers.map(|all| all.into_iter().map(Pooler::from).collect());
    let change = SettingsChange { clients, mode, settings, access, poolers, drain, switchover_lag, restart: None };
    let message = sentence!("database settings of {name} changed", name = name.bare());
    let done = app.edit_conf(&who, &cluster, ConfVersion(base), message, |current| {
        Ok(vec![edits::change(&current.loaded.document, model(current)?, &name, &change)?])
    });
    Ok(changed(&cluster, &done.await?))
}

async fn restart(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, service)): Service,
) -> ApiResult<Response> {
    Ok(begun(app.restart_copies(&who, &cluster, &ServiceName::parse(&service)).await?))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::http::api) struct DatabaseRemoval {
    /// The version that the change is based on.
    pub(in crate::http::api) base: u64,
}

async fn remove(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, service)): Service,
    Body(body): Body<DatabaseRemoval>,
) -> ApiResult<Response> {
    let name = ServiceName::parse(&service);
    let message = sentence!("{name} deleted", name);
    let done = app.edit_conf(&who, &cluster, ConfVersion(body.base), message, |current| {
        Ok(edits::remove(model(current)?, &name)?)
    });
    Ok(changed(&cluster, &done.await?))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct NewCopy {
    node: String,
    /// The name of the node again, if its other data may be renamed and kept.
    #[serde(default)]
    replace: String,
    /// Make the changes, and continue despite warnings. Without it, the refusal lists them.
    #[serde(default)]
    accept: bool,
}

async fn add_copy(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, service)): Service,
    Body(body): Body<NewCopy>,
) -> ApiResult<Response> {
    let name = ServiceName::parse(&service);
    app.refuse_while_claimed(&cluster).await?;
    let asked = (&name, body.node.as_str(), body.replace.as_str());
    match Box::pin(app.add_copy(&who, &cluster, asked, accepted(body.accept))).await? {
        // The route promises the new version.
        (_, Some(task)) => Ok(match app.version_with_copy(&cluster, &task).await? {
            Some(version) => changed(&cluster, &ChangeOutcome::only(version)),
            None => begun(task),
        }),
        (review, None) => Err(refusal(&review).into()),
    }
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct CopyRemoval {
    /// The version that the change is based on.
    base: u64,
    node: String,
}

async fn remove_copy(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, service)): Service,
    Body(body): Body<CopyRemoval>,
) -> ApiResult<Response> {
    let name = ServiceName::parse(&service);
    let node = body.node.as_str();
    let primary = app.primary_of(&cluster, &name);
    let message = sentence!("replica of {name} removed from {node}", name = name.bare(), node);
    let done = app.edit_conf(&who, &cluster, ConfVersion(body.base), message, |current| {
        Ok(edits::remove_copy(&current.loaded.document, model(current)?, (&name, node), primary.as_ref())?)
    });
    Ok(changed(&cluster, &done.await?))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct DatabaseRepair {
    /// Not for `accept-loss` and `start-empty`.
    #[serde(default)]
    node: String,
    /// For `discard-data` the name of the node; for `accept-loss` and `start-empty` the name of the service.
    #[serde(default)]
    confirm: String,
}

async fn repair(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, service, action)): Path<(String, String, String)>,
    Body(body): Body<DatabaseRepair>,
) -> ApiResult<Response> {
    let repair = Repair::parse(&action)?;
    let service = ServiceName::parse(&service);
    let command = repair.command(service.clone(), &body.node)?;
    if let Some(name) = repair.confirmation(&service, &body.node).filter(|name| *name != body.confirm) {
        return Err(AppError::field("confirm", sentence!("type the name {name} to confirm", name)).into());
    }
    ask(&app, &who, &cluster, command).await
}
