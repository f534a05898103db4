//! Logs, support bundles and the usage of nodes, on their pages and in the API.

use std::process::Command;

use axum::body::to_bytes;
use axum::http::{StatusCode, header};
use backend::clock::now_ms;
use backend::repo::accounts::users::Role;
use backend::repo::history::usage::{KEPT_MS, STEP_MS, UsagePoint};
use management::wire::logs::LogLevel;
use management::wire::usage::Load;
use serde_json::{Value, json};

use crate::fake::support::line;
use crate::fake::{Fake, now};
use crate::overview::live::follow;
use crate::support::console::{Browser, TestApp};
use crate::support::scene;
use crate::support::stage::{Stage, stage};

const LOGS: &str = "/clusters/alpha/logs";
const BUNDLE: &str = "/clusters/alpha/support-bundle";

/// Three nodes. `web` has the unit httpd, and `db` the unit mysqld.
async fn shop() -> Stage {
    let (luci, fake) = (TestApp::new().await, Fake::new());
    let (browser, _) = scene::cluster(&luci, &fake).await;
    Stage { luci, fake, browser }
}

/// Gives node1 the usage of a day that has a gap.
pub(crate) async fn store_a_day(luci: &TestApp) {
    let app = &luci.app;
    let node = app.node(&app.cluster("alpha").await.expect("cluster"), "node1").await.expect("node");
    for ago in (1..280_i64).rev().filter(|ago| !(90..110).contains(ago)) {
        let busy = ((ago % 120 - 60).abs() * 9 + ago * 37 % 80).unsigned_abs();
        let load = Load::from_values([busy, 400 + busy / 8, 500, busy * 900, busy * 4000, busy * 9000, busy * 30_000]);
        let at = (now_ms() / STEP_MS - ago) * STEP_MS;
        app.repo.store_usage(node.id, &UsagePoint { at, load }).await.expect("stored");
    }
}

fn write(stage: &Stage, node: &str, ago_ms: u64, unit: &str, text: &str) {
    let level = if text.contains("failed") { LogLevel::Error } else { LogLevel::Info };
    let record = line(now().0 - ago_ms, unit, level, text);
    stage.fake.change(|world| world.nodes.get_mut(node).expect("node").journal.push(record));
}

async fn get(browser: &mut Browser, path: &str) -> Value {
    let answer = browser.get(&format!("/api/v1/clusters/alpha/{path}")).await;
    assert_eq!(answer.status, StatusCode::OK, "{path}: {}", answer.body);
    serde_json::from_str(&answer.body).expect("JSON")
}

async fn texts(browser: &mut Browser, query: &str) -> Vec<String> {
    let log = get(browser, &format!("logs?{query}")).await;
    let text = |entry: &Value| format!("{} {}", entry["node"], entry["text"]).replace('"', "");
    log["entries"].as_array().expect("entries").iter().map(text).collect()
}

/// The target of the link with this marker.
fn link(page: &str, marker: &str) -> String {
    let before = page.split_once(&format!("data-test=\"{marker}\"")).unwrap_or_else(|| panic!("no {marker}: {page}")).0;
    let address = before.rsplit_once("href=\"").expect("a link").1.split('"').next().expect("quoted");
    address.replace("&#38;", "&").replace("&amp;", "&")
}

