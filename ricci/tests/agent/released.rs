//! ricci on the state of earlier releases: a node stays paired through an upgrade, and every route and field is still
//! there.

use std::path::{Path, PathBuf};
use std::time::Duration;

use management::wire::api::ProblemCode;
use reqwest::StatusCode;

use crate::kept_api::missing_since;
use crate::support::{Manager, Node, problem};

#[path = "../../../engine/tests/it/kept_json.rs"]
mod kept_json;

const RELEASES: [&str; 7] = ["0.1.0", "0.2.0", "0.3.0", "0.4.0", "d291225a", "53b4085d", "62508c84"];

fn fixture(release: &str, name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/fixtures/released").join(release).join(name)
}

/// Its ricci does not run yet.
fn node_of(release: &str) -> Node {
    let node = Node::prepare();
    let mut copy = std::process::Command::new("cp");
    copy.arg("-rT").arg(fixture(release, "node/var/lib/ricci")).arg(node.path("state"));
    assert!(copy.status().unwrap().success());
    // ricci must not start daemons, because these tests have none.
    let _ = std::fs::remove_file(node.path("state/start-at-boot"));
    node
}

fn luci_of(release: &str) -> Manager {
    Manager::from_files(&fixture(release, "luci-backup/client.crt"), &fixture(release, "luci-backup/client.key"))
}

#[tokio::test]
async fn node_of_each_release_stays_paired_and_keeps_its_tasks() {
    for release in RELEASES {
        let mut node = node_of(release);
        node.run();
        let luci = luci_of(release);
        assert_eq!(luci.get(&node, "/v1/node").await.status(), StatusCode::OK);
        for task in std::fs::read_dir(fixture(release, "node/var/lib/ricci/tasks")).into_iter().flatten() {
            let before: serde_json::Value =
                serde_json::from_slice(&std::fs::read(task.unwrap().path()).unwrap()).unwrap();
            let now = luci.json(&node, &format!("/v1/tasks/{}", before["id"].as_str().unwrap())).await;
            kept_json::assert_kept(&before, &now);
        }
    }
}

#[tokio::test]
async fn api_of_the_newest_release_is_still_there() {
    let node = Node::start();
    let now = node.paired().await.json(&node, "/v1/openapi.json").await;
    let missing = missing_since(&fixture(RELEASES[RELEASES.len() - 1], "ricci-openapi.json"), &now);
    assert!(missing.is_empty(), "{missing:#?}");
}

/// The node gets its managers from before the revocation, so that only the record in question can end the pairing.
#[tokio::test]
async fn manager_revoked_by_53b4085d_stays_revoked() {
    let release = "53b4085d";
    let of_manager = |name: &str| fixture(release, "revoked-manager").join(name);
    for record in [
        None,
        Some(("node/var/lib/ricci/revoked.json", "state/revoked.json")),
        Some(("node/var/lib/cluster/intents.json", "cluster/intents.json")),
    ] {
        let mut node = node_of(release);
        std::fs::copy(of_manager("managers-before.json"), node.path("state/managers.json")).unwrap();
        std::fs::remove_file(node.path("state/revoked.json")).unwrap();
        std::fs::create_dir(node.path("cluster")).unwrap();
        if let Some((stored, place)) = record {
            std::fs::copy(fixture(release, stored), node.path(place)).unwrap();
        }
        node.run();
        let laptop = Manager::from_files(&of_manager("cacert.pem"), &of_manager("privkey.pem"));
        if record.is_none() {
            assert_eq!(laptop.get(&node, "/v1/node").await.status(), StatusCode::OK);
            continue;
        }
        let luci = luci_of(release);
        let revocation = async {
            while luci.json(&node, "/v1/managers").await.to_string().contains("ccs of root on luci") {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        assert!(tokio::time::timeout(Duration::from_secs(60), revocation).await.is_ok(), "{record:?} has no effect");
        problem(laptop.get(&node, "/v1/node").await, 401, ProblemCode::NotPaired).await;
    }
}
