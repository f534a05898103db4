//! Statuses and records in, problems out.

use model::ids::{NodeName, Time};
use model::status::{ClusterStatus, task_marks};
use serde_json::{Value, json};

use super::*;
use crate::health::checks::{self, Check, Finding};

/// Three members, and three services on node1; `change` edits the status as JSON.
fn status(change: impl FnOnce(&mut Value)) -> ClusterStatus {
    let node = |id: u32| {
        json!({ "id": id, "name": format!("node{id}"), "configured": true, "local": id == 1, "online": true,
                "member": "member" })
    };
    let service = |name: &str| {
        json!({ "name": format!("service:{name}"), "state": "started", "frozen": false, "partial": false,
                "owner": "node1", "restarts": 0, "reason": { "code": "autostart" }, "resources": [] })
    };
    let mut status = json!({
        "cluster": "alpha", "at": 0, "local": 1, "phase": "member", "locked": false, "waits_for_fencing_of": [],
        "quorum": { "quorate": true, "votes": 3, "votes_expected": 3 },
        "nodes": [node(1), node(2), node(3)], "services": [service("db"), service("mail"), service("web")],
    });
    change(&mut status);
    serde_json::from_value(status).unwrap()
}

fn set(target: &mut Value, fields: &Value) {
    target.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
}

