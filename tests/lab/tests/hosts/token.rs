//! A short token timeout, as administrators set it for quick failovers: the service is back within seconds after a
//! power cut, and the nodes that are left stay together while the lost one is off.

#![expect(clippy::print_stdout, reason = "the time is a result")]

use std::net::SocketAddrV4;
use std::time::{Duration, Instant};

use lab::Endpoint;
use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};

const SOON: Duration = Duration::from_secs(120);
/// From the power cut to the first answer of another node.
const BACK: Duration = Duration::from_secs(5);
/// For how long the others are watched; `LAB_SECONDS=600` for another time.
const TOGETHER_SECONDS: u64 = 40;

fn together() -> Duration {
    let seconds = std::env::var("LAB_SECONDS").map_or(TOGETHER_SECONDS, |seconds| seconds.parse().unwrap());
    Duration::from_secs(seconds)
}

/// How often corosync of a host has formed a membership since it started.
fn memberships(cluster: &Cluster, host: usize) -> u64 {
    let told =
        cluster.lab.sh_ok(Endpoint::Host(host), "corosync-cmapctl -m stats -g stats.srp.operational_entered").unwrap();
    told.trim().rsplit(' ').next().unwrap().parse().unwrap()
}

fn boots(cluster: &Cluster, host: usize) -> u64 {
    cluster.lab.state().unwrap().hosts[host - 1].boots.into()
}

#[test]
fn with_a_token_of_250_ms_the_service_is_back_within_5_s_and_the_others_stay_together() {
    let mut options = ClusterOptions::web(3);
    options.token_ms = 250;
    // The lost node stays off.
    options.fence_extra = vec![" action=\"off\"".to_owned(); 3];
    let cluster = Cluster::boot(options).unwrap();
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
    let owner = cluster.formed().unwrap();
    let others = cluster.others(owner);
    let poller = cluster.lab.poll_http(SocketAddrV4::new(SERVICE_ADDRESS.parse().unwrap(), 80), "/").unwrap();
    let cut = cluster.lab.power_off(owner).unwrap();
    let heir = |page: &str| others.iter().any(|host| page == format!("node{host}"));
    let answered =
        poller.wait_page(cut, SOON, heir).unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.log(others[0])));
    let outage = answered.ended.duration_since(cut).unwrap();
    println!("back after {:.2} s", outage.as_secs_f64());
    assert!(outage <= BACK, "{outage:?}\n{}", cluster.log(others[0]));

    let before: Vec<u64> = others.iter().map(|&host| memberships(&cluster, host)).collect();
    let until = Instant::now() + together();
    while let Some(left) = until.checked_duration_since(Instant::now()) {
        std::thread::sleep(left);
    }
    let after: Vec<u64> = others.iter().map(|&host| memberships(&cluster, host)).collect();
    assert_eq!(after, before, "the others lost each other\n{}", cluster.log(others[0]));
    assert!(others.iter().all(|&host| boots(&cluster, host) == 1), "a healthy node was fenced");
    watch.finish().unwrap();
}

/// The setup proposes this timeout for guests, which pause during a snapshot.
#[test]
fn with_a_token_of_15_s_a_pause_of_11_s_fences_nobody() {
    pause_each_node(15_000, Duration::from_secs(11));
}

#[test]
fn with_the_default_token_a_pause_of_1500_ms_fences_nobody() {
    pause_each_node(3000, Duration::from_millis(1500));
}

fn pause_each_node(token_ms: u64, pause: Duration) {
    let cluster = Cluster::boot(ClusterOptions { token_ms, ..ClusterOptions::web(2) }).unwrap();
    let owner = cluster.formed().unwrap();
    let before = memberships(&cluster, owner);
    for host in [1, 2] {
        cluster.lab.pause(host).unwrap();
        std::thread::sleep(pause);
        cluster.lab.unhang(host).unwrap();
        // Until the token would have timed out.
        std::thread::sleep(Duration::from_secs(10));
        assert_eq!(cluster.fencings().unwrap(), Vec::<String>::new(), "{}", cluster.log(3 - host));
        assert_eq!(memberships(&cluster, owner), before, "{}", cluster.log(3 - host));
    }
}

