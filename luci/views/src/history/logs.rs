//! The pages of logs and of the support bundle.

use askama::Template;
use backend::app::health::diagnosis::UnreachableNode;
use backend::app::history::logs::{ClusterLog, LogChoice};
use backend::clock;
use backend::language::filters;
use backend::url::part;
use management::wire::logs::{LogLevel, MergedEntry};
use model::conf::types::Conf;
use model::ids::ServiceName;

use crate::Shell;
use crate::components::badge::{self, Badge};
use crate::components::form_errors::FormErrors;
use crate::layout::header::HeadPanel;

/// The logs of an incident begin this long before it and end this long after it.
const AROUND_MS: i64 = 60_000;
/// Enough to reach from the end of an incident back to its failure.
const LINES_OF_INCIDENT: usize = 1000;
/// How far apart the members log one event.
const SAME_EVENT_US: u64 = 1_000_000;

/// A row of the log.
#[derive(Debug)]
pub struct LogRow {
    pub at: String,
    at_us: u64,
    /// All nodes that have logged this line.
    pub nodes: Vec<String>,
    pub is_failure: bool,
    pub program: String,
    /// Only warnings and errors have one.
    pub level: Option<Badge>,
    pub text: String,
}

impl LogRow {
    fn new(MergedEntry { node, entry }: MergedEntry) -> Self {
        let at = clock::iso_text(i64::try_from(entry.at_us / 1000).unwrap_or_default());
        let level = match entry.level {
            LogLevel::Error => Some(badge::severity("error")),
            LogLevel::Warning => Some(badge::severity("warning")),
            LogLevel::Info => None,
        };
        let at = at.replace('T', " ").replace('Z', " UTC");
        Self {
            at,
            at_us: entry.at_us,
            nodes: vec![node.into()],
            is_failure: false,
            program: entry.program,
            level,
            text: entry.text,
        }
    }
}

/// Every member logs each event of the cluster; such lines become one row. Newest first.
fn fold(entries: Vec<MergedEntry>) -> Vec<LogRow> {
    let mut rows: Vec<LogRow> = Vec::new();
    for new in entries.into_iter().map(LogRow::new) {
        let near = rows.iter_mut().rev().take_while(|row| row.at_us.abs_diff(new.at_us) <= SAME_EVENT_US);
        let is_same = |row: &&mut LogRow| {
            row.text == new.text && row.program == new.program && !row.nodes.contains(&new.nodes[0])
        };
        match near.filter(is_same).last() {
            Some(row) => {
                row.nodes.extend(new.nodes);
                row.nodes.sort();
            }
            None => rows.push(new),
        }
    }
    rows
}

/// The lines, newest first.
#[derive(Debug, Template)]
#[template(path = "history/logs_panel.html")]
pub struct LogsPanel {
    pub rows: Vec<LogRow>,
    pub unreachable: Vec<UnreachableNode>,
    /// Address of the next page.
    pub older: Option<String>,
}

impl LogsPanel {
    pub fn new(cluster: &str, choice: &LogChoice, log: ClusterLog) -> Self {
        let older = log.older.map(|until| LogChoice { since: log.since, until, ..choice.clone() });
        let mut rows = fold(log.entries);
        let failure_us = choice.failure.parse::<u64>().ok().map(|ms| ms.saturating_mul(1000));
        let first = rows.iter().rposition(|row| failure_us.is_some_and(|at| row.at_us >= at));
        // On a full page, the failure may be among the older lines.
        if let Some(first) = first.filter(|first| first + 1 < rows.len() || older.is_none()) {
            rows[first].is_failure = true;
        }
        Self { rows, unreachable: log.unreachable, older: older.map(|choice| address(cluster, &choice)) }
    }
}

#[derive(Debug, Template)]
#[template(path = "history/logs.html")]
pub struct LogsPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub choice: LogChoice,
    /// For select fields: value, name, and whether the entry is selected.
    pub services: Vec<(String, String, bool)>,
    pub nodes: Vec<(String, bool)>,
    pub errors: FormErrors,
    /// `None` if the choice is invalid.
    pub logs: Option<LogsPanel>,
}

impl LogsPage {
    pub fn services_of(conf: Option<&Conf>, chosen: &str) -> Vec<(String, String, bool)> {
        let chosen = ServiceName::parse(chosen.trim());
        let names = conf.iter().flat_map(|conf| &conf.services).map(|service| &service.name);
        names.map(|name| (name.to_string(), name.bare().to_owned(), *name == chosen)).collect()
    }

    /// The form of the support bundle, for the same period.
    fn bundle_address(&self) -> String {
        let period =
            LogChoice { since: self.choice.since.clone(), until: self.choice.until.clone(), ..LogChoice::default() };
        with_query(format!("/clusters/{}/support-bundle", part(&self.head.cluster)), &period)
    }
}

#[derive(Debug, Template)]
#[template(path = "history/bundle.html")]
pub struct BundlePage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub since: String,
    pub until: String,
    /// The nodes whose ricci does not respond.
    pub silent: Vec<String>,
    pub errors: FormErrors,
}

/// The fields that are not empty, each as `&name=value`.
pub fn parameters(choice: &LogChoice) -> String {
    let LogChoice { service, node, since, until, words, problems, lines, failure } = choice;
    let names = ["service", "node", "since", "until", "words", "problems", "lines", "failure"];
    let fields = names.into_iter().zip([service, node, since, until, words, problems, lines, failure]);
    fields.filter(|(_, value)| !value.is_empty()).map(|(name, value)| format!("&{name}={}", part(value))).collect()
}

fn with_query(path: String, choice: &LogChoice) -> String {
    path + &parameters(choice).replacen('&', "?", 1)
}

fn address(cluster: &str, choice: &LogChoice) -> String {
    with_query(format!("/clusters/{}/logs", part(cluster)), choice)
}

/// The address of the logs around an incident. They are live while it lasts, and shortly after.
pub fn around(cluster: &str, from: i64, until: Option<i64>) -> String {
    let until = until.map(|until| until + AROUND_MS).filter(|until| *until < clock::now_ms());
    let since = clock::text(from - AROUND_MS);
    let until = until.map(clock::text).unwrap_or_default();
    let lines = if until.is_empty() { String::new() } else { LINES_OF_INCIDENT.to_string() };
    address(cluster, &LogChoice { since, until, lines, failure: from.to_string(), ..LogChoice::default() }) + "#failure"
}
