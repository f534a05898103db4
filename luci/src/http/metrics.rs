//! `/metrics` for Prometheus and other monitoring systems. A token reads the clusters that it can access.

use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse as _, Response};
use backend::app::{App, AppError, Principal};
use backend::clock;
use management::formats::openmetrics::CONTENT_TYPE;

use super::api::problem::ApiError;
use super::layout::page::snapshot;
use crate::metrics::{MetricsInput, render};

pub(super) async fn metrics(State(app): State<App>, who: Principal) -> Result<Response, ApiError> {
    let mut known = Vec::new();
    for cluster in app.repo.clusters().await? {
        if who.access.on(cluster.id).is_none() {
            continue;
        }
        let conf = app.known_conf(cluster.id).await?;
        let standings = app.method_standings(&cluster, None).await?;
        let incidents = app.recent_incidents(&cluster).await?;
        let checks = app.checks(&cluster).await?;
        known.push((snapshot(&app, &cluster), cluster, conf, standings, incidents, checks));
    }
    // The text of a large site has tens of megabytes.
    let text = tokio::task::spawn_blocking(move || {
        let observed: Vec<MetricsInput<'_>> = known
            .iter()
            .map(|(snapshot, cluster, conf, standings, incidents, checks)| MetricsInput {
                name: &cluster.name,
                snapshot,
                conf: conf.as_deref(),
                standings,
                incidents,
                checks,
            })
            .collect();
        render(&observed, clock::now_ms())
    });
    let text = text.await.map_err(|error| AppError::Internal(error.to_string()))?;
    Ok(([(header::CONTENT_TYPE, CONTENT_TYPE)], text).into_response())
}
