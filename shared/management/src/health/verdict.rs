//! The one answer to "Is it ready?". Its page, the overview and `clustat --ready` show it, and add nothing to it.

use model::sentence;
use model::sentence::Text;
use model::status::ClusterStatus;
use serde::Serialize;

use super::Health;
use super::problem::{Problem, ProblemKind};
use super::questions::{Readiness, ReadinessStatus, unless};

const EXCEPTIONS_MAX: usize = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClusterVerdict {
    Ready,
    /// Nothing is known to fail, but fencing is untested, evidence is overdue, or nodes differ.
    Unproven,
    /// A service would stay down, and an administrator has accepted that.
    AcceptedRisk,
    NotReady,
    Unknown,
}

impl ClusterVerdict {
    pub fn word(self) -> &'static str {
        match self {
            Self::Ready => "Ready",
            Self::Unproven => "Not proven ready",
            Self::AcceptedRisk => "Not ready (accepted risk)",
            Self::NotReady => "Not ready",
            Self::Unknown => "Readiness unknown",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ClusterAnswer {
    pub verdict: ClusterVerdict,
    pub reason: Text,
    /// The known limits of a cluster that is ready.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unless: Vec<Text>,
}

impl ClusterAnswer {
    /// What follows "Services recover,".
    pub fn exception(&self) -> Option<Text> {
        unless(&self.unless)
    }
}

impl Health {
    /// `status`: the one that this health was made from, if a member reports one.
    pub fn answer(&self, status: Option<&ClusterStatus>) -> ClusterAnswer {
        let answer = |verdict, reason: &Text| ClusterAnswer { verdict, reason: reason.clone(), unless: Vec::new() };
        let services = status.map(|status| self.readiness(status)).unwrap_or_default();
        let with = |verdict| services.iter().find(|it| it.survives.verdict == verdict);
        let of_service = |it: &Readiness| {
            Text::from(sentence!("{service}: {failure}", service = it.service.bare(), failure = it.survives.evidence))
        };
        let is_doubt = |it: &Problem| {
            it.is_difference || matches!(it.kind, ProblemKind::FencingUntested | ProblemKind::NoEvidence)
        };
        if self.problems.iter().any(|it| it.kind == ProblemKind::Unknown) {
            return answer(ClusterVerdict::Unknown, &self.headline);
        }
        if !self.problems.iter().all(is_doubt) {
            return answer(ClusterVerdict::NotReady, &self.headline);
        }
        if let Some(service) = with(ReadinessStatus::No) {
            let is_accepted = service.survives.accepted;
            let verdict = if is_accepted { ClusterVerdict::AcceptedRisk } else { ClusterVerdict::NotReady };
            return answer(verdict, &of_service(service));
        }
        if !self.problems.is_empty() {
            return answer(ClusterVerdict::Unproven, &self.headline);
        }
        match with(ReadinessStatus::Unknown) {
            Some(service) => answer(ClusterVerdict::Unknown, &of_service(service)),
            None => ClusterAnswer { unless: exceptions(&services), ..answer(ClusterVerdict::Ready, &self.headline) },
        }
    }
}

fn exceptions(services: &[Readiness]) -> Vec<Text> {
    let mut all: Vec<Text> = Vec::new();
    for case in services.iter().flat_map(|service| &service.survives.unless) {
        if !all.contains(case) {
            all.push(case.clone());
        }
    }
    if all.len() > EXCEPTIONS_MAX {
        let count = all.split_off(EXCEPTIONS_MAX - 1).len();
        all.push(sentence!("one of {count} other exceptions applies", count).into());
    }
    all
}
