//! A file system on DRBD: two nodes with a disk each. What was acknowledged survives, and older data is never used.

use std::collections::BTreeSet;
use std::fs;

use lab::cluster::{Cluster, ClusterOptions};
use lab::{BackgroundCommand, CableFault, Endpoint, Nic, wait_for};
use model::rhel6_text::ServiceState;

use crate::{LISTENER, NODE1, NODE2, SOON, boot, ccs, pair, power_cuts, sh, try_ccs};

const SERVICE: &str = r#"<service name="db" autostart="0" recovery="relocate"/>"#;

/// A mistake in any file makes drbdadm fail for all resources.
const TYPO: &str = "echo 'resource {' >/etc/drbd.d/typo.res";

/// Writes a row, waits until it is on disk, and reports it to the client.
const WRITER: &str = r#"
row=$0
while mountpoint -q /srv && echo "$row" >>/srv/rows && sync /srv/rows; do
    echo "$row" >/dev/udp/10.77.0.200/7000
    row=$((row + 1))
done
"#;

/// Starts to write rows on a host, beginning with this number.
fn write_rows(cluster: &Cluster, host: usize, first: &str) -> BackgroundCommand {
    let log = cluster.lab.folder().join("writer.log");
    cluster.lab.spawn(Endpoint::Host(host), &["bash", "-c", WRITER, first], &log).unwrap()
}

/// The rows that a client knows to be written.
fn acknowledged(cluster: &Cluster) -> Vec<usize> {
    let rows = fs::read_to_string(cluster.lab.folder().join("rows")).unwrap();
    rows.lines().filter_map(|line| line.parse().ok()).collect()
}

fn wait_rows(cluster: &Cluster, count: usize) {
    let wanted = acknowledged(cluster).len() + count;
    wait_for("rows to be written", SOON, || (acknowledged(cluster).len() >= wanted).then_some(()))
        .unwrap_or_else(|error| panic!("{error:#}\n{}", journal(cluster)));
}

/// Acknowledged rows that a host does not have.
fn missing(cluster: &Cluster, host: usize) -> Vec<usize> {
    let kept = cluster.lab.sh_ok(Endpoint::Host(host), "cat /srv/rows").unwrap();
    let kept: BTreeSet<usize> = kept.lines().filter_map(|line| line.parse().ok()).collect();
    acknowledged(cluster).into_iter().filter(|row| !kept.contains(row)).collect()
}

fn wait_disks(cluster: &Cluster, host: usize, states: &str) {
    let state =
        || cluster.lab.sh(Endpoint::Host(host), "drbdadm dstate r0").ok().filter(|done| done.stdout.trim() == states);
    wait_for(&format!("the disks to be {states}"), SOON, state)
        .unwrap_or_else(|error| panic!("{error:#}\n{}", journal(cluster)));
}

fn journal(cluster: &Cluster) -> String {
    let script =
        "cat /proc/drbd; journalctl -b -k --no-pager | grep -i drbd | tail -40; journalctl -b -t fence_drbd --no-pager";
    let told =
        [1, 2].map(|host| cluster.lab.sh(Endpoint::Host(host), script).map_or(String::new(), |done| done.stdout));
    format!("{}\n{}\n{}\n{}", told[0], cluster.log(1), told[1], cluster.log(2))
}

fn wait_owner(cluster: &Cluster, host: usize) {
    cluster.wait_owner(host, "db", host, SOON).unwrap_or_else(|error| panic!("{error:#}\n{}", journal(cluster)));
}

/// An administrator overrides the fencing and writes to both copies.
fn resolve_split_brain(cluster: &Cluster) {
    let with_data = |host, script: &str| {
        let leave = "umount /mnt; udevadm settle; drbdadm secondary r0";
        sh(cluster, host, &format!("drbdadm primary --force r0; mount /dev/drbd0 /mnt; {script}; {leave}"))
    };
    for host in [1, 2] {
        sh(cluster, host, "drbdsetup disk-options 0 --fencing=dont-care; drbdadm disconnect r0");
        with_data(host, &format!("touch /mnt/by-node{host}"));
    }
    for host in [1, 2] {
        sh(cluster, host, "drbdadm adjust r0");
    }
    let is_detected = |node| cluster.lab.sh_ok(node, "dmesg | grep 'Split-Brain detected'").ok();
    wait_for("the split brain", SOON, || is_detected(NODE1).or_else(|| is_detected(NODE2))).unwrap();
    let listed = ccs(cluster, 1, "--lsstorage");
    assert!(
        listed.contains(
            "drbd: r0, secondary. DRBD is disconnected from the other node, which usually follows a split brain."
        ),
        "{listed}"
    );
    ccs(cluster, 1, "--resolvedrbd r0 discard=node1 confirm=node1");
    wait_disks(cluster, 1, "UpToDate/UpToDate");
    assert_eq!(with_data(1, "ls /mnt"), "by-node2\nlost+found\n");
}

