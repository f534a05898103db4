//! The review of a new folder, and its edits.

use model::conf::types::Conf;
use model::conf::{Document, apply, load_view};

use super::*;
use crate::setup::storage::{Disk, NodeFacts, NodeStorage, VolumeGroup};

const CONF: &str = "<cluster name='c' config_version='1'><clusternodes>\
    <clusternode name='n1' nodeid='1'><fence><method name='m'><device name='f'/></method></fence></clusternode>\
    <clusternode name='n2' nodeid='2'><fence><method name='m'><device name='f'/></method></fence></clusternode>\
    </clusternodes><fencedevices><fencedevice name='f' agent='fence_xvm'/></fencedevices>\
    <rm><service name='shop'><ip address='10.0.0.9'/><systemd name='shop' unit='shop.service'/></service></rm></cluster>";

fn conf() -> Conf {
    load_view(CONF).unwrap()
}

fn disk(id: &str, content: &[&str]) -> Disk {
    let content = content.iter().map(|it| (*it).to_owned()).collect();
    Disk {
        id: id.into(),
        name: "sdb".into(),
        link: None,
        size_bytes: 9 << 30,
        model: String::new(),
        content,
        users: Vec::new(),
        paths: 1,
    }
}

fn group(uuid: &str) -> VolumeGroup {
    let (name, uuid, system_id) = ("vg".into(), uuid.into(), String::new());
    VolumeGroup { name, uuid, size_bytes: 9 << 30, free_bytes: 2 << 30, system_id, shared: false, volumes: Vec::new() }
}

type Entries = &'static [(&'static str, &'static str)];
type Change = fn(&str, &mut NodeStorage, &mut FolderFacts);

/// The findings and changes as one text, and the layout.
fn review(entries: &[(&str, &str)], change: Change) -> (String, Option<Layout>) {
    review_with_owner(None, entries, change)
}

fn review_with_owner(owner: Option<&str>, entries: &[(&str, &str)], change: Change) -> (String, Option<Layout>) {
    let owner = owner.map(model::ids::NodeName::from);
    let mut all = serde_json::json!({"name": "shop", "mountpoint": "“/srv//shop/”", "size": "1g"});
    entries.iter().for_each(|(name, value)| all[name] = (*value).into());
    let wanted = match serde_json::from_value::<NewFolder>(all).unwrap().parse(&conf()) {
        Ok(wanted) => wanted,
        Err(invalid) => return (invalid.text.to_string(), None),
    };
    let mut survey = Survey::default();
    for (number, node) in [(1, "n1"), (2, "n2")] {
        let mut storage = NodeStorage {
            hostname: node.into(),
            addresses: vec![format!("10.0.0.{number}")],
            ..NodeStorage::default()
        };
        let mut facts = FolderFacts { file_room_bytes: Some(5 << 30), ..FolderFacts::default() };
        change(node, &mut storage, &mut facts);
        survey.storage.push(NodeFacts { name: node.into(), storage: Ok(storage) });
        survey.folders.insert(node.into(), Ok(facts));
    }
    let (review, layout) = review_folder(&wanted, &conf(), &survey, owner.as_ref(), 0);
    let texts = review.findings.iter().flat_map(|it| [&it.text, &it.remedy]).chain(&review.changes);
    (texts.map(|text| format!("{text}\n")).collect(), layout)
}

