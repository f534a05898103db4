//! The three questions for each enabled service: is it served, would it survive the loss of its node, and can its data
//! be restored? `unanswered` makes a problem of each answer that is not yes.

use model::ids::{ServiceName, Time};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::Text;
use model::status::{
    AddressFault, AddressReason, CheckCode, CheckResult, CheckState, ClusterStatus, Protection, ServiceStatus,
    trial_key, unanswered,
};
use model::survival::WeakPointCause;
use schemars::JsonSchema;
use serde::Serialize;

use super::problem::{Problem, ProblemKind};
use super::survives::survives;
use super::without_fencing::unknown_owner;
use super::{Health, why};

/// The answers for one service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Readiness {
    pub service: ServiceName,
    pub served: ReadinessAnswer,
    pub survives: ReadinessAnswer,
    /// Absent without backups.
    pub restorable: Option<ReadinessAnswer>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct ReadinessAnswer {
    pub verdict: ReadinessStatus,
    pub evidence: Text,
    /// The time of the oldest part of the evidence. Absent if it is the present state.
    pub at: Option<Time>,
    /// The known exceptions to a "yes".
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unless: Vec<Text>,
    /// The checks behind the answer, including those that were not made.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<CheckResult>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_run: Option<LastRun>,
    /// An administrator has accepted the risks behind a "no".
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub accepted: bool,
}

/// Whether and when the standby has really run the service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(inline)]
pub struct LastRun {
    pub text: Text,
    pub at: Option<Time>,
    /// Runs it there again.
    pub command: String,
}

impl ReadinessAnswer {
    /// What follows "Yes,".
    pub fn exception(&self) -> Option<Text> {
        unless(&self.unless)
    }

    pub fn not_checked(&self) -> Vec<&Text> {
        let open =
            self.checks.iter().filter(|it| it.state == CheckState::NotChecked && self.verdict == ReadinessStatus::Yes);
        open.map(|check| &check.text).collect()
    }
}

/// The one wording of exceptions.
pub fn unless(cases: &[Text]) -> Option<Text> {
    let cases = Text::join(cases, |first, rest| sentence!("{first}, or {rest}", first, rest));
    (!cases.is_empty()).then(|| sentence!("unless {cases}", cases).into())
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
#[schemars(rename = "Verdict")]
pub enum ReadinessStatus {
    Yes,
    No,
    Unknown,
}

impl ReadinessStatus {
    pub(super) fn because(self, evidence: impl Into<Text>, at: Option<Time>) -> ReadinessAnswer {
        ReadinessAnswer {
            verdict: self,
            evidence: evidence.into(),
            at,
            unless: Vec::new(),
            checks: Vec::new(),
            last_run: None,
            accepted: false,
        }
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
            survives: self.survives(status, service),
            restorable: self.restorable(service),
        };
        status.services.iter().filter(|service| service.is_enabled()).map(answers).collect()
    }

    fn survives(&self, status: &ClusterStatus, service: &ServiceStatus) -> ReadinessAnswer {
        let mut answer = survives(status, service);
        let untested = self.problems.iter().chain(&self.accepted).filter(|it| it.kind == ProblemKind::FencingUntested);
        let is_untested = untested.flat_map(|it| &it.nodes).any(|node| service.owner.as_ref() == Some(node));
        if is_untested && !service.skips_fencing() && answer.verdict == ReadinessStatus::Yes {
            answer.unless.push(sentence!("fencing, which has not been tested, fails").into());
        }
        answer.accepted = answer.verdict == ReadinessStatus::No && self.has_accepted(service, &answer.checks);
        answer
    }

    /// Whether the weak point of a service is accepted, or else each of these checks that has failed.
    fn has_accepted(&self, service: &ServiceStatus, checks: &[CheckResult]) -> bool {
        let of_kind = |kind| self.accepted.iter().filter(move |it| it.kind == kind);
        let is_accepted = |check: &CheckResult| {
            let keys = [check.key(&service.name), trial_key(&service.name, &check.node)];
            let is_of_device =
                |it: &Problem| check.code == CheckCode::FenceDevice && super::is_of_method(&it.key, &check.subject);
            of_kind(ProblemKind::Failover).any(|it| keys.contains(&it.key) || is_of_device(it))
        };
        match service.evidence.as_ref().and_then(|it| it.weak_point.as_ref()).map(|point| &point.cause) {
            Some(WeakPointCause::NoFenceMethod { node }) => {
                of_kind(ProblemKind::NoFenceMethod).any(|it| it.nodes.contains(node))
            }
            Some(_) => of_kind(ProblemKind::WeakPoint).any(|it| it.services.contains(&service.name)),
            None => {
                let mut failed = checks.iter().filter(|check| check.state == CheckState::Failed).peekable();
                failed.peek().is_some() && failed.all(is_accepted)
            }
        }
    }

    fn restorable(&self, service: &ServiceStatus) -> Option<ReadinessAnswer> {
        let tested = service.database.as_ref().filter(|it| it.backup().is_some())?.tested();
        let problem =
            self.problems.iter().find(|it| it.kind == ProblemKind::Backup && it.services.contains(&service.name));
        Some(match (problem, tested) {
            (Some(problem), _) => ReadinessStatus::No.because(problem.summary.clone(), problem.since),
            (None, None) => ReadinessStatus::Unknown.because(sentence!("no restore has been tested"), None),
            (None, Some(_)) => ReadinessStatus::Yes.because(sentence!("a test restore has passed"), tested),
        })
    }
}

