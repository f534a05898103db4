//! Rolling maintenance on fake nodes: the order of its steps, its refusals, and how it continues after a failure, a
//! restart of luci and a request to stop.

use axum::http::StatusCode;
use backend::repo::accounts::users::Role;
use serde_json::json;

use crate::api::Script;
use crate::fake::{Fake, HeldCall, World};
use crate::support::console::{Browser, PATIENCE, TestApp};
use crate::support::scene;

const FORM: &str = "/clusters/alpha/maintenance";
const API: &str = "/api/v1/clusters/alpha/maintenance";

/// Three nodes that allow updates; `web` runs on node1.
async fn cluster() -> (TestApp, Fake, Browser) {
    let (luci, fake) = (TestApp::new().await, Fake::new());
    let (browser, _) = scene::cluster(&luci, &fake).await;
    fake.change(|world| world.nodes.values_mut().for_each(|node| node.allows_updates = true));
    (luci, fake, browser)
}

/// Starts a maintenance; returns the path of its task.
async fn start(browser: &mut Browser, nodes: &[&str], work: &[&str]) -> String {
    let fields = nodes.iter().map(|node| ("node", *node)).chain(work.iter().map(|name| (*name, "on")));
    let answer = browser.submit(FORM, FORM, &fields.collect::<Vec<_>>()).await;
    assert_eq!(answer.status, StatusCode::SEE_OTHER, "{}", answer.text());
    answer.location.expect("task")
}

async fn until(fake: &Fake, wish: impl Fn(&World) -> bool) {
    let mut changes = fake.changed.subscribe();
    let wait = changes.wait_for(|_| wish(&fake.world.lock().expect("lock")));
    assert!(tokio::time::timeout(PATIENCE, wait).await.is_ok(), "done so far: {:?}", done(fake));
}

/// Holds the response to the next reboot.
fn hold_reboot(fake: &Fake) {
    fake.change(|world| world.hold = Some(HeldCall { call: "POST /v1/reboot", after: true, reached: false }));
}

fn done(fake: &Fake) -> Vec<String> {
    fake.world.lock().expect("lock").maintenance.clone()
}

#[tokio::test]
async fn nodes_take_turns_and_a_restart_of_luci_repeats_nothing() {
    let (luci, fake, mut browser) = cluster().await;
    fake.change(|world| world.standby.insert("node3".into()));
    let form = browser.wait_for(FORM, "web will").await;
    assert!(form.text().contains("node2"), "{}", form.text());
    hold_reboot(&fake);
    let task = start(&mut browser, &["node1", "node2", "node3"], &["update", "reboot"]).await;
    until(&fake, |world| world.boots.contains_key("node1")).await;
    assert!(browser.get(FORM).await.body.contains("maintenance-open"));
    browser.wait_for("/clusters/alpha", "Maintenance: node1 is rebooting (1 of 3)").await;
    let luci = luci.restart().await;
    fake.change(|world| world.hold = None);
    luci.browser_with(&browser).wait_for(&task, "task-done").await;
    let turn = |node| ["standby", "update", "reboot", "unstandby"].map(|what| format!("{what} {node}"));
    let in_standby_before = ["update node3".to_owned(), "reboot node3".to_owned()];
    assert_eq!(done(&fake), [&turn("node1")[..], &turn("node2"), &in_standby_before].concat());
    assert_eq!(fake.change(|world| world.services["service:web"].owner.clone()), Some("node1".into()));
}

#[tokio::test]
async fn failed_update_stops_the_maintenance_until_it_is_retried() {
    let (_luci, fake, mut browser) = cluster().await;
    fake.change(|world| world.update_error = Some("E: No space left on device".into()));
    let task = start(&mut browser, &["node1", "node2"], &["update"]).await;
    let page = browser.wait_for(&task, "task-failed").await.text();
    assert!(page.contains("the package update on node1 failed: E: No space left on device"), "{page}");
    assert_eq!(done(&fake), ["standby node1", "update node1"]);
    fake.change(|world| world.update_error = None);
    browser.submit(&task, &format!("{task}/retry"), &[]).await;
    browser.wait_for(&task, "task-done").await;
    let rest = ["update node1", "unstandby node1", "standby node2", "update node2", "unstandby node2"];
    assert_eq!(done(&fake)[2..], rest);
}

#[tokio::test]
async fn next_node_waits_while_the_cluster_has_a_problem() {
    let (_luci, fake, mut browser) = cluster().await;
    hold_reboot(&fake);
    let task = start(&mut browser, &["node1", "node2"], &["reboot"]).await;
    until(&fake, |world| world.boots.contains_key("node1")).await;
    fake.change(|world| world.nodes.get_mut("node3").expect("node3").running = false);
    browser.wait_for("/clusters/alpha", "not running on node3").await;
    fake.change(|world| world.hold = None);
    browser.wait_for(&task, "Waiting: The cluster software is not running on node3").await;
    assert_eq!(done(&fake), ["standby node1", "reboot node1"]);
    fake.change(|world| world.nodes.get_mut("node3").expect("node3").running = true);
    browser.wait_for(&task, "task-done").await;
}

