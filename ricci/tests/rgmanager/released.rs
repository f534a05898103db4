//! Reads the state that rgmanager of earlier releases stored on a node: its configurations, intents and started
//! services, and the status that it published.

use std::path::{Path, PathBuf};

use engine::Intents;
use engine::database::SavedRoster;
use management::setup::databases::backups::Writer;
use management::setup::folders::{self, Contents, DataState};
use model::agents::servers;
use model::conf::services::compose::Application;
use model::conf::types::{Conf, Service};
use model::ids::{ConfVersion, NodeId, ServiceName, Time};
use model::rhel6_text::ServiceState;
use model::status::ClusterStatus;
use model::status::risks::AcceptedRisk;
use node::applications::compose;
use node::conf::store::{Files, Paths};
use node::databases;
use node::service_files::store::Store;
use node::service_files::version::Content;
use node::started_services::StartRecords;
use ricci::service_files::local::replica::Replica;
use serde::Serialize;
use serde::de::DeserializeOwned;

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
        let loaded = model::conf::load(&conf);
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
        let started = StartRecords::new(fixture(release, "node/run/cluster/started")).read();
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
fn status_of_the_newest_release_is_read_whole() {
    let status: ClusterStatus = read_whole("62508c84", "status.json");
    let state = |name| status.service(&ServiceName::parse(name)).unwrap().state;
    assert_eq!(["broken", "web"].map(state), [ServiceState::Disabled, ServiceState::Started]);
    assert_eq!(status.service(&ServiceName::parse("reports")).unwrap().database.as_ref().unwrap().copies.len(), 2);
    let status: ClusterStatus = read_whole("62508c84", "folder/status.json");
    assert_eq!(status.service(&ServiceName::parse("files")).unwrap().folders.len(), 1);
}

#[test]
fn node_of_0_3_0_is_read_whole() {
    let files = Files::open(Paths::below(&fixture("0.3.0", "node")));
    assert_eq!(files.versions().iter().map(|(version, _)| version.0).collect::<Vec<_>>(), Vec::from_iter(1..=10));
    let loaded = model::conf::load(&String::from_utf8(files.cluster_conf().unwrap().unwrap()).unwrap());
    assert!(!loaded.has_errors(), "{:?}", loaded.findings);
    let intents: Intents = serde_json::from_slice(&files.intents().unwrap().unwrap()).unwrap();
    assert!(intents.services[&ServiceName::parse("api")].disabled && intents.standby.contains(&NodeId(3)));
    assert_eq!(intents.proofs[&NodeId(2)]["power"].devices, ["bmc-node2"]);
    let started = StartRecords::new(fixture("0.3.0", "node/run/cluster/started")).read();
    assert_eq!(started.keys().map(ServiceName::as_str).collect::<Vec<_>>(), ["service:reports", "service:web"]);

    let read = |name: &str| std::fs::read_to_string(fixture("0.3.0", name)).unwrap();
    for (database, term, primary) in [("orders", 3, 1), ("reports", 2, 2), ("sessions", 3, 1)] {
        let saved: SavedRoster =
            serde_json::from_str(&read(&format!("node/var/lib/cluster/databases/{database}.roster"))).unwrap();
        let again = serde_json::to_value(saved).unwrap();
        assert_eq!([&again["roster"]["term"], &again["roster"]["primary"]], [term, primary], "{database}");
    }
}

#[test]
fn node_of_0_4_0_is_read_whole() {
    assert_node_is_read_whole("0.4.0", &["files", "reports", "shop", "web"]);
    assert_folder_is_read("0.4.0", "node", "/var/files");
}

