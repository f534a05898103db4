//! From fresh hosts to a cluster by copying files: what rgmanager refuses, what it takes over, and life without DNS.

use lab::cluster::{Cluster, ClusterOptions};
use lab::{Endpoint, Lab, LabOptions, wait_for};
use model::status::{Alarm, AlarmKind};

use crate::support::SOON;

const KEY: &str = "/etc/corosync/authkey";
const START: &str = "systemctl enable --now rgmanager";

/// Starts rgmanager, and returns why it refused.
fn refusal(cluster: &Cluster, host: usize) -> Alarm {
    let sh = |script: &str| cluster.lab.sh(Endpoint::Host(host), script).unwrap();
    assert!(sh(START).ok());
    let failed = wait_for("the refusal", SOON, || sh("systemctl is-failed rgmanager").ok().then_some(()));
    assert!(failed.is_ok(), "{}", cluster.log(host));
    serde_json::from_str(&sh("cat /run/cluster/refusal.json").stdout).unwrap()
}

/// Runs the command at the end of a remedy.
pub(crate) fn repair(cluster: &Cluster, host: usize, alarm: &Alarm) {
    cluster.lab.sh_ok(Endpoint::Host(host), alarm.remedy.text().rsplit_once(": ").unwrap().1).unwrap();
}

/// A unit and a process with the names that Pacemaker has.
pub(crate) const START_PACEMAKER: &str = "cp /bin/sleep /usr/local/sbin/pacemakerd
    printf '[Service]\\nType=exec\\nExecStart=/usr/local/sbin/pacemakerd infinity\\n' > /etc/systemd/system/pacemaker.service
    systemctl daemon-reload && systemctl start pacemaker";

#[test]
fn copied_files_form_a_cluster_that_survives_a_power_cut_without_dns() {
    let options = ClusterOptions { fence_by_name: true, ..ClusterOptions::web(3) };
    let lab = Lab::create(LabOptions::hosts(3).file("/etc/cluster/cluster.conf", options.conf(1), 0o600)).unwrap();
    let mut cluster = Cluster { lab, options };
    let (lab, key) = (&cluster.lab, "0123456789abcdef".repeat(16));
    let sh = |host, script: &str| lab.sh_ok(Endpoint::Host(host), script).unwrap();
    (1..=3).for_each(|host| lab.use_dns(host).unwrap());
    let dns = lab.serve_dns().unwrap();

    // Debian's corosync has quorum on its own.
    sh(1, "corosync-quorumtool -s | grep -q 'Quorate: *Yes'");
    assert_eq!(refusal(&cluster, 1).cause.text(), format!("The cluster key {KEY} is missing on node1"));
    (1..=3).for_each(|host| lab.put(host, KEY, &key, 0o400).unwrap());

    // The name of this cluster, but only one of its nodes.
    let alone = "totem {\nversion: 2\ncluster_name: lab\n}\nquorum {\nprovider: corosync_votequorum\n}\n\
                 nodelist {\nnode {\nname: node2\nnodeid: 2\nring0_addr: node2\n}\n}\n";
    lab.put(2, "/etc/corosync/corosync.conf", alone, 0o644).unwrap();
    let corosync = sh(2, "systemctl restart corosync; pidof corosync");
    let foreign = refusal(&cluster, 2);
    assert!(foreign.cause.text().contains("node list node2 (2), but cluster.conf lists node1 (1)"), "{foreign:?}");
    assert_eq!(sh(2, "pidof corosync"), corosync);

    sh(3, START_PACEMAKER);
    let manager = refusal(&cluster, 3);
    assert_eq!(manager.kind, AlarmKind::OtherManager);
    repair(&cluster, 3, &manager);

    // The first start needs DNS, and is repeated until it is back.
    drop(dns);
    sh(1, START);
    let has_failed = || lab.sh(Endpoint::Host(1), "systemctl is-failed corosync").unwrap().ok().then_some(());
    wait_for("corosync to fail", SOON, has_failed).unwrap();
    let dns = lab.serve_dns().unwrap();
    repair(&cluster, 2, &foreign);
    // corosync would look for its own entry by reverse DNS.
    sh(3, &format!("hostname machine3; {START}"));
    let owner = cluster.formed().unwrap();
    assert_eq!(cluster.fencings().unwrap(), Vec::<String>::new());
    assert_eq!(
        sh(3, "ls /run/cluster/refusal.json 2>/dev/null; cman_tool nodes -F name").trim(),
        "node1\nnode2\nnode3"
    );

    drop(dns);
    let _silent = lab.serve_silent_dns().unwrap();
    cluster.options.token_ms = 2500;
    cluster.put_conf(1, 2).unwrap();
    let lab = &cluster.lab;
    for host in 1..=3 {
        let token = || lab.sh(Endpoint::Host(host), "corosync-cmapctl -g runtime.config.totem.token").unwrap().stdout;
        wait_for("the new token timeout", SOON, || token().contains("= 2500").then_some(())).unwrap();
    }
    assert_eq!(cluster.fencings().unwrap(), Vec::<String>::new());

    // Fencing switches it on again.
    lab.power_off(owner).unwrap();
    let next = cluster.others(owner)[0];
    cluster.wait_owner(next, "web", next, SOON).unwrap();
    cluster.wait_members(owner, &[1, 2, 3], SOON).unwrap();
    let status = cluster.status(next).unwrap();
    assert!(status.nodes.iter().all(|node| node.alarms.is_empty()), "{:#?}", status.nodes);
}
