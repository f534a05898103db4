//! The pages of the manual, and the section that explains each kind of problem.

use askama::Template;
use backend::language::filters;
use management::health::{Problem, ProblemKind};

const PROBLEMS: &str = "docs/reference/problems.md";

/// The address in luci of a file of the manual, such as `docs/guides/install.md#uninstall`.
pub fn address(path: &str) -> String {
    format!("/manual/{path}")
}

pub(crate) fn of_problem(problem: &Problem) -> String {
    of_problem_kind(problem.kind)
}

/// The address of the section that explains a kind of problem.
pub fn of_problem_kind(kind: ProblemKind) -> String {
    address(&format!("{PROBLEMS}#{}", kind.key()))
}

#[derive(Debug)]
pub struct ManualFrame {
    pub theme: &'static str,
    pub version: &'static str,
    pub query: String,
}

#[derive(Debug, Clone, Default)]
pub struct Heading {
    pub title: String,
    pub anchor: String,
}

#[derive(Debug, Template)]
#[template(path = "manual/page.html")]
pub struct ManualPage {
    pub frame: ManualFrame,
    pub title: String,
    /// Of the text, which may differ from that of the console.
    pub language: &'static str,
    pub headings: Vec<Heading>,
    pub html: String,
}

#[derive(Debug, Clone)]
pub struct SearchHit {
    pub address: String,
    pub page_title: String,
    pub title: String,
    pub excerpt: String,
}

#[derive(Debug, Template)]
#[template(path = "manual/search.html")]
pub struct ManualSearchPage {
    pub frame: ManualFrame,
    pub hits: Vec<SearchHit>,
}
