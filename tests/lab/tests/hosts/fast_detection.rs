//! Failures that are certain skip corosync's timeouts. Pauses do not, and no healthy node is fenced.

#![expect(clippy::print_stdout, reason = "the times are results")]

use std::net::SocketAddrV4;
use std::thread::sleep;
use std::time::{Duration, Instant};

use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};
use lab::{Endpoint, epoch_s, host_name, wait_for};
use model::control_socket::SocketRequest;
use model::ids::RequestId;
use model::status::{Command, Request};

use crate::token::LOAD;

const SOON: Duration = Duration::from_secs(60);
/// The default. corosync then needs 6.6 s to drop one of three nodes.
const TOKEN_MS: u64 = 3000;

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |value| value.parse().unwrap())
}

fn boot(hosts: usize) -> Cluster {
    Cluster::boot(ClusterOptions { token_ms: TOKEN_MS, two_links: true, ..ClusterOptions::web(hosts) }).unwrap()
}

fn logs(cluster: &Cluster) -> String {
    let logs = (1..=cluster.options.hosts).map(|host| format!("node{host}:\n{}", cluster.log(host)));
    logs.chain(cluster.lab.events().ok()).collect()
}

/// Waits for the cluster, and until its owner is watched. Returns the owner.
fn ready(cluster: &Cluster) -> usize {
    let owner = cluster.formed().unwrap_or_else(|error| panic!("{error:#}\n{}", logs(cluster)));
    cluster.wait_watched(owner, SOON).unwrap();
    owner
}

fn has_usual_consensus(cluster: &Cluster, host: usize) -> bool {
    cluster
        .lab
        .sh_ok(Endpoint::Host(host), "corosync-cmapctl -g runtime.config.totem.consensus | grep '= 3600$'")
        .is_ok()
}

/// Makes the owner fail. Every other member must report `why` before the token timeout could have expired.
fn fail_owner(cluster: &Cluster, why: &str, fail: impl FnOnce(usize)) {
    let owner = ready(cluster);
    let (name, forced_gathers) = (host_name(owner), cluster.forced_gathers());
    let poller = cluster.lab.poll_http(SocketAddrV4::new(SERVICE_ADDRESS.parse().unwrap(), 80), "/").unwrap();
    let at = std::time::SystemTime::now();
    fail(owner);
    let answer = poller.wait_page(at, SOON, |page| page != name);
    let answer = answer.unwrap_or_else(|error| panic!("{error:#}\n{}", logs(cluster)));
    println!("{why}: back after {:.2} s", answer.ended.duration_since(at).unwrap().as_secs_f64());
    for host in cluster.others(owner) {
        let log = cluster.log(host);
        let event = log.lines().rfind(|line| line.contains(why)).unwrap_or_else(|| panic!("{}", logs(cluster)));
        let (_, rest) = event.split_once(&format!("{name} stopped responding ")).unwrap();
        let after_ms: u64 = rest.split(' ').next().unwrap().parse().unwrap();
        assert!(after_ms < TOKEN_MS, "{}", logs(cluster));
        assert!(has_usual_consensus(cluster, host));
    }
    // The node is fenced all the same, and switched on again.
    cluster.formed().unwrap_or_else(|error| panic!("{error:#}\n{}", logs(cluster)));
    assert_eq!(cluster.forced_gathers(), forced_gathers + 1, "{}", logs(cluster));
    assert!(logs(cluster).contains(&format!("{name} was fenced")));
}

/// Pauses one or two nodes for up to 2 s, with and without their network.
fn pause(cluster: &Cluster, number: u64) {
    let first = 1 + (number % 3) as usize;
    let hosts = if number % 4 == 3 { vec![first, 1 + first % 3] } else { vec![first] };
    let hangs = number % 2 == 1;
    for &host in &hosts {
        if hangs { cluster.lab.hang(host) } else { cluster.lab.freeze(host) }.unwrap();
    }
    sleep(Duration::from_millis(200 + number * 457 % 1801));
    for &host in &hosts {
        if hangs { cluster.lab.unhang(host) } else { cluster.lab.thaw(host) }.unwrap();
    }
    // Pauses of different nodes would add up for the token.
    let all_links = "! corosync-cfgtool -s | grep -q disconnected && corosync-cpgtool >/dev/null";
    let is_whole = || (1..=3).all(|host| cluster.lab.sh_ok(Endpoint::Host(host), all_links).is_ok()).then_some(());
    wait_for("all links", SOON, is_whole).unwrap();
    sleep(Duration::from_millis(300));
}

