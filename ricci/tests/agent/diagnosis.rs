//! The diagnosis and the repair of a stopped node through ricci.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use management::wire::api::{ProblemCode, path};
use reqwest::StatusCode;
use serde_json::{Value, json};

use crate::support::{Manager, Node, problem};

fn conf(name: &str, version: u32) -> String {
    format!(
        "<cluster name=\"{name}\" config_version=\"{version}\"><clusternodes>\
         <clusternode name=\"127.0.0.1\" nodeid=\"1\"/></clusternodes></cluster>\n"
    )
}

fn repair(text: &str, key: u8, active: bool) -> Value {
    json!({ "text": text, "key": { "key_base64": STANDARD.encode([key; 128]) }, "origin": "test", "active": active })
}

#[tokio::test]
async fn repair_replaces_any_files_and_keeps_those_that_were_no_earlier_version() {
    let node = Node::start();
    let manager = node.paired().await;
    let cause = async || manager.json(&node, path::DIAGNOSIS).await["causes"][0]["code"].take();
    let backups = async |body: Value| {
        let answer = manager.post(&node, path::CLUSTER_REPAIR, &body).await;
        assert_eq!(answer.status(), StatusCode::OK, "{}", answer.text().await.unwrap());
        assert_eq!(std::fs::read_to_string(node.conf_path()).unwrap(), body["text"]);
        answer.json::<Value>().await.unwrap()["backups"].as_array().unwrap().len()
    };
    assert_eq!(cause().await, "conf-missing");
    assert_eq!(backups(repair(&conf("old", 90), 1, false)).await, 0);
    // Another cluster, another key.
    assert_eq!(backups(repair(&conf("alpha", 5), 2, false)).await, 2);
    assert_eq!(std::fs::read_to_string(node.path("etc/cluster.conf.before-sync")).unwrap(), conf("old", 90));
    assert_eq!(std::fs::read(node.path("etc/corosync/authkey")).unwrap(), [2; 128]);
    assert!(std::fs::read_to_string(node.path("etc/corosync/corosync.conf")).unwrap().contains("cluster_name: alpha"));
    assert_eq!(backups(repair(&conf("alpha", 6), 2, false)).await, 0);

    // Only a running cluster overrules a higher version, and a refusal changes nothing.
    let refused = manager.post(&node, path::CLUSTER_REPAIR, &repair(&conf("alpha", 4), 3, false)).await;
    assert!(problem(refused, 409, ProblemCode::Refused).await.text.contains("synchronize from this node"));
    let garbage = manager.post(&node, path::CLUSTER_REPAIR, &repair("garbage", 3, true)).await;
    problem(garbage, 422, ProblemCode::Findings).await;
    assert_eq!(std::fs::read(node.path("etc/corosync/authkey")).unwrap(), [2; 128]);
    assert_eq!(backups(repair(&conf("alpha", 4), 2, true)).await, 1);

    std::fs::write(node.conf_path(), &conf("alpha", 99)[..60]).unwrap();
    assert_eq!(cause().await, "conf-broken");
    assert_eq!(backups(repair(&conf("alpha", 4), 2, false)).await, 1);
    std::fs::remove_file(node.path("etc/corosync/authkey")).unwrap();
    assert_eq!(cause().await, "key-missing");
}

#[tokio::test]
async fn client_without_the_key_learns_only_whether_the_node_has_one() {
    let node = Node::start();
    let stranger = Manager::without_certificate();
    let ask = async || {
        let answer = stranger.post(&node, path::PEER_FACTS, &json!({ "proof": "" })).await;
        answer.json::<Value>().await.unwrap()
    };
    assert_eq!(ask().await, json!({ "key": "missing" }));
    node.paired().await.post(&node, path::CLUSTER_REPAIR, &repair(&conf("alpha", 1), 1, false)).await;
    assert_eq!(ask().await, json!({ "key": "other" }));
    assert!(stranger.get(&node, path::DIAGNOSIS).await.status().is_client_error());
}
