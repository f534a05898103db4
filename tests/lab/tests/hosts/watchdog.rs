//! The watchdog as a fence method: it resets a node exactly when the others rely on that.

#![expect(clippy::print_stdout, reason = "the times are results")]

use std::net::SocketAddrV4;
use std::time::{Duration, SystemTime};

use lab::cluster::{Cluster, ClusterOptions, Fencing, SERVICE_ADDRESS};
use lab::{Endpoint, Nic, host_name, late_kills, wait_for};
use model::status::FenceVerdict;

const SOON: Duration = Duration::from_secs(60);
/// Longer than a lease and two timeouts with the lab's token.
const RESET_WITHIN: Duration = Duration::from_secs(16);

fn boot(fencing: Fencing, token_ms: u64) -> Cluster {
    Cluster::boot(ClusterOptions { fencing, token_ms, ..ClusterOptions::web(3) }).unwrap()
}

fn logs(cluster: &Cluster) -> String {
    (1..=cluster.options.hosts)
        .map(|host| format!("node{host}:\n{}", cluster.log(host)))
        .chain(cluster.lab.events().ok())
        .collect()
}

fn sh(cluster: &Cluster, host: usize, script: &str) -> String {
    let ended = cluster.lab.exec_within(SOON, Endpoint::Host(host), &["sh", "-c", script]).unwrap();
    assert!(ended.ok(), "{script}: {}{}\n{}", ended.stdout, ended.stderr, logs(cluster));
    ended.stdout
}

/// Waits until every host knows that this many watchdogs are armed, and no restart is announced. Returns the owner.
fn armed(cluster: &Cluster, count: usize) -> usize {
    let owner = cluster.formed().unwrap_or_else(|error| panic!("{error:#}\n{}", logs(cluster)));
    for host in 1..=cluster.options.hosts {
        let seen = wait_for("the armed watchdogs", SOON, || {
            let nodes = cluster.status(host)?.nodes.into_iter();
            (nodes.filter_map(|node| node.watchdog).filter(|it| it.wait_ms < 30_000).count() == count).then_some(())
        });
        seen.unwrap_or_else(|error| panic!("{error:#}\n{}", logs(cluster)));
    }
    owner
}

/// Makes the owner fail, and returns the seconds until a client gets the page from another host. `fail` returns the
/// time of the failure.
fn fail_owner(cluster: &Cluster, fail: impl FnOnce(usize) -> SystemTime) -> (usize, f64) {
    let owner = armed(cluster, cluster.options.hosts);
    let poller = cluster.lab.poll_http(SocketAddrV4::new(SERVICE_ADDRESS.parse().unwrap(), 80), "/").unwrap();
    let at = fail(owner);
    let answer = poller.wait_page(at, SOON, |page| page != host_name(owner));
    let answer = answer.unwrap_or_else(|error| panic!("{error:#}\n{}", logs(cluster)));
    (owner, answer.ended.duration_since(at).unwrap().as_secs_f64())
}

fn assert_resets(cluster: &Cluster, hosts: &[usize]) {
    let resets = cluster.resets().unwrap();
    let names: Vec<&str> = resets.iter().filter_map(|line| line.split(' ').nth(1)).collect();
    assert_eq!(names, hosts.iter().map(|host| host_name(*host)).collect::<Vec<_>>(), "{}", logs(cluster));
}

fn wait_log(cluster: &Cluster, host: usize, text: &str) {
    let found = wait_for(text, SOON, || cluster.log(host).contains(text).then_some(()));
    found.unwrap_or_else(|error| panic!("{error:#}\n{}", logs(cluster)));
}

fn reload(cluster: &Cluster, host: usize) {
    let pid = || sh(cluster, host, "systemctl show --value -p MainPID rgmanager").trim().to_owned();
    let before = pid();
    sh(cluster, host, "systemctl reload rgmanager");
    let replaced = wait_for("the next daemon", SOON, || Some(pid()).filter(|pid| *pid != before && pid != "0"));
    replaced.unwrap_or_else(|error| panic!("{error:#}\n{}", logs(cluster)));
}

#[test]
fn isolated_owner_resets_before_its_service_starts_elsewhere_and_a_reload_resets_nothing() {
    let cluster = boot(Fencing::Watchdog, 2000);
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
    let owner = armed(&cluster, 3);
    assert!(sh(&cluster, 1, "fence_check").contains("Testing node3 method 1: success"));
    // The successors must keep their nodes alive through the failure that follows.
    cluster.others(owner).into_iter().for_each(|host| reload(&cluster, host));
    let (owner, took) = fail_owner(&cluster, |owner| {
        cluster.lab.partition(&[&[owner], &cluster.others(owner)], &[Nic::Ring0, Nic::Ring1]).unwrap()
    });
    println!("isolated owner: back after {took:.1} s");
    assert_resets(&cluster, &[owner]);
    assert!(cluster.log(cluster.others(owner)[0]).contains("was fenced by its watchdog"), "{}", logs(&cluster));
    watch.finish().unwrap();
}

/// `LAB_ROUNDS=10` for every kind of kill.
#[test]
fn daemon_that_is_killed_after_its_lease_does_not_delay_the_reset() {
    let cluster = Cluster::boot(late_kills::options(3000)).unwrap();
    println!("{}", late_kills::run(&cluster, 3, SOON).unwrap().join("\n"));
}