#[tokio::test]
async fn stopped_maintenance_returns_its_node_and_leaves_the_others_alone() {
    let (luci, fake, mut browser) = cluster().await;
    let mut script = Script::new(&luci, Role::Administrator).await;
    hold_reboot(&fake);
    let (status, begun) = script.ask("POST", API, json!({"reboot": true})).await;
    assert_eq!(status, StatusCode::ACCEPTED, "{begun}");
    assert_eq!(begun["warnings"], json!([]));
    let task = format!("/tasks/{}", begun["id"].as_str().expect("id"));
    until(&fake, |world| world.boots.contains_key("node1")).await;
    assert_eq!(script.get(API).await["task"], begun["id"]);
    assert_eq!(script.ask("POST", API, json!({"reboot": true})).await.0, StatusCode::CONFLICT);
    assert_eq!(script.ask("POST", &format!("/api/v1{task}/stop"), json!({})).await.0, StatusCode::ACCEPTED);
    fake.change(|world| world.hold = None);
    browser.wait_for(&task, "canceled").await;
    assert_eq!(done(&fake), ["standby node1", "reboot node1", "unstandby node1"]);
    assert_eq!(script.ask("POST", &format!("/api/v1{task}/stop"), json!({})).await.0, StatusCode::CONFLICT);
}

#[tokio::test]
async fn retry_and_deletion_wait_in_line_for_a_maintenance() {
    let (luci, fake, mut browser) = cluster().await;
    let mut script = Script::new(&luci, Role::Administrator).await;
    fake.change(|world| world.fence_error = Some("Login failed".into()));
    let fence = "/api/v1/clusters/alpha/nodes/node2/fencing/tests";
    let begun = script.ask("POST", fence, json!({"power_cycle": true})).await.1;
    let test = format!("/tasks/{}", begun["id"].as_str().expect("id"));
    browser.wait_for(&test, "task-failed").await;
    fake.change(|world| (world.fence_error, world.reads_port) = (None, true));
    let checks = "/clusters/alpha/nodes/node2/fence-test";
    hold_reboot(&fake);
    let maintenance = start(&mut browser, &["node1"], &["reboot"]).await;
    until(&fake, |world| world.boots.contains_key("node1")).await;
    browser.submit(&test, &format!("{test}/retry"), &[]).await;
    let delete = "/clusters/alpha/nodes/node3/delete";
    let deletion =
        browser.submit(delete, delete, &[("confirmed", "yes"), ("type-name", "node3")]).await.location.expect("task");
    for task in [&test, &deletion] {
        browser
            .wait_for(
                task,
                "Waiting for another task to finish: Rolling maintenance of alpha, started by admin via luci",
            )
            .await;
    }
    let add_copy = "/api/v1/clusters/alpha/services/db/database/add-copy";
    let (status, refusal) = script.ask("POST", add_copy, json!({"node": "node3"})).await;
    assert!(status == 409 && refusal.to_string().contains("Rolling maintenance of alpha"), "{refusal}");
    for order in ["reboot", "leave"] {
        let page = format!("/clusters/alpha/nodes/node3/{order}");
        let refused = browser.submit(&page, &page, &[("confirmed", "yes"), ("type-name", "node3")]).await;
        let shown = match refused.location {
            Some(next) => browser.get(&next).await.body,
            None => refused.body,
        };
        assert!(shown.contains("node3 is in use by a task (Rolling maintenance of alpha"), "{shown}");
    }
    assert_eq!(done(&fake), ["standby node1", "reboot node1"]);
    browser.submit(&deletion, &format!("{deletion}/give-up"), &[]).await;
    fake.change(|world| world.hold = None);
    browser.wait_for(&maintenance, "task-done").await;
    browser.wait_for(&test, "task-done").await;
    assert_eq!(done(&fake)[2..], ["unstandby node1", "standby node2", "unstandby node2"]);
    assert!(fake.change(|world| world.nodes["node3"].running));
    assert!(browser.get(checks).await.body.contains("proof-card"));
}

#[tokio::test]
async fn power_cycle_is_neither_offered_nor_started_while_quorum_needs_the_node() {
    let (_luci, fake, mut browser) = cluster().await;
    fake.change(|world| world.nodes.get_mut("node3").expect("node3").running = false);
    let page = "/clusters/alpha/nodes/node1/fence-test";
    browser.wait_for("/clusters/alpha", "not running on node3").await;
    let refused = browser.submit(page, page, &[("power", "1"), ("type-name", "node1")]).await;
    assert!(refused.status.is_client_error() && refused.text().contains("node3 is down"), "{}", refused.text());
    assert!(!browser.get(page).await.body.contains("name=\"type-name\""));
    assert!(fake.change(|world| world.fenced.is_empty() && world.standby.is_empty()));
}

