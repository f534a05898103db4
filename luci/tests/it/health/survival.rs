//! Weak points and drills on fake nodes: the cached line of the overview, drafts, and how a drill is refused, reported,
//! aborted and continued after a restart of luci.

use axum::http::StatusCode;
use backend::ids::ClusterId;
use backend::repo::accounts::users::Role;
use backend::repo::health::drills::{
    Drill, DrillClients, DrillConnection, DrillEffect, DrillReport, DrillResult, DrillService, DrillTarget,
};
use model::ids::ServiceName;
use model::status::Command;
use serde_json::{Value, json};

use crate::api::Script;
use crate::fake::{Fake, HeldCall, World, now};
use crate::support::console::{Browser, PATIENCE, TestApp};
use crate::support::scene;

const OVERVIEW: &str = "/clusters/alpha";
const START: &str = "/clusters/alpha/start-drill";
const API: &str = "/api/v1/clusters/alpha/drills";
const FINE: &str = "No single failure stops a service";

/// A cluster without problems; `web` runs on node1.
async fn cluster() -> (TestApp, Fake, Browser) {
    let (luci, fake) = (TestApp::new().await, Fake::new());
    let mut browser = scene::cluster_with_db_disabled(&luci, &fake).await;
    prove_fencing(&fake);
    browser.wait_for("/clusters/alpha/drills", "drill-node").await;
    (luci, fake, browser)
}

fn prove_fencing(fake: &Fake) {
    fake.change(|world| world.proven = world.nodes.keys().map(|name| (name.clone(), now())).collect());
}

/// Confirms a drill; returns the path of its report.
async fn start(browser: &mut Browser, kind: &str, name: &str) -> String {
    let form = format!("{START}?{kind}={name}");
    let answer = browser.submit(&form, START, &[(kind, name), ("type-name", name)]).await;
    assert_eq!(answer.status, StatusCode::SEE_OTHER, "{}", answer.text());
    answer.location.expect("report")
}

pub(crate) async fn until(fake: &Fake, wish: impl Fn(&World) -> bool) {
    let mut changes = fake.changed.subscribe();
    let wait = changes.wait_for(|_| wish(&fake.world.lock().expect("lock")));
    assert!(tokio::time::timeout(PATIENCE, wait).await.is_ok(), "requests so far: {:?}", requests(fake));
}

/// The verbs of the requests since `web` was enabled.
fn requests(fake: &Fake) -> Vec<&'static str> {
    fake.world.lock().expect("lock").requests.iter().skip(1).map(|request| request.command.verb()).collect()
}

fn owner(fake: &Fake) -> String {
    fake.change(|world| world.services["service:web"].owner.clone()).expect("web runs").0
}

/// Starts a drill of node1 whose fencing does not end until the test calls `World::recover`.
async fn start_slow(fake: &Fake, browser: &mut Browser) -> String {
    fake.change(|world| world.recovers_late = true);
    let report = start(browser, "node", "node1").await;
    until(fake, |world| world.requests.iter().any(|one| matches!(one.command, Command::Fence { .. }))).await;
    report
}

/// A finished drill with every kind of row, for the tests of pages and databases.
pub(crate) fn sample(cluster: ClusterId) -> Drill {
    let line = |name: &str, observed, clients| DrillService {
        name: ServiceName::parse(name),
        before: "node1".into(),
        predicted: DrillEffect::Starts { node: "node2".into() },
        started_ms: (observed != DrillEffect::StaysDown).then_some(4_200),
        connection: (observed != DrillEffect::StaysDown).then_some(DrillConnection::WorkedAgain { after_ms: 4_500 }),
        observed: Some(observed),
        clients,
    };
    let interrupted = DrillClients::Interrupted { least_ms: 3_100, most_ms: 4_400 };
    let web = line("web", DrillEffect::Starts { node: "node2".into() }, interrupted);
    let services = vec![web, line("db", DrillEffect::StaysDown, DrillClients::NoCheck)];
    let report = DrillReport {
        target: DrillTarget::Node("node1".into()),
        placement: services.iter().map(|one| (one.name.clone(), one.before.clone())).collect(),
        services,
        last_event: 0,
        detected_ms: Some(1_300),
        estimated_ms: Some(200),
        error: None,
    };
    let (id, user, at) = ("drill-1".to_owned(), "admin".to_owned(), backend::clock::now_ms());
    Drill { id, cluster, user, at, caused_at: None, ended_at: None, result: DrillResult::Different, report }
}

#[tokio::test]
async fn overview_does_not_wait_for_weak_points_and_queries_only_after_a_change() {
    let (_luci, fake, mut browser) = cluster().await;
    assert!(browser.wait_for(OVERVIEW, FINE).await.body.contains("no-drill"));
    let searches = fake.change(|world| world.searches);
    for _ in 0..5 {
        assert!(browser.get(OVERVIEW).await.body.contains(FINE));
    }
    assert_eq!(fake.change(|world| world.searches), searches);

    fake.change(|world| {
        world.hold = Some(HeldCall { call: "POST /v1/survival", after: false, reached: false });
        world.standby.insert("node2".into());
    });
    assert!(!browser.wait_for(OVERVIEW, "Predicting failures").await.body.contains(FINE));
    fake.change(|world| world.hold = None);
    let page = browser.wait_for(OVERVIEW, "If node1 fails, web stays down").await.text();
    assert!(page.contains("Services can stay down"), "{page}");
    assert!(browser.get("/clusters/alpha/survival").await.body.contains("/clusters/alpha/failover-domains/east"));
}

