//! Compatibility with earlier releases: luci restores their backups completely and still has every route and field of their
//! API.

use std::path::{Path, PathBuf};

use axum::http::StatusCode;
use backend::app::tasks::inputs::Input;
use backend::incidents::{Outage, Phase};
use backend::repo::history::events::EventFilter;
use luci::backup;
use procedures::Plan;
use serde_json::Value;
use sqlx::Connection as _;
use sqlx::sqlite::{SqliteConnectOptions, SqliteConnection};

use crate::support::console::TestApp;
use crate::support::kept_api::missing_since;

#[path = "../../../../engine/tests/it/kept_json.rs"]
mod kept_json;

/// The administrator's password in the backup.
const PASSWORD: &str = "admin-of-the-demo";

/// Their fixtures show the same cluster. That of 0.3.0 has databases, a drill and a maintenance.
const RELEASES: [&str; 2] = ["0.1.0", "0.2.0"];

/// Only its fixture has the API and the metrics.
const NEWEST: &str = "62508c84";

/// Pages of 0.4.0 and d291225a, with their words.
const FOLDER_AND_APPLICATION: [(&str, &[&str]); 3] = [
    ("/clusters/demo", &["files", "reports", "shop", "web"]),
    ("/clusters/demo/services/service:files", &["10.77.0.103", "drbd"]),
    ("/clusters/demo/services/service:shop", &["/srv/shop"]),
];

fn fixture(release: &str, name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/fixtures/released").join(release).join(name)
}

