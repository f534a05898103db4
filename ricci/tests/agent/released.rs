//! ricci on the state of earlier releases: a node stays paired through an upgrade, and every route and field is still
//! there.

use std::path::{Path, PathBuf};

use reqwest::StatusCode;

use crate::kept_api::missing_since;
use crate::support::{Manager, Node};

#[path = "../../../engine/tests/it/kept_json.rs"]
mod kept_json;

const RELEASES: [&str; 5] = ["0.1.0", "0.2.0", "0.3.0", "0.4.0", "d291225a"];

fn fixture(release: &str, name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/fixtures/released").join(release).join(name)
}

#[tokio::test]
async fn node_of_each_release_stays_paired_and_keeps_its_api() {
    for release in RELEASES {
        let mut node = Node::prepare();
        let mut copy = std::process::Command::new("cp");
        assert!(
            copy.arg("-rT")
                .arg(fixture(release, "node/var/lib/ricci"))
                .arg(node.path("state"))
                .status()
                .unwrap()
                .success()
        );
        // ricci must not start daemons, because this test has none.
        let _ = std::fs::remove_file(node.path("state/start-at-boot"));
        node.run();
        let luci = Manager::from_files(
            &fixture(release, "luci-backup/client.crt"),
            &fixture(release, "luci-backup/client.key"),
        );
        assert_eq!(luci.get(&node, "/v1/node").await.status(), StatusCode::OK);
        let now = luci.json(&node, "/v1/openapi.json").await;
        let missing = missing_since(&fixture(release, "ricci-openapi.json"), &now);
        assert!(missing.is_empty(), "gone since {release}: {missing:#?}");
        for task in std::fs::read_dir(fixture(release, "node/var/lib/ricci/tasks")).into_iter().flatten() {
            let before: serde_json::Value =
                serde_json::from_slice(&std::fs::read(task.unwrap().path()).unwrap()).unwrap();
            let now = luci.json(&node, &format!("/v1/tasks/{}", before["id"].as_str().unwrap())).await;
            kept_json::assert_kept(&before, &now);
        }
    }
}
