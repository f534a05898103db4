//! A failing case for each check, and the steps and edits of plans that pass.

use super::*;
use crate::setup::storage::drbd::{Condition, Resource};
use crate::setup::storage::{Disk, FileSystem, NewDrbd, Session, Step, Volume, VolumeGroup, stages};
use model::agents::programs::Platform;
use model::ids::ServiceName;

const CONF: &str = r#"<cluster name="c" config_version="1"><clusternodes>
<clusternode name="node1" nodeid="1"><fence><method name="m"><device name="f"/></method></fence></clusternode>
<clusternode name="node2" nodeid="2"><fence><method name="m"><device name="f"/></method></fence></clusternode></clusternodes>
<fencedevices><fencedevice name="f" agent="fence_x"/></fencedevices>
<rm><service name="web"><ip address="10.0.0.9"/></service></rm></cluster>"#;

fn storage(initiator: &str) -> NodeStorage {
    let disk = Disk {
        id: "0x6001".into(),
        name: "sda".into(),
        link: Some("/dev/disk/by-id/wwn-0x6001".into()),
        size_bytes: 1 << 30,
        model: String::new(),
        content: Vec::new(),
        users: Vec::new(),
        paths: 1,
    };
    NodeStorage { initiator: Some(initiator.into()), disks: vec![disk], ..NodeStorage::default() }
}

fn nodes() -> Vec<NodeFacts> {
    ["node1", "node2"].map(|name| NodeFacts { name: name.into(), storage: Ok(storage(name)) }).into()
}

fn of(nodes: &mut [NodeFacts], place: usize) -> &mut NodeStorage {
    nodes[place].storage.as_mut().unwrap()
}

pub(super) fn create() -> Plan {
    Plan::CreateVolume {
        disk: "0x6001".into(),
        group: "web".into(),
        volume: "data".into(),
        size_mb: None,
        file_system: FileSystem::Ext4,
        mountpoint: "/srv/web".into(),
        service: Some(ServiceName::parse("web")),
        erase: None,
        mmp: false,
    }
}

fn grow(add_mb: u64) -> Plan {
    Plan::GrowVolume { group: "web".into(), volume: "data".into(), add_mb }
}

fn log_in() -> Plan {
    Plan::LogIn { portal: "10.0.0.3".into(), target: "iqn.2026-01.org:disk".into(), user: None }
}

fn group(active: bool) -> VolumeGroup {
    let volume = Volume { name: "data".into(), uuid: "v".into(), size_bytes: 1 << 29, active };
    VolumeGroup {
        name: "web".into(),
        uuid: "g".into(),
        size_bytes: 1 << 30,
        free_bytes: 1 << 29,
        system_id: "node1".into(),
        shared: false,
        volumes: vec![volume],
    }
}

fn texts(plan: &Plan, nodes: &[NodeFacts]) -> Vec<String> {
    let conf = conf::load(CONF).conf.unwrap();
    let errors = check(plan, nodes, &conf).into_iter().filter(|finding| finding.severity == Severity::Error);
    errors.map(|finding| finding.text.to_string()).collect()
}

#[test]
fn sound_storage_has_no_findings() {
    for plan in [create(), log_in()] {
        assert_eq!(texts(&plan, &nodes()), Vec::<String>::new());
    }
}

