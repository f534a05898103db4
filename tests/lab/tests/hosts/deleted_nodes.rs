//! A deleted node keeps neither the key nor services, however it was deleted.

use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};

use crate::advice::{SOON, sh, shows};

const ERASED: &str = "test ! -e /etc/corosync/authkey -a ! -e /etc/cluster/cluster.conf && \
    ! systemctl is-enabled -q rgmanager && ! systemctl is-active -q rgmanager corosync && echo erased";

/// The service runs on this host.
fn boot(owner: usize) -> Cluster {
    let cluster = Cluster::boot(ClusterOptions { token_ms: 10_000, ..ClusterOptions::web(3) }).unwrap();
    cluster.formed().unwrap();
    shows(
        &cluster,
        1,
        &format!("clusvcadm -r web -m node{owner} >&2; curl -sm5 {SERVICE_ADDRESS}"),
        &format!("node{owner}"),
    );
    cluster
}

#[test]
fn rmnode_moves_the_services_away_and_erases_only_a_node_of_this_cluster() {
    let cluster = &boot(3);
    sh(cluster, 1, "ccs --rmnode node3 --dry-run && clustat -s web | grep 'node3 .*started'");
    assert_eq!(sh(cluster, 1, "ccs -h node1 --rmnode node3 --sync"), "");
    assert_eq!(sh(cluster, 3, ERASED), "erased\n");
    sh(cluster, 1, &format!("curl -sm5 {SERVICE_ADDRESS} | grep 'node[12]'"));
    assert_eq!(cluster.fencings().unwrap(), [""; 0]);

    // node3 now belongs to another cluster of the same name, and is added by mistake.
    let name = sh(cluster, 1, "cman_tool status | sed -n 's/^Cluster Name: //p'");
    let conf = "ccs -f /etc/cluster/cluster.conf";
    sh(cluster, 3, &format!("{conf} --createcluster {} && {conf} --addnode node3 && corosync-keygen", name.trim()));
    sh(cluster, 3, "echo ricci:westos | chpasswd");
    sh(cluster, 1, "ccs -h node3 -p westos --getversion && ccs --stopall");
    sh(cluster, 1, "ccs --addnode node3 && ccs --rmnode node3");
    sh(cluster, 3, "test -e /etc/corosync/authkey -a -e /etc/cluster/cluster.conf");

    sh(cluster, 1, "ccs --rmnode node2");
    assert_eq!(sh(cluster, 2, ERASED), "erased\n");
}

#[test]
fn nodes_that_are_deleted_while_they_are_off_erase_themselves_and_fence_nobody() {
    let cluster = &boot(1);
    let boot_id = cluster.lab.boot_id(1).unwrap();
    let edit = "ccs --getconf >/root/c && ccs -f /root/c --rmnode node2 && ccs -f /root/c --setconf";
    for (host, members, deletion) in [(3, &[1, 2][..], "ccs --rmnode node3"), (2, &[1][..], edit)] {
        sh(cluster, host, "systemctl enable -q rgmanager corosync && systemctl stop rgmanager corosync");
        cluster.wait_members(1, members, SOON).unwrap();
        cluster.lab.power_off(host).unwrap();
        sh(cluster, 1, deletion);
    }

    // With their old configurations, these two have quorum.
    for host in [2, 3] {
        cluster.lab.power_on(host).unwrap();
    }
    for host in [2, 3] {
        shows(cluster, host, ERASED, "erased");
    }
    assert_eq!(cluster.lab.boot_id(1).unwrap(), boot_id);
    assert_eq!(cluster.lab.holders(SERVICE_ADDRESS.parse().unwrap()), [1]);
}
