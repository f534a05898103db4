//! `clustat --diagnose` on clusters whose nodes have all joined: it names what would fail next, or why a service is
//! down, and its command repairs that.

use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};

use crate::admission::START_PACEMAKER;
use crate::advice::{SOON, cause, follow, sh, shows};

const JOB: &str = "[Service]\nExecStart=/bin/sleep infinity\n[Install]\nWantedBy=multi-user.target\n";
const SCRIPT: &str = "#!/bin/sh
case $1 in
start) test ! -e /run/no-start && touch /run/app ;;
stop) test ! -e /run/no-stop && rm -f /run/app ;;
status) test -e /run/app || exit 3 ;;
esac
";
const SERVICES: &str = "<service name=\"app\"><script name=\"app\" file=\"/etc/init.d/app\"/>\
    <systemd name=\"job\" unit=\"job.service\" __independent_subtree=\"2\"/></service>\
    <service name=\"big\" exclusive=\"1\" autostart=\"0\"><ocf name=\"d\" type=\"Dummy\"/></service>";

/// Removes the fence agents, and leaves their package in a local repository.
const REMOVE_FENCE_AGENTS: &str = "set -e; mkdir -p /srv/repo /srv/tree/DEBIAN; cd /srv
    dpkg -L fence-agents | grep '^/usr/' | tar -c --no-recursion -T - 2>/dev/null | tar -x -C tree
    dpkg -s fence-agents | grep -E '^(Package|Version|Architecture|Maintainer|Description):' > tree/DEBIAN/control
    dpkg-deb -Znone -b tree repo/agents.deb
    { cat tree/DEBIAN/control; echo 'Filename: agents.deb'; stat -c 'Size: %s' repo/agents.deb; } > repo/Packages
    echo \"SHA256: $(sha256sum < repo/agents.deb | cut -d' ' -f1)\" >> repo/Packages
    rm -f /etc/apt/sources.list.d/*; echo 'deb [trusted=yes] file:/srv/repo ./' > /etc/apt/sources.list
    apt-get update; dpkg -r --force-depends fence-agents";

/// `web` runs on node1 and `app` on node2.
fn boot() -> Cluster {
    let mut options = ClusterOptions::web(2);
    options.rm += SERVICES;
    options.files = vec![
        ("/usr/lib/systemd/system/job.service".into(), JOB.into(), 0o644),
        ("/etc/init.d/app".into(), SCRIPT.into(), 0o755),
    ];
    let cluster = Cluster::boot(options).unwrap();
    cluster.formed().unwrap();
    shows(&cluster, 1, "clustat --diagnose app", "is running");
    sh(&cluster, 1, "clusvcadm -r web -m node1; clusvcadm -r app -m node2");
    cluster
}

/// `big` stays disabled, which is a cause too.
fn without_big(mut cluster: Cluster) -> Cluster {
    cluster.options.rm = cluster.options.rm.split("<service name=\"big\"").next().unwrap().to_owned();
    cluster.put_conf(1, 2).unwrap();
    healthy(&cluster);
    cluster
}

fn healthy(cluster: &Cluster) {
    shows(cluster, 1, "clustat --diagnose", "No problem found");
}

/// The other node names the cause.
fn repair(cluster: &Cluster, host: usize, damage: &str, code: &str) {
    cluster.lab.note(&format!("diagnose: {code}")).unwrap();
    sh(cluster, host, damage);
    follow(cluster, 3 - host, code);
    healthy(cluster);
}

#[test]
fn what_would_fail_next_is_named_and_repaired() {
    let mut cluster = without_big(boot());
    repair(&cluster, 1, "systemctl mask job", "unit-masked");
    repair(&cluster, 1, "chmod -x /etc/init.d/app", "agent-not-executable");
    sh(&cluster, 1, "clusvcadm -r app -m node1 && systemctl is-active job && clusvcadm -r app -m node2");
    repair(&cluster, 2, "systemctl mask corosync", "unit-masked");
    repair(&cluster, 1, "systemctl start job", "duplicate-unit");
    repair(&cluster, 1, "systemctl enable job", "unit-enabled");
    repair(&cluster, 2, "systemctl disable rgmanager", "not-enabled");
    repair(&cluster, 2, "systemctl stop ricci", "ricci-stopped");
    repair(&cluster, 2, START_PACEMAKER, "other-manager");
    repair(&cluster, 2, "ip link set eth0 mtu 9000", "mtu-differs");
    sh(&cluster, 2, "ping -c 1 -s 4000 node1");
    repair(&cluster, 2, REMOVE_FENCE_AGENTS, "not-installed");
    sh(&cluster, 2, "fence_node -S node1");

    // A new method is queried at once.
    sh(&cluster, 1, "ip route add prohibit 10.78.0.102");
    cluster.options.fence_extra[1] = " privlvl=\"administrator\"".to_owned();
    // Version 3 has added the guard for the enabled unit, and this one drops it.
    sh(&cluster, 1, "systemctl disable job");
    cluster.put_conf(1, 4).unwrap();
    let test = cause(&cluster, 2, "fence-device-fails")["command"].take();
    sh(&cluster, 1, &format!("ip route del prohibit 10.78.0.102 && {}", test.as_str().unwrap()));
    healthy(&cluster);

    for host in 1..=2 {
        sh(&cluster, host, "echo ricci:westos | chpasswd");
    }
    for host in 1..=2 {
        sh(&cluster, host, "for node in node1 node2; do ccs -h $node -p westos --getversion; done");
    }
    sh(&cluster, 1, "ccs -h node1 --movesecrets");
    repair(&cluster, 2, "rm /etc/cluster/secrets/*", "secret-missing");
    repair(&cluster, 2, "rm /etc/corosync/authkey", "key-missing");

    // node2 is a clone of node1.
    let _dns = cluster.lab.serve_dns().unwrap();
    cluster.lab.use_dns(2).unwrap();
    repair(&cluster, 2, "echo '127.0.1.1 node1.example.com node1' >> /etc/hosts", "name-loopback");
    assert!(sh(&cluster, 2, "getent hosts node1").starts_with("10.77.0.11"));

    repair(
        &cluster,
        2,
        "mount --bind /etc/cluster /etc/cluster; mount -o remount,bind,ro /etc/cluster",
        "disk-unwritable",
    );
    for (folder, mount) in
        [("/var/lib/cluster", "-t tmpfs -o size=1m small"), ("/dev/shm", "-t tmpfs -o size=8m small")]
    {
        sh(&cluster, 2, &format!("mount {mount} {folder} && ! cat /dev/zero > {folder}/dump"));
        let list = cause(&cluster, 1, "disk-unwritable")["command"].take();
        assert!(sh(&cluster, 2, list.as_str().unwrap()).contains(&format!("{folder}/dump")));
        sh(&cluster, 2, &format!("umount -l {folder}"));
        healthy(&cluster);
    }
    assert_eq!(cluster.fencings().unwrap(), Vec::<String>::new());
}

#[test]
fn service_that_is_down_is_named_and_repaired() {
    let cluster = boot();
    sh(&cluster, 1, "! clusvcadm -e big");
    let conflict = sh(&cluster, 1, "! clustat --diagnose big");
    sh(&cluster, 1, conflict.lines().find(|line| line.starts_with("    clusvcadm -d ")).expect(&conflict));
    shows(&cluster, 1, "clustat --diagnose big", "is running");
    sh(&cluster, 1, "clusvcadm -d big && clusvcadm -e web -m node1 && clusvcadm -e app -m node2");

    let cluster = without_big(cluster);
    let runs = || sh(&cluster, cluster.owner(1, "app").unwrap(), "test -e /run/app && systemctl is-active job");
    repair(&cluster, 1, "clusvcadm -Z app", "service-frozen");
    repair(&cluster, 2, "systemctl stop job", "service-partial");
    runs();

    sh(&cluster, 2, "touch /run/no-stop && ! clusvcadm -R app && rm /run/no-stop");
    follow(&cluster, 1, "service-failed");
    runs();

    sh(&cluster, 1, "clusvcadm -s app && clusvcadm -l");
    follow(&cluster, 2, "services-locked");
    (1..=2).for_each(|host| drop(sh(&cluster, host, "touch /run/no-start")));
    sh(&cluster, 1, "! clusvcadm -e app");
    let start = cause(&cluster, 2, "start-failed")["command"].take();
    sh(&cluster, 2, &format!("rm /run/no-start && {}", start.as_str().unwrap()));
    healthy(&cluster);
    runs();
}

#[test]
fn file_system_in_fstab_is_named_and_only_its_line_changes() {
    let mut options = ClusterOptions::web(2);
    options.rm = "<service name=\"data\" autostart=\"0\"><fs name=\"d\" device=\"/dev/sdb\" mountpoint=\"/srv/a.b\"/>\
        </service>"
        .to_owned();
    let cluster = Cluster::boot(options).unwrap();
    cluster.wait_members(1, &[1, 2], SOON).unwrap();
    sh(&cluster, 2, "printf '/dev/sdb\\t/srv/a.b/ ext4 nofail\\n/dev/sdc /srv/axb/ ext4 nofail\\n' >/etc/fstab");
    let named = "clustat --diagnose | grep -c 'node2 mounts /srv/a.b at boot'";
    shows(&cluster, 1, named, "1");
    follow(&cluster, 1, "mounted-at-boot");
    assert_eq!(sh(&cluster, 2, "findmnt --fstab --noheadings --output SOURCE"), "/dev/sdc\n");
    shows(&cluster, 1, named, "0");
}

#[test]
fn removed_node_is_added_again_and_its_missing_fence_method_is_named() {
    let cluster = Cluster::boot(ClusterOptions::web(3)).unwrap();
    cluster.formed().unwrap();
    (1..=3).for_each(|host| drop(sh(&cluster, host, "echo ricci:westos | chpasswd")));
    sh(&cluster, 3, "for node in node1 node2 node3; do ccs -h $node -p westos --getversion; done");
    // Without its ricci, the node keeps its cluster.conf.
    sh(&cluster, 3, "systemctl stop rgmanager corosync ricci && ccs -h node1 --rmnode node3");
    let add = cause(&cluster, 3, "node-not-listed")["command"].take();
    sh(&cluster, 3, "systemctl start ricci");
    shows(&cluster, 3, "test -e /etc/cluster/cluster.conf || echo deleted", "deleted");
    sh(&cluster, 3, add.as_str().unwrap());
    follow(&cluster, 3, "not-running");
    cluster.wait_members(1, &[1, 2, 3], SOON).unwrap();

    sh(&cluster, 1, "clusvcadm -r web -m node3");
    cluster.lab.power_off(3).unwrap();
    let acknowledge = cause(&cluster, 1, "fencing-impossible")["command"].take();
    sh(&cluster, 1, &format!("echo absolutely | {}", acknowledge.as_str().unwrap()));
    let page = format!("curl -s --max-time 2 {SERVICE_ADDRESS}");
    shows(&cluster, 1, &page, "node");
}
