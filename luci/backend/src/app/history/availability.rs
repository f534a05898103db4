//! Availability of a cluster and its services: stores observations for pages and the API.

use std::sync::Arc;

use crate::app::{App, AppError};
use crate::availability::{AvailabilityInput, AvailabilityRecord, Month, changes, changes_while_stopped};
use crate::clock;
use crate::repo::clusters::Cluster;
use crate::repo::history::availability::{Changes, DOWNTIMES_MAX, TrackedPeriod};
use crate::repo::history::events::Event;
use crate::watcher::StreamState;

/// Without a new downtime, the figures of the overview are computed again after this time.
const MONTH_MS: i64 = 20_000;

impl App {
    /// Stores the known downtimes of a cluster. `events`: the latest, newest first.
    pub(crate) async fn record_downtimes(&self, cluster: &Cluster, events: &[Event]) -> Result<(), AppError> {
        let Some(snapshot) = self.watchers.snapshot(cluster.id) else { return Ok(()) };
        let Some(at) = snapshot.status_at else { return Ok(()) };
        let followed = self.repo.followed(cluster.id).await?;
        let status = snapshot.live().filter(|status| status.knows_services());
        if status.is_none() && !matches!(snapshot.link, StreamState::Lost { .. }) {
            let now = clock::now_ms();
            let stored = self.repo.downtimes(cluster.id, now).await?;
            let changes = changes_while_stopped(now, &self.recent_incidents(cluster).await?, &followed, &stored);
            return self.store_downtimes(cluster, &changes).await;
        }
        let Some(status) = status else {
            // From here on the state is unknown.
            let cluster_row = followed.into_iter().find(|one| one.service.is_empty());
            let was_known = snapshot.status.as_ref().is_some_and(|status| status.knows_services());
            if let Some(row) = cluster_row.filter(|row| was_known && row.until_at < Some(at)) {
                let changes =
                    Changes { followed: vec![TrackedPeriod { until_at: Some(at), ..row }], ..Changes::default() };
                self.repo.change_downtimes(cluster.id, &changes).await?;
            }
            return Ok(());
        };
        // Older downtimes no longer change unless they are ongoing.
        let since = events.last().map_or(i64::MAX, |event| event.at);
        let mut incidents = self.recent_incidents(cluster).await?;
        for incident in &mut incidents {
            incident.outages.retain(|outage| outage.until.is_none_or(|until| until > since));
        }
        let known = AvailabilityInput { status, at, events, incidents: &incidents };
        let stored = self.repo.downtimes(cluster.id, since).await?;
        self.store_downtimes(cluster, &changes(known, &followed, &stored)).await
    }

    async fn store_downtimes(&self, cluster: &Cluster, changes: &Changes) -> Result<(), AppError> {
        if !changes.is_empty() {
            self.repo.change_downtimes(cluster.id, changes).await?;
        }
        if !changes.put.is_empty() {
            self.repo.trim_downtimes(cluster.id, DOWNTIMES_MAX).await?;
        }
        let has_new_service = changes.followed.iter().any(|one| !one.service.is_empty());
        if has_new_service || !changes.put.is_empty() || !changes.gone.is_empty() {
            let recent = self.recent_events.of(cluster.id);
            *recent.month.lock().await = None;
            self.touch(cluster.id);
        }
        Ok(())
    }

    /// The availability of the last 30 days; cached, because every open overview needs it after every change.
    pub async fn month(&self, cluster: &Cluster) -> Result<Arc<Month>, AppError> {
        let recent = self.recent_events.of(cluster.id);
        let mut cached = recent.month.lock().await;
        let now = clock::now_ms();
        if let Some(month) = cached.as_ref().filter(|month| month.edges.last() > Some(&(now - MONTH_MS))) {
            return Ok(Arc::clone(month));
        }
        let edges = Month::edges(now);
        let month = Month::new(&self.availability(cluster, edges[0]).await?, edges);
        Ok(Arc::clone(cached.insert(Arc::new(month))))
    }

    /// The stored availability after `since`.
    pub async fn availability(&self, cluster: &Cluster, since: i64) -> Result<AvailabilityRecord, AppError> {
        let followed = self.repo.followed(cluster.id).await?;
        let confirmed = followed.iter().find(|one| one.service.is_empty()).and_then(|one| one.until_at);
        let mut snapshot = self.watchers.snapshot(cluster.id);
        snapshot.take_if(|snapshot| snapshot.status.as_ref().is_some_and(|status| !status.knows_services()));
        let is_live = snapshot.as_ref().is_some_and(|snapshot| snapshot.live().is_some());
        let last = if is_live { Some(clock::now_ms()) } else { snapshot.and_then(|snapshot| snapshot.status_at) };
        let known_until = last.max(confirmed).unwrap_or_default();
        Ok(AvailabilityRecord { followed, downtimes: self.repo.downtimes(cluster.id, since).await?, known_until })
    }
}
