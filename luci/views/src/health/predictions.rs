//! Pages that explain the state of a service check by check, and predict the effect of changes. All sentences come from
//! the engine.

use std::collections::BTreeMap;

use askama::Template;
use backend::app::health::predictions::MemberResponse;
use backend::language::filters;
use model::conf::changes::delta::{Delta, ServiceChange, ServiceDelta};
use model::ids::{NodeName, ResourceName, ServiceName};
use model::placement::why::{Explanation, NodeEligibility, NodeExplanation, Prediction, Test, TestOutcome};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::Text;
use model::status::ClusterStatus;

use super::readiness;
use crate::components::badge::{self, Badge, Kind};
use crate::layout::header::HeadPanel;
use crate::resources::kinds::kind_title;
use crate::{Shell, time};

const NOT_CONFIGURED: Badge = Badge { kind: Kind::Off, word: "not configured" };

/// A check and its result.
#[derive(Debug)]
pub struct TestLine {
    pub badge: Badge,
    pub name: &'static str,
    pub text: Text,
}

impl TestLine {
    fn new(test: &Test) -> Self {
        let badge = match test.outcome() {
            TestOutcome::Passes => Badge { kind: Kind::Ok, word: "yes" },
            TestOutcome::Blocks => Badge { kind: Kind::Bad, word: "no" },
            TestOutcome::Told => Badge { kind: Kind::Off, word: "info" },
            TestOutcome::Unknown => badge::UNKNOWN,
        };
        Self { badge, name: test.name(), text: test.sentence().into() }
    }
}

fn lines(tests: &[Test]) -> Vec<TestLine> {
    tests.iter().map(TestLine::new).collect()
}

/// All checks for one node.
#[derive(Debug)]
pub struct NodeVerdict {
    pub node: String,
    pub verdict: Badge,
    /// Rank among the candidates.
    pub rank: Option<u32>,
    pub tests: Vec<TestLine>,
}

impl NodeVerdict {
    fn new(node: &NodeExplanation) -> Self {
        let (verdict, rank) = match node.verdict {
            NodeEligibility::Owner => (Badge { kind: Kind::Ok, word: "owner" }, None),
            NodeEligibility::Candidate { rank: 1 } => (Badge { kind: Kind::Busy, word: "next choice" }, Some(1)),
            NodeEligibility::Candidate { rank } => (Badge { kind: Kind::Off, word: "candidate" }, Some(rank)),
            NodeEligibility::MayNot => (Badge { kind: Kind::Warn, word: "cannot run it" }, None),
        };
        Self { node: node.node.to_string(), verdict, rank, tests: lines(&node.checks()) }
    }
}

/// The member that answered, and when.
#[derive(Debug, Clone)]
pub struct PredictionSource {
    pub by: String,
    pub at: String,
}

impl PredictionSource {
    fn of<T>(told: &MemberResponse<T>) -> Self {
        Self { by: told.by.to_string(), at: time(told.at) }
    }
}

/// The explanation for one service.
#[derive(Debug)]
pub struct ServiceExplanationView {
    pub service: String,
    pub state: Badge,
    pub owner: Option<String>,
    pub reason: Text,
    pub tests: Vec<TestLine>,
    pub nodes: Vec<NodeVerdict>,
    pub source: PredictionSource,
}

impl ServiceExplanationView {
    pub fn new(told: &MemberResponse<Explanation>) -> Self {
        let Explanation { service, state, owner, nodes, .. } = &told.what;
        Self {
            service: service.to_string(),
            state: badge::service(*state),
            owner: owner.as_ref().map(ToString::to_string),
            reason: told.what.cause().into(),
            tests: lines(&told.what.checks()),
            nodes: nodes.iter().map(NodeVerdict::new).collect(),
            source: PredictionSource::of(told),
        }
    }
}

/// Why a service runs on its node and not on another.
#[derive(Debug, Template)]
#[template(path = "predictions/service.html")]
pub struct WhyPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub cluster: String,
    pub service: String,
    /// The engine's answer, or why there is none.
    pub why: Result<ServiceExplanationView, Text>,
}

/// A service from the point of view of one node.
#[derive(Debug)]
pub struct ServiceOnNode {
    pub service: String,
    pub state: Badge,
    pub owner: Option<String>,
    pub verdict: NodeVerdict,
}

