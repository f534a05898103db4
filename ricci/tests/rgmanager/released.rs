//! Reads the state that rgmanager of earlier releases stored on a node: its configurations, intents and started
//! services, and the status that it published.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use engine::Intents;
use engine::database::SavedRoster;
use management::setup::folders::{self, Contents, DataState};
use rgmanager::files::{Files, Paths};
use rgmanager::started::Started;
use serde::Serialize;
use serde::de::DeserializeOwned;
use shared::conf::model::Service;
use shared::ids::{ConfVersion, NodeId, ServiceName, Time};
use shared::risks::AcceptedRisk;
use shared::status::ClusterStatus;
use shared::text::ServiceState;

#[path = "../../../engine/tests/it/kept_json.rs"]
mod kept_json;

/// Their fixtures show the same cluster. That of 0.3.0 has databases.
const RELEASES: [&str; 2] = ["0.1.0", "0.2.0"];

fn fixture(release: &str, name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/fixtures/released").join(release).join(name)
}

#[test]
fn configurations_and_intents_of_each_release_are_read_whole() {
    for release in RELEASES {
        let files = Files::open(Paths::below(&fixture(release, "node")));
        let versions = files.versions();
        assert_eq!(versions.iter().map(|(version, _)| version.0).collect::<Vec<_>>(), [1, 2, 3]);
        for (version, digest) in &versions {
            assert!(files.version(*version, digest).unwrap().is_some());
        }
        let conf = String::from_utf8(files.cluster_conf().unwrap().unwrap()).unwrap();
        let loaded = shared::conf::load(&conf);
        assert!(!loaded.has_errors(), "{:?}", loaded.findings);
        assert_eq!(loaded.conf.unwrap().version, ConfVersion(3));
        let intents: Intents = serde_json::from_slice(&files.intents().unwrap().unwrap()).unwrap();
        assert!(intents.services[&ServiceName::parse("broken")].disabled);
        assert!(intents.standby.contains(&NodeId(3)));
        assert_eq!(intents.proofs[&NodeId(2)]["power"].devices, ["bmc-node2"]);
    }
}

#[test]
fn services_started_by_each_release_are_known_to_their_successor() {
    for release in RELEASES {
        let started = Started::new(fixture(release, "node/run/cluster/started")).read();
        let tops = |name: &str| -> Vec<String> {
            let trees = &started[&ServiceName::parse(name)];
            trees.iter().flat_map(|service| &service.tree).map(|resource| resource.name.to_string()).collect()
        };
        assert_eq!(started.len(), 2);
        assert_eq!(tops("web"), ["ip:10.77.0.100/24", "apache:www"]);
        assert_eq!(tops("second"), ["ip:10.77.0.110/24", "systemd:cache"][..if release == "0.1.0" { 1 } else { 2 }]);
    }
}

#[test]
fn status_of_each_release_is_read_whole() {
    for release in RELEASES {
        let text = std::fs::read_to_string(fixture(release, "status.json")).unwrap();
        let status: ClusterStatus = serde_json::from_str(&text).unwrap();
        let states: BTreeMap<&str, ServiceState> =
            status.services.iter().map(|service| (service.name.as_str(), service.state)).collect();
        let expected = [
            ("service:broken", ServiceState::Disabled),
            ("service:second", ServiceState::Started),
            ("service:web", ServiceState::Started),
        ];
        assert_eq!(states, BTreeMap::from(expected));
        assert_eq!(status.nodes.len(), 3);
    }
}