#[test]
fn each_condition_on_a_node_has_a_finding() {
    type Damage = fn(&mut NodeStorage);
    let table: [(Damage, &str); 10] = [
        (|s| s.hostname = "localhost".into(), "The host name of node2 is not unique: localhost"),
        (|s| s.disks.clear(), "node2 does not see the disk 0x6001"),
        (|s| s.disks[0].size_bytes = 1 << 29, "The size of the disk 0x6001 is 1024 MB on node1, but 512 MB on node2"),
        (|s| s.disks[0].users = vec!["/mnt".into()], "The disk 0x6001 is in use on node2: /mnt"),
        (|s| s.disks[0].paths = 2, "The disk 0x6001 appears as 2 separate devices on node2"),
        (|s| s.disks[0].content = vec!["xfs".into()], "The disk 0x6001 contains data: xfs"),
        (|s| s.groups = vec![group(false)], "node2 already has a volume group named web"),
        (|s| s.fstab = vec!["/srv/web".into()], "/srv/web is in /etc/fstab of node2"),
        (|s| s.missing = vec!["lvm".into()], "lvm is not installed on node2"),
        (|s| s.missing = vec!["mkfs.ext4".into()], "mkfs.ext4 is not installed on node2"),
    ];
    for (damage, expected) in table {
        let mut nodes = nodes();
        damage(of(&mut nodes, 1));
        assert_eq!(texts(&create(), &nodes), [expected]);
    }
}

#[test]
fn data_is_erased_only_if_the_disk_is_named_and_unused() {
    let mut nodes = nodes();
    of(&mut nodes, 1).disks[0].content = vec!["xfs".into()];
    let erase = |name: &str| match create() {
        Plan::CreateVolume { disk, group, volume, size_mb, file_system, mountpoint, service, .. } => {
            let erase = Some(name.to_owned());
            Plan::CreateVolume { disk, group, volume, size_mb, file_system, mountpoint, service, erase, mmp: false }
        }
        other => other,
    };
    // The node may find data that its report did not show, so the step must not accept a wrong name either.
    let may_erase = |name| matches!(stages(&erase(name), &nodes)[1][0].1, Step::CreateVolume { erase: true, .. });
    assert_eq!(["sda", "0x6001"].map(may_erase), [false, true]);
    assert_eq!(texts(&erase("sda"), &nodes).len(), 1);
    assert_eq!(texts(&erase("0x6001"), &nodes).len(), 0);
    of(&mut nodes, 0).disks[0].users = vec!["/data".into()];
    assert_eq!(texts(&erase("0x6001"), &nodes), ["The disk 0x6001 is in use on node1: /data"]);
}

#[test]
fn volumes_need_fence_methods_and_unused_names() {
    let without_fencing = CONF.replacen("<method name=\"m\"><device name=\"f\"/></method>", "", 1);
    let conf = conf::load(&without_fencing).conf.unwrap();
    let findings = check(&create(), &nodes(), &conf);
    assert!(findings[0].text.to_string().starts_with("node1 has no fence method"), "{findings:?}");
    let used = CONF.replace("<ip ", "<fs name=\"x\" device=\"/dev/x\" mountpoint=\"/srv/web\"/><ip ");
    let findings = check(&create(), &nodes(), &conf::load(&used).conf.unwrap());
    assert_eq!(findings[0].text.to_string(), "/srv/web is already used by service:web");
}

#[test]
fn words_that_programs_would_misread_are_refused() {
    let plan = Plan::GrowVolume { group: "-f".into(), volume: "a b".into(), add_mb: 1 };
    assert_eq!(
        texts(&plan, &nodes())[..2],
        ["-f", "a b"].map(|word| format!("“{word}” is not a valid name, address or path"))
    );
}

#[test]
fn node_with_the_initiator_name_of_another_gets_its_own_unless_it_is_logged_in() {
    let mut nodes = nodes();
    of(&mut nodes, 1).initiator = Some("node1".into());
    assert_eq!(texts(&log_in(), &nodes).len(), 0);
    let renamed: Vec<bool> = stages(&log_in(), &nodes)[0]
        .iter()
        .map(|(_, step)| matches!(step, Step::LogIn { new_initiator: true, .. }))
        .collect();
    assert_eq!(renamed, [false, true]);
    of(&mut nodes, 1).sessions = vec![Session { portal: "p".into(), target: "t".into() }];
    assert_eq!(texts(&log_in(), &nodes), ["node2 has the same iSCSI initiator name as node1"]);
}