/// A client check only reads, so it passes on such a database.
fn write_refusal(service: &ServiceStatus) -> Option<Text> {
    let database = service.database.as_deref().filter(|_| service.state == ServiceState::Started)?;
    let figures = &database.copy(database.primary.as_ref()?)?.figures;
    match figures.write_error.as_ref().or(figures.write_refusal.as_ref()) {
        Some(why) => Some(why.into()),
        None if database.protection == Protection::CommitsWait => {
            Some(sentence!("no replica is confirming committed transactions").into())
        }
        None => None,
    }
}

pub(super) fn served(service: &ServiceStatus) -> ReadinessAnswer {
    if let Some(node) = service.cut_off_owner() {
        return ReadinessStatus::Unknown.because(AddressReason::StillAnswers.sentence(node), None);
    }
    if let Some((why, _)) = unknown_owner(service).filter(|_| service.state == ServiceState::Recoverable) {
        return ReadinessStatus::Unknown.because(why, None);
    }
    match (service.address_fault, &service.owner) {
        (Some(AddressFault::Stranger), _) => {
            return ReadinessStatus::No.because(sentence!("another machine also answers for its floating IP"), None);
        }
        (Some(AddressFault::OwnerUnanswered), Some(node)) => {
            return ReadinessStatus::Unknown.because(unanswered(node), None);
        }
        _ => {}
    }
    if let Some(why) = write_refusal(service) {
        return ReadinessStatus::No.because(sentence!("it refuses writes: {why}", why), None);
    }
    let nodes = Text::list(service.running_on().into_iter().map(|node| node.as_str().into()));
    let checked = service.checks.iter().flat_map(|check| &check.probes).map(|probe| probe.at).min();
    match service.checks.iter().find(|check| check.state.is_failed()) {
        Some(check) => ReadinessStatus::No.because(sentence!("client check {name} failed", name = check.name), checked),
        None if service.is_served() && checked.is_some() => {
            ReadinessStatus::Yes.because(sentence!("it runs on {nodes}, and its client checks pass", nodes), checked)
        }
        None if service.is_served() => {
            ReadinessStatus::Yes.because(sentence!("it runs on {nodes}, without a client check", nodes), None)
        }
        None if service.state == ServiceState::Started => {
            ReadinessStatus::Unknown.because(sentence!("its client checks have no result"), None)
        }
        None => ReadinessStatus::No
            .because(sentence!("it is {state}: {why}", state = service.state.name(), why = why(service)), None),
    }
}
