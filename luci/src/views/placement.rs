//! Placement rules, the capacity and attributes of nodes, and the preview of a rebalance.

use askama::Template;
use shared::sentence::Text;

use super::Shell;
use super::form_errors::FormErrors;
use super::head::HeadPanel;
use super::predictions::WhatIf;
use crate::language::filters;

#[derive(Debug, Clone)]
pub struct RuleLine {
    pub text: Text,
    /// The rule as JSON, for the form that deletes it.
    pub value: String,
}

/// The fields of one node.
#[derive(Debug, Clone)]
pub struct CapacityLine {
    pub name: String,
    pub memory: String,
    pub cpus: String,
    pub attributes: String,
    /// What the services on the node need.
    pub used: Text,
}

#[derive(Debug, Template)]
#[template(path = "placement/rules.html")]
pub struct PlacementPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub base: String,
    pub rules: Vec<RuleLine>,
    /// Rules that contradict each other, or that no node can meet.
    pub warnings: Vec<Text>,
    pub nodes: Vec<CapacityLine>,
    pub services: Vec<String>,
    /// The fields of a form that was refused.
    pub sent: Vec<(String, String)>,
    pub errors: FormErrors,
}

type Choices = Vec<(&'static str, &'static str, bool)>;

impl PlacementPage {
    fn typed(&self, field: &str) -> &str {
        self.sent.iter().find(|(name, _)| name == field).map_or("", |(_, value)| value.as_str())
    }

    fn is_chosen(&self, service: &str) -> bool {
        self.typed("service") == service
    }

    fn choices(&self, field: &str, all: &[(&'static str, &'static str)]) -> Choices {
        all.iter().map(|(value, text)| (*value, *text, self.typed(field) == *value)).collect()
    }

    fn relations(&self) -> Choices {
        let all = [
            ("apart", "On different nodes if possible"),
            ("always-apart", "Always on different nodes"),
            ("together", "On the same node"),
        ];
        self.choices("relation", &all)
    }

    fn strengths(&self) -> Choices {
        self.choices("strength", &[("prefer", "Prefer matching nodes"), ("require", "Run only on matching nodes")])
    }

    fn comparisons(&self) -> Choices {
        self.choices("comparison", &[("equals", "equals"), ("at_least", "is at least")])
    }
}

#[derive(Debug, Template)]
#[template(path = "placement/rebalance.html")]
pub struct RebalancePage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub what_if: WhatIf,
    /// Service and node of each request.
    pub moves: Vec<(String, String)>,
    pub commands: Vec<String>,
}
