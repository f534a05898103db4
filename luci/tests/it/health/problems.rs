//! One health: the headline, the list of clusters, the API and the metrics show the same problems.

use axum::http::StatusCode;
use backend::tasks::checks::devices::Devices;
use backend::watcher::{NodeObservation, Snapshot, StreamState};
use model::status::{ClusterStatus, FencingStatus, FencingStep};
use serde_json::{Value, json};

use crate::fake::Fake;
use crate::health::checks::{check, cluster, cluster_with};
use crate::support::stage::{self, Stage};

const API: &str = "/api/v1/clusters/alpha";
const RISKS: &str = "/clusters/alpha/risks";
const NO_PROBLEMS: &str = "\"problems\":[]";

/// Waits until the API shows this text, and checks that pages and metrics agree with it. Returns the problems.
pub(crate) async fn problems(stage: &mut Stage, shown: &str) -> Vec<Value> {
    let body: Value = serde_json::from_str(&stage.browser.wait_for(API, shown).await.body).expect("JSON");
    let (problems, sentence) =
        (body["problems"].as_array().expect("problems"), body["sentence"].as_str().expect("text"));
    assert_eq!(body["verdict"] == "Quorate", problems.is_empty(), "{body}");
    for page in ["/clusters/alpha/nodes", "/clusters"] {
        let text = stage.browser.get(page).await.text();
        assert!(text.contains(sentence), "{page} lacks {sentence}: {text}");
    }
    let is_listed = stage.browser.get("/clusters?only=problems").await.text().contains(sentence);
    assert_eq!(is_listed, !problems.is_empty());
    let metrics = stage.browser.get("/metrics").await.body;
    let counts = metrics.lines().filter(|line| line.starts_with("ha_problems{"));
    let count: f64 = counts.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum();
    assert_eq!(count.to_string(), problems.len().to_string(), "{metrics}");
    problems.clone()
}

/// Two nodes whose only problem, untested fencing, is accepted.
pub(crate) async fn healthy() -> Stage {
    made_healthy(cluster().await).await
}

async fn made_healthy(mut stage: Stage) -> Stage {
    // Nothing listens at the channel's address, so a message about a finding would add a problem.
    let errors_only = [("kind", "webhook"), ("name", "ops"), ("severity", "error")];
    stage.done("/notifications/1", "/notifications/1", &errors_only).await;
    let untested = problems(&mut stage, "Fencing is untested on node1, node2").await;
    assert_eq!(untested.len(), 1, "{untested:#?}");
    let until = backend::clock::date_text(backend::clock::now_ms());
    let fields = [("key", untested[0]["key"].as_str().expect("a key")), ("reason", "test cluster"), ("until", &until)];
    stage.done(RISKS, RISKS, &fields).await;
    problems(&mut stage, NO_PROBLEMS).await;
    stage
}

#[tokio::test]
async fn fence_device_that_refuses_its_login_is_one_problem_until_it_is_repaired() {
    let mut stage = healthy().await;
    stage.fake.change(|world| world.fence_error = Some("ERROR: Unable to connect/login to fencing device".into()));
    check(&mut stage).await;
    let found = problems(&mut stage, "Fence device pdu").await;
    assert_eq!((found.len(), &found[0]["nodes"]), (1, &serde_json::json!(["node1", "node2"])), "{found:#?}");
    stage.fake.change(|world| world.fence_error = None);
    check(&mut stage).await;
    problems(&mut stage, NO_PROBLEMS).await;
}

#[tokio::test]
async fn risk_is_accepted_only_with_a_reason_and_a_date_and_counts_again_when_withdrawn() {
    let mut stage = healthy().await;
    let key = "fencing-untested/node1, node2";
    assert!(stage.browser.get(RISKS).await.text().contains("test cluster"));
    stage.done(RISKS, RISKS, &[("key", key), ("op", "withdraw")]).await;
    for until in ["2001-01-01", "2999-01-01", "soon"] {
        let refused = stage.browser.submit(RISKS, RISKS, &[("key", key), ("reason", " "), ("until", until)]).await;
        assert_eq!(refused.status, StatusCode::UNPROCESSABLE_ENTITY);
        assert!(refused.body.contains("error-reason") && refused.body.contains("error-until"), "{until}");
    }
    assert_eq!(problems(&mut stage, "Needs attention").await[0]["key"], key);
}

