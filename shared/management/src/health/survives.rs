//! Whether a service would survive the loss of its node, and how much a "yes" is worth: its known exceptions, what was not
//! checked, and when the standby last ran the service.

use model::conf::services::client_checks::CheckKind;
use model::ids::NodeName;
use model::rhel6_text::shell_word;
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::{
    CheckCode, CheckResult, CheckState, ClusterEvidence, ClusterStatus, Failure, Fault, FenceEvidence, NodeReadiness,
    NodeTrial, ServiceStatus, WeakPointCause,
};

use super::questions::{LastRun, ReadinessAnswer, ReadinessStatus};
use crate::health::prerequisites::lacks;

pub(super) fn survives(status: &ClusterStatus, service: &ServiceStatus) -> ReadinessAnswer {
    let unknown = |why: Sentence| ReadinessStatus::Unknown.because(why, None);
    let (Some(cluster), Some(evidence)) = (&status.evidence, &service.evidence) else {
        return unknown(sentence!(
            "the node that reports the status runs an older release, which does not check failover nodes"
        ));
    };
    // It runs while a node is lost, and nothing is predicted meanwhile.
    let is_only_member = |owner: &NodeName| status.nodes.iter().all(|it| it.name == *owner || !it.online);
    if evidence.skips_fencing && service.owner.as_ref().is_some_and(is_only_member) {
        return ReadinessStatus::No.because(sentence!("No other node is available."), None);
    }
    let is_online = |copy: &&NodeReadiness| status.node(&copy.node).is_some_and(|node| node.online);
    if service.copies && service.ready.iter().filter(is_online).count() == 1 {
        return ReadinessStatus::No.because(sentence!("No other node is available."), None);
    }
    if let Some(method) = blocking_method(cluster, service) {
        let check = method.check();
        return ReadinessAnswer { checks: vec![check.clone()], ..ReadinessStatus::No.because(check.text, method.at) };
    }
    let fenced_owner = service.owner.as_ref().filter(|_| !evidence.skips_fencing);
    if let Some(check) = fenced_owner.and_then(|node| cluster.unsafe_fencing(node)) {
        return ReadinessAnswer { checks: vec![check.clone()], ..ReadinessStatus::No.because(check.text, None) };
    }
    if !evidence.is_predicted {
        return unknown(sentence!("the cluster has not yet predicted what would happen after a failure"));
    }
    if let Some(point) = &evidence.weak_point {
        return ReadinessStatus::No.because(point.why(), None);
    }
    let mut unless: Vec<Text> = evidence.exceptions.iter().map(Fault::sentence).map(Text::from).collect();
    let Some(node) = &service.owner else {
        return ReadinessAnswer {
            unless,
            ..ReadinessStatus::Yes.because(sentence!("another instance keeps running"), None)
        };
    };
    if let Some(why) = evidence.failed_everywhere() {
        let checks = evidence.standbys.iter().flat_map(NodeTrial::results).chain(evidence.moving_fault()).collect();
        return ReadinessAnswer {
            checks,
            ..ReadinessStatus::No.because(why, evidence.standbys.first().and_then(|trial| trial.at))
        };
    }
    let Some(trial) = evidence.successor() else {
        return unknown(match evidence.unfinished() {
            Some(CheckResult { node, text, .. }) => sentence!("{node} has not checked {text}", node, text),
            None => sentence!("no failover node has reported its readiness checks"),
        });
    };
    let method = cluster.fences(node).filter(|_| !evidence.skips_fencing);
    if method.is_none() && !evidence.skips_fencing {
        return unknown(sentence!("no fence device of {node} has answered", node));
    }
    unless.extend(status.doubts(service).into_iter().map(Text::from));
    unless.extend(super::replication_slots::exceptions(service));
    let mut checks = status.checks_of_successor(service);
    checks.extend(evidence.owner.iter().flat_map(NodeTrial::problems));
    checks.extend(method.map(FenceEvidence::check));
    checks.push(clients(service, &trial.node));
    let passed = checks.iter().filter(|check| check.state == CheckState::Passed).map(|check| check.text.clone());
    let first = Text::from(sentence!("the checks on {node} passed", node = trial.node));
    let last = evidence.skips_fencing.then(|| Text::from(sentence!("it fails over without fencing")));
    let at = trial.at.into_iter().chain(method.and_then(|method| method.at)).min();
    let answer = ReadinessStatus::Yes.because(Text::clauses([first].into_iter().chain(passed).chain(last)), at);
    ReadinessAnswer { unless, checks, last_run: Some(last_run(service, trial)), ..answer }
}

/// The silent fence method because of which the service would stay down.
pub(super) fn blocking_method<'a>(cluster: &'a ClusterEvidence, service: &ServiceStatus) -> Option<&'a FenceEvidence> {
    let evidence = service.evidence.as_ref()?;
    match evidence.weak_point.as_ref().map(|point| &point.cause) {
        Some(WeakPointCause::FencingFails { node }) => cluster.silent_method(node),
        Some(_) => None,
        // The prediction follows a moment after the query.
        None => cluster.fails_to_fence(service.owner.as_ref().filter(|_| !evidence.skips_fencing)?),
    }
}

/// Why a node may be unable to take over a service, and whether that is certain. An accepted risk counts, too.
pub fn take_over_fault(service: &ServiceStatus, node: &NodeName) -> Option<(Text, bool)> {
    let trials = service.evidence.iter().flat_map(|it| &it.standbys).filter(|trial| trial.node == *node);
    if let Some(check) = trials.flat_map(NodeTrial::problems).find(|check| check.state == CheckState::Failed) {
        return Some((check.text, check.is_certain));
    }
    let failure = service.ready.iter().find(|it| it.node == *node).and_then(|it| it.failure.as_ref());
    let lack = || lacks(service).into_iter().find(|lack| lack.node == node).map(|lack| lack.summary);
    failure.map(Failure::sentence).or_else(lack).map(|why| (why.into(), false))
}

/// No check of a standby runs the server.
fn clients(service: &ServiceStatus, node: &NodeName) -> CheckResult {
    let text = match service.checks.iter().any(|check| check.kind != CheckKind::Tcp.name()) {
        true => sentence!("what clients would get from {node}, because only a drill shows that", node),
        false if service.checks.is_empty() => sentence!("what clients get, because there is no client check"),
        false => sentence!("what clients get, because the client check only opens a port"),
    };
    CheckResult::skipped(CheckCode::Clients, node, text)
}

fn last_run(service: &ServiceStatus, NodeTrial { node, served, .. }: &NodeTrial) -> LastRun {
    let text = match served {
        Some(served) if served.had_clients => sentence!("it has served clients on {node}", node),
        Some(_) => sentence!("it has run on {node}, without a client check", node),
        None => sentence!("{node} has no record of ever running this service", node),
    };
    let command = format!(
        "ccs -h {} --rehearse {}",
        shell_word(node),
        shell_word(service.name.as_str().trim_start_matches("service:"))
    );
    LastRun { text: text.into(), at: served.map(|served| served.at), command }
}
