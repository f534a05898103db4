//! Placement rules, the capacity and attributes of nodes, and the preview of a rebalance.

use std::collections::BTreeMap;

use askama::Template;
use backend::language::filters;
use model::conf::services::placement::PlacementRule;
use model::conf::types::Conf;
use model::ids::{NodeName, ServiceName};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::Text;
use model::status::ClusterStatus;

use crate::Shell;
use crate::components::badge::{Badge, Kind};
use crate::components::form_errors::FormErrors;
use crate::health::predictions::WhatIf;
use crate::layout::header::HeadPanel;

const NOT_MET: Badge = Badge { kind: Kind::Warn, word: "not met" };

#[derive(Debug, Clone)]
pub struct RuleLine {
    pub text: Text,
    /// The rule as JSON, for the form that deletes it.
    pub value: String,
    /// How the running services break it.
    pub unmet: Option<Text>,
}

/// Where the services run, if that is against the rule. A service that does not run breaks none.
pub fn unmet(rule: &PlacementRule, conf: &Conf, status: &ClusterStatus) -> Option<Text> {
    let owner =
        |name: &ServiceName| status.service(name).filter(|it| it.state == ServiceState::Started)?.owner.as_ref();
    let by_node = |services: &[ServiceName]| {
        let mut nodes: BTreeMap<&NodeName, Vec<String>> = BTreeMap::new();
        for (node, service) in services.iter().filter_map(|name| Some((owner(name)?, name.bare().to_owned()))) {
            nodes.entry(node).or_default().push(service);
        }
        Vec::from_iter(nodes)
    };
    let places = match rule {
        PlacementRule::Apart { services, .. } => {
            by_node(services).into_iter().filter(|(_, there)| there.len() > 1).collect()
        }
        PlacementRule::Together { services } => Some(by_node(services)).filter(|nodes| nodes.len() > 1)?,
        PlacementRule::Require { service, condition } | PlacementRule::Prefer { service, condition } => {
            if condition.is_met_by(conf.node(owner(service)?)?) {
                Vec::new()
            } else {
                by_node(std::slice::from_ref(service))
            }
        }
    };
    let place = |(node, there): &(&NodeName, Vec<String>)| {
        Text::from(sentence!("{services} on {node}", services = there.join(", "), node = *node))
    };
    (!places.is_empty()).then(|| Text::clauses(places.iter().map(place)))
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

    fn has(&self, field: &str, service: &str) -> bool {
        self.sent.iter().any(|(name, value)| name == field && value == service)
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
