//! Makes a problem of every answer in `questions` that is not yes, unless another problem explains it.

use std::collections::{BTreeMap, BTreeSet};

use model::ids::{NodeName, ServiceName, Time};
use model::rhel6_text::{ServiceState, shell_word};
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::{
    AlarmKind, CheckCode, CheckResult, CheckState, ClientCheckState, ClusterStatus, Command, FenceEvidence, FenceState,
    Hazard, NodeTrial, Reason, ServiceEvidence, ServiceStatus, UNSERVED_LIMIT_MS,
};
use model::survival::{WeakPoint, WeakPointCause};

use super::problem::{Problem, ProblemKind, Remedy, Severity};
use super::questions::{ReadinessStatus, served};
use super::survives::{blocking_method, survives};
use super::{Records, catalogue, is_down};
use crate::formats::commands;

/// `known`: all other problems. One cause is shown once, so some of them hide the problems that follow from them.
pub(super) fn problems(status: &ClusterStatus, records: &Records, known: &[Problem], now: Time) -> Vec<Problem> {
    let mut found = Vec::from_iter(status.services.iter().filter_map(|service| unserved(service, now)));
    // During an outage, what would happen in a further one only distracts.
    if has_any(known, &[ProblemKind::NoQuorum, ProblemKind::NodeFailed]) {
        return found;
    }
    let methods = status.evidence.iter().flat_map(|evidence| &evidence.fencing);
    found.extend(methods.filter(|method| method.state == FenceState::Silent).map(silent));
    let hazards = status.evidence.iter().flat_map(|evidence| &evidence.hazards).map(Hazard::check);
    found.extend(hazards.map(|check| of_hazard(status, &check)));
    found.dedup_by(|one, other| one.key == other.key);

    // The same holds for the standbys of a service that is down.
    let working = status.services.iter().filter(|it| !has_failed(it) || passes_a_check(it));
    let is_accepted = |key: &str| records.acceptances.get(key).is_some_and(|one| one.until > now);
    let mut served = Vec::new();
    for service in working {
        let Some(evidence) = service.evidence.as_deref() else { continue };
        found.extend(evidence.standbys.iter().chain(&evidence.owner).flat_map(|it| of_trial(service, it, is_accepted)));
        if service.is_served() {
            found.extend(untested_backups(service, known));
            served.push((service, evidence));
        }
    }
    found.extend(weak_points(status, &served, known));
    found.extend(overdue_answers(status, &served));
    found
}

fn has_any(known: &[Problem], kinds: &[ProblemKind]) -> bool {
    known.iter().any(|problem| kinds.contains(&problem.kind))
}

/// One problem for each cause that keeps services from surviving their node, unless another problem names that cause.
fn weak_points(
    status: &ClusterStatus,
    served: &[(&ServiceStatus, &ServiceEvidence)],
    known: &[Problem],
) -> Vec<Problem> {
    // Each of these takes a node, a vote or the right to start away from all services.
    let lost_reserves = [
        ProblemKind::NodeAbsent,
        ProblemKind::QuorumDevice,
        ProblemKind::Locked,
        ProblemKind::Connectivity,
        ProblemKind::Task,
    ];
    if has_any(known, &lost_reserves) {
        return Vec::new();
    }
    let degraded = known.iter().filter(|it| matches!(it.kind, ProblemKind::Replication | ProblemKind::ServiceDegraded));
    let degraded: BTreeSet<&ServiceName> = degraded.flat_map(|problem| &problem.services).collect();
    let mut by_subject = BTreeMap::<String, WeakPoint>::new();
    for (service, evidence) in served {
        let Some(point) = &evidence.weak_point else { continue };
        // A missing or silent fence method is a problem of its node, and a missing standby one of its service.
        let lacks_method = matches!(point.cause, WeakPointCause::NoFenceMethod { .. });
        let has_silent_method = status.evidence.as_ref().is_some_and(|it| blocking_method(it, service).is_some());
        if lacks_method || has_silent_method || degraded.contains(&service.name) {
            continue;
        }
        let empty = || WeakPoint { services: Vec::new(), ..point.clone() };
        by_subject.entry(subject(point, &service.name)).or_insert_with(empty).services.push(service.name.clone());
    }
    by_subject.into_iter().map(|(subject, point)| weak_point(status, &subject, point)).collect()
}

