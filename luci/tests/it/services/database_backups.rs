//! Backups of a database against simulated nodes: the card, the forms, a restore, and the API.

use std::time::Duration;

use axum::http::StatusCode;
use backend::repo::accounts::users::Role;
use management::setup::databases::backups::WorkKind;
use model::ids::Time;
use model::status::BackupFailure;
use serde_json::json;

use crate::api::Script;
use crate::browser::pages::assert_complete;
use crate::services::replication::{DB, cluster};
use crate::support::scene;
use crate::support::stage::Stage;
use crate::support::window::Window;

const API: &str = "/api/v1/clusters/alpha/services/db";
/// Within the period of the simulated repository.
const TARGET: (&str, u64) = ("2024-03-01 13:00:00+01:00", 1_709_294_400_000_000);

impl Stage {
    async fn run_task(&mut self, page: &str, to: &str, fields: &[(&str, &str)]) -> String {
        let task = self.done(&format!("{DB}{page}"), &format!("{DB}{to}"), fields).await.location.expect("task");
        self.browser.wait_for(&task, "data-test=\"task-done\"").await.text()
    }

    fn restores(&self) -> Vec<WorkKind> {
        let all = self.fake.change(|world| world.databases.backups.work.clone());
        all.into_iter().filter(|work| matches!(work, WorkKind::Restore { .. })).collect()
    }
}

async fn with_backups() -> Stage {
    let mut stage = cluster().await;
    stage.add_database(&[("node", "node3"), ("a-read_address", "10.0.0.84")]).await;
    stage.run_task("/backups", "/backups", &[("a-repository", "/mnt/backup")]).await;
    stage
}

#[tokio::test]
async fn one_form_sets_up_a_bucket_and_its_key_stays_on_the_nodes() {
    let mut stage = cluster().await;
    stage.add_database(&[]).await;
    assert!(stage.browser.get(DB).await.text().contains("Set up backups"));
    let form = format!("{DB}/backups");
    let bucket =
        [("a-repository", "s3://safe/db"), ("a-endpoint", "s3.example"), ("a-key_id", "AK1"), ("a-secret", "canary")];
    let wrong = stage.browser.submit(&form, &form, &[&bucket[..], &[("a-schedule", "0 2 * * *")]].concat()).await;
    assert!(wrong.status == 422 && wrong.body.contains("id=\"wrong-a-schedule\""), "{}", wrong.text());
    assert!(wrong.body.contains("secret-again") && !wrong.body.contains("canary"));
    stage.fake.change(|world| world.databases.backups.has_other_archiver = true);
    let refused = stage.browser.submit(&form, &form, &bucket).await;
    assert!(refused.body.contains("name=\"replace_archive_command\"") && !stage.conf("node1").contains("backup_"));
    assert!(!refused.text().contains("SELinux"));
    stage.fake.change(|world| world.databases.backups.is_confined = true);
    let warned = stage.browser.submit(&form, &form, &bucket).await.text();
    assert!(warned.contains("SELinux on node1, node2"), "{warned}");
    stage.fake.change(|world| world.databases.backups.is_confined = false);

    let done = stage
        .run_task(
            "/backups",
            "/backups",
            &[&bucket[..], &[("replace_archive_command", "on"), ("a-passphrase", "canary phrase")]].concat(),
        )
        .await;
    let secrets = stage.fake.change(|world| world.nodes["node2"].secrets.clone());
    assert!(secrets.values().any(|value| value == "canary"), "{done}");
    assert!(secrets.iter().any(|(name, value)| name.contains("cipher") && value == "canary phrase"));
    let repo = &stage.luci.app.repo;
    let stored =
        format!("{:?}{:?}", repo.recent_tasks(9).await.unwrap(), repo.audit(&Default::default(), 50).await.unwrap());
    let shown = stage.browser.get(&form).await.body + stage.browser.get(&format!("{API}/backups")).await.body.as_str();
    assert!(shown.contains("s3.example") && !format!("{stored}{shown}{}", stage.conf("node1")).contains("canary"));
    stage.browser.wait_for(DB, "2024-03-01 00:00:00 UTC to ").await;

    // The fields of the bucket are still filled in.
    stage.fake.change(|world| world.databases.backups.has_other_archiver = false);
    stage
        .run_task("/backups", "/backups", &[("a-repository", "/mnt/backup"), bucket[1], bucket[2], ("a-keep", "4w")])
        .await;
    let conf = stage.conf("node1");
    assert!(conf.contains("backup_keep=\"28d\"") && !conf.contains("s3"), "{conf}");
    let off = format!("{DB}/turn-off-backups");
    stage.done(&off, &off, &[]).await;
    assert!(!stage.conf("node1").contains("backup_"));
}

