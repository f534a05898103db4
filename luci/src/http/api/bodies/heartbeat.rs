//! The sources and the preview of an import in the API.

use backend::app::clusters::import::{Files, Format, ImportHost};
use backend::app::clusters::lifecycle::NodeEntry;
use backend::app::memory::tasks::PairSecret;
use backend::app::{App, AppError, Principal};
use imports::{Import, ImportedGroup, Report};
use model::conf::{Document, Edit};
use model::ids::NodeName;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::clusters::NewNodeBody;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::http::api) struct SourceBody {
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
    pub(in crate::http::api) async fn read(
        self,
        app: &App,
        who: &Principal,
        format: Format,
    ) -> Result<Files, AppError> {
        let source = ImportHost { host: self.host, port: self.port.unwrap_or(management::wire::api::PORT) };
        let secret = self.token.map(PairSecret::Token).or(self.password.map(PairSecret::Password));
        app.read_old_files(who, format, &source, &self.fingerprint, secret).await
    }
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "HeartbeatPreview")]
pub(in crate::http::api) struct PreviewBody {
    report: Report,
    pub(in crate::http::api) nodes: Vec<NodeName>,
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

/// The nodes to create, which must be those of the import.
pub(in crate::http::api) fn entries(nodes: Vec<NewNodeBody>, import: &Import) -> Result<Vec<NodeEntry>, AppError> {
    let entries: Vec<_> = nodes.into_iter().map(NewNodeBody::entry).collect();
    let is_listed = |name: &NodeName| entries.iter().any(|entry| entry.node.name == *name);
    if import.blocker().is_none() && (entries.len() != import.nodes.len() || !import.nodes.iter().all(is_listed)) {
        let names = import.nodes.iter().map(NodeName::as_str).collect::<Vec<_>>().join(", ");
        let text = format!("the import has the nodes {names}; list exactly these, or use `renamed` and `added`");
        return Err(AppError::field("nodes", text));
    }
    Ok(entries)
}