/// All services from the point of view of one node.
#[derive(Debug)]
pub struct NodeExplanationView {
    pub services: Vec<ServiceOnNode>,
    pub source: PredictionSource,
}

impl NodeExplanationView {
    pub fn new(node: &NodeName, told: &MemberResponse<Vec<Explanation>>) -> Self {
        let services = told.what.iter().filter_map(|explanation| {
            let verdict = explanation.nodes.iter().find(|known| known.node == *node)?;
            Some(ServiceOnNode {
                service: explanation.service.to_string(),
                state: badge::service(explanation.state),
                owner: explanation.owner.as_ref().map(ToString::to_string),
                verdict: NodeVerdict::new(verdict),
            })
        });
        Self { services: services.collect(), source: PredictionSource::of(told) }
    }
}

/// Why each service runs or does not run on a node.
#[derive(Debug, Template)]
#[template(path = "predictions/node.html")]
pub struct NodeWhyPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub cluster: String,
    pub node: String,
    pub why: Result<NodeExplanationView, Text>,
}

/// A service before and after.
#[derive(Debug)]
pub struct ChangeLine {
    pub service: String,
    pub from: Text,
    pub to: Badge,
    pub on: Text,
    pub because: Text,
}

/// A predicted step.
#[derive(Debug)]
pub struct StepLine {
    pub text: Text,
    pub because: Option<Text>,
}

/// The predicted steps and their result.
#[derive(Debug)]
pub struct PredictionView {
    pub refused: Option<Text>,
    pub steps: Vec<StepLine>,
    pub changes: Vec<ChangeLine>,
    pub source: PredictionSource,
}

impl PredictionView {
    pub fn new(told: &MemberResponse<Prediction>) -> Self {
        let Prediction { refused, steps, changes } = &told.what;
        let changes = changes.iter().map(|change| ChangeLine {
            service: change.service.to_string(),
            from: place(&change.from),
            to: match change.to.0 {
                ServiceState::Uninitialized => NOT_CONFIGURED,
                state => badge::service(state),
            },
            on: change.to.1.as_ref().map(|node| sentence!("on {node}", node).into()).unwrap_or_default(),
            because: change.reason.sentence().into(),
        });
        let steps = steps.iter().map(|step| StepLine {
            text: step.text.clone(),
            because: step.reason.as_ref().map(|reason| reason.sentence().into()),
        });
        Self {
            refused: refused.as_ref().map(|refusal| match &refusal.text {
                text if text.is_empty() => refusal.code.text().into(),
                text => text.clone(),
            }),
            steps: steps.collect(),
            changes: changes.collect(),
            source: PredictionSource::of(told),
        }
    }
}

fn place((state, owner): &(ServiceState, Option<NodeName>)) -> Text {
    match (state, owner) {
        (ServiceState::Uninitialized, None) => "not configured".into(),
        (state, Some(owner)) => sentence!("{state} on {owner}", state = state.name(), owner).into(),
        (state, None) => state.name().into(),
    }
}

/// An assumption and its predicted result, or why there is none.
#[derive(Debug)]
pub struct WhatIf {
    /// The assumption as a sentence.
    pub assumed: Text,
    pub predicted: Result<PredictionView, Text>,
}

/// Possible assumptions, with the selected ones.
#[derive(Debug, Clone, Default)]
pub struct Question {
    pub lost: String,
    pub service: String,
    pub verb: String,
    pub node: String,
    pub draft: bool,
}

impl Question {
    pub fn is_lost(&self, node: &str) -> bool {
        self.lost == node
    }

    pub fn is_service(&self, service: &str) -> bool {
        self.service == service
    }

    pub fn is_verb(&self, verb: &str) -> bool {
        self.verb == verb
    }

    pub fn is_node(&self, node: &str) -> bool {
        self.node == node
    }
}

/// The "what if" page.
#[derive(Debug, Template)]
#[template(path = "predictions/what_if.html")]
pub struct WhatIfPage {
    pub verdict: readiness::VerdictPanel,
    pub shell: Shell,
    pub head: HeadPanel,
    pub cluster: String,
    pub nodes: Vec<String>,
    pub services: Vec<String>,
    pub verbs: &'static [&'static str],
    pub question: Question,
    /// `None` if no assumption is selected.
    pub what_if: Option<WhatIf>,
}

