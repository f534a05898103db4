//! The problems of a cluster, with buttons to resolve them.

use backend::app::Principal;
use backend::watcher::Snapshot;
use management::health::{Health, Problem, ProblemKind, Severity};
use model::ids::ServiceName;
use model::sentence;
use model::sentence::{Sentence, Text, Value};

use super::remedies::{Remedy, buttons, lacks_all_fencing};
use crate::components::age::Age;

/// A problem with its remedies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProblemView {
    pub problem: Problem,
    pub class: &'static str,
    pub text: Text,
    /// The cause, what happens next and what to do, as far as they are known.
    pub detail: Text,
    pub age: Option<Age>,
    pub remedies: Vec<Remedy>,
    /// The other failed checks of its service.
    pub related: Vec<Text>,
}

/// The service, if this is a failed check of one of its nodes. Such problems share a banner.
pub(crate) fn checked_service(problem: &Problem) -> Option<&ServiceName> {
    problem.services.first().filter(|_| problem.kind == ProblemKind::Failover)
}

impl ProblemView {
    /// The value of `data-test`.
    pub fn marker(&self) -> &'static str {
        match self.problem.kind {
            ProblemKind::NoFenceMethod => "unprotected",
            ProblemKind::FencingUntested => "unproven",
            _ => "trouble",
        }
    }

    pub fn new(cluster: &str, problem: Problem, snapshot: &Snapshot, who: &Principal) -> Self {
        let remedies = buttons(cluster, &problem, snapshot, who);
        let is_new = lacks_all_fencing(&problem, snapshot);
        let about_fencing =
            problem.advice.as_ref().and_then(Text::sentence).filter(|_| problem.kind == ProblemKind::NodeFailed);
        let advice = about_fencing.cloned().map(beside_button).or_else(|| problem.advice.clone());
        let details = [problem.plain_cause(), problem.next.as_ref(), advice.as_ref().filter(|_| !is_new)]
            .into_iter()
            .flatten()
            .cloned();
        Self {
            class: if problem.severity == Severity::Error { "bad" } else { "warn" },
            text: problem.summary.clone(),
            detail: details.reduce(followed_by).unwrap_or_default(),
            age: age_of(&problem),
            remedies,
            related: Vec::new(),
            problem,
        }
    }

    pub(crate) fn with_related(mut self, health: &Health) -> Self {
        let (own, Some(service)) = (&self.problem, checked_service(&self.problem)) else { return self };
        let line = |Problem { summary, cause, .. }: &Problem| match cause {
            Some(_) if *cause == own.cause => Text::from(sentence!("{summary}, for the same reason", summary)),
            Some(cause) => sentence!("{failure}: {cause}", failure = summary, cause).into(),
            None => summary.clone(),
        };
        let others = health.problems.iter().filter(|it| checked_service(it) == Some(service) && it.key != own.key);
        self.related = others.map(line).collect();
        self
    }
}

/// The class that gives a cause a capital letter. Many causes begin with a name, which must keep its case.
pub(crate) fn opening(cause: &Text) -> &'static str {
    const WORDS: &[&str] = &[
        "a",
        "all",
        "an",
        "another",
        "cannot",
        "client",
        "connection",
        "every",
        "it",
        "its",
        "no",
        "only",
        "port",
        "the",
        "there",
        "these",
        "this",
        "unexpected",
    ];
    let first = cause.split(' ').next().unwrap_or_default();
    if WORDS.contains(&first) { "clause" } else { "" }
}

/// A cause can be a clause without a full stop.
fn followed_by(first: Text, rest: Text) -> Text {
    if first.ends_with('.') { sentence!("{first} {rest}", first, rest).into() } else { Text::sentences([first, rest]) }
}

/// How long a problem has lasted. A failed use of a fence method is an event.
pub(crate) fn age_of(problem: &Problem) -> Option<Age> {
    problem.since.filter(|_| problem.kind != ProblemKind::FenceMethodFailed).map(Age::since)
}

/// The advice about a failed node without its commands.
pub fn beside_button(mut advice: Sentence) -> Text {
    // Another button edits the fence device.
    if advice.args.contains_key("devices")
        && let Some(Value::Sentence(plain)) = advice.args.get("advice").cloned()
    {
        advice = plain;
    }
    advice.id = advice.id.replace("run: fence_ack_manual {name}", "confirm it.").into();
    advice.into()
}
