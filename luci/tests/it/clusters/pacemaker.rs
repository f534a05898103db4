//! A new cluster from the files of a Pacemaker cluster, in the console and in the API.

use axum::http::StatusCode;
use backend::repo::accounts::users::Role;
use serde_json::json;

use crate::api::Script;
use crate::fake::{Fake, PASSWORD};
use crate::support::console::TestApp;

const PAGE: &str = "/import-pacemaker";
const REPLICAS: &str = include_str!("../../../../shared/imports/tests/fixtures/pacemaker/replicas.xml");

#[tokio::test]
async fn cib_is_explained_and_becomes_a_cluster_and_a_draft() {
    let fake = Fake::new();
    let (first, second) = (fake.node("web1").await, fake.node("web2").await);
    let luci = TestApp::new().await;
    let mut browser = luci.login("anna", Role::Administrator).await;
    let checked = browser.submit(PAGE, PAGE, &[("cib", REPLICAS), ("do", "check")]).await;
    assert_eq!(checked.status, StatusCode::OK, "{}", checked.text());
    for told in ["time rules", "Differences from Pacemaker", "answer-watchdog", "value=\"left\""] {
        assert!(checked.body.contains(told), "{told} is missing: {}", checked.text());
    }
    let ports = [first.address.port().to_string(), second.address.port().to_string()];
    let fields = [
        ("cib", REPLICAS),
        ("name", "alpha"),
        ("same-secret", "on"),
        ("old-0", "left"),
        ("node-0-name", "web1"),
        ("node-0-host", "127.0.0.1"),
        ("node-0-port", ports[0].as_str()),
        ("node-0-secret", PASSWORD),
        ("old-1", "right"),
        ("node-1-name", "web2"),
        ("node-1-host", "127.0.0.1"),
        ("node-1-port", ports[1].as_str()),
        ("do", "create"),
    ];
    let created = browser.submit(PAGE, PAGE, &fields).await;
    assert_eq!(created.status, StatusCode::SEE_OTHER, "{}", created.text());
    let review = browser.get("/clusters/alpha/draft").await;
    for told in ["Import from Pacemaker", "192.0.2.90"] {
        assert!(review.body.contains(told), "{told} is missing: {}", review.text());
    }
}

#[tokio::test]
async fn api_reads_the_cib_from_a_node_previews_it_and_creates_the_cluster() {
    let fake = Fake::new();
    let old = fake.node("node1").await;
    let luci = TestApp::new().await;
    let mut script = Script::new(&luci, Role::Administrator).await;
    let port = old.address.port();
    let source = json!({ "host": "127.0.0.1", "port": port, "fingerprint": old.fingerprint, "password": PASSWORD });
    let (status, files) = script.ask("POST", "/api/v1/import-pacemaker/read", source).await;
    assert_eq!(status, StatusCode::OK, "{files}");
    let input = json!({ "files": files });
    let (_, preview) = script.ask("POST", "/api/v1/import-pacemaker/preview", input.clone()).await;
    assert_eq!(preview["groups"][0]["home"], "node1", "{preview}");
    let nodes = ["node1", "node2", "node3"]
        .map(|name| json!({ "name": name, "host": "127.0.0.1", "port": port, "password": PASSWORD }));
    for (input, expected) in [(json!({ "files": { "cib_xml": "no XML" } }), 422), (input, 202)] {
        let body = json!({ "name": "shop", "pacemaker": input, "nodes": nodes });
        let (status, answer) = script.ask("POST", "/api/v1/import-pacemaker", body).await;
        assert_eq!(status, expected, "{answer}");
    }
    let app = &luci.app;
    let cluster = app.cluster("shop").await.expect("cluster").id;
    let user = app.repo.user_by_name("script-administrator").await.expect("database").expect("account").id;
    let draft = format!("{:?}", app.repo.draft(cluster, user).await.expect("database").expect("draft"));
    assert!(draft.contains("secret:bmc1.password.imported") && !draft.contains("hunter"), "{draft}");
}