#[test]
fn node_of_0_3_0_is_read_whole() {
    let files = Files::open(Paths::below(&fixture("0.3.0", "node")));
    assert_eq!(files.versions().iter().map(|(version, _)| version.0).collect::<Vec<_>>(), Vec::from_iter(1..=10));
    let loaded = shared::conf::load(&String::from_utf8(files.cluster_conf().unwrap().unwrap()).unwrap());
    assert!(!loaded.has_errors(), "{:?}", loaded.findings);
    let intents: Intents = serde_json::from_slice(&files.intents().unwrap().unwrap()).unwrap();
    assert!(intents.services[&ServiceName::parse("api")].disabled && intents.standby.contains(&NodeId(3)));
    assert_eq!(intents.proofs[&NodeId(2)]["power"].devices, ["bmc-node2"]);
    let started = Started::new(fixture("0.3.0", "node/run/cluster/started")).read();
    assert_eq!(started.keys().map(ServiceName::as_str).collect::<Vec<_>>(), ["service:reports", "service:web"]);

    let read = |name: &str| std::fs::read_to_string(fixture("0.3.0", name)).unwrap();
    let status: ClusterStatus = serde_json::from_str(&read("status.json")).unwrap();
    for (database, term, primary) in [("orders", 3, 1), ("reports", 2, 2), ("sessions", 3, 1)] {
        let saved: SavedRoster =
            serde_json::from_str(&read(&format!("node/var/lib/cluster/databases/{database}.roster"))).unwrap();
        let again = serde_json::to_value(saved).unwrap();
        assert_eq!([&again["roster"]["term"], &again["roster"]["primary"]], [term, primary], "{database}");
        assert_eq!(status.service(&ServiceName::parse(database)).unwrap().database.as_ref().unwrap().copies.len(), 3);
    }
}

#[test]
fn node_of_0_4_0_is_read_whole() {
    assert_node_is_read_whole("0.4.0", "/var/files");
}

#[test]
fn node_of_d291225a_is_read_whole() {
    let release = "d291225a";
    assert_node_is_read_whole(release, "/var/opt/files");
    read_whole::<node::compose::Record>(release, "node/run/cluster/compose/shop.record");

    let intents: Intents = read_whole(release, "node/var/lib/cluster/intents.json");
    let risks = AcceptedRisk::all(&intents.attributes.cluster, Time(0));
    assert_eq!(
        Vec::from_iter(risks.iter().map(|risk| (&*risk.key, &*risk.by, &*risk.reason, risk.until.0))),
        [
            ("fencing-untested/node1, node2", "admin", "tested in the next window", 1_824_641_468_934),
            ("weak-point/domain/east", "root", "only node1 has the dongle", 1_830_343_864_249),
        ]
    );

    let folder = Contents::read(&std::fs::read(fixture(release, "folder-superblock")).unwrap());
    assert_eq!((folder.id.as_str(), folder.state), ("de03ef76a52b4ac793ac7573a0b87a84", DataState::Served));
}

fn assert_node_is_read_whole(release: &str, mountpoint: &str) {
    let files = Files::open(Paths::below(&fixture(release, "node")));
    let stored = std::fs::read_dir(fixture(release, "node/var/lib/cluster/conf")).unwrap();
    assert_eq!(files.versions().len(), stored.count());
    for (version, digest) in files.versions() {
        let name = format!("node/var/lib/cluster/conf/{}-{digest}.conf", version.0);
        let loaded = shared::conf::load(&read(release, &name));
        assert!(!loaded.has_errors(), "{name}: {:?}", loaded.findings);
    }
    let intents: Intents = read_whole(release, "node/var/lib/cluster/intents.json");
    assert!(intents.services[&ServiceName::parse("broken")].disabled && intents.standby.contains(&NodeId(3)));
    read_whole::<SavedRoster>(release, "node/var/lib/cluster/databases/reports.roster");
    let status: ClusterStatus = read_whole(release, "status.json");
    assert_eq!(status.service(&ServiceName::parse("files")).unwrap().folders.len(), 1);

    let conf = shared::conf::load(&read(release, "node/etc/cluster/cluster.conf")).conf.unwrap();
    let started = Started::new(fixture(release, "node/run/cluster/started")).read();
    for name in ["files", "reports", "shop", "web"].map(ServiceName::parse) {
        let tops = |service: &Service| Vec::from_iter(service.tree.iter().map(|resource| resource.name.to_string()));
        assert_eq!(tops(&started[&name][0]), tops(conf.service(&name).unwrap()));
    }
    assert_eq!(folders::find(&conf, "files").unwrap().0.name.as_str(), "service:files");
    assert_eq!(folders::mountpoint_of(&read(release, "node/etc/drbd.d/files.res")), Some(mountpoint));
}

fn read(release: &str, name: &str) -> String {
    std::fs::read_to_string(fixture(release, name)).expect(name)
}

fn read_whole<T: Serialize + DeserializeOwned>(release: &str, name: &str) -> T {
    let text = read(release, name);
    let read = serde_json::from_str(&text).expect(name);
    kept_json::assert_kept(&serde_json::from_str(&text).expect(name), &serde_json::to_value(&read).expect(name));
    read
}
