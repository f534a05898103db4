//! A witness on fake nodes: the refusals, the warning about a guest, the API, and nodes that are added later.

use axum::http::StatusCode;
use backend::repo::accounts::users::Role;
use management::setup::witness::WitnessProbe;
use serde_json::{Value, json};

use crate::api::Script;
use crate::fake::{Fake, FakeNode, NodeState, PASSWORD};
use crate::support::console::{Browser, TestApp};

const FORM: &str = "/clusters/alpha/witness";
const REMOVE: &str = "/clusters/alpha/witness/remove";
const API: &str = "/api/v1/clusters/alpha/witness";

fn certificate(cluster: &str) -> String {
    let parts = format!("cluster={cluster}\nserver={}\nauthority=QUJD\nkey=U2VjcmV0", "0".repeat(64));
    format!("-----BEGIN CLUSTER WITNESS-----\n{parts}\n-----END CLUSTER WITNESS-----")
}

async fn pair() -> (TestApp, Fake, Browser, [FakeNode; 2]) {
    let (luci, fake) = (TestApp::new().await, Fake::new());
    let mut browser = luci.login("anna", Role::Administrator).await;
    let nodes = [fake.node("node1").await, fake.node("node2").await];
    browser.create_cluster(nodes.iter().map(|node| (node.name.as_str(), node.address)), PASSWORD).await;
    browser.wait_for("/clusters/alpha", "Quorate").await;
    (luci, fake, browser, nodes)
}

fn on<T>(fake: &Fake, node: &str, change: impl FnOnce(&mut NodeState) -> T) -> T {
    fake.change(|world| change(world.nodes.get_mut(node).expect("node")))
}

fn conf(fake: &Fake) -> String {
    on(fake, "node2", |node| node.conf.clone()).expect("cluster.conf")
}

fn has_certificate(fake: &Fake, node: &str) -> bool {
    on(fake, node, |node| node.witness.certificate.is_some())
}

async fn refusal(browser: &mut Browser, host: &str, certificate: &str) -> String {
    let answer = browser.submit(FORM, FORM, &[("host", host), ("certificate", certificate)]).await;
    assert!(answer.status.is_client_error(), "{}: {}", answer.status, answer.text());
    answer.text()
}

#[tokio::test]
async fn unsuitable_witness_is_refused_before_a_node_is_changed() {
    let (_luci, fake, mut browser, _nodes) = pair().await;
    let (before, good) = (conf(&fake), certificate("alpha"));
    for (host, certificate, expected) in [
        ("NODE2", good.as_str(), "node2 is the node node2"),
        ("third", "key=U2VjcmV0", "incomplete or damaged"),
        ("third", certificate("beta").as_str(), "is for the cluster beta"),
    ] {
        let page = refusal(&mut browser, host, certificate).await;
        assert!(page.contains(expected), "{page}");
    }
    on(&fake, "node2", |node| node.witness.probe = Some(WitnessProbe::NoPackage));
    assert!(refusal(&mut browser, "third", &good).await.contains("corosync-qdevice is not installed on node2"));
    on(&fake, "node2", |node| node.is_old = true);
    assert!(refusal(&mut browser, "third", &good).await.contains("too old and cannot use a witness"));
    on(&fake, "node2", |node| node.running = false);
    browser.wait_for("/clusters/alpha", "Offline: node2").await;
    assert!(refusal(&mut browser, "third", &good).await.contains("start node2 first"));
    assert!(conf(&fake) == before && !has_certificate(&fake, "node1"));
}

#[tokio::test]
async fn guest_needs_acceptance_and_the_witness_can_be_removed() {
    let (_luci, fake, mut browser, _nodes) = pair().await;
    let good = certificate("alpha");
    on(&fake, "node1", |node| node.witness.probe = Some(WitnessProbe::Guest));
    assert!(refusal(&mut browser, "third", &good).await.contains("third is a virtual machine or container on node1"));
    on(&fake, "node2", |node| node.witness.withholds_vote = true);
    let fields = [("host", " Third "), ("certificate", good.as_str()), ("accept_guest", "on")];
    let task = browser.submit(FORM, FORM, &fields).await.location.expect("task");
    let page = browser.wait_for(&task, "task-failed").await.text();
    assert!(page.contains("node2 did not get the vote of the witness (Connect timeout)"), "{page}");
    on(&fake, "node2", |node| node.witness.withholds_vote = false);
    browser.submit(&task, &format!("{task}/retry"), &[]).await;
    browser.wait_for(&task, "task-done").await;
    let text = conf(&fake);
    assert!(text.contains("<qdevice host=\"third\" tls=\"required\"/>") && !text.contains("two_node"), "{text}");
    assert!(has_certificate(&fake, "node1") && has_certificate(&fake, "node2"));
    let guide = browser.wait_for("/clusters/alpha/set-up", "Quorum needs 2 of 3 votes").await;
    assert!(guide.body.contains("href=\"/clusters/alpha/watchdog\""), "{}", guide.text());
    let audit = browser.get("/audit").await.body;
    assert!(audit.contains("set-witness") && !audit.contains("U2VjcmV0"));

    let task = browser.submit(REMOVE, REMOVE, &[]).await.location.expect("task");
    browser.wait_for(&task, "task-done").await;
    assert!(conf(&fake).contains("two_node=\"1\"") && !has_certificate(&fake, "node2"), "{}", conf(&fake));
    assert!(browser.submit(REMOVE, REMOVE, &[]).await.text().contains("this cluster has no witness"));
}

#[tokio::test]
async fn script_sets_up_a_witness_and_a_new_node_gets_the_certificate() {
    let (luci, fake, mut browser, _nodes) = pair().await;
    let mut script = Script::new(&luci, Role::Administrator).await;
    assert_eq!(script.get(API).await["host"], Value::Null);
    let (status, task) = script.ask("PUT", API, json!({ "host": "third", "certificate": certificate("alpha") })).await;
    assert_eq!(status, StatusCode::ACCEPTED, "{task}");
    browser.wait_for(&format!("/tasks/{}", task["id"].as_str().expect("id")), "task-done").await;
    assert_eq!(script.get(API).await["host"], "third");

    let third = fake.node("node3").await;
    let (page, port) = ("/clusters/alpha/add-node", third.address.port().to_string());
    let fields = [
        ("node-0-name", "node3"),
        ("node-0-host", "127.0.0.1"),
        ("node-0-port", port.as_str()),
        ("node-0-secret", PASSWORD),
    ];
    let task = browser.submit(page, page, &fields).await.location.expect("task");
    browser.wait_for(&task, "confirm-pairing").await;
    browser.submit(&task, &format!("{task}/confirm"), &[]).await;
    browser.wait_for(&task, "task-done").await;
    assert!(has_certificate(&fake, "node3"));

    let (status, task) = script.ask("DELETE", API, Value::Null).await;
    assert_eq!(status, StatusCode::ACCEPTED, "{task}");
    browser.wait_for(&format!("/tasks/{}", task["id"].as_str().expect("id")), "task-done").await;
    browser.wait_for(FORM, "must have an even number of nodes").await;
}