/// The task fails after it has created the metadata. A retry keeps that, also while drbdadm cannot read it.
fn create_with_retries(cluster: &Cluster) {
    let fails = |words: &str, cause: &str| {
        let done = try_ccs(cluster, 1, words);
        let said = format!("{}{}", done.stdout, done.stderr);
        assert!(!done.ok() && said.contains(cause), "ccs {words}: {said}");
        said[said.rfind("--retry").unwrap()..].lines().next().unwrap().to_owned()
    };
    sh(cluster, 2, "mkfs.ext4 -q /dev/disk/by-id/virtio-local2; udevadm settle; systemctl mask drbd@r0.target");
    let retry = fails("--adddrbd r0 disks=node1/local1,node2/local2 mountpoint=/srv service=db erase=local2", "masked");
    sh(cluster, 2, &format!("systemctl unmask drbd@r0.target; {TYPO}"));
    let retry = fails(&retry, "typo.res");
    assert_eq!(sh(cluster, 2, "rm /etc/drbd.d/typo.res; drbdadm dstate r0"), "Inconsistent\n");
    // As after a crash between the definition and the metadata.
    sh(cluster, 2, "drbdadm -- --force wipe-md r0; udevadm settle");
    ccs(cluster, 1, &retry);
}

#[test]
fn drbd_keeps_what_was_acknowledged_and_never_uses_older_data() {
    // DRBD uses the second link, so its connection can fail alone.
    let cluster = boot(ClusterOptions { two_links: true, ..pair(SERVICE) }, |lab| lab.local_disks(100));
    let lab = &cluster.lab;
    create_with_retries(&cluster);
    resolve_split_brain(&cluster);
    lab.exec_within(SOON, NODE1, &["clusvcadm", "-e", "db", "-m", "node1"]).unwrap();
    wait_owner(&cluster, 1);

    let _listener = lab.spawn(Endpoint::Client, &["python3", "-c", LISTENER], &lab.folder().join("rows")).unwrap();

    // The primary loses power.
    let writer = write_rows(&cluster, 1, "1");
    wait_rows(&cluster, 30);
    lab.power_off(1).unwrap();
    drop(writer);
    wait_owner(&cluster, 2);
    assert_eq!(missing(&cluster, 2), Vec::<usize>::new());
    lab.note(&format!("{} rows survived", acknowledged(&cluster).len())).unwrap();
    cluster.wait_members(2, &[1, 2], SOON).unwrap();
    wait_disks(&cluster, 2, "UpToDate/UpToDate");

    // The connection of DRBD fails: writes wait until node1 is fenced, whose data is now older.
    let boots = |host: usize| lab.state().unwrap().hosts[host - 1].boots;
    let boots_before = boots(1);
    let writer = write_rows(&cluster, 2, "1000000");
    wait_rows(&cluster, 5);
    lab.cut(1, &[Nic::Ring1], CableFault::Silent).unwrap();
    wait_for("node1 to be fenced", SOON, || (boots(1) > boots_before).then_some(()))
        .unwrap_or_else(|error| panic!("{error:#}\n{}", journal(&cluster)));
    wait_rows(&cluster, 5);
    cluster.wait_members(1, &[1, 2], SOON).unwrap();
    lab.power_off(2).unwrap();
    drop(writer);
    let excluded = || lab.journal(NODE1, "rgmanager").ok().filter(|log| log.contains("node1 has no up-to-date copy"));
    wait_for("node1 to be excluded", SOON, excluded).unwrap_or_else(|error| panic!("{error:#}\n{}", journal(&cluster)));
    // The agent refuses by itself, too.
    let by_hand = sh(&cluster, 1, "! OCF_RESKEY_resource=r0 /usr/lib/ocf/resource.d/ricci/drbd start 2>&1");
    assert!(by_hand.contains("the other node may have newer data"), "{by_hand}");
    lab.sh_ok(NODE1, "! mountpoint -q /srv").unwrap();

    // node2 is back and has the newest data.
    lab.mend(1, &[Nic::Ring1]).unwrap();
    wait_disks(&cluster, 1, "UpToDate/UpToDate");
    lab.exec_within(SOON, NODE1, &["clusvcadm", "-e", "db"]).unwrap();
    cluster.wait_state(1, "db", ServiceState::Started, SOON).unwrap();
    let owner = cluster.owner(1, "db").unwrap();
    assert_eq!(missing(&cluster, owner), Vec::<usize>::new());

    // The nodes lose all connections: one is fenced, and takes the data of the other when it is back.
    cluster.wait_members(1, &[1, 2], SOON).unwrap();
    let cuts = power_cuts(&cluster);
    let _writer = write_rows(&cluster, owner, "2000000");
    wait_rows(&cluster, 5);
    let before = [1, 2].map(boots);
    lab.partition(&[&[1], &[2]], &[Nic::Ring0, Nic::Ring1]).unwrap();
    // Either one: on emulated machines, a fence agent can take longer than the owner's head start.
    let fenced =
        wait_for("a node to be fenced", SOON, || (1..=2).find(|&host| boots(host) > before[host - 1])).unwrap();
    let survivor = 3 - fenced;
    wait_owner(&cluster, survivor);
    let _writer = (survivor != owner).then(|| write_rows(&cluster, survivor, "3000000"));
    wait_rows(&cluster, 5);
    lab.heal().unwrap();
    wait_disks(&cluster, survivor, "UpToDate/UpToDate");
    cluster.wait_members(fenced, &[1, 2], SOON).unwrap();
    // A failing drbdadm is no outage, and the primary can still hand over.
    let agent = "OCF_RESKEY_resource=r0 /usr/lib/ocf/resource.d/ricci/drbd";
    sh(&cluster, survivor, &format!("{TYPO}; ! drbdadm role r0 && {agent} monitor"));
    // If drbdsetup fails too, the primary does not count as stopped.
    let silent = |action| format!("PATH=/run/silent:$PATH {agent} {action} || echo $?");
    sh(&cluster, survivor, "mkdir /run/silent; ln -s /bin/false /run/silent/drbdsetup");
    assert_eq!(["monitor", "stop"].map(|action| sh(&cluster, survivor, &silent(action))), ["1\n"; 2]);
    // The primary of one resource is not that of another.
    assert_eq!(sh(&cluster, survivor, &format!("{} monitor || echo $?", agent.replace("r0", "r1"))), "7\n");
    sh(&cluster, survivor, "clusvcadm -r db");
    sh(&cluster, survivor, "grep ro:Secondary/Primary /proc/drbd");
    assert_eq!(sh(&cluster, survivor, &silent("monitor")), "7\n");
    assert_eq!(missing(&cluster, fenced), Vec::<usize>::new());
    assert_eq!(power_cuts(&cluster), cuts + 1, "{}", journal(&cluster));
}

