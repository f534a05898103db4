//! Notifications of lucis that run on the nodes: two of them watch one cluster, and each can fail with its node.

use std::time::Duration;

use axum::Router;
use axum::http::StatusCode;
use backend::repo::accounts::users::Role;
use backend::repo::history::notifications::Notice;
use backend::tasks::deliver::problems::{BOOT_HOLD_MS, HOLD_MS, Reporter};
use serde_json::json;
use tempfile::TempDir;

use super::notifications::{mail_server, next, recorder};
use crate::fake::{Fake, PASSWORD};
use crate::support::console::{PATIENCE, TestApp};
use crate::support::stage::{Stage, stage};

const API: &str = "/api/v1/clusters/alpha";

async fn first_luci() -> Stage {
    let mut stage = stage(Fake::new(), &["node1", "node2"]).await;
    stage.add_service("web").await;
    stage.browser.wait_for("/clusters/alpha/availability", "availability-service:web").await;
    stage
}

/// Another luci, paired with both nodes.
async fn second_luci(first: &Stage) -> Stage {
    let cluster = first.luci.app.cluster("alpha").await.expect("a cluster");
    let nodes = first.luci.app.repo.nodes_of(cluster.id).await.expect("nodes");
    let luci = TestApp::new().await;
    let browser = luci.login("anna", Role::Administrator).await;
    let mut stage = Stage { luci, fake: first.fake.clone(), browser };
    let pair = format!("/clusters/alpha/nodes/{}/pair", nodes[1].name);
    for (node, form) in nodes.iter().zip(["/add-cluster", &pair]) {
        let port = node.port.to_string();
        let fields = [("node-0-host", "127.0.0.1"), ("node-0-port", &port), ("node-0-secret", PASSWORD)];
        let task = stage.done(form, form, &fields).await.location.expect("a task");
        stage.browser.wait_for(&task, "confirm-pairing").await;
        stage.done(&task, &format!("{task}/confirm"), &[]).await;
        stage.browser.wait_for(&task, "task-done").await;
    }
    stage.browser.wait_for(API, "\"known\":\"live\"").await;
    stage
}

async fn add_webhook(stage: &mut Stage, name: &str, address: &str) {
    let url = format!("http://{address}/");
    let fields = [("kind", "webhook"), ("name", name), ("url", &url), ("severity", "warning")];
    stage.done("/add-notification", "/add-notification", &fields).await;
}

/// Waits until luci has dealt with this many messages whose title has these words.
async fn ended(luci: &TestApp, words: &str, count: usize) -> Vec<Notice> {
    let mut changes = luci.app.watchers.subscribe_any();
    let wait = async {
        loop {
            changes.mark_unchanged();
            let mut notices = luci.app.repo.recent_notices(20).await.expect("messages");
            notices.retain(|notice| notice.title.contains(words) && notice.sent_at.is_some());
            if notices.len() >= count {
                return notices;
            }
            changes.changed().await.expect("luci runs");
        }
    };
    match tokio::time::timeout(PATIENCE, wait).await {
        Ok(notices) => notices,
        Err(_) => panic!("{words}: {:#?}", luci.app.repo.recent_notices(20).await),
    }
}

async fn power_off(luci: TestApp) -> TempDir {
    luci.app.background.stop().await;
    luci.app.repo.close().await;
    luci.dir
}

#[tokio::test]
async fn each_recipient_of_two_lucis_gets_a_failover_once() {
    let mut first = first_luci().await;
    let mut second = second_luci(&first).await;
    let (shared, shared_calls) = recorder("").await;
    let (own, own_calls) = recorder("").await;
    let (port, certificate, mails) = mail_server(&first.luci).await;
    let port = port.to_string();
    for (stage, to) in
        [(&mut first, "anna@example.org, bob@example.org"), (&mut second, "Bob <bob@example.org>, eva@example.org")]
    {
        add_webhook(stage, "shared", &shared).await;
        let mail = [("kind", "mail"), ("name", "mail"), ("server", "127.0.0.1"), ("port", &port), ("to", to)];
        let rest = [("from", "luci@example.org"), ("authority", &certificate)];
        stage.done("/add-notification", "/add-notification", &[&mail[..], &rest].concat()).await;
    }
    add_webhook(&mut second, "own", &own).await;
    first.fake.change(|world| world.failover("web"));
    let notices = [ended(&first.luci, "web was down", 2).await, ended(&second.luci, "web was down", 3).await].concat();
    assert_eq!((shared_calls.len(), own_calls.len(), mails.len()), (1, 1, 3), "{notices:#?}");
    assert_eq!(notices.iter().filter(|notice| notice.sent_by_other).count(), 1, "{notices:#?}");
    let pages = [first.browser.get("/notifications").await.body, second.browser.get("/notifications").await.body];
    assert_eq!(pages.concat().matches("sent by another luci").count(), 1);
}

#[tokio::test]
async fn luci_that_returns_with_its_node_sends_only_what_the_other_has_not_sent() {
    let mut survivor = first_luci().await;
    let mut failed = second_luci(&survivor).await;
    let (shared, shared_calls) = recorder("").await;
    let (own, mut own_calls) = recorder("").await;
    add_webhook(&mut survivor, "shared", &shared).await;
    add_webhook(&mut failed, "shared", &shared).await;
    add_webhook(&mut failed, "own", &own).await;
    let disk = power_off(failed.luci).await;
    survivor.fake.change(|world| world.failover("web"));
    ended(&survivor.luci, "web was down", 1).await;
    survivor.fake.change(|world| world.receipts.remove("node2"));
    ended(&TestApp::on(disk).await, "web was down", 2).await;
    assert_eq!(shared_calls.len(), 1);
    assert!(next(&mut own_calls).await.2.contains("node2 stopped responding"));
}

