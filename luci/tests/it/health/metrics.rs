//! `/metrics` as a monitoring system reads it, and the alerts and the dashboard that use it.

use std::collections::BTreeSet;
use std::fs;

use axum::http::{StatusCode, header};

use crate::fake::Fake;
use crate::support::sources::root;
use crate::support::stage::{Stage, stage};

async fn read(stage: &mut Stage) -> String {
    let answer = stage.browser.get("/metrics").await;
    assert_eq!(answer.status, StatusCode::OK, "{}", answer.text());
    answer.body
}

#[tokio::test]
async fn state_of_a_cluster_is_read_with_a_token() {
    let mut stage = stage(Fake::new(), &["node1", "node2"]).await;
    stage.add_service("web").await;
    let service = "/clusters/alpha/services/service:web";
    stage.done(service, &format!("{service}/request"), &[("verb", "enable"), ("node", "node1")]).await;
    stage
        .browser
        .wait_for("/metrics", "ha_service_state{cluster=\"alpha\",service=\"service:web\",state=\"started\"} 1")
        .await;
    stage.fake.change(|world| world.failover("web"));
    let text = stage.browser.wait_for("/metrics", "phase=\"fenced\"} 0.42").await.body;
    for line in [
        "ha_up{cluster=\"alpha\"} 1",
        "ha_quorate{cluster=\"alpha\"} 1",
        "ha_node_state{cluster=\"alpha\",node=\"node2\",state=\"member\"} 1",
        "ha_service_owner_info{cluster=\"alpha\",service=\"service:web\",node=\"node1\"} 1",
        "ha_service_down{cluster=\"alpha\",service=\"service:web\"} 0",
    ] {
        assert!(text.lines().any(|other| other == line), "{line} is missing in:\n{text}");
    }

    let form = [("token-name", "prometheus"), ("token-role", "viewer"), ("token-cluster", "")];
    let page = stage.browser.submit("/account", "/account/tokens", &form).await.body;
    let token = page.split_once("id=\"token-secret\">").expect("a token").1.split('<').next().expect("its end");
    let mut prometheus = stage.luci.browser();
    let answer = prometheus.get_with_token("/metrics", token).await;
    assert_eq!(answer.status, StatusCode::OK);
    assert!(answer.headers[header::CONTENT_TYPE].as_bytes().starts_with(b"application/openmetrics-text"));
    assert!(answer.body.contains("cluster=\"alpha\"") && answer.body.ends_with("# EOF\n"));
    assert_eq!(prometheus.get("/metrics").await.status, StatusCode::UNAUTHORIZED);
    let mut stranger = stage.luci.login_with("stranger", None).await;
    assert!(!stranger.get("/metrics").await.body.contains("alpha"), "a cluster that the account cannot access");
}

/// Names of metrics in a text.
fn names(text: &str) -> BTreeSet<&str> {
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    words.filter(|word| word.starts_with("ha_")).collect()
}

#[tokio::test]
async fn alerts_and_dashboard_use_only_metrics_that_exist() {
    let mut stage = stage(Fake::new(), &["node1"]).await;
    let text = read(&mut stage).await;
    let known: BTreeSet<&str> =
        text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next()).collect();
    for file in ["alerts.yml", "alerts.test.yml", "dashboard.json"] {
        let used = fs::read_to_string(root().join("packaging/monitoring").join(file)).expect("a readable file");
        let used = names(&used);
        assert!(!used.is_empty() && used.is_subset(&known), "{file}: {:?}", used.difference(&known));
    }
}
