//! ricci on the state of earlier releases: a node stays paired through an upgrade, and every route and field is still
//! there.

use std::path::{Path, PathBuf};

use reqwest::StatusCode;

use crate::kept_api::missing_since;
use crate::support::{Manager, Node};

const RELEASES: [&str; 4] = ["0.1.0", "0.2.0", "0.3.0", "0.4.0"];

fn fixture(release: &str, name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/fixtures/released").join(release).join(name)
}

#[tokio::test]
async fn node_of_each_release_stays_paired_and_keeps_its_api() {
    for release in RELEASES {
        let mut node = Node::prepare();
        std::fs::create_dir(node.path("state")).unwrap();
        for entry in std::fs::read_dir(fixture(release, "node/var/lib/ricci")).unwrap() {
            let entry = entry.unwrap();
            // ricci must not start daemons, because this test has none.
            if entry.file_name() != "start-at-boot" {
                std::fs::copy(entry.path(), node.path("state").join(entry.file_name())).unwrap();
            }
        }
        node.run();
        let luci = Manager::from_files(
            &fixture(release, "luci-backup/client.crt"),
            &fixture(release, "luci-backup/client.key"),
        );
        assert_eq!(luci.get(&node, "/v1/node").await.status(), StatusCode::OK);
        let now = luci.json(&node, "/v1/openapi.json").await;
        let missing = missing_since(&fixture(release, "ricci-openapi.json"), &now);
        assert!(missing.is_empty(), "gone since {release}: {missing:#?}");
    }
}
