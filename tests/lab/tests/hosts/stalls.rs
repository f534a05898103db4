//! Faults that stop no node, but leave the cluster without progress or without a reserve.

use anyhow::{Context, Result};
use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS, web_service};
use lab::{CableFault, Endpoint, Nic, wait_for};

use crate::advice::{SOON, cause, follow, no_problem, sh, shows};

/// A daemon then stays hung, as one does that waits for its disk.
const KEEP_HUNG_DAEMONS: &str = "systemctl service-watchdogs no";

/// The others can form the cluster and start the service before node1 has booted.
fn form_with_web_on_node1(cluster: &Cluster) -> Result<()> {
    if cluster.formed()? != 1 {
        sh(cluster, 1, "clusvcadm -r web -m node1");
    }
    Ok(())
}

/// The third node then follows the one of these two whose consensus timeout expires first. That is usually `host`, but
/// only by some milliseconds, so corosync can leave out either.
fn drop_packets(cluster: &Cluster, host: usize, from: usize) {
    let chain = "add table inet lab; add chain inet lab in { type filter hook input priority 0; }";
    sh(cluster, host, &format!("nft '{chain}; add rule inet lab in ip saddr 10.77.0.1{from} drop'"));
}

#[test]
fn node_that_reaches_only_one_of_two_others_withdraws_and_returns() {
    one_pair_is_cut(2, 1).unwrap();
}

#[test]
fn node_withdraws_also_if_the_coordinator_stays() {
    one_pair_is_cut(1, 2).unwrap();
}

fn one_pair_is_cut(deaf: usize, unheard: usize) -> Result<()> {
    let cluster = Cluster::boot(ClusterOptions::web(3))?;
    form_with_web_on_node1(&cluster)?;
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse()?);
    let signal = |host, name| sh(&cluster, host, &format!("systemctl kill --kill-who=main -s {name} rgmanager"));
    sh(&cluster, 1, "clusvcadm -r web -m node3");
    // A node of an earlier release does not withdraw, and neither does one whose rgmanager hangs.
    for host in [unheard, deaf] {
        sh(&cluster, host, KEEP_HUNG_DAEMONS);
    }
    signal(unheard, "STOP");
    signal(deaf, "STOP");
    drop_packets(&cluster, deaf, unheard);
    let is_alone =
        |host| sh(&cluster, host, "journalctl -u corosync | grep '] Members.[0-9].:' | tail -1").contains("[1]:");
    let roles = || [(1, 2), (2, 1)].into_iter().find(|&(host, _)| is_alone(host));
    let (left_out, kept) = wait_for("a ring of one node", SOON, roles)?;
    // The other node loses its rules when it is fenced.
    drop_packets(&cluster, kept, left_out);
    signal(kept, "CONT");
    let alarm = format!("corosync on node{kept} cannot form a cluster membership, and cannot reach node{left_out}");
    shows(&cluster, kept, "clustat", &alarm);
    shows(&cluster, 3, "clustat", "Inquorate");
    let stuck = cause(&cluster, kept, "membership-stuck");
    assert_eq!(stuck["run_on"], format!("node{left_out}"));
    assert_eq!(stuck["command"], "systemctl stop corosync");
    signal(left_out, "CONT");

    // It is fenced, boots, and withdraws again.
    let is_fenced = |host| (1..=3).any(|on| cluster.log(on).contains(&format!("node{host} is switched on again")));
    wait_for("the fencing", SOON, || is_fenced(left_out).then_some(()))?;
    shows(&cluster, left_out, "clustat", &format!("it reaches node3 but not node{kept}"));
    let withdrawn = cause(&cluster, 3, "withdrawn");
    assert_eq!(withdrawn["run_on"], format!("node{left_out}"));
    sh(&cluster, kept, &format!("clusvcadm -r web -m node{kept}"));
    watch.wait_holder(kept, SOON)?;
    sh(&cluster, kept, "nft delete table inet lab");
    sh(&cluster, left_out, withdrawn["command"].as_str().context("no command")?);
    no_problem(&cluster);

    // Either the service leaves its owner, or the other node is fenced.
    sh(&cluster, 3, &format!("clusvcadm -r web -m node{left_out}"));
    drop_packets(&cluster, kept, left_out);
    let settled = || cluster.owner(3, "web").filter(|&owner| owner != left_out || is_fenced(kept));
    let owner = wait_for("a new membership", SOON, settled).with_context(|| cluster.log(3))?;
    watch.wait_holder(owner, SOON)?;
    watch.finish().map(drop)
}

#[test]
fn node_with_an_old_list_of_nodes_withdraws_and_one_command_repairs_it() {
    let cluster = Cluster::boot(ClusterOptions::web(4)).unwrap();
    cluster.formed().unwrap();
    for host in 1..=4 {
        sh(&cluster, host, "echo ricci:westos | chpasswd");
    }
    sh(&cluster, 3, "for node in node1 node2 node3 node4; do ccs -h $node -p westos --getversion; done");
    let forget = "sed -i '/clusternode name=\"node4\"/d' /etc/cluster/cluster.conf";
    sh(&cluster, 3, &format!("systemctl stop rgmanager corosync && {forget}"));
    cluster.put_conf(1, 2).unwrap();
    sh(&cluster, 3, "systemctl start rgmanager");
    wait_for("node3 to withdraw", SOON, || {
        let said = cluster.lab.sh(Endpoint::Host(3), "clustat 2>&1").ok()?.stdout;
        assert!(!said.contains("cman_tool expected"), "{said}");
        said.contains("has temporarily left the cluster").then_some(())
    })
    .unwrap_or_else(|error| panic!("{error}\n{}", cluster.log(3)));
    sh(&cluster, 1, "clusvcadm -r web -m node4");
    assert_eq!(cause(&cluster, 1, "conf-differs")["command"], cause(&cluster, 3, "conf-differs")["command"]);
    follow(&cluster, 3, "conf-differs");
    no_problem(&cluster);
    assert_eq!(cluster.fencings().unwrap(), Vec::<String>::new());
}

