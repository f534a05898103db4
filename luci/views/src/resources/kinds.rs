//! The types of resources, and the page to choose one.

use askama::Template;
use backend::app::resources::agents::AgentChoice;
use backend::language::filters;
use model::agents::kinds::Runs;
use model::agents::mapping;
use model::sentence::Text;

use super::catalogue::Catalogue;
use crate::Shell;
use crate::layout::header::HeadPanel;

/// A resource type that can be added.
#[derive(Debug, Clone)]
pub struct KindChoice {
    pub kind: &'static str,
    pub title: &'static str,
}

/// The names of these elements have the versions of RHEL 6, but their agents run any version.
fn title(kind: &str, title: &'static str) -> &'static str {
    match kind {
        "postgres-8" => "PostgreSQL",
        "tomcat-5" | "tomcat-6" => "Tomcat",
        _ => title,
    }
}

/// All supported resource types, in the order of the table of kinds. `tomcat-5` is the same as `tomcat-6`.
pub fn kind_choices() -> Vec<KindChoice> {
    mapping::kinds()
        .iter()
        .filter(|kind| !matches!(kind.runs, Runs::Not { .. }) && !matches!(kind.name, "vm" | "service" | "tomcat-5"))
        .map(|kind| KindChoice { kind: kind.name, title: title(kind.name, kind.title) })
        .collect()
}

/// The display name of a resource type.
pub fn kind_title(kind: &str) -> String {
    mapping::kind(kind).map_or_else(|| kind.to_owned(), |row| title(row.name, row.title).to_owned())
}

/// Choices for a new resource: a shared resource, a RHEL 6 type or any agent installed on the nodes.
#[derive(Debug, Template)]
#[template(path = "resources/kinds.html")]
pub struct KindsPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub heading: Text,
    pub catalogue: Catalogue,
    /// Path of this page.
    pub to: String,
    pub back: String,
    /// Existing shared resources: `kind:name` and label.
    pub shared: Vec<(String, String)>,
    /// Position of the parent; `None` for a shared resource.
    pub parent: Option<String>,
    /// Index among the children of the parent; `None` for the end.
    pub at: Option<usize>,
    /// Fingerprint of the resource at that position.
    pub expected: String,
    pub base: String,
}

impl KindsPage {
    /// With links from each choice to its form.
    pub fn linked(mut self) -> Self {
        self.catalogue.link = format!("{}?{}", self.to, self.parent_query());
        self
    }

    fn parent_query(&self) -> String {
        let parent = self.parent.iter().map(|parent| format!("parent={parent}&"));
        parent.chain(self.at.iter().map(|at| format!("at={at}&"))).collect()
    }
}

/// Whether a type matches the search text.
pub fn kind_matches(kind: &KindChoice, query: &str) -> bool {
    let runs = mapping::kind(kind.kind).and_then(|row| match row.runs {
        Runs::Ocf { agent, .. } => Some(agent),
        _ => None,
    });
    let said = backend::language::plain_told(kind.title);
    matches(query, &[kind.kind, kind.title, &said, runs.unwrap_or_default()])
}

/// Whether an agent matches the search text.
pub fn agent_matches(agent: &AgentChoice, query: &str) -> bool {
    matches(query, &[&agent.name, &agent.short])
}

/// Whether every word occurs in one of the texts.
pub(super) fn matches(query: &str, texts: &[&str]) -> bool {
    let texts: Vec<String> = texts.iter().map(|text| text.to_lowercase()).collect();
    query.to_lowercase().split_whitespace().all(|word| texts.iter().any(|text| text.contains(word)))
}
