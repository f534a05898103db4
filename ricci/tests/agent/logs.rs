//! Usage, logs and bundle parts through ricci, on a node without systemd and without a running cluster.

use management::wire::api::{ProblemCode, path};
use serde_json::{Value, json};

use crate::support::{Manager, Node, problem};

const CONF: &str = r#"<cluster name="alpha" config_version="1"><fencedevices>
<fencedevice name="a" agent="fence_apc" passwd="in-plain-text"/><!-- was: listening --></fencedevices>"#;

#[tokio::test]
async fn usage_is_measured_on_the_first_request() {
    let node = Node::start();
    let usage = node.paired().await.json(&node, path::USAGE).await;
    let number = |value: &Value| value.as_u64().unwrap();
    assert!(number(&usage["processors"]) > 0 && number(&usage["disk"]["size_bytes"]) > 0, "{usage}");
    assert!((1..1000).contains(&number(&usage["load"]["memory_permille"])), "{usage}");
}

#[tokio::test]
async fn secrets_of_a_damaged_configuration_and_of_the_folder_are_masked() {
    let node = Node::start();
    let manager = node.paired().await;
    let post = async |path, body: Value| manager.post(&node, path, &body).await.json::<Value>().await.unwrap();
    let found = async |words: &str| post(path::LOGS, json!({ "words": words, "lines": 5 })).await["entries"].take();
    assert_eq!(found("listening fingerprint").await[0]["program"], "ricci");

    // The secret is a word that ricci has logged.
    let secrets = node.conf_path().with_file_name("secrets");
    std::fs::create_dir_all(&secrets).unwrap();
    std::fs::write(secrets.join("a.1"), "listening\n").unwrap();
    std::fs::write(node.conf_path(), CONF).unwrap();
    assert_eq!(found("listening").await, json!([]));
    assert_eq!(found("(secret) fingerprint").await[0]["program"], "ricci");

    let part = post(path::BUNDLE, json!({ "since_us": 0, "until_us": 1 })).await;
    let conf = CONF.replace("in-plain-text", "(secret)").replace("listening", "(secret)");
    assert_eq!(part["files"][0], json!({ "name": "cluster.conf", "text": conf }));
    assert!(part["missing"].to_string().contains("status.json: rgmanager does not respond"), "{part}");
}

#[tokio::test]
async fn client_without_the_corosync_key_gets_no_bundle() {
    let node = Node::start();
    std::fs::create_dir_all(node.path("etc/corosync")).unwrap();
    std::fs::write(node.path("etc/corosync/authkey"), [1; 128]).unwrap();
    let stranger = Manager::without_certificate();
    let question = json!({ "proof": "", "period": { "since_us": 0 } });
    problem(stranger.post(&node, path::PEER_BUNDLE, &question).await, 403, ProblemCode::PairingRefused).await;
    for path in [path::BUNDLE, path::LOGS] {
        problem(stranger.post(&node, path, &json!({ "since_us": 0 })).await, 401, ProblemCode::NotPaired).await;
    }
}
