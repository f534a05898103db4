//! Management boards with a new password, without power, or without a list of cipher suites: the advice must work.

use std::time::{Duration, Instant};

use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};
use lab::{BMC_PASSWORD, BMC_USER, bmc_address};

use crate::advice::{SOON, no_problem, sh, shows};

const NEW_PASSWORD: &str = "second-3Zr";
const FENCED: &str = "journalctl -u rgmanager | grep 'fence node1 success'";
/// Each call is one login.
const COUNT_LOGINS: &str = r#"mv /usr/bin/ipmitool /usr/bin/ipmitool.real; : >/var/log/logins
    printf '%s\n' '#!/bin/sh' 'echo >>/var/log/logins' 'exec ipmitool.real "$@"' >/usr/bin/ipmitool
    chmod +x /usr/bin/ipmitool"#;

fn boot() -> Cluster {
    let cluster = Cluster::boot(ClusterOptions { token_ms: 10_000, ..ClusterOptions::web(2) }).unwrap();
    cluster.wait_members(1, &[1, 2], SOON).unwrap();
    cluster.wait_owner(1, "web", 1, SOON).unwrap();
    cluster
}

fn logins(cluster: &Cluster) -> usize {
    sh(cluster, 2, "cat /var/log/logins").lines().count()
}

/// The regular attempts are 3 s apart.
fn wait_attempts(cluster: &Cluster, count: usize) {
    let line = format!("test $(journalctl -u rgmanager | grep -c 'fence node1 failed') -ge {count} && echo enough");
    shows(cluster, 2, &line, "enough");
}

#[test]
fn new_password_is_entered_while_the_owner_hangs_and_the_old_one_is_rarely_tried() {
    let cluster = &boot();
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
    sh(cluster, 2, "ccs --movesecrets");
    for host in [1, 2] {
        let board = format!("-I lanplus -C 3 -H {} -U {BMC_USER} -P {BMC_PASSWORD}", bmc_address(host));
        sh(cluster, 2, &format!("ipmitool {board} user set password 2 {NEW_PASSWORD}"));
    }
    cluster.lab.hang(1).unwrap();
    wait_attempts(cluster, 1);
    sh(cluster, 2, COUNT_LOGINS);
    wait_attempts(cluster, 12);
    assert!(logins(cluster) <= 2, "{} logins", logins(cluster));

    let command = "ccs --setfencedev bmc-node1 password=PASSWORD";
    for status in ["clustat", "clustat --problems", "clustat --diagnose"] {
        shows(cluster, 2, &format!("{status} | tr -s ' \\n' ' '"), command);
    }
    let said = sh(cluster, 2, &format!("{} 2>&1", command.replace("PASSWORD", NEW_PASSWORD)));
    let entered = Instant::now();
    assert!(said.contains("ccs --movesecrets"), "{said}");
    shows(cluster, 2, FENCED, "success");
    assert!(entered.elapsed() < Duration::from_secs(20), "{:?}", entered.elapsed());
    watch.wait_holder(2, SOON).unwrap();
    cluster.wait_members(2, &[1, 2], SOON).unwrap();

    // With all nodes, a secret stays a secret.
    sh(cluster, 2, &format!("echo {NEW_PASSWORD} | ccs --setfencedev bmc-node2 && ccs --movesecrets"));
    sh(cluster, 1, &format!("fence_check && ! grep {NEW_PASSWORD} /etc/cluster/cluster.conf"));
    sh(cluster, 2, "fence_check");
}

#[test]
fn board_without_power_is_tried_without_pauses() {
    let cluster = &boot();
    cluster.lab.pull_plug(1).unwrap();
    wait_attempts(cluster, 1);
    wait_attempts(cluster, 3);
    sh(cluster, 2, "! journalctl -u rgmanager | grep lockout");
    cluster.lab.restore(1).unwrap();
    cluster.wait_owner(2, "web", 2, SOON).unwrap();
}

#[test]
fn board_that_needs_ten_seconds_for_each_call_is_reported_with_its_cipher_suite() {
    let cluster = &boot();
    sh(cluster, 1, "ccs --getconf >/root/conf && sed -i '/name=.bmc-node2. agent/s/ cipher=.3.//' /root/conf");
    sh(cluster, 1, "ccs -f /root/conf --incversion && ccs -f /root/conf --setconf");
    let command = "ccs --setfencedev bmc-node2 cipher=3";
    for status in ["ccs --runfencetest node2", "clustat --problems", "clustat --diagnose"] {
        shows(cluster, 1, &format!("{status} 2>&1 | tr -s ' \\n' ' '"), command);
    }
    sh(cluster, 1, command);
    no_problem(cluster);
}
