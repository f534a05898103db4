//! The remedy for files that differ between nodes. A node proposes whose files to use without knowing the tests of the
//! other nodes, so the proposal is corrected here: it never spreads files that a server has rejected.

use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::Sentence;
use model::status::{
    Alarm, AlarmKind, AlarmTopic, CheckCode, CheckResult, CheckState, ClusterStatus, FileSource, NodeTrial,
    ServiceStatus,
};

use super::nodes::difference_key;
use super::problem::{Problem, Remedy};
use crate::wire::service_files::source_command;

/// Runs after the problems of alarms and trials have been collected.
pub(super) fn add_remedies(status: &ClusterStatus, problems: &mut [Problem]) {
    for node in &status.nodes {
        for alarm in node.alarms.iter().filter(|alarm| alarm.kind == AlarmKind::Files) {
            let Some(service) = alarm.service.as_ref().and_then(|name| status.service(name)) else { continue };
            let key = difference_key(&node.name, alarm);
            let FileChoice { source, correction } = choice(service, &node.name, alarm);
            for problem in problems.iter_mut().filter(|problem| Some(&problem.key) == key.as_ref()) {
                offer(problem, &service.name, source.clone(), correction.clone());
            }
            // The same files also mend the graver problem of a node that rejects its own.
            let Some(source) = source.filter(|source| source.version.is_empty()) else { continue };
            for rejection in rejections(service) {
                let key = rejection.key(&service.name);
                for problem in problems.iter_mut().filter(|problem| problem.key == key) {
                    let advice = correct_or_replace(&service.name, &rejection.node, &source);
                    offer(problem, &service.name, Some(source.clone()), Some(advice));
                }
            }
        }
    }
}

struct FileChoice {
    /// The files to offer.
    source: Option<FileSource>,
    /// Replaces the advice of the alarm.
    correction: Option<Sentence>,
}

fn offer(problem: &mut Problem, service: &ServiceName, source: Option<FileSource>, advice: Option<Sentence>) {
    if let Some(advice) = advice {
        problem.advice = Some(advice.into());
    }
    let remedy = source.map(|source| Remedy::UseFiles { service: service.clone(), source });
    problem.remedies = remedy.into_iter().chain([Remedy::CheckAgain]).collect();
}

/// The failed configuration tests of a service's servers, also those that may start all the same.
fn rejections(service: &ServiceStatus) -> impl Iterator<Item = CheckResult> {
    tests(service).filter(|check| check.state.is_problem())
}

fn tests(service: &ServiceStatus) -> impl Iterator<Item = CheckResult> {
    let trials = service.evidence.iter().flat_map(|it| it.owner.iter().chain(&it.standbys));
    trials.flat_map(NodeTrial::results).filter(|check| check.code == CheckCode::Configuration || is_rejection(check))
}

/// A test that is stricter than its server reports this with the code of a difference.
fn is_rejection(check: &CheckResult) -> bool {
    let form = sentence!("{program} rejects its configuration: {cause}", program = "", cause = "");
    check.text.sentence().is_some_and(|text| text.has_form_of(&form))
}

/// `node` has raised the alarm.
fn choice(service: &ServiceStatus, node: &NodeName, alarm: &Alarm) -> FileChoice {
    let proposed = match alarm.topic.clone() {
        Some(AlarmTopic::Files { source }) => Some(source),
        _ => None,
    };
    let rejects = |node: &NodeName| rejections(service).any(|check| check.node == *node);
    // Earlier releases do not say whose files they propose; it may be those of the node itself.
    let from = proposed.as_ref().map_or(node, |source| &source.from).clone();
    let is_saved_version = proposed.as_ref().is_some_and(|source| !source.version.is_empty());
    // The nodes test only the files of a service that runs.
    if service.owner.is_none() && proposed.is_some() && !is_saved_version {
        return FileChoice { source: None, correction: Some(compare_first(&service.name)) };
    }
    if !rejects(&from) || is_saved_version {
        return FileChoice { source: proposed, correction: None };
    }
    let passed = tests(service).filter(|check| check.state == CheckState::Passed).map(|check| check.node);
    match service.owner.clone().into_iter().chain(passed).find(|node| !rejects(node)) {
        Some(sound) => {
            let source = FileSource { from: sound.clone(), ..proposed.unwrap_or_else(|| FileSource::of(&sound)) };
            let advice = correct_or_replace(&service.name, &from, &source);
            FileChoice { source: Some(source), correction: Some(advice) }
        }
        None => FileChoice {
            source: None,
            correction: proposed.map(|_| sentence!("Correct the files on {node}.", node = from)),
        },
    }
}

fn compare_first(service: &ServiceName) -> Sentence {
    let name = service.bare();
    let command = source_command(service, &FileSource::of(&"NODE".into()));
    sentence!(
        "The files are not tested while {name} is stopped. Compare them, and choose the node whose files are right.",
        name
    )
    .with_command(sentence!("Run:"), command)
}

fn correct_or_replace(service: &ServiceName, node: &NodeName, source: &FileSource) -> Sentence {
    let from = &source.from;
    sentence!("Correct the files on {node}, or replace them with those of {from}.", node, from)
        .with_command(sentence!("To use the files of {from}, run:", from), source_command(service, source))
}