/// One problem for each node whose services have had no answer for too long. A weak point is an answer.
fn overdue_answers(status: &ClusterStatus, served: &[(&ServiceStatus, &ServiceEvidence)]) -> Vec<Problem> {
    let mut by_key = BTreeMap::<String, Problem>::new();
    for (service, _) in served.iter().filter(|(_, evidence)| evidence.is_overdue && evidence.weak_point.is_none()) {
        if let Some(problem) = missing(status, service) {
            by_key.entry(problem.key.clone()).or_insert(problem).services.push(service.name.clone());
        }
    }
    by_key.into_values().collect()
}

fn has_failed(service: &ServiceStatus) -> bool {
    !service.is_served() && (is_down(service) || service.checks.iter().any(|check| check.state.is_failed()))
}

/// One failed client check of several must not hide what is wrong on the standbys.
fn passes_a_check(service: &ServiceStatus) -> bool {
    service.checks.iter().any(|check| check.state == ClientCheckState::Passed)
}

/// A service that has not failed, and has been unavailable for too long.
fn unserved(service: &ServiceStatus, now: Time) -> Option<Problem> {
    let has_own_problem = has_failed(service) || service.cut_off_owner().is_some() || service.address_fault.is_some();
    if !service.is_enabled() || service.is_served() || has_own_problem {
        return None;
    }
    let (since, limit_ms) = match &service.evidence {
        Some(evidence) => (evidence.unserved_since, evidence.limit_ms),
        None if service.state == ServiceState::Started => return None,
        None => (service.last_transition, UNSERVED_LIMIT_MS),
    };
    if since.is_some_and(|since| now.since_ms(since) <= limit_ms) {
        return None;
    }
    let name = service.name.bare();
    let word = shell_word(&service.name);
    let problem = Problem::new(
        ProblemKind::NotServed,
        service.name.as_str(),
        sentence!("{name} is enabled but not available", name),
    );
    let advice = match &service.owner {
        Some(node) => sentence!("Find out what the service is waiting for.")
            .with_command(sentence!("Run on {host}:", host = node), "clustat -l; systemctl list-jobs"),
        None => sentence!("Start the service, or disable it if it should stay stopped.")
            .with_command(sentence!("To find the cause, run:"), format!("clustat --diagnose {word}")),
    };
    let start = (service.state == ServiceState::Stopped).then(|| Remedy::Start { service: service.name.clone() });
    // An operator has stopped it, or it may well be answering.
    let is_mild = matches!(service.state, ServiceState::Stopped | ServiceState::Started);
    Some(Problem {
        severity: if is_mild { Severity::Warning } else { Severity::Error },
        services: vec![service.name.clone()],
        ..problem.cause(served(service).evidence).since(since).advice(advice).remedies(start)
    })
}

fn of_check(check: &CheckResult, summary: impl Into<Text>) -> Problem {
    let problem = Problem::new(catalogue::of_check(check).kind, &check.subject, summary);
    Problem { nodes: vec![check.node.clone()], advice: check.advice.clone(), ..problem }
}

fn of_hazard(status: &ClusterStatus, check: &CheckResult) -> Problem {
    let methods = status.evidence.iter().flat_map(|evidence| &evidence.fencing);
    let slow = methods.filter(|it| it.node == check.node && check.code == CheckCode::SlowFenceDevice);
    let device = slow.max_by_key(|it| it.took_ms).and_then(|it| it.devices.split(", ").next());
    of_check(check, &check.text)
        .consequence(catalogue::of_check(check).consequence)
        .remedies(device.map(|device| Remedy::EditFenceDevice { device: device.to_owned() }))
        .remedies([Remedy::CheckAgain])
}

fn silent(evidence: &FenceEvidence) -> Problem {
    let FenceEvidence { node, by, .. } = evidence;
    let check = evidence.check();
    let by = by.as_ref().unwrap_or(node);
    let word = shell_word(node);
    of_check(&check, sentence!("{by} may be unable to fence {node}", by, node))
        .cause(check.text)
        .next(sentence!("Further queries wait up to 6 hours, because failed logins can lock the account."))
        .advice(
            sentence!("Check the power, network, address and login of {device}.", device = evidence.devices)
                .with_command(
                    sentence!("If the password has changed, enter the new one:"),
                    format!("ccs --setfencedev {} password=PASSWORD", shell_word(evidence.devices.replace(", ", ","))),
                )
                .with_command(sentence!("Then run on {by}:", by), format!("fence_node -S -v {word}")),
        )
        .remedies(evidence.devices.split(", ").map(|device| Remedy::EditFenceDevice { device: device.to_owned() }))
        .remedies([Remedy::CheckAgain])
}

