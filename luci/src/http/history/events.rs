//! The cluster timeline and its export.

use axum::extract::{Query, State};
use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use backend::repo::history::events::EventBatch;
use serde::Deserialize;
use views::history::event_filter::Choice;
use views::history::events::{EventsPage, EventsPanel, csv};
use views::layout::header::HeadPanel;

use super::export_limit::{FILE_LINES, is_full};
use crate::http::layout::page::{Page, cluster_shell, download, in_file_name, known_conf, render, snapshot};

#[derive(Debug, Deserialize)]
pub(in crate::http) struct EventsQuery {
    #[serde(default)]
    problems: Option<String>,
    #[serde(default)]
    before: Option<i64>,
    #[serde(default)]
    about: String,
    #[serde(default)]
    group: String,
    #[serde(default)]
    words: String,
    /// File format: `csv` or `json`.
    #[serde(default)]
    format: String,
}

impl EventsQuery {
    fn choice(&self) -> Choice {
        let problems = self.problems.as_ref().is_some_and(|word| !word.is_empty());
        Choice { about: self.about.clone(), group: self.group.clone(), words: self.words.clone(), problems }
    }
}

/// The error for an invalid query parameter.
fn no_such_choice() -> AppError {
    AppError::field("about", "invalid event filter in the address; use the filters on the Events page")
}

pub(in crate::http) async fn events(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Query(which): Query<EventsQuery>,
) -> Page {
    let choice = which.choice();
    let mut filter = choice.filter().ok_or_else(no_such_choice)?;
    filter.before = which.before;
    let conf = known_conf(&app, &cluster).await?;
    let EventBatch { events, searched_to } = app.repo.search_events(cluster.id, &filter, who.preferences.lines).await?;
    let incidents = app.incidents_of(&cluster, &events).await?;
    let partly = searched_to.is_some() && !is_full(events.len(), &who);
    // The list does not update live; the overview page shows new events live.
    let panels = "head";
    render(&EventsPage {
        head: HeadPanel::new(&cluster.name, &snapshot(&app, &cluster), &who),
        events: EventsPanel {
            chosen: !choice.is_all(),
            ..EventsPanel::new(&events, &incidents).with_logs(&cluster.name, &who)
        },
        subjects: choice.subjects(conf.as_deref()),
        choice,
        most: FILE_LINES,
        older: searched_to,
        searched: partly.then_some(filter.searched_max()),
        keep_days: app.keep_days,
        shell: cluster_shell(&app, who, &cluster, "events", panels).await?,
    })
}

/// Exports the selected events as a file.
pub(in crate::http) async fn events_file(
    State(app): State<App>,
    cluster: Cluster,
    Query(which): Query<EventsQuery>,
) -> Page {
    let filter = which.choice().filter().ok_or_else(no_such_choice)?;
    let events = app.repo.events(cluster.id, &filter, FILE_LINES).await?;
    let (kind, ending, body) = match which.format.as_str() {
        "json" => {
            let text = serde_json::to_string_pretty(&events);
            let text = text.map_err(|error| AppError::Internal(error.to_string()))?;
            ("application/json", "json", text)
        }
        _ => ("text/csv; charset=utf-8", "csv", csv(&events)),
    };
    Ok(download(&format!("{}-events.{ending}", in_file_name(&cluster)), kind, body))
}