#[test]
fn volume_grows_on_the_node_that_has_activated_it() {
    let mut nodes = nodes();
    of(&mut nodes, 0).groups = vec![group(false)];
    assert_eq!(texts(&grow(100), &nodes), ["The volume web/data is not active on any node"]);
    of(&mut nodes, 1).groups = vec![group(true)];
    assert_eq!(texts(&grow(100), &nodes).len(), 0);
    let stages = stages(&grow(100), &nodes);
    assert_eq!((stages[0][0].0.as_str(), stages[1][0].0.as_str()), ("node2", "node1"));
    assert!(matches!(stages[0][0].1, Step::GrowVolume { size_mb: 612, .. }), "{stages:?}");
    assert_eq!(texts(&grow(600), &nodes), ["The volume group web has 512 MB free"]);
    of(&mut nodes, 0).groups = vec![group(true)];
    assert_eq!(texts(&grow(100), &nodes), ["The volume web/data is active on several nodes: node1, node2"]);
}

#[test]
fn nodes_must_see_the_same_volume_group_afterwards() {
    let mut nodes = nodes();
    assert_eq!(compare(&create(), &nodes).len(), 2);
    of(&mut nodes, 0).groups = vec![group(false)];
    let findings = compare(&create(), &nodes);
    assert_eq!(findings[0].text.to_string(), "node2 does not see the volume group web");
    of(&mut nodes, 1).groups = vec![group(false)];
    assert!(compare(&create(), &nodes).is_empty());
}

#[test]
fn sizes_are_read_as_they_are_written() {
    let sizes = ["500M", "2 GB", "2", "1t", "0", "-1", "x", ""].map(super::super::parse_size_mb);
    assert_eq!(sizes, [Some(500), Some(2048), Some(2048), Some(1 << 20), None, None, None, None]);
}

fn gfs2(service: Option<&str>) -> Plan {
    match create() {
        Plan::CreateVolume { disk, group, volume, size_mb, mountpoint, erase, .. } => {
            let (file_system, service) = (FileSystem::Gfs2, service.map(ServiceName::parse));
            Plan::CreateVolume { disk, group, volume, size_mb, file_system, mountpoint, service, erase, mmp: false }
        }
        other => other,
    }
}

#[test]
fn gfs2_needs_lock_managers_and_ext4_a_service() {
    let mut nodes = nodes();
    assert_eq!(texts(&gfs2(None), &nodes), Vec::<String>::new());
    of(&mut nodes, 1).missing = vec!["dlm_controld".into()];
    assert_eq!(texts(&gfs2(None), &nodes), ["dlm_controld is not installed on node2"]);
    let mut ext4 = create();
    if let Plan::CreateVolume { service, .. } = &mut ext4 {
        *service = None;
    }
    assert_eq!(texts(&ext4, &nodes), ["ext4 can be mounted on only one node at a time"]);
}

#[test]
fn gfs2_is_mounted_on_every_node_or_by_a_service() {
    for (service, expected) in [(None, [true]), (Some("web"), [false])] {
        let mut document = conf::load(CONF).document;
        for _ in 0..2 {
            let edits = edits(&gfs2(service), &document, &[]).unwrap();
            conf::edit::apply_all(&mut document, &edits).unwrap();
        }
        let text = document.print();
        let loaded = conf::load(&text);
        assert!(!loaded.has_errors(), "{:?}\n{text}", loaded.findings);
        let services = loaded.conf.unwrap().services;
        let users = services.iter().filter(|service| service.tree.iter().any(|one| one.kind == "clusterfs"));
        assert_eq!(users.map(|service| service.copies).collect::<Vec<_>>(), expected, "{text}");
    }
}

#[test]
fn shared_volume_grows_while_several_nodes_use_it() {
    let mut nodes = nodes();
    for place in [0, 1] {
        of(&mut nodes, place).groups = vec![VolumeGroup { shared: true, ..group(true) }];
    }
    assert_eq!(texts(&grow(100), &nodes), Vec::<String>::new());
    assert_eq!(stages(&grow(100), &nodes)[0].len(), 1);
}

