//! Two nodes without a fence device or a quorum device fence each other through three shared disks.

use std::time::Instant;

use lab::cluster::{Cluster, ClusterOptions, Fencing};
use lab::{Endpoint, Nic, wait_for};
use model::status::FenceVerdict;

use crate::{Journals, SOON, boot, ccs, pair, power_cuts, sh, try_ccs};

const SERVICE: &str = r#"<service name="web"><ip address="10.77.0.100/24" sleeptime="0"/></service>"#;
const SET_UP: &str = "--addsbd a,b,c softdog=1";

fn refusal(cluster: &Cluster, words: &str, expected: &str) {
    let done = try_ccs(cluster, 1, words);
    assert!(!done.ok() && done.stderr.contains(expected), "ccs {words}: {}{}", done.stdout, done.stderr);
}

fn set_up(cluster: &Cluster) {
    // node2 gets softdog. No signature marks the data on the last disk.
    sh(cluster, 1, "echo i6300esb >/etc/modules-load.d/watchdog.conf");
    sh(cluster, 1, "modprobe i6300esb; echo rows | dd of=/dev/disk/by-id/virtio-c conv=sync oflag=direct");
    refusal(cluster, "--addsbd a,b,c", "node2 is a virtual machine without a watchdog device");
    refusal(cluster, SET_UP, "the disk c contains data");
    let starts = sh(cluster, 1, "for disk in a c; do head -c 4 /dev/disk/by-id/virtio-$disk; done");
    assert_eq!(starts, "\0\0\0\0rows");
    println!("{}", ccs(cluster, 1, &format!("{SET_UP} erase=c")));
    refusal(cluster, "--addvolume a group=g mountpoint=/srv/g service=web erase=a", "is in use on node1: sbd");
}

fn assert_ready(cluster: &Cluster) {
    let listed = ccs(cluster, 1, "--lsstorage");
    let slots = listed.lines().filter(|line| line.contains("timeout 15 s, msgwait 30 s, slot node"));
    assert!(slots.filter(|line| line.ends_with("clear")).count() == 6 && !listed.contains("problem"), "{listed}");
}

#[test]
fn sbd_fences_after_a_split_and_a_pulled_plug() {
    let options = ClusterOptions { fencing: Fencing::Absent, ..pair(SERVICE) };
    let cluster = boot(options, |lab| lab.disk("a", 8).disk("b", 8).disk("c", 8));
    let (lab, _journals) = (&cluster.lab, Journals(&cluster));
    set_up(&cluster);
    sh(&cluster, 1, "clusvcadm -r web -m node2 || true; sync");
    sh(&cluster, 2, "sync");
    cluster.wait_owner(1, "web", 2, SOON).unwrap();
    let boot_ids = [1, 2].map(|host| lab.boot_id(host).unwrap());

    // Both nodes keep quorum and their disks.
    let begun = Instant::now();
    lab.partition(&[&[1], &[2]], &[Nic::Ring0]).unwrap();
    cluster.wait_owner(1, "web", 1, SOON).unwrap();
    println!("split: recovered after {:?}", begun.elapsed());
    let answer = lab.sh(Endpoint::Host(2), "cat /proc/sys/kernel/random/boot_id");
    assert!(!answer.is_ok_and(|done| done.stdout.trim() == boot_ids[1].trim()), "node2 still ran when web started");
    lab.heal().unwrap();
    cluster.wait_members(1, &[1, 2], SOON).unwrap();
    assert_eq!(lab.boot_id(1).unwrap(), boot_ids[0]);
    let verdict = || Some(cluster.status(1)?.nodes.get(1)?.fence_proofs.first()?.verdict);
    wait_for("the proof", SOON, || verdict().filter(|verdict| *verdict == FenceVerdict::Proven)).unwrap();
    // The daemon and softdog are back after the boot, and a repetition changes nothing.
    assert_ready(&cluster);
    assert!(!ccs(&cluster, 1, SET_UP).contains("header written"));

    // Two of three disks are enough, for the daemons and for fencing.
    sh(&cluster, 1, "dd if=/dev/zero of=/dev/disk/by-id/virtio-b count=1 oflag=direct");
    let listed = ccs(&cluster, 1, "--lsstorage");
    assert!(listed.contains("problem: node2 cannot read an SBD header on /dev/disk/by-id/virtio-b"), "{listed}");
    let begun = Instant::now();
    lab.pull_plug(1).unwrap();
    cluster.wait_owner(2, "web", 2, SOON).unwrap();
    println!("pulled plug: recovered after {:?}", begun.elapsed());
    lab.restore(1).unwrap();
    cluster.wait_members(2, &[1, 2], SOON).unwrap();
    stop_daemons(&cluster);
    assert_eq!(power_cuts(&cluster), 0);
}

fn stop_daemons(cluster: &Cluster) {
    let boot_ids = || [1, 2].map(|host| cluster.lab.boot_id(host).unwrap());
    let before = boot_ids();
    sh(cluster, 2, "systemctl disable --now sbd; systemctl is-active corosync rgmanager");
    let has_alarm = || {
        let alarms = cluster.status(2)?.nodes.pop()?.alarms;
        alarms.into_iter().find(|alarm| alarm.cause.text().starts_with("sbd is not running on node2"))
    };
    wait_for("the alarm", SOON, has_alarm).unwrap();
    // A node does not stay in the cluster without its daemon.
    let states = sh(
        cluster,
        2,
        "systemctl enable --now sbd; systemctl stop sbd; systemctl is-active corosync rgmanager || true",
    );
    assert_eq!(states, "inactive\ninactive\n");
    // A node that is removed from its cluster no longer depends on the disks.
    ccs(cluster, 1, "--destroycluster lab");
    let left = "pidof sbd || true; find /etc/systemd/system -name sbd.service; cat /sys/class/watchdog/watchdog0/state";
    assert_eq!([1, 2].map(|host| sh(cluster, host, left)), ["inactive\n"; 2]);
    assert_eq!(boot_ids(), before);
}
