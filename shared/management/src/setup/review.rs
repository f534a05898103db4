//! What the checks before a change report, for storage, databases, backups, folders, applications and templates.
//!
//! The schemas keep the names under which the API first published them.

use std::collections::BTreeMap;

use model::ids::NodeName;
use model::sentence;
use model::sentence::{Sentence, Text};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::wire::severity::Severity;

/// Something that is wrong. An error keeps the plan from being carried out; the console asks about a warning.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "StorageFinding")]
pub struct Finding {
    /// `None` if it concerns several nodes, or the plan itself.
    pub node: Option<NodeName>,
    pub severity: Severity,
    pub text: Text,
    pub remedy: Text,
}

/// The result of the checks.
#[derive(Debug, Clone, Default, Serialize, JsonSchema)]
#[schemars(rename = "DatabaseReview")]
pub struct Review {
    /// Errors first. An error prevents the change.
    pub findings: Vec<Finding>,
    /// What will happen, in order.
    pub changes: Vec<Text>,
    /// The nodes whose data would be set aside. Their names must be given as `replace`.
    pub other_data: Vec<NodeName>,
}

impl Review {
    pub fn has_errors(&self) -> bool {
        self.findings.iter().any(|finding| finding.severity == Severity::Error)
    }
}

/// A review with its errors first.
pub(crate) fn sorted(mut findings: Vec<Finding>, changes: Vec<Sentence>) -> Review {
    findings.sort_by_key(|finding| finding.severity != Severity::Error);
    findings.dedup();
    Review { findings, changes: changes.into_iter().map(Text::from).collect(), other_data: Vec::new() }
}

pub fn error(text: Sentence, remedy: Sentence) -> Finding {
    Finding { node: None, severity: Severity::Error, text: text.into(), remedy: remedy.into() }
}

pub fn warning(text: Sentence, remedy: Sentence) -> Finding {
    Finding { severity: Severity::Warning, ..error(text, remedy) }
}

/// The error for a node that has not reported its facts.
pub fn unchecked(node: &NodeName, why: &Text) -> Finding {
    let remedy = sentence!("Start or update ricci on {node}, then try again.", node);
    error(sentence!("Cannot check {node}: {why}", node, why), remedy)
}

/// The names of the nodes for each value.
pub fn grouped<'a, K: Ord>(values: impl Iterator<Item = (&'a NodeName, K)>) -> Vec<(K, String)> {
    let mut groups: BTreeMap<K, Vec<&str>> = BTreeMap::new();
    for (node, key) in values {
        groups.entry(key).or_default().push(node.as_str());
    }
    groups.into_iter().map(|(key, nodes)| (key, nodes.join(", "))).collect()
}
