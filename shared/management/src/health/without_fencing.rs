//! What changes in the problems of nodes and quorum if services have `require_fencing="0"`.

use model::conf::services::without_fencing;
use model::ids::NodeName;
use model::sentence;
use model::sentence::Sentence;
use model::status::{
    AddressReason, ClusterStatus, FencingStatus, FencingStep, Membership, NodeStatus, Reason, ServiceStatus,
};

use super::nodes::has_moved_from;
use super::problem::{Problem, ProblemKind, Remedy, list};
use super::services::is_down;

/// What the cluster does not promise, if it has such a service.
pub fn caveat(status: &ClusterStatus) -> Option<Sentence> {
    status.services.iter().any(ServiceStatus::skips_fencing).then(without_fencing::caveat)
}

/// Why the service waits, and what to do, if this side of the cluster cannot tell whether its lost owner serves it.
pub(super) fn unknown_owner(service: &ServiceStatus) -> Option<(Sentence, Sentence)> {
    let Some(Reason::WithoutFencing { node, why }) = &service.waits_for else { return None };
    Some((why.sentence(node), why.remedy(node)?))
}

/// Adapts the usual problem of a lost node that is not fenced.
pub(super) fn lost_node(usual: Problem, node: &NodeStatus, fencing: &FencingStatus, status: &ClusterStatus) -> Problem {
    let name = &node.name;
    let answering = Vec::from_iter(status.services.iter().filter(|it| it.cut_off_owner() == Some(name)));
    if !status.needs_no_fencing() {
        // An operator must not confirm that a running node is off.
        return match answering.is_empty() || usual.cause.is_some() {
            true => usual,
            false => usual.cause(sentence!("{^text}.", text = AddressReason::StillAnswers.sentence(name))),
        };
    }
    let summary = summary(node, &answering, status);
    let problem = Problem::of_node(ProblemKind::NodeFailed, name, summary).since(fencing.since);
    let advice = fencing.advice_without_fencing(name);
    let own = || status.services.iter().filter(|it| it.owner.as_ref().or(it.last_owner.as_ref()) == Some(name));
    if let Some((why, advice, remedy)) = own().filter(|it| is_down(it)).find_map(|it| held_by_operator(it, status)) {
        return problem
            .cause(sentence!("Recovery is blocked: {reason}.", reason = why))
            .advice(advice)
            .remedies([remedy]);
    }
    if !fencing_is_impossible(node) {
        let remedies = usual.remedies.into_iter().filter(|it| matches!(it, Remedy::EditFenceDevice { .. }));
        let problem = Problem { cause: usual.cause, agent: usual.agent, ..problem.remedies(remedies) };
        return if usual.advice.is_some() { problem.advice(advice) } else { problem.next(advice) };
    }
    if node.online {
        return problem.advice(
            sentence!("Start rgmanager on {name}.", name)
                .with_command(sentence!("Run on {host}:", host = name), "systemctl start rgmanager"),
        );
    }
    if !answering.is_empty() {
        return problem
            .next(sentence!(
                "The services stay on {name} for now. They move as soon as that node no longer responds on \
                     the network.",
                name
            ))
            .advice(sentence!("Repair the network between the nodes. If {name} hangs, power it off.", name));
    }
    match own().find_map(unknown_owner) {
        Some((why, remedy)) => problem
            .cause(sentence!("Recovery is blocked: {reason}.", reason = why))
            .advice(sentence!("{remedy} If {name} is off, run: fence_ack_manual {name}", remedy, name))
            .remedies([Remedy::ConfirmOff { node: name.clone() }]),
        None => problem.advice(advice),
    }
}

