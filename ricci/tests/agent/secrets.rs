//! Secrets through ricci: readable only by root, immutable, resolved for a fence test, reported if missing, and
//! otherwise never disclosed.

use crate::support::{Manager, Node, mode, problem};
use management::wire::api::ProblemCode;
use reqwest::StatusCode;
use serde_json::{Value, json};

const CONF: &str = include_str!("three_nodes.conf");

async fn put(manager: &Manager, node: &Node, name: &str, value: &str) -> reqwest::Response {
    manager.put(node, &format!("/v1/secrets/{name}"), &json!({ "value": value })).await
}

/// The configuration with a reference in the place of every password.
fn referring(name: &str) -> String {
    let (before, rest) = CONF.split_once("passwd=\"").expect("the sample has a password");
    let (_, after) = rest.split_once('"').expect("quoted");
    format!("{before}passwd=\"secret:{name}\"{after}")
}

#[tokio::test]
async fn stored_secret_is_root_only_and_immutable() {
    let node = Node::start();
    let manager = node.paired().await;
    assert_eq!(put(&manager, &node, "bmc1.passwd.1", "canary-1").await.status(), StatusCode::NO_CONTENT);
    let file = node.conf_path().with_file_name("secrets").join("bmc1.passwd.1");
    assert_eq!((mode(&file), mode(file.parent().unwrap())), (0o600, 0o700));
    assert_eq!(put(&manager, &node, "bmc1.passwd.1", "canary-1").await.status(), StatusCode::NO_CONTENT);
    let other = problem(put(&manager, &node, "bmc1.passwd.1", "canary-2").await, 409, ProblemCode::Refused).await;
    assert!(!other.text.contains("canary"), "{}", other.text);
    problem(put(&manager, &node, "..%2Fcluster.conf", "x").await, 400, ProblemCode::BadRequest).await;
    problem(put(&manager, &node, "two-lines", "a\nb").await, 400, ProblemCode::BadRequest).await;
    assert_eq!(manager.json(&node, "/v1/secrets").await, json!({ "present": ["bmc1.passwd.1"], "missing": [] }));
    assert_eq!(manager.json(&node, "/v1/secrets/bmc1.passwd.1").await, json!({ "value": "canary-1" }));
    // Unpaired clients cannot even read the names.
    let stranger = Manager::new();
    for path in ["/v1/secrets", "/v1/secrets/bmc1.passwd.1"] {
        problem(stranger.get(&node, path).await, 401, ProblemCode::NotPaired).await;
    }
    let log = manager.json(&node, "/v1/log").await.to_string();
    assert!(log.contains("bmc1.passwd.1") && !log.contains("canary"), "{log}");
}

#[tokio::test]
async fn missing_secrets_are_reported() {
    let node = Node::start();
    let manager = node.paired().await;
    let text = referring("bmc.passwd.7");
    let accepted = manager.put(&node, "/v1/conf", &json!({ "text": text, "origin": "test", "offline": true })).await;
    assert_eq!(accepted.status(), StatusCode::ACCEPTED);
    assert_eq!(manager.json(&node, "/v1/node").await["secrets_missing"], json!(["bmc.passwd.7"]));
    let checked: Value = manager.post(&node, "/v1/conf/check", &json!({ "text": text })).await.json().await.unwrap();
    let finding = checked["findings"].as_array().unwrap().iter().find(|one| one["rule"] == "secret-missing");
    assert!(finding.is_some_and(|one| one["severity"] == "warning"), "{checked}");
    put(&manager, &node, "bmc.passwd.7", "canary-1").await;
    assert_eq!(manager.json(&node, "/v1/node").await["secrets_missing"], json!([]));
    // A secret in use cannot be deleted.
    problem(manager.delete(&node, "/v1/secrets/bmc.passwd.7").await, 409, ProblemCode::Refused).await;
    put(&manager, &node, "unused", "canary-2").await;
    assert_eq!(manager.delete(&node, "/v1/secrets/unused").await.status(), StatusCode::NO_CONTENT);
    problem(manager.delete(&node, "/v1/secrets/unused").await, 404, ProblemCode::NotFound).await;
}

