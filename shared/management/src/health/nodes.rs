//! Problems of quorum and of nodes.

use model::ids::{NodeName, Time};
use model::sentence;
use model::sentence::Sentence;
use model::status::{
    AddressReason, Alarm, AlarmKind, AlarmTopic, CheckCode, CheckResult, ClusterStatus, FenceConfirmationKind,
    FenceVerdict, FencingStatus, FencingStep, Membership, NodeStatus, Reason, ServiceStatus, fencing_advice,
    risk_digest,
};

use super::problem::{Problem, ProblemKind, Remedy, list};
use super::{Records, Ricci, UnreachableCause, catalogue, fence_failures, without_fencing};

/// A node needs longer to return and fail again, and the clocks of two members differ less.
const EARLIER_MS: u64 = 3_000;

pub(super) fn problems(status: &ClusterStatus, riccis: &[Ricci<'_>], records: &Records) -> Vec<Problem> {
    let mut problems = Vec::new();
    if status.quorum.quorate {
        problems.extend(status.nodes.iter().filter_map(|node| membership(node, status, riccis, records)));
        problems.extend(voter(status).or_else(|| quorum_device(status)));
    } else {
        problems.push(without_fencing::no_quorum(no_quorum(status, riccis), status));
    }
    for node in status.nodes.iter().filter(|node| node.member == Membership::Member) {
        problems.extend(connectivity(node).or_else(|| weighted_checks(node)));
        problems.extend(ricci(&node.name, riccis));
    }
    for node in status.machines() {
        // `own_link` reports that one.
        let alarms = node.alarms.iter().filter(|one| !node.local || one.kind != AlarmKind::NoCarrier);
        problems.extend(alarms.map(|one| alarm(&node.name, one)));
    }
    if status.locked {
        let locked =
            Problem::new(ProblemKind::Locked, "", sentence!("Services are locked: none of them starts or moves"));
        let advice = sentence!("When the maintenance is over, unlock the services.")
            .with_command(sentence!("Run:"), "clusvcadm -u");
        problems.push(locked.advice(advice).remedies([Remedy::Unlock]));
    }
    problems
}

/// Without quorum nothing is fenced or started, so the missing nodes are part of this problem.
fn no_quorum(status: &ClusterStatus, riccis: &[Ricci<'_>]) -> Problem {
    let missing = || status.machines().filter(|node| node.configured && !node.online);
    let nodes: Vec<NodeName> = missing().map(|node| node.name.clone()).collect();
    let mut problem = Problem::new(ProblemKind::NoQuorum, "", sentence!("The cluster has no quorum"))
        .error()
        .next(sentence!("Services stay stopped and fencing is blocked until more nodes join."))
        .advice(sentence!("Power on more nodes and start their cluster software, or repair the network between them."))
        .remedies(missing().filter_map(|node| join(node, riccis)));
    if !nodes.is_empty() {
        problem = problem.cause(sentence!("Offline: {nodes}", nodes = list(&nodes)));
    }
    Problem { nodes, ..problem }
}

/// A node can be joined if its ricci responds.
fn join(node: &NodeStatus, riccis: &[Ricci<'_>]) -> Option<Remedy> {
    let responds = riccis.iter().any(|ricci| *ricci.node == node.name && ricci.failure.is_none());
    (responds && node.member == Membership::Absent).then(|| Remedy::Join { node: node.name.clone() })
}

fn membership(node: &NodeStatus, status: &ClusterStatus, riccis: &[Ricci<'_>], records: &Records) -> Option<Problem> {
    let name = &node.name;
    if let Some(fencing) = &node.fencing {
        return Some(without_fencing::lost_node(failed(node, fencing, records), node, fencing, status));
    }
    match node.member {
        Membership::Member => None,
        Membership::Absent if !node.configured => None,
        Membership::Absent if riccis.iter().any(|ricci| ricci.node == name && ricci.is_rebooting) => Some(
            Problem::of_node(ProblemKind::NodeAbsent, name, sentence!("{node} is rebooting", node = name))
                .next(sentence!("{name} can run services once it has joined.", name)),
        ),
        Membership::Absent if riccis.iter().any(|ricci| ricci.node == name && ricci.is_booting) => Some(
            Problem::of_node(ProblemKind::NodeAbsent, name, sentence!("{name} is booting", name))
                .next(sentence!("{name} can run services once it has joined.", name)),
        ),
        Membership::Absent => Some(match join(node, riccis) {
            None if !node.online => offline(node, status, records),
            join => {
                let summary = sentence!("The cluster software is not running on {name}", name);
                let advice = match node.last_fenced.as_ref().is_some_and(|fenced| fenced.witnessed_reboot.is_none()) {
                    true => sentence!(
                        "{name} is up again. If it has not joined the cluster after booting, start its cluster \
                         software.",
                        name
                    ),
                    false => {
                        sentence!("Start the cluster software on {name}, so that it can take over services.", name)
                    }
                };
                let advice = advice.with_command(sentence!("Run on {host}:", host = name), "systemctl start rgmanager");
                Problem::of_node(ProblemKind::NodeAbsent, name, summary).advice(advice).remedies(join)
            }
        }),
        Membership::Joining => Some(
            Problem::of_node(ProblemKind::NodeAbsent, name, sentence!("{name} is joining", name))
                .next(sentence!("{name} can run services once it has joined.", name)),
        ),
        Membership::Grace | Membership::Lost | Membership::Victim => Some(
            Problem::of_node(ProblemKind::NodeFailed, name, sentence!("{name} stopped responding", name))
                .next(fencing_advice(name, node.member, FencingStep::Waiting, None)),
        ),
    }
}

/// A node that is not online. If it was fenced, the summary says where its services are now.
fn offline(node: &NodeStatus, status: &ClusterStatus, records: &Records) -> Problem {
    let name = &node.name;
    let Some(fenced) = node.last_fenced.as_ref().filter(|fenced| fenced.witnessed_reboot.is_none()) else {
        return Problem::of_node(ProblemKind::NodeAbsent, name, sentence!("{name} is not in the cluster", name))
            .advice(sentence!("Power on {name} and start its cluster software.", name));
    };
    // A service without fencing moves before its node is fenced.
    let lost_at = records.losses.get(name.as_str()).map(|(from, _)| *from);
    let has_moved = |service: &&ServiceStatus| {
        let since = if service.skips_fencing() { lost_at } else { Some(fenced.at) };
        service.owner.is_some() && has_moved_from(service, name, since)
    };
    let moved = Vec::from_iter(status.services.iter().filter(has_moved));
    let mut owners: Vec<NodeName> = moved.iter().filter_map(|service| service.owner.clone()).collect();
    owners.sort();
    owners.dedup();
    let nodes = list(&owners);
    let summary = match moved.as_slice() {
        [] => sentence!("{name} is offline", name),
        [only] => sentence!("{name} is offline; {service} moved to {nodes}", name, service = only.name.bare(), nodes),
        all => sentence!("{name} is offline; {count} services moved to {nodes}", name, count = all.len(), nodes),
    };
    Problem::of_node(ProblemKind::NodeAbsent, name, summary).since(fenced.at).advice(match &fenced.how {
        FenceConfirmationKind::Acknowledged { origin } => {
            sentence!("{origin} confirmed that {name} is off. Power it on when it is repaired.", origin, name)
        }
        _ => sentence!("{name} was fenced. If it does not return by itself, power it on.", name),
    })
}

/// Whether the failure at `since` has moved the service. Its reason also outlasts earlier failures of the node.
pub(super) fn has_moved_from(service: &ServiceStatus, failed: &NodeName, since: Option<Time>) -> bool {
    let is_earlier = service.last_transition.zip(since).is_some_and(|(at, since)| since.since_ms(at) > EARLIER_MS);
    is_taken_from(&service.reason, failed) && !is_earlier
}

fn is_taken_from(reason: &Reason, failed: &NodeName) -> bool {
    match reason {
        Reason::Placed { because, .. } => is_taken_from(because, failed),
        Reason::OwnerFenced { node } | Reason::OwnerDown { node, .. } => node == failed,
        Reason::WithoutFencing { node, why: AddressReason::OwnerSilent | AddressReason::OwnerHangs } => node == failed,
        _ => false,
    }
}

/// A node that waits to be fenced. It has advice only if the cluster cannot fence it by itself.
fn failed(node: &NodeStatus, fencing: &FencingStatus, records: &Records) -> Problem {
    let name = &node.name;
    let problem = |summary| Problem::of_node(ProblemKind::NodeFailed, name, summary).since(fencing.since);
    let silent = || match node.member {
        Membership::Grace => {
            problem(sentence!("rgmanager on {name} is not running; its services are not checked", name))
        }
        _ => problem(sentence!("{name} stopped responding", name)),
    };
    let failure = fencing.last.as_ref().filter(|last| !last.succeeded);
    let run = failure.and_then(|attempt| attempt.devices.last());
    let explained = |problem: Problem| {
        let agent = run.map(|run| fence_failures::explain(run, records.device_addresses.get(&run.device)));
        problem.cause(run.map_or("", |run| telling_line(&run.output))).agent(agent)
    };
    if let Some(next) = remaining_method(node, fencing) {
        return explained(silent()).next(next);
    }
    let advice = fencing.advice_with_fencing(name, node.member);
    let blocked = match (fencing.step, failure) {
        (FencingStep::NoMethod, _) => problem(sentence!("{name} stopped responding and has no fence method", name))
            .advice(advice)
            .remedies([Remedy::AddFenceMethod { node: name.clone() }]),
        (FencingStep::Unwitnessed, _) => {
            problem(sentence!("{name} was fenced but has not rebooted", name)).advice(advice)
        }
        (FencingStep::NoQuorum, _) => silent().advice(advice),
        (FencingStep::Waiting | FencingStep::Running, Some(attempt)) => explained(problem(sentence!(
            "{name} cannot be fenced",
            name
        )))
        .advice(attempt.with_password_advice(sentence!(
            "Check the fence device and its login, or make sure that {name} is off and run: fence_ack_manual {name}",
            name
        )))
        .remedies(run.map(|run| Remedy::EditFenceDevice { device: run.device.clone() })),
        (FencingStep::Waiting | FencingStep::Running, None) => return silent().next(advice),
    };
    blocked.error().remedies([Remedy::ConfirmOff { node: name.clone() }])
}

/// What still fences a node without an operator: its watchdog, or a method that has not failed since the loss.
fn remaining_method(node: &NodeStatus, fencing: &FencingStatus) -> Option<Sentence> {
    let name = &node.name;
    if node.watchdog.as_ref().is_some_and(|watchdog| watchdog.advice(name, fencing.step).is_some()) {
        return Some(sentence!("No action needed: the watchdog fences {name}, then its services are recovered.", name));
    }
    let failed = fencing.last.as_ref().filter(|last| !last.succeeded)?;
    let method = fencing.method.as_ref().filter(|method| **method != failed.method)?;
    let proof = node.fence_proofs.iter().find(|proof| proof.method == *method)?;
    let is_untried = proof.verdict != FenceVerdict::Disproved && proof.at.is_none_or(|at| at < fencing.since);
    // A watchdog leaves no record of a failed attempt.
    let is_first_round = fencing.attempt as usize <= node.fence_proofs.len();
    (is_untried && is_first_round)
        .then(|| sentence!("No action needed yet: the cluster tries the fence method {method}.", method))
}

/// The voter is away, or only its corosync runs.
fn voter(status: &ClusterStatus) -> Option<Problem> {
    let voter = status.voter.as_ref().filter(|voter| voter.member != Membership::Member && status.has_state())?;
    let name = &voter.name;
    let (summary, consequence) = match voter.online {
        true => (
            sentence!("rgmanager is not running on the voter {name}", name),
            sentence!("A failover takes longer, and a database may have to wait for the voter"),
        ),
        false => {
            (sentence!("The voter {name} is offline", name), sentence!("The cluster may lose quorum if a node fails"))
        }
    };
    let advice = sentence!("Check that {name} is running and can reach the nodes.", name)
        .with_command(sentence!("Run on {host}:", host = name), "systemctl start rgmanager");
    Some(Problem::new(ProblemKind::QuorumDevice, "", summary).consequence(consequence).advice(advice))
}

/// Only the quorum device can have the missing votes if all nodes are online.
fn quorum_device(status: &ClusterStatus) -> Option<Problem> {
    let votes = status.quorum.votes?;
    let expected = status.quorum.votes_expected?;
    let all_online = status.nodes.iter().all(|node| node.online || !node.configured);
    (all_online && votes < expected).then(|| {
        let summary = sentence!(
            "The cluster has only {votes} of {expected} votes, although all nodes are online",
            votes,
            expected
        );
        let mut own = status.nodes.iter().filter(|node| node.local).flat_map(|node| &node.alarms);
        let advice = match own.any(|alarm| alarm.kind == AlarmKind::LinkDown) {
            true => sentence!(
                "First repair the cluster link that is down. The witness may be reachable only over that link."
            ),
            false => sentence!(
                "Check the quorum device: corosync-qdevice must be running on the nodes, and corosync-qnetd on \
                 the witness host."
            ),
        };
        Problem::new(ProblemKind::QuorumDevice, "", summary)
            .consequence(sentence!("The cluster may lose quorum if a node fails"))
            .advice(advice)
    })
}

fn connectivity(node: &NodeStatus) -> Option<Problem> {
    let lost = || node.targets.iter().filter(|target| !target.reached && target.weight.is_none());
    let since = lost().map(|target| target.since).min()?;
    let target = lost().map(|target| target.name.as_str()).collect::<Vec<_>>().join(", ");
    let node = &node.name;
    let problem = Problem::of_node(
        ProblemKind::Connectivity,
        node,
        sentence!("{node} cannot reach the connectivity target {target}", node, target),
    );
    let problem = problem.consequence(sentence!("Clients may not reach services on {node}", node));
    Some(problem.since(since).advice(sentence!("Check the network of {node}.", node)))
}

/// Weighted checks can exclude each other, so a node has a problem only if it passes none.
fn weighted_checks(node: &NodeStatus) -> Option<Problem> {
    let weighted = || node.targets.iter().filter(|target| target.weight.is_some());
    let since = weighted().map(|target| target.since).max().filter(|_| weighted().all(|target| !target.reached))?;
    let check = weighted().map(|target| target.name.as_str()).collect::<Vec<_>>().join(", ");
    let node = &node.name;
    let problem = Problem::of_node(ProblemKind::Connectivity, node, sentence!("{check} fails on {node}", check, node));
    let problem = problem.consequence(sentence!("Services avoid {node}", node));
    Some(problem.since(since).advice(sentence!("Run its command on {node}, and repair what it checks.", node)))
}

/// Other settings are one of the results of a service on a node, whose released key covers them.
pub(super) fn difference_key(node: &NodeName, alarm: &Alarm) -> Option<String> {
    let service = alarm.service.as_ref().filter(|_| alarm.kind == AlarmKind::Files)?;
    Some(CheckResult::new(CheckCode::Files, node, &alarm.cause).key(service))
}

fn alarm(node: &NodeName, alarm: &Alarm) -> Problem {
    let catalogue::FaultRow { kind, consequence, .. } = catalogue::of_alarm(node, alarm);
    // The key of a risk is typed, and must not cover another cause.
    let subject = match alarm.service.as_ref().filter(|_| kind.can_be_accepted()) {
        Some(service) => format!("{}/{service}", risk_digest(&alarm.cause)),
        None if kind.can_be_accepted() => format!("{}/{node}", risk_digest(&alarm.cause)),
        None => format!("{node}/{}", alarm.cause),
    };
    let problem = Problem::new(kind, &subject, alarm.cause.clone()).consequence(consequence);
    let problem = problem.remedies(match (alarm.topic.clone(), alarm.service.clone()) {
        (Some(AlarmTopic::FolderSpace { folder }), Some(service)) => Some(Remedy::GrowFolder { service, folder }),
        _ => None,
    });
    let problem =
        problem.remedies((alarm.kind == AlarmKind::FenceMethod).then(|| Remedy::TestFencing { node: node.clone() }));
    let nodes = vec![node.clone()];
    let services = alarm.service.iter().cloned().collect();
    let is_difference = alarm.kind == AlarmKind::Files;
    let problem = problem.remedies(is_difference.then_some(Remedy::CheckAgain));
    let key = difference_key(node, alarm).unwrap_or_else(|| problem.key.clone());
    Problem { key, nodes, services, is_difference, ..problem.since(alarm.since).advice(alarm.remedy.clone()) }
}

/// ricci is a problem of its own only while the node is a member; otherwise the node is the cause.
fn ricci(node: &NodeName, riccis: &[Ricci<'_>]) -> Option<Problem> {
    let ricci = riccis.iter().find(|ricci| ricci.node == node)?;
    let (since, why) = ricci.failure.clone()?;
    let problem = |summary: Sentence| Problem::of_node(ProblemKind::Ricci, node, summary).cause(why).since(since);
    let next = sentence!("If the node has failed, the cluster will recover its services.");
    let problem = match ricci.silence {
        UnreachableCause::Refused => problem(sentence!("ricci on {node} is not responding", node)).next(next).advice(
            sentence!("If {node} is up, restart its ricci.", node)
                .with_command(sentence!("Run on {host}:", host = node), "systemctl restart ricci"),
        ),
        UnreachableCause::Unreachable => {
            problem(sentence!("luci cannot reach {node}", node)).next(next).advice(sentence!(
                "If the other nodes still list {node} as a cluster member, check the network between luci and \
                     ricci on that node.",
                node
            ))
        }
        UnreachableCause::Unpaired => problem(sentence!("{node} is no longer paired with luci", node))
            .advice(sentence!(
                "Pair {node} again, and verify its certificate fingerprint when you do. Its services keep running.",
                node
            ))
            .remedies([Remedy::Pair { node: node.clone() }]),
    };
    let consequence = sentence!("luci cannot manage {node}", node);
    Some(problem.consequence((ricci.silence != UnreachableCause::Unreachable).then_some(consequence)))
}

/// The line in which an agent reports the reason: the first error, or else the first line that is not a warning. Python
/// prints the line of code below each of its warnings, and agents print their usage after an error.
pub fn telling_line(output: &str) -> &str {
    let is_warning = |line: &str| line.contains("WARNING") || line.contains("Warning:");
    let mut after_warning = false;
    let mut lines: Vec<&str> = Vec::new();
    for line in output.lines().filter(|line| !line.trim().is_empty()) {
        let code = after_warning && line.starts_with([' ', '\t']);
        after_warning = is_warning(line);
        if !code && !after_warning {
            lines.push(line.trim());
        }
    }
    let is_error =
        |line: &&&str| ["ERROR", "CRITICAL", "Error:", "Failed:", "Unable"].iter().any(|mark| line.contains(mark));
    let told = lines.iter().find(is_error).or_else(|| lines.first()).copied();
    let told = told.or_else(|| output.lines().map(str::trim).find(|line| !line.is_empty())).unwrap_or_default();
    // ClusterLabs agents prefix each line with a timestamp: `2026-12-19 18:00:00,123 ERROR: `.
    told.split_once("ERROR: ").map_or(told, |(_, reason)| reason)
}
