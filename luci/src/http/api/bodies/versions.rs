//! A saved version in the API.

use axum::http::StatusCode;
use axum::response::Response;
use backend::app::configuration::conf::ChangeOutcome;
use backend::repo::clusters::Cluster;
use schemars::JsonSchema;
use serde::Serialize;

use crate::http::api::route::made;

/// A change that created a version.
#[derive(Serialize, JsonSchema)]
pub(in crate::http::api) struct ChangedBody {
    pub(in crate::http::api) version: u64,
    /// Nodes that could not be written to; only if the cluster is not running.
    missed: Vec<String>,
    /// Agents that the change requires and that are missing or different on a node.
    warnings: Vec<String>,
}

pub(in crate::http::api) fn changed(cluster: &Cluster, changed: &ChangeOutcome) -> Response {
    let location = format!("/api/v1/clusters/{}/config/versions/{}", cluster.name, changed.version);
    let missed = changed.missed.iter().map(ToString::to_string).collect();
    let warnings = changed.warnings.clone();
    made(
        StatusCode::CREATED,
        location,
        ChangedBody { version: changed.version.0, missed, warnings: warnings.into_iter().map(String::from).collect() },
    )
}