/// Effects of a version on the resources of one service.
#[derive(Debug)]
pub struct EffectLine {
    pub service: String,
    pub badge: Badge,
    /// Effects as labelled lists.
    pub lists: Vec<(&'static str, Text)>,
}

/// Effects of a version on the resources of running services.
pub fn effects(delta: &Delta, status: Option<&ClusterStatus>) -> Vec<EffectLine> {
    let is_frozen = |it: &ServiceDelta| status.and_then(|status| status.service(&it.name)).is_some_and(|it| it.frozen);
    let line = |service: &ServiceDelta| match is_stopped(status, &service.name) {
        true => {
            let word = if service.change == ServiceChange::Removed { "removed" } else { "stays stopped" };
            EffectLine { service: service.name.to_string(), badge: Badge { kind: Kind::Off, word }, lists: Vec::new() }
        }
        false if is_frozen(service) && service.change == ServiceChange::Changed && !service.tree.is_quiet() => {
            EffectLine { badge: Badge { kind: Kind::Off, word: "frozen, changes when unfrozen" }, ..effect(service) }
        }
        false => effect(service),
    };
    delta.services.iter().map(line).collect()
}

/// Whether the service is known to run nowhere.
pub fn is_stopped(status: Option<&ClusterStatus>, service: &ServiceName) -> bool {
    status.and_then(|status| status.service(service)).is_some_and(|it| it.owner.is_none() && it.running_on().is_empty())
}

/// `IP address 192.0.2.10` for `ip:192.0.2.10`.
pub fn resource_title(resource: &ResourceName) -> Text {
    match resource.as_str().split_once(':') {
        Some((kind, name)) => sentence!("{what} {name}", what = kind_title(kind), name).into(),
        None => resource.as_str().into(),
    }
}

fn effect(service: &ServiceDelta) -> EffectLine {
    let badge = match service.change {
        ServiceChange::Added { starts: true } => Badge { kind: Kind::Ok, word: "new, will start" },
        ServiceChange::Added { starts: false } => Badge { kind: Kind::Off, word: "new, stays stopped" },
        ServiceChange::Removed => Badge { kind: Kind::Warn, word: "removed, will stop" },
        ServiceChange::Changed if service.tree.is_quiet() => Badge { kind: Kind::Ok, word: "keeps running" },
        ServiceChange::Changed => Badge { kind: Kind::Warn, word: "partial restart" },
    };
    let tree = &service.tree;
    let lists = [("Stops", &tree.stop), ("Starts", &tree.start), ("Reconfigures", &tree.reconfigure)];
    let lists = lists.into_iter().filter(|(_, names)| !names.is_empty());
    let join = |names: &[ResourceName]| Text::list(names.iter().map(resource_title));
    EffectLine {
        service: service.name.to_string(),
        badge,
        lists: lists.map(|(what, names)| (what, join(names))).collect(),
    }
}

/// The part of the draft review that predicts the effects.
#[derive(Debug)]
pub struct DraftPrediction {
    /// A changed failover domain prefers another node for a running service.
    pub prefers_other_node: bool,
    pub effects: Vec<EffectLine>,
    pub predicted: Result<PredictionView, Text>,
}

/// What a draft does to one service: to its resources, and to where it runs.
#[derive(Debug)]
pub struct ServiceOutcome<'a> {
    pub service: &'a str,
    pub effect: Option<&'a EffectLine>,
    pub change: Option<&'a ChangeLine>,
}

impl ServiceOutcome<'_> {
    /// The prediction is more exact than the configuration, except for a service that no longer exists.
    pub fn predicted(&self) -> Option<&ChangeLine> {
        self.change.filter(|change| change.to != NOT_CONFIGURED || self.effect.is_none())
    }
}

impl DraftPrediction {
    pub fn refusal(&self) -> Option<&Text> {
        self.predicted.as_ref().ok()?.refused.as_ref()
    }

    pub fn outcomes(&self) -> Vec<ServiceOutcome<'_>> {
        let changes = self.predicted.as_ref().map_or(&[][..], |predicted| &predicted.changes);
        let mut outcomes = BTreeMap::new();
        for effect in &self.effects {
            let service = effect.service.as_str();
            outcomes.insert(service, ServiceOutcome { service, effect: Some(effect), change: None });
        }
        for change in changes {
            let service = change.service.as_str();
            outcomes.entry(service).or_insert(ServiceOutcome { service, effect: None, change: None }).change =
                Some(change);
        }
        outcomes.into_values().collect()
    }
}
