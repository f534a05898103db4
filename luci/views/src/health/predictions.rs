//! Pages that explain the state of a service check by check, and predict the effect of changes. All sentences come from
//! the engine.

use askama::Template;
use backend::app::health::predictions::MemberResponse;
use backend::language::filters;
use model::conf::changes::delta::{Delta, ServiceChange, ServiceDelta};
use model::ids::NodeName;
use model::placement::why::{Explanation, NodeEligibility, NodeExplanation, Prediction, Test, TestOutcome};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::Text;

use super::readiness;
use crate::components::badge::{self, Badge, Kind};
use crate::layout::header::HeadPanel;
use crate::{Shell, time};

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
                ServiceState::Uninitialized => Badge { kind: Kind::Off, word: "not configured" },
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
    pub lists: Vec<(&'static str, String)>,
}

/// Effects of a version on the resources of running services.
pub fn effects(delta: &Delta) -> Vec<EffectLine> {
    delta.services.iter().map(effect).collect()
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
    let lists = [
        ("stop", &tree.stop),
        ("start", &tree.start),
        ("reconfigure", &tree.reconfigure),
        ("keep running", &tree.keep),
    ];
    let lists = lists.into_iter().filter(|(_, names)| !names.is_empty());
    let join =
        |names: &[model::ids::ResourceName]| names.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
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
