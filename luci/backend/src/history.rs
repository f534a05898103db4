//! Tracks the incidents of all clusters: stores data that outlives the events, and queues notifications. Started by
//! `resume`.

use std::collections::HashMap;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};

use crate::app::{App, AppError};
use crate::ids::ClusterId;
use crate::incidents::stuck_services;
use crate::repo::RepoError;
use crate::repo::clusters::Cluster;

/// Changes in quick succession are handled together.
const PAUSE: Duration = Duration::from_secs(1);
/// Polling interval for a cluster without changes.
const EVERY: Duration = Duration::from_secs(30);
/// A service that stays down causes no change, and becomes an incident by the passing of time.
const EVERY_WHILE_DOWN: Duration = Duration::from_secs(5);

/// The last revision handled for each cluster, and when the cluster is handled again without a change.
type HandledRevisions = HashMap<ClusterId, (u64, Instant)>;

/// Runs until luci stops.
pub(crate) async fn run(app: App) {
    let mut changes = app.watchers.subscribe_any();
    let mut handled = HandledRevisions::new();
    loop {
        changes.mark_unchanged();
        if let Err(error) = pass(&app, &mut handled).await {
            tracing::warn!(error = model::chain(&error), "cannot read the clusters");
        }
        sleep(PAUSE).await;
        let next = handled.values().map(|(_, again)| *again).min().unwrap_or_else(|| Instant::now() + EVERY);
        // A timeout is not an error; it triggers the periodic confirmation.
        let _ = timeout_at(next, changes.changed()).await;
    }
}

/// Returns the time until a message that is held back is due.
async fn follow(app: &App, cluster: &Cluster) -> Result<Option<Duration>, AppError> {
    app.follow_renames(cluster).await?;
    app.refresh_health(cluster).await?;
    let snapshot = app.watchers.snapshot_or_unknown(cluster);
    // A fence device that has failed is queried again as soon as it is changed.
    if snapshot.records.findings.iter().any(|(finding, _)| finding.is_of_device()) {
        app.check_requested.notify_one();
    }
    // Read first, so that no event is mistaken for planned work because its incident is not recorded yet.
    let events = app.latest_events(cluster).await?;
    app.record_incidents(cluster).await?;
    app.record_downtimes(cluster, &events).await?;
    let is_stuck = snapshot.live().is_some_and(|status| stuck_services(status).next().is_some());
    Ok(app.notice_incidents(cluster).await?.into_iter().chain(is_stuck.then_some(EVERY_WHILE_DOWN)).min())
}

async fn pass(app: &App, handled: &mut HandledRevisions) -> Result<(), RepoError> {
    let earlier = std::mem::take(handled);
    for cluster in app.repo.clusters().await? {
        let Some(revision) = app.watchers.snapshot(cluster.id).map(|snapshot| snapshot.revision) else { continue };
        if let Some(same) =
            earlier.get(&cluster.id).filter(|(same, again)| *same == revision && Instant::now() < *again)
        {
            handled.insert(cluster.id, *same);
            continue;
        }
        // An error in one cluster does not block the others.
        let held = follow(app, &cluster).await.unwrap_or_else(|error| {
            tracing::warn!(cluster = cluster.name, error = model::chain(&error), "cannot record the incidents");
            None
        });
        handled.insert(cluster.id, (revision, Instant::now() + held.map_or(EVERY, |held| held.min(EVERY))));
    }
    Ok(())
}
