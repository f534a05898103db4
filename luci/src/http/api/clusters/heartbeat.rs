//! Import from Heartbeat in the API: read the files from a node, preview the result, create the cluster.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use axum::response::Response;
use backend::app::clusters::import::{Files, Format};
use backend::app::{App, Principal};
use imports::Import;
use imports::heartbeat::{self, Answers, Folder, HeartbeatFiles};
use model::ids::NodeName;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::http::api::bodies::clusters::{NewNodeBody, StartedTaskBody, begun};
use crate::http::api::bodies::heartbeat::{PreviewBody, SourceBody, entries};
use crate::http::api::route::{ApiResult, Body, LUCI, says};
use crate::http::auth::{Route, post};

pub(in crate::http::api) fn routes() -> Vec<Route> {
    vec![
        post("/api/v1/import-heartbeat/read", LUCI, read).doc(
            says("Read Heartbeat's configuration files from a node, except for the secret file authkeys", 200)
                .takes_as::<SourceBody>("HeartbeatSource")
                .gives::<HeartbeatFiles>(),
        ),
        post("/api/v1/import-heartbeat/preview", LUCI, preview).doc(
            says(
                "Preview the cluster configuration that would be imported from Heartbeat's files; nothing is changed",
                200,
            )
            .takes::<InputBody>()
            .gives::<PreviewBody>(),
        ),
        post("/api/v1/import-heartbeat", LUCI, create).doc(
            says(
                "Create a cluster from Heartbeat's configuration files; the imported services are added to your \
                 draft for you to apply later",
                202,
            )
            .takes_as::<ImportBody>("HeartbeatCluster")
            .gives_as::<StartedTaskBody>("Task"),
        ),
    ]
}

async fn read(State(app): State<App>, who: Principal, Body(body): Body<SourceBody>) -> ApiResult<Json<Files>> {
    Ok(Json(body.read(&app, &who, Format::Heartbeat).await?))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "HeartbeatInput")]
struct InputBody {
    files: HeartbeatFiles,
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
    fn import(self) -> Import {
        let renamed = self.renamed.into_iter().map(|(old, new)| (old.to_lowercase(), new)).collect();
        heartbeat::import_with(&Folder { renamed, added: self.added, ..self.files.into() }, &Answers(self.answers))
    }
}

async fn preview(Body(input): Body<InputBody>) -> Json<PreviewBody> {
    Json(input.import().into())
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ImportBody {
    name: String,
    heartbeat: InputBody,
    /// Address and credentials of each node of the preview.
    nodes: Vec<NewNodeBody>,
    /// Import without the parts that have errors.
    #[serde(default)]
    ignore_errors: bool,
}

async fn create(State(app): State<App>, who: Principal, Body(body): Body<ImportBody>) -> ApiResult<Response> {
    let import = body.heartbeat.import();
    let entries = entries(body.nodes, &import)?;
    let imported = (Format::Heartbeat, &import);
    Ok(begun(app.create_from_import(&who, &body.name, entries, imported, body.ignore_errors).await?))
}
