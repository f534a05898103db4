//! Tests of `views::storage::pages`.

use management::setup::storage::NodeFacts;
use serde_json::json;
use views::storage::pages::{VolumeForm, volume_lines};

#[test]
fn gfs2_is_offered_only_if_the_distribution_has_it() {
    let offered = |platform: &str| {
        let storage = serde_json::from_value(json!({ "platform": platform, "missing": ["mkfs.gfs2"] })).unwrap();
        VolumeForm::default().for_nodes([&storage].into_iter()).file_systems()
    };
    assert_eq!(offered("enterprise-linux9"), ["ext4", "xfs", "gfs2"]);
    assert_eq!(offered("enterprise-linux10"), ["ext4", "xfs"]);
}

#[test]
fn last_node_shows_the_volumes_of_services_but_not_its_own() {
    let group = |name| {
        let volume = json!({ "name": "data", "uuid": name, "size_bytes": 1, "active": true });
        json!({ "name": name, "uuid": name, "size_bytes": 1, "free_bytes": 0, "volumes": [volume] })
    };
    let storage = serde_json::from_value(json!({ "groups": [group("system"), group("web")] })).unwrap();
    let nodes =
        [("a", Ok(storage)), ("b", Err("down".into()))].map(|(name, storage)| NodeFacts { name: name.into(), storage });
    let text = "<cluster name='c' config_version='1'><rm><service name='web'>\
                <fs name='d' device='/dev/web/data' mountpoint='/srv'/></service></rm></cluster>";
    let lines = volume_lines(&nodes, model::conf::load(text).conf.as_ref());
    assert_eq!(lines.iter().map(|line| line.group.as_str()).collect::<Vec<_>>(), ["web"]);
}
