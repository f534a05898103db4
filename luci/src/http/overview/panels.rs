//! The panels of the overview.

use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use backend::repo::history::events::EventFilter;
use backend::watcher::Snapshot;
use views::history::events::EventsPanel;
use views::history::incidents::IncidentsPanel;
use views::history::requests::RequestsPanel;
use views::layout::header::HeadPanel;
use views::overview::matrix::History;
use views::overview::problem_panel::TroublePanel;
use views::overview::tiles::{Sources, Tiles, TilesPanel, has_forecast};

use crate::http::layout::page::at;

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
    who: &Principal,
    cluster: &Cluster,
    snapshot: &Snapshot,
) -> Result<TroublePanel, AppError> {
    let mut tasks = app.repo.open_tasks().await?;
    tasks.retain(|task| task.cluster_id == Some(cluster.id));
    Ok(TroublePanel::new(&cluster.name, snapshot, &tasks, who))
}

/// Never waits for a node.
pub(in crate::http) async fn history(app: &App, cluster: &Cluster, snapshot: &Snapshot) -> Result<History, AppError> {
    let starts = snapshot.live().map(|status| app.cached_starts(cluster, status)).unwrap_or_default();
    Ok(History { events: app.latest_events(cluster).await?, month: app.month(cluster).await?, starts })
}

/// The headline with the steps of a recovery.
pub(in crate::http) async fn head_panel(
    app: &App,
    who: &Principal,
    cluster: &Cluster,
    snapshot: &Snapshot,
) -> Result<HeadPanel, AppError> {
    let head = HeadPanel::new(&cluster.name, snapshot, who).with_verdict(snapshot);
    if head.first.is_none() {
        return Ok(head);
    }
    let History { events, starts, .. } = history(app, cluster, snapshot).await?;
    Ok(head.with_steps(snapshot, &events, &starts))
}

/// Never waits for a node.
pub(in crate::http) async fn tiles_panel(
    app: &App,
    who: &Principal,
    cluster: &Cluster,
    snapshot: &Snapshot,
) -> Result<TilesPanel, AppError> {
    let root = at(cluster, "");
    if !TilesPanel::are_shown(snapshot) {
        return Ok(TilesPanel { root, tiles: None });
    }
    let conf = app.known_conf(cluster.id).await?;
    let month = app.month(cluster).await?;
    let incidents = app.recent_incidents(cluster).await?;
    let events = app.latest_events(cluster).await?;
    let sources = Sources {
        conf: conf.as_deref(),
        month: &month,
        survival: has_forecast(snapshot).and_then(|status| app.cached_survival(cluster, status)),
        last_drill: app.repo.last_drill(cluster.id).await?,
        incidents: &incidents,
        events: &events,
    };
    Ok(TilesPanel { root, tiles: Some(Tiles::new(snapshot, sources, who)) })
}

pub(in crate::http) async fn incidents_panel(app: &App, cluster: &Cluster) -> Result<IncidentsPanel, AppError> {
    Ok(IncidentsPanel::new(&app.recent_incidents(cluster).await?, &app.latest_events(cluster).await?))
}
