//! The three questions for each enabled service: is it served, would it survive the loss of its node, and can its data
//! be restored? `unanswered` makes a problem of each answer that is not yes.

use schemars::JsonSchema;
use serde::Serialize;
use shared::ids::{ServiceName, Time};
use shared::sentence;
use shared::sentence::{Sentence, Text};
use shared::status::{ClusterStatus, FenceEvidence, FenceState, ServiceStatus};
use shared::text::ServiceState;

use super::problem::Kind;
use super::{Health, why};

/// The answers for one service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Readiness {
    pub service: ServiceName,
    pub served: Answer,
    pub survives: Answer,
    /// Absent without backups.
    pub restorable: Option<Answer>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "ReadinessAnswer")]
pub struct Answer {
    pub verdict: Verdict,
    pub evidence: Text,
    /// The time of the oldest part of the evidence. Absent if it is the present state.
    pub at: Option<Time>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum Verdict {
    Yes,
    No,
    Unknown,
}

impl Verdict {
    fn because(self, evidence: impl Into<Text>, at: Option<Time>) -> Answer {
        Answer { verdict: self, evidence: evidence.into(), at }
    }

    pub fn word(self) -> &'static str {
        match self {
            Self::Yes => "Yes",
            Self::No => "No",
            Self::Unknown => "Unknown",
        }
    }
}

impl Health {
    /// The answers for the enabled services of the status that this health was made from.
    pub fn readiness(&self, status: &ClusterStatus) -> Vec<Readiness> {
        let answers = |service: &ServiceStatus| Readiness {
            service: service.name.clone(),
            served: served(service),
            survives: survives(status, service),
            restorable: self.restorable(service),
        };
        status.services.iter().filter(|service| service.is_enabled()).map(answers).collect()
    }

    fn restorable(&self, service: &ServiceStatus) -> Option<Answer> {
        let tested = service.database.as_ref().filter(|it| it.backup().is_some())?.tested();
        let problem = self.problems.iter().find(|it| it.kind == Kind::Backup && it.services.contains(&service.name));
        Some(match (problem, tested) {
            (Some(problem), _) => Verdict::No.because(problem.summary.clone(), problem.since),
            (None, None) => Verdict::Unknown.because(sentence!("no restore has been tested"), None),
            (None, Some(_)) => Verdict::Yes.because(sentence!("a test restore has passed"), tested),
        })
    }
}

pub(super) fn served(service: &ServiceStatus) -> Answer {
    let nodes = Text::list(service.running_on().into_iter().map(|node| node.as_str().into()));
    let checked = service.checks.iter().flat_map(|check| &check.probes).map(|probe| probe.at).min();
    match service.checks.iter().find(|check| check.state.is_failed()) {
        Some(check) => Verdict::No.because(sentence!("client check {name} failed", name = check.name), checked),
        None if service.is_served() && checked.is_some() => {
            Verdict::Yes.because(sentence!("it runs on {nodes}, and its client checks pass", nodes), checked)
        }
        None if service.is_served() => {
            Verdict::Yes.because(sentence!("it runs on {nodes}, without a client check", nodes), None)
        }
        None if service.state == ServiceState::Started => {
            Verdict::Unknown.because(sentence!("its client checks have no result"), None)
        }
        None => Verdict::No
            .because(sentence!("it is {state}: {why}", state = service.state.name(), why = why(service)), None),
    }
}

pub(super) fn of_method(evidence: &FenceEvidence) -> Sentence {
    let FenceEvidence { node, devices, by, .. } = evidence;
    let by = by.as_ref().unwrap_or(node);
    match evidence.state {
        FenceState::Answered => sentence!("{devices} answered {by}", devices, by),
        FenceState::Armed => sentence!("{devices} is armed on {node}", devices, node),
        FenceState::Used => sentence!("{devices} has fenced {node} before", devices, node),
        FenceState::Silent | FenceState::Unknown => {
            sentence!("{devices} does not answer {by}, or rejects the login", devices, by)
        }
    }
}

pub(super) fn survives(status: &ClusterStatus, service: &ServiceStatus) -> Answer {
    let unknown = |why: Sentence| Verdict::Unknown.because(why, None);
    let (Some(cluster), Some(evidence)) = (&status.evidence, &service.evidence) else {
        return unknown(sentence!("the release on the reporting node collects no evidence"));
    };
    if !evidence.is_predicted {
        return unknown(sentence!("there is no prediction yet"));
    }
    if let Some(point) = &evidence.weak_point {
        return Verdict::No.because(point.why(), None);
    }
    let Some(node) = &service.owner else { return Verdict::Yes.because(sentence!("another copy keeps running"), None) };
    if let Some(method) = cluster.fails_to_fence(node) {
        return Verdict::No.because(of_method(method), method.at);
    }
    if let Some(why) = evidence.failed_everywhere() {
        return Verdict::No.because(why, evidence.standbys.first().and_then(|trial| trial.at));
    }
    match (evidence.successor(), cluster.fences(node)) {
        (None, _) => unknown(sentence!("no standby has reported a trial")),
        (_, None) => unknown(sentence!("no fence device of {node} has answered", node)),
        (Some(trial), Some(method)) => {
            let both = [sentence!("the trial on {node} passed", node = trial.node), of_method(method)];
            Verdict::Yes.because(Text::clauses(both.map(Text::from)), trial.at.into_iter().chain(method.at).min())
        }
    }
}