#[tokio::test]
async fn refused_login_is_not_repeated_and_a_new_password_is_tried_at_once() {
    let mut stage = healthy().await;
    let app = stage.luci.app.clone();
    let (cluster, now) = (app.cluster("alpha").await.expect("a cluster"), backend::clock::now_ms());
    let mut devices = Devices::new(&cluster, now);
    const HOUR: i64 = 3_600_000;
    for (error, at, queries) in [
        ("Connection timed out", now, 2),
        // Both nodes use the device, but one refusal is enough.
        ("Unable to connect/login to fencing device", now + HOUR, 1),
        ("Unable to connect/login to fencing device", now + 2 * HOUR, 0),
        ("Unable to connect/login to fencing device", now + 7 * HOUR, 1),
    ] {
        stage.fake.change(|world| (world.fence_error, world.fence_tests) = (Some(error.into()), Vec::new()));
        devices.check(&app, &cluster, at).await.expect("checked");
        assert_eq!(stage.fake.change(|world| world.fence_tests.len()), queries, "{error}");
        assert_eq!(problems(&mut stage, error).await.len(), 1);
    }
    check(&mut stage).await;
    stage.fake.change(|world| world.fence_error = None);
    let page = "/clusters/alpha/fence-devices/pdu";
    stage.done(page, page, &[("name", "pdu"), ("a-ip", "10.0.0.9"), ("a-password", "corrected")]).await;
    problems(&mut stage, NO_PROBLEMS).await;
}

#[tokio::test]
async fn device_that_a_member_watches_is_reported_by_that_member_alone() {
    // Members watch only the agents that are known to switch the power.
    let mut stage = made_healthy(cluster_with("fence_wti").await).await;
    let app = stage.luci.app.clone();
    let (cluster, now) = (app.cluster("alpha").await.expect("a cluster"), backend::clock::now_ms());
    let conf = app.known_conf(cluster.id).await.expect("read").expect("a configuration");
    let mut devices = Devices::new(&cluster, now);
    for (state, shown) in [("silent", "node2 may be unable to fence node1"), ("answered", NO_PROBLEMS)] {
        let answer = |node: &model::conf::types::Node| json!({ "node": node.name, "method": node.methods[0].name, "devices": "pdu", "state": state, "by": "node2" });
        let fencing = serde_json::from_value(conf.nodes.iter().map(answer).collect()).expect("evidence");
        stage.fake.change(|world| {
            world.evidence.get_or_insert_default().fencing = fencing;
            world.fence_tests.clear();
        });
        stage.browser.wait_for(API, &format!("\"state\":\"{state}\"")).await;
        devices.check(&app, &cluster, now).await.expect("checked");
        assert_eq!(stage.fake.change(|world| world.fence_tests.len()), 0, "{state}");
        let checks = check(&mut stage).await;
        assert_eq!(checks["fencing"]["state"] == "error", state == "silent", "{checks:#?}");
        let found = problems(&mut stage, shown).await;
        assert!(found.iter().all(|problem| problem["kind"] == "failover"), "{found:#?}");
    }
}

#[tokio::test]
async fn devices_are_left_alone_while_a_node_is_fenced() {
    let mut stage = cluster().await;
    let (since, step) = (crate::fake::now(), FencingStep::Running);
    let fencing = FencingStatus {
        since,
        next_attempt_at: None,
        has_no_method: false,
        attempt: 1,
        step,
        by: None,
        method: None,
        last: None,
        advice: String::new(),
    };
    stage.fake.change(|world| {
        world.fencing.insert("node2".into(), fencing);
        world.fence_tests.clear();
    });
    problems(&mut stage, "node2 stopped responding").await;
    assert_eq!(check(&mut stage).await["fencing"]["state"], "unknown");
    assert_eq!(stage.fake.change(|world| world.fence_tests.len()), 0);
}

#[tokio::test]
async fn failed_test_of_a_fence_method_counts_until_a_test_passes() {
    let mut stage = healthy().await;
    let test = "/clusters/alpha/nodes/node1/fence-test";
    for (error, end, shown) in
        [(Some("ERROR: no login"), "task-failed", "fence-method-failed"), (None, "task-done", NO_PROBLEMS)]
    {
        stage.fake.change(|world| world.fence_error = error.map(str::to_owned));
        let task = stage.done(test, test, &[]).await.location.expect("a task");
        stage.browser.wait_for(&task, end).await;
        problems(&mut stage, shown).await;
    }
}

