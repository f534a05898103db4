//! Incidents are stored when they happen, and the history of earlier releases is converted.

use model::status::{FenceConfirmationKind, FenceOutcome};
use serde_json::Value;

use crate::fake::{Fake, now};
use crate::support::stage::{Stage, stage};

const API: &str = "/api/v1/clusters/alpha/incidents";

#[tokio::test]
async fn incident_is_stored_with_its_phases_and_outlives_its_events() {
    let mut stage = stage(Fake::new(), &["node1", "node2"]).await;
    stage.add_service("web").await;
    stage.browser.wait_for("/clusters/alpha/availability", "availability-service:web").await;
    stage.fake.change(|world| world.failover("web"));
    let before = stage.browser.wait_for(API, "\"phase\":\"started\"").await.body;
    let told: Value = serde_json::from_str(&before).expect("JSON");
    let parts = told[0]["outages"][0]["parts"].as_array().expect("parts");
    let phases: Vec<&str> = parts.iter().filter_map(|part| part["phase"].as_str()).collect();
    assert_eq!((phases, &told[0]["losses"][0]["node"]), (vec!["noticed", "fenced", "started"], &"node2".into()));
    assert_eq!(stage.browser.get(&format!("{API}?days=0")).await.status, 422);

    // As if the cluster had been quiet for a minute.
    let quiet = "UPDATE incident_progress SET data = json_set(data, '$.newest_since', 0)";
    let (app, repo) = (stage.luci.app.clone(), stage.luci.app.repo.clone());
    let cluster = app.cluster("alpha").await.expect("a cluster");
    let settled = async {
        let mut changes = app.watchers.subscribe_any();
        while !repo.unsettled_incidents(cluster.id).await.expect("incidents").is_empty() {
            stage.luci.execute(quiet).await.expect("updated");
            app.watchers.touch(Some(cluster.id));
            changes.mark_unchanged();
            let _ = tokio::time::timeout(std::time::Duration::from_secs(2), changes.changed()).await;
        }
    };
    tokio::time::timeout(std::time::Duration::from_secs(60), settled).await.expect("the incident is settled");

    stage.fake.change(|world| world.facts.clear());
    stage.luci.execute("DELETE FROM events").await.expect("deleted");
    let luci = stage.luci.restart().await;
    let mut browser = luci.login_again("anna").await;
    browser.wait_for("/api/v1/clusters/alpha", "\"known\":\"live\"").await;
    assert_eq!(browser.get(API).await.body, before);
    assert!(browser.get("/clusters/alpha").await.text().contains("was down for"));
}

#[tokio::test]
async fn failure_of_the_only_paired_node_becomes_an_incident_when_it_is_back() {
    let mut stage = stage(Fake::new(), &["node1", "node2", "node3"]).await;
    stage.add_service("web").await;
    stage.luci.execute("UPDATE nodes SET paired_at = NULL WHERE name <> 'node1'").await.expect("unpaired");
    // Until then, luci may still follow one of the others.
    let luci = stage.luci.restart().await;
    let mut stage = Stage { browser: luci.browser_with(&stage.browser), luci, fake: stage.fake };
    stage.browser.wait_for("/api/v1/clusters/alpha", "\"known\":\"live\"").await;
    stage.browser.wait_for("/api/v1/clusters/alpha/services/web", "\"owner\":\"node1\"").await;
    stage.fake.change(|world| world.nodes.get_mut("node1").expect("node").running = false);
    stage.browser.wait_for("/api/v1/clusters/alpha", "\"known\":\"not-running\"").await;
    let at = stage.fake.change(|world| {
        let (at, how) = (now(), FenceConfirmationKind::Agent { by: "node2".into(), method: "power".into() });
        let outcome = FenceOutcome { at, how, witnessed_gone: true, witnessed_reboot: Some(true) };
        world.fenced.insert("node1".into(), outcome);
        world.recover("node1", "node2");
        world.services.get_mut("service:web").expect("service").at = at.plus_ms(1);
        // A node that has rebooted has no earlier events.
        world.facts.clear();
        world.nodes.get_mut("node1").expect("node").running = true;
        at
    });
    let told = stage.browser.wait_for(API, &format!("\"until\":{}", at.0 + 1)).await.body;
    let told: Value = serde_json::from_str(&told).expect("JSON");
    let (loss, outage) = (&told[0]["losses"][0], &told[0]["outages"][0]);
    assert_eq!(
        (&loss["node"], &loss["until"], &loss["detected"]),
        (&"node1".into(), &at.0.into(), &Value::Null),
        "{told}"
    );
    assert_eq!((&outage["service"], &outage["until"]), (&"service:web".into(), &(at.0 + 1).into()), "{told}");
    assert_eq!(told.as_array().map(Vec::len), Some(1), "{told}");
}