#[tokio::test]
async fn draft_and_api_name_the_weak_point_of_a_new_configuration() {
    let (luci, fake, mut browser) = cluster().await;
    let domain = "/clusters/alpha/failover-domains/east";
    let fields = [("name", "east"), ("restricted", "on"), ("node", "node1"), ("save", "draft")];
    assert_eq!(browser.submit(domain, domain, &fields).await.status, StatusCode::SEE_OTHER);
    let review = browser.get("/clusters/alpha/draft").await.text();
    assert!(review.contains("This draft creates 1 predicted outage"), "{review}");
    assert!(review.contains("If node1 fails, web stays down") && !review.contains("draft removes"), "{review}");

    let (mut script, path) = (Script::new(&luci, Role::Viewer).await, "/api/v1/clusters/alpha/survival");
    assert_eq!(script.get(path).await["headline"], FINE);
    let conf = fake.change(|world| world.nodes["node1"].conf.clone()).expect("conf");
    let conf = conf.replace(r#"<failoverdomainnode name="node2" priority="2"/>"#, "");
    let (status, found) = script.ask("POST", path, json!({ "conf": conf })).await;
    assert_eq!(status, StatusCode::OK, "{found}");
    assert_eq!(found["weak_points"][0]["failure"], json!({"kind": "node", "node": "node1"}));
    assert_eq!(found["weak_points"][0]["cause"], json!({"kind": "no-other-node", "domain": "east"}));

    fake.change(|world| world.nodes.values_mut().for_each(|node| node.is_old = true));
    let page = browser.get("/clusters/alpha/survival").await.text();
    assert!(page.contains("is too old and cannot predict failures"), "{page}");
    assert!(browser.get("/clusters/alpha/draft").await.body.contains("weak-points-unknown"));
}

#[tokio::test]
async fn drill_needs_a_cluster_without_problems_and_the_typed_name() {
    let (luci, fake) = (TestApp::new().await, Fake::new());
    let mut browser = scene::cluster_with_db_disabled(&luci, &fake).await;
    let mut script = Script::new(&luci, Role::Administrator).await;
    let page = browser.wait_for("/clusters/alpha/drills", "drill-obstacle").await;
    assert!(page.text().contains("Fencing is untested") && !page.body.contains("drill-node"), "{}", page.text());
    assert_eq!(script.ask("POST", API, json!({"node": "node1"})).await.0, StatusCode::CONFLICT);
    prove_fencing(&fake);
    let form = format!("{START}?node=node1");
    browser.wait_for(&form, "Prediction: web moves to node2.").await;
    let mistyped = browser.submit(&form, START, &[("node", "node1"), ("type-name", "node2")]).await;
    assert!(mistyped.text().contains("type the name node1 to confirm"), "{}", mistyped.text());
    assert_eq!(script.ask("POST", API, json!({"node": "node9"})).await.0, StatusCode::NOT_FOUND);
    let (status, plan) =
        script.ask("POST", "/api/v1/clusters/alpha/drill-predictions", json!({"service": "web"})).await;
    assert_eq!(status, StatusCode::OK, "{plan}");
    assert_eq!(plan["services"][0]["predicted"], json!({"effect": "starts", "node": "node1"}));
    assert_eq!((requests(&fake), script.get(API).await), (vec![], json!([])));
}

#[tokio::test]
async fn drill_needs_tested_fencing_only_for_its_own_node() {
    let (luci, fake) = (TestApp::new().await, Fake::new());
    let mut browser = scene::cluster_with_db_disabled(&luci, &fake).await;
    let mut script = Script::new(&luci, Role::Administrator).await;
    fake.change(|world| world.proven = [("node1".into(), now())].into_iter().collect());
    browser.wait_for("/clusters/alpha/drills", "drill-node").await;
    browser.wait_for(&format!("{START}?node=node1"), "Prediction: web moves to node2.").await;
    let (status, plan) =
        script.ask("POST", "/api/v1/clusters/alpha/drill-predictions", json!({"service": "web"})).await;
    assert_eq!(status, StatusCode::OK, "{plan}");
    let (status, refusal) = script.ask("POST", API, json!({"node": "node2"})).await;
    assert!(status == StatusCode::CONFLICT && refusal.to_string().contains("untested on node2"), "{refusal}");
}

#[tokio::test]
async fn drill_continues_after_a_restart_of_luci_and_restores_the_placement() {
    let (luci, fake, mut browser) = cluster().await;
    let report = start_slow(&fake, &mut browser).await;
    assert!(browser.get("/clusters/alpha/drills").await.text().contains("another task"));
    // Until it recovers, the fake reports a service as running on a fenced node. The new luci must not see that.
    luci.app.background.stop().await;
    fake.change(|world| world.recover("node1", "node2"));
    let luci = luci.restart().await;
    let mut browser = luci.browser_with(&browser);
    let page = browser.wait_for(&report, "The cluster did what was predicted").await.text();
    assert_eq!(page.matches("moves to node2").count(), 2, "{page}");
    assert!(page.contains("node1 was fenced after") && page.contains("; the estimate was 0.2 s."), "{page}");
    assert_eq!((requests(&fake), owner(&fake).as_str()), (vec!["fence", "relocate"], "node1"));
    assert!(browser.get(OVERVIEW).await.body.contains(&report));
}

#[tokio::test]
async fn report_shows_a_difference_from_the_prediction() {
    let (luci, fake, mut browser) = cluster().await;
    let report = start_slow(&fake, &mut browser).await;
    fake.change(|world| world.recover("node1", "node3"));
    browser.wait_for(&report, "The result differs from the prediction").await;
    let drill = Script::new(&luci, Role::Viewer).await.get(&format!("/api/v1{report}")).await;
    let web = &drill["services"][0];
    assert_eq!(
        [&drill["result"], &web["predicted"]["node"], &web["observed"]["node"]],
        ["different", "node2", "node3"]
    );
    assert_eq!(owner(&fake), "node1");
}

#[tokio::test]
async fn aborted_drill_moves_nothing_and_the_next_one_can_start() {
    let (luci, fake, mut browser) = cluster().await;
    let mut script = Script::new(&luci, Role::Administrator).await;
    let report = start_slow(&fake, &mut browser).await;
    let abort = format!("{report}/abort");
    assert_eq!(browser.submit(&report, &abort, &[]).await.status, StatusCode::SEE_OTHER);
    fake.change(|world| world.recover("node1", "node2"));
    assert!(browser.get(&report).await.text().contains("The services were not moved back"));
    assert_eq!(script.ask("POST", &format!("/api/v1{abort}"), Value::Null).await.0, StatusCode::CONFLICT);

    browser.wait_for(&format!("{START}?service=web"), "web restarts on node2").await;
    let (status, begun) = script.ask("POST", API, json!({"service": "web"})).await;
    assert_eq!(status, StatusCode::ACCEPTED, "{begun}");
    let second = format!("/clusters/alpha/drills/{}", begun["id"].as_str().expect("id"));
    browser.wait_for(&second, "The cluster did what was predicted").await;
    assert_eq!((requests(&fake), owner(&fake).as_str()), (vec!["fence"], "node2"));
    let drills = script.get(API).await;
    assert_eq!([&drills[0]["result"], &drills[1]["result"]], ["as-predicted", "aborted"]);
}

#[tokio::test]
async fn drill_that_luci_finds_after_a_restart_causes_no_late_failure() {
    let (luci, fake, mut browser) = cluster().await;
    let report = start(&mut browser, "service", "web").await;
    browser.wait_for(&report, "The cluster did what was predicted").await;
    browser.wait_for("/clusters/alpha/drills", "drill-node").await;
    // The state of a drill whose task was stored an hour before luci returned.
    for statement in [
        "DELETE FROM drills",
        "UPDATE task_steps SET state = 'waiting' WHERE task_id IN (SELECT id FROM tasks WHERE kind = 'drill')",
        "UPDATE tasks SET state = 'running', at = at - 3600000 WHERE kind = 'drill'",
    ] {
        luci.execute(statement).await.expect(statement);
    }
    let facts = fake.change(|world| world.facts.len());
    let luci = luci.restart().await;
    luci.browser_with(&browser).wait_for(&report, "drill was interrupted before it caused the failure").await;
    assert_eq!(fake.change(|world| world.facts.len()), facts);
}

#[tokio::test]
async fn fence_request_that_luci_could_not_send_expires_while_luci_is_stopped() {
    let (luci, fake, mut browser) = cluster().await;
    fake.change(|world| world.hold = Some(HeldCall { call: "POST /v1/requests", after: false, reached: false }));
    let report = start(&mut browser, "node", "node1").await;
    until(&fake, |world| world.hold.as_ref().is_some_and(|hold| hold.reached)).await;
    luci.execute("UPDATE requests SET at = at - 3600000").await.expect("requests");
    let luci = luci.restart().await;
    luci.browser_with(&browser).wait_for(&report, "the request will not be sent again").await;
}

#[tokio::test]
async fn time_until_recovery_is_shown_for_each_kind_of_failure() {
    let (_luci, _fake, mut browser) = cluster().await;
    browser.wait_for(OVERVIEW, "data-test=\"recovery-times\"").await;
    let text = browser.get("/clusters/alpha/survival").await.text();
    for part in
        ["Plug pulled", "about 0.6 s", "fence device detects the node failure after 0.4 s", "detected by timeout"]
    {
        assert!(text.contains(part), "{part}: {text}");
    }
}
