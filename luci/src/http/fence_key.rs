//! The fence_xvm key, on the device's page and in the API: create it, copy it to the nodes, and download it for the
//! virtual machine host.

use axum::extract::State;
use axum::http::header;
use axum::response::IntoResponse as _;
use schemars::JsonSchema;
use serde::Serialize;
use shared::conf::edit::Attributes;
use shared::sentence;

use super::conf::WorkingConf;
use super::pages::{Page, at, go, snapshot};
use super::session::Posted;
use crate::app::fence_key::{HostNeeds, KeySent, missed};
use crate::app::{App, AppError};
use crate::repo::clusters::Cluster;
use crate::url::part;
use crate::views::fence_key::FenceKeyView;
use crate::watcher::Snapshot;

/// The agent that uses the key.
pub(super) const AGENT: &str = "fence_xvm";

/// File name of the key on the nodes and the host.
const FILE: &str = "fence_xvm.key";

/// Nodes with the fingerprints of their keys, as last reported.
fn fingerprints(snapshot: &Snapshot) -> Vec<(String, Option<String>)> {
    let nodes = snapshot.nodes.iter();
    nodes.map(|(name, seen)| (name.to_string(), seen.report.as_ref().and_then(|it| it.fence_key.clone()))).collect()
}

/// Virtual machine and node for every use of a device.
fn machines(known: &WorkingConf, device: &str) -> Vec<(String, shared::ids::NodeName)> {
    let mut machines = Vec::new();
    for node in &known.conf.nodes {
        let uses = node.methods.iter().flat_map(|method| &method.devices).filter(|used| used.device == device);
        let plugs = uses.flat_map(|used| &used.arguments).filter(|(name, _)| matches!(name.as_str(), "plug" | "port"));
        machines.extend(plugs.map(|(_, plug)| (plug.clone(), node.name.clone())));
    }
    machines
}

/// The keys on the nodes, and the setup of the virtual machine host.
pub(super) async fn key_view(
    app: &App,
    known: &WorkingConf,
    device: Option<&str>,
    attributes: &Attributes,
) -> Result<FenceKeyView, AppError> {
    let given = |name: &str| attributes.get(name).map(String::as_str).filter(|value| !value.is_empty());
    let needs = HostNeeds {
        multicast: given("multicast_address"),
        port: given("ipport"),
        machines: device.map(|device| machines(known, device)).unwrap_or_default(),
    };
    let host = app.fence_host_text(&known.cluster, &needs).await?;
    Ok(FenceKeyView { nodes: fingerprints(&snapshot(app, &known.cluster)), host })
}

/// Creates a key, or replaces the existing one, and copies it to all nodes.
pub(super) async fn send_fence_key(State(app): State<App>, cluster: Cluster, Posted { who, fields }: Posted) -> Page {
    let sent = app.send_fence_key(&who, &cluster, fields.checked("replace")).await?;
    let device = fields.text("device");
    let back = match device.is_empty() {
        true => at(&cluster, &format!("/add-fence-device?agent={AGENT}")),
        false => at(&cluster, &format!("/fence-devices/{}", part(device))),
    };
    if missed(&sent).is_empty() {
        return go(
            &app,
            &who,
            &back,
            "ok",
            "The fence_xvm key is on all nodes; copy it to the virtual machine host as well",
        )
        .await;
    }
    let problems: Vec<&str> = sent.iter().filter_map(|one| one.problem.as_deref()).collect();
    let text = sentence!(
        "Cannot copy the fence_xvm key to {nodes}: {problems}",
        nodes = missed(&sent),
        problems = problems.join("; ")
    );
    go(&app, &who, &back, "warn", text).await
}

/// Downloads the key for the host. Uses POST, so that a link alone cannot download it.
pub(super) async fn download_fence_key(
    State(app): State<App>,
    cluster: Cluster,
    Posted { who, fields: _ }: Posted,
) -> Page {
    let key = app.fence_key_for_host(&who, &cluster).await?;
    let kind = (header::CONTENT_TYPE, "application/octet-stream".to_owned());
    let name = (header::CONTENT_DISPOSITION, format!("attachment; filename={FILE}"));
    Ok(([kind, name], key).into_response())
}

/// The keys for the API: fingerprints only.
#[derive(Serialize, JsonSchema)]
pub(super) struct FenceKeyBody {
    nodes: Vec<FingerprintBody>,
    /// Whether all nodes have the same key.
    agree: bool,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "FenceKeyDigest")]
struct FingerprintBody {
    node: String,
    sha256: Option<String>,
}

/// Result of copying the key.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "FenceKeyCopy")]
pub(super) struct KeySentBody {
    node: String,
    problem: Option<String>,
}

pub(super) fn fence_key_body(app: &App, cluster: &Cluster) -> FenceKeyBody {
    let view = FenceKeyView { nodes: fingerprints(&snapshot(app, cluster)), host: String::new() };
    let agree = view.agree();
    let nodes = view.nodes.into_iter().map(|(node, sha256)| FingerprintBody { node, sha256 });
    FenceKeyBody { nodes: nodes.collect(), agree }
}

pub(super) fn sent_body(sent: Vec<KeySent>) -> Vec<KeySentBody> {
    sent.into_iter().map(|one| KeySentBody { node: one.node.to_string(), problem: one.problem }).collect()
}