fn evaluate(status: &ClusterStatus, riccis: &[Ricci<'_>], records: &Records) -> Health {
    health(&Observation::Live(status), riccis, records, Time(1000))
}

fn summaries(health: &Health) -> Vec<(Severity, &str)> {
    health.problems.iter().map(|problem| (problem.severity, &*problem.summary)).collect()
}

fn device_finding(node: &str) -> (Finding, Time) {
    let text = format!("pdu of {node} refuses").into();
    let remedy = sentence!("Check the power, network, address and login of {device}.", device = "pdu").into();
    let (node, subject) = (Some(node.into()), "power 0".into());
    (Finding { check: Check::Fencing, node, subject, severity: checks::Severity::Error, text, remedy }, Time(5))
}

#[test]
fn move_that_would_lose_a_replication_slot_is_a_problem_and_refused_until_accepted() {
    use model::status::Command;
    let slot =
        |name: &str, kind: &str, wal_from: Option<u64>| json!({ "name": name, "kind": kind, "wal_from": wal_from });
    let with = |slots: [Value; 3], is_accepted: bool| {
        status(|all| {
            let copies = Vec::from_iter((1..).zip(slots).map(|(id, slots)| {
                let (role, own) = if id == 1 { ("primary", "primary") } else { ("streaming", "replica") };
                json!({ "node": format!("node{id}"), "role": role, "is_witness": true, "can_take_over": id != 1,
                        "figures": { "slots": { "role": own, "slots": slots, "lost": [], "left_behind": [] } } })
            }));
            all["services"][0]["database"] = json!({
                "name": "db", "kind": "postgresql", "mode": "sync", "term": 1, "primary": "node1",
                "protection": "two-nodes", "can_accept_loss": false, "copies": copies,
            });
            let risk = json!({ "key": "failover/service:db/lost-slots", "by": "anna", "reason": "", "until": 9000 });
            all["evidence"] = json!({ "accepted": Vec::from_iter(is_accepted.then_some(risk)) });
        })
    };
    let relocate = |to: Option<&str>| Command::Relocate { service: "service:db".into(), to: to.map(NodeName::from) };
    let standby = |node: &str| Command::Standby { node: node.into() };
    let requests =
        [relocate(Some("node2")), relocate(Some("node3")), relocate(None), standby("node1"), standby("node2")];
    let far = |wal_from| json!([slot("far", "physical", Some(wal_from))]);
    let feed = || [json!([slot("feed", "local-logical", None)]), json!([]), json!([])];
    for (case, status, refused) in [
        ("copied", with([far(32), far(32), far(16)], false), [false; 5]),
        ("WAL is missing", with([far(32), far(32), far(48)], false), [false, true, true, true, false]),
        ("logical", with(feed(), false), [true, true, true, true, false]),
        ("accepted", with(feed(), true), [false; 5]),
    ] {
        assert_eq!(requests.each_ref().map(|request| status.slot_refusal(request).is_some()), refused, "{case}");
        let problems = evaluate(&status, &[], &Records::default()).problems;
        let is_shown = problems.iter().any(|it| it.key == "failover/service:db/lost-slots");
        assert_eq!(is_shown, refused.contains(&true), "{case}");
    }
}

#[test]
fn frozen_service_is_down_unless_an_operator_has_stopped_it() {
    let problems = |reason: Value| {
        let stopped = json!({ "state": "stopped", "frozen": true, "owner": null, "reason": reason,
                              "waits_for": { "code": "frozen" } });
        evaluate(&status(|all| set(&mut all["services"][0], &stopped)), &[], &Records::default())
    };
    let lost = problems(json!({ "code": "owner-fenced", "node": "node2" }));
    assert_eq!(summaries(&lost), [(Severity::Error, "db is down")]);
    assert!(matches!(lost.problems[0].remedies[..], [Remedy::Unfreeze { .. }]));
    // As after a power cut of all nodes.
    assert_eq!(summaries(&problems(json!({ "code": "new" }))), [(Severity::Error, "db is down")]);
    let stopped = problems(json!({ "code": "requested", "verb": "stop", "origin": "anna" }));
    assert_eq!(summaries(&stopped), [(Severity::Warning, "db is enabled but not available")]);
}

#[test]
fn failed_stop_advises_a_second_disable_unless_other_copies_run() {
    let reason = json!({ "code": "requested", "verb": "disable", "origin": "anna" });
    for (state, copies) in [("disabled", false), ("started", true)] {
        let stuck =
            json!({ "state": state, "copies": copies, "owner": null, "unstopped_on": "node1", "reason": reason });
        let health = evaluate(&status(|all| set(&mut all["services"][0], &stuck)), &[], &Records::default());
        let problem = health.problems.iter().find(|it| it.kind == ProblemKind::ServiceDegraded).unwrap();
        assert_eq!(problem.advice.as_ref().unwrap().contains("disable it again"), !copies);
        assert_eq!(problem.remedies == [Remedy::Disable { service: "service:db".into() }], !copies);
    }
}

#[test]
fn planned_move_is_no_problem() {
    let requested = json!({ "code": "requested", "verb": "relocate", "origin": "anna" });
    let moving = status(|all| {
        set(&mut all["services"][0], &json!({ "state": "starting", "reason": requested, "last_transition": 1 }))
    });
    let health = evaluate(&moving, &[], &Records::default());
    assert_eq!(health.problems, []);
    assert_eq!(&*health.headline, "2 of 3 services are running. db is starting: relocate was requested by anna.");
}

#[test]
fn node_that_cannot_be_fenced_is_one_problem_with_its_services_its_ricci_and_its_device() {
    let run =
        json!({ "device": "pdu", "agent": "fence_apc", "code": 1, "output": "ERROR: no login", "duration_ms": 1 });
    let last = json!({ "at": 8, "by": "node1", "method": "power", "attempt": 1, "succeeded": false, "devices": [run] });
    let fencing = json!({ "since": 7, "attempt": 2, "step": "waiting", "last": last, "advice": "" });
    let status = status(|all| {
        set(&mut all["nodes"][2], &json!({ "online": false, "member": "victim", "fencing": fencing }));
        let waits = json!({ "state": "recoverable", "owner": null, "reason": { "code": "node-lost", "node": "node3" },
                            "waits_for": { "code": "fencing-pending", "nodes": ["node3"] } });
        set(&mut all["services"][0], &waits);
        let depends = json!({ "code": "dependency-missing", "service": "service:db" });
        set(&mut all["services"][2], &json!({ "state": "stopped", "owner": null, "waits_for": depends }));
    });
    let node = NodeName::from("node3");
    let riccis = [Ricci {
        node: &node,
        failure: Some((Time(6), "timed out".into())),
        silence: UnreachableCause::Unreachable,
        is_booting: false,
        is_rebooting: false,
    }];
    let health = evaluate(&status, &riccis, &Records { findings: vec![device_finding("node3")], ..Records::default() });
    assert_eq!(summaries(&health), [(Severity::Error, "2 services are down: node3 cannot be fenced")]);
    let problem = &health.problems[0];
    assert_eq!((problem.cause.as_deref(), problem.since), (Some("no login"), Some(Time(7))));
    assert_eq!(problem.plain_cause().map(Text::as_str), Some("The fence agent of pdu failed."));
    assert!(problem.advice.as_ref().is_some_and(|advice| advice.ends_with("fence_ack_manual node3")));
    assert_eq!(problem.remedies, [Remedy::EditFenceDevice { device: "pdu".into() }, Remedy::ConfirmOff { node }]);
}

#[test]
fn services_are_not_called_down_while_their_daemon_restarts() {
    for (member, expected) in [
        ("grace", (Severity::Warning, "rgmanager on node3 is not running; its services are not checked")),
        ("victim", (Severity::Error, "db is down: node3 stopped responding")),
    ] {
        let fencing = json!({ "since": 7, "attempt": 0, "step": "waiting", "advice": "" });
        let waits = json!({ "state": "recoverable", "owner": null, "reason": { "code": "node-lost", "node": "node3" },
                            "waits_for": { "code": "fencing-pending", "nodes": ["node3"] } });
        let status = status(|all| {
            set(&mut all["nodes"][2], &json!({ "member": member, "fencing": fencing }));
            set(&mut all["services"][0], &waits);
        });
        assert_eq!(summaries(&evaluate(&status, &[], &Records::default())), [expected]);
    }
}

#[test]
fn messages_of_fence_agents_are_explained() {
    const NO_PLUG: &str = "Failed: Unable to obtain correct plug status or plug is not available";
    for (agent, output, meaning) in [
        ("fence_ipmilan", NO_PLUG, "does not answer, or rejects the login."),
        ("fence_apc", NO_PLUG, "does not report the state of the node's power outlet."),
        ("fence_apc", "ERROR: Unable to connect/login to fencing device", "does not answer, or rejects the login."),
        ("fence_apc", "ERROR: Connection timed out", "does not answer."),
        (
            "fence_apc",
            "Failed: Timed out waiting to power OFF",
            "did not switch the power of the node before the timeout.",
        ),
        ("fence_redfish", "ERROR: 401 Unauthorized", "rejects the login."),
    ] {
        let (device, agent, output) = ("pdu".into(), agent.into(), output.into());
        let run = model::status::FenceDeviceRun { device, agent, code: Some(1), output, duration_ms: 90 };
        let told = fence_failures::explain(&run, Some(&"10.0.0.9".to_owned())).meaning;
        assert_eq!(told.as_str(), format!("pdu at 10.0.0.9 {meaning}"));
    }
}

#[test]
fn planned_work_explains_its_own_node_and_no_other() {
    let work = TaskActivity {
        task: "1".into(),
        kind: WorkKind::Maintenance,
        activity: "node3 is rebooting".into(),
        next: Text::default(),
        since: Time(1),
        node: Some("node3".into()),
        service: None,
    };
    let (absent, lost) = (json!({ "online": false, "member": "absent" }), json!({ "online": false, "member": "lost" }));
    for (place, state, headline, needs_action) in [
        (2, &absent, "Maintenance: node3 is rebooting", false),
        (1, &absent, "node2 is not in the cluster", true),
        (2, &lost, "node3 stopped responding", false),
    ] {
        let status = status(|all| set(&mut all["nodes"][place], state));
        let records = Records { unprotected: vec!["node1".into()], ..Records::default() };
        let health = evaluate(&status, &[], &records).during(&work);
        let of_node = health.problems.iter().find(|problem| !problem.kind.can_be_accepted()).unwrap();
        assert_eq!((&*health.headline, of_node.advice.is_some()), (headline, needs_action));
        assert_eq!((health.others().count(), health.waiting().count()), (0, 1));
    }
}

#[test]
fn lost_quorum_explains_missing_nodes_and_stopped_services_but_not_a_failed_one() {
    let status = status(|all| {
        all["quorum"] = json!({ "quorate": false, "votes": 1, "votes_expected": 3 });
        for place in [1, 2] {
            set(&mut all["nodes"][place], &json!({ "online": false, "member": "absent" }));
            set(&mut all["services"][place], &json!({ "state": "stopped", "waits_for": { "code": "not-quorate" } }));
        }
        all["services"][0]["state"] = "failed".into();
    });
    let expected =
        [(Severity::Error, "2 services are down: The cluster has no quorum"), (Severity::Error, "db has failed")];
    assert_eq!(summaries(&evaluate(&status, &[], &Records::default())), expected);
}

#[test]
fn services_that_wait_for_the_same_thing_are_one_problem() {
    let waits = json!({ "state": "stopped", "owner": null, "waits_for": { "code": "no-node-allowed" } });
    let status = status(|all| (0..3).for_each(|place| set(&mut all["services"][place], &waits)));
    let expected = "3 services are down: every node is offline, in standby or outside its failover domain";
    assert_eq!(summaries(&evaluate(&status, &[], &Records::default())), [(Severity::Error, expected)]);
}

#[test]
fn first_start_that_waits_for_a_member_advises_on_the_source() {
    let why = json!({ "cause": "first-start", "nodes": ["node2"] });
    let database = json!({ "name": "db", "kind": "postgresql", "mode": "sync", "term": 0, "protection": "no-primary",
                           "waits_for": why, "can_accept_loss": false, "copies": [] });
    let waits = json!({ "state": "stopped", "owner": null, "waits_for": { "code": "database", "why": why },
                        "database": database });
    let is_advised = |member: &str| {
        let status = status(|all| {
            set(&mut all["services"][0], &waits);
            all["nodes"][1]["member"] = member.into();
        });
        let health = evaluate(&status, &[], &Records::default());
        let mut advice = health.problems.iter().filter_map(|problem| problem.advice.as_deref());
        advice.any(|text| text.starts_with("Check that node2 is in the failover domain of db"))
    };
    assert_eq!(["member", "absent"].map(is_advised), [true, false]);
}

#[test]
fn advice_for_a_waiting_database_fits_its_nodes() {
    for (cause, term, member, role, can_accept_loss, expected) in [
        ("newer-record", 0, "absent", "empty", true, "Bring node2 back."),
        ("first-start", 0, "absent", "empty", true, "Bring node2 back, and the database starts by itself."),
        ("newer-record", 0, "member", "empty", true, "If the database has run on node2,"),
        (
            "newer-record",
            1,
            "member",
            "waiting",
            true,
            "The database stays down until you decide whether to accept possible data loss. To start the database now",
        ),
        ("missing-copies", 1, "member", "empty", false, "No database instance has any data"),
    ] {
        let why = json!({ "cause": cause, "nodes": ["node2"] });
        let copies = [model::status::CopyStatus {
            node: "node1".into(),
            role: serde_json::from_value(role.into()).unwrap(),
            ..Default::default()
        }];
        let database = json!({ "name": "db", "kind": "postgresql", "mode": "sync", "term": term, "copies": copies,
                               "protection": "no-primary", "waits_for": why, "can_accept_loss": can_accept_loss });
        let waits = json!({ "state": "stopped", "owner": null, "waits_for": { "code": "database", "why": why },
                            "database": database });
        let status = status(|all| {
            set(&mut all["services"][0], &waits);
            all["nodes"][1]["member"] = member.into();
        });
        let health = evaluate(&status, &[], &Records::default());
        let advice = Vec::from_iter(health.problems.iter().filter_map(|problem| problem.advice.as_deref()));
        assert!(advice.iter().any(|text| text.starts_with(expected)), "{expected}: {advice:?}");
    }
}

#[test]
fn faults_beside_running_services_are_warnings() {
    let alarm =
        json!({ "kind": "other", "cause": { "id": "disk of node2 is full" }, "remedy": { "id": "x" }, "since": 3 });
    let status = status(|all| {
        all["quorum"]["votes_expected"] = 4.into();
        all["nodes"][1]["alarms"] = json!([alarm]);
        all["services"][2]["partial"] = true.into();
    });
    let node = NodeName::from("node2");
    let records = Records {
        findings: vec![device_finding("node1"), device_finding("node2")],
        unprotected: vec!["node3".into()],
        unproven: vec![UnprovenMethod { node: "node1".into(), method: "power".into(), failed_at: None }],
        unpaired: Vec::new(),
        channels: vec![FailingChannel { name: "ops".into(), error: "refused".into(), since: Time(1) }],
        ..Records::default()
    };
    let health = evaluate(
        &status,
        &[Ricci {
            node: &node,
            failure: Some((Time(6), "refused".into())),
            silence: UnreachableCause::Refused,
            is_booting: false,
            is_rebooting: false,
        }],
        &records,
    );
    let expected = [
        "web is running without some of its resources",
        "The cluster has only 3 of 4 votes, although all nodes are online",
        "disk of node2 is full",
        "ricci on node2 is not responding",
        "pdu of node1 refuses",
        "No fence method for node3",
        "Fencing is untested on node1",
        "Notifications do not reach ops",
    ];
    assert_eq!(summaries(&health), expected.map(|summary| (Severity::Warning, summary)));
    assert_eq!(&*health.headline, "web is running without some of its resources");
}

#[test]
fn accepted_finding_counts_again_after_the_end_date_or_when_it_gets_worse() {
    let (status, (error, since)) = (status(|_| ()), device_finding("node1"));
    let warning = Finding { severity: checks::Severity::Warning, ..error.clone() };
    let records = Records { findings: vec![(warning.clone(), since)], ..Records::default() };
    let key = evaluate(&status, &[], &records).problems[0].key.clone();
    for (finding, until, expected) in [(&warning, 1001, (0, 1)), (&warning, 1000, (1, 0)), (&error, 1001, (1, 0))] {
        let acceptance = Acceptance { by: "anna".into(), reason: "ordered".into(), until: Time(until) };
        let acceptances = [(key.clone(), acceptance)].into();
        let records = Records { findings: vec![(finding.clone(), since)], acceptances, ..Records::default() };
        let health = evaluate(&status, &[], &records);
        assert_eq!((health.problems.len(), health.accepted.len()), expected, "{until}");
    }
}

#[test]
fn accepted_risk_of_nodes_stays_accepted_for_fewer_nodes_but_not_for_others() {
    let (status, key) = (status(|_| ()), "no-fence-method/node1, node2");
    for (nodes, is_accepted) in [(&["node1", "node2"][..], true), (&["node2"], true), (&["node2", "node3"], false)] {
        let acceptance = Acceptance { by: "anna".into(), reason: "ordered".into(), until: Time(1001) };
        let unprotected = nodes.iter().map(|&node| node.into()).collect();
        let records = Records { unprotected, acceptances: [(key.to_owned(), acceptance)].into(), ..Records::default() };
        let health = evaluate(&status, &[], &records);
        assert_eq!(health.problems.is_empty(), is_accepted, "{nodes:?}");
        assert!(health.problems.iter().all(|problem| &*problem.summary == "No fence method for node3"));
        assert_eq!(health.accepted.iter().map(|problem| problem.key.as_str()).collect::<Vec<_>>(), [key]);
    }
}

#[test]
fn reason_of_an_agent_is_quoted_and_not_its_warnings() {
    let warning = "/usr/sbin/fence_ipmilan:17: DeprecationWarning: 'pipes' is deprecated and slated for removal in Python 3.13\n  \
        import pipes\n";
    for (output, reason) in [
        (
            "2026-12-19 18:00:00,123 ERROR: Unable to obtain correct plug status or plug is not available\n",
            "Unable to obtain correct plug status or plug is not available",
        ),
        ("Timed out waiting for response\nOperation failed", "Timed out waiting for response"),
        (
            "WARNING:root:Parse error\nFailed: You have to enter plug number\nPlease use '-h' for usage",
            "Failed: You have to enter plug number",
        ),
        ("", ""),
    ] {
        assert_eq!(telling_line(output), reason);
        assert_eq!(
            telling_line(&format!("{warning}{output}")),
            if reason.is_empty() { warning.lines().next().unwrap_or_default() } else { reason }
        );
    }
}

#[test]
fn failed_client_check_is_a_problem_with_its_diagnosis() {
    let with = |frozen: bool, state: &str, reaction: &str| {
        let check = json!({ "name": "http", "kind": "http", "target": "10.0.0.9:80", "state": state,
                            "reaction": reaction, "cause": { "text": "refused" } });
        let status = status(|all| set(&mut all["services"][2], &json!({ "frozen": frozen, "checks": [check] })));
        evaluate(&status, &[], &Records::default())
    };
    for state in ["passed", "waiting", "idle"] {
        assert_eq!(with(false, state, "report").problems, []);
    }
    let hanging = with(false, "no-answer", "recover");
    assert_eq!(summaries(&hanging), [(Severity::Error, "web does not answer clients")]);
    assert_eq!((hanging.problems[0].cause.as_deref(), &hanging.problems[0].advice), (Some("refused"), &None));
    assert_eq!(with(true, "no-answer", "suspended").severity(), Some(Severity::Warning));
    assert_eq!(
        with(false, "owner-only", "report").problems[0].advice.as_deref(),
        Some("Check that the firewall of node1 and the network allow connections to 10.0.0.9:80.")
    );
}

#[test]
fn service_that_keeps_starting_is_an_error_after_its_limit() {
    let starting = json!({ "state": "starting", "evidence": { "unserved_since": 1000, "limit_ms": 300_000 } });
    let status = status(|all| set(&mut all["services"][0], &starting));
    let at = |ms| health(&Observation::Live(&status), &[], &Records::default(), Time(ms));
    assert_eq!(summaries(&at(301_000)), []);
    assert_eq!(summaries(&at(301_001)), [(Severity::Error, "db is enabled but not available")]);
}

#[test]
fn missing_evidence_is_one_warning_once_it_is_overdue() {
    let judged = |tried: Option<u64>, state: &str, is_overdue: bool| {
        let status = status(|all| {
            all["evidence"] =
                json!({ "fencing": [{ "node": "node1", "method": "m", "devices": "pdu", "state": state }] });
            let trial = json!({ "node": "node2", "at": tried, "is_certain": false });
            for service in all["services"].as_array_mut().unwrap() {
                service["evidence"] = json!({ "is_predicted": true, "standbys": [trial], "is_overdue": is_overdue });
            }
        });
        let health = evaluate(&status, &[], &Records::default());
        (health.readiness(&status)[0].survives.verdict, Vec::from_iter(health.problems.iter().map(|it| it.kind)))
    };
    assert_eq!(judged(Some(5), "answered", true), (ReadinessStatus::Yes, vec![]));
    assert_eq!(judged(None, "answered", false), (ReadinessStatus::Unknown, vec![]));
    assert_eq!(judged(None, "answered", true), (ReadinessStatus::Unknown, vec![ProblemKind::NoEvidence]));
    assert_eq!(judged(Some(5), "of-a-later-release", true), (ReadinessStatus::Unknown, vec![ProblemKind::NoEvidence]));
    assert_eq!(judged(Some(5), "silent", false), (ReadinessStatus::No, vec![ProblemKind::Failover]));
}

#[test]
fn backups_are_a_warning_until_a_restore_has_passed_or_tests_are_declined() {
    let judged = |backup: Value| {
        let mut figures = json!(model::status::CopyFigures::default());
        figures["backup"] = backup;
        let copy = json!({ "node": "node1", "role": "primary", "is_witness": false, "can_take_over": true,
                           "figures": figures });
        let database = json!({ "name": "db", "kind": "postgresql", "mode": "sync", "term": 1, "primary": "node1",
                               "protection": "two-nodes", "can_accept_loss": false, "copies": [copy] });
        let status = status(|all| set(&mut all["services"][0], &json!({ "database": database, "evidence": {} })));
        let health = evaluate(&status, &[], &Records::default());
        let answer = health.readiness(&status).remove(0).restorable.unwrap();
        (answer.verdict, Vec::from_iter(health.problems.iter().map(|it| it.kind)))
    };
    assert_eq!(judged(json!({ "checked": 5 })), (ReadinessStatus::Unknown, vec![ProblemKind::NoEvidence]));
    assert_eq!(judged(json!({ "checked": 5, "tests_weekly": false })), (ReadinessStatus::Unknown, vec![]));
    assert_eq!(judged(json!({ "checked": 5, "tested": 4 })), (ReadinessStatus::Yes, vec![]));
    assert_eq!(
        judged(json!({ "checked": 5, "tested": 4, "has_hole": true })),
        (ReadinessStatus::No, vec![ProblemKind::Backup])
    );
    let growing = json!({ "checked": 5, "tested": 4, "expiry_failure": { "at": 5, "why": "Permission denied" } });
    assert_eq!(judged(growing), (ReadinessStatus::Yes, vec![ProblemKind::Upkeep]));
}

#[test]
fn task_that_left_a_service_disabled_is_a_problem_also_after_a_restart() {
    use model::attributes::Attributes;
    use model::status::task_marks::TaskMark;
    let origin = "root with ccs on node2";
    let mark = json!({ "id": "a1", "title": "Restore", "origin": origin, "since": 5, "is_running": true });
    let mut kept = Attributes::default();
    kept.apply(&serde_json::from_value::<TaskMark>(mark).unwrap().renewal(Time(5))).unwrap();
    let by = |origin| json!({ "code": "requested", "verb": "disable", "origin": origin });
    for (at, state, reason, problems) in [
        (10, "disabled", by(origin), 0),
        (99_000, "disabled", json!({ "code": "kept-disabled" }), 1),
        (99_000, "started", by("anna"), 0),
        (99_000, "disabled", by("anna"), 0),
    ] {
        let status = status(|all| {
            set(all, &json!({ "at": at, "evidence": { "tasks": TaskMark::all(&kept.kept.cluster, Time(at)) } }));
            set(&mut all["services"][0], &json!({ "state": state, "reason": reason, "last_transition": 9 }));
        });
        let expected = vec![(Severity::Error, "An interrupted task has left db disabled"); problems];
        assert_eq!(summaries(&evaluate(&status, &[], &Records::default())), expected, "{state} {reason}");
        for change in TaskMark::upkeep(&kept.kept.cluster, &status) {
            kept.apply(&change).unwrap();
        }
    }
    assert!(kept.is_empty());
}

#[test]
fn confirmed_node_keeps_the_time_of_its_failure_and_its_board_is_untested_once_it_answers() {
    let fenced = json!({ "at": 900, "how": { "how": "acknowledged", "origin": "anna" }, "witnessed_gone": true });
    let records = Records {
        losses: [("node3".to_owned(), (Time(100), Time(901)))].into(),
        unproven: vec![UnprovenMethod { node: "node3".into(), method: "power".into(), failed_at: Some(Time(800)) }],
        ..Records::default()
    };
    let off =
        status(|all| set(&mut all["nodes"][2], &json!({ "online": false, "member": "absent", "last_fenced": fenced })));
    let problems = evaluate(&off, &[], &records).problems;
    assert_eq!((problems[0].since, problems[1].kind), (Some(Time(100)), ProblemKind::FenceMethodFailed));
    assert!(problems[0].advice.as_ref().unwrap().starts_with("anna confirmed that node3 is off"));
    let back = status(|all| {
        let proofs = ["power", "watchdog"].map(|method| json!({ "method": method, "verdict": "failed" }));
        set(&mut all["nodes"][2], &json!({ "last_fenced": fenced, "fence_proofs": proofs }));
        let answer = json!({ "node": "node3", "method": "power", "devices": "bmc", "state": "answered", "at": 950 });
        all["evidence"] = json!({ "fencing": [answer] });
    });
    assert_eq!(&*evaluate(&back, &[], &records).headline, "Fence method power needs a new test on node3");
    let mut records = records;
    let watchdog = |node: &str| UnprovenMethod { node: node.into(), method: "watchdog".into(), failed_at: None };
    records.unproven.extend(["node1", "node3"].map(watchdog));
    assert_eq!(
        evaluate(&back, &[], &records).problems[0].cause.as_deref().unwrap(),
        "Fence method watchdog is untested on node1, node3. \
         Fence method power failed when node3 was last fenced, but its fence device is responding again"
    );
}

#[test]
fn accepting_one_result_accepts_no_other_but_a_key_of_an_earlier_release_covers_all() {
    use model::status::{CheckCode, CheckResult};
    let (service, node) = (model::ids::ServiceName::parse("db"), "node2".into());
    let checks = ["a is missing", "b is missing"].map(|text| CheckResult::new(CheckCode::Input, &node, text));
    let open = |key: String| {
        let status = status(|all| {
            all["evidence"] = json!({ "accepted": [{ "key": key, "by": "", "reason": "", "until": u64::MAX }] });
            let trial = json!({ "node": node, "at": 5, "is_certain": false, "checks": checks });
            all["services"][0]["evidence"] = json!({ "is_predicted": true, "standbys": [trial] });
        });
        Vec::from_iter(evaluate(&status, &[], &Records::default()).problems.into_iter().filter_map(|it| it.cause))
    };
    assert_eq!(open(checks[0].key(&service)), ["b is missing"]);
    assert_eq!(open("failover/service:db/node".into()), ["a is missing"]);
    assert!(open("failover/service:db/node2".into()).is_empty());
}

#[test]
fn program_of_a_task_does_not_depend_on_the_name_of_its_user() {
    for (id, is_of_ccs) in [("b85e42a06a72", true), ("0b9d2c1e-5f6a-4c3b-8d7e-1a2b3c4d5e6f", false)] {
        let mark =
            json!({ "id": id, "title": "", "origin": "a with ccs on b via luci", "since": 5, "is_running": true });
        assert_eq!(serde_json::from_value::<task_marks::TaskMark>(mark).unwrap().is_of_ccs(), is_of_ccs);
    }
}

#[test]
fn mark_of_a_task_explains_only_what_that_task_causes() {
    let (alone, absent) = ("New transactions in db are stored only on node1", "node3 is not in the cluster");
    for (title, node, planned) in [
        ("Creating the service db in alpha", None, &[alone][..]),
        ("Setting up backups of db in alpha", None, &[alone]),
        ("Setting up backups of web in alpha", None, &[]),
        ("Adding a node to alpha", None, &[absent]),
        ("Drill in alpha", Some("node3"), &[alone, absent]),
    ] {
        let status = status(|all| {
            let mark =
                json!({ "id": "1", "title": title, "node": node, "origin": "anna", "since": 5, "is_running": true });
            all["evidence"] = json!({ "tasks": [mark] });
            all["services"][0]["database"] = json!({ "name": "db", "kind": "postgresql", "mode": "sync", "term": 1,
                "primary": "node1", "protection": "alone", "can_accept_loss": false, "copies": [] });
            set(&mut all["nodes"][2], &json!({ "online": false, "member": "absent" }));
        });
        let health =
            TaskActivity::of_marks(&status).iter().fold(evaluate(&status, &[], &Records::default()), Health::during);
        let found = health.problems.iter().filter(|it| it.planned).map(|it| it.summary.as_str());
        assert_eq!((Vec::from_iter(found).as_slice(), health.problems.len()), (planned, 2), "{title}");
        assert_eq!(health.headline == "Drill: testing a failure of node3", node.is_some());
        assert_eq!(health.others().any(|it| it.planned), node.is_some(), "{title}");
    }
}

#[test]
fn silence_of_ricci_has_the_advice_of_its_kind() {
    let node = NodeName::from("node1");
    let hazard = diagnosis::no_heartbeats(&"node2".into(), &node, 5404);
    let status = status(|all| all["evidence"] = json!({ "hazards": [hazard] }));
    for (silence, headline) in [
        (UnreachableCause::Refused, "ricci on node1 is not responding"),
        (UnreachableCause::Unreachable, "luci cannot reach node1"),
        (UnreachableCause::Unpaired, "node1 is no longer paired with luci"),
    ] {
        let riccis = [Ricci {
            node: &node,
            failure: Some((Time(6), "why".into())),
            silence,
            is_booting: false,
            is_rebooting: false,
        }];
        let problems = evaluate(&status, &riccis, &Records::default()).problems;
        assert_eq!((problems[0].summary.as_str(), problems.len()), (headline, 2), "the hazard stays");
        assert_eq!(problems[0].advice.as_ref().unwrap().contains("restart"), silence == UnreachableCause::Refused);
        assert_eq!(
            problems[0].remedies == [Remedy::Pair { node: node.clone() }],
            silence == UnreachableCause::Unpaired
        );
    }
}

#[test]
fn method_that_has_just_fenced_its_node_is_not_untested_before_the_node_returns() {
    for (online, member, kind) in
        [(false, "absent", ProblemKind::NodeAbsent), (true, "member", ProblemKind::FencingUntested)]
    {
        let node =
            json!({ "online": online, "member": member, "fence_proofs": [{ "method": "m", "verdict": "claimed" }] });
        let status = status(|all| set(&mut all["nodes"][2], &node));
        let problems = evaluate(&status, &[], &Records::of_members(&status)).problems;
        assert_eq!(Vec::from_iter(problems.iter().map(|it| it.kind)), [kind]);
    }
}

#[test]
fn advice_for_lost_data_names_the_commands_that_fit() {
    for (kind, role, term, start, can_restore) in [
        ("postgresql", "empty", 3, "Check that the disks", true),
        ("postgresql", "empty", 0, "If a rebuild of the cluster has not finished, repeat `ccs --rebuildcluster`", true),
        ("redis", "empty", 0, "Check that the disks", false),
        ("postgresql", "offline", 0, "Bring node2 back.", true),
        ("mariadb", "waiting", 0, "There is data on node2. To use it, set the database's source attribute", false),
    ] {
        let why = json!({ "cause": "missing-copies", "nodes": ["node2"], "has_no_data": true });
        let copies = [model::status::CopyStatus {
            node: "node2".into(),
            role: serde_json::from_value(role.into()).unwrap(),
            ..Default::default()
        }];
        let database = json!({ "name": "db", "kind": kind, "mode": "sync", "term": term, "copies": copies,
                               "protection": "no-primary", "waits_for": why, "can_accept_loss": false,
                               "can_start_empty": true });
        let waits = json!({ "state": "stopped", "owner": null, "waits_for": { "code": "database", "why": why },
                            "database": database });
        let health = evaluate(&status(|all| set(&mut all["services"][0], &waits)), &[], &Records::default());
        let mut advice = health.problems.iter().filter_map(|problem| problem.advice.as_deref());
        let advice = advice.find(|text| text.contains("clusvcadm --start-empty")).expect(role);
        assert!(advice.starts_with(start) && advice.contains("--restoredatabase") == can_restore, "{advice}");
    }
}

#[test]
fn power_off_is_refused_while_a_node_could_not_leave_or_could_not_be_shut_down() {
    let daemon = json!({ "installed": true, "running": true, "enabled_at_boot": true });
    let report = json!({ "hostname": "node", "boot_id": "a", "ricci_version": "0.6.0", "uptime_s": 1,
                         "corosync": daemon, "rgmanager": daemon, "has_corosync_key": true });
    let report: crate::wire::api::NodeReport = serde_json::from_value(report).unwrap();
    let names = ["node1", "node2", "node3"].map(NodeName::from);
    let review = |pointer: &str, fields: Value, responding: usize| {
        let status = status(|status| set(status.pointer_mut(pointer).unwrap(), &fields));
        let nodes = Vec::from_iter(names.iter().enumerate().map(|(at, it)| (it, (at < responding).then_some(&report))));
        match power_off::review(Some(&status), &nodes) {
            Ok(warnings) => String::from_iter(warnings.iter().map(|warning| warning.text())),
            Err(why) => why.text().replace("Cannot power off the cluster", "refused"),
        }
    };
    assert_eq!(review("", json!({ "protocol": 12 }), 3), "");
    for (pointer, fields, responding, expected) in [
        ("", json!({}), 0, "refused: no node responds"),
        ("", json!({}), 2, "refused: node3 is online, but its ricci does not respond"),
        ("/nodes/2", json!({ "online": false, "member": "absent" }), 2, "node3 does not respond."),
        ("/services/1", json!({ "frozen": true }), 3, "refused: mail is frozen"),
        ("/services/2", json!({ "state": "failed" }), 3, "refused: web did not stop on node1"),
        (
            "/services/0",
            json!({ "state": "disabled", "unstopped_on": "node2" }),
            3,
            "refused: db did not stop on node2",
        ),
    ] {
        let said = review(pointer, fields, responding);
        assert!(said.starts_with(expected), "{said}");
    }
}

/// `web` runs on node1. node2 has other files, and proposes those of `proposed`. `rejecting`: their nginx fails its test.
fn with_differing_files(proposed: Option<&str>, rejecting: &[&str]) -> Health {
    let trial = |node: &str| {
        let state = if rejecting.contains(&node) { "failed" } else { "passed" };
        let check = json!({ "code": "configuration", "node": node, "subject": "a", "state": state,
                            "text": { "text": "nginx has tested it" }, "is_certain": true });
        json!({ "node": node, "at": 5, "is_certain": false, "checks": [check] })
    };
    let topic = proposed.map(|from| json!({ "type": "files", "source": { "from": from, "also": "/etc/a b" } }));
    let alarm = json!({ "kind": "files", "cause": { "id": "node2 has other files" }, "since": 1, "topic": topic,
                        "remedy": { "id": "Follow the proposal" }, "service": "service:web" });
    let status = status(|all| {
        all["nodes"][1]["alarms"] = json!([alarm]);
        all["services"][2]["evidence"] = json!({ "owner": trial("node1"), "standbys": [trial("node2")] });
    });
    evaluate(&status, &[], &Records::default())
}

#[test]
fn node_that_cannot_take_over_comes_before_its_differing_files() {
    let health = with_differing_files(Some("node2"), &["node2"]);
    let titles = Vec::from_iter(health.problems.iter().map(|problem| problem.title().as_str()));
    assert_eq!(
        titles,
        ["node2 cannot take over web", "web may run with the wrong configuration or program files after a failover"]
    );
    assert_eq!(health.headline, titles[0]);
    assert_eq!(health.problems[1].reason(None).unwrap(), "node2 has other files");
    let command = "ccs -h node1 --syncfiles web from=node1 also='/etc/a b'";
    assert!(health.problems.iter().all(|it| it.advice.as_ref().unwrap().ends_with(command)), "{health:#?}");
}

#[test]
fn remedy_never_uses_files_that_a_server_has_rejected() {
    for (proposed, rejecting, used, is_followed) in [
        (Some("node2"), &[][..], Some("node2"), true),
        (Some("node1"), &["node2"], Some("node1"), true),
        (Some("node2"), &["node2"], Some("node1"), false),
        (Some("node1"), &["node1"], Some("node2"), false),
        (Some("node2"), &["node1", "node2"], None, false),
        // The alarm of an earlier release.
        (None, &["node2"], Some("node1"), false),
        (None, &[], None, true),
    ] {
        let health = with_differing_files(proposed, rejecting);
        for problem in &health.problems {
            let offered = problem.remedies.iter().find_map(|remedy| match remedy {
                Remedy::UseFiles { source, .. } => Some(source.from.as_str()),
                _ => None,
            });
            assert_eq!(offered, used, "{proposed:?} {rejecting:?}");
        }
        let advice = health.problems.last().and_then(|problem| problem.advice.as_ref()).unwrap();
        assert_eq!(*advice == "Follow the proposal", is_followed, "{proposed:?} {rejecting:?}");
    }
}

#[test]
fn remedy_prefers_no_files_of_a_stopped_service() {
    let alarm = json!({ "kind": "files", "cause": { "id": "node2 has other files" }, "since": 1,
                        "topic": { "type": "files", "source": { "from": "node2" } },
                        "remedy": { "id": "Follow the proposal" }, "service": "service:web" });
    let status = status(|all| {
        all["nodes"][1]["alarms"] = json!([alarm]);
        set(&mut all["services"][2], &json!({ "state": "disabled", "owner": null }));
    });
    let health = evaluate(&status, &[], &Records::default());
    let [problem] = health.problems.as_slice() else { panic!("{health:#?}") };
    assert_eq!(problem.remedies, [Remedy::CheckAgain]);
    assert!(problem.advice.as_ref().unwrap().ends_with("--syncfiles web from=NODE"), "{problem:#?}");
}

#[test]
fn restart_is_warned_of_the_files_that_the_owner_rejects() {
    let trial = json!({ "node": "node1", "at": 5, "fault": { "text": "a typo" }, "is_certain": true });
    let status = status(|all| all["services"][2]["evidence"] = json!({ "owner": trial, "standbys": [] }));
    let restart = |name: &str| failed_trials(&status, &[model::status::Command::Restart { service: name.into() }]);
    assert_eq!(restart("service:web"), ["web runs on node1, but may not start again: a typo"]);
    assert!(restart("service:db").is_empty());
}

#[test]
fn remedy_never_uses_files_that_a_strict_test_has_rejected() {
    let text = model::sentence!("{program} rejects its configuration: {cause}", program = "named", cause = "typo");
    let check = json!({ "code": "input", "node": "node2", "subject": "a", "state": "differs",
                        "text": Text::from(text), "is_certain": false });
    let alarm = json!({ "kind": "files", "cause": { "id": "node2 has other files" }, "since": 1,
                        "topic": { "type": "files", "source": { "from": "node2" } },
                        "remedy": { "id": "Follow the proposal" }, "service": "service:web" });
    let status = status(|all| {
        all["nodes"][1]["alarms"] = json!([alarm]);
        let trial = json!({ "node": "node2", "at": 5, "is_certain": false, "checks": [check] });
        all["services"][2]["evidence"] = json!({ "standbys": [trial] });
    });
    let health = evaluate(&status, &[], &Records::default());
    let sources = health.problems.iter().flat_map(|problem| &problem.remedies).filter_map(|remedy| match remedy {
        Remedy::UseFiles { source, .. } => Some(source.from.as_str()),
        _ => None,
    });
    assert_eq!(Vec::from_iter(sources), ["node1", "node1"]);
}

#[test]
fn new_database_is_planned_work_until_its_first_start_fails() {
    let failure = json!({ "at": 1, "node": "node1", "resource": "database:db", "operation": "start", "output": "" });
    for (failure, expected) in
        [(Value::Null, (Severity::Warning, "db has not started yet")), (failure, (Severity::Error, "db is down"))]
    {
        let status = status(|all| {
            let why = json!({ "cause": "first-start", "nodes": ["node1", "node2"] });
            let waits = json!({ "code": "database", "why": why });
            all["services"][0]["database"] = json!({ "name": "db", "kind": "postgresql", "mode": "sync", "term": 0,
                "protection": "no-primary", "waits_for": why, "can_accept_loss": true, "copies": [] });
            let new = json!({ "state": "stopped", "owner": null, "waits_for": waits, "failure": failure });
            set(&mut all["services"][0], &new);
            all["evidence"] = json!({ "tasks": [{ "id": "1", "title": "Creating the service db in alpha",
                                                  "origin": "root", "since": 5, "is_running": true }] });
        });

        let work = TaskActivity::of_marks(&status).unwrap();
        let health = evaluate(&status, &[], &Records::default()).during(&work);
        assert_eq!(summaries(&health), [expected]);
        assert_eq!(health.headline == "New database: creating the replicas of db", expected.0 == Severity::Warning);
    }
}

#[test]
fn booting_node_needs_no_action() {
    let status = status(|all| all["nodes"][2]["member"] = "absent".into());
    let node = NodeName::from("node3");
    for (is_booting, is_rebooting, summary) in [
        (true, false, "node3 is booting"),
        (false, true, "node3 is rebooting"),
        (false, false, "The cluster software is not running on node3"),
    ] {
        let riccis =
            [Ricci { node: &node, failure: None, silence: UnreachableCause::Refused, is_booting, is_rebooting }];
        let health = evaluate(&status, &riccis, &Records::default());
        assert_eq!(
            (health.headline.as_str(), health.problems[0].advice.is_none()),
            (summary, is_booting || is_rebooting)
        );
    }
}

#[test]
fn slow_fence_device_offers_its_settings() {
    let hazard = json!({ "code": "slow-fence-device", "node": "node1", "object": "",
                         "problem": { "text": "bmc1 is slow" }, "advice": { "text": "Set cipher=3" } });
    let method = json!({ "node": "node1", "method": "m", "devices": "bmc1", "state": "answered", "took_ms": 10_300 });
    let status = status(|all| all["evidence"] = json!({ "hazards": [hazard], "fencing": [method] }));
    let health = evaluate(&status, &[], &Records::default());
    assert_eq!(health.headline, "A failover takes longer than necessary");
    assert_eq!(health.problems[0].remedies[0], Remedy::EditFenceDevice { device: "bmc1".into() });
}

#[test]
fn cluster_is_ready_only_without_problems_and_without_a_no() {
    let answer = |fault: Option<&str>, is_untested: bool, accepted: &[&str]| {
        let status = status(|all| {
            let trial = json!({ "node": "node2", "at": 5, "is_certain": true,
                                "fault": fault.map(|text| json!({ "text": text })) });
            all["services"].as_array_mut().unwrap().truncate(1);
            all["services"][0]["evidence"] = json!({ "is_predicted": true, "standbys": [trial] });
            all["evidence"] =
                json!({ "fencing": [{ "node": "node1", "method": "m", "devices": "a", "state": "armed" }] });
        });
        let method = UnprovenMethod { node: "node1".into(), method: "m".into(), failed_at: None };
        let acceptance = Acceptance { by: "anna".into(), reason: "lab".into(), until: Time(9000) };
        let records = Records {
            unproven: is_untested.then_some(method).into_iter().collect(),
            acceptances: accepted.iter().map(|key| ((*key).to_owned(), acceptance.clone())).collect(),
            ..Records::default()
        };
        let answer = evaluate(&status, &[], &records).answer(Some(&status));
        (answer.verdict, answer.unless.len())
    };
    assert_eq!(answer(None, false, &[]), (ClusterVerdict::Ready, 0));
    assert_eq!(answer(None, true, &[]), (ClusterVerdict::Unproven, 0));
    assert_eq!(answer(None, true, &["fencing-untested/node1"]), (ClusterVerdict::Ready, 1));
    assert_eq!(answer(Some("no disk"), true, &[]), (ClusterVerdict::NotReady, 0));
    assert_eq!(answer(Some("no disk"), false, &["failover/service:db/node2"]), (ClusterVerdict::AcceptedRisk, 0));
}

#[test]
fn node_that_fails_again_while_idle_has_moved_no_service() {
    for (moved_at, expected) in [(61_000, "node3 is offline; db moved to node1"), (20_000, "node3 is offline")] {
        let status = status(|all| {
            let fenced = json!({ "at": 60_000, "how": { "how": "agent", "by": "node1", "method": "power" }, "witnessed_gone": true });
            set(&mut all["nodes"][2], &json!({ "member": "absent", "online": false, "last_fenced": fenced }));
            let moved = json!({ "last_transition": moved_at, "reason": { "code": "owner-fenced", "node": "node3" } });
            set(&mut all["services"][0], &moved);
        });
        assert_eq!(evaluate(&status, &[], &Records::default()).headline.as_str(), expected);
    }
}

#[test]
fn silent_device_stays_accepted_under_the_key_of_release_0_6_0() {
    let method = json!({ "node": "node2", "method": "power", "devices": "pdu", "state": "silent", "by": "node1" });
    let status = status(|all| all["evidence"] = json!({ "fencing": [method] }));
    for (key, accepted) in [
        ("failover/node2/power", 1),
        ("check/fencing/node2/power 0/error", 1),
        ("check/fencing/node3/power 0/error", 0),
    ] {
        let acceptance = Acceptance { by: "anna".into(), reason: "ordered".into(), until: Time(2000) };
        let health =
            evaluate(&status, &[], &Records { acceptances: [(key.into(), acceptance)].into(), ..Records::default() });
        assert_eq!((health.problems.len(), health.accepted.len()), (1 - accepted, accepted), "{key}");
    }
}