#[tokio::test]
async fn restore_needs_a_zone_the_shown_review_and_the_typed_name() {
    let mut stage = with_backups().await;
    let form = format!("{DB}/restore");
    for (time, refusal) in [("2024-03-01 13:00", "add the time zone"), ("2020-01-01 00:00 UTC", "cannot be restored")] {
        let page = stage.browser.submit(&form, &form, &[("a-time", time), ("type-name", "db")]).await;
        assert!(page.status == 422 && page.text().contains(refusal), "{}", page.text());
    }
    let review = stage.browser.submit(&form, &form, &[("a-time", TARGET.0), ("type-name", "db")]).await;
    assert!(review.text().contains("Restore db up to 2024-03-01 12:00:00 UTC"), "{}", review.text());
    let digest = review.hidden("accept").expect("a review");
    let confirmed = |time, name| [("a-time", time), ("accept", digest.as_str()), ("type-name", name)];
    assert_eq!(stage.browser.submit(&form, &form, &confirmed(TARGET.0, "node1")).await.status, 422);
    let other = stage.browser.submit(&form, &form, &confirmed("10m", "db")).await;
    assert!(other.location.is_none() && !other.body.contains("value=\"10m\""), "an age becomes a time");
    assert!(stage.restores().is_empty());
    stage.run_task("/restore", "/restore", &confirmed(TARGET.0, "db")).await;
    assert_eq!(stage.restores(), [WorkKind::Restore { target_us: Some(TARGET.1) }]);
    assert!(stage.conf("node1").contains("restored=\""));
}

#[tokio::test]
async fn running_restore_is_canceled_before_it_replaces_the_data() {
    let mut stage = with_backups().await;
    stage.fake.change(|world| world.databases.backups.is_slow = true);
    let mut admin = Script::new(&stage.luci, Role::Administrator).await;
    let (_, task) = admin.ask("POST", &format!("{API}/restore"), json!({ "time": TARGET.0, "confirm": "db" })).await;
    let page = format!("/tasks/{}", task["id"].as_str().unwrap());
    assert!(stage.browser.wait_for(&page, "eplaying the WAL").await.text().contains("Cancel task"));
    stage.done(&page, &format!("{page}/give-up"), &[]).await;
    let discarded = async {
        while !stage.fake.change(|world| world.databases.backups.work.contains(&WorkKind::Discard)) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), discarded).await.expect("the node ends its work");
    assert!(!stage.conf("node1").contains("restored="));
}

#[tokio::test]
async fn restore_offers_one_table_first_and_the_period_is_untested_until_a_test_has_passed() {
    let mut stage = with_backups().await;
    assert!(stage.conf("node1").contains("backup_test=\"weekly\""));
    let page = stage.browser.wait_for(&format!("{DB}/restore"), "(untested)").await.body;
    assert!(page.find("/test-restore?stay=2h").unwrap() < page.find("restore-form").unwrap());
    assert!(stage.browser.get(&format!("{DB}/test-restore?stay=2h")).await.body.contains("value=\"2h\""));
    stage.run_task("/test-restore", "/test-restore", &[]).await;
    assert!(!stage.browser.wait_for(DB, "passed on node2").await.body.contains("(untested)"));
}