#[test]
fn timeout_counts_twice_once_systemd_has_dropped_its_copy_of_the_watchdog() {
    let cluster = boot(Fencing::Watchdog, 3000);
    let wait_wait = |expected_ms| {
        let shown = || cluster.status(2)?.nodes.into_iter().next()?.watchdog.filter(|it| it.wait_ms == expected_ms);
        wait_for("the wait for node1", SOON, shown).unwrap_or_else(|error| panic!("{error:#}\n{}", logs(&cluster)));
    };
    // 1.05 × (6.6 s + 5 s), without the 6.6 s in which corosync detects the failure.
    wait_wait(5_580);
    // The package of 0.5.0 has such a unit.
    sh(&cluster, 1, "sed -i /^FileDescriptorStoreMax/d /lib/systemd/system/rgmanager.service; systemctl daemon-reload");
    wait_wait(10_830);
}

#[test]
#[ignore = "a benchmark; `cargo xtask test --all` runs it"]
fn service_is_back_within_15_seconds_after_the_plug_is_pulled() {
    let cluster = boot(Fencing::Both, 3000);
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
    let (owner, took) = fail_owner(&cluster, |owner| cluster.lab.pull_plug(owner).unwrap());
    println!("plug pulled, BMC dead too: back after {took:.1} s\n{}", cluster.log(cluster.others(owner)[0]));
    assert!(took <= 15.0, "{took} s");
    assert_resets(&cluster, &[]);
    watch.finish().unwrap();
}

#[test]
fn survivor_of_two_nodes_with_a_witness_takes_over_after_the_plug_is_pulled() {
    let options = ClusterOptions { fencing: Fencing::Both, witness: true, token_ms: 3000, ..ClusterOptions::web(2) };
    let cluster = Cluster::boot(options).unwrap();
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
    cluster.wait_witness().unwrap();
    let (owner, took) = fail_owner(&cluster, |owner| cluster.lab.pull_plug(owner).unwrap());
    println!("plug pulled, two nodes and a witness: back after {took:.1} s\n{}", cluster.log(3 - owner));
    assert!((25.0..33.0).contains(&took), "{took} s");
    assert_resets(&cluster, &[]);
    watch.finish().unwrap();
}

#[test]
fn slow_fence_agent_does_not_switch_off_a_node_that_has_reset_and_joined() {
    let fence_extra = vec![" delay=\"35\"".to_owned(); 3];
    let options = ClusterOptions { fencing: Fencing::Both, fence_extra, ..ClusterOptions::web(3) };
    let cluster = Cluster::boot(options).unwrap();
    armed(&cluster, 3);
    cluster.lab.partition(&[&[3], &[1, 2]], &[Nic::Ring0, Nic::Ring1]).unwrap();
    wait_log(&cluster, 1, "node3 was fenced by its watchdog");
    cluster.lab.heal().unwrap();
    wait_log(&cluster, 1, "fence node3 failed");
    assert_eq!(cluster.fencings().unwrap(), Vec::<String>::new(), "{}", logs(&cluster));
    armed(&cluster, 3);
    assert_resets(&cluster, &[3]);
}

#[test]
fn hung_daemon_resets_only_its_node_and_a_test_proves_the_watchdog() {
    let cluster = boot(Fencing::Watchdog, 2000);
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
    let hung = armed(&cluster, 3);
    sh(&cluster, hung, "kill -STOP $(pidof rgmanager)");
    // A host of the lab boots so quickly that it may get its service back.
    wait_log(&cluster, cluster.others(hung)[0], "Service service:web is recovering");
    assert_resets(&cluster, &[hung]);
    let verdict = || Some(cluster.status(1)?.nodes.get(2)?.fence_proofs.first()?.verdict);
    armed(&cluster, 3);
    assert_eq!(verdict(), Some(FenceVerdict::Untried));
    sh(&cluster, 1, "fence_node -w node3");
    let proven = wait_for("the proof", SOON, || verdict().filter(|verdict| *verdict == FenceVerdict::Proven));
    proven.unwrap_or_else(|error| panic!("{error:#}\n{}", logs(&cluster)));
    assert_resets(&cluster, &[hung, 3]);
    watch.finish().unwrap();
}

#[test]
fn watchdogs_are_added_and_removed_and_the_cluster_stops_without_a_reset() {
    let cluster = boot(Fencing::Device, 2000);
    let stays_up = || {
        let reset = wait_for("a reset", RESET_WITHIN, || cluster.resets().ok().filter(|resets| !resets.is_empty()));
        assert!(reset.is_err(), "{}", logs(&cluster));
    };
    armed(&cluster, 0);
    for (option, count) in [("--addwatchdog", 3), ("--rmwatchdog", 0), ("--addwatchdog timeout=8", 3)] {
        sh(&cluster, 1, &format!("ccs {option}"));
        armed(&cluster, count);
    }
    // The next daemon takes over the lease of one that was killed.
    sh(&cluster, 2, "kill -KILL $(pidof rgmanager)");
    wait_log(&cluster, 1, "node2 reconnected");
    armed(&cluster, 3);
    // The last node loses quorum.
    (1..=2).for_each(|host| drop(sh(&cluster, host, "systemctl stop corosync")));
    stays_up();
    sh(&cluster, 3, "systemctl stop corosync");
    stays_up();
}
