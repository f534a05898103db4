//! The key of fence_xvm, for pages and the API.

use backend::app::fencing::fence_key::{HostNeeds, KeyDelivery};
use backend::app::{App, AppError};
use backend::repo::clusters::Cluster;
use backend::watcher::Snapshot;
use model::conf::edit::Attributes;
use schemars::JsonSchema;
use serde::Serialize;
use views::fencing::fence_key::FenceKeyView;

use crate::http::configuration::conf::WorkingConf;
use crate::http::layout::page::snapshot;

/// The agent that uses the key.
pub(in crate::http) const AGENT: &str = "fence_xvm";

/// Nodes with the fingerprints of their keys, as last reported.
fn fingerprints(snapshot: &Snapshot) -> Vec<(String, Option<String>)> {
    let nodes = snapshot.nodes.iter();
    nodes.map(|(name, seen)| (name.to_string(), seen.report.as_ref().and_then(|it| it.fence_key.clone()))).collect()
}

/// Virtual machine and node for every use of a device.
fn machines(known: &WorkingConf, device: &str) -> Vec<(String, model::ids::NodeName)> {
    let mut machines = Vec::new();
    for node in &known.conf.nodes {
        let uses = node.methods.iter().flat_map(|method| &method.devices).filter(|used| used.device == device);
        let plugs = uses.flat_map(|used| &used.arguments).filter(|(name, _)| matches!(name.as_str(), "plug" | "port"));
        machines.extend(plugs.map(|(_, plug)| (plug.clone(), node.name.clone())));
    }
    machines
}

/// The keys on the nodes, and the setup of the virtual machine host.
pub(in crate::http) async fn key_view(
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

/// The keys for the API: fingerprints only.
#[derive(Serialize, JsonSchema)]
pub(in crate::http) struct FenceKeyBody {
    pub(in crate::http) nodes: Vec<FingerprintBody>,
    /// Whether all nodes have the same key.
    pub(in crate::http) agree: bool,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "FenceKeyDigest")]
pub(in crate::http) struct FingerprintBody {
    node: String,
    sha256: Option<String>,
}

/// Result of copying the key.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "FenceKeyCopy")]
pub(in crate::http) struct KeySentBody {
    pub(in crate::http) node: String,
    pub(in crate::http) problem: Option<String>,
}

pub(in crate::http) fn fence_key_body(app: &App, cluster: &Cluster) -> FenceKeyBody {
    let view = FenceKeyView { nodes: fingerprints(&snapshot(app, cluster)), host: String::new() };
    let agree = view.agree();
    let nodes = view.nodes.into_iter().map(|(node, sha256)| FingerprintBody { node, sha256 });
    FenceKeyBody { nodes: nodes.collect(), agree }
}

pub(in crate::http) fn sent_body(sent: Vec<KeyDelivery>) -> Vec<KeySentBody> {
    sent.into_iter().map(|one| KeySentBody { node: one.node.to_string(), problem: one.problem }).collect()
}
