//! Calls heartbeat URLs while all is well. Their service raises the alarm when the calls stop, and so reports what luci
//! cannot: that luci itself is down, or that its notifications do not arrive.

use std::time::Duration;

use futures_util::future::join_all;
use management::health::{Problem, ProblemKind};

use super::record_result;
use crate::app::{App, AppError};
use crate::notify::{call_heartbeat, severity_of};
use crate::repo::clusters::ClusterState;
use crate::repo::history::notifications::Channel;

const EVERY: Duration = Duration::from_secs(60);

/// Runs until luci stops.
pub async fn run(app: App) {
    loop {
        tokio::time::sleep(EVERY).await;
        if let Err(error) = beat(&app).await {
            tracing::warn!(error = model::chain(&error), "cannot call the heartbeat URLs");
        }
    }
}

/// Calls each heartbeat whose clusters have no problem of its severity, unless a channel for messages is failing.
pub async fn beat(app: &App) -> Result<(), AppError> {
    let channels = app.repo.channels().await?;
    let clusters = app.repo.clusters().await?;
    let is_well = |heartbeat: &Channel| {
        let counts = |one: &Problem| {
            one.kind != ProblemKind::Channel && !one.kind.is_forecast() && severity_of(one) >= heartbeat.severity
        };
        let is_mute = |other: &Channel| other.heartbeat().is_none() && other.failing_since.is_some();
        let mut own = clusters.iter().filter(|one| one.state == ClusterState::Managed && heartbeat.covers(one.id));
        own.all(|cluster| {
            !app.watchers.snapshot_or_unknown(cluster).health().problems.iter().any(counts)
                && !channels.iter().any(|other| other.covers(cluster.id) && is_mute(other))
        })
    };
    let mut calls = Vec::new();
    for channel in &channels {
        if let Some(webhook) = channel.heartbeat().filter(|_| is_well(channel)) {
            calls.push(async move {
                let error = call_heartbeat(webhook).await.err().unwrap_or_default();
                record_result(app, channel, &error).await
            });
        }
    }
    join_all(calls).await.into_iter().collect()
}
