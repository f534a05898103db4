//! The steps of a rebuild: only for paired managers, and only on a node that has belonged to no cluster.

use management::wire::api::ProblemCode;
use reqwest::{Response, StatusCode};
use serde_json::{Value, json};

use crate::support::{Manager, Node, problem};

const CONF: &str = "<cluster name='prod' config_version='3'><clusternodes><clusternode name='n1' nodeid='1'/>\
    </clusternodes><rm><service name='web' files='/srv/rebuild-test'/></rm></cluster>";

async fn step(manager: &Manager, node: &Node, id: &str, action: Value) -> Response {
    manager.post(node, "/v1/rebuild", &json!({ "id": id, "action": action })).await
}

async fn put_conf(manager: &Manager, node: &Node) {
    let put = json!({ "text": CONF, "origin": "test", "offline": true });
    assert_eq!(manager.put(node, "/v1/conf", &put).await.status(), StatusCode::ACCEPTED);
}

fn prepare() -> Value {
    json!({ "prepare": { "disabled": ["service:web"] } })
}

#[tokio::test]
async fn contents_of_files_and_steps_need_a_pairing() {
    let node = Node::start();
    let stranger = Manager::new();
    problem(stranger.get(&node, "/v1/services/web/files/contents").await, 401, ProblemCode::NotPaired).await;
    problem(step(&stranger, &node, "a", json!("begin")).await, 401, ProblemCode::NotPaired).await;
}

#[tokio::test]
async fn node_with_a_configuration_refuses_every_step() {
    let node = Node::start();
    let manager = node.paired().await;
    put_conf(&manager, &node).await;
    let files = json!({ "paths": ["/srv/rebuild-test"], "except": [] });
    let install =
        json!({ "install-files": { "service": "service:web", "node": "n1", "files": files, "contents": {} } });
    for action in [json!("begin"), install, prepare()] {
        let refusal = problem(step(&manager, &node, "a", action).await, 409, ProblemCode::Refused).await;
        assert!(refusal.text.contains("not one of the freshly installed nodes"), "{}", refusal.text);
    }
}

#[tokio::test]
async fn only_the_same_rebuild_continues_and_never_prepares_twice() {
    let node = Node::start();
    let manager = node.paired().await;
    let status = async |id, action| step(&manager, &node, id, action).await.status();
    assert_eq!(status("a", json!("begin")).await, StatusCode::NO_CONTENT);
    put_conf(&manager, &node).await;
    assert_eq!(status("b", json!("begin")).await, StatusCode::CONFLICT);
    assert_eq!(status("a", json!("begin")).await, StatusCode::NO_CONTENT);
    assert_eq!(status("a", prepare()).await, StatusCode::NO_CONTENT);
    assert_eq!(status("a", prepare()).await, StatusCode::NO_CONTENT);
    assert_eq!(status("a", json!("begin")).await, StatusCode::CONFLICT);
    assert_eq!(status("b", json!("end")).await, StatusCode::NO_CONTENT);
    assert_eq!(manager.json(&node, "/v1/rebuild").await, json!({ "id": "a", "is_prepared": true }));
    assert_eq!(status("a", json!("end")).await, StatusCode::NO_CONTENT);
    assert_eq!(status("a", json!("begin")).await, StatusCode::CONFLICT);
}
