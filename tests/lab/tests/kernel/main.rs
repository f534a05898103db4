//! Hosts with a kernel of their own: what namespaces cannot show. `cargo xtask lab --kernel` runs these tests.

#![expect(clippy::print_stdout, reason = "print durations")]

mod balancer;
mod compose;
mod crashes;
mod directors;
mod drbd;
mod folder_data;
mod folders;
mod gfs2;
mod nfs;
mod pacemaker;
mod panic;
mod paths;
mod postgresql;
mod preflight;
mod quorum_device;
mod sbd;
mod volume;
mod watchdog;

use std::time::Duration;

use lab::cluster::{Cluster, ClusterOptions};
use lab::network::iscsi;
use lab::{CommandOutput, Endpoint, LabOptions, host_name, wait_for};

const NODE1: Endpoint = Endpoint::Host(1);
const NODE2: Endpoint = Endpoint::Host(2);
/// Without KVM, everything takes several times as long.
const SOON: Duration = Duration::from_secs(300);
const TOKEN_MS: u64 = 10_000;

/// Prints what writers on the hosts report to the client.
const LISTENER: &str = r#"
import socket
rows = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
rows.bind(("10.77.0.200", 7000))
while True:
    print(rows.recv(100).decode(), end="", flush=True)
"#;

/// `ccs` on the administrator's machine, which is not emulated.
fn try_ccs(cluster: &Cluster, node: usize, words: &str) -> CommandOutput {
    try_ccs_within(cluster, node, words, 2 * SOON)
}

fn try_ccs_within(cluster: &Cluster, node: usize, words: &str, limit: Duration) -> CommandOutput {
    let program = lab::cluster::built_programs().unwrap().join("ccs");
    let (program, home) = (program.display(), cluster.lab.folder().display());
    let script = format!("echo {} | HOME={home} {program} -h {} -p westos {words}", iscsi::PASSWORD, host_name(node));
    cluster.lab.exec_within(limit, Endpoint::Client, &["sh", "-c", &script]).unwrap()
}

/// The output of a `ccs` command that must succeed.
fn ccs(cluster: &Cluster, node: usize, words: &str) -> String {
    let done = try_ccs(cluster, node, words);
    assert!(done.ok(), "ccs {words}: {}{}", done.stdout, done.stderr);
    println!("{words}: {:?}", done.took);
    done.stdout
}

/// Two nodes with these services.
fn pair(rm: &str) -> ClusterOptions {
    ClusterOptions {
        token_ms: TOKEN_MS,
        rm: rm.to_owned(),
        // On a busy machine, one node may boot much later.
        fence_daemon: "post_join_delay=\"200\"".to_owned(),
        ..ClusterOptions::web(2)
    }
}

/// For a story without a failover: heartbeats take much of an emulated processor.
fn calm_pair(rm: &str) -> ClusterOptions {
    let usual = pair(rm);
    ClusterOptions { token_ms: 30_000, fence_daemon: format!("{} fast_detection=\"0\"", usual.fence_daemon), ..usual }
}

/// Returns when both nodes are members and accept `ccs`.
fn boot(options: ClusterOptions, equip: impl FnOnce(LabOptions) -> LabOptions) -> Cluster {
    boot_with(options, |lab| equip(lab).with_kernels().unwrap())
}

/// `equip` also gives the hosts their kernels.
fn boot_with(options: ClusterOptions, equip: impl FnOnce(LabOptions) -> LabOptions) -> Cluster {
    let cluster = Cluster::boot_named(options, |hosts| equip(LabOptions::hosts(hosts))).unwrap();
    for host in [1, 2] {
        sh(&cluster, host, "echo ricci:westos | chpasswd");
        cluster.wait_members(host, &[1, 2], SOON).unwrap();
    }
    cluster
}

/// Runs a script in which every command must succeed.
fn sh(cluster: &Cluster, host: usize, script: &str) -> String {
    let done = cluster.lab.exec_within(SOON, Endpoint::Host(host), &["bash", "-ec", script]).unwrap();
    assert!(done.ok(), "{script}: {}{}\n{}", done.stdout, done.stderr, cluster.log(host));
    done.stdout
}

/// Repeats a script until it succeeds.
fn wait_sh(cluster: &Cluster, host: usize, script: &str) {
    wait_for(script, SOON, || cluster.lab.sh_ok(Endpoint::Host(host), script).ok())
        .unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.log(host)));
}

/// Prints the journals of both nodes if the test fails.
struct Journals<'a>(&'a Cluster);

impl Drop for Journals<'_> {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        let script =
            "journalctl -q -o short-precise -n 250 -u ricci -u rgmanager -u corosync -u corosync-qdevice -u sbd";
        for host in [1, 2] {
            let journal = self.0.lab.sh_ok(Endpoint::Host(host), script).unwrap_or_else(|error| format!("{error:#}"));
            let console = self.0.lab.folder().join("hosts").join(host_name(host)).join("console");
            println!("node{host}:\n{journal}\n{}", std::fs::read_to_string(console).unwrap_or_default());
        }
    }
}

fn power_cuts(cluster: &Cluster) -> usize {
    cluster.fencings().unwrap().iter().filter(|line| line.ends_with("set power 0")).count()
}
