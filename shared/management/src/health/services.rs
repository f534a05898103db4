//! Problems of services. A service that is down because of another problem is added to that problem.

use std::collections::BTreeMap;

use model::ids::{NodeName, ServiceName};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::{AddressReason, ClusterStatus, Failure, Membership, Reason, ServiceStatus};

use super::nodes::telling_line;
use super::problem::{AgentFailure, Problem, ProblemKind, Remedy, Severity};
use super::without_fencing::unknown_owner;

/// Whether a service is down although it should run. Moves and restarts that somebody requested do not count.
pub fn is_down(status: &ServiceStatus) -> bool {
    match status.state {
        _ if status.cut_off_owner().is_some() => false,
        ServiceState::Failed | ServiceState::Recoverable => true,
        ServiceState::Stopped => {
            let blocked = |reason: &Reason| match reason {
                Reason::Locked => false,
                Reason::Frozen => !status.reason.is_intended(),
                _ => true,
            };
            status.failure.is_some() || status.waits_for.as_ref().is_some_and(blocked)
        }
        ServiceState::Disabled => {
            status.reason.is_split_brain() || (status.failure.is_some() && !is_planned(&status.reason))
        }
        ServiceState::Starting | ServiceState::Stopping | ServiceState::Recovering => !is_planned(&status.reason),
        ServiceState::Started | ServiceState::Checking | ServiceState::Migrating | ServiceState::Uninitialized => false,
    }
}

/// Whether a state has a cause other than a failure.
fn is_planned(reason: &Reason) -> bool {
    match reason {
        Reason::Placed { because, .. } => is_planned(because),
        Reason::New
        | Reason::Autostart
        | Reason::EnabledByHand
        | Reason::NodeFree
        | Reason::NoAutostart
        | Reason::KeptDisabled
        | Reason::Requested { .. }
        | Reason::OwnerLeft { .. }
        | Reason::Standby { .. }
        | Reason::HomeAgain { .. }
        | Reason::BetterNode { targets: None, .. }
        | Reason::ConfChanged { .. }
        | Reason::Removed
        | Reason::Database {
            why: model::status::DatabaseReason::Settings | model::status::DatabaseReason::StandbyReady { .. },
        }
        | Reason::Evicted { .. }
        | Reason::WithoutFencing { why: AddressReason::Yielded, .. }
        | Reason::TakenOver { .. } => true,
        other => other.is_move_by_rule(),
    }
}

/// Why a service is in its state, and what it is waiting for.
pub fn why(service: &ServiceStatus) -> Text {
    let reason = service.reason.sentence();
    if let Some(node) = &service.unstopped_on {
        return sentence!("{reason}; it failed to stop on {node} and may still run there", reason, node).into();
    }
    match service.waits_for.as_ref().filter(|waits| **waits != service.reason) {
        Some(waits) => sentence!("{reason}; waiting: {waits}", reason, waits = waits.sentence()).into(),
        None => reason.into(),
    }
}

/// Adds the services to the problems of nodes and quorum that explain them, and the others as new problems.
pub(super) fn add_problems(status: &ClusterStatus, problems: &mut Vec<Problem>) {
    let of_cluster = problems.len();
    let by_name: BTreeMap<&ServiceName, &ServiceStatus> = status.services.iter().map(|one| (&one.name, one)).collect();
    let mut by_cause: BTreeMap<String, usize> = BTreeMap::new();
    for service in status.services.iter().filter(|service| !awaits_daemon(service, status)) {
        let owner_failed = service.owner.as_ref().and_then(|owner| failure_of(owner, &problems[..of_cluster]));
        // While only rgmanager is missing, the node is online and its services keep running.
        let is_gone =
            |_: &usize| service.owner.as_ref().and_then(|owner| status.node(owner)).is_some_and(|n| !n.online);
        let place = if is_down(service) || is_on_trial(service, owner_failed) {
            let root = root_cause(service, &by_name);
            explained_by(root, &problems[..of_cluster]).unwrap_or_else(|| {
                let problem = down(root);
                *by_cause.entry(problem.key.clone()).or_insert_with(|| {
                    problems.push(problem);
                    problems.len() - 1
                })
            })
        } else if let Some(place) = owner_failed.filter(is_gone) {
            place
        } else {
            problems.extend(degraded(service));
            continue;
        };
        problems[place].services.push(service.name.clone());
        problems[place].severity = Severity::Error;
    }
    for (place, problem) in problems.iter_mut().enumerate().filter(|(_, one)| one.severity == Severity::Error) {
        // Without a remedy of its own, a service's problem is what it waits for.
        let is_shared = place >= of_cluster && problem.remedies.is_empty();
        let cause = problem.plain_cause().filter(|_| is_shared).unwrap_or(&problem.summary);
        let is_unknown = |name: &ServiceName| by_name.get(name).is_some_and(|it| unknown_owner(it).is_some());
        let summary = match problem.services.as_slice() {
            [] => continue,
            [_] if place >= of_cluster => continue,
            [only] if is_unknown(only) => {
                sentence!("{service} may be down: {cause}", service = only.bare(), cause).into()
            }
            several if several.iter().all(is_unknown) => {
                sentence!("{count} services may be down: {cause}", count = several.len(), cause).into()
            }
            [only] => sentence!("{service} is down: {cause}", service = only.bare(), cause).into(),
            several => sentence!("{count} services are down: {cause}", count = several.len(), cause).into(),
        };
        problem.summary = summary;
        // The consequence for one service would hide the others.
        problem.consequence.take_if(|_| place >= of_cluster);
    }
}

