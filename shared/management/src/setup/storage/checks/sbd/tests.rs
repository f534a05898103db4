//! A failing case for each check of SBD, and the steps and edits of a setup.

use super::*;
use crate::setup::storage::sbd::{CONTENT, Slot};
use crate::setup::storage::{Disk, Plan, Step, check, check_edits, compare, edits, stages};
use crate::wire::severity::Severity;
use model::conf::edit::apply_all;
use model::conf::load;

const CONF: &str = r#"<cluster name="c" config_version="1"><cman two_node="1" expected_votes="1"/><clusternodes>
<clusternode name="node1" nodeid="1"/><clusternode name="node2" nodeid="2"/></clusternodes></cluster>"#;
const PATH: &str = "/dev/disk/by-id/wwn-a";

type Damage = fn(&mut NodeStorage);

fn new() -> NewSbd {
    NewSbd { disks: vec!["a".into()], timeout_s: 15, erase: Vec::new(), softdog: false }
}

fn sbd(storage: &mut NodeStorage) -> &mut NodeSbd {
    storage.sbd.as_mut().unwrap()
}

/// Two nodes before or after the setup; `damage` applies to node2.
fn nodes(is_set_up: bool, damage: Damage) -> Vec<NodeFacts> {
    let node = |(name, number): (&str, u32)| {
        let slot = |number: u32| Slot { number, name: format!("node{}", number + 1), message: "clear".into() };
        let slots = vec![slot(0), slot(1)];
        let header = SbdDisk { paths: vec![PATH.into()], timeout_s: 15, msgwait_s: 30, slots, watched: Some(number) };
        let disk = Disk {
            id: "a".into(),
            name: "sda".into(),
            link: Some(PATH.into()),
            size_bytes: 8 << 20,
            model: String::new(),
            content: Vec::from_iter(is_set_up.then(|| CONTENT.to_owned())),
            users: Vec::new(),
            paths: 1,
        };
        let sbd = NodeSbd {
            disks: Vec::from_iter(is_set_up.then_some(header)),
            is_running: is_set_up,
            is_armed: is_set_up,
            watchdog: Some("iTCO_wdt".into()),
            ..NodeSbd::default()
        };
        let mut storage = NodeStorage { disks: vec![disk], sbd: Some(sbd), ..NodeStorage::default() };
        if number == 1 {
            damage(&mut storage);
        }
        NodeFacts { name: name.into(), storage: Ok(storage) }
    };
    [("node1", 0), ("node2", 1)].map(node).into()
}

fn errors(findings: Vec<Finding>) -> Vec<String> {
    findings.into_iter().filter(|one| one.severity == Severity::Error).map(|one| one.text.to_string()).collect()
}

fn refusals(new: NewSbd, nodes: &[NodeFacts], conf: &str) -> Vec<String> {
    errors(check(&Plan::SetUpSbd(new), nodes, &load(conf).conf.unwrap()))
}

fn configured() -> String {
    let mut document = load(CONF).document;
    let changes = edits(&Plan::SetUpSbd(new()), &document, &nodes(true, |_| {})).unwrap();
    apply_all(&mut document, &changes).unwrap();
    document.print()
}

#[test]
fn setup_is_refused_with_the_cause() {
    assert_eq!(refusals(new(), &nodes(false, |_| {}), CONF), [""; 0]);
    let cases: [(Damage, &str); 11] = [
        (|s| s.sbd = None, "SBD needs a newer ricci on node2"),
        (|s| s.missing = vec!["fence_sbd".into()], "fence_sbd is not installed on node2"),
        (|s| s.disks.clear(), "node2 does not see the disk a"),
        (|s| s.disks[0].content = vec!["xfs".into()], "The disk a contains data: xfs"),
        (|s| s.disks[0].content = vec![CONTENT.into()], "The disk a contains data: SBD"),
        (|s| s.disks[0].link = None, "The disk a does not have the same name"),
        (|s| sbd(s).is_running = true, "sbd already runs on node2 with other settings"),
        (|s| *sbd(s) = NodeSbd { is_virtual: true, ..NodeSbd::default() }, "node2 is a virtual machine without"),
        (
            |s| *sbd(s) = NodeSbd { is_virtual: true, watchdog: Some("iTCO_wdt".into()), ..NodeSbd::default() },
            "sbd would use the built-in watchdog of the virtual machine node2",
        ),
        (
            |s| *sbd(s) = NodeSbd { is_virtual: true, watchdog: Some("i6300ESB timer".into()), ..NodeSbd::default() },
            "node2 is a virtual machine, and its watchdog stops while it is paused",
        ),
        (|s| sbd(s).watchdog = Some("iamt_wdt".into()), "sbd would use the watchdog of Intel AMT on node2"),
    ];
    for (damage, expected) in cases {
        let found = refusals(new(), &nodes(false, damage), CONF);
        assert!(matches!(&found[..], [only] if only.starts_with(expected)), "{expected}: {found:?}");
    }
    let with_watchdog = CONF.replace("</cluster>", "<rm watchdog='/dev/watchdog'/></cluster>");
    for (new, conf, expected) in [
        (NewSbd { disks: vec!["a".into(); 3], ..new() }, CONF, "SBD needs one disk or three different disks"),
        (NewSbd { timeout_s: 4, ..new() }, CONF, "4 s is not a valid timeout for SBD"),
        (new(), &with_watchdog, "SBD needs the watchdog device for itself, but rgmanager already uses it"),
        (new(), &configured().replace("wwn-a", "wwn-b"), "The cluster already has the fence device sbd"),
    ] {
        assert_eq!(refusals(new, &nodes(false, |_| {}), conf), [expected]);
    }
    let erase = NewSbd { erase: vec!["a".into()], ..new() };
    assert_eq!(refusals(erase, &nodes(true, |_| {}), CONF), ["The disk a is in use on node1: sbd"]);
}

