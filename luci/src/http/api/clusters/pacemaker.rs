//! Import from Pacemaker in the API: read the files from a node, preview the result, create the cluster.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{Path, State};
use axum::response::Response;
use backend::app::clusters::import::{Files, Format, translate_pacemaker};
use backend::app::{App, Principal};
use backend::repo::accounts::users::Role;
use imports::pacemaker::{Input, PacemakerFiles};
use imports::{Answers, Import};
use model::ids::NodeName;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::http::api::bodies::clusters::{NewNodeBody, StartedTaskBody, begun};
use crate::http::api::bodies::heartbeat::{PreviewBody, SourceBody, entries};
use crate::http::api::route::{ApiResult, Body, LUCI, says};
use crate::http::auth::{AccessRule, Route, post};

pub(in crate::http::api) fn routes() -> Vec<Route> {
    vec![
        post("/api/v1/import-pacemaker/read", LUCI, read).doc(
            says("Read the CIB and corosync.conf from a node of a Pacemaker cluster", 200)
                .takes_as::<SourceBody>("HeartbeatSource")
                .gives::<PacemakerFiles>(),
        ),
        post("/api/v1/import-pacemaker/preview", LUCI, preview).doc(
            says(
                "Preview the cluster configuration that would be imported from Pacemaker's files; nothing is changed",
                200,
            )
            .takes::<InputBody>()
            .gives::<PreviewBody>(),
        ),
        post("/api/v1/import-pacemaker", LUCI, create).doc(
            says(
                "Create a cluster from Pacemaker's configuration files; the imported services are added to your \
                 draft for you to apply later",
                202,
            )
            .takes_as::<ImportBody>("PacemakerCluster")
            .gives_as::<StartedTaskBody>("Task"),
        ),
        post("/api/v1/import-pacemaker/take-over", LUCI, take_over).doc(
            says(
                "Take over a running Pacemaker cluster without stopping its services; confirm the task once for the \
                 fingerprints, and again after it has checked the cluster",
                202,
            )
            .takes_as::<TakeOverBody>("PacemakerTakeOver")
            .gives_as::<StartedTaskBody>("Task"),
        ),
        post("/api/v1/tasks/{task}/hand-back", AccessRule::Task(Role::Administrator), hand_back).doc(
            says(
                "Hand a cluster that this task took over back to Pacemaker; this starts a new task, which you \
                 confirm after it has checked the cluster",
                202,
            )
            .gives_as::<StartedTaskBody>("Task"),
        ),
    ]
}

async fn read(State(app): State<App>, who: Principal, Body(body): Body<SourceBody>) -> ApiResult<Json<Files>> {
    Ok(Json(body.read(&app, &who, Format::Pacemaker).await?))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "PacemakerInput")]
struct InputBody {
    files: PacemakerFiles,
    /// New node names by their names in the files.
    #[serde(default)]
    renamed: BTreeMap<String, String>,
    /// Nodes that the old cluster did not have.
    #[serde(default)]
    added: Vec<NodeName>,
    /// Answers to the questions of the preview, by the `key` of their controls.
    #[serde(default)]
    answers: BTreeMap<String, String>,
}

impl InputBody {
    async fn import(self) -> Import {
        let Self { files, renamed, added, answers } = self;
        let renamed = renamed.into_iter().map(|(old, new)| (old.to_lowercase(), new)).collect();
        translate_pacemaker(Input { files, renamed, added, answers: Answers(answers), keeps_node_ids: false }).await
    }
}

async fn preview(Body(input): Body<InputBody>) -> Json<PreviewBody> {
    Json(input.import().await.into())
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ImportBody {
    name: String,
    pacemaker: InputBody,
    /// Address and credentials of each node of the preview.
    nodes: Vec<NewNodeBody>,
    /// Import without the parts that have errors.
    #[serde(default)]
    ignore_errors: bool,
}

async fn create(State(app): State<App>, who: Principal, Body(body): Body<ImportBody>) -> ApiResult<Response> {
    let import = body.pacemaker.import().await;
    let entries = entries(body.nodes, &import)?;
    let imported = (Format::Pacemaker, &import);
    Ok(begun(app.create_from_import(&who, &body.name, entries, imported, body.ignore_errors).await?))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct TakeOverBody {
    files: PacemakerFiles,
    /// Answers to the questions of the preview, by the `key` of their controls.
    #[serde(default)]
    answers: BTreeMap<String, String>,
    /// Address and credentials of each node of the preview.
    nodes: Vec<NewNodeBody>,
}

async fn take_over(State(app): State<App>, who: Principal, Body(body): Body<TakeOverBody>) -> ApiResult<Response> {
    let entries = body.nodes.into_iter().map(NewNodeBody::entry).collect();
    Ok(begun(app.take_over(&who, None, entries, (body.files, &Answers(body.answers))).await?))
}

async fn hand_back(State(app): State<App>, who: Principal, Path(id): Path<String>) -> ApiResult<Response> {
    Ok(begun(app.hand_back(&who, &id).await?))
}