#[test]
fn space_is_never_a_disk_with_data_or_one_that_another_node_sees() {
    let cases: [(Change, Space); 6] = [
        (
            |node, it, _| (it.groups, it.disks) = (vec![group(node)], vec![disk(node, &[])]),
            Space::Volume { group: "vg".into() },
        ),
        (|node, it, _| it.disks = vec![disk(node, &[])], Space::Disk { id: "n1".into(), erase: false }),
        (|node, it, _| it.disks = vec![disk(node, &["xfs"])], Space::File),
        (|_, it, _| it.disks = vec![disk("san", &[])], Space::File),
        (|_, it, _| it.groups = vec![group("san")], Space::File),
        (|node, it, _| it.groups = vec![VolumeGroup { free_bytes: 1 << 29, ..group(node) }], Space::File),
    ];
    for (change, expected) in cases {
        let (said, layout) = review(&[], change);
        assert_eq!(layout.expect(&said).spaces.into_values().next(), Some(expected), "{said}");
    }
    let with_data: Change = |node, it, _| it.disks = vec![disk(&format!("{node}-b"), &["xfs"])];
    let (said, layout) = review(&[("space", "n1/n1-b")], with_data);
    assert!(layout.is_none() && said.contains("confirm by entering its ID: n1-b"), "{said}");
    assert!(review(&[("space", "n1/n1-b"), ("erase", "n1-b")], with_data).0.contains("Erase the disk n1-b of n1"));
}

#[test]
fn refusals_name_the_cause() {
    let cases: [(Entries, Change, &str); 8] = [
        (&[("mountpoint", "/var")], |_, _, _| {}, "/var is needed by the node's operating system"),
        (&[("mountpoint", "/srv/a\"; b")], |_, _, _| {}, "rename the folder"),
        (&[("size", "1M")], |_, _, _| {}, "at least 32M"),
        (&[("size", "5G")], |_, _, _| {}, "n1 has no volume group, empty disk or system disk with 5"),
        (&[], |_, _, it| it.bytes = 1 << 30, "to hold the files from n1"),
        (&[], |_, _, it| it.mounts = vec!["/srv/shop/nfs".into()], "mounted at /srv/shop/nfs"),
        (&[], |_, _, it| it.real_path = Some("/data/shop".into()), "Enter /data/shop instead"),
        (&[], |_, it, _| it.missing_modules = vec!["drbd".into()], "drbd"),
    ];
    for (entries, change, expected) in cases {
        let (said, layout) = review(entries, change);
        assert!(layout.is_none() && said.contains(expected), "{expected}: {said}");
    }
}

#[test]
fn service_runs_on_both_copies_and_after_the_removal_only_where_the_files_are() {
    let (said, layout) = review(&[], |node, _, it| it.bytes = if node == "n2" { 9000 } else { 4000 });
    assert!(said.contains("/srv/shop on n1 already contains files, which will be moved aside"), "{said}");
    let (service, layout) = (model::ids::ServiceName::parse("shop"), layout.unwrap());
    let nodes = |text: &str| {
        let conf = load_view(text).unwrap();
        let domain = conf.domains.iter().find(|it| it.restricted && Some(&it.name) == conf.services[0].domain.as_ref());
        Vec::from_iter(domain.unwrap().nodes.iter().map(|(node, _)| node.to_string()))
    };
    let edited = |text: &str, edits: &dyn Fn(&Document) -> Vec<model::conf::Edit>| {
        let mut document = Document::parse(text).0;
        for edit in edits(&document) {
            apply(&mut document, &edit).unwrap();
        }
        document.print()
    };
    let added = edited(CONF, &|document| edits::add(document, &service, &layout).unwrap());
    assert_eq!(find(&load_view(&added).unwrap(), "shop").unwrap().1, Some("/srv/shop"));
    assert_eq!((layout.source.as_str(), nodes(&added).len()), ("n2", 2));
    let removed = edited(&added, &|document| edits::remove(document, &service, "shop", &"n1".into()).unwrap());
    assert!(!removed.contains("drbd") && removed.contains("shop.service") && removed.contains("10.0.0.9"), "{removed}");
    assert_eq!(nodes(&removed), ["n1"]);
}

#[test]
fn owner_without_files_is_the_source_or_gets_a_warning() {
    assert_eq!(review_with_owner(Some("n2"), &[], |_, _, _| {}).1.unwrap().source.as_str(), "n2");
    let (said, _) = review_with_owner(Some("n2"), &[], |node, _, it| it.bytes = u64::from(node == "n1"));
    assert!(said.contains("/srv/shop is empty on n2, so the service will use the files from n1"), "{said}");
}