#[tokio::test]
async fn api_backs_up_tests_and_restores_according_to_the_role() {
    let mut stage = cluster().await;
    stage.add_database(&[]).await;
    let (mut admin, mut operator) =
        (Script::new(&stage.luci, Role::Administrator).await, Script::new(&stage.luci, Role::Operator).await);
    assert!(admin.get(&format!("{API}/backups")).await["settings"].is_null());
    let (restore, confirmed) = (format!("{API}/restore"), json!({ "time": TARGET.0, "confirm": "db" }));
    for (is_admin, path, body) in [
        (true, "backups", json!({ "repository": "/mnt/backup", "schedule": "hourly" })),
        (false, "backups/run", json!({})),
        (true, "restore/test", json!({})),
        (true, "restore", confirmed.clone()),
    ] {
        assert!(stage.restores().is_empty());
        let (status, task) =
            if is_admin { &mut admin } else { &mut operator }.ask("POST", &format!("{API}/{path}"), body).await;
        assert_eq!(status, StatusCode::ACCEPTED, "{path}: {task}");
        stage.browser.wait_for(&format!("/tasks/{}", task["id"].as_str().unwrap()), "data-test=\"task-done\"").await;
    }
    assert_eq!(operator.ask("POST", &restore, confirmed).await.0, StatusCode::FORBIDDEN);
    assert_eq!(admin.ask("POST", &restore, json!({ "time": TARGET.0 })).await.0, 422);
    let (_, review) = admin.ask("POST", &format!("{restore}/review"), json!({ "time": TARGET.0 })).await;
    assert_eq!((&review["target"], stage.restores().len()), (&json!(TARGET.1 / 1000), 1), "{review}");
    stage.browser.wait_for(DB, "passed on node2").await;
    let shown = admin.get(&format!("{API}/backups")).await;
    assert!(shown["settings"]["schedule"] == "hourly" && shown["restore_test"]["duration_ms"] == 4200, "{shown}");
    let base = json!({ "base": shown["version"] });
    assert_eq!(admin.ask("POST", &format!("{API}/backups/remove"), base).await.0, 201);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pages_of_a_database_are_complete_in_a_browser() {
    let mut stage = with_backups().await;
    stage.run_task("/test-restore", "/test-restore", &[]).await;
    stage.run_task("", "/back-up", &[]).await;
    stage.luci.login("admin", Role::Administrator).await;
    let (base, window) = (scene::serve(&stage.luci).await, Window::open().await);
    window.set_time_zone("Asia/Shanghai").await;
    scene::log_in(&window, &base).await;
    window.visit(&format!("{base}{DB}/backups")).await;
    assert_complete(&window, "database-backups").await;
    window.visit(&format!("{base}{DB}/restore")).await;
    // People copy a time from the page, where it has no zone.
    let find = async |selector: &str| {
        use thirtyfour::prelude::*;
        window.driver.query(By::Css(selector)).first().await.expect(selector)
    };
    find("#a-time").await.send_keys("2024-03-01 20:00:00").await.expect("typed");
    find("[data-test=submit-restore]").await.click().await.expect("clicked");
    find("#type-name").await;
    assert_eq!(find("#a-time").await.value().await.expect("value").as_deref(), Some("2024-03-01 12:00:00 UTC"));
    assert_complete(&window, "database-restore-review").await;

    stage.fake.change(|world| {
        world.databases.status = Some(|it| {
            let failure = BackupFailure { at: Time(1_709_294_400_000), why: "No space left on device".into() };
            it.copies[0].figures.backup.as_mut().expect("backups").failure = Some(failure);
            it.copies[0].figures.replaced_program = Some("/usr/bin/postgres".into());
        });
    });
    stage.browser.wait_for(DB, "The last backup failed: No space left on device").await;
    window.visit(&format!("{base}{DB}")).await;
    assert_complete(&window, "database-problems").await;
    find("[data-test=copy-command]").await.click().await.expect("clicked");
    assert_eq!(window.ask("getSelection().toString().trim()").await, "psql -h 10.0.0.83 -p 5432 -U db_app db_app");
    window.driver.quit().await.expect("the window closes");
}

#[tokio::test]
async fn overdue_backup_and_stuck_archive_are_problems_with_metrics() {
    let mut stage = with_backups().await;
    stage.fake.change(|world| {
        world.databases.status = Some(|it| {
            let backup = it.copies[0].figures.backup.as_mut().expect("backups");
            (backup.is_overdue, backup.waiting_files) = (true, 7);
            backup.archive_failure = Some(BackupFailure { at: Time(1_709_294_400_000), why: "not mounted".into() });
        });
    });
    stage.browser.wait_for("/clusters/alpha", "The backup of db is overdue").await;
    let page = stage.browser.wait_for("/clusters/alpha", "The WAL of db is not being archived").await;
    assert!(page.body.contains("db/back-up\"") && page.body.contains("db/backups\""), "{}", page.text());
    let metrics = stage.browser.get("/metrics").await.body;
    for (name, value) in [
        ("overdue", "1"),
        ("failed", "0"),
        ("archive_stuck", "1"),
        ("archive_waiting_files", "7"),
        ("restorable_from_timestamp_seconds", "1709251200"),
    ] {
        let line = format!("ha_backup_{name}{{cluster=\"alpha\",service=\"service:db\"}} {value}");
        assert!(metrics.lines().any(|other| other == line), "{line}");
    }
    assert!(metrics.contains("ha_problems{cluster=\"alpha\",kind=\"backup\"} 2"));
}