/// A service that keeps failing runs for moments. Its problem lasts through them, unless its node has failed.
fn is_on_trial(service: &ServiceStatus, owner_failed: Option<usize>) -> bool {
    service.keeps_failing && owner_failed.is_none()
}

/// Whether only the daemon of its owner is missing, as during a reload. The problem of that node says so.
fn awaits_daemon(service: &ServiceStatus, status: &ClusterStatus) -> bool {
    let (ServiceState::Recoverable, Reason::NodeLost { node }) = (service.state, &service.reason) else { return false };
    status.quorum.quorate && status.node(node).is_some_and(|node| node.member == Membership::Grace)
}

/// The service at the end of a chain of dependencies that are down.
fn root_cause<'a>(service: &'a ServiceStatus, all: &BTreeMap<&ServiceName, &'a ServiceStatus>) -> &'a ServiceStatus {
    let needed = |service: &&'a ServiceStatus| match service.waits_for.as_ref().unwrap_or(&service.reason) {
        Reason::DependencyMissing { service } => all.get(service).copied().filter(|needed| is_down(needed)),
        _ => None,
    };
    std::iter::successors(Some(service), needed).take(all.len()).last().unwrap_or(service)
}

fn failure_of(node: &NodeName, problems: &[Problem]) -> Option<usize> {
    problems.iter().position(|problem| problem.kind == ProblemKind::NodeFailed && problem.nodes.contains(node))
}

/// The problem of quorum or of a node that keeps this service down.
fn explained_by(service: &ServiceStatus, problems: &[Problem]) -> Option<usize> {
    // A failed service needs an operator, also after quorum has returned.
    if service.state == ServiceState::Failed {
        return None;
    }
    let no_quorum = problems.iter().position(|problem| problem.kind == ProblemKind::NoQuorum);
    no_quorum.or_else(|| match (&service.waits_for, &service.reason) {
        (Some(Reason::FencingPending { nodes }), reason) => {
            let own = if let Reason::NodeLost { node } = reason { failure_of(node, problems) } else { None };
            own.or_else(|| nodes.iter().find_map(|node| failure_of(node, problems)))
        }
        (_, Reason::NodeLost { node }) => failure_of(node, problems),
        _ => None,
    })
}

/// The failure with the agent's own explanation, if it gave one.
fn failure_text(failure: &Failure) -> Sentence {
    match telling_line(&failure.output) {
        output if output.is_empty() || failure.cause().is_some() => failure.sentence(),
        output => sentence!("{failure}: “{output}”", failure = failure.sentence(), output),
    }
}

/// `None` if the agent printed nothing.
fn agent_failure(failure: &Failure, meaning: Sentence) -> Option<AgentFailure> {
    let output = failure.output.trim();
    (!output.is_empty()).then(|| AgentFailure { meaning: meaning.into(), output: output.to_owned() })
}

fn down(service: &ServiceStatus) -> Problem {
    let name = service.name.bare();
    let full_name = service.name.clone();
    let cause = match &service.failure {
        Some(failure) => sentence!("{why} ({failure})", why = why(service), failure = failure_text(failure)).into(),
        None => why(service),
    };
    let problem = |subject: &str, summary: Sentence| Problem {
        nodes: service.failure.iter().map(|failure| failure.node.clone()).collect(),
        ..Problem::new(ProblemKind::ServiceDown, subject, summary).cause(cause.clone()).since(service.last_transition)
    };
    let agent = service.failure.as_ref().and_then(|failure| {
        agent_failure(failure, sentence!("{why} ({failure})", why = why(service), failure = failure.sentence()))
    });
    let own = |summary| problem(service.name.as_str(), summary).agent(agent.clone());
    let is_down = sentence!("{name} is down", name);
    match (service.state, &service.waits_for) {
        (ServiceState::Failed, _) => failed(service, own(sentence!("{name} has failed", name))),
        _ if service.reason.is_split_brain() => problem("split-brain", is_down)
            .cause(service.reason.sentence())
            .next(sentence!(
                "The services stay disabled, because both sides of the split cluster may have changed the data."
            ))
            .advice(
                sentence!(
                    "Compare the data on the nodes, then start each service on the node whose data you want to keep."
                )
                .with_command(sentence!("Run:"), "clusvcadm -e SERVICE -m NODE"),
            ),
        _ if service.keeps_failing => keeps_failing(service),
        _ if service.next_attempt.is_some() => own(is_down)
            .next(sentence!("The cluster tries to start {name} again after a pause.", name))
            .advice(advice_after_failure(name))
            .remedies([Remedy::Start { service: full_name }]),
        (ServiceState::Stopped | ServiceState::Disabled, _) if service.failure.is_some() => {
            own(is_down).advice(advice_after_failure(name)).remedies([Remedy::Start { service: full_name }])
        }
        (ServiceState::Stopped, Some(Reason::Frozen)) => own(is_down)
            .cause(sentence!("The service is frozen, so the cluster does not start it"))
            .advice(
                sentence!("Unfreeze the service.").with_command(sentence!("Run:"), format!("clusvcadm -U {full_name}")),
            )
            .remedies([Remedy::Unfreeze { service: full_name }]),
        // Services that wait for the same thing share the problem.
        (ServiceState::Stopped | ServiceState::Recoverable, Some(waits)) => problem(&waits.text(), is_down)
            .cause(waits.sentence())
            .next(sentence!("Waiting services start as soon as the cause is removed."))
            .advice(sentence!("Remove the cause.").with_command(
                sentence!("To see why each node cannot run the service, run:"),
                format!("clustat --why {full_name}"),
            )),
        _ => own(is_down).next(sentence!("The cluster is recovering {name}.", name)),
    }
}

