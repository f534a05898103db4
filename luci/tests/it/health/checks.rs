//! Cluster checks: problems on fake nodes appear on the page and in the API, and trigger one notification.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use backend::repo::history::notifications::{Notice, NoticeKind};
use management::wire::api::NodeHealth;
use serde_json::Value;

use crate::fake::Fake;
use crate::support::stage::{Stage, stage};

const PAGE: &str = "/clusters/alpha/checks";
const API: &str = "/api/v1/clusters/alpha/checks";
const METADATA: &str = r#"<resource-agent name="fence_test" shortdesc="Test"><parameters>
<parameter name="plug" required="1"><content type="string"/></parameter><parameter name="ip"><content type="string"/></parameter>
<parameter name="password"><content type="string"/></parameter></parameters>
<actions><action name="off"/><action name="status"/></actions></resource-agent>"#;

/// Makes every health value of a node bad.
pub(crate) fn wear_out(health: &mut NodeHealth) {
    health.at_ms += 90_000;
    health.disks[0].free_bytes = 1 << 20;
    health.certificates[0].ends_at_ms = health.at_ms + 10 * 24 * 3600 * 1000;
}

/// Two nodes with fence methods, and a channel that gets all messages.
pub(crate) async fn cluster() -> Stage {
    cluster_with("fence_test").await
}

pub(crate) async fn cluster_with(agent: &str) -> Stage {
    let fake = Fake::new();
    fake.change(|world| world.fence_agents.insert(agent.into(), METADATA.replace("fence_test", agent)));
    let mut stage = stage(fake, &["node1", "node2"]).await;
    let metrics = stage.browser.get("/metrics").await.body;
    assert!(metrics.contains("ha_check_problems{cluster=\"alpha\",check=\"disk\"} NaN"), "{metrics}");
    let page = "/clusters/alpha/add-fence-device";
    let device = [("agent", agent), ("name", "pdu"), ("a-ip", "10.0.0.9"), ("a-password", "canary")];
    stage.done(&format!("{page}?agent={agent}"), page, &device).await;
    for (node, plug) in [("node1", "1"), ("node2", "2")] {
        let page = format!("/clusters/alpha/nodes/{node}");
        let method = [("op", "add-method"), ("name", "power"), ("device", "pdu"), ("a-plug", plug)];
        stage.done(&page, &format!("{page}/fence-methods"), &method).await;
    }
    let hook = [("kind", "webhook"), ("name", "ops"), ("url", "http://127.0.0.1:9/hook"), ("severity", "warning")];
    stage.done("/add-notification", "/add-notification", &hook).await;
    // luci gets the lists of agents some seconds after it was paired.
    while check(&mut stage).await["versions"]["state"] == "unknown" {}
    stage
}

/// Clicks the button and returns the result of each check.
pub(crate) async fn check(stage: &mut Stage) -> BTreeMap<String, Value> {
    stage.done(PAGE, PAGE, &[]).await;
    let answer = stage.browser.wait_for(API, "\"running\":false").await;
    let body: Value = serde_json::from_str(&answer.body).expect("JSON");
    let checks = body["checks"].as_array().expect("checks").iter();
    checks.map(|check| (check["check"].as_str().expect("a name").to_owned(), check.clone())).collect()
}

fn states(checks: &BTreeMap<String, Value>) -> Vec<(&str, &str)> {
    checks.iter().map(|(name, check)| (name.as_str(), check["state"].as_str().expect("a state"))).collect()
}

async fn notices(stage: &Stage) -> Vec<Notice> {
    let mut notices = stage.luci.app.repo.recent_notices(99).await.expect("messages");
    notices.retain(|notice| notice.kind == NoticeKind::Check);
    notices
}

#[tokio::test]
async fn opening_the_page_runs_the_checks_once_even_for_a_viewer() {
    let mut stage = stage(Fake::new(), &["node1", "node2"]).await;
    let mut viewer = stage.luci.login("vera", backend::repo::accounts::users::Role::Viewer).await;
    stage.browser.wait_for("/clusters/alpha", "active on 2 of 2").await;
    let conf = stage.conf("node1");
    let first = viewer.get(PAGE).await.body;
    // Without script, a link leads to the results.
    assert!(first.contains("checks passed") || first.contains("without-script"), "{first}");
    assert!(!first.contains("Not checked yet") && !first.contains("check-now"), "{first}");
    viewer.wait_for(PAGE, "checks passed").await;
    let cluster = stage.luci.app.cluster("alpha").await.expect("a cluster");
    let schedule = async || format!("{:?}", stage.luci.app.checks(&cluster).await.expect("checks").schedule);
    let before = schedule().await;
    viewer.get(PAGE).await;
    assert_eq!((schedule().await, stage.conf("node1")), (before, conf));
}