fn assert_undisturbed(cluster: &Cluster) {
    let logs = logs(cluster);
    assert!(!logs.contains("stopped responding") && !logs.contains("set power"), "{logs}");
    assert_eq!(cluster.forced_gathers(), 0, "{logs}");
}

#[test]
fn certain_failures_skip_the_timeouts_and_a_pause_does_not() {
    let mut cluster = boot(3);
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
    ready(&cluster);
    pause(&cluster, 2);
    assert_undisturbed(&cluster);

    fail_owner(&cluster, "and is powered off", |owner| {
        cluster.lab.power_off(owner).unwrap();
    });
    fail_owner(&cluster, "because its corosync died", |owner| {
        cluster.lab.sh(Endpoint::Host(owner), "kill -9 $(pidof corosync)").ok();
    });

    // What a daemon leaves that is killed during a forced gather.
    let killed = "set -e; corosync-cmapctl -s rgmanager.consensus.short u32 100
        corosync-cmapctl -s rgmanager.consensus.usual u32 3600; corosync-cmapctl -s totem.consensus u32 100
        kill -9 $(systemctl show --value -p MainPID rgmanager)";
    cluster.lab.sh_ok(Endpoint::Host(3), killed).unwrap();
    wait_for("the usual consensus timeout", SOON, || has_usual_consensus(&cluster, 3).then_some(())).unwrap();
    cluster.formed().unwrap();

    let sockets =
        |cluster: &Cluster| cluster.lab.sh_ok(Endpoint::Host(1), "ss -Hlun 'sport = 5404'").unwrap().lines().count();
    assert_eq!(sockets(&cluster), 2);
    cluster.options.fence_daemon += " fast_detection=\"0\"";
    cluster.put_conf(1, 2).unwrap();
    wait_for("the end of the heartbeats", SOON, || (sockets(&cluster) == 0).then_some(())).unwrap();
    watch.finish().unwrap();
}

/// With the default timeouts of the cluster and of the agent.
#[test]
fn node_that_is_switched_off_on_order_is_not_waited_for() {
    let cluster =
        Cluster::boot(ClusterOptions { token_ms: 10_000, power_wait_s: None, ..ClusterOptions::web(3) }).unwrap();
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
    for is_drill in [false, true] {
        let owner = ready(&cluster);
        // Not the member that watches the owner.
        let (name, by) = (host_name(owner), cluster.others(owner)[1]);
        let poller = cluster.lab.poll_http(SocketAddrV4::new(SERVICE_ADDRESS.parse().unwrap(), 80), "/").unwrap();
        let (at, forced_gathers) = (std::time::SystemTime::now(), cluster.forced_gathers());
        if is_drill {
            let command = Command::Fence { node: name.as_str().into() };
            let request = Request { id: RequestId("drill".into()), command, origin: "the lab".into() };
            cluster.ask(by, &SocketRequest::Request { request }).unwrap();
        } else {
            cluster.lab.sh_ok(Endpoint::Host(by), &format!("fence_node {name}")).unwrap();
        }
        let answer = poller.wait_page(at, SOON, |page| page != name).unwrap();
        // The agent confirms a little later.
        let off = cluster.fencings().unwrap().into_iter().rfind(|line| line.trim_end_matches('"').ends_with('0'));
        let (off, back): (f64, f64) = (off.unwrap().split(' ').next().unwrap().parse().unwrap(), epoch_s(answer.ended));
        println!(
            "drill {is_drill}: back {:.2} s after the order, {:.2} s after the power cut",
            back - epoch_s(at),
            back - off
        );
        let is_back = || cluster.lab.is_up(owner).then_some(());
        wait_for("the node to be switched on", SOON, is_back).unwrap();
        cluster.formed().unwrap_or_else(|error| panic!("{error:#}\n{}", logs(&cluster)));
        assert_eq!(cluster.forced_gathers(), forced_gathers + 1, "{}", logs(&cluster));
    }
    watch.finish().unwrap();
}