fn advice_after_failure(name: &str) -> Sentence {
    sentence!("Look for the error in the logs of {name}. Correct it, then retry the start.", name)
}

/// A service that waits for an operator, because the cluster cannot be sure that it has stopped.
fn failed(service: &ServiceStatus, problem: Problem) -> Problem {
    let name = service.name.bare();
    let problem = problem.remedies([Remedy::Disable { service: service.name.clone() }]);
    let (Reason::StopFailed { node, resource }, Some(failure)) = (&service.reason, &service.failure) else {
        return problem.advice(sentence!("Make sure that {name} is stopped, then disable and enable it.", name));
    };
    let resource = resource.0.split_once(':').map_or(resource.0.as_str(), |(_, own_name)| own_name);
    problem
        .consequence(sentence!("{name} may still be running on {node}, and cannot fail over", name, node))
        .cause(failure_text(failure))
        .agent(agent_failure(failure, failure.sentence()))
        .advice(sentence!(
            "Log in to {node} and stop {resource} manually. Then disable {name} and start it again.",
            node,
            resource,
            name
        ))
}

/// The same problem during the pauses and the attempts.
fn keeps_failing(service: &ServiceStatus) -> Problem {
    let name = service.name.bare();
    let summary = sentence!("{name} keeps failing right after it starts", name);
    let mut problem = Problem::new(ProblemKind::ServiceDown, service.name.as_str(), summary)
        .since(service.last_transition)
        .next(sentence!("The cluster keeps trying to start {name}, and waits longer after each attempt.", name))
        .advice(advice_after_failure(name))
        .remedies(service.next_attempt.map(|_| Remedy::Start { service: service.name.clone() }));
    if let Some(failure) = &service.failure {
        problem = problem.cause(failure_text(failure)).agent(agent_failure(failure, failure.sentence()));
        problem.nodes.push(failure.node.clone());
    }
    problem
}

fn degraded(service: &ServiceStatus) -> Option<Problem> {
    let name = service.name.bare();
    let problem = |summary: Sentence| Problem {
        services: vec![service.name.clone()],
        ..Problem::new(ProblemKind::ServiceDegraded, service.name.as_str(), summary)
    };
    if let Some(node) = &service.unstopped_on {
        let problem = problem(sentence!("{name} failed to stop on {node} and may still run there", name, node));
        let problem = match service.state {
            ServiceState::Disabled => problem
                .advice(sentence!("Stop {name} manually on {node} and disable it again, or fence {node}.", name, node))
                .remedies([Remedy::Disable { service: service.name.clone() }]),
            // Disabling would also stop the sound copies.
            _ => problem.advice(sentence!("Stop {name} manually on {node}, or fence {node}.", name, node)),
        };
        return Some(Problem { nodes: vec![node.clone()], ..problem.since(service.last_transition) });
    }
    if service.partial {
        let problem = problem(sentence!("{name} is running without some of its resources", name)).advice(
            sentence!("Remove the cause, then start the missing resources.")
                .with_command(sentence!("Run:"), format!("clusvcadm -c {}", service.name)),
        );
        return Some(match &service.failure {
            Some(failure) => {
                problem.cause(failure_text(failure)).agent(agent_failure(failure, failure.sentence())).since(failure.at)
            }
            None => problem,
        });
    }
    let (node, failure) = service.ready.iter().find_map(|other| Some((&other.node, other.failure.as_ref()?)))?;
    let summary = match service.copies {
        true => sentence!("{name} is not running on {node}", name, node),
        false => sentence!("{node} is not ready to take over {name}", node, name),
    };
    let problem = problem(summary)
        .cause(failure_text(failure))
        .agent(agent_failure(failure, failure.sentence()))
        .since(failure.at)
        .advice(sentence!("Remove the cause on {node}; the node retries by itself.", node));
    Some(Problem { nodes: vec![node.clone()], ..problem })
}
