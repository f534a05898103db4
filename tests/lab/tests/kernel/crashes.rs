//! Repeated crashes of the node that writes to ext4 and xfs. `LAB_ROUNDS=50` sets their number.

use std::collections::BTreeSet;
use std::fs;

use lab::cluster::Cluster;
use lab::{CableFault, Endpoint, Nic, wait_for};

use crate::{LISTENER, SOON, boot, ccs, pair, sh};

const FILE_SYSTEMS: [&str; 2] = ["ext4", "xfs"];

/// Runs on both nodes from boot, whatever the cluster decides: writes a record to each mounted file system, and reports
/// it to the client once it is on disk.
const WRITER: &str = r#"#!/bin/bash
read -r boot </proc/sys/kernel/random/boot_id
for ((row = 0; ; row++)); do
    for kind in ext4 xfs; do
        [ -e /srv/$kind/rows ] && echo "$kind $boot $row" >>/srv/$kind/rows && sync /srv/$kind/rows &&
            echo "$kind $boot $row" >/dev/udp/10.77.0.200/7000
    done
    [ -e /srv/xfs/rows ] || sleep 1
    sleep 0.$((RANDOM % 3))
done
"#;

const UNIT: &str =
    "[Service]\nExecStart=/usr/local/bin/writer\nRestart=always\n[Install]\nWantedBy=multi-user.target\n";

fn acknowledged(cluster: &Cluster, kind: &str) -> Vec<String> {
    let rows = fs::read_to_string(cluster.lab.folder().join("rows")).unwrap();
    rows.lines().filter(|row| row.starts_with(kind)).map(str::to_owned).collect()
}

/// Waits until the host has written to both file systems, then compares them with the reports.
fn check_owner(cluster: &Cluster, host: usize) {
    let boot_id = cluster.lab.boot_id(host).unwrap();
    for kind in FILE_SYSTEMS {
        let written = || Some(acknowledged(cluster, kind)).filter(|rows| rows.iter().any(|row| row.contains(&boot_id)));
        let rows =
            wait_for("records", SOON, written).unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.log(host)));
        let kept = sh(cluster, host, &format!("cat /srv/{kind}/rows"));
        let kept: BTreeSet<&str> = kept.lines().map(|row| row.trim_start_matches('\0')).collect();
        let lost: Vec<_> = rows.iter().filter(|row| !kept.contains(row.as_str())).collect();
        assert!(lost.is_empty(), "{kind} lost {lost:?}");
        // Every owner ends with a reboot, so its boot ID must never return.
        let mut owners: Vec<_> = rows.iter().map(|row| row.split(' ').nth(1)).collect();
        owners.dedup();
        assert_eq!(owners.len(), BTreeSet::from_iter(&owners).len(), "{kind} was mounted on two nodes");
    }
}

#[test]
fn crashes_lose_no_acknowledged_record_and_leave_clean_file_systems() {
    let mut options = pair(r#"<service name="db" autostart="0"/>"#);
    options.token_ms = 4000;
    options.files = vec![
        ("/usr/local/bin/writer".into(), WRITER.into(), 0o755),
        ("/etc/systemd/system/writer.service".into(), UNIT.into(), 0o644),
    ];
    let cluster = boot(options, |lab| lab.disk("ext4", 100).disk("xfs", 400));
    let lab = &cluster.lab;
    let _listener = lab.spawn(Endpoint::Client, &["python3", "-c", LISTENER], &lab.folder().join("rows")).unwrap();
    for kind in FILE_SYSTEMS {
        ccs(&cluster, 1, &format!("--addvolume {kind} group={kind} fstype={kind} mountpoint=/srv/{kind} service=db"));
    }
    sh(&cluster, 1, "clusvcadm -e db -m node1; touch /srv/{ext4,xfs}/rows");
    for host in [1, 2] {
        sh(&cluster, host, "systemctl enable --now writer; sync");
    }
    let mut owner = 1;
    check_owner(&cluster, owner);
    for round in 1..=std::env::var("LAB_ROUNDS").map_or(3, |rounds| rounds.parse().unwrap()) {
        match round % 3 {
            0 => lab.crash_kernel(owner).unwrap(),
            1 => drop(lab.power_off(owner).unwrap()),
            // The owner continues to write and to report until it is fenced, and cannot fence.
            _ => {
                lab.cut(owner, &[Nic::Management], CableFault::Silent).unwrap();
                lab.partition(&[&[1], &[2]], &[Nic::Ring0]).unwrap();
            }
        }
        check_owner(&cluster, 3 - owner);
        lab.heal().unwrap();
        lab.mend(owner, &[Nic::Management]).unwrap();
        owner = 3 - owner;
        cluster.wait_members(owner, &[1, 2], SOON).unwrap();
        println!("crash {round}: {} records acknowledged, none lost", acknowledged(&cluster, "").len());
    }
    sh(&cluster, owner, "systemctl stop writer; clusvcadm -d db; vgchange -ay ext4 xfs");
    sh(&cluster, owner, "e2fsck -fn /dev/ext4/data; xfs_repair -n /dev/xfs/data");
}