#[tokio::test]
async fn backup_of_each_release_opens_whole() {
    for release in RELEASES {
        let dir = tempfile::tempdir().expect("folder");
        backup::restore(dir.path(), &fixture(release, "luci-backup")).await.expect("restored");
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
        assert_eq!(events.len(), if release == "0.1.0" { 39 } else { 76 });

        let mut admin = luci.browser();
        let token = admin.get("/login").await.hidden("csrf").expect("token");
        let fields = [("csrf", token.as_str()), ("name", "admin"), ("password", PASSWORD)];
        assert_eq!(admin.post("/login", &fields).await.status, StatusCode::SEE_OTHER);
        let overview = admin.get("/clusters/demo").await;
        assert!(overview.body.contains("data-test=\"service-service:web\""), "{}", overview.text());
        for (page, words) in [
            ("/clusters/demo", &["web", "broken", "node3"][..]),
            ("/clusters/demo/events", &["node2", "broken is"]),
            ("/clusters/demo/draft", if release == "0.1.0" { &["east", "drafted"][..] } else { &["east"][..] }),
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
}

#[tokio::test]
async fn history_of_each_release_is_converted_to_incidents() {
    // Service and milliseconds of each outage, newest first. The planned moves and the reloads are none.
    for (release, expected) in [
        ("0.1.0", [("service:web", 2_926), ("service:broken", 12_471)]),
        ("0.2.0", [("service:web", 412), ("service:broken", 2_339)]),
    ] {
        let dir = tempfile::tempdir().expect("folder");
        backup::restore(dir.path(), &fixture(release, "luci-backup")).await.expect("restored");
        let luci = TestApp::on(dir).await;
        let mut admin = luci.browser();
        let token = admin.get("/login").await.hidden("csrf").expect("token");
        admin.post("/login", &[("csrf", token.as_str()), ("name", "admin"), ("password", PASSWORD)]).await;
        admin.wait_for("/clusters/demo/events", " was down for ").await;
        let cluster = luci.app.cluster("demo").await.expect("the cluster demo");
        let incidents = luci.app.incidents_since(&cluster, 0, 100).await.expect("incidents");
        let outages: Vec<_> = incidents.iter().flat_map(|incident| &incident.outages).collect();
        // From the first event on, because the time to notice a lost node depends on the configuration.
        let after_notice = |outage: &Outage| {
            let parts = outage.parts.iter().filter(|part| part.phase != Phase::Noticed);
            parts.map(|part| part.until - part.from).sum::<i64>()
        };
        let found: Vec<_> = outages.iter().map(|one| (one.service.as_str(), after_notice(one))).collect();
        assert_eq!(found, expected, "{incidents:#?}");
        assert!(incidents.iter().all(|incident| incident.until.is_some()), "{incidents:#?}");
        if release == "0.2.0" {
            assert_eq!((outages[0].from, outages[0].until), (1_798_302_186_706, Some(1_798_302_191_338)));
        }
    }
}

#[tokio::test]
async fn api_of_the_newest_release_is_still_there() {
    let luci = TestApp::new().await;
    let answer = luci.browser().get("/api/v1/openapi.json").await;
    let now: Value = serde_json::from_str(&answer.body).expect("JSON");
    let missing = missing_since(&fixture(NEWEST, "luci-openapi.json"), &now);
    assert!(missing.is_empty(), "{missing:#?}");
}

#[tokio::test]
async fn outages_and_channels_of_0_2_0_are_kept() {
    let dir = tempfile::tempdir().expect("folder");
    backup::restore(dir.path(), &fixture("0.2.0", "luci-backup")).await.expect("restored");
    let luci = TestApp::on(dir).await;
    let mut admin = luci.browser();
    let token = admin.get("/login").await.hidden("csrf").expect("token");
    admin.post("/login", &[("csrf", token.as_str()), ("name", "admin"), ("password", PASSWORD)]).await;
    assert!(admin.get("/notifications").await.text().contains("pager"));
    let cluster = luci.app.repo.clusters().await.expect("clusters").pop().expect("the cluster demo");
    let outages = luci.app.repo.downtimes(cluster.id, 0).await.expect("downtimes");
    assert!(outages.iter().any(|down| (down.from_at, down.until_at) == (1_798_302_186_706, Some(1_798_302_191_338))));
}

#[tokio::test]
async fn backup_of_0_3_0_opens_whole() {
    let dir = tempfile::tempdir().expect("folder");
    backup::restore(dir.path(), &fixture("0.3.0", "luci-backup")).await.expect("restored");
    let luci = TestApp::on(dir).await;
    let repo = &luci.app.repo;
    let cluster = repo.clusters().await.expect("clusters").pop().expect("the cluster demo");
    assert_eq!(repo.confs(cluster.id).await.expect("versions").len(), 10);
    assert_eq!(repo.events(cluster.id, &EventFilter::default(), 1000).await.expect("events").len(), 170);
    let outages = repo.downtimes(cluster.id, 0).await.expect("downtimes");
    assert!(outages.iter().any(|down| (down.from_at, down.until_at) == (1_798_515_510_241, Some(1_798_515_515_413))));
    assert_eq!(luci.app.incidents_since(&cluster, 0, 100).await.expect("incidents").len(), 2);

    let pages = [
        ("/clusters", &["demo", "berlin"][..]),
        ("/clusters/demo", &["orders", "reports", "sessions", "shares"]),
        ("/clusters/demo/services/service:web", &["shop"]),
        ("/clusters/demo/services/service:reports", &["10.77.0.104"]),
        ("/clusters/demo/draft", &["drafted"]),
        ("/clusters/demo/drills/5343da40-da95-4334-ad91-d97ca5d8f7eb", &["web"]),
        ("/tasks/cfbe967f-2ae6-48bd-a2b2-28f417a978c5", &["node3"]),
        ("/notifications", &["pager"]),
        ("/users", &["viewer1"]),
        ("/account", &["fixture-admin"]),
    ];
    assert_pages_and_metrics(&luci, "0.3.0", &pages).await;
}

#[tokio::test]
async fn backup_of_0_4_0_opens_whole() {
    Box::pin(assert_backup_opens_whole("0.4.0", &FOLDER_AND_APPLICATION)).await;
}

#[tokio::test]
async fn backup_of_d291225a_opens_whole() {
    Box::pin(assert_backup_opens_whole("d291225a", &FOLDER_AND_APPLICATION)).await;
}

#[tokio::test]
async fn backup_of_53b4085d_opens_whole() {
    let pages = [
        ("/clusters/demo", &["mailer", "reports", "web"][..]),
        ("/clusters/demo/services/service:web", &["10.77.0.100", "/etc/shop"]),
        ("/clusters/demo/services/service:mailer", &["mailer.service"]),
    ];
    Box::pin(assert_backup_opens_whole("53b4085d", &pages)).await;
}

#[tokio::test]
async fn backup_of_62508c84_opens_whole() {
    let pages = [
        ("/clusters/demo", &["cache", "reports", "web"][..]),
        ("/clusters/demo/services/service:web", &["10.77.0.100", "/etc/shop"]),
        ("/clusters/demo/services/service:cache", &["10.77.0.106", "redis-server.service"]),
    ];
    Box::pin(assert_backup_opens_whole("62508c84", &pages)).await;
}

/// `own_pages`: those of the services that not every release has, with their words.
async fn assert_backup_opens_whole(release: &str, own_pages: &[(&str, &[&str])]) {
    let options = SqliteConnectOptions::new().filename(fixture(release, "luci-backup/luci.db")).immutable(true);
    let mut stored = SqliteConnection::connect_with(&options).await.expect("the fixture");
    let counts =
        "SELECT count(*) FROM conf_versions UNION ALL SELECT count(*) FROM events UNION ALL SELECT count(*) FROM tasks";
    let counts: Vec<i64> = sqlx::query_scalar(counts).fetch_all(&mut stored).await.expect("counts");

    let dir = tempfile::tempdir().expect("folder");
    backup::restore(dir.path(), &fixture(release, "luci-backup")).await.expect("restored");
    let luci = TestApp::on(dir).await;
    let (repo, cluster) = (&luci.app.repo, luci.app.cluster("demo").await.expect("the cluster demo"));
    let tasks = repo.recent_tasks(1000).await.expect("tasks");
    let events = repo.events(cluster.id, &EventFilter::default(), 1000).await.expect("events");
    let found = [repo.confs(cluster.id).await.expect("versions").len(), events.len(), tasks.len()];
    assert_eq!(counts, found.map(|count| i64::try_from(count).expect("a count")));
    for task in &tasks {
        let input: Input = serde_json::from_str(&task.input).expect(&task.input);
        kept_json::assert_kept(
            &serde_json::from_str(&task.input).expect("JSON"),
            &serde_json::to_value(input).expect("JSON"),
        );
        for step in repo.steps(&task.id).await.expect("steps") {
            assert!(Plan::all_steps().any(|(name, _)| name == step.step), "{} of {}", step.step, task.input);
        }
    }

    let of_tasks: Vec<String> = tasks.iter().map(|task| format!("/tasks/{}", task.id)).collect();
    let mut pages = vec![
        ("/clusters", &["demo", "berlin"][..]),
        ("/clusters/demo/services/service:reports", &["10.77.0.104"]),
        ("/clusters/demo/events", &["node3"]),
        ("/clusters/demo/draft", &["drafted"]),
        ("/notifications", &["pager"]),
        ("/users", &["viewer1"]),
        ("/account", &["fixture-admin"]),
    ];
    pages.extend(own_pages);
    pages.extend(of_tasks.iter().map(|page| (page.as_str(), &[][..])));
    assert_pages_and_metrics(&luci, release, &pages).await;
}

/// Each page shows its words to the administrator, and every metric of the newest release is there.
async fn assert_pages_and_metrics(luci: &TestApp, release: &str, pages: &[(&str, &[&str])]) {
    let mut admin = luci.browser();
    let token = admin.get("/login").await.hidden("csrf").expect("token");
    admin.post("/login", &[("csrf", token.as_str()), ("name", "admin"), ("password", PASSWORD)]).await;
    for &(page, words) in pages {
        let answer = admin.get(page).await;
        assert_eq!(answer.status, StatusCode::OK, "{page}: {}", answer.text());
        for word in words {
            assert!(answer.text().contains(word), "{page} does not show {word}: {}", answer.text());
        }
    }
    if release != NEWEST {
        return;
    }
    let metrics = admin.get("/metrics").await.body;
    let before = std::fs::read_to_string(fixture(release, "luci-metrics.txt")).expect("fixture");
    let gone: Vec<_> = before.lines().filter(|line| line.starts_with("# TYPE") && !metrics.contains(line)).collect();
    assert!(gone.is_empty(), "{gone:#?}");
}
