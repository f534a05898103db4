//! The panels of the overview.

use crate::app::{App, AppError, Who};
use crate::repo::clusters::Cluster;
use crate::repo::events::EventFilter;
use crate::views::events::EventsPanel;
use crate::views::incidents::IncidentsPanel;
use crate::views::requests::RequestsPanel;
use crate::views::trouble::TroublePanel;
use crate::watcher::Snapshot;

/// Number of requests on the overview page.
const REQUESTS: i64 = 6;
/// Number of events on the overview page.
const EVENTS: i64 = 12;

pub(in crate::http) async fn requests_panel(app: &App, cluster: &Cluster) -> Result<RequestsPanel, AppError> {
    Ok(RequestsPanel::new(&app.repo.recent_requests(cluster.id, REQUESTS).await?))
}

pub(in crate::http) async fn events_panel(
    app: &App,
    cluster: &Cluster,
    filter: &EventFilter,
) -> Result<EventsPanel, AppError> {
    let events = app.repo.events(cluster.id, filter, EVENTS).await?;
    // The overview shows incidents separately.
    let incidents = if filter.subject.is_some() { app.incidents_of(cluster, &events).await? } else { Vec::new() };
    Ok(EventsPanel::new(&events, &incidents))
}

pub(in crate::http) async fn trouble_panel(
    app: &App,
    who: &Who,
    cluster: &Cluster,
    snapshot: &Snapshot,
) -> Result<TroublePanel, AppError> {
    let standings = app.method_standings(cluster, None).await?;
    Ok(TroublePanel::new(&cluster.name, snapshot, &standings, who))
}

pub(in crate::http) async fn incidents_panel(app: &App, cluster: &Cluster) -> Result<IncidentsPanel, AppError> {
    Ok(IncidentsPanel::new(&app.recent_incidents(cluster).await?, &app.latest_events(cluster).await?))
}