/// What an operator has set that keeps the service from failing over, and how to end it.
fn held_by_operator(service: &ServiceStatus, status: &ClusterStatus) -> Option<(Sentence, Sentence, Remedy)> {
    let reason = service.waits_for.as_ref()?;
    let run = sentence!("Run:");
    match reason {
        Reason::Frozen => {
            let name = service.name.bare();
            let advice = sentence!("To let {name} fail over, unfreeze it.", name)
                .with_command(run, format!("clusvcadm -U {name}"));
            Some((reason.sentence(), advice, Remedy::Unfreeze { service: service.name.clone() }))
        }
        Reason::Locked => {
            let advice = sentence!("To let the services fail over, unlock them.").with_command(run, "clusvcadm -u");
            Some((reason.sentence(), advice, Remedy::Unlock))
        }
        Reason::NoNodeAllowed => {
            let name = &status.nodes.iter().find(|node| node.online && node.standby)?.name;
            let advice = sentence!("To let {name} take over, end its standby mode.", name)
                .with_command(run, format!("clusvcadm --unstandby {name}"));
            Some((sentence!("{name} is in standby", name), advice, Remedy::EndStandby { node: name.clone() }))
        }
        _ => None,
    }
}

fn summary(node: &NodeStatus, answering: &[&ServiceStatus], status: &ClusterStatus) -> Sentence {
    let name = &node.name;
    let since = node.fencing.as_ref().map(|fencing| fencing.since);
    let moved = Vec::from_iter(status.services.iter().filter(|it| it.is_served() && has_moved_from(it, name, since)));
    let mut owners: Vec<NodeName> = moved.iter().filter_map(|service| service.owner.clone()).collect();
    owners.sort();
    owners.dedup();
    let nodes = list(&owners);
    match (answering, moved.as_slice()) {
        _ if node.member == Membership::Grace || (node.online && fencing_is_impossible(node)) => {
            sentence!("rgmanager on {name} is not running; its services are not checked", name)
        }
        ([only], _) => {
            sentence!(
                "{name} has lost contact with the cluster, but still holds the IP address of {service}",
                name,
                service = only.name.bare()
            )
        }
        ([_, ..], _) => {
            sentence!(
                "{name} has lost contact with the cluster, but still holds the IP addresses of {count} services",
                name,
                count = answering.len()
            )
        }
        ([], []) => sentence!("{name} stopped responding", name),
        ([], [only]) => {
            sentence!("{name} stopped responding; {service} moved to {nodes}", name, service = only.name.bare(), nodes)
        }
        ([], all) => {
            sentence!("{name} stopped responding; {count} services moved to {nodes}", name, count = all.len(), nodes)
        }
    }
}

fn fencing_is_impossible(node: &NodeStatus) -> bool {
    node.fencing.as_ref().is_some_and(|fencing| {
        fencing.step == FencingStep::NoMethod || (fencing.has_no_method && fencing.step == FencingStep::Waiting)
    })
}

/// Adapts the usual problem of quorum for one of two nodes that has booted without the other.
pub(super) fn no_quorum(usual: Problem, status: &ClusterStatus) -> Problem {
    let wait_ms = status.evidence.as_ref().and_then(|evidence| evidence.start_alone_ms);
    let local = status.nodes.iter().find(|node| node.local);
    let (Some(wait_ms), Some(NodeStatus { name, standby, .. }), [other]) = (wait_ms, local, usual.nodes.as_slice())
    else {
        return usual;
    };
    if !status.has_started_alone() {
        let seconds = wait_ms / 1000;
        return usual.next(sentence!(
            "{name} waits {seconds} s for the other node, and then starts the services that need no fencing.",
            name,
            seconds
        ));
    }
    let summary = sentence!("{name} has started alone, without {other}", name, other);
    let problem = Problem::new(ProblemKind::NoQuorum, "", summary).next(sentence!(
        "Until {other} joins, the cluster runs only services that need no fencing, and refuses service \
             commands and configuration changes.",
        other
    ));
    let problem = if status.services.iter().any(|service| service.cut_off_owner().is_some()) {
        problem
            .cause(sentence!("{^text}.", text = AddressReason::StillAnswers.sentence(other)))
            .advice(sentence!("Repair the network between the nodes. If {name} hangs, power it off.", name = other))
    } else if *standby {
        problem.cause(sentence!("{^text}.", text = sentence!("{name} is in standby", name))).advice(
            sentence!("Power on {other}.", other).with_command(
                sentence!("If that node will not come back, run:"),
                format!("cman_tool expected -e 1; clusvcadm --unstandby {name}"),
            ),
        )
    } else {
        problem.advice(sentence!("Power on {name} and start its cluster software.", name = other))
    };
    Problem { nodes: usual.nodes, remedies: usual.remedies, ..problem }
}

