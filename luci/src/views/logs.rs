//! The pages of logs and of the support bundle.

use askama::Template;
use management::wire::logs::{LogLevel, MergedEntry};
use shared::conf::model::Conf;
use shared::ids::ServiceName;

use super::Shell;
use super::badge::{self, Badge};
use super::form_errors::FormErrors;
use super::head::HeadPanel;
use crate::app::diagnosis::UnreachableNode;
use crate::app::logs::{ClusterLog, LogChoice};
use crate::clock;
use crate::language::filters;
use crate::url::part;

/// The logs of an incident begin this long before it and end this long after it.
const AROUND_MS: i64 = 60_000;

/// A row of the log.
#[derive(Debug)]
pub struct LogRow {
    pub at: String,
    pub node: String,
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
        Self { at, node: node.into(), program: entry.program, level, text: entry.text }
    }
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
        Self {
            rows: log.entries.into_iter().map(LogRow::new).collect(),
            unreachable: log.unreachable,
            older: older.map(|choice| address(cluster, &choice)),
        }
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
    let LogChoice { service, node, since, until, words, problems, lines } = choice;
    let names = ["service", "node", "since", "until", "words", "problems", "lines"];
    let fields = names.into_iter().zip([service, node, since, until, words, problems, lines]);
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
    let (since, until) = (clock::text(from - AROUND_MS), until.map(clock::text).unwrap_or_default());
    address(cluster, &LogChoice { since, until, ..LogChoice::default() })
}
