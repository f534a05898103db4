//! The problems of a cluster, with buttons to resolve them.

use std::collections::BTreeSet;

use backend::app::Principal;
use backend::watcher::Snapshot;
use management::health::{Health, Problem, ProblemKind, Severity};
use model::ids::ServiceName;
use model::sentence;
use model::sentence::{Sentence, Text, Value};
use model::status::{AdvisedCommand, TextParts};

use super::remedies::{Remedy, buttons};
use crate::components::age::Age;

/// A longer cause is cut off after two lines, and repeated in the fold.
const CAUSE_LETTERS_MAX: usize = 160;

/// A problem in its one shape: title, cause, remedy, and a fold with the rest. `overview/remedies.html` draws it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProblemView {
    pub problem: Problem,
    pub class: &'static str,
    pub cause: Option<Text>,
    /// What to do, or else what happens next.
    pub advice: Option<Text>,
    pub age: Option<Age>,
    pub remedies: Vec<Remedy>,
    /// The other nodes that cannot take over its service.
    pub related: Vec<Text>,
    /// Folded: what happens next, and the other findings about its service.
    pub notes: Vec<Text>,
    /// Folded.
    pub commands: Vec<AdvisedCommand>,
}

/// The service, if this is a failed check of one of its nodes. Such problems are shown as one.
pub(crate) fn checked_service(problem: &Problem) -> Option<&ServiceName> {
    problem.services.first().filter(|_| problem.kind == ProblemKind::Failover)
}

/// The gravest problem of each service stands for its other failed checks.
pub(crate) fn one_per_service<'a>(problems: impl Iterator<Item = &'a Problem>) -> impl Iterator<Item = &'a Problem> {
    let mut checked = BTreeSet::new();
    problems.filter(move |&problem| checked_service(problem).is_none_or(|service| checked.insert(service)))
}

fn cause_of(problem: &Problem) -> Option<TextParts> {
    // Without the first line of its error, a failed start or stop has no cause.
    let detail = if problem.kind == ProblemKind::ServiceDown { problem.cause.as_ref() } else { problem.plain_cause() };
    let cause = problem.reason(detail)?;
    Some(TextParts::of(&match problem.kind {
        // It is the bare error of the mail or webhook server.
        ProblemKind::Channel => sentence!("The last delivery failed: {error}", error = cause).into(),
        _ => cause,
    }))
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
        let about_fencing =
            problem.advice.as_ref().and_then(Text::sentence).filter(|_| problem.kind == ProblemKind::NodeFailed);
        let advice = about_fencing.cloned().map(beside_button).or_else(|| problem.advice.clone());
        let mut commands = Vec::new();
        let mut prose = |parts: TextParts| {
            commands.extend(parts.commands);
            parts.prose
        };
        let cause = cause_of(&problem).map(&mut prose);
        let advice = advice.as_ref().map(TextParts::of).map(&mut prose);
        let next = problem.next.as_ref().map(TextParts::of).map(&mut prose);

        let mut notes = Vec::from_iter(cause.clone().filter(is_long));
        let advice = match (next, advice) {
            (Some(next), Some(advice)) if cause.is_none() => Some(followed_by(next, advice)),
            (next, Some(advice)) => {
                notes.extend(next);
                Some(advice)
            }
            (next, None) => next,
        };
        Self {
            class: if problem.severity == Severity::Error { "bad" } else { "warn" },
            cause,
            advice,
            age: age_of(&problem),
            remedies: buttons(cluster, &problem, snapshot, who),
            related: Vec::new(),
            notes,
            commands,
            problem,
        }
    }

    pub(crate) fn with_related(mut self, health: &Health) -> Self {
        let Some(service) = checked_service(&self.problem) else { return self };
        let others = health.problems.iter().filter(|it| checked_service(it) == Some(service));
        for other in others.filter(|it| it.key != self.problem.key) {
            let summary = &other.summary;
            let line = match other.cause.as_ref().map(TextParts::of) {
                Some(_) if other.cause == self.problem.cause => {
                    sentence!("{summary}, for the same reason", summary).into()
                }
                Some(cause) => sentence!("{failure}: {cause}", failure = summary, cause = cause.prose).into(),
                None => summary.clone(),
            };
            if !other.is_difference && other.nodes != self.problem.nodes {
                self.related.push(summary.clone());
            }
            self.notes.push(line);
        }
        self
    }

    pub fn has_long_cause(&self) -> bool {
        self.cause.as_ref().is_some_and(is_long)
    }

    pub fn output(&self) -> Option<&str> {
        self.problem.agent.as_ref().map(|agent| agent.output.as_str()).filter(|output| !output.is_empty())
    }

    /// Advice such as "Run on node2:" is incomplete without its command.
    pub fn is_unfolded(&self) -> bool {
        !self.commands.is_empty() && self.advice.as_ref().is_some_and(|advice| advice.ends_with(':'))
    }

    /// The caption of the fold; `None` if there is nothing to fold.
    pub fn fold(&self) -> Option<&'static str> {
        match (self.notes.is_empty() && self.output().is_none(), self.commands.len()) {
            (true, 0) => None,
            (true, 1) => Some("Show the command"),
            (true, _) => Some("Show the commands"),
            (false, _) => Some("Details"),
        }
    }
}

fn is_long(cause: &Text) -> bool {
    cause.chars().count() > CAUSE_LETTERS_MAX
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