#[test]
fn volume_is_added_to_its_service_once() {
    let mut document = conf::load(CONF).document;
    for _ in 0..2 {
        let edits = edits(&create(), &document, &[]).unwrap();
        conf::edit::apply_all(&mut document, &edits).unwrap();
    }
    let text = document.print();
    assert_eq!(text.matches("vg_name=\"web\"").count(), 1, "{text}");
    let loaded = conf::load(&text);
    assert!(!loaded.has_errors(), "{:?}", loaded.findings);
    let kinds: Vec<_> = loaded.conf.unwrap().services[0].tree.iter().map(|one| one.kind.clone()).collect();
    assert_eq!(kinds, ["lvm", "fs", "ip"]);
}

fn new_drbd() -> NewDrbd {
    NewDrbd {
        resource: "db".into(),
        disks: [("node1".into(), "0x6001".into()), ("node2".into(), "0x6002".into())].into(),
        file_system: FileSystem::Ext4,
        mountpoint: "/srv/db".into(),
        service: ServiceName::parse("web"),
        erase: Vec::new(),
    }
}

fn nodes_with_local_disks() -> Vec<NodeFacts> {
    let mut nodes = nodes();
    of(&mut nodes, 1).disks[0].id = "0x6002".into();
    for place in [0, 1] {
        of(&mut nodes, place).addresses = vec![format!("10.0.0.1{place}"), format!("10.0.1.1{place}")];
    }
    nodes
}

fn copy(name: &str, condition: Condition, primary: bool) -> Vec<Resource> {
    vec![Resource {
        name: name.into(),
        minors: vec![0],
        port: Some(7788),
        primary,
        condition,
        is_ahead: false,
        out_of_sync_bytes: 0,
    }]
}

fn with_third_node(text: &str) -> String {
    let node = r#"<clusternode name="node3" nodeid="3"><fence><method name="m"><device name="f"/></method></fence></clusternode>"#;
    text.replace("</clusternodes>", &format!("{node}</clusternodes>"))
}

fn applied(plan: &Plan, text: &str) -> String {
    let mut document = conf::load(text).document;
    let edits = edits(plan, &document, &[]).unwrap();
    conf::edit::apply_all(&mut document, &edits).unwrap();
    document.print()
}

#[test]
fn each_condition_for_drbd_has_a_finding() {
    type Damage = fn(&mut NodeStorage);
    let table: [(Damage, &str); 9] = [
        (|s| s.disks[0].content = vec!["xfs".into()], "The disk 0x6002 contains data: xfs"),
        (|s| s.disks[0].users = vec!["/".into()], "The disk 0x6002 is in use on node2: /"),
        (|s| s.disks[0].link = None, "The disk 0x6002 has no name in /dev/disk/by-id on node2"),
        (|s| s.disks.extend(storage("").disks), "The disk 0x6001 of node1 is also connected to node2"),
        (|s| s.addresses.clear(), "The cluster address of node2 is unknown"),
        (|s| s.missing = vec!["drbdadm".into()], "drbdadm is not installed on node2"),
        (|s| s.missing_modules = vec!["drbd".into()], "The kernel of node2 has no module drbd"),
        (|s| s.drbd = copy("db", Condition::Stopped, false), "node2 already has a DRBD resource named db"),
        (|s| s.drbd_problem = Some("parse error".into()), "Cannot read the state of DRBD on node2: parse error"),
    ];
    let plan = Plan::CreateDrbd(new_drbd());
    for (damage, expected) in table {
        let mut nodes = nodes_with_local_disks();
        damage(of(&mut nodes, 1));
        assert_eq!(texts(&plan, &nodes), [expected]);
    }
    let findings = check(&plan, &nodes_with_local_disks(), &conf::load(&with_third_node(CONF)).conf.unwrap());
    assert_eq!(
        findings[0].text.to_string(),
        "service:web is allowed to run on node3, but that node will not have a replica of the data"
    );
}

