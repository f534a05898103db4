//! The timeline: events, newest first, with the incidents that they belong to, and its CSV export.

use askama::Template;
use backend::app::Principal;
use backend::clock;
use backend::incidents::Incident;
use backend::language::filters;
use backend::repo::history::events::Event;
use model::sentence::Text;

use super::event_filter::{Choice, GROUPS};
use super::incidents::IncidentView;
use crate::Shell;
use crate::components::badge::{self, Badge};
use crate::components::csv::cell;
use crate::components::moves::moves;
use crate::layout::header::HeadPanel;

/// A row of the timeline.
#[derive(Debug)]
pub struct EventLine {
    pub id: i64,
    pub at: String,
    pub severity: Badge,
    pub about: String,
    pub kind: String,
    pub text: Text,
    pub reason: Option<Text>,
    /// Time since the previous event of the same incident.
    pub after: Option<String>,
    /// The incident, above the newest of its events.
    pub incident: Option<IncidentView>,
    /// The events of a move that this row stands for, oldest first.
    pub steps: Vec<EventLine>,
}

impl EventLine {
    pub fn new(event: &Event) -> Self {
        Self {
            id: event.id,
            at: crate::time(event.at),
            severity: badge::severity(&event.severity),
            about: if event.subject.is_empty() { "cluster".into() } else { event.subject.clone() },
            kind: event.kind.clone(),
            text: event.said(),
            reason: event.because(),
            after: None,
            incident: None,
            steps: Vec::new(),
        }
    }
}

/// The timeline, newest first.
#[derive(Debug, Template)]
#[template(path = "history/events_panel.html")]
pub struct EventsPanel {
    pub events: Vec<EventLine>,
    /// Whether a filter is active.
    pub chosen: bool,
}

impl EventsPanel {
    /// Links each incident to its logs.
    pub fn with_logs(mut self, cluster: &str, who: &Principal) -> Self {
        let incidents = self.events.iter_mut().filter_map(|line| line.incident.as_mut());
        incidents.for_each(|incident| incident.link_logs(cluster, who));
        self
    }

    /// `incidents` covers the whole cluster, so filtering the events does not affect them.
    pub fn new(events: &[Event], incidents: &[Incident]) -> Self {
        let now = clock::now_ms();
        let mut lines: Vec<EventLine> = events.iter().map(EventLine::new).collect();
        for incident in incidents {
            let own: Vec<usize> = (0..events.len()).filter(|&place| incident.has(&events[place])).collect();
            if let Some(&newest) = own.first() {
                lines[newest].incident = Some(IncidentView::new(incident, now));
            }
            for pair in own.windows(2) {
                let gap = (events[pair[0]].at - events[pair[1]].at).max(0);
                lines[pair[0]].after = Some(format!("+{}", clock::seconds(gap)));
            }
        }
        Self { events: fold_moves(lines, events), chosen: false }
    }
}

/// Replaces the rows of each move with one. The rows of an incident stay apart, because they show its course.
fn fold_moves(lines: Vec<EventLine>, events: &[Event]) -> Vec<EventLine> {
    let mut lines: Vec<Option<EventLine>> = lines.into_iter().map(Some).collect();
    for one in moves(events) {
        let is_plain = |line: &EventLine| line.after.is_none() && line.incident.is_none();
        if one.events.iter().all(|&index| lines[index].as_ref().is_some_and(is_plain)) {
            let steps = one.events.iter().rev().filter_map(|&index| lines[index].take()).collect();
            let last = one.events[0];
            lines[last] = Some(EventLine { text: one.text, steps, ..EventLine::new(&events[last]) });
        }
    }
    lines.into_iter().flatten().collect()
}

/// The events page.
#[derive(Debug, Template)]
#[template(path = "history/events.html")]
pub struct EventsPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub events: EventsPanel,
    pub choice: Choice,
    /// Nodes and services for a select field: value, name and whether the entry is selected.
    pub subjects: Vec<(String, String, bool)>,
    /// Maximum number of rows in an exported file.
    pub most: i64,
    pub older: Option<i64>,
    /// How many events were searched, if there are more.
    pub searched: Option<i64>,
    /// Event retention in days; 0 means forever.
    pub keep_days: u32,
}

impl EventsPage {
    /// Types of events for a select field: value, name and whether the type is selected.
    pub fn groups(&self) -> Vec<(&'static str, &'static str, bool)> {
        GROUPS.iter().map(|&(word, name, _)| (word, name, word == self.choice.group)).collect()
    }
}

/// The events as CSV (RFC 4180), newest first, in English. Times are in UTC with milliseconds.
pub fn csv(events: &[Event]) -> String {
    let mut text = String::from("at,severity,kind,about_kind,about,text,reason\r\n");
    for event in events {
        let at = clock::iso_text(event.at);
        let reason = event.reason.as_deref().unwrap_or_default();
        let row = [&at, &event.severity, &event.kind, &event.subject_kind, &event.subject, &event.text];
        let cells: Vec<String> = row.into_iter().map(String::as_str).chain([reason]).map(cell).collect();
        text.push_str(&cells.join(","));
        text.push_str("\r\n");
    }
    text
}