#[tokio::test]
async fn every_fault_is_found_and_told_once_and_so_is_its_end() {
    let mut stage = cluster().await;
    let fine = check(&mut stage).await;
    assert!(fine.values().all(|check| check["state"] == "ok"), "{fine:#?}");
    assert_eq!(notices(&stage).await.len(), 0);

    let secrets = stage.fake.change(|world| {
        world.fence_error = Some("ERROR: Unable to connect".into());
        let node = world.nodes.get_mut("node2").expect("node2");
        node.fault = Some(wear_out);
        node.corosync_version = Some("3.1.8".into());
        let secrets = node.secrets.clone();
        world.nodes.values_mut().for_each(|node| node.secrets.clear());
        secrets
    });
    let worn = check(&mut stage).await;
    let expected = [
        ("certificate", "warning"),
        ("clock", "warning"),
        ("disk", "error"),
        ("fencing", "error"),
        ("links", "ok"),
        ("secrets", "error"),
        ("versions", "warning"),
    ];
    assert_eq!(states(&worn), expected, "{worn:#?}");
    let finding = &worn["disk"]["findings"][0];
    assert_eq!(finding["text"]["text"], "/var/lib/cluster, /var/log, / on node2 has 1 MB of 40 GB free");
    assert_eq!(finding["remedy"]["text"], "Delete unneeded files, or enlarge the file system.");
    let page = stage.browser.get(PAGE).await.text();
    assert!(page.contains("Fence device pdu of node1 reported an error to node2: “Unable to connect”"), "{page}");
    let metrics = stage.browser.get("/metrics").await.body;
    assert!(metrics.contains("ha_check_problems{cluster=\"alpha\",check=\"fencing\"} 2"), "{metrics}");

    for language in ["zh-Hans", "zh-Hant", ""] {
        stage.done("/account", "/account/preferences", &[("language", language)]).await;
        let page = stage.browser.get(PAGE).await.body;
        let panel = page.split_once("panel-checks").expect("the results").1;
        // The list also has the channel, which fails with a message of the system.
        let panel = panel.replace("lang=\"en\">Connection refused", "");
        assert!(!panel.contains("lang=\"en\"") && !panel.contains("data-missing"), "{language}: {panel}");
    }

    check(&mut stage).await;
    let told = notices(&stage).await;
    assert_eq!(told.len(), 1, "{told:#?}");
    assert!(told[0].title.starts_with("alpha: checks found ") && told[0].text.contains("enlarge the file system"));

    stage.fake.change(|world| {
        world.fence_error = None;
        for node in world.nodes.values_mut() {
            (node.fault, node.corosync_version) = (None, None);
            node.secrets.clone_from(&secrets);
        }
    });
    let fine = check(&mut stage).await;
    assert!(fine.values().all(|check| check["state"] == "ok"), "{fine:#?}");
    assert!(stage.browser.get(PAGE).await.body.contains("data-test=\"solved\""));
    let told = notices(&stage).await;
    assert!(told.len() == 2 && told[0].title.contains("are solved"), "{told:#?}");
}

#[tokio::test]
async fn node_that_cannot_be_checked_is_unknown_and_planned_work_is_silent() {
    let mut stage = cluster().await;
    let work = [("hours", "1")];
    stage.done("/clusters/alpha/availability", "/clusters/alpha/planned-work", &work).await;
    stage.fake.change(|world| {
        world.nodes.get_mut("node1").expect("node1").is_old = true;
        world.nodes.get_mut("node2").expect("node2").fault = Some(|health| health.disks[0].free_bytes = 0);
    });
    let checks = check(&mut stage).await;
    assert_eq!((&checks["clock"]["state"], &checks["disk"]["state"]), (&"unknown".into(), &"error".into()));
    let reason = checks["clock"]["findings"][0]["text"]["text"].as_str().expect("a text");
    assert!(reason.starts_with("node1 could not be checked: ricci on node1 is too old"), "{reason}");
    assert_eq!(notices(&stage).await.len(), 0);

    stage.done("/clusters/alpha/availability", "/clusters/alpha/planned-work", &[("hours", "0")]).await;
    check(&mut stage).await;
    let told = notices(&stage).await;
    assert!(told.len() == 1 && told[0].text.contains("has 0 MB of"), "{told:#?}");
    let missing = stage.browser.get("/api/v1/clusters/beta/checks").await;
    assert_eq!(missing.status, StatusCode::NOT_FOUND);
}