#[cfg(test)]
mod tests {
    use model::ids::Time;
    use serde_json::{Value, json};

    use super::*;
    use crate::health::diagnosis::{self, Facts};
    use crate::health::{Health, Observation, ReadinessStatus, Records, Severity, health, is_down};

    /// web runs on node1, and node2 has passed its checks.
    fn healthy() -> Value {
        let node = |id: u32| {
            json!({ "id": id, "name": format!("node{id}"), "configured": true, "local": id == 2, "online": true,
                    "member": "member" })
        };
        let evidence = json!({ "skips_fencing": true, "is_predicted": true, "limit_ms": 1, "unserved_since": 1,
                               "standbys": [{ "node": "node2", "at": 1, "is_certain": false }] });
        let web = json!({ "name": "service:web", "state": "started", "frozen": false, "partial": false, "restarts": 0,
                          "owner": "node1", "reason": { "code": "autostart" }, "resources": [], "evidence": evidence });
        json!({ "cluster": "alpha", "at": 0, "local": 2, "phase": "member", "locked": false,
                "waits_for_fencing_of": [], "quorum": { "quorate": true }, "nodes": [node(1), node(2)],
                "services": [web], "evidence": { "needs_no_fencing": true, "start_alone_ms": 30_000 } })
    }

    fn set(target: &mut Value, fields: &Value) {
        target.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    }

    fn reason(node: &str, why: &str) -> Value {
        json!({ "code": "without-fencing", "node": node, "why": why })
    }

    /// node1 is lost, and web waits.
    fn lost(waits_for: &Value) -> Value {
        let mut status = healthy();
        let fencing = json!({ "since": 7, "attempt": 0, "step": "no-method", "advice": "" });
        set(&mut status["nodes"][0], &json!({ "online": false, "member": "victim", "fencing": fencing }));
        status["waits_for_fencing_of"] = json!(["node1"]);
        let web = json!({ "state": "recoverable", "owner": null, "last_owner": "node1", "waits_for": waits_for,
                          "reason": { "code": "node-lost", "node": "node1" } });
        set(&mut status["services"][0], &web);
        status
    }

    fn taken_over() -> Value {
        let mut status = lost(&Value::Null);
        let web = json!({ "state": "started", "owner": "node2", "reason": reason("node1", "owner-silent") });
        set(&mut status["services"][0], &web);
        status
    }

    fn judge(status: Value) -> (ClusterStatus, Health) {
        let status = serde_json::from_value(status).unwrap();
        let health = health(&Observation::Live(&status), &[], &Records::default(), Time(1000));
        (status, health)
    }

    fn summaries(health: &Health) -> Vec<(Severity, &str)> {
        health.problems.iter().map(|problem| (problem.severity, &*problem.summary)).collect()
    }

    #[test]
    fn cluster_is_ready_and_names_the_hanging_owner_unless_a_client_check_detects_it() {
        let (status, health) = judge(healthy());
        let answer = health.answer(Some(&status));
        assert_eq!((answer.verdict, answer.exception()), (crate::health::ClusterVerdict::Ready, None));
        assert!(health.problems.is_empty() && caveat(&status).is_some());

        let mut unchecked = healthy();
        unchecked["services"][0]["evidence"]["misses_hanging_owner"] = true.into();
        let (status, health) = judge(unchecked);
        let answer = health.answer(Some(&status));
        assert_eq!(answer.verdict, crate::health::ClusterVerdict::Ready);
        assert!(answer.exception().unwrap().starts_with("unless node1 hangs"));
    }

    #[test]
    fn standby_that_gets_no_replies_is_a_weak_point() {
        let mut status = healthy();
        let cause = json!({ "kind": "blocked", "reason": reason("node2", "owner-not-heard") });
        status["services"][0]["evidence"]["weak_point"] =
            json!({ "failure": { "kind": "node", "node": "node1" }, "services": ["service:web"], "cause": cause });
        let (status, health) = judge(status);
        assert_eq!(health.readiness(&status)[0].survives.verdict, ReadinessStatus::No);
        assert!(health.problems[0].advice.as_ref().unwrap().contains("port isolation"));
    }