#[tokio::test]
async fn only_luci_reports_its_failure_from_the_events_of_the_other_node() {
    let mut stage = first_luci().await;
    let (hook, mut calls) = recorder("").await;
    add_webhook(&mut stage, "ops", &hook).await;
    let cluster = stage.luci.app.cluster("alpha").await.expect("a cluster");
    let stored = async {
        while stage.luci.app.repo.stored_status(cluster.id).await.expect("a status").is_none() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(PATIENCE, stored).await.expect("luci stores the status");
    let disk = power_off(stage.luci).await;
    stage.fake.change(|world| {
        world.failover("web");
        // luci asks the first node first. That one is a member again, and has no events.
        world.boots.insert("node1".into(), 2);
        world.without_facts.insert("node1".into());
    });
    let _luci = TestApp::on(disk).await;
    assert!(next(&mut calls).await.2.contains("web was down"));
}

#[tokio::test]
async fn message_that_one_luci_fails_to_send_is_sent_by_the_other() {
    let mut first = first_luci().await;
    let mut second = second_luci(&first).await;
    let (sender, mut calls) = tokio::sync::mpsc::unbounded_channel();
    let count = std::sync::Arc::new(std::sync::atomic::AtomicUsize::new(0));
    let fail_once = move || async move {
        let is_first = count.fetch_add(1, std::sync::atomic::Ordering::SeqCst) == 0;
        let status = if is_first { StatusCode::BAD_GATEWAY } else { StatusCode::OK };
        sender.send(status).expect("the test reads");
        status
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("address").to_string();
    tokio::spawn(async move { axum::serve(listener, Router::new().fallback(fail_once)).await });
    add_webhook(&mut first, "shared", &address).await;
    add_webhook(&mut second, "shared", &address).await;
    first.fake.change(|world| world.failover("web"));
    assert_eq!(next(&mut calls).await, StatusCode::BAD_GATEWAY);
    // The first luci repeats its attempt only after 30 s.
    let second_call = tokio::time::timeout(Duration::from_secs(20), calls.recv()).await;
    assert_eq!(second_call, Ok(Some(StatusCode::OK)));
}

#[tokio::test]
async fn both_lucis_send_if_the_nodes_keep_no_receipts() {
    let mut first = first_luci().await;
    let mut second = second_luci(&first).await;
    let (shared, mut calls) = recorder("").await;
    add_webhook(&mut first, "shared", &shared).await;
    add_webhook(&mut second, "shared", &shared).await;
    first.fake.change(|world| {
        world.nodes.values_mut().for_each(|node| node.is_old = true);
        world.failover("web");
    });
    for _ in 0..2 {
        assert!(next(&mut calls).await.2.contains("web was down"));
    }
}

#[tokio::test]
async fn problem_and_its_end_are_reported_once_by_two_lucis() {
    let first = first_luci().await;
    let second = second_luci(&first).await;
    let (shared, calls) = recorder("").await;
    let mut lucis = [(first, Reporter::default()), (second, Reporter::default())];
    for (stage, _) in &mut lucis {
        add_webhook(stage, "shared", &shared).await;
    }
    for (fails, title) in
        [(true, "alpha: luci cannot manage node2"), (false, "alpha: solved: luci cannot manage node2")]
    {
        lucis[0].0.fake.change(|world| world.nodes.get_mut("node2").expect("node2").ricci_fails = fails);
        for (stage, _) in &lucis {
            let cluster = stage.luci.app.cluster("alpha").await.expect("a cluster");
            let mut changes = stage.luci.app.watchers.subscribe(cluster.id).expect("a watcher");
            let noticed = changes.wait_for(|it| it.nodes.values().any(|node| node.silent_since.is_some()) == fails);
            assert!(tokio::time::timeout(PATIENCE, noticed).await.is_ok());
        }
        for (stage, reporter) in &mut lucis {
            for later in [0, HOLD_MS] {
                reporter.pass(&stage.luci.app, backend::clock::now_ms() + later).await.expect("reported");
            }
            ended(&stage.luci, title, 1).await;
        }
    }
    assert_eq!(calls.len(), 2);
}

#[tokio::test]
async fn task_of_a_luci_whose_node_reboots_is_reported_only_if_the_node_stays_away() {
    let mut stage = first_luci().await;
    let (hook, _calls) = recorder("").await;
    add_webhook(&mut stage, "ops", &hook).await;
    let mark = json!({ "id": "0b9d2c1e-5f6a", "title": "Rolling maintenance of alpha", "node": "node2",
        "origin": "anna via luci", "since": 5, "is_running": false });
    stage.fake.change(|world| {
        world.evidence = Some(serde_json::from_value(json!({ "tasks": [mark] })).expect("evidence"));
        world.standby.insert("node2".into());
        world.nodes.get_mut("node2").expect("node2").running = false;
        // One of two nodes has quorum.
        world.edits.push(crate::fake::StatusEdit(Box::new(|status| status.quorum.quorate = true)));
    });
    stage.browser.wait_for(API, "An interrupted task has left node2 in standby").await;
    let mut reporter = Reporter::default();
    for (later, count) in [(0, 0), (2 * HOLD_MS, 0), (BOOT_HOLD_MS, 1)] {
        reporter.pass(&stage.luci.app, backend::clock::now_ms() + later).await.expect("reported");
        let notices = stage.luci.app.repo.recent_notices(9).await.expect("messages");
        assert_eq!(notices.len(), count, "{notices:#?}");
    }
}