#[test]
fn new_drbd_resource_gets_a_free_device_and_port_on_the_last_link() {
    let mut nodes = nodes_with_local_disks();
    of(&mut nodes, 1).drbd = copy("old", Condition::InSync, false);
    let stages = stages(&Plan::CreateDrbd(new_drbd()), &nodes);
    let Step::CreateDrbd { definition, erase: false, .. } = &stages[0][1].1 else { panic!("{stages:?}") };
    assert_eq!((definition.minor, definition.port), (1, 7789));
    assert_eq!(definition.hosts[1].address.to_string(), "10.0.1.11");
    assert_eq!(stages[1].len(), 1);
}

#[test]
fn drbd_starts_before_the_other_resources_and_keeps_their_order() {
    let plan = Plan::CreateDrbd(new_drbd());
    let before = CONF.replace("<ip ", "<script name=\"s\" file=\"/etc/init.d/s\"/><ip ");
    let text = applied(&plan, &before);
    assert_eq!(applied(&plan, &text), text);
    let conf = conf::load(&text).conf.unwrap();
    let [drbd] = &conf.services[0].tree[..] else { panic!("{text}") };
    let inside: Vec<_> = drbd.children.iter().map(|one| one.kind.as_str()).collect();
    assert_eq!(inside, ["fs", "ip", "script"]);
}

#[test]
fn split_brain_discards_only_an_unused_copy_after_confirmation() {
    let resolve = |node: &str, confirm: &str| Plan::ResolveSplitBrain {
        resource: "db".into(),
        discard: node.into(),
        confirm: Some(confirm.into()),
    };
    let plan = resolve("node2", "node2");
    let mut nodes = nodes();
    of(&mut nodes, 1).drbd = copy("db", Condition::Alone, false);
    assert_eq!(texts(&plan, &nodes), ["The DRBD resource db must be running on node2 and on one other node"]);
    of(&mut nodes, 0).drbd = copy("db", Condition::Alone, true);
    assert_eq!(texts(&plan, &nodes), ["The DRBD resource db is not in a split-brain state"]);
    of(&mut nodes, 0).drbd = copy("db", Condition::Disconnected, true);
    assert_eq!(texts(&resolve("node1", "node1"), &nodes), ["node1 is using the DRBD resource db"]);
    assert_eq!(texts(&resolve("node2", "node1"), &nodes), ["All changes to db on node2 since the split will be lost"]);
    assert_eq!(texts(&plan, &nodes).len(), 0);
    let connect = |node: &str, discard| vec![(node.into(), Step::ConnectDrbd { resource: "db".into(), discard })];
    assert_eq!(stages(&plan, &nodes), [connect("node2", true), connect("node1", false)]);
    assert_eq!(compare(&plan, &nodes)[0].text.to_string(), "The DRBD resource db is not replicating");
}

#[test]
fn clustered_group_is_converted_if_all_nodes_see_it_and_its_name_is_confirmed() {
    let convert =
        |confirm: &str| Plan::ConvertGroup { group: "old".into(), shared: true, confirm: Some(confirm.into()) };
    let mut nodes = nodes();
    of(&mut nodes, 0).clustered_groups = vec!["old".into()];
    assert_eq!(texts(&convert("old"), &nodes), ["node2 sees no clustered volume group named old"]);
    of(&mut nodes, 1).clustered_groups = vec!["old".into()];
    assert!(
        texts(&convert("yes"), &nodes)[0].starts_with("If a node of the old cluster still uses the volume group old,")
    );
    assert_eq!(texts(&convert("old"), &nodes).len(), 0);
}

