//! A node is its identity, not its address.

use backend::repo::accounts::users::Role;

use super::ALPHA;
use crate::fake::{Fake, PASSWORD};
use crate::support::console::{Browser, TestApp};
use crate::support::forms::Form;
use crate::support::stage::stage;

async fn confirm(browser: &mut Browser, task: &str) {
    browser.wait_for(task, "confirm-pairing").await;
    browser.submit(task, &format!("{task}/confirm"), &[]).await;
}

async fn create(browser: &mut Browser, ports: [u16; 2]) -> String {
    let mut form = Form::to(&browser.get("/create-cluster").await, "/create-cluster").set("name", "alpha");
    for (row, port) in ports.into_iter().enumerate() {
        let values = [format!("node{}", row + 1), "127.0.0.1".into(), port.to_string(), PASSWORD.into()];
        for (field, value) in ["name", "host", "port", "secret"].into_iter().zip(values) {
            form = form.set(&format!("node-{row}-{field}"), &value);
        }
    }
    form.send(browser).await.location.expect("a task")
}

#[tokio::test]
async fn pairing_with_a_wrong_address_changes_nothing_and_with_a_new_one_moves_the_node() {
    let mut stage = stage(Fake::new(), &["node1", "node2"]).await;
    let cluster = stage.luci.app.cluster("alpha").await.unwrap();
    let endpoint = async |name| {
        let node = stage.luci.app.node(&cluster, name).await.unwrap();
        (node.port, node.fingerprint, node.paired_at.is_some())
    };
    let before = endpoint("node1").await;
    let page = format!("{ALPHA}/nodes/node1/pair");
    let form = Form::to(&stage.browser.get(&page).await, "/pair").set("node-0-secret", PASSWORD);
    let mut pair = async |port: u16, result: &str, is_confirmed: bool| {
        let task = form.clone().set("node-0-port", &port.to_string()).send(&mut stage.browser).await.location.unwrap();
        if is_confirmed {
            confirm(&mut stage.browser, &task).await;
        }
        stage.browser.wait_for(&task, result).await;
        stage.browser.submit(&task, &format!("{task}/give-up"), &[]).await;
    };
    // node2 with its known certificate, node2 with a new one, a closed port, and a right one that is never confirmed.
    pair(endpoint("node2").await.0, "is node2, so it cannot also be node1", false).await;
    pair(stage.fake.node("node2").await.address.port(), "is node2, so it cannot also be node1", true).await;
    pair(9, "task-failed", false).await;
    let moved = stage.fake.node("node1").await;
    pair(moved.address.port(), "confirm-pairing", false).await;
    assert_eq!(endpoint("node1").await, before);
    pair(moved.address.port(), "task-done", true).await;
    assert_eq!(endpoint("node1").await, (moved.address.port(), Some(moved.fingerprint), true));
}

#[tokio::test]
async fn one_machine_is_not_two_nodes_and_a_canceled_cluster_can_be_destroyed() {
    let fake = Fake::new();
    let ports = [fake.node("node1").await.address.port(), fake.node("node2").await.address.port()];
    let luci = TestApp::new().await;
    let mut browser = luci.login("anna", Role::Administrator).await;
    let task = create(&mut browser, [ports[0]; 2]).await;
    assert!(browser.wait_for(&task, "task-failed").await.text().contains("so it cannot also be"));
    let canceled = browser.submit(&task, &format!("{task}/give-up"), &[]).await;
    assert_eq!(canceled.location.as_deref(), Some("/clusters"), "no node was changed");

    fake.change(|world| world.nodes.get_mut("node2").unwrap().start_fails = Some("no corosync".into()));
    let task = create(&mut browser, ports).await;
    confirm(&mut browser, &task).await;
    browser.wait_for(&task, "task-failed").await;
    let undo = browser.submit(&task, &format!("{task}/give-up"), &[]).await.location.unwrap();
    assert_eq!(undo, "/clusters/alpha/destroy");
    let task = browser.submit(&undo, &undo, &[("type-name", "alpha")]).await.location.expect("a task");
    browser.wait_for(&task, "task-done").await;
    assert!(fake.change(|world| world.nodes.values().all(|node| node.conf.is_none() && !node.running)));
}

#[tokio::test]
async fn existing_cluster_needs_the_right_password_and_its_address_can_be_corrected() {
    let mut stage = stage(Fake::new(), &["node1", "node2"]).await;
    let port = stage.fake.node("node1").await.address.port().to_string();
    stage.done(&format!("{ALPHA}/remove"), &format!("{ALPHA}/remove"), &[("type-name", "alpha")]).await;
    let browser = &mut stage.browser;
    let form = Form::to(&browser.get("/add-cluster").await, "/add-cluster").set("node-0-host", "127.0.0.1");
    let task = form.set("node-0-port", "9").set("node-0-secret", "wrong").send(browser).await.location.unwrap();
    let failed = browser.wait_for(&task, "task-failed").await;
    Form::to(&failed, "/retry").set("node-0-port", &port).send(browser).await;
    confirm(browser, &task).await;
    let failed = browser.wait_for(&task, "task-failed").await;
    assert!(failed.text().contains("it is not the password of the user ricci"), "{}", failed.text());
    Form::to(&failed, "/retry").set("node-0-secret", PASSWORD).send(browser).await;
    browser.wait_for(&task, "task-done").await;
}

#[tokio::test]
async fn machine_outside_of_the_cluster_is_not_paired_as_a_member_and_the_address_can_be_corrected() {
    let mut stage = stage(Fake::new(), &["node1", "node2"]).await;
    let cluster = stage.luci.app.cluster("alpha").await.unwrap();
    let port = async || stage.luci.app.node(&cluster, "node1").await.unwrap().port;
    let before = port().await;
    let spare = Fake::new().node("spare").await;
    let browser = &mut stage.browser;
    let form = Form::to(&browser.get(&format!("{ALPHA}/nodes/node1/pair")).await, "/pair");
    let form = form.set("node-0-secret", PASSWORD).set("node-0-port", &spare.address.port().to_string());
    let task = form.send(browser).await.location.unwrap();
    confirm(browser, &task).await;
    let failed = browser.wait_for(&task, "task-failed").await;
    assert!(failed.text().contains("is spare, so it cannot also be node1"), "{}", failed.text());
    assert_eq!(port().await, before);
    let moved = stage.fake.node("node1").await.address.port();
    Form::to(&failed, "/retry")
        .set("node-0-port", &moved.to_string())
        .set("node-0-secret", PASSWORD)
        .send(browser)
        .await;
    browser.wait_for(&task, "confirm-pairing").await;
    assert_eq!(port().await, before);
    confirm(browser, &task).await;
    browser.wait_for(&task, "task-done").await;
    assert_eq!(port().await, moved);
}