#[test]
fn lost_reserves_and_waiting_changes_are_named_and_repaired() {
    let mut cluster = Cluster::boot(ClusterOptions { two_links: true, ..ClusterOptions::web(3) }).unwrap();
    form_with_web_on_node1(&cluster).unwrap();
    sh(&cluster, 2, "ip link set eth1 down");
    shows(&cluster, 3, "clustat --problems", "Link 1 from node2 to node1, node3 is down");
    follow(&cluster, 1, "link-down");
    no_problem(&cluster);

    sh(&cluster, 3, KEEP_HUNG_DAEMONS);
    sh(&cluster, 3, "systemctl kill --kill-who=main -s STOP rgmanager");
    sh(&cluster, 1, "ccs --incversion >/run/said 2>&1 &");
    for (host, line) in [(2, "clustat --problems"), (1, "cat /run/said")] {
        shows(&cluster, host, line, "Configuration version 2 is not active yet, because node3 has not saved it");
    }
    follow(&cluster, 2, "daemon-silent");
    no_problem(&cluster);
    sh(&cluster, 2, "echo ricci:westos | chpasswd");
    sh(&cluster, 3, "systemctl kill --kill-who=main -s STOP rgmanager");
    sh(&cluster, 1, "ccs -h node2 -p westos --incversion >/run/said 2>&1 &");
    shows(&cluster, 1, "cat /run/said", "Configuration version 3 is not active yet, because node3");
    sh(&cluster, 3, "systemctl kill --kill-who=main -s CONT rgmanager");
    no_problem(&cluster);

    // The only node of the new domain is in standby.
    sh(&cluster, 1, "clusvcadm --standby node2");
    cluster.options.rm = format!(
        "<failoverdomains><failoverdomain name=\"second\" restricted=\"1\"><failoverdomainnode name=\"node2\"/>\
         </failoverdomain></failoverdomains>{}",
        web_service(" domain=\"second\"")
    );
    cluster.put_conf(1, 4).unwrap();
    assert_eq!(cause(&cluster, 3, "outside-domain")["service"], "service:web");
    sh(&cluster, 1, "clusvcadm --unstandby node2");
    cluster.wait_owner(1, "web", 2, SOON).unwrap();
    shows(&cluster, 1, "clustat --problems", "If node2 fails, web stays down");
    sh(&cluster, 1, "clusvcadm --accept-risk weak-point/domain/second --reason 'one node is enough'");
    no_problem(&cluster);
}

/// The bridge of a virtualization host, with the port of a guest.
const BRIDGE: &str = "set -e; ip link add br0 type bridge; ip link add guest type veth peer name inside
    ip link set guest master br0; ip address flush eth2; ip link set eth2 master br0
    for link in br0 guest inside; do ip link set $link up; done";

const UNIT: &str =
    "[Service]\nExecStart=/bin/sh -c 'echo >> /run/starts; test -e /run/broken || exec sleep 999; sleep 0.3'\n";

#[test]
fn service_leaves_a_bridge_without_uplink_and_a_node_on_which_its_unit_exits_at_once() {
    let mut options = ClusterOptions::web(2);
    options.files = vec![
        ("/etc/systemd/system/app.service".into(), UNIT.into(), 0o644),
        ("/etc/systemd/system/app.service.d/override.conf".into(), "[Service]\nRestart=always\n".into(), 0o644),
    ];
    let mut cluster = Cluster::boot(options).unwrap();
    cluster.formed().unwrap();
    for host in 1..=2 {
        sh(&cluster, host, &format!("{BRIDGE}; ip address add 10.78.0.1{host}/24 dev br0"));
    }
    cluster.options.rm += "<service name=\"bridged\"><ip address=\"10.78.0.99/24\" monitor_link=\"1\"/></service>\
        <service name=\"app\"><systemd name=\"app\" unit=\"app.service\"/></service>";
    cluster.put_conf(1, 2).unwrap();
    shows(&cluster, 1, "clustat --diagnose app", "is running on");
    sh(&cluster, 1, "clusvcadm -r app -m node1; clusvcadm -r bridged -m node1");
    assert_eq!(sh(&cluster, 1, "systemctl show --value -p Restart app").trim(), "no");
    sh(&cluster, 1, "touch /run/broken && systemctl kill app");
    wait_for("the unit on node2", SOON, || cluster.lab.sh_ok(Endpoint::Host(2), "systemctl is-active app").ok())
        .unwrap();

    let watch = cluster.lab.watch_address("10.78.0.99".parse().unwrap());
    watch.wait_holder(1, SOON).unwrap();
    cluster.lab.cut(1, &[Nic::Management], CableFault::Carrier).unwrap();
    watch.wait_holder(2, SOON).unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.log(1)));
    watch.finish().unwrap();
}
