//! The page of a failover domain: its status, and the form with its preview.

use askama::Template;
use backend::language::filters;
use backend::url::part;
use model::conf::types::{Conf, Domain};
use model::ids::NodeName;
use model::placement::course::FailoverOrder;
use model::placement::losses::{Loss, LossOutcome};
use model::sentence;
use model::sentence::Text;

use crate::Shell;
use crate::components::domain_node::DomainNode;
use crate::components::form_errors::FormErrors;
use crate::components::preferred::MovesPanel;
use crate::health::predictions::WhatIf;
use crate::layout::header::HeadPanel;
use crate::lists::List;
use crate::lists::domains::OrderPanel;

/// A line of the preview counts the further services.
const SERVICES_SHOWN: usize = 4;

/// What an existing domain does now.
#[derive(Debug)]
pub struct DomainStatus {
    pub moves: MovesPanel,
    pub order: OrderPanel,
    pub services: List,
    /// The predicted result of a node failure.
    pub if_lost: Option<WhatIf>,
}

#[derive(Debug, Template)]
#[template(path = "domains/domain.html")]
pub struct DomainPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub cluster: String,
    pub existing: Option<String>,
    pub name: String,
    pub ordered: bool,
    pub restricted: bool,
    pub nofailback: bool,
    pub nodes: Vec<DomainNode>,
    pub used_by: Vec<String>,
    /// A change is then previewed first.
    pub has_running_service: bool,
    /// Where the domain's services run as nodes fail, based on the current form values.
    pub preview: DomainPreview,
    /// Where the domain's services run after one or two nodes fail.
    pub losses: Vec<LossLine>,
    /// Notes about settings that may not work as intended.
    pub notes: Vec<Text>,
    /// `None` for a new domain.
    pub status: Option<DomainStatus>,
    /// The predicted result of the form values.
    pub what_if: Option<WhatIf>,
    pub base: String,
    pub errors: FormErrors,
}

impl DomainPage {
    fn has_equal_priorities(&self) -> bool {
        !self.ordered && self.nodes.windows(2).all(|pair| pair[0].priority == pair[1].priority)
    }

    /// Path for deleting the domain.
    pub fn delete_action(&self) -> String {
        let name = self.existing.as_deref().unwrap_or_default();
        format!("/clusters/{}/failover-domains/{}/delete", part(&self.cluster), part(name))
    }
}

/// Where the services of a failover domain run.
#[derive(Debug)]
pub struct DomainPreview {
    pub stages: Vec<PreviewStage>,
    pub comes_back_to: Option<String>,
    /// The second choice, from which the service may fail back.
    pub second: Option<String>,
}

impl DomainPreview {
    pub fn new(course: &FailoverOrder) -> Self {
        let list = |names: &[NodeName]| names.iter().map(NodeName::as_str).collect::<Vec<_>>().join(", ");
        let stages = course.stages.iter().map(|stage| PreviewStage {
            lost: list(&stage.lost),
            chosen: list(&stage.chosen),
            several: stage.chosen.len() > 1,
            nodes: stage.nodes.iter().map(|(node, judged)| (node.to_string(), judged.why.sentence().into())).collect(),
        });
        Self {
            stages: stages.collect(),
            comes_back_to: course.comes_back_to.as_ref().map(ToString::to_string),
            second: course.stages.get(1).and_then(|stage| stage.chosen.first()).map(ToString::to_string),
        }
    }
}

/// The domain's choice after some nodes have failed.
#[derive(Debug)]
pub struct PreviewStage {
    /// Failed nodes; empty if all nodes are online.
    pub lost: String,
    /// Empty if no node can run the service.
    pub chosen: String,
    /// Whether the load decides between several nodes.
    pub several: bool,
    pub nodes: Vec<(String, Text)>,
}

/// What happens to the services of a domain when nodes fail.
#[derive(Debug)]
pub struct LossLine {
    pub lost: String,
    pub votes_left: u32,
    pub votes_expected: u32,
    pub quorate: bool,
    pub fates: Vec<FailoverLine>,
}

impl LossLine {
    /// `known`: whether a service uses the domain.
    pub fn new(loss: &Loss, known: bool) -> Self {
        let list = |names: &[NodeName]| names.iter().map(NodeName::as_str).collect::<Vec<_>>().join(", ");
        let mut groups: Vec<(&LossOutcome, Vec<&str>)> = Vec::new();
        for (service, fate) in &loss.fates {
            match groups.iter_mut().find(|(other, _)| *other == fate) {
                Some((_, services)) => services.push(service.bare()),
                None => groups.push((fate, vec![service.bare()])),
            }
        }
        let fates = groups.into_iter().map(|(fate, services)| FailoverLine {
            service: if known { services[..services.len().min(SERVICES_SHOWN)].join(", ") } else { String::new() },
            more: services.len().saturating_sub(SERVICES_SHOWN),
            stays: matches!(fate, LossOutcome::Stays { .. }),
            on: match fate {
                LossOutcome::Stays { on } => on.to_string(),
                LossOutcome::Goes { to } => list(to),
                LossOutcome::Nowhere => String::new(),
            },
        });
        Self {
            lost: list(&loss.lost),
            votes_left: loss.votes_left,
            votes_expected: loss.votes_expected,
            quorate: loss.quorate,
            fates: fates.collect(),
        }
    }
}

/// Where some services run after the failure.
#[derive(Debug)]
pub struct FailoverLine {
    /// Empty if the domain has no service yet; the result then applies to any service.
    pub service: String,
    /// Number of further services with the same outcome.
    pub more: usize,
    pub stays: bool,
    /// Empty if no node can run the service.
    pub on: String,
}

/// Notes about a domain that may not work as intended.
pub fn domain_notes(conf: &Conf, domain: &Domain, used: bool) -> Vec<Text> {
    let mut notes: Vec<Text> = Vec::new();
    let present = domain.nodes.iter().filter(|(name, _)| conf.node(name).is_some()).count();
    let gone = domain.nodes.iter().filter(|(name, _)| conf.node(name).is_none());
    notes.extend(gone.map(|(name, _)| {
        Text::from(sentence!("{name} is no longer in this cluster. Remove it from the domain.", name))
    }));
    if domain.restricted && present == 1 {
        notes.push("This domain is restricted to one node: if that node fails, its services stay down.".into());
    }
    if domain.restricted && present == 0 {
        notes.push("This domain is restricted but contains no nodes, so its services cannot run.".into());
    }
    let first = domain.nodes.first().map(|(_, priority)| priority);
    if domain.ordered && present > 1 && domain.nodes.iter().all(|(_, priority)| Some(priority) == first) {
        notes.push("All nodes have the same priority, so prioritizing has no effect.".into());
    }
    let uses = |service: &&model::conf::types::Service| {
        service.domain.as_ref().is_some_and(|name| name.as_str().eq_ignore_ascii_case(domain.name.as_str()))
    };
    let exclusive = conf.services.iter().filter(uses).filter(|service| service.exclusive > 0).count();
    let places = if domain.restricted { present } else { conf.nodes.len() };
    if exclusive > places {
        notes.push(
            sentence!(
                "Not enough nodes: {exclusive} exclusive services each need their own node, but the number of \
                     nodes available to this failover domain is only {places}.",
                exclusive,
                places
            )
            .into(),
        );
    }
    if !used && !domain.name.as_str().is_empty() {
        notes.push("No service uses this domain.".into());
    }
    notes
}