/// The keys of all that the trials have found, including what waits behind a more serious result.
pub fn risks_of_checks(status: &ClusterStatus) -> Vec<String> {
    let mut keys = Vec::new();
    for node in &status.nodes {
        keys.extend(node.alarms.iter().filter_map(|alarm| super::nodes::difference_key(&node.name, alarm)));
    }
    for service in &status.services {
        let trials = service.evidence.iter().flat_map(|it| it.standbys.iter().chain(&it.owner));
        keys.extend(trials.flat_map(NodeTrial::problems).map(|check| check.key(&service.name)));
    }
    keys
}

/// The failed trials on the nodes on which these requests can start services, also if their risk is accepted.
pub fn failed_trials(status: &ClusterStatus, requests: &[Command]) -> Vec<Text> {
    let mut found = Vec::new();
    for service in status.services.iter().filter(|service| !service.frozen) {
        let restarts = |request: &Command| matches!(request, Command::Restart { service: it } if *it == service.name);
        let of_owner = service.evidence.iter().flat_map(|it| &it.owner).filter(|_| requests.iter().any(restarts));
        found.extend(of_owner.filter_map(|trial| trial.problems().next()).map(|check| failure_text(service, &check)));
        for trial @ NodeTrial { node, .. } in service.evidence.iter().flat_map(|evidence| &evidence.standbys) {
            let moves_there = |request: &Command| match request {
                Command::Standby { node } | Command::Fence { node } => service.owner.as_ref() == Some(node),
                _ if request.service() != Some(&service.name) => false,
                Command::Relocate { to, .. } => to.as_ref().is_none_or(|to| to == node),
                Command::Migrate { to, .. } => to == node,
                _ => false,
            };
            if let Some(check) = trial.problems().next().filter(|_| requests.iter().any(moves_there)) {
                found.push(failure_text(service, &check));
            }
            if requests.iter().any(moves_there) {
                let nodes = Vec::from_iter(service.owner.iter().chain([node]));
                let mut causes = file_warnings(status, &service.name, &nodes);
                causes.retain(|cause| !found.contains(cause));
                found.extend(causes);
            }
        }
    }
    found
}

fn failure_text(service: &ServiceStatus, check: &CheckResult) -> Text {
    sentence!("{failure}: {cause}", failure = summary(service, check), cause = check.text).into()
}

/// Why a service would get other settings in a move between these nodes.
pub fn file_warnings(status: &ClusterStatus, service: &ServiceName, nodes: &[&NodeName]) -> Vec<Text> {
    let alarms = status.nodes.iter().filter(|node| nodes.contains(&&node.name)).flat_map(|node| &node.alarms);
    let of_files = alarms.filter(|it| it.kind == AlarmKind::Files && it.service.as_ref() == Some(service));
    of_files.map(|alarm| Text::from(&alarm.cause)).collect()
}

fn summary(service: &ServiceStatus, CheckResult { node, state, is_certain, .. }: &CheckResult) -> Sentence {
    let name = service.name.bare();
    match state {
        CheckState::Differs => sentence!("{node} differs from the owner of {name}", node, name),
        _ if service.owner.as_ref() == Some(node) => {
            sentence!("{name} runs on {node}, but may not start again", name, node)
        }
        _ if *is_certain => sentence!("{node} cannot take over {name}", node, name),
        _ => sentence!("{node} may be unable to take over {name}", node, name),
    }
}

/// The accepted results of a trial, and the most serious other one: the rest often has the same cause.
fn of_trial(service: &ServiceStatus, trial: &NodeTrial, is_accepted: impl Fn(&str) -> bool) -> Vec<Problem> {
    let (accepted, open): (Vec<_>, Vec<_>) = trial.problems().partition(|it| is_accepted(&it.key(&service.name)));
    let problem = |check: CheckResult| {
        let node = &check.node;
        let advice = check.advice.clone().unwrap_or_else(|| {
            Text::from(match (check.code, check.state) {
                (CheckCode::LastStart, _) => {
                    sentence!("Remove the cause on {node}, then start the service there.", node).with_command(
                        sentence!("Run:"),
                        commands::of_request(&Command::move_to(service.name.clone(), node.clone())),
                    )
                }
                (_, CheckState::Differs) => {
                    sentence!("Configure both nodes the same way, or accept the risk of leaving them different.")
                }
                _ => sentence!("Remove the cause on {node}; the node retries by itself.", node),
            })
        });
        // Only a real start clears a failed one.
        let remedy = match check.code == CheckCode::LastStart && service.owner.as_ref() != Some(node) {
            true => Remedy::MoveTo { service: service.name.clone(), node: node.clone() },
            false => Remedy::CheckAgain,
        };
        Problem {
            key: check.key(&service.name),
            remedies: vec![remedy],
            services: vec![service.name.clone()],
            is_difference: check.state == CheckState::Differs,
            is_minor: !check.is_certain,
            ..of_check(&check, summary(service, &check)).cause(check.text).advice(advice)
        }
    };
    // A failed run does not name its cause.
    let count = if open.first().is_some_and(|check| check.code == CheckCode::LastStart) { 2 } else { 1 };
    accepted.into_iter().chain(open.into_iter().take(count)).map(problem).collect()
}