#[tokio::test]
async fn logs_are_merged_by_time_filtered_and_paged() {
    let mut stage = shop().await;
    write(&stage, "node1", 7_200_000, "httpd", "mark 0");
    write(&stage, "node1", 30_000, "httpd", "mark 1");
    write(&stage, "node2", 20_000, "httpd", "mark 2 failed <b>");
    write(&stage, "node1", 10_000, "mysqld", "mark 3");
    write(&stage, "node3", 5_000, "httpd", "mark 4");
    stage.fake.change(|world| world.nodes.get_mut("node3").expect("node").is_old = true);
    let browser = &mut stage.browser;
    assert_eq!(texts(browser, "words=MARK").await, ["node1 mark 3", "node2 mark 2 failed <b>", "node1 mark 1"]);
    assert_eq!(texts(browser, "words=mark&service=web&node=node1&since=3h").await, ["node1 mark 1", "node1 mark 0"]);
    assert_eq!(texts(browser, "words=mark&problems=true").await, ["node2 mark 2 failed <b>"]);
    assert_eq!(texts(browser, "words=mark&problems=false&until=1h&since=1d").await, ["node1 mark 0"]);

    let page = browser.get(&format!("{LOGS}?words=mark&lines=2")).await;
    assert!(page.text().contains("ricci on node3 is too old and cannot read its journal"), "{}", page.text());
    assert!(page.body.contains("mark 2 failed") && !page.body.contains("failed <b>") && !page.body.contains("mark 1"));
    let older = browser.get(&link(&page.body, "older")).await;
    assert!(older.body.contains("mark 1") && !older.body.contains("mark 2"), "{}", older.text());
    assert!(!older.body.contains("data-test=\"older\""));

    let refused = browser.get(&format!("{LOGS}?since=yesterweek")).await;
    assert_eq!(refused.status, StatusCode::UNPROCESSABLE_ENTITY);
    assert!(refused.text().contains("yesterweek is not a valid time"), "{}", refused.text());
    for (query, status) in [("lines=2001", 422), ("since=1h&until=2h", 422), ("service=wbe", 404), ("node=x", 404)] {
        assert_eq!(browser.get(&format!("/api/v1/clusters/alpha/logs?{query}")).await.status, status, "{query}");
    }
}

#[tokio::test]
async fn new_lines_reach_an_operator_and_never_a_viewer() {
    let mut stage = shop().await;
    let page = stage.browser.get(&format!("{LOGS}?service=web&words=mark")).await;
    let (address, mut pushed) = follow(&mut stage, &page.body).await;
    pushed.until("No matching lines").await;
    write(&stage, "node2", 0, "mysqld", "mark of db");
    write(&stage, "node2", 0, "httpd", "mark of web");
    assert!(!pushed.until("mark of web").await.contains("mark of db"));

    stage.browser = stage.luci.login("vera", Role::Viewer).await;
    let (_, mut pushed) = follow(&mut stage, &format!("data-live=\"{address}\"")).await;
    // The menu is the last part of an update.
    assert!(!pushed.until("panel-side").await.contains("panel-logs"));
    for path in ["", "/nodes/node1", "/services/service:web"] {
        assert!(!stage.browser.get(&format!("/clusters/alpha{path}")).await.body.contains(LOGS), "{path}");
    }
}

#[tokio::test]
async fn incident_links_to_the_logs_of_its_time() {
    let mut stage = shop().await;
    write(&stage, "node1", 600_000, "httpd", "long before");
    write(&stage, "node1", 20_000, "httpd", "shortly before");
    stage.fake.change(|world| world.failover("web"));
    for path in ["/clusters/alpha", "/clusters/alpha/events", "/clusters/alpha/nodes/node2"] {
        let page = stage.browser.wait_for(path, "incident-logs").await;
        let logs = stage.browser.get(&link(&page.body, "incident-logs")).await.text();
        assert!(logs.contains("shortly before") && logs.contains("node2 was fenced"), "{logs}");
        assert!(!logs.contains("long before"), "{logs}");
    }
    let mut viewer = stage.luci.login("vera", Role::Viewer).await;
    assert!(!viewer.wait_for("/clusters/alpha/events", "data-test=\"outage\"").await.body.contains("incident-logs"));
}