#[tokio::test]
async fn outage_keeps_its_duration_when_the_token_changes() {
    let mut stage = stage::stage(Fake::new(), &["node1", "node2"]).await;
    stage.add_service("web").await;
    stage.browser.wait_for("/clusters/alpha/availability", "availability-service:web").await;
    stage.fake.change(|world| world.failover("web"));
    stage.browser.wait_for("/clusters/alpha", " was down for ").await;
    let duration = |metrics: String| {
        metrics.lines().find(|line| line.starts_with("ha_service_last_outage_seconds{")).expect("a sample").to_owned()
    };
    let before = duration(stage.browser.get("/metrics").await.body);
    let page = "/clusters/alpha/configure/network";
    stage.done(page, page, &[("section", "totem"), ("a-token", "25000")]).await;
    assert!(stage.conf("node1").contains("token=\"25000\""));
    assert_eq!(duration(stage.browser.get("/metrics").await.body), before);

    // Events of earlier releases have no timeouts, and get those of their time.
    stage.luci.execute("UPDATE events SET data = ''").await.expect("updated");
    let luci = stage.luci.restart().await;
    let mut browser = luci.login_again("anna").await;
    browser.wait_for("/clusters/alpha", " was down for ").await;
    assert_eq!(duration(browser.get("/metrics").await.body), before);
}

#[test]
fn node_is_booting_only_for_a_minute_and_if_it_joins_by_itself() {
    let status = json!({
        "cluster": "alpha", "at": 0, "local": 1, "phase": "member", "locked": false, "waits_for_fencing_of": [],
        "quorum": { "quorate": true }, "services": [],
        "nodes": [{ "id": 3, "name": "node3", "configured": true, "local": false, "online": true, "member": "absent" }],
    });
    let status: ClusterStatus = serde_json::from_value(status).expect("a status");
    for (uptime_s, joins, is_booting) in [(20, true, true), (90, true, false), (20, false, false)] {
        let daemon = json!({ "installed": true, "running": false, "enabled_at_boot": joins });
        let report = json!({ "hostname": "node3", "boot_id": "b", "ricci_version": "", "uptime_s": uptime_s,
                             "has_corosync_key": true, "corosync": daemon, "rgmanager": daemon });
        let seen = NodeObservation {
            paired: true,
            report: serde_json::from_value(report).expect("a report"),
            report_at: Some(backend::clock::now_ms()),
            ..NodeObservation::default()
        };
        let snapshot = Snapshot {
            status: Some(status.clone().into()),
            status_at: None,
            link: StreamState::Live { from: "node1".into() },
            nodes: std::sync::Arc::new([("node3".into(), seen)].into()),
            records: std::sync::Arc::default(),
            revision: 0,
        };
        assert_eq!(snapshot.health().headline == "node3 is booting", is_booting, "{uptime_s} {joins}");
    }
}