/// `LAB_PAUSES=200 LAB_SECONDS=1200` for the full length.
#[test]
fn pauses_and_load_cost_no_member_and_cause_no_forced_gather() {
    let cluster = boot(3);
    ready(&cluster);
    let pauses = setting("LAB_PAUSES", 16);
    (0..pauses).for_each(|number| pause(&cluster, number));
    assert_undisturbed(&cluster);
    let output = cluster.lab.folder().join("load");
    let load = |host| cluster.lab.spawn(Endpoint::Host(host), &["nice", "sh", "-c", LOAD], &output).unwrap();
    let _load: Vec<_> = (1..=3).map(load).collect();
    let (begun, seconds) = (Instant::now(), setting("LAB_SECONDS", 20));
    while begun.elapsed().as_secs() < seconds {
        cluster.lab.sh_ok(Endpoint::Host(1), "clusvcadm -r web").unwrap();
        sleep(Duration::from_secs(5));
    }
    assert_undisturbed(&cluster);
    println!("{pauses} pauses and {seconds} s of load");
}

/// What happens to a second node when the owner loses power.
#[derive(Debug, Clone, Copy)]
enum SecondFault {
    /// It confirms the forced gather, but the packets of its corosync are lost for 1 s. corosync drops it with the
    /// owner.
    IsDropped,
    Pauses,
    LosesPower,
}

const BLOCK: &str = "nft 'add table inet lab; add chain inet lab out { type filter hook output priority 0; }; \
    add rule inet lab out udp dport { 5405, 5406 } drop'";

/// `LAB_ROUNDS=30` for more moments.
fn second_faults_fence_no_healthy_node(hosts: usize) {
    let cluster = boot(hosts);
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
    for round in 0..setting("LAB_ROUNDS", 3) {
        let owner = ready(&cluster);
        let fault = [SecondFault::IsDropped, SecondFault::Pauses, SecondFault::LosesPower][(round % 3) as usize];
        let others = cluster.others(owner);
        let second = others[(1 + (round / 3) as usize) % others.len()];
        let (fenced, forced_gathers) = (logs(&cluster).matches("fencing node ").count(), cluster.forced_gathers());
        let boots = || cluster.lab.state().unwrap().hosts.iter().map(|host| host.boots).collect::<Vec<_>>();
        let before = boots();
        if matches!(fault, SecondFault::IsDropped) {
            cluster.lab.sh_ok(Endpoint::Host(second), BLOCK).unwrap();
        }
        cluster.lab.power_off(owner).unwrap();
        // The forced gather begins after about 0.3 s.
        sleep(Duration::from_millis(200 + round * 83 % 300));
        match fault {
            SecondFault::IsDropped => {
                sleep(Duration::from_millis(800));
                cluster.lab.sh_ok(Endpoint::Host(second), "nft delete table inet lab").unwrap();
            }
            SecondFault::Pauses => {
                cluster.lab.hang(second).unwrap();
                sleep(Duration::from_millis(800));
                cluster.lab.unhang(second).unwrap();
            }
            // One of three nodes has no quorum to switch it on again.
            SecondFault::LosesPower => {
                cluster.lab.power_off(second).unwrap();
                cluster.lab.power_on(second).unwrap();
            }
        }
        let is_fenced = || (logs(&cluster).matches("fencing node ").count() > fenced).then_some(());
        wait_for("fencing", SOON, is_fenced).unwrap_or_else(|error| panic!("{error:#}\n{}", logs(&cluster)));
        ready(&cluster);
        let after = boots();
        let is_healthy = |host: &usize| *host != second || !matches!(fault, SecondFault::LosesPower);
        let reset: Vec<_> =
            others.into_iter().filter(is_healthy).filter(|host| after[host - 1] != before[host - 1]).collect();
        assert!(reset.is_empty(), "round {round}, {fault:?}: {reset:?} fenced\n{}", logs(&cluster));
        assert!((1..=hosts).all(|host| has_usual_consensus(&cluster, host)));
        let dropped =
            cluster.log(cluster.others(owner)[0]).matches(&format!("node{second} stopped responding")).count();
        let forced = cluster.forced_gathers() - forced_gathers;
        println!(
            "{hosts} hosts, node{second} {fault:?}: {forced} forced gathers, node{second} lost {dropped} times so far"
        );
    }
    watch.finish().unwrap();
}

#[test]
fn second_faults_fence_no_healthy_node_of_three() {
    second_faults_fence_no_healthy_node(3);
}

#[test]
fn second_faults_fence_no_healthy_node_of_five() {
    second_faults_fence_no_healthy_node(5);
}
