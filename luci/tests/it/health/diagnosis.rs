//! The diagnosis of a cluster, on its page and in the API.

use backend::repo::accounts::users::Role;
use serde_json::Value;

use crate::fake::{Fake, PASSWORD};
use crate::support::console::TestApp;

#[tokio::test]
async fn cause_that_only_the_node_itself_knows_is_shown_and_linked_when_something_is_wrong() {
    let fake = Fake::new();
    let nodes = [fake.node("node1").await, fake.node("node2").await, fake.node("node3").await];
    let luci = TestApp::new().await;
    let mut browser = luci.login("anna", Role::Administrator).await;
    browser.create_cluster(nodes.iter().map(|node| (node.name.as_str(), node.address)), PASSWORD).await;
    fake.change(|world| world.nodes.get_mut("node3").expect("node").is_old = true);
    fake.change(|world| world.nodes.get_mut("node2").expect("node").running = false);
    browser.wait_for("/clusters/alpha", "href=\"/clusters/alpha/diagnosis\"").await;

    let page = browser.get("/clusters/alpha/diagnosis").await;
    assert!(page.body.contains("data-test=\"cause-conf-missing\""), "{}", page.text());
    assert!(page.text().contains("node2 has no /etc/cluster/cluster.conf."), "{}", page.text());
    assert!(page.text().contains("ricci on node3 is too old"), "{}", page.text());
    assert!(!page.body.contains("no-cause"), "{}", page.text());

    let whole: Value = serde_json::from_str(&browser.get("/api/v1/clusters/alpha/diagnosis").await.body).expect("JSON");
    assert_eq!(whole["causes"][0]["node"], "node2");
    assert_eq!(whole["unreachable"][0]["node"], "node3");
    // A member knows whether a service needs node2.
    let body = browser.get("/api/v1/clusters/alpha/services/web/diagnosis").await.body;
    assert!(body.contains(r#""causes":[]"#), "{body}");
}
