//! How a revocation on another node reaches the pins of this one.

use std::time::{Duration, Instant};

use commands::terminal::clock;
use management::wire::api::path;
use model::attributes::Attributes;
use model::control_socket::{Reply, SocketRequest};
use node::fingerprint::Fingerprint;
use serde_json::json;

use crate::support::{FakeRgmanager, Manager, Node};

fn revocation_of(manager: &Manager) -> Attributes {
    let mut attributes = Attributes::default();
    let name = format!("#revoked:{}", Fingerprint::from_hex(&manager.fingerprint()));
    attributes.kept.cluster.insert(name, clock::now().0.to_string());
    attributes
}

fn save_intents(node: &Node, text: &str) {
    std::fs::create_dir_all(node.path("cluster")).unwrap();
    machine::atomic_files::write_atomic(&node.path("cluster/intents.json"), text.as_bytes(), 0o600).unwrap();
}

async fn wait_until_revoked(node: &Node, manager: &Manager) {
    let begun = Instant::now();
    // The revocation closes its connections.
    let ask = || manager.client(node).get(node.url(path::MANAGERS)).send();
    while !ask().await.is_ok_and(|response| response.status() == 401) {
        assert!(begun.elapsed() < Duration::from_secs(40), "the manager is still paired");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test]
async fn revocation_arrives_whatever_the_format_of_the_saved_state() {
    let node = Node::start();
    let manager = node.paired().await;
    let attributes = Box::new(revocation_of(&manager));
    let rgmanager = FakeRgmanager::listen(&node, move |_| vec![Reply::Attributes { attributes: attributes.clone() }]);
    save_intents(&node, "the format of a later release");
    wait_until_revoked(&node, &manager).await;
    assert!(rgmanager.asked().iter().all(|ask| *ask == SocketRequest::Attributes));
}

#[tokio::test]
async fn revocation_that_ricci_has_missed_takes_effect_while_the_cluster_is_stopped() {
    let mut node = Node::start();
    let manager = node.paired().await;
    node.kill();
    let attributes = revocation_of(&manager).kept;
    let intents = json!({ "history": 1, "change": 1, "locked": false, "services": {}, "attributes": attributes });
    save_intents(&node, &intents.to_string());
    node.run();
    wait_until_revoked(&node, &manager).await;
}
