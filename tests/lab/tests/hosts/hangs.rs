//! systemd replaces an rgmanager that hangs, and its successor takes the running services over.

use std::time::Duration;

use lab::cluster::{Cluster, ClusterOptions};
use lab::wait_for;

use crate::advice::{sh, shows};
use crate::support::SOON;

const CONF: &str = "/etc/cluster/cluster.conf";
const DISK_TEST: &str = "/var/lib/cluster/disk-test";
/// With a token timeout of 3 s and two nodes.
const LIMIT: Duration = Duration::from_millis(5100);

fn property(cluster: &Cluster, name: &str) -> String {
    sh(cluster, 1, &format!("systemctl show --value -p {name} rgmanager")).trim().to_owned()
}

/// Runs a line on node1 that makes its daemon hang, and waits until the successor is a member.
fn hang(cluster: &Cluster, line: &str) {
    wait_for("the watch", SOON, || (property(cluster, "WatchdogUSec") == "5.100000s").then_some(())).unwrap();
    let before = property(cluster, "InvocationID");
    sh(cluster, 1, line);
    wait_for("another daemon", SOON, || (property(cluster, "InvocationID") != before).then_some(())).unwrap();
    cluster.wait_members(1, &[1, 2], SOON).unwrap();
}

/// The disk test and the main loop block on pipes, as they would on a stalled disk.
fn stalled_disk_is_no_hang(cluster: &Cluster) {
    let before = property(cluster, "InvocationID");
    sh(cluster, 1, &format!("mkfifo {DISK_TEST} /etc/cluster/pipe && cp -p {CONF} {CONF}.kept"));
    sh(cluster, 1, &format!("ln -f /etc/cluster/pipe {CONF} && systemctl kill --kill-who=main -s USR2 rgmanager"));
    shows(cluster, 1, "cat /proc/$(systemctl show --value -p MainPID rgmanager)/wchan", "wait_for_partner");
    let replaced =
        wait_for("no other daemon", 3 * LIMIT, || (property(cluster, "InvocationID") != before).then_some(()));
    assert!(replaced.is_err(), "{}", cluster.log(1));
    // The disk responds again, but the loop still hangs.
    hang(cluster, &format!("mv {CONF}.kept {CONF} && mv {DISK_TEST} /etc/cluster/test && cat /etc/cluster/test"));
}

#[test]
fn hung_daemon_is_replaced_and_its_node_gives_the_service_up_after_the_third_time() {
    let cluster = Cluster::boot(ClusterOptions { token_ms: 3000, ..ClusterOptions::web(2) }).unwrap();
    cluster.formed().unwrap();
    sh(&cluster, 1, "clusvcadm -r web -m node1");
    let server = sh(&cluster, 1, "pgrep -o -x apache2");
    let boot = cluster.lab.boot_id(1).unwrap();
    let stop = "systemctl kill --kill-who=main -s STOP rgmanager";

    hang(&cluster, stop);
    stalled_disk_is_no_hang(&cluster);
    cluster.wait_owner(2, "web", 1, SOON).unwrap();
    assert_eq!(sh(&cluster, 1, "pgrep -o -x apache2"), server, "{}", cluster.log(1));

    hang(&cluster, stop);
    cluster.wait_owner(2, "web", 2, SOON).unwrap();
    shows(&cluster, 2, "clustat --problems", "rgmanager on node1 has hung three times within ten minutes");
    assert_eq!(cluster.lab.boot_id(1).unwrap(), boot);
}

#[test]
fn systemd_does_not_watch_a_daemon_that_feeds_a_watchdog() {
    let cluster = Cluster::boot(ClusterOptions { token_ms: 3000, ..ClusterOptions::web(2) }).unwrap();
    cluster.formed().unwrap();
    let has_limit = |limit: &str| (property(&cluster, "WatchdogUSec") == limit).then_some(());
    wait_for("the watch", SOON, || has_limit("5.100000s")).unwrap();
    sh(&cluster, 1, "ccs --setrm watchdog=/dev/watchdog0");
    wait_for("the end of the watch", SOON, || has_limit("0")).unwrap();
}
