//! Records the incidents of a cluster, and reads them for pages, metrics and notifications. Only `history` records.

use std::cmp::Reverse;
use std::sync::Arc;

use crate::app::{App, AppError};
use crate::clock;
use crate::incidents::{BATCH, Incident, Progress, ScanResult, Timing};
use crate::repo::RepoError;
use crate::repo::clusters::Cluster;
use crate::repo::health::drills::{Drill, DrillTarget};
use crate::repo::history::event_kinds;
use crate::repo::history::events::Event;
use crate::repo::history::incidents::{IncidentChanges, StoredIncident};

/// Number of the latest events: a few days' worth on a busy cluster.
const EVENTS_MAX: usize = 600;
/// Enough for those events, because an incident that is over has at least two.
const RECENT_MAX: i64 = 400;
/// An incident is recent for at least this long.
const RECENT_MS: i64 = 24 * 3600 * 1000;
/// Rounds of one pass: more batches than a cluster can have.
const ROUNDS_MAX: usize = 1_000;

const DRILLS_MAX: i64 = 100;
/// An incident begins at the last sign of life, and by the clock of a node.
const BEFORE_DRILL_MS: i64 = 30_000;

fn has_caused(drill: &Drill, incident: &Incident) -> bool {
    let Some(caused_at) = drill.caused_at else { return false };
    let is_during = (caused_at - BEFORE_DRILL_MS..=drill.ended_at.unwrap_or(i64::MAX)).contains(&incident.from)
        && incident.until.is_none_or(|until| until >= caused_at);
    is_during
        && match &drill.report.target {
            DrillTarget::Node(node) => {
                !incident.losses.is_empty() && incident.losses.iter().all(|it| it.requested && it.node == node.as_str())
            }
            DrillTarget::Service(service) => {
                incident.losses.is_empty() && incident.outages.iter().any(|it| it.service == service.as_str())
            }
        }
}

impl App {
    /// The incidents of the latest events and of the last day, newest first.
    pub async fn recent_incidents(&self, cluster: &Cluster) -> Result<Vec<Incident>, AppError> {
        let recent = self.recent_events.of(cluster.id);
        let now = clock::now_ms();
        let mut cached = recent.incidents.lock().await;
        if cached.is_none() {
            let oldest = self.latest_events(cluster).await?.last().map_or(now, |event| event.at);
            let since = oldest.min(now - RECENT_MS);
            let incidents = parsed(&self.repo.incidents_since(cluster.id, since, RECENT_MAX).await?);
            *cached = Some(self.with_drills(cluster, incidents).await?);
        }
        Ok(as_of(cached.clone().unwrap_or_default(), now))
    }

    /// The incidents that lasted until `since` or longer, newest first.
    pub async fn incidents_since(&self, cluster: &Cluster, since: i64, most: i64) -> Result<Vec<Incident>, AppError> {
        Ok(as_of(parsed(&self.repo.incidents_since(cluster.id, since, most).await?), clock::now_ms()))
    }

    /// The incidents to which these events can belong, newest first.
    pub async fn incidents_of(&self, cluster: &Cluster, shown: &[Event]) -> Result<Vec<Incident>, AppError> {
        let ids: Vec<i64> = shown.iter().map(|event| event.id).collect();
        let incidents = parsed(&self.repo.incidents_around(cluster.id, &ids).await?);
        Ok(as_of(self.with_drills(cluster, incidents).await?, clock::now_ms()))
    }

    async fn with_drills(&self, cluster: &Cluster, mut incidents: Vec<Incident>) -> Result<Vec<Incident>, AppError> {
        if !incidents.is_empty() {
            let drills = self.repo.drills(cluster.id, DRILLS_MAX).await?;
            for incident in &mut incidents {
                incident.is_drill = drills.iter().any(|drill| has_caused(drill, incident));
            }
        }
        Ok(incidents)
    }

    /// The latest events that tell of outages, newest first.
    pub async fn latest_events(&self, cluster: &Cluster) -> Result<Arc<Vec<Event>>, AppError> {
        // After an event, all open pages ask at once. One of them searches, and the others wait for its result.
        let recent = self.recent_events.of(cluster.id);
        let mut latest = recent.events.lock().await;
        let newest = self.repo.last_event(cluster.id).await?;
        if latest.0 != newest {
            let kinds: Vec<&str> = event_kinds::of_outages().collect();
            *latest = (newest, Arc::new(self.repo.events_until(cluster.id, &kinds, i64::MAX, EVENTS_MAX).await?));
        }
        Ok(Arc::clone(&latest.1))
    }

