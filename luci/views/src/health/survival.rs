//! Weak points: their page, and their part of a draft's review.

use askama::Template;
use backend::app::health::survival::WeakPointChanges;
use backend::language::filters;
use model::detection::forecast::Forecast;
use model::sentence::Text;
use model::survival::{Fault, Survival, WeakPoint};

use super::readiness;
use crate::Shell;
use crate::components::badge::{Badge, Kind};
use crate::layout::header::HeadPanel;
use crate::layout::weak_point::WeakPointLine;

/// The result for single failures.
#[derive(Debug)]
pub struct SurvivalSummary {
    pub badge: Badge,
    pub headline: Text,
}

/// The time until recovery begins after one kind of failure.
#[derive(Debug)]
pub struct TimeLine {
    pub failure: Text,
    pub time: Text,
    /// How the failure is detected and fenced.
    pub how: Text,
}

impl TimeLine {
    fn new(forecast: &Forecast) -> Self {
        let how = forecast.recovery.as_ref().map(|recovery| recovery.how().into()).unwrap_or_default();
        Self { failure: forecast.failure.title().into(), time: forecast.time().into(), how }
    }
}

impl SurvivalSummary {
    fn new(survival: &Survival) -> Self {
        let first = survival.single().next();
        let badge = match (first, survival.services) {
            (Some(_), _) => Badge { kind: Kind::Warn, word: "outage predicted" },
            (None, 0) => Badge { kind: Kind::Off, word: "nothing to try" },
            (None, _) if survival.some_are_down => Badge { kind: Kind::Warn, word: "outage predicted" },
            (None, _) => Badge { kind: Kind::Ok, word: "protected" },
        };
        Self { badge, headline: survival.headline().into() }
    }
}

/// The answer of a member.
#[derive(Debug)]
pub struct SurvivalView {
    pub verdict: SurvivalSummary,
    pub single: Vec<WeakPointLine>,
    pub pairs: Vec<WeakPointLine>,
    pub survived_heading: Text,
    pub survived: Vec<Text>,
    /// By node.
    pub times: Vec<(String, Vec<TimeLine>)>,
}

impl SurvivalView {
    pub fn new(survival: &Survival) -> Self {
        let pairs = survival.weak_points.iter().filter(|point| matches!(point.failure, Fault::Pair { .. }));
        let survived = survival.survived.iter().filter(|_| survival.services > 0);
        let by_node = survival.forecasts.chunk_by(|one, next| one.node == next.node);
        Self {
            verdict: SurvivalSummary::new(survival),
            single: survival.single().map(WeakPointLine::new).collect(),
            pairs: pairs.map(WeakPointLine::new).collect(),
            survived_heading: survival.survived_heading().into(),
            survived: survived.map(|fault| fault.sentence().into()).collect(),
            times: by_node.map(|all| (all[0].node.to_string(), all.iter().map(TimeLine::new).collect())).collect(),
        }
    }
}

#[derive(Debug, Template)]
#[template(path = "survival/survival.html")]
pub struct SurvivalPage {
    pub verdict: readiness::VerdictPanel,
    pub shell: Shell,
    pub head: HeadPanel,
    pub root: String,
    /// Whether pairs of nodes were requested.
    pub with_pairs: bool,
    pub tried: Result<SurvivalView, Text>,
}

/// The weak points that a draft creates and removes.
#[derive(Debug, Template)]
#[template(path = "survival/draft.html")]
pub struct DraftWeakPoints {
    pub is_known: bool,
    pub created: Vec<WeakPointLine>,
    pub removed: Vec<WeakPointLine>,
}

impl DraftWeakPoints {
    pub fn new(changes: Option<WeakPointChanges>) -> Self {
        let is_known = changes.is_some();
        let WeakPointChanges { created, removed } = changes.unwrap_or_default();
        let lines = |points: &[WeakPoint]| points.iter().map(WeakPointLine::new).collect();
        Self { is_known, created: lines(&created), removed: lines(&removed) }
    }
}