#[tokio::test]
async fn bundle_has_what_luci_knows_names_missing_nodes_and_is_audited() {
    let mut stage = shop().await;
    write(&stage, "node2", 1000, "httpd", "a line of httpd");
    stage.fake.change(|world| world.failover("web"));
    stage.browser.wait_for("/clusters/alpha/events", "node2 was fenced").await;
    stage.fake.change(|world| world.nodes.get_mut("node3").expect("node").is_old = true);
    let form = [("token-name", "support"), ("token-role", "operator"), ("token-cluster", "alpha")];
    let page = stage.browser.submit("/account", "/account/tokens", &form).await.body;
    let token = page.split_once("id=\"token-secret\">").and_then(|(_, rest)| rest.split('<').next()).expect("token");
    let (client, path) = (stage.luci.browser(), "/api/v1/clusters/alpha/support-bundle?since=2h");
    // An archive is never stored for a repeated request.
    assert_eq!(client.download(path, token).await.status(), StatusCode::OK);
    let response = client.download(path, token).await;
    assert_eq!(response.headers()[header::CONTENT_TYPE], "application/gzip");
    let file = stage.luci.dir.path().join("bundle.tar.gz");
    std::fs::write(&file, to_bytes(response.into_body(), 1 << 24).await.expect("body")).expect("written");
    let read = |member: &str| {
        let tar = Command::new("tar")
            .arg("-xzOf")
            .arg(&file)
            .args(["--wildcards", "--no-wildcards-match-slash"])
            .arg(format!("alpha-support-*/{member}"))
            .output();
        String::from_utf8(tar.expect("tar").stdout).expect("text")
    };
    assert!(read("README.txt").contains("  node3: ricci on node3 is too old"), "{}", read("README.txt"));
    assert!(read("journal.log").contains(" node2 httpd: a line of httpd\n"));
    assert!(read("events.json").contains("node2 was fenced"));
    assert!(read("diagnosis.json").contains("diagnosed_by") && read("status.json").contains("service:web"));
    for conf in [read("cluster.conf"), read("nodes/node1/cluster.conf")] {
        assert!(conf.contains("fence_apc") && !conf.contains("passwd=\"secret\""), "{conf}");
    }
    assert!(stage.browser.get("/audit").await.body.contains("download-support-bundle"));

    let refused = stage.browser.submit(BUNDLE, BUNDLE, &[("since", "1h"), ("until", "2h")]).await;
    assert!(refused.text().contains("the period starts after it ends"), "{}", refused.text());
    let saved = stage.browser.submit(BUNDLE, BUNDLE, &[]).await;
    assert!(saved.headers[header::CONTENT_DISPOSITION].to_str().expect("text").ends_with(".tar.gz\""));
}

#[tokio::test]
async fn nodes_show_their_usage_their_links_and_the_last_day() {
    let mut stage = stage(Fake::new(), &["node1", "node2"]).await;
    let browser = &mut stage.browser;
    // node1 measures 0.32 ms to node2, and node2 0.41 ms to node1.
    browser.wait_for("/clusters/alpha/nodes", "0.32 ms").await;
    let text = browser.wait_for("/clusters/alpha/nodes", "0.41 ms").await.text();
    assert!(
        text.contains("node1 19 % 44 % 50 % 2 MB/s 7 MB/s") && text.contains("node1 – 0.32 ms node2 0.41 ms –"),
        "{text}"
    );
    assert!(browser.get("/clusters/alpha").await.text().contains("CPU 28 % RAM 48 %"));

    let app = &stage.luci.app;
    let node = app.node(&app.cluster("alpha").await.expect("cluster"), "node1").await.expect("node");
    let hour_ago = now_ms() / STEP_MS * STEP_MS - 12 * STEP_MS;
    for (at, processor_permille) in [(hour_ago - KEPT_MS - STEP_MS, 1000), (hour_ago, 870)] {
        let point = UsagePoint { at, load: Load { processor_permille, ..Load::default() } };
        app.repo.store_usage(node.id, &point).await.expect("stored");
    }
    assert_eq!(app.repo.usage_of(node.id, hour_ago - 2 * STEP_MS).await.expect("read"), [], "old means are removed");
    let text = browser.get("/clusters/alpha/nodes/node1").await.text();
    assert!(text.contains("Processor 19 % 8 processors Peak 87 %") && text.contains("−6 h"), "{text}");
    let day = browser.get("/clusters/alpha/nodes/node1?hours=24").await;
    assert!(day.text().contains("−18 h") && day.body.contains(";hours=24"), "the live updates keep the range");
    let usage = get(browser, "nodes/node1/usage").await;
    assert_eq!((&usage["history"][0]["at"], &usage["now"]["links"][0]["latency_us"]), (&json!(hour_ago), &json!(320)));

    // A node that does not respond has no present values, and keeps its history.
    stage.fake.change(|world| world.nodes.get_mut("node1").expect("node").ricci_fails = true);
    app.watchers.nudge(node.cluster.expect("cluster"));
    let text = browser.wait_for("/clusters/alpha/nodes/node1", "<strong>–</strong>").await.text();
    assert!(text.contains("Peak 87 %"), "{text}");
    assert_eq!(get(browser, "usage").await["nodes"]["node1"], Value::Null);
}