#[test]
fn agent_of_linbit_switches_over_and_survives_a_power_cut() {
    let service = "<service name='db' autostart='0'><replicated name='r0' agent='ocf:linbit:drbd' drbd_resource='r0'>\
        <action name='monitor' interval='20' timeout='120'/><fs name='db' device='/dev/drbd0' mountpoint='/srv' \
        fstype='ext4' force_unmount='1'/></replicated></service>";
    let cluster = boot(pair(service), |lab| lab.local_disks(20));
    let lab = &cluster.lab;
    let on = |host| {
        format!(
            "on node{host} {{ disk /dev/disk/by-id/virtio-local{host}; address {}:7788; }}",
            Endpoint::Host(host).address()
        )
    };
    let resource = format!(
        "resource r0 {{ device /dev/drbd0; meta-disk internal; disk {{ fencing resource-and-stonith; }} \
         handlers {{ fence-peer /usr/libexec/ricci/fence_drbd; }} {} {} }}",
        on(1),
        on(2)
    );
    for host in [1, 2] {
        sh(
            &cluster,
            host,
            &format!("echo '{resource}' >/etc/drbd.d/r0.res; modprobe drbd; drbdadm create-md r0; drbdadm up r0"),
        );
    }
    wait_disks(&cluster, 1, "Inconsistent/Inconsistent");
    let format = "drbdadm primary r0; mkfs.ext4 -q /dev/drbd0; udevadm settle; drbdadm secondary r0";
    sh(&cluster, 1, &format!("drbdadm new-current-uuid --clear-bitmap r0/0; {format}"));
    for host in [1, 2] {
        sh(&cluster, host, "drbdadm down r0");
    }
    sh(&cluster, 1, "clusvcadm -e db -m node1");
    let _listener = lab.spawn(Endpoint::Client, &["python3", "-c", LISTENER], &lab.folder().join("rows")).unwrap();
    wait_for("a score", SOON, || lab.sh_ok(NODE1, "clustat --why db | grep -q 'rates node2 as'").ok()).unwrap();
    sh(&cluster, 1, "clusvcadm -r db -m node2");
    assert_eq!(sh(&cluster, 1, "drbdadm role r0"), "Secondary/Primary\n");
    let writer = write_rows(&cluster, 2, "1");
    wait_rows(&cluster, 30);
    lab.power_off(2).unwrap();
    drop(writer);
    wait_owner(&cluster, 1);
    assert_eq!(missing(&cluster, 1), Vec::<usize>::new());
    wait_disks(&cluster, 1, "UpToDate/UpToDate");
}
