//! Tasks in the API: long-running work with its steps, which can be confirmed, retried or cancelled.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use backend::app::memory::tasks::PairSecret;
use backend::app::{App, AppError, Principal};
use backend::ids::NodeRow;
use backend::repo::accounts::users::Role;
use backend::repo::tasks::{StepState, Task, TaskKind, TaskState};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use super::route::{ApiResult, Body, says};
use crate::http::auth::{AccessRule, Route, get, post};

/// Maximum number of tasks in a response.
const LINES: i64 = 100;

pub(super) fn routes() -> Vec<Route> {
    vec![
        get("/api/v1/tasks", AccessRule::Account, tasks)
            .doc(says("List tasks, newest first", 200).gives_as::<Vec<TaskLine>>("Tasks")),
        get("/api/v1/tasks/{task}", AccessRule::Task(Role::Viewer), task)
            .doc(says("Get a task and its steps", 200).gives_as::<TaskBody>("TaskState")),
        post("/api/v1/tasks/{task}/confirm", AccessRule::Task(Role::Administrator), confirm).doc(
            says(
                "Continue a task that is waiting for your confirmation, for example of the nodes' certificate \
                 fingerprints",
                202,
            )
            .gives_as::<TaskBody>("TaskState"),
        ),
        post("/api/v1/tasks/{task}/retry", AccessRule::Task(Role::Administrator), retry).doc(
            says("Retry the failed steps of a task, optionally with new passwords for the nodes", 202)
                .takes_as::<SecretsBody>("Secrets")
                .gives_as::<TaskBody>("TaskState"),
        ),
        post("/api/v1/tasks/{task}/give-up", AccessRule::OwnTask, give_up)
            .doc(says("Cancel a task", 202).gives_as::<TaskBody>("TaskState")),
        post("/api/v1/tasks/{task}/stop", AccessRule::Task(Role::Administrator), stop).doc(
            says("Stop a rolling maintenance when it has finished with the current node", 202)
                .gives_as::<TaskBody>("TaskState"),
        ),
    ]
}

/// The stored name of a step of any procedure.
#[derive(Serialize)]
struct StepKind(String);

impl JsonSchema for StepKind {
    fn schema_name() -> Cow<'static, str> {
        "StepKind".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let names: BTreeSet<&str> = procedures::Plan::all_steps().map(|(name, _)| name).collect();
        json_schema!({ "type": "string", "enum": names })
    }
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "TaskStep")]
struct StepBody {
    node: String,
    /// The expected output of `ricci fingerprint` on the node.
    fingerprint: Option<String>,
    step: StepKind,
    state: StepState,
    text: String,
    started_at: Option<i64>,
    ended_at: Option<i64>,
}

#[derive(Serialize, JsonSchema)]
struct TaskLine {
    id: String,
    kind: TaskKind,
    state: TaskState,
    cluster: Option<String>,
    user: String,
    at: i64,
    ended_at: Option<i64>,
}

#[derive(Serialize, JsonSchema)]
struct TaskBody {
    #[serde(flatten)]
    line: TaskLine,
    steps: Vec<StepBody>,
}

async fn line(app: &App, task: Task) -> ApiResult<TaskLine> {
    let cluster = match task.cluster_id {
        Some(cluster) => app.repo.cluster(cluster).await?.map(|cluster| cluster.name),
        None => None,
    };
    Ok(TaskLine {
        id: task.id,
        kind: task.kind,
        state: task.state,
        cluster,
        user: task.user_name,
        at: task.at,
        ended_at: task.ended_at,
    })
}

async fn body(app: &App, task: Task) -> ApiResult<TaskBody> {
    let mut nodes = BTreeMap::new();
    let mut steps = Vec::new();
    for step in app.repo.steps(&task.id).await? {
        if let std::collections::btree_map::Entry::Vacant(place) = nodes.entry(step.node) {
            place.insert(match app.repo.node(step.node).await? {
                Some(node) => Some(app.node_of_task(&task, node).await?),
                None => None,
            });
        }
        let node = nodes.get(&step.node).and_then(Option::as_ref);
        steps.push(StepBody {
            node: node.map_or_else(String::new, |node| node.name.to_string()),
            fingerprint: node.and_then(|node| node.fingerprint.clone()),
            step: StepKind(step.step),
            state: step.state,
            text: step.text,
            started_at: step.started_at,
            ended_at: step.ended_at,
        });
    }
    Ok(TaskBody { line: line(app, task).await?, steps })
}

async fn stored(app: &App, id: &str) -> Result<Task, AppError> {
    let task = app.repo.task(id).await?;
    task.ok_or_else(|| AppError::NoSuch { what: "task", name: id.to_owned() })
}

async fn tasks(State(app): State<App>, who: Principal) -> ApiResult<Json<Vec<TaskLine>>> {
    let mut lines = Vec::new();
    for task in app.repo.recent_tasks(LINES).await?.into_iter().filter(|task| who.access.on_task(task).is_some()) {
        lines.push(line(&app, task).await?);
    }
    Ok(Json(lines))
}

async fn task(State(app): State<App>, Path(id): Path<String>) -> ApiResult<Json<TaskBody>> {
    Ok(Json(body(&app, stored(&app, &id).await?).await?))
}

async fn after(app: &App, id: &str) -> ApiResult<(StatusCode, Json<TaskBody>)> {
    Ok((StatusCode::ACCEPTED, Json(body(app, stored(app, id).await?).await?)))
}

async fn confirm(
    State(app): State<App>,
    who: Principal,
    Path(id): Path<String>,
) -> ApiResult<(StatusCode, Json<TaskBody>)> {
    app.confirm_task(&who, &id).await?;
    after(&app, &id).await
}

/// New credentials by node name.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct SecretsBody {
    #[serde(default)]
    nodes: BTreeMap<String, SecretBody>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "NodeSecret")]
struct SecretBody {
    password: Option<String>,
    token: Option<String>,
}

async fn retry(
    State(app): State<App>,
    who: Principal,
    Path(id): Path<String>,
    Body(secrets): Body<SecretsBody>,
) -> ApiResult<(StatusCode, Json<TaskBody>)> {
    let mut rows: BTreeMap<String, NodeRow> = BTreeMap::new();
    for step in app.repo.steps(&id).await? {
        if let Some(node) = app.repo.node(step.node).await? {
            rows.insert(node.name.to_string(), node.id);
        }
    }
    let mut found = Vec::new();
    for (name, secret) in secrets.nodes {
        let row = rows.get(&name).copied().ok_or(AppError::NoSuch { what: "node in this task", name })?;
        found.extend(match (secret.token, secret.password) {
            (Some(token), _) => Some((row, PairSecret::Token(token))),
            (None, password) => password.map(|password| (row, PairSecret::Password(password))),
        });
    }
    app.retry_task(&who, &id, found).await?;
    after(&app, &id).await
}

async fn stop(
    State(app): State<App>,
    who: Principal,
    Path(id): Path<String>,
) -> ApiResult<(StatusCode, Json<TaskBody>)> {
    app.stop_maintenance(&who, &id).await?;
    after(&app, &id).await
}

async fn give_up(
    State(app): State<App>,
    who: Principal,
    Path(id): Path<String>,
) -> ApiResult<(StatusCode, Json<TaskBody>)> {
    app.give_up_task(&who, &id).await?;
    after(&app, &id).await
}
