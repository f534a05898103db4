//! The timeline filter, as a form and as URL parameters. Pure functions.

use backend::repo::history::event_kinds::{self, Kinds};
use backend::repo::history::events::EventFilter;
use model::conf::types::Conf;

/// Filter groups and their event kinds in the database.
pub const GROUPS: &[(&str, &str, Kinds)] = &[
    ("membership", "Membership and quorum", event_kinds::MEMBERSHIP),
    ("fencing", "Fencing", event_kinds::FENCING),
    ("services", "Services and resources", event_kinds::SERVICES),
    ("requests", "Requests", event_kinds::REQUESTS),
    ("configuration", "Configuration", event_kinds::CONFIGURATION),
];

/// The selected filter; empty fields match everything.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Choice {
    /// `cluster`, `node:node1`, `service:service:web`.
    pub about: String,
    /// The first word of one of `GROUPS`.
    pub group: String,
    /// Text to search for in the event, its reason or its subject.
    pub words: String,
    /// Warnings and errors only.
    pub problems: bool,
}

impl Choice {
    /// The database filter; `None` for values that the form cannot produce.
    pub fn filter(&self) -> Option<EventFilter> {
        let subject = match self.about.split_once(':') {
            None if self.about.is_empty() => None,
            None if self.about == "cluster" => Some(("cluster", String::new())),
            Some(("node", name)) => Some(("node", name.to_owned())),
            Some(("service", name)) => Some(("service", name.to_owned())),
            _ => return None,
        };
        let group = GROUPS.iter().find(|(word, ..)| *word == self.group);
        if group.is_none() && !self.group.is_empty() {
            return None;
        }
        let kinds = group.map(|(.., kinds)| kinds.names().map(str::to_owned).collect());
        Some(EventFilter {
            subject,
            problems_only: self.problems,
            kinds: kinds.unwrap_or_default(),
            words: self.words.split_whitespace().map(str::to_owned).collect(),
            before: None,
        })
    }

    pub fn is_all(&self) -> bool {
        *self == Self::default()
    }

    /// URL parameters of the filter; none if nothing is selected.
    pub fn parts(&self) -> Vec<(&'static str, &str)> {
        let problems = if self.problems { "1" } else { "" };
        let about = self.about.as_str();
        let group = self.group.as_str();
        let all = [("about", about), ("group", group), ("words", self.words.trim()), ("problems", problems)];
        all.into_iter().filter(|(_, value)| !value.is_empty()).collect()
    }

    /// Nodes and services for a select field: value, name and whether the entry is selected. A selected entry stays in
    /// the list even if it no longer exists.
    pub fn subjects(&self, conf: Option<&Conf>) -> Vec<(String, String, bool)> {
        let nodes = conf.iter().flat_map(|conf| &conf.nodes).map(|node| ("node", node.name.to_string()));
        let services = conf.iter().flat_map(|conf| &conf.services).map(|service| ("service", service.name.to_string()));
        let mut all: Vec<(String, String, bool)> = nodes
            .chain(services)
            .map(|(kind, name)| (format!("{kind}:{name}"), name))
            .map(|(value, name)| (value.clone(), name, value == self.about))
            .collect();
        if let Some((_, name)) = self.about.split_once(':')
            && !all.iter().any(|(.., chosen)| *chosen)
        {
            all.push((self.about.clone(), name.to_owned(), true));
        }
        all
    }
}