/// Long runs spread this many moves over their duration.
const MOVES_MAX: u32 = 240;

/// Uses processor, disk and network until it is killed.
pub(crate) const LOAD: &str = "while :; do head -c 5M /dev/urandom | gzip >/var/tmp/load; sync /var/tmp/load; \
    ping -qf -c 300 -s 20000 -w 1 10.77.0.200 >/dev/null; done";

#[test]
fn two_busy_nodes_stay_members_while_the_token_is_shortened_and_services_move() {
    busy_nodes_stay_members(2, "3.3", (500, 200));
}

#[test]
fn three_busy_nodes_stay_members_while_the_token_is_shortened_and_services_move() {
    busy_nodes_stay_members(3, "6.3", (300, 360));
}

/// Starts with the default timeouts and changes to the shortest that luci advises.
fn busy_nodes_stay_members(hosts: usize, default_detection_s: &str, (token_ms, consensus_ms): (u64, u64)) {
    let mut cluster = Cluster::boot(ClusterOptions { token_ms: 3000, ..ClusterOptions::web(hosts) }).unwrap();
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
    cluster.formed().unwrap();
    let before = memberships(&cluster, 1);
    let detection = |cluster: &Cluster| cluster.lab.sh(Endpoint::Host(1), "clustat --detection").unwrap().stdout;
    assert!(detection(&cluster).starts_with(&format!("A failed node is noticed after about {default_detection_s} s.")));
    cluster.options.token_ms = token_ms;
    cluster.put_conf(1, 2).unwrap();
    let short = format!("corosync-cmapctl -g runtime.config.totem.consensus | grep '= {consensus_ms}$'");
    let load = |host| {
        lab::wait_for("the new timeouts", SOON, || cluster.lab.sh_ok(Endpoint::Host(host), &short).ok()).unwrap();
        cluster
            .lab
            .spawn(Endpoint::Host(host), &["nice", "sh", "-c", LOAD], &cluster.lab.folder().join("load"))
            .unwrap()
    };
    let _load: Vec<_> = (1..=hosts).map(load).collect();
    let (begun, mut moves) = (Instant::now(), 0);
    while begun.elapsed() < together() {
        cluster.lab.sh_ok(Endpoint::Host(1), "clusvcadm -r web").unwrap();
        let pause = "corosync=$(pidof corosync); kill -STOP $corosync; sleep 0.05; kill -CONT $corosync";
        cluster.lab.sh_ok(Endpoint::Host(2), pause).unwrap();
        moves += 1;
        std::thread::sleep(together() / MOVES_MAX);
    }
    println!("{moves} moves\n{}", detection(&cluster));
    assert_eq!(memberships(&cluster, 1), before, "the nodes lost each other\n{}", cluster.log(1));
    assert_eq!(cluster.fencings().unwrap(), Vec::<String>::new());
    watch.finish().unwrap();
}

#[test]
fn power_cut_is_checked_early_and_not_recorded_as_a_pause() {
    let mut options = ClusterOptions { token_ms: 5000, ..ClusterOptions::web(3) };
    // Fast detection would end the wait for the token, and make the query itself.
    options.fence_daemon += " fast_detection=\"0\"";
    let cluster = Cluster::boot(options).unwrap();
    cluster.formed().unwrap();
    // An idle token rests for 0.94 s, so this delays it by 0.3 to 1.5 s. Only the next node in the ring sees all of that:
    // the others receive retransmissions.
    cluster.lab.sh_ok(Endpoint::Host(1), "pkill -STOP -x corosync; sleep 1.5; pkill -CONT -x corosync").unwrap();
    // A request needs the token. Without its return, the pause would be a part of the loss.
    cluster.lab.sh_ok(Endpoint::Host(2), "clusvcadm -l && clusvcadm -u").unwrap();
    cluster.lab.power_off(1).unwrap();
    let log = lab::wait_for("fencing", SOON, || Some(cluster.log(2)).filter(|log| log.contains("fence node1 success")));
    let log = log.unwrap();
    let (before, _) = log.split_once("node1 stopped responding").unwrap();
    let queries: Vec<_> = before.lines().filter(|line| line.contains("node1 is not responding")).collect();
    assert!(matches!(queries[..], [line] if line.ends_with(": off")), "{log}");
    assert!(!cluster.log(3).contains("node1 is not responding"));

    // The record is written once a minute.
    let longest_pause = || {
        let json = cluster.lab.sh(Endpoint::Host(2), "clustat --detection -o json").ok()?.stdout;
        serde_json::from_str::<serde_json::Value>(&json).ok()?["longest_pause_ms"].as_u64()
    };
    let pause_ms = lab::wait_for("the record of pauses", SOON, longest_pause).unwrap();
    assert!((200..2500).contains(&pause_ms), "{pause_ms}");
}

