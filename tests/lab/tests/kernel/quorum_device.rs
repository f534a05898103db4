//! Two nodes without a fence device, with their watchdogs and the console's machine as witness.

use std::time::{Duration, Instant};

use lab::cluster::{Cluster, Fencing};
use lab::late_kills::WRITER;
use lab::{Endpoint, Nic, wait_for};

use crate::{Journals, LISTENER, SOON, boot, ccs, pair, sh, wait_sh};

const SERVICE: &str =
    "<service name='log' autostart='0'><script name='writer' file='/usr/local/bin/writer'/></service>";

fn on_witness(cluster: &Cluster, script: &str) {
    let done = cluster.lab.exec_within(SOON, Endpoint::Luci, &["sh", "-ec", script]).unwrap();
    assert!(done.ok(), "{script}: {}{}", done.stdout, done.stderr);
    println!("{script}: {:.1?}", done.took);
}

fn wait_votes(cluster: &Cluster, votes: u32) {
    for host in [1, 2] {
        wait_sh(cluster, host, &format!("corosync-quorumtool -s | grep -x 'Total votes: *{votes}'"));
    }
}

/// Waits until both nodes are members, have the vote, and know that the watchdogs are armed.
fn wait_complete(cluster: &Cluster) {
    for host in [1, 2] {
        cluster.wait_members(host, &[1, 2], SOON).unwrap();
        let is_armed = || cluster.status(host).filter(|it| it.nodes.iter().all(|node| node.watchdog.is_some()));
        wait_for("armed watchdogs", SOON, is_armed).unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.log(host)));
    }
    wait_votes(cluster, 3);
}

#[test]
fn two_nodes_with_a_witness_survive_a_power_cut_and_a_split_without_a_fence_device() {
    let mut options = pair(SERVICE);
    options.token_ms = 5000;
    options.fencing = Fencing::Absent;
    options.files.push(("/usr/local/bin/writer".to_owned(), WRITER.to_owned(), 0o755));
    options.files.push(("/etc/modules-load.d/watchdog.conf".to_owned(), "i6300esb\n".to_owned(), 0o644));
    let cluster = boot(options, |lab| lab.with_console());
    let (lab, _journals) = (&cluster.lab, Journals(&cluster));
    on_witness(&cluster, "cluster-witness setup; HOME=/root ccs -h node1 -p westos --setwitness luci");
    ccs(&cluster, 1, "--addwatchdog timeout=10 softdog_in_vm=1");
    wait_complete(&cluster);

    let rows = lab.folder().join("rows");
    let _listener = lab.spawn(Endpoint::Client, &["python3", "-c", LISTENER], &rows).unwrap();
    let lines = || std::fs::read_to_string(&rows).unwrap_or_default().lines().map(str::to_owned).collect::<Vec<_>>();
    // The nodes in the order in which they wrote. Two writers at once would alternate.
    let turns = || {
        let mut names = lines();
        names.dedup();
        names
    };
    let wait_turns = |count: usize, survivor: usize| {
        let found = wait_for("the next writer", SOON, || Some(turns()).filter(|turns| turns.len() >= count));
        found.unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.log(survivor)))
    };
    sh(&cluster, 1, "clusvcadm -e log -m node1");
    assert_eq!(wait_turns(1, 1), ["node1"]);

    let boot_ids = || [1, 2].map(|host| lab.boot_id(host).unwrap());
    let (before, since) = (boot_ids(), cluster.service(1, "log").unwrap());
    on_witness(&cluster, "systemctl stop corosync-qnetd");
    wait_votes(&cluster, 2);
    // A node that had stopped feeding its watchdog would reset within 50 s.
    std::thread::sleep(Duration::from_secs(55));
    let written = lines().len();
    wait_for("a row without the witness", SOON, || (lines().len() > written).then_some(())).unwrap();
    on_witness(&cluster, "systemctl start corosync-qnetd");
    wait_complete(&cluster);
    assert_eq!(boot_ids(), before);
    let now = cluster.service(1, "log").unwrap();
    assert_eq!((now.state, now.owner), (since.state, since.owner));

    let begun = Instant::now();
    lab.pull_plug(1).unwrap();
    assert_eq!(wait_turns(2, 2), ["node1", "node2"]);
    println!("power cut: {:.1?}", begun.elapsed());
    lab.restore(1).unwrap();
    wait_complete(&cluster);

    // Both nodes still reach the witness, which prefers the lowest node ID.
    let (before, begun) = (boot_ids(), Instant::now());
    lab.partition(&[&[1], &[2]], &Nic::ALL).unwrap();
    let written = lines().len();
    assert_eq!(wait_turns(3, 1), ["node1", "node2", "node1"]);
    let isolated = lines()[written..].iter().filter(|name| *name == "node2").count();
    println!("split: {:.1?}, {isolated} rows from the isolated node", begun.elapsed());
    assert!(isolated >= 10, "the split hides the rows of node2, so that two writers would go unnoticed");
    wait_for("a new boot ID of node2", SOON, || lab.boot_id(2).ok().filter(|id| *id != before[1])).unwrap();
    lab.heal().unwrap();
    wait_complete(&cluster);
    assert_eq!(lab.boot_id(1).unwrap(), before[0]);
    assert_eq!(turns(), ["node1", "node2", "node1"]);
    assert!(cluster.fencings().unwrap().is_empty());
}