#[tokio::test]
async fn fence_test_gets_the_secret_on_stdin_and_does_not_return_it() {
    let node = Node::start();
    let manager = node.paired().await;
    put(&manager, &node, "bmc.token.1", "canary-1").await;
    node.script("fence/fence_echo", "cat");
    let test =
        |reference: &str| json!({ "agent": "fence_echo", "action": "status", "arguments": [["token", reference]] });
    let answer = manager.post(&node, "/v1/fence/test", &test("secret:bmc.token.1")).await;
    assert_eq!(answer.status(), StatusCode::OK);
    let tested: Value = answer.json().await.unwrap();
    assert_eq!(tested["output"], "token=(secret)\naction=status\n");
    let lacking =
        problem(manager.post(&node, "/v1/fence/test", &test("secret:bmc.token.2")).await, 404, ProblemCode::NotFound)
            .await;
    assert!(lacking.text.contains("bmc.token.2"), "{}", lacking.text);
}

const FENCE_KEY: &str = "/v1/fence/key";

#[tokio::test]
async fn fence_xvm_key_is_generated_once_root_only_and_reported_by_fingerprint() {
    let (first, second) = (Node::start(), Node::start());
    let (manager, other) = (first.paired().await, second.paired().await);
    assert_eq!(manager.json(&first, "/v1/node").await["fence_key"], Value::Null);
    problem(manager.get(&first, FENCE_KEY).await, 404, ProblemCode::NotFound).await;
    let made: Value = manager.post(&first, FENCE_KEY, &json!({})).await.json().await.unwrap();
    let file = first.conf_path().with_file_name("fence_xvm.key");
    assert_eq!((mode(&file), std::fs::read(&file).unwrap().len()), (0o600, 4096));
    // The key stays the same unless a new one is requested.
    assert_eq!(manager.json(&first, FENCE_KEY).await, made);
    let again: Value = manager.post(&first, FENCE_KEY, &json!({})).await.json().await.unwrap();
    assert_eq!(again, made);
    let replaced: Value = manager.post(&first, FENCE_KEY, &json!({ "replace": true })).await.json().await.unwrap();
    assert_ne!(replaced, made);
    // After the copy, the other node reports the same fingerprint, which matches sha256sum of the file.
    assert_eq!(other.put(&second, FENCE_KEY, &replaced).await.status(), StatusCode::NO_CONTENT);
    let fingerprint = manager.json(&first, "/v1/node").await["fence_key"].clone();
    assert_eq!(other.json(&second, "/v1/node").await["fence_key"], fingerprint);
    let printed = std::process::Command::new("sha256sum").arg(&file).output().unwrap();
    assert!(String::from_utf8(printed.stdout).unwrap().starts_with(fingerprint.as_str().unwrap()));
    let log = manager.json(&first, "/v1/log").await.to_string();
    let key = replaced["key_base64"].as_str().unwrap();
    assert!(log.contains("fence_xvm key") && !log.contains(&key[..16]), "{log}");
}

#[tokio::test]
async fn invalid_fence_xvm_key_and_unpaired_clients_are_rejected() {
    let node = Node::start();
    let manager = node.paired().await;
    let kept: Value = manager.post(&node, FENCE_KEY, &json!({})).await.json().await.unwrap();
    // 31 and 4097 bytes, invalid base64, empty.
    let (short, long) = (format!("{}A==", "A".repeat(41)), "A".repeat(5464));
    for bad in [short.as_str(), long.as_str(), "not base64!", ""] {
        problem(manager.put(&node, FENCE_KEY, &json!({ "key_base64": bad })).await, 400, ProblemCode::BadRequest).await;
    }
    assert_eq!(manager.json(&node, FENCE_KEY).await, kept);
    let stranger = Manager::new();
    problem(stranger.get(&node, FENCE_KEY).await, 401, ProblemCode::NotPaired).await;
    problem(stranger.put(&node, FENCE_KEY, &kept).await, 401, ProblemCode::NotPaired).await;
}