#[tokio::test]
async fn failed_trial_is_one_verdict_everywhere_and_the_nodes_keep_its_acceptance() {
    let mut stage = healthy().await;
    stage.add_service("web").await;
    let trial = r#"{"is_predicted": true, "standbys": [
        {"node": "node2", "at": 5, "fault": {"text": "no <disk>"}, "is_certain": true}]}"#;
    stage.fake.change(|world| {
        world.evidence.get_or_insert_default();
        world.service_evidence = serde_json::from_str(trial).expect("evidence");
    });
    let key = "failover/service:web/node2";
    assert_eq!(problems(&mut stage, "node2 cannot take over web").await[0]["key"], key);
    for tab in ["checks", "survival", "what-if", "drills"] {
        let page = stage.browser.get(&format!("/clusters/alpha/{tab}")).await;
        assert!(page.text().contains("Not ready node2 cannot take over web"), "{}", page.text());
        assert!(page.text().contains("a check on node2 failed") == (tab == "checks") && !page.body.contains("<disk>"));
    }
    let page = stage.browser.get("/clusters/alpha/services/web").await.text();
    assert!(page.contains("node2 cannot take over web"), "{page}");
    for review in ["maintenance", "nodes/node1/delete", "nodes/node1/fence-test", "services/web/rehearse"] {
        let page = stage.browser.get(&format!("/clusters/alpha/{review}")).await.text();
        assert!(page.contains("node2 cannot take over web: no"), "{review}: {page}");
    }
    let review = stage.browser.get(&format!("{API}/maintenance")).await.body;
    assert!(review.contains(r#""warnings":["node2 cannot take over web: no <disk>"]"#), "{review}");
    let until = backend::clock::date_text(backend::clock::now_ms());
    stage.done(RISKS, RISKS, &[("key", key), ("reason", "ordered"), ("until", &until)]).await;
    problems(&mut stage, NO_PROBLEMS).await;
    assert!(stage.browser.get("/clusters/alpha/checks").await.body.contains("data-test=\"accepted\""));
    assert_eq!(stage.fake.change(|world| world.evidence.clone()).expect("evidence").accepted[0].reason, "ordered");
    stage.done(RISKS, RISKS, &[("key", key), ("op", "withdraw")]).await;
    assert_eq!(problems(&mut stage, "Needs attention").await[0]["key"], key);
    assert!(!stage.browser.get("/clusters/alpha/checks").await.body.contains("data-test=\"accepted\""));
    let page = stage.browser.get("/clusters/alpha").await.body;
    assert!(page.contains("/check-again") && !page.contains("relocate-on-node2"), "{page}");
    stage.done("/clusters/alpha", "/clusters/alpha/check-again", &[]).await;
    problems(&mut stage, NO_PROBLEMS).await;
}

/// The standby passes, with an exception, a gap, and these differences.
pub(crate) fn qualified_yes(fake: &Fake, differences: &[&str]) {
    use model::status::{CheckCode, CheckResult};
    let node = "node2".into();
    let why = model::sentence!("the cluster has no configuration test for it");
    let gap = model::sentence!("the configuration of {name}, because {why}", name = "shop.service", why);
    let checks = differences.iter().map(|text| CheckResult::new(CheckCode::Input, &node, *text));
    let checks: Vec<_> = checks.chain([CheckResult::skipped(CheckCode::Configuration, &node, gap)]).collect();
    let (at, plug) = (crate::fake::now(), model::status::Fault::PlugPulled { node: "node1".into() });
    let trial = json!({ "node": node, "at": at, "is_certain": false, "checks": checks,
                        "served": { "at": at, "had_clients": true } });
    let service = json!({ "is_predicted": true, "exceptions": [plug], "standbys": [trial] });
    let fencing = json!([{ "node": "node1", "method": "m", "devices": "bmc1", "state": "answered", "by": node }]);
    fake.change(|world| {
        world.evidence.get_or_insert_default().fencing = serde_json::from_value(fencing).expect("evidence");
        world.service_evidence = serde_json::from_value(service).expect("evidence");
    });
}

#[tokio::test]
async fn yes_says_how_much_it_is_worth_and_each_difference_is_its_own_risk() {
    let mut stage = healthy().await;
    stage.add_service("web").await;
    qualified_yes(&stage.fake, &[]);
    let page = stage.browser.wait_for("/clusters/alpha/checks", "last-run").await;
    let text = page.text();
    assert_eq!(
        text.matches("unless the plug of node1 is pulled, or fencing, which has not been tested, fails").count(),
        2,
        "{text}"
    );
    assert!(
        text.contains("the cluster has no configuration test for it") && page.body.contains("web/rehearse"),
        "{text}"
    );
    problems(&mut stage, NO_PROBLEMS).await;

    qualified_yes(&stage.fake, &["first lack", "second lack"]);
    problems(&mut stage, "a configuration difference on node2 causes a failure").await;
    let until = backend::clock::date_text(backend::clock::now_ms());
    stage.done(RISKS, RISKS, &[("key", "failover/service:web/node2"), ("reason", "unused"), ("until", &until)]).await;
    problems(&mut stage, NO_PROBLEMS).await;
    qualified_yes(&stage.fake, &["first lack", "third lack"]);
    assert_eq!(problems(&mut stage, "third lack").await[0]["cause"]["text"], "third lack");
}

#[tokio::test]
async fn node_that_has_lost_its_pairing_offers_to_pair() {
    let mut stage = healthy().await;
    stage.fake.change(|world| world.nodes.get_mut("node2").expect("node2").pinned.clear());
    let page = stage.browser.wait_for("/clusters/alpha", "node2 is no longer paired with luci").await;
    assert!(page.body.contains("/nodes/node2/pair") && !page.text().contains("restart ricci"), "{}", page.text());
}

#[tokio::test]
async fn node_that_ccs_reboots_is_planned_work() {
    let mut stage = healthy().await;
    let task = r#"{"tasks": [{"node": "node2", "id": "1", "title": "Rolling maintenance of alpha",
        "origin": "root with ccs on desk", "since": 5, "is_running": true}]}"#;
    stage.fake.change(|world| world.evidence = serde_json::from_str(task).expect("evidence"));
    let page = stage.browser.wait_for("/clusters/alpha", "Maintenance: working on node2").await;
    assert!(page.text().contains("started by root with ccs on desk"), "{}", page.text());
}