#[test]
fn node_of_d291225a_is_read_whole() {
    let release = "d291225a";
    assert_node_is_read_whole(release, &["files", "reports", "shop", "web"]);
    assert_folder_is_read(release, "node", "/var/opt/files");
    read_whole::<compose::ComposeRecord>(release, "node/run/cluster/compose/shop.record");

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

#[test]
fn node_of_53b4085d_is_read_whole() {
    let release = "53b4085d";
    assert_node_is_read_whole(release, &["reports", "web"]);
    let servers = servers::all_of(&conf_of(release, "node"));
    let guarded = Vec::from_iter(servers.iter().filter(|server| server.is_guarded).map(|server| &*server.unit));
    assert_eq!(guarded, ["mailer.service", "nginx.service"]);

    let intents: Intents = read_whole(release, "node/var/lib/cluster/intents.json");
    let risks = AcceptedRisk::all(&intents.attributes.cluster, Time(0));
    assert_eq!(
        Vec::from_iter(risks.iter().map(|risk| (&*risk.key, &*risk.by, &*risk.reason, risk.until.0))),
        [
            (
                "failover/service:mailer/node1/last-start-eace9327",
                "root",
                "node1 gets its spool next week",
                1_824_902_280_575
            ),
            ("fencing-untested/node1, node2", "admin", "tested in the next window", 1_824_641_468_934),
        ]
    );

    let data = databases::contents(&fixture(release, "node/var/lib/postgresql/15/main"), || false);
    assert_eq!(data, databases::Contents::Managed { database: "reports".to_owned() });
    let writer: Writer =
        read_whole(release, "node/srv/backup/archive/reports/15-1/rgmanager-writer-1798981981989.json");
    assert_eq!((writer.node.as_str(), writer.timeline), ("node1", 5));
}

#[test]
fn file_versions_of_53b4085d_are_listed_and_readable() {
    let node = fixture("53b4085d", "node");
    let socket = node.join("run/cluster/rgmanager.sk");
    let store = Store::new(&node.join("var/lib/cluster"), &socket, &ServiceName::parse("web"));
    let replica = Replica::open(store.clone(), "node1".into()).unwrap();
    let history = replica.history();
    let mut listed = Vec::new();
    for about in &history.versions {
        let version = replica.version(&about.id).unwrap();
        let stored = read("53b4085d", &format!("node/var/lib/cluster/files/service:web/versions/{}", about.id));
        kept_json::assert_kept(&serde_json::from_str(&stored).unwrap(), &serde_json::to_value(&version).unwrap());
        assert_eq!(version.tree["/etc/shop/current"].content, Content::Link("shop.conf".to_owned()));
        let file = &version.tree["/etc/shop/shop.conf"];
        assert_eq!((file.mode, &*file.user, &*file.group), (0o640, "root", "www-data"));
        let text = String::from_utf8(store.content(file.digest().unwrap()).unwrap()).unwrap();
        listed.push((about.id.as_str(), about.was_replaced, text));
    }
    let expected = [
        ("3-8ee212fc", false, "greeting = first\n"),
        ("2-c40e3f78", true, "greeting = second\n"),
        ("2-dd218ae6", false, "greeting = second\n"),
        ("1-59411510", false, "greeting = first\n"),
        ("0-b8dada5a", true, "greeting = own\n"),
    ];
    assert_eq!(listed, expected.map(|(id, was_replaced, text)| (id, was_replaced, text.to_owned())));
    assert_eq!(history.current.as_deref(), Some(expected[0].0));
    let conf = conf_of("53b4085d", "node");
    assert_eq!(replica.current().unwrap().files, conf.service(&ServiceName::parse("web")).unwrap().files);
}

#[test]
fn application_of_53b4085d_keeps_its_store_and_record() {
    let conf = conf_of("53b4085d", "application");
    let shop = Application::all_of(conf.service(&ServiceName::parse("shop")).unwrap()).next().unwrap();
    assert_eq!(shop.volumes_folder(), "/srv/shop.cluster/shop/volumes");
    assert_eq!(read("53b4085d", &format!("application{}/shop_uploads/1", shop.volumes_folder())), "1\n");
    let record: compose::ComposeRecord = read_whole("53b4085d", "application/run/cluster/compose/shop.record");
    assert_eq!(Vec::from_iter(record.parts.keys()), ["web", "worker"]);
}

#[test]
fn node_of_62508c84_is_read_whole() {
    let release = "62508c84";
    assert_node_is_read_whole(release, &["cache", "reports", "web"]);
    let conf = conf_of(release, "node");
    assert_eq!(conf.service(&ServiceName::parse("reports")).unwrap().data_id, Some(1_799_456_881_045));
    assert!(conf.service(&ServiceName::parse("cache")).unwrap().skips_fencing);
    let data = databases::contents(&fixture(release, "node/var/lib/postgresql/15/main"), || false);
    assert_eq!(data, databases::Contents::Managed { database: "reports".to_owned() });
    read_whole::<Writer>(release, "node/srv/backup/archive/reports/15-1/rgmanager-writer-1799456881045.json");

    let node = fixture(release, "node");
    let socket = node.join("run/cluster/rgmanager.sk");
    let store = Store::new(&node.join("var/lib/cluster"), &socket, &ServiceName::parse("web"));
    let replica = Replica::open(store.clone(), "node1".into()).unwrap();
    let contents = replica.history().versions.into_iter().map(|about| {
        let version = replica.version(&about.id).unwrap();
        String::from_utf8(store.content(version.tree["/etc/shop/shop.conf"].digest().unwrap()).unwrap()).unwrap()
    });
    assert_eq!(Vec::from_iter(contents), ["greeting = second\n", "greeting = first\n"]);
}

#[test]
fn folder_of_62508c84_keeps_its_identity() {
    let release = "62508c84";
    assert_folder_is_read(release, "folder", "/srv/files");
    let folder = Contents::read(&std::fs::read(fixture(release, "folder/superblock")).unwrap());
    assert_eq!((folder.id.as_str(), folder.state), ("d7bc4251148949b082089e0af1d83159", DataState::Served));
}

fn assert_node_is_read_whole(release: &str, running: &[&str]) {
    let files = Files::open(Paths::below(&fixture(release, "node")));
    let stored = std::fs::read_dir(fixture(release, "node/var/lib/cluster/conf")).unwrap();
    assert_eq!(files.versions().len(), stored.count());
    for (version, digest) in files.versions() {
        let name = format!("node/var/lib/cluster/conf/{}-{digest}.conf", version.0);
        let loaded = model::conf::load(&read(release, &name));
        assert!(!loaded.has_errors(), "{name}: {:?}", loaded.findings);
    }
    let intents: Intents = read_whole(release, "node/var/lib/cluster/intents.json");
    assert!(intents.services[&ServiceName::parse("broken")].disabled && intents.standby.contains(&NodeId(3)));
    read_whole::<SavedRoster>(release, "node/var/lib/cluster/databases/reports.roster");

    let conf = conf_of(release, "node");
    let started = StartRecords::new(fixture(release, "node/run/cluster/started")).read();
    for name in running.iter().copied().map(ServiceName::parse) {
        let tops = |service: &Service| Vec::from_iter(service.tree.iter().map(|resource| resource.name.to_string()));
        assert_eq!(tops(&started[&name][0]), tops(conf.service(&name).unwrap()));
    }
}

fn assert_folder_is_read(release: &str, root: &str, mountpoint: &str) {
    assert_eq!(folders::find(&conf_of(release, root), "files").unwrap().0.name.as_str(), "service:files");
    assert_eq!(folders::mountpoint_of(&read(release, &format!("{root}/etc/drbd.d/files.res"))), Some(mountpoint));
}

fn conf_of(release: &str, root: &str) -> Conf {
    model::conf::load(&read(release, &format!("{root}/etc/cluster/cluster.conf"))).conf.unwrap()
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