#[test]
fn added_node_mounts_gfs2_only_if_the_other_nodes_do() {
    let plan = Plan::AddNodes { group: "web".into(), volume: "data".into() };
    for (service, expected) in [(None, true), (Some("web"), false)] {
        let text = applied(&plan, &with_third_node(&applied(&gfs2(service), CONF)));
        let mut domains = conf::load_view(&text).unwrap().domains.into_iter();
        assert_eq!(domains.any(|domain| domain.name.0 == "web-data" && domain.nodes.len() == 3), expected, "{text}");
        assert_eq!(applied(&plan, &text), text);
    }
    // As release 0.2.0 created it: a service for each node.
    let old = applied(&gfs2(Some("web")), CONF).replace("</rm>", "<service name='web-data-node1'/></rm>");
    assert!(applied(&plan, &with_third_node(&old)).contains("web-data-node3"));
}

#[test]
fn configuration_that_would_be_refused_is_reported_before_the_first_step() {
    let plan = |mountpoint: &str| Plan::CreateDrbd(NewDrbd { mountpoint: mountpoint.into(), ..new_drbd() });
    assert_eq!(check_edits(&plan("/srv/db"), &conf::load(CONF), &[]), []);
    let findings = check_edits(&plan("/etc"), &conf::load(CONF), &[]);
    assert!(findings[0].text.contains("/etc"), "{findings:?}");
    let dotted = conf::load(&CONF.replace("name=\"c\"", "name=\"c.org\"")).conf.unwrap();
    assert_eq!(
        check(&gfs2(None), &nodes(), &dotted)[0].text.to_string(),
        "GFS2 does not accept the cluster name c.org"
    );
}

#[test]
fn invalid_settings_of_drbd_are_refused() {
    let one_disk = [("node1".into(), "0x6001".into())].into();
    for (new, expected) in [
        (NewDrbd { resource: "my-db".into(), ..new_drbd() }, "“my-db” is not a valid name for a DRBD resource"),
        (NewDrbd { disks: one_disk, ..new_drbd() }, "DRBD needs exactly two nodes of this cluster"),
        (NewDrbd { file_system: FileSystem::Gfs2, ..new_drbd() }, "GFS2 on DRBD is not supported"),
        (NewDrbd { service: ServiceName::parse("x"), ..new_drbd() }, "service:x does not exist"),
    ] {
        assert_eq!(texts(&Plan::CreateDrbd(new), &nodes_with_local_disks()), [expected]);
    }
}

