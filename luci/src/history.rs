//! Tracks the incidents of all clusters: stores data that outlives the events, and queues notifications. Started by
//! `server`.

use std::collections::HashMap;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use crate::app::{App, AppError};
use crate::ids::ClusterId;
use crate::repo::RepoError;
use crate::repo::clusters::Cluster;

/// Changes in quick succession are handled together.
const PAUSE: Duration = Duration::from_secs(1);
/// Polling interval for a cluster without changes.
const EVERY: Duration = Duration::from_secs(30);

/// The last revision handled for each cluster, and when it was handled.
type Handled = HashMap<ClusterId, (u64, Instant)>;

/// Runs until luci stops.
pub async fn run(app: App) {
    let mut changes = app.watchers.subscribe_any();
    let mut handled = Handled::new();
    loop {
        changes.mark_unchanged();
        if let Err(error) = pass(&app, &mut handled).await {
            tracing::warn!(error = shared::chain(&error), "cannot read the clusters");
        }
        sleep(PAUSE).await;
        // A timeout is not an error; it triggers the periodic confirmation.
        let _ = timeout(EVERY, changes.changed()).await;
    }
}

async fn follow(app: &App, cluster: &Cluster) -> Result<(), AppError> {
    app.follow_renames(cluster).await?;
    app.refresh_health(cluster).await?;
    // A fence device that has failed is queried again as soon as it is changed.
    if app.watchers.snapshot_or_unknown(cluster).records.findings.iter().any(|(finding, _)| finding.is_of_device()) {
        app.check_requested.notify_one();
    }
    // Read first, so that no event is mistaken for planned work because its incident is not recorded yet.
    let events = app.latest_events(cluster).await?;
    app.record_incidents(cluster).await?;
    app.record_downtimes(cluster, &events).await?;
    app.notice_incidents(cluster).await
}

async fn pass(app: &App, handled: &mut Handled) -> Result<(), RepoError> {
    for cluster in app.repo.clusters().await? {
        let Some(revision) = app.watchers.snapshot(cluster.id).map(|snapshot| snapshot.revision) else { continue };
        let before = handled.get(&cluster.id);
        if before.is_some_and(|(same, at)| *same == revision && at.elapsed() < EVERY) {
            continue;
        }
        // An error in one cluster does not block the others.
        if let Err(error) = follow(app, &cluster).await {
            tracing::warn!(cluster = cluster.name, error = shared::chain(&error), "cannot record the incidents");
        }
        handled.insert(cluster.id, (revision, Instant::now()));
    }
    Ok(())
}
