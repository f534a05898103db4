//! The procedures of docs/guides/replace-a-node.md and docs/guides/add-or-remove-a-node.md that change the identity of
//! a node, on one cluster.

use std::time::Duration;

use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};
use lab::{Endpoint, wait_for};

const SOON: Duration = Duration::from_secs(60);
const STOP: &str = "systemctl stop rgmanager corosync";
const NEW_CERTIFICATE: &str = "rm /var/lib/ricci/certificate.pem /var/lib/ricci/key.pem && systemctl restart ricci";
const PASSWORD: &str = "echo ricci:westos | chpasswd";

fn sh(cluster: &Cluster, host: usize, line: &str) {
    let done = cluster.lab.sh(Endpoint::Host(host), line).unwrap();
    assert!(done.ok(), "{line} on node{host}: {}{}\n{}", done.stdout, done.stderr, cluster.log(3));
}

/// Waits until the diagnosis of node1 contains a text, and returns it.
fn diagnosis(cluster: &Cluster, text: &str) -> String {
    let mut last = String::new();
    let found = wait_for(text, SOON, || {
        last = cluster.lab.sh(Endpoint::Host(1), "clustat --diagnose").ok()?.stdout;
        last.contains(text).then_some(())
    });
    assert!(found.is_ok(), "expected {text}: {last}\n{}", cluster.log(3));
    last
}

fn wait_healthy(cluster: &Cluster, third: &str) {
    diagnosis(cluster, "No problem found");
    sh(cluster, 1, &format!("clustat -m {third} | grep 'Online, rgmanager'"));
}

fn wait_ricci(cluster: &Cluster) {
    sh(cluster, 3, "timeout 60 sh -c 'until ss -Hltn sport = :11111 | grep -q .; do sleep 0.1; done'");
}

fn name_third(cluster: &Cluster, name: &str, address: &str) {
    for host in 1..=3 {
        sh(cluster, host, &format!("all=$(grep -vw {name} /etc/hosts); echo \"$all\n{address} {name}\" > /etc/hosts"));
    }
}

#[test]
fn node_is_reinstalled_restored_renamed_and_cloned() {
    let mut options = ClusterOptions::web(3);
    options.rm = format!("<service name=\"web\"><ip address=\"{SERVICE_ADDRESS}/24\"/></service>\n");
    let cluster = &Cluster::boot(options).unwrap();
    cluster.formed().unwrap();
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
    (1..=3).for_each(|host| sh(cluster, host, PASSWORD));
    let ccs = |words: &str| sh(cluster, 1, &format!("ccs -p westos {words}"));
    ccs("-h node1 --sync");

    // Reinstalled: no files, the corosync of the distribution, and a new certificate.
    sh(cluster, 3, STOP);
    cluster.lab.power_off(3).unwrap();
    cluster.lab.wipe(3).unwrap();
    let disk = cluster.lab.disk_of(Endpoint::Host(3));
    for folder in ["etc/cluster", "etc/corosync", "etc/systemd/system/multi-user.target.wants"] {
        std::fs::remove_dir_all(disk.join(folder)).unwrap();
    }
    cluster.lab.power_on(3).unwrap();
    sh(cluster, 3, PASSWORD);
    diagnosis(cluster, "node3 has no usable /etc/corosync/authkey");
    sh(cluster, 1, "! ccs -p westos -h node1 --sync && sed -i '/^node3:/d' ~/.ccs/known_nodes");
    ccs("-h node1 --sync");
    ccs("-h node3 --start");
    wait_healthy(cluster, "node3");

    // The files of a member are repaired while it runs, and a wrong node cannot overwrite the members.
    sh(cluster, 3, "tar -C / -cf /root/old.tar etc/cluster etc/corosync var/lib/cluster var/lib/corosync");
    sh(
        cluster,
        3,
        "(pidof corosync && pgrep -o -x rgmanager) > /run/before; rm /etc/corosync/authkey /etc/cluster/cluster.conf",
    );
    ccs("-h node1 --sync");
    wait_healthy(cluster, "node3");
    sh(cluster, 3, "(pidof corosync && pgrep -o -x rgmanager) | cmp - /run/before");
    sh(cluster, 3, &format!("{STOP} && head -c 256 /dev/urandom > /etc/corosync/authkey"));
    sh(cluster, 1, "ccs -h node3 --sync 2>&1 | grep 'is running on node2 with another key; nothing was changed'");

    // A new name, address and node ID.
    ccs("-h node1 --rmnode node3");
    sh(cluster, 3, "hostnamectl set-hostname db3 && ip address add 10.77.0.33/24 dev eth0");
    name_third(cluster, "db3", "10.77.0.33");
    ccs("-h node1 --addnode db3 --nodeid 4 --sync");
    ccs("-h db3 --start");
    wait_healthy(cluster, "db3");

    // Restored from before that change.
    sh(cluster, 3, &format!("{STOP} && tar -C / -xf /root/old.tar && systemctl start --no-block rgmanager"));
    diagnosis(cluster, "ccs -h node1 --sync");
    ccs("-h node1 --sync");
    ccs("-h db3 --start");
    wait_healthy(cluster, "db3");

    // The address changes without the procedure.
    sh(
        cluster,
        3,
        &format!("{STOP} && ip address del 10.77.0.33/24 dev eth0 && ip address add 10.77.0.34/24 dev eth0"),
    );
    name_third(cluster, "db3", "10.77.0.34");
    sh(cluster, 3, "systemctl start rgmanager");
    let told = diagnosis(cluster, "The address of db3 is now 10.77.0.34, but corosync on node1 still uses 10.77.0.33.");
    sh(cluster, 1, told.lines().find(|line| line.starts_with("    ")).unwrap());
    wait_healthy(cluster, "db3");

    // The machine becomes a clone of node1, and then a new node with a new certificate.
    ccs("-h db3 --stop");
    ccs("-h node1 --rmnode db3");
    for file in ["/etc/cluster/cluster.conf", "/var/lib/ricci/certificate.pem", "/var/lib/ricci/key.pem"] {
        cluster.lab.put(3, file, cluster.lab.get(1, file).unwrap(), 0o600).unwrap();
    }
    sh(cluster, 3, &format!("{STOP} && hostnamectl set-hostname node4 && {NEW_CERTIFICATE}"));
    name_third(cluster, "node4", "10.77.0.34");
    wait_ricci(cluster);
    ccs("-h node1 --addnode node4 --sync");
    ccs("-h node4 --start");
    wait_healthy(cluster, "node4");
    assert_eq!(cluster.fencings().unwrap(), [""; 0]);
    watch.finish().unwrap();
}
