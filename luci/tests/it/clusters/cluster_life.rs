//! A cluster from its creation with a second link and timeouts, over its tags, to its destruction.

use axum::http::StatusCode;
use backend::repo::accounts::users::Role;
use serde_json::json;

use crate::fake::{Fake, PASSWORD};
use crate::services::service_changes::{API, body, shop, token};
use crate::support::console::TestApp;

#[tokio::test]
async fn new_cluster_has_its_second_link_and_timeouts_also_after_a_node_is_corrected() {
    let (luci, fake) = (TestApp::new().await, Fake::new());
    let ports = [fake.node("node1").await, fake.node("node2").await].map(|node| node.address.port().to_string());
    let mut browser = luci.login("anna", Role::Administrator).await;
    // The second row is empty, and the third has a typo and a wrong password.
    let mut fields = vec![("name", "alpha"), ("setup-token", "5000"), ("setup-post_fail_delay", "4")];
    fields.extend([("node-0-name", "node1"), ("node-0-host", "127.0.0.1"), ("node-0-port", ports[0].as_str())]);
    fields.extend([("node-2-name", "nod2"), ("node-2-host", "127.0.0.1"), ("node-2-port", ports[1].as_str())]);
    fields.extend([("node-0-secret", PASSWORD), ("node-2-secret", "wrong"), ("setup-address-0", "10.1.0.1")]);
    let refused = browser.submit("/create-cluster", "/create-cluster", &fields).await;
    assert!(refused.text().contains("enter a second address for nod2"), "{}", refused.text());
    assert!(refused.body.contains("value=\"5000\"") && refused.body.contains("id=\"setup\" open"), "{}", refused.body);
    fields.push(("setup-address-2", "10.1.0.2"));
    let task = browser.submit("/create-cluster", "/create-cluster", &fields).await.location.expect("task");
    browser.wait_for(&task, "confirm-pairing").await;
    browser.submit(&task, &format!("{task}/confirm"), &[]).await;
    let failed = browser.wait_for(&task, "task-failed").await;
    let place = (0..2).find(|place| failed.body.contains(&format!("name=\"node-{place}-name\""))).expect("a form");
    let mut names = vec![format!("row-{place}")];
    names.extend(["name", "host", "port", "secret"].map(|name| format!("node-{place}-{name}")));
    let row = failed.hidden(&names[0]).expect("the row");
    let values = [row.as_str(), "node2", "127.0.0.1", ports[1].as_str(), PASSWORD];
    let corrected: Vec<(&str, &str)> = names.iter().map(String::as_str).zip(values).collect();
    browser.submit(&task, &format!("{task}/retry"), &corrected).await;
    browser.wait_for(&task, "confirm-pairing").await;
    browser.submit(&task, &format!("{task}/confirm"), &[]).await;
    browser.wait_for(&task, "task-done").await;

    let text = fake.change(|world| world.nodes["node2"].conf.clone()).expect("conf");
    let conf = model::conf::load_view(&text).expect("conf");
    let links: Vec<_> = conf.nodes.iter().map(|node| (node.name.as_str(), node.altname.as_deref())).collect();
    assert_eq!(links, [("node1", Some("10.1.0.1")), ("node2", Some("10.1.0.2"))]);
    assert_eq!((conf.totem.token_ms, conf.fence_daemon.post_fail_delay_s), (5000, 4));
}

#[tokio::test]
async fn clusters_are_filtered_by_tag() {
    let mut stage = shop().await;
    stage.luci.app.repo.add_cluster("beta", backend::repo::clusters::ClusterState::Managed).await.expect("beta");
    stage.done("/clusters/alpha/tags", "/clusters/alpha/tags", &[("tags", "Prod berlin")]).await;
    let page = stage.browser.get("/clusters?tag=prod").await.body;
    assert!(page.contains("data-test=\"cluster-alpha\"") && !page.contains("data-test=\"cluster-beta\""), "{page}");
    let token = token(&stage.luci, "admin", Role::Administrator).await;
    let tags = json!({ "tags": ["berlin"] });
    assert_eq!(
        body(&stage.browser.json("PUT", "/api/v1/clusters/beta/tags", &token, &[], &tags).await)["tags"],
        tags["tags"]
    );
    for (tag, count) in [("berlin", 2), ("prod", 1), ("pro", 0)] {
        let found = body(&stage.browser.get(&format!("/api/v1/clusters?tag={tag}")).await);
        assert_eq!(found.as_array().map(Vec::len), Some(count), "{tag}");
    }
}

#[tokio::test]
async fn cluster_is_destroyed_only_with_its_name_and_its_task_stays_readable() {
    let mut stage = shop().await;
    let form = "/clusters/alpha/destroy";
    stage.browser.wait_for(form, "These services stop: web.").await;
    let refused = stage.browser.submit(form, form, &[("type-name", "alph")]).await;
    assert!(refused.text().contains("type the name alpha"), "{}", refused.text());
    let token = token(&stage.luci, "admin", Role::Administrator).await;
    let refused = stage.browser.json("POST", &format!("{API}/destroy"), &token, &[], &json!({ "name": "beta" })).await;
    assert_eq!(refused.status, StatusCode::UNPROCESSABLE_ENTITY);
    assert!(stage.fake.change(|world| world.nodes.values().all(|node| node.running)));

    let task = stage.done(form, form, &[("type-name", "alpha")]).await.location.expect("task");
    let done = stage.browser.wait_for(&task, "task-done").await;
    assert!(done.text().contains("Destroying alpha") && done.body.contains("task-node-node3"), "{}", done.text());
    stage.fake.change(|world| {
        for (name, node) in &world.nodes {
            assert!(!node.running && !node.enabled && node.conf.is_none() && node.key.is_none(), "{name}");
        }
    });
    assert_eq!(stage.browser.get("/clusters/alpha").await.status, StatusCode::NOT_FOUND);
    assert!(stage.browser.get("/audit").await.text().contains("destroy-cluster"));
}

#[tokio::test]
async fn cluster_with_an_unreachable_node_is_not_destroyed() {
    let mut stage = shop().await;
    let cluster = stage.luci.app.cluster("alpha").await.expect("alpha");
    // luci has never been paired with this node, so it could not delete anything there.
    let other = backend::repo::nodes::NewNode {
        name: "node4".into(),
        host: "127.0.0.1".into(),
        port: stage.fake.node("node4").await.address.port(),
    };
    stage.luci.app.repo.add_node(Some(cluster.id), &other).await.expect("node4");
    let form = "/clusters/alpha/destroy";
    let refused = stage.browser.submit(form, form, &[("type-name", "alpha")]).await;
    assert!(refused.text().contains("luci cannot reach node4"), "{}", refused.text());
    assert!(stage.fake.change(|world| world.nodes["node1"].running));
}