#[test]
fn mount_point_may_overlap_only_a_later_mount_of_its_own_service() {
    let overlaps = |service: &str, path: &str| {
        let mount = format!(r#"<fs name="x" device="/dev/x" mountpoint="{path}"/>"#);
        let text = match service {
            "web" => CONF.replace("<ip ", &format!("{mount}<ip ")),
            _ => CONF.replace("</rm>", &format!(r#"<service name="{service}">{mount}</service></rm>"#)),
        };
        let findings = check(&create(), &nodes(), &conf::load(&text).conf.unwrap());
        findings.iter().map(|finding| finding.text.to_string()).collect::<Vec<_>>().join("\n")
    };
    assert_eq!(overlaps("db", "/srv"), "/srv/web overlaps /srv, which service:db mounts");
    assert_eq!(overlaps("db", "/srv/web/db"), "/srv/web overlaps /srv/web/db, which service:db mounts");
    assert_eq!(overlaps("db", "/srv/web/"), "/srv/web is already used by service:db");
    assert_eq!(overlaps("web", "/srv"), "/srv/web overlaps /srv, which service:web mounts");
    assert_eq!(overlaps("web", "/srv/web/logs"), "");
    assert_eq!(overlaps("db", "/srv/website"), "");
}

#[test]
fn only_ext4_has_multiple_mount_protection() {
    let protected = |mut plan: Plan| {
        if let Plan::CreateVolume { mmp, .. } = &mut plan {
            *mmp = true;
        }
        plan
    };
    assert_eq!(texts(&protected(create()), &nodes()).len(), 0);
    assert!(matches!(stages(&protected(create()), &nodes())[1][0].1, Step::CreateVolume { mmp: true, .. }));
    assert_eq!(texts(&protected(gfs2(None)), &nodes()), ["gfs2 has no multiple mount protection"]);
}

fn remedies(plan: &Plan, nodes: &[NodeFacts]) -> Vec<String> {
    check(plan, nodes, &conf::load(CONF).conf.unwrap()).into_iter().map(|finding| finding.remedy.to_string()).collect()
}

#[test]
fn second_portal_needs_multipath_and_a_session_of_its_own() {
    let session = |portal: &str| Session { portal: portal.into(), target: "iqn.2026-01.org:disk".into() };
    let mut nodes = nodes();
    of(&mut nodes, 0).sessions = vec![session("10.0.0.3:3260")];
    of(&mut nodes, 1).sessions = vec![session("10.0.1.3:3260")];
    assert_eq!(remedies(&log_in(), &nodes), ["Upgrade ricci on node2, and start multipathd there."]);
    let second = of(&mut nodes, 1);
    (second.platform, second.multipath_running) = (Platform::EnterpriseLinux9, Some(false));
    second.missing = vec!["multipathd".into()];
    assert_eq!(remedies(&log_in(), &nodes), ["Install the package device-mapper-multipath on node2."]);
    of(&mut nodes, 1).missing.clear();
    assert_eq!(remedies(&log_in(), &nodes), ["Start multipath on node2 with: mpathconf --enable --with_multipathd y"]);
    of(&mut nodes, 1).multipath_running = Some(true);
    assert_eq!(remedies(&log_in(), &nodes).len(), 0);
    assert_eq!(
        compare(&log_in(), &nodes)[0].text.to_string(),
        "node2 is not logged in to the iSCSI target iqn.2026-01.org:disk"
    );
    of(&mut nodes, 1).sessions.push(session("10.0.0.3:3260"));
    assert_eq!(compare(&log_in(), &nodes), []);
}

#[test]
fn missing_program_gets_the_package_of_the_distribution() {
    let mut nodes = nodes();
    for (place, platform) in [Platform::Debian, Platform::EnterpriseLinux10].into_iter().enumerate() {
        of(&mut nodes, place).platform = platform;
        of(&mut nodes, place).missing = vec!["iscsiadm".into()];
    }
    let expected = ["Install the package open-iscsi on node1.", "Install the package iscsi-initiator-utils on node2."];
    assert_eq!(remedies(&log_in(), &nodes), expected);
}

#[test]
fn every_node_adds_a_volume_group_to_its_devices_file() {
    let mut nodes = nodes();
    let rescan = Step::Rescan { erased: None, group: Some("web".into()) };
    assert_eq!(stages(&create(), &nodes)[2], [("node1".into(), rescan.clone()), ("node2".into(), rescan.clone())]);
    of(&mut nodes, 1).unlisted_groups = vec!["web".into()];
    assert_eq!(texts(&create(), &nodes), ["node2 already has a volume group named web"]);
    of(&mut nodes, 0).groups = vec![group(true)];
    let add = Plan::AddNodes { group: "web".into(), volume: "data".into() };
    assert_eq!(texts(&add, &nodes).len(), 0);
    assert_eq!(stages(&add, &nodes)[1][1].1, rescan);
}

#[test]
fn gfs2_with_two_links_gets_a_warning() {
    let conf = CONF.replace("\"1\"><fence>", "\"1\"><altname name=\"b1\"/><fence>");
    let conf = conf::load(&conf.replace("\"2\"><fence>", "\"2\"><altname name=\"b2\"/><fence>")).conf.unwrap();
    let [finding] = &check(&gfs2(None), &nodes(), &conf)[..] else { panic!("not one finding") };
    assert!(finding.severity == Severity::Warning && finding.text.contains("only the first cluster link"));
    assert_eq!(check(&create(), &nodes(), &conf), []);
}
