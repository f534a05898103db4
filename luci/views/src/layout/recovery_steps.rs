//! The steps below the headline during an outage: what has happened, what the cluster is doing, and what follows.

use backend::app::memory::survival::PredictedStarts;
use backend::clock;
use backend::repo::history::events::Event;
use management::health::{Problem, ProblemKind};
use model::ids::Time;
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::{ClusterStatus, FencingStatus, FencingStep, NodeStatus};

use crate::components::badge::Kind;
use crate::components::moves::slowest_start_ms;

#[derive(Debug)]
pub struct Step {
    pub kind: Kind,
    pub title: Text,
    pub note: Note,
}

/// The line below the title of a step. The numbers are seconds, and count down.
#[derive(Debug)]
pub enum Note {
    Words(Text),
    /// The age of the problem.
    Age,
    Begins(i64),
    Retries(i64),
    Ends(i64),
}

fn step(kind: Kind, title: Sentence, note: Note) -> Step {
    Step { kind, title: title.into(), note }
}

/// Whole seconds until a time of the cluster, rounded up.
fn seconds_until(at: Time) -> i64 {
    ((clock::ms(at) - clock::now_ms()).max(0) + 999) / 1000
}

/// Empty unless the cluster works on the problem. `events` are sorted newest first.
pub(crate) fn steps(
    problem: &Problem,
    status: &ClusterStatus,
    events: &[Event],
    starts: &PredictedStarts,
) -> Vec<Step> {
    if problem.kind == ProblemKind::ServiceDown {
        return retry_steps(problem, status);
    }
    let node = problem.nodes.first().filter(|_| problem.kind == ProblemKind::NodeFailed);
    let node = node.and_then(|name| status.node(name));
    let Some((node, fencing)) = node.and_then(|node| Some((node, node.fencing.as_ref()?))) else { return Vec::new() };
    // The headline says what has become of the services, and none of them waits for these steps.
    if status.needs_no_fencing() {
        return Vec::new();
    }
    let first = match problem.planned {
        true => sentence!("Requested fencing of {name}", name = node.name),
        false => sentence!("{name} stopped responding", name = node.name),
    };
    let mut steps = vec![
        step(if problem.planned { Kind::Ok } else { Kind::Warn }, first, Note::Age),
        fencing_step(node, fencing, problem.advice.is_some()),
    ];
    steps.extend((!problem.services.is_empty()).then(|| start_step(problem, node, events, starts)));
    steps
}

fn retry_steps(problem: &Problem, status: &ClusterStatus) -> Vec<Step> {
    let retries = problem.services.iter().filter_map(|name| Some((status.service(name)?.next_attempt?, name.bare())));
    let Some((at, service)) = retries.min() else { return Vec::new() };
    vec![
        step(Kind::Warn, sentence!("{service} went down", service), Note::Age),
        step(Kind::Bad, sentence!("{service} could not be started", service), Note::Retries(seconds_until(at))),
    ]
}

/// `is_blocked`: the cluster cannot fence the node without an operator.
fn fencing_step(node: &NodeStatus, fencing: &FencingStatus, is_blocked: bool) -> Step {
    let name = &node.name;
    let words = |sentence: Sentence| Note::Words(sentence.into());
    let failures = fencing.last.as_ref().filter(|last| !last.succeeded).map(|last| last.attempt);
    let next = fencing.next_attempt_at.map(seconds_until);
    if is_blocked {
        let retry = next.map_or_else(|| words(sentence!("Trying again now")), Note::Retries);
        return match (fencing.step, failures) {
            (FencingStep::Unwitnessed, _) => step(Kind::Bad, sentence!("Waiting for {name} to reboot", name), retry),
            (FencingStep::NoMethod | FencingStep::NoQuorum, _) | (_, None) => {
                step(Kind::Bad, sentence!("Fencing is not possible"), words(sentence!("Waiting for an operator")))
            }
            (_, Some(..=1)) => step(Kind::Bad, sentence!("Fencing failed once"), retry),
            (_, Some(count)) => step(Kind::Bad, sentence!("Fencing failed {count} times", count), retry),
        };
    }
    let reset = node.watchdog.as_ref().and_then(|watchdog| watchdog.reset_at).map(seconds_until);
    let note = match (next, reset, &fencing.method) {
        (Some(seconds), ..) => Note::Begins(seconds),
        (None, Some(seconds), _) if failures.is_some() => {
            return step(Kind::Busy, sentence!("Waiting for the watchdog"), Note::Ends(seconds));
        }
        (None, Some(seconds), _) => Note::Ends(seconds),
        (None, None, Some(method)) => words(sentence!("With method {method}", method)),
        (None, None, None) => Note::Words(Text::default()),
    };
    step(Kind::Busy, sentence!("Fencing {name}", name), note)
}

fn start_step(problem: &Problem, node: &NodeStatus, events: &[Event], starts: &PredictedStarts) -> Step {
    let mut nodes: Vec<&str> = problem.services.iter().filter_map(|name| Some(starts.get(name)?.as_str())).collect();
    nodes.sort_unstable();
    nodes.dedup();
    let title = match nodes.as_slice() {
        [] | [_, _, _, _, ..] => sentence!("Services start on other nodes"),
        _ => sentence!("Start on {nodes}", nodes = nodes.join(", ")),
    };
    let note = match slowest_start_ms(events, &problem.services) {
        Some(ms) => sentence!("Takes about {time} after fencing", time = clock::seconds(ms)),
        None => sentence!("As soon as {name} is known to be off", name = node.name),
    };
    step(Kind::Off, title, Note::Words(note.into()))
}
