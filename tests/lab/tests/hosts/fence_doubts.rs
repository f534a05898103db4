//! Fence devices that act on the wrong machine, or on none: the members notice it, stop relying on them, and rely on
//! them again after a proof.

use std::time::Duration;

use lab::cluster::{Cluster, ClusterOptions, RELOAD, SERVICE_ADDRESS};
use lab::{BmcMode, Endpoint, LabOptions, bmc_address, wait_for};

use crate::advice::{SOON, follow, no_problem, sh, shows};

/// Makes the name `outlet` stand for the BMC of a machine, on all nodes.
fn wire(cluster: &Cluster, machine: usize) {
    let line =
        format!("hosts=$(grep -v outlet /etc/hosts); echo \"$hosts\n{} outlet\" > /etc/hosts", bmc_address(machine));
    (1..=3).for_each(|host| drop(sh(cluster, host, &line)));
}

#[test]
fn device_that_reports_a_running_node_as_off_is_not_believed_until_it_is_proven() {
    // The fourth machine belongs to no cluster, and is off.
    let mut cluster = Cluster::prepare(ClusterOptions::web(3), |_| LabOptions::hosts(4)).unwrap();
    for host in 1..=3 {
        cluster.lab.power_on(host).unwrap();
    }
    cluster.formed().unwrap();
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
    sh(&cluster, 1, "fence_check && clusvcadm -r web -m node2");
    wire(&cluster, 4);
    cluster.options.fence_extra[1] = " ip=\"outlet\"".to_owned();
    cluster.options.fence_extra[2] = " method=\"cycle\"".to_owned();
    cluster.put_conf(1, 2).unwrap();
    let alarm = "bmc-node2 reported node2 as off while it was running";
    (1..=3).for_each(|host| shows(&cluster, host, "clustat --problems", alarm));
    let checked = sh(&cluster, 3, "! fence_check 2>&1 && ! fence_node -S node2 2>&1");
    assert!(checked.contains("Testing node2 method 1: FAILED") && checked.contains("status node2 failed"), "{checked}");

    // "On" is no proof, and neither is a restart.
    wire(&cluster, 2);
    sh(&cluster, 1, "clusvcadm -s web");
    (1..=3).for_each(|host| drop(sh(&cluster, host, "systemctl stop rgmanager")));
    (1..=3).for_each(|host| drop(sh(&cluster, host, "systemctl start --no-block rgmanager")));
    cluster.formed().unwrap();
    assert!(sh(&cluster, 1, "! fence_check 2>&1").contains(alarm));

    wire(&cluster, 4);
    sh(&cluster, 1, "clusvcadm -r web -m node2");
    cluster.lab.freeze(2).unwrap();
    shows(&cluster, 3, "clustat --problems", "node2 cannot be fenced");
    assert_eq!(cluster.fencings().unwrap(), Vec::<String>::new());
    cluster.lab.power_off(2).unwrap();
    sh(&cluster, 1, "fence_ack_manual -O node2");
    watch.wait_holder(1, SOON).unwrap();
    cluster.lab.power_on(2).unwrap();
    cluster.formed().unwrap();

    wire(&cluster, 2);
    follow(&cluster, 2, "fence-method-doubted");
    no_problem(&cluster);
    sh(&cluster, 1, "fence_check");

    // The agent does not verify a power cycle.
    cluster.lab.set_bmc(3, BmcMode::Lies).unwrap();
    assert!(sh(&cluster, 1, "! fence_node node3 2>&1").contains("node3 is still running"));
    shows(&cluster, 2, "clustat --problems", "bmc-node3 reported success, but node3 kept running");
    assert!(!cluster.lab.is_up(4));
    watch.finish().unwrap();
}

#[test]
fn swapped_boards_are_a_lasting_problem_and_are_not_used_if_a_node_can_read_its_own() {
    let fence_extra = [2, 1].map(|machine| format!(" ip=\"{}\"", bmc_address(machine))).to_vec();
    let mut cluster = Cluster::boot(ClusterOptions { fence_extra, ..ClusterOptions::web(2) }).unwrap();
    cluster.formed().unwrap();
    let _test =
        cluster.lab.spawn(Endpoint::Host(1), &["fence_node", "node2"], &cluster.lab.folder().join("out")).unwrap();
    wait_for("both nodes to be off", SOON, || (!cluster.lab.is_up(1) && !cluster.lab.is_up(2)).then_some(())).unwrap();
    cluster.lab.power_on_all().unwrap();
    cluster.formed().unwrap();
    shows(&cluster, 2, "clustat --problems", "of node2 may switch off the wrong machine: node1 went down");

    // Hosts have no interface to their BMC; this answers for it.
    let fencings = cluster.fencings().unwrap();
    let local = format!(
        "#!/bin/sh\n[ \"$1\" = lan ] || exec /usr/bin/ipmitool.real \"$@\"\n\
         [ \"$3\" = 1 ] && echo 'IP Address              : {}'\n",
        bmc_address(1)
    );
    cluster.lab.put(1, "/root/ipmitool", local, 0o755).unwrap();
    sh(&cluster, 1, "mv /usr/bin/ipmitool /usr/bin/ipmitool.real && cp /root/ipmitool /usr/bin && touch /dev/ipmi0");
    sh(&cluster, 1, RELOAD);
    cluster.wait_members(1, &[1, 2], SOON).unwrap();
    shows(&cluster, 2, "clustat --problems", "for bmc-node2 belongs to the BMC of node1");
    assert!(sh(&cluster, 1, "! fence_node node2 2>&1").contains("does not rely on fence method power of node2"));
    assert_eq!(cluster.fencings().unwrap(), fencings);

    cluster.options.fence_extra = vec![String::new(); 2];
    wait_for("the new addresses", Duration::from_secs(60), || cluster.put_conf(2, 2).ok()).unwrap();
    no_problem(&cluster);
}

/// Until the token timeout, node3 repeats its last token to node1.
#[test]
fn device_that_reports_a_dead_node_as_off_stays_believed_while_corosync_repeats_its_token() {
    let mut options = ClusterOptions { token_ms: 12_000, ..ClusterOptions::web(3) };
    options.fence_daemon += " fast_detection=\"0\"";
    let cluster = Cluster::boot(options).unwrap();
    cluster.formed().unwrap();
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
    for is_fenced_by_hand in [false, true] {
        sh(&cluster, 1, "clusvcadm -r web -m node2");
        watch.wait_holder(2, SOON).unwrap();
        if is_fenced_by_hand {
            sh(&cluster, 1, "fence_node node2");
        } else {
            cluster.lab.power_off(2).unwrap();
            let said = sh(&cluster, 1, "fence_node -S -vv node2 2>&1 || true");
            assert!(!said.contains("while it was running"), "{said}");
        }
        watch.wait_holder(1, SOON).unwrap();
        cluster.formed().unwrap();
        sh(&cluster, 1, "fence_check");
    }
    watch.finish().unwrap();
}