/// Registers a quorum device that never answers for a new ring. corosync then waits for it at the next change of the
/// membership, as it does when the host of corosync-qnetd is unreachable.
const SILENT_DEVICE: &str = r#"
import ctypes as c, subprocess, re
class Ring(c.Structure): _fields_ = [("node", c.c_uint32), ("seq", c.c_uint64)]
votes, handle = c.CDLL("libvotequorum.so.8"), c.c_uint64()
node, seq = re.search(r"Ring ID: +(\w+)\.(\w+)", subprocess.getoutput("corosync-quorumtool -s")).groups()
assert votes.votequorum_initialize(c.byref(handle), None) == 1
assert votes.votequorum_qdevice_register(handle, b"silent") == 1
assert votes.votequorum_qdevice_poll(handle, b"silent", 0, Ring(int(node, 16), int(seq, 16))) == 1
"#;

/// The processor time of corosync's main thread, in hundredths of a second.
fn corosync_ticks(cluster: &Cluster, host: usize) -> u64 {
    let script = "pid=$(pidof corosync); cut -d' ' -f14,15 /proc/$pid/task/$pid/stat";
    cluster.lab.sh_ok(Endpoint::Host(host), script).unwrap().split_whitespace().map(|n| n.parse::<u64>().unwrap()).sum()
}

#[test]
fn corosync_does_not_spin_while_it_synchronizes_a_new_membership() {
    let cluster = Cluster::boot(ClusterOptions { rm: String::new(), ..ClusterOptions::web(3) }).unwrap();
    cluster.wait_members(1, &[1, 2, 3], SOON).unwrap();
    let device = cluster.lab.exec_within(SOON, Endpoint::Host(1), &["python3", "-c", SILENT_DEVICE]).unwrap();
    assert!(device.ok(), "{device:?}");
    cluster.lab.power_off(3).unwrap();
    let waits = || cluster.lab.get(1, "/var/log/cluster/corosync.log").ok().filter(|log| log.contains("quorum device"));
    lab::wait_for("corosync to wait for the device", SOON, waits).unwrap();
    let before = corosync_ticks(&cluster, 2);
    std::thread::sleep(Duration::from_secs(3));
    let ticks = corosync_ticks(&cluster, 2) - before;
    assert!(ticks < 100, "corosync used {ticks} of 300 ticks");
}

#[test]
fn survivor_of_two_nodes_does_not_wait_for_a_node_that_is_off() {
    let cluster = Cluster::boot(ClusterOptions::web(2)).unwrap();
    let owner = cluster.formed().unwrap();
    let survivor = 3 - owner;
    cluster.lab.power_off(owner).unwrap();
    cluster.wait_owner(survivor, "web", survivor, SOON).unwrap();
    let journal = cluster.lab.sh_ok(Endpoint::Host(survivor), "journalctl -u rgmanager -o short-unix").unwrap();
    let at = |text: &str| -> f64 {
        let line = journal.lines().find(|line| line.contains(text)).unwrap_or_else(|| panic!("{text}: {journal}"));
        line.split(' ').next().unwrap().parse().unwrap()
    };
    // Without the power status, the node without services waits 2 s.
    let known = at("stopped responding").max(at(&format!("bmc-node{owner}: off")));
    assert!(at("fencing node") - known < 1.5, "{journal}");
}