    #[test]
    fn service_that_was_taken_over_waits_for_nothing() {
        let (status, health) = judge(taken_over());
        assert_eq!(summaries(&health), [(Severity::Warning, "node1 stopped responding; web moved to node2")]);
        assert_eq!(health.problems[0].remedies, []);
        let answers = &health.readiness(&status)[0];
        assert_eq!((answers.served.verdict, answers.survives.verdict), (ReadinessStatus::Yes, ReadinessStatus::No));
    }

    #[test]
    fn service_on_a_cut_off_owner_is_not_down() {
        let (status, health) = judge(lost(&reason("node1", "still-answers")));
        assert_eq!(
            summaries(&health),
            [(Severity::Warning, "node1 has lost contact with the cluster, but still holds the IP address of web")]
        );
        assert!(!is_down(&status.services[0]) && health.problems[0].remedies.is_empty());
        assert_eq!(health.readiness(&status)[0].served.verdict, ReadinessStatus::Unknown);
    }

    #[test]
    fn node_without_a_link_does_not_claim_that_the_service_is_down() {
        let (_, health) = judge(lost(&reason("node2", "no-carrier")));
        assert_eq!(summaries(&health), [(Severity::Error, "web may be down: node1 stopped responding")]);
        assert!(health.problems[0].advice.as_ref().unwrap().starts_with("Check the cable"));
    }

    #[test]
    fn freeze_and_standby_that_block_the_failover_are_named() {
        let advice = |status: Value| judge(status).1.problems[0].advice.as_ref().unwrap().to_string();
        assert!(advice(lost(&json!({ "code": "frozen" }))).ends_with("clusvcadm -U web"));
        let mut status = lost(&json!({ "code": "no-node-allowed" }));
        status["nodes"][1]["standby"] = true.into();
        assert!(advice(status).ends_with("clusvcadm --unstandby node2"));
    }

    #[test]
    fn last_copy_does_not_survive() {
        let mut status = taken_over();
        let ready = json!([{ "node": "node2", "state": "ready" }]);
        set(&mut status["services"][0], &json!({ "owner": null, "copies": true, "ready": ready }));
        let (status, health) = judge(status);
        assert_eq!(health.readiness(&status)[0].survives.verdict, ReadinessStatus::No);
    }

    #[test]
    fn service_that_needs_fencing_still_waits_beside_it() {
        let mut status = taken_over();
        let mut database = lost(&json!({ "code": "fencing-pending", "nodes": ["node1"] }))["services"][0].take();
        set(&mut database, &json!({ "name": "service:db", "evidence": {} }));
        status["services"].as_array_mut().unwrap().push(database);
        status["evidence"]["needs_no_fencing"] = false.into();
        let expected = "db is down: node1 stopped responding and has no fence method";
        assert_eq!(summaries(&judge(status).1), [(Severity::Error, expected)]);
    }

    #[test]
    fn node_that_has_started_alone_is_explained() {
        let mut status = healthy();
        set(&mut status["nodes"][0], &json!({ "online": false, "member": "absent" }));
        status["services"][0]["owner"] = "node2".into();
        status["quorum"]["quorate"] = false.into();
        assert_eq!(
            summaries(&judge(status.clone()).1),
            [(Severity::Warning, "node2 has started alone, without node1")]
        );

        set(&mut status, &json!({ "phase": "joining", "services": [] }));
        let (_, health) = judge(status);
        assert_eq!(summaries(&health), [(Severity::Error, "The cluster has no quorum")]);
        assert!(health.problems[0].next.as_ref().unwrap().starts_with("node2 waits 30 s"));
    }

    #[test]
    fn diagnosis_never_advises_to_confirm_or_reboot_a_node_for_such_a_service() {
        for status in [taken_over(), lost(&reason("node1", "still-answers"))] {
            let mut facts = Facts::default();
            facts.local.status = serde_json::from_value(status).unwrap();
            let causes = diagnosis::diagnose(&facts, None).causes;
            let own = Vec::from_iter(causes.iter().filter(|cause| cause.node == Some("node1".into())));
            assert!(!own.is_empty() && own.iter().all(|cause| cause.command.is_none()), "{causes:?}");
            assert!(causes.iter().all(|cause| !cause.problem.contains("can start")), "{causes:?}");
        }
    }
}
