//! Problems of services that run, but fail a client check, or have one that a node cannot send.

use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::Sentence;
use model::status::{ClientCheckState, ClientCheckStatus, ClusterStatus, Reaction, ServiceStatus};

use super::problem::{Problem, ProblemKind, Severity};

pub(super) fn problems(status: &ClusterStatus) -> impl Iterator<Item = Problem> {
    status.services.iter().flat_map(|service| problem(service).into_iter().chain(unsent(service)))
}

fn unsent(service: &ServiceStatus) -> Option<Problem> {
    let cause = service.checks.iter().find_map(|check| check.unsent.clone())?;
    let summary = sentence!("A node cannot run a client check of {name}", name = service.name.bare());
    let advice = sentence!("On every node, install the program that the client check needs.").with_command(
        sentence!("To copy the password of the client check from a node that has it, run:"),
        "ccs -h NODE --sync",
    );
    Some(Problem {
        services: vec![service.name.clone()],
        cause: Some(cause),
        advice: Some(advice.into()),
        ..Problem::new(ProblemKind::Upkeep, &format!("{}/client-check", service.name), summary)
    })
}

/// One problem for all checks of a service: they usually have one cause.
fn problem(service: &ServiceStatus) -> Option<Problem> {
    let failed = || service.checks.iter().filter(|check| check.state.is_failed());
    let check = failed().find(|check| check.reaction == Some(Reaction::Recover)).or_else(|| failed().next())?;
    let node = service.owner.as_ref()?;
    let (summary, advice) = advice(&service.name, node, check);
    let is_local_only = matches!(check.state, ClientCheckState::OwnerOnly | ClientCheckState::LoopbackOnly);
    let consequence = sentence!("Clients may be unable to reach {name}", name = service.name.bare());
    Some(Problem {
        // An administrator who has frozen a service may have stopped its server on purpose.
        severity: if service.frozen { Severity::Warning } else { Severity::Error },
        nodes: vec![node.clone()],
        services: vec![service.name.clone()],
        consequence: is_local_only.then(|| consequence.into()),
        cause: check.cause.clone(),
        since: check.since,
        next: check.reaction.map(|reaction| reaction.sentence().into()),
        advice: (check.reaction != Some(Reaction::Recover)).then(|| advice.into()),
        ..Problem::new(ProblemKind::ClientCheck, service.name.as_str(), summary)
    })
}

/// What is wrong with a service that fails a check on its owner `node`, and what to do.
pub(crate) fn advice(service: &ServiceName, node: &NodeName, check: &ClientCheckStatus) -> (Sentence, Sentence) {
    let name = service.bare();
    let target = &check.target;
    match check.state {
        ClientCheckState::OwnerOnly => (
            sentence!("{name} answers requests from {node} itself, but not from other nodes", name, node),
            sentence!("Check that the firewall of {node} and the network allow connections to {target}.", node, target),
        ),
        ClientCheckState::LoopbackOnly => (
            sentence!("{name} listens only on the loopback address of {node}", name, node),
            sentence!("Configure the server on every node to listen on {target}, then restart {name}.", target, name),
        ),
        ClientCheckState::ErrorAnswer => (
            sentence!("{name} answers clients with an error", name),
            sentence!("Check the log of the server on {node}, and the settings of the client check.", node),
        ),
        _ => (
            sentence!("{name} does not answer clients", name),
            sentence!("Check that the server on {node} runs and listens on {target}.", node, target),
        ),
    }
}
