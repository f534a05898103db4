//! Compatibility with the first release: luci restores its backup completely and still has every route and field of its
//! API.

use std::path::{Path, PathBuf};

use axum::http::StatusCode;
use luci::backup;
use luci::repo::events::EventFilter;
use serde_json::Value;

use crate::kept_api::missing_since;
use crate::support::TestApp;

/// The administrator's password in the backup.
const PASSWORD: &str = "admin-of-the-demo";

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/fixtures/released").join(name)
}

#[tokio::test]
async fn backup_of_the_first_release_opens_whole() {
    let dir = tempfile::tempdir().expect("folder");
    backup::restore(dir.path(), &fixture("luci-backup")).await.expect("restored");
    let luci = TestApp::on(dir).await;
    let repo = &luci.app.repo;
    let cluster = repo.clusters().await.expect("clusters").pop().expect("the cluster demo");
    assert_eq!(cluster.name, "demo");
    let versions = repo.confs(cluster.id).await.expect("versions");
    let messages: Vec<&str> = versions.iter().map(|version| version.message.as_str()).collect();
    assert_eq!(
        messages,
        ["a failover domain and two services", "fence devices, an address and a web server", "cluster created"]
    );
    let events = repo.events(cluster.id, &EventFilter::default(), 100).await.expect("events");
    assert_eq!(events.len(), 39);

    let mut admin = luci.browser();
    let token = admin.get("/login").await.hidden("csrf").expect("token");
    let fields = [("csrf", token.as_str()), ("name", "admin"), ("password", PASSWORD)];
    assert_eq!(admin.post("/login", &fields).await.status, StatusCode::SEE_OTHER);
    for (page, words) in [
        ("/clusters/demo", &["service:web", "node3"][..]),
        ("/clusters/demo/events", &["node2", "service:broken"]),
        ("/clusters/demo/draft", &["east", "drafted"]),
        ("/clusters/demo/services/service:second", &["10.77.0.110"]),
        ("/clusters/demo/fence-devices", &["bmc-node1"]),
        ("/users", &["viewer1"]),
        ("/account", &["fixture-admin"]),
        ("/audit", &["admin"]),
        ("/tasks", &["demo"]),
    ] {
        let answer = admin.get(page).await;
        assert_eq!(answer.status, StatusCode::OK, "{page}: {}", answer.text());
        for word in words {
            assert!(answer.text().contains(word), "{page} does not show {word}: {}", answer.text());
        }
    }
}

#[tokio::test]
async fn api_of_the_first_release_is_still_there() {
    let luci = TestApp::new().await;
    let answer = luci.browser().get("/api/v1/openapi.json").await;
    let now: Value = serde_json::from_str(&answer.body).expect("JSON");
    let missing = missing_since(&fixture("luci-openapi.json"), &now);
    assert!(missing.is_empty(), "gone since the first release: {missing:#?}");
}
