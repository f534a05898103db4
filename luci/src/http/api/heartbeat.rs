//! Import from Heartbeat in the API: read the files from a node, preview the result, create the cluster.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use axum::response::Response;
use imports::heartbeat::{self, Answers, Folder, HeartbeatFiles};
use imports::{Import, ImportedGroup, Report};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use shared::conf::{Document, Edit};
use shared::ids::NodeName;

use super::clusters::{Begun, NewNodeBody, begun};
use super::{Answer, Body, LUCI, says};
use crate::app::clusters::NodeEntry;
use crate::app::import::{Files, Format, Source};
use crate::app::tasks::PairSecret;
use crate::app::{App, AppError, Who};
use crate::http::auth::{Route, post};

pub(super) fn routes() -> Vec<Route> {
    vec![
        post("/api/v1/import-heartbeat/read", LUCI, read).doc(
            says("Read the files of Heartbeat from a node, without authkeys", 200)
                .takes_as::<SourceBody>("HeartbeatSource")
                .gives::<HeartbeatFiles>(),
        ),
        post("/api/v1/import-heartbeat/preview", LUCI, preview).doc(
            says("Translate the files of Heartbeat; nothing is changed", 200)
                .takes::<InputBody>()
                .gives::<PreviewBody>(),
        ),
        post("/api/v1/import-heartbeat", LUCI, create).doc(
            says("Create a cluster from the files of Heartbeat; its services go into your draft", 202)
                .takes_as::<ImportBody>("HeartbeatCluster")
                .gives_as::<Begun>("Task"),
        ),
    ]
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct SourceBody {
    host: String,
    port: Option<u16>,
    /// The output of `ricci fingerprint` on the node.
    fingerprint: String,
    /// Password of the system user `ricci`. A paired node needs no password or token.
    password: Option<String>,
    /// Token printed by `ricci token`.
    token: Option<String>,
}

impl SourceBody {
    pub(super) async fn read(self, app: &App, who: &Who, format: Format) -> Result<Files, AppError> {
        let source = Source { host: self.host, port: self.port.unwrap_or(management::api::PORT) };
        let secret = self.token.map(PairSecret::Token).or(self.password.map(PairSecret::Password));
        app.read_old_files(who, format, &source, &self.fingerprint, secret).await
    }
}

async fn read(State(app): State<App>, who: Who, Body(body): Body<SourceBody>) -> Answer<Json<Files>> {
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

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "HeartbeatPreview")]
pub(super) struct PreviewBody {
    report: Report,
    nodes: Vec<NodeName>,
    groups: Vec<ImportedGroup>,
    /// The new cluster.conf; `null` if none can be created.
    config: Option<String>,
    /// For `config/edits` of a new cluster with these nodes.
    #[schemars(with = "Vec<Map<String, Value>>")]
    edits: Vec<Edit>,
}

impl From<Import> for PreviewBody {
    fn from(Import { report, document, edits, nodes, groups }: Import) -> Self {
        Self { report, nodes, groups, config: document.as_ref().map(Document::print), edits }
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

/// The nodes to create, which must be those of the import.
pub(super) fn entries(nodes: Vec<NewNodeBody>, import: &Import) -> Result<Vec<NodeEntry>, AppError> {
    let entries: Vec<_> = nodes.into_iter().map(NewNodeBody::entry).collect();
    let is_listed = |name: &NodeName| entries.iter().any(|entry| entry.node.name == *name);
    if import.blocker().is_none() && (entries.len() != import.nodes.len() || !import.nodes.iter().all(is_listed)) {
        let names = import.nodes.iter().map(NodeName::as_str).collect::<Vec<_>>().join(", ");
        let text = format!("the import has the nodes {names}; list exactly these, or use `renamed` and `added`");
        return Err(AppError::field("nodes", text));
    }
    Ok(entries)
}

async fn create(State(app): State<App>, who: Who, Body(body): Body<ImportBody>) -> Answer<Response> {
    let import = body.heartbeat.import();
    let entries = entries(body.nodes, &import)?;
    let imported = (Format::Heartbeat, &import);
    Ok(begun(app.create_from_import(&who, &body.name, entries, imported, body.ignore_errors).await?))
}