#[test]
fn no_disk_is_written_until_every_node_is_ready_and_a_repetition_keeps_the_header() {
    let kinds = |nodes: &[NodeFacts]| -> Vec<String> {
        let name = |(node, step): &(NodeName, Step)| {
            format!("{node} {}", serde_json::to_value(step).unwrap()["step"].as_str().unwrap())
        };
        let stages = stages(&Plan::SetUpSbd(new()), nodes);
        stages.iter().map(|stage| stage.iter().map(name).collect::<Vec<_>>().join(", ")).collect()
    };
    let (prepare, start) = ("node1 prepare-sbd, node2 prepare-sbd", ["node1 start-sbd", "node2 start-sbd"]);
    assert_eq!(kinds(&nodes(false, |_| {})), [prepare, "node1 format-sbd", start[0], start[1]]);
    let added = nodes(true, |s| (sbd(s).is_running, sbd(s).disks[0].watched) = (false, None));
    assert_eq!(kinds(&added), [prepare, start[0], start[1]]);
    assert_eq!(refusals(new(), &added, &configured()), [""; 0]);
    let plan = Plan::SetUpSbd(new());
    assert_eq!(errors(compare(&plan, &added)), ["sbd is not running on node2: fencing would not reset the node"]);
}

#[test]
fn setup_adds_one_device_and_a_method_for_each_node_once() {
    let (plan, nodes, text) = (Plan::SetUpSbd(new()), nodes(true, |_| {}), configured());
    assert_eq!(check_edits(&plan, &load(CONF), &nodes), []);
    let loaded = load(&text);
    assert_eq!(edits(&plan, &loaded.document, &nodes).unwrap(), []);
    let conf = loaded.conf.unwrap();
    let used = SbdUse { device: "sbd", disks: vec![PATH], slot: "node2", power_timeout_s: 45 };
    assert_eq!((SbdUse::of_node(&conf.nodes[1]), used.msgwait_s()), (Some(used.clone()), 30));
    assert_eq!(text.matches("delay=").count(), 1, "{text}");
    assert_eq!(check_sbd(&nodes, &conf), []);
}

#[test]
fn daemon_slots_and_timeouts_are_checked() {
    let conf = load(&configured()).conf.unwrap();
    let cases: [(Damage, &str); 8] = [
        (|s| sbd(s).is_running = false, "sbd is not running on node2"),
        (|s| sbd(s).is_armed = false, "sbd on node2 has no watchdog"),
        (|s| sbd(s).watches_pacemaker = true, "sbd on node2 is configured for Pacemaker"),
        (|s| sbd(s).disks.clear(), "node2 cannot read an SBD header"),
        (|s| sbd(s).disks[0].slots.truncate(1), "node2 has no message slot"),
        (|s| sbd(s).disks[0].watched = Some(0), "sbd on node2 is not watching the message slot node2"),
        (|s| sbd(s).disks[0].msgwait_s = 29, "msgwait on"),
        (|s| sbd(s).disks[0].msgwait_s = 45, "Fencing will always fail"),
    ];
    for (damage, expected) in cases {
        let found = errors(check_sbd(&nodes(true, damage), &conf));
        assert!(matches!(&found[..], [only] if only.starts_with(expected)), "{expected}: {found:?}");
    }
}
