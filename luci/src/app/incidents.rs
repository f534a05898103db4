//! Incidents of a cluster for pages and metrics: loads the events that they are computed from.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use super::{App, AppError};
use crate::clock;
use crate::ids::ClusterId;
use crate::incidents::{Incident, KINDS, Timing, incidents};
use crate::repo::clusters::Cluster;
use crate::repo::events::Event;

/// Maximum number of events searched for incidents: a few days' worth on a busy cluster.
const EVENTS_MAX: usize = 600;
/// How far to look ahead to complete an incident that a page of older events shows only in part.
const AFTER_MS: i64 = 6 * 3600 * 1000;

/// The latest events of each cluster with the highest event ID at that time, because every open page needs them.
#[derive(Debug, Default)]
pub(crate) struct RecentEvents(Mutex<HashMap<ClusterId, Arc<tokio::sync::Mutex<Latest>>>>);

/// The highest event ID, and the events. Empty for a cluster without events.
type Latest = (i64, Arc<Vec<Event>>);

impl RecentEvents {
    fn of(&self, cluster: ClusterId) -> Arc<tokio::sync::Mutex<Latest>> {
        let mut all = self.0.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        Arc::clone(all.entry(cluster).or_default())
    }
}

impl App {
    /// The latest incidents, newest first.
    pub async fn recent_incidents(&self, cluster: &Cluster) -> Result<Vec<Incident>, AppError> {
        let events = self.latest_events(cluster).await?;
        self.incidents_in(cluster, &events).await
    }

    /// The incidents to which these events can belong, newest first. They do not depend on how the events were
    /// selected.
    pub async fn incidents_of(&self, cluster: &Cluster, shown: &[Event]) -> Result<Vec<Incident>, AppError> {
        let mut events = self.latest_events(cluster).await?;
        let complete = events.len() < EVENTS_MAX;
        let known_since = events.last().map_or(i64::MAX, |event| event.at);
        if let (false, Some(newest)) = (complete, shown.iter().map(|event| event.at).max())
            && shown.iter().any(|event| event.at <= known_since)
        {
            let until = newest.saturating_add(AFTER_MS);
            events = Arc::new(self.repo.events_until(cluster.id, KINDS, until, EVENTS_MAX).await?);
        }
        self.incidents_in(cluster, &events).await
    }

    /// The latest events that incidents are computed from, newest first.
    pub async fn latest_events(&self, cluster: &Cluster) -> Result<Arc<Vec<Event>>, AppError> {
        // After an event, all open pages ask at once. One of them searches, and the others wait for its result.
        let latest = self.recent_events.of(cluster.id);
        let mut latest = latest.lock().await;
        let newest = self.repo.last_event(cluster.id).await?;
        if latest.0 != newest {
            *latest = (newest, Arc::new(self.repo.events_until(cluster.id, KINDS, i64::MAX, EVENTS_MAX).await?));
        }
        Ok(Arc::clone(&latest.1))
    }

    async fn incidents_in(&self, cluster: &Cluster, events: &[Event]) -> Result<Vec<Incident>, AppError> {
        let conf = self.known_conf(cluster.id).await?;
        let timing = conf.as_deref().map(Timing::of).unwrap_or_default();
        let snapshot = self.watchers.snapshot(cluster.id);
        let live = snapshot.as_ref().and_then(|snapshot| snapshot.live());
        Ok(incidents(events, timing, live, clock::now_ms()))
    }
}