/// Services with the same subject share a problem, and its acceptance.
fn subject(point: &WeakPoint, service: &ServiceName) -> String {
    match &point.cause {
        WeakPointCause::NoQuorum { .. } => "quorum".to_owned(),
        WeakPointCause::NoOtherNode { domain: None } => "no-other-node".to_owned(),
        WeakPointCause::NoOtherNode { domain: Some(domain) } => format!("domain/{domain}"),
        WeakPointCause::NoFenceMethod { node } | WeakPointCause::FencingFails { node } => format!("fencing/{node}"),
        WeakPointCause::RebootRequired { .. } => "require-witness".to_owned(),
        WeakPointCause::OnlySbdDisk | WeakPointCause::Blocked { .. } => service.to_string(),
    }
}

fn weak_point(status: &ClusterStatus, subject: &str, point: WeakPoint) -> Problem {
    let summary = match point.services.len() {
        1 => point.summary(),
        count => sentence!("{count} services would not survive the loss of their node", count),
    };
    let (advice, remedy) = match (&point.cause, status.nodes.iter().find(|node| node.standby)) {
        (WeakPointCause::NoOtherNode { .. }, Some(idle)) => {
            let advice = sentence!("{node} is in standby.", node = idle.name)
                .with_command(sentence!("To end standby mode, run:"), format!("clusvcadm --unstandby {}", idle.name));
            (advice, Some(Remedy::EndStandby { node: idle.name.clone() }))
        }
        (WeakPointCause::Blocked { reason: Reason::Frozen }, _) => {
            (point.remedy(), point.services.first().map(|service| Remedy::Unfreeze { service: service.clone() }))
        }
        _ => (point.remedy(), None),
    };
    let problem =
        Problem::new(ProblemKind::WeakPoint, subject, summary).cause(point.why()).advice(advice).remedies(remedy);
    Problem { services: point.services, ..problem }
}

fn missing(status: &ClusterStatus, service: &ServiceStatus) -> Option<Problem> {
    let answer = Some(survives(status, service)).filter(|answer| answer.verdict == ReadinessStatus::Unknown)?;
    let node = *service.running_on().first()?;
    let summary = sentence!("It is unknown whether services would survive the loss of {node}", node);
    let advice = match service.evidence.as_ref()?.unfinished() {
        Some(CheckResult { node, .. }) => sentence!("Remove the cause on {node}; the node retries by itself.", node),
        None => sentence!("Upgrade any node that runs an older release of the cluster software, and test fencing.")
            .with_command(sentence!("Then run:"), "clustat --ready --try"),
    };
    Some(
        Problem::of_node(ProblemKind::NoEvidence, node, summary)
            .cause(answer.evidence)
            .advice(advice)
            .remedies([Remedy::CheckAgain]),
    )
}

/// An administrator who has turned the tests off has accepted the risk.
fn untested_backups(service: &ServiceStatus, known: &[Problem]) -> Option<Problem> {
    let database = service.database.as_ref().filter(|database| database.tested().is_none())?;
    let backup = database.backup().filter(|backup| backup.checked.is_some() && backup.tests_weekly != Some(false))?;
    if known.iter().any(|it| it.kind == ProblemKind::Backup && it.services.contains(&service.name)) {
        return None;
    }
    let name = service.name.bare();
    let node = service.owner.as_ref()?;
    let summary = sentence!("No restore of {name} has been tested", name);
    let problem = Problem::new(ProblemKind::NoEvidence, &format!("{}/restore", service.name), summary);
    let problem = match backup.tests_weekly {
        Some(_) => problem.next(sentence!("After the first backup, a test restore runs automatically on a replica.")),
        None => problem
            .advice(
                sentence!("Turn on weekly test restores, or turn them off explicitly if you do not want them.")
                    .with_command(
                        sentence!("Run this command (with test=off if you do not want test restores):"),
                        format!("ccs -h {node} --setbackup {name} test=weekly"),
                    ),
            )
            .remedies([Remedy::EditBackups { service: service.name.clone() }]),
    };
    Some(Problem { services: vec![service.name.clone()], ..problem })
}