    /// Brings the stored incidents up to date. The first pass converts the events of earlier releases.
    pub(crate) async fn record_incidents(&self, cluster: &Cluster) -> Result<(), AppError> {
        // Events are stored before the status that follows from them, so this status is not ahead of the events.
        let snapshot = self.watchers.snapshot_or_unknown(cluster);
        // If the progress is unreadable, all events are read again. That changes no settled incident.
        let stored = self.repo.incident_progress(cluster.id).await?;
        let mut progress: Progress = serde_json::from_str(&stored).unwrap_or_default();
        for _ in 0..ROUNDS_MAX {
            let mut events = self.repo.events_after(cluster.id, progress.last_event(), BATCH).await?;
            self.add_timing(cluster, &mut events).await?;
            let before = progress.clone();
            let found = progress.advance(&events, snapshot.live(), clock::now_ms());
            let is_done = events.len() < BATCH && found.events.is_empty();
            self.store_found(cluster, found, (progress != before).then_some(&progress)).await?;
            if is_done {
                break;
            }
        }
        Ok(())
    }

    async fn store_found(
        &self,
        cluster: &Cluster,
        found: ScanResult,
        progress: Option<&Progress>,
    ) -> Result<(), AppError> {
        let rows =
            found.settled.iter().map(|one| row(one, true)).chain(found.provisional.iter().map(|one| row(one, false)));
        let mut put = rows.collect::<Result<Vec<_>, _>>()?;
        let old = self.repo.unsettled_incidents(cluster.id).await?;
        let gone: Vec<i64> = old.iter().map(|one| one.id).filter(|id| put.iter().all(|new| new.id != *id)).collect();
        put.retain(|new| !old.contains(new));
        let is_news = !gone.is_empty() || !put.is_empty() || !found.events.is_empty();
        let changes = IncidentChanges { progress: progress.map(json).transpose()?, gone, put, events: found.events };
        if is_news || changes.progress.is_some() {
            self.repo.change_incidents(cluster.id, &changes).await?;
        }
        if is_news {
            let recent = self.recent_events.of(cluster.id);
            *recent.incidents.lock().await = None;
            self.touch(cluster.id);
        }
        Ok(())
    }

    /// Gives each lost node the timeouts of the configuration of its time. They are stored with the event, because it
    /// is read again until its incident is settled.
    async fn add_timing(&self, cluster: &Cluster, events: &mut [Event]) -> Result<(), AppError> {
        let is_untimed = |event: &Event| event.kind == "node-lost" && event.data.timing.is_none();
        if !events.iter().any(is_untimed) {
            return Ok(());
        }
        let digests = self.repo.digests(cluster.id).await?;
        for event in events {
            // An event can be older than the first version that luci has.
            let version = digests.iter().find(|(at, _)| *at <= event.at).or(digests.last());
            if let Some((_, digest)) = version.filter(|_| is_untimed(event))
                && let Some(conf) = self.conf_with(cluster.id, digest).await?
            {
                event.data.timing = Some(Timing::of(&conf));
                self.repo.set_event_data(event.id, &event.data).await?;
            }
        }
        Ok(())
    }
}

fn json<T: serde::Serialize>(value: &T) -> Result<String, AppError> {
    serde_json::to_string(value).map_err(|source| RepoError::Stored { what: "incident", source }.into())
}

fn row(incident: &Incident, settled: bool) -> Result<StoredIncident, AppError> {
    let until_at = incident.until.unwrap_or(i64::MAX);
    Ok(StoredIncident {
        id: incident.id(),
        last_event: incident.last_event(),
        until_at,
        settled,
        data: json(incident)?,
    })
}

/// Newest first. An unreadable incident comes from a later release; its events remain.
fn parsed(rows: &[String]) -> Vec<Incident> {
    let mut incidents: Vec<Incident> = rows.iter().filter_map(|row| serde_json::from_str(row).ok()).collect();
    incidents.sort_by_key(|incident| Reverse((incident.from, incident.id())));
    incidents
}

fn as_of(incidents: Vec<Incident>, now: i64) -> Vec<Incident> {
    incidents.into_iter().map(|incident| incident.as_of(now)).collect()
}