#[tokio::test]
async fn task_continues_after_an_error_of_the_database() {
    let (luci, fake, mut browser) = cluster().await;
    let fail = "CREATE TRIGGER outage BEFORE UPDATE ON task_steps WHEN NEW.step = 'reboot' AND NEW.state = 'done' \
                BEGIN SELECT RAISE(FAIL, 'disk I/O error'); END";
    luci.execute(fail).await.expect("trigger");
    let task = start(&mut browser, &["node1"], &["reboot"]).await;
    until(&fake, |world| world.boots.contains_key("node1")).await;
    // The claim of the step is predicted again only because its result could not be saved.
    fake.change(|world| world.hold = Some(HeldCall { call: "POST /v1/predict", after: true, reached: false }));
    until(&fake, |world| world.hold.as_ref().is_some_and(|hold| hold.reached)).await;
    luci.execute("DROP TRIGGER outage").await.expect("trigger");
    fake.change(|world| world.hold = None);
    browser.wait_for(&task, "task-done").await;
    assert_eq!(done(&fake), ["standby node1", "reboot node1", "unstandby node1"]);
}

#[tokio::test]
async fn maintenance_that_cannot_succeed_is_refused_with_the_cause() {
    let (luci, fake, mut browser) = cluster().await;
    let mut script = Script::new(&luci, Role::Administrator).await;
    fake.change(|world| {
        world.nodes.get_mut("node2").expect("node2").allows_updates = false;
        world.nodes.get_mut("node3").expect("node3").is_old = true;
        world.services.get_mut("service:web").expect("web").frozen = true;
    });
    browser.wait_for(FORM, "web is frozen on node1").await;
    for (wish, cause) in [
        (json!({}), "select a package update, a reboot, or both"),
        (json!({"reboot": true, "nodes": []}), "select at least one node"),
        (json!({"reboot": true, "nodes": ["node9"]}), "node9 not found"),
        (json!({"reboot": true, "nodes": ["node2", "node2"]}), "node2 is listed twice"),
        (json!({"reboot": true}), "web is frozen on node1"),
        (json!({"update": true, "nodes": ["node2"]}), "set RICCI_PACKAGE_UPDATES=on in /etc/default/ricci"),
        (json!({"update": true, "nodes": ["node3"]}), "ricci on node3 is too old"),
    ] {
        let (status, problem) = script.ask("POST", API, wish).await;
        assert!(status.is_client_error() && problem.to_string().contains(cause), "{cause}: {problem}");
    }
    fake.change(|world| world.locked = true);
    browser.wait_for(FORM, "maintenance-problem").await;
    let (_, problem) = script.ask("POST", API, json!({"reboot": true, "nodes": ["node2"]})).await;
    assert!(problem.to_string().contains("Services are locked"), "{problem}");
    assert_eq!(done(&fake), [""; 0]);
}

#[tokio::test]
async fn operator_cancels_their_own_task_in_line_and_no_other() {
    let (luci, fake, mut browser) = cluster().await;
    let (mut olga, mut otto) = (luci.login("olga", Role::Operator).await, luci.login("otto", Role::Operator).await);
    hold_reboot(&fake);
    start(&mut browser, &["node1"], &["reboot"]).await;
    until(&fake, |world| world.boots.contains_key("node1")).await;
    let form = "/clusters/alpha/nodes/node2/fence-test";
    let test = olga.submit(form, form, &[("power", "1"), ("type-name", "node2")]).await.location.expect("task");
    let cancel = format!("{test}/give-up");
    olga.wait_for(&test, &cancel).await;
    assert!(!otto.get(&test).await.body.contains(&cancel));
    assert_eq!(otto.submit(form, &cancel, &[]).await.status, StatusCode::FORBIDDEN);
    olga.submit(&test, &cancel, &[]).await;
    browser.wait_for(&test, "data-state=\"canceled\"").await;
}

#[tokio::test]
async fn reboot_that_ends_quorum_says_so_and_needs_the_typed_name() {
    let (_luci, fake, mut browser) = cluster().await;
    fake.change(|world| world.nodes.get_mut("node3").expect("node3").running = false);
    let form = "/clusters/alpha/nodes/node2/reboot";
    let page = browser.wait_for(form, "The cluster loses quorum without node2").await;
    assert!(!page.text().contains("Services move"), "{}", page.text());
    assert!(browser.submit(form, form, &[("confirmed", "yes")]).await.location.is_none());
    assert!(done(&fake).is_empty());
    browser.submit(form, form, &[("confirmed", "yes"), ("type-name", "node2")]).await;
    assert_eq!(done(&fake), ["reboot node2"]);
}
