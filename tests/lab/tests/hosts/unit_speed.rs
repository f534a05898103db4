//! How long a unit takes to move, beside the previous release.

#![expect(clippy::print_stdout, reason = "the benchmark prints its times")]

use std::net::SocketAddrV4;
use std::time::SystemTime;

use anyhow::Result;
use lab::cluster::{Cluster, ClusterOptions, OLD_DAEMON, SERVICE_ADDRESS, released_daemon};
use lab::{Endpoint, LabOptions, host_name};

use crate::advice::{SOON, shows};

const RUNS: usize = 7;

/// Seconds until a client has the page from the other node.
fn measure(cluster: &Cluster, cuts_power: bool) -> Result<f64> {
    let owner = cluster.formed()?;
    if cuts_power {
        let last = "journalctl -b -u rgmanager | grep -E 'joined the cluster|detection is ready' | tail -1";
        shows(cluster, 3 - owner, last, "detection is ready");
    }
    let client = cluster.lab.poll_http(SocketAddrV4::new(SERVICE_ADDRESS.parse()?, 80), "/")?;
    let mut begun = SystemTime::now();
    match cuts_power {
        true => begun = cluster.lab.power_off(owner)?,
        false => drop(cluster.lab.sh_ok(Endpoint::Host(owner), "clusvcadm --no-wait -r web")?),
    }
    client.wait_page(begun, SOON, |page| page == host_name(3 - owner))?;
    let seconds = begun.elapsed()?.as_secs_f64();
    cluster.wait_owner(3 - owner, "web", 3 - owner, SOON)?;
    cluster.formed().map(|_| seconds)
}

#[test]
#[ignore = "a benchmark; `cargo xtask test --all` runs it"]
fn moves_beside_release_62508c84() -> Result<()> {
    let old = released_daemon("62508c84")?;
    let boot = |daemon: &str| {
        let resources = format!("<ip address='{SERVICE_ADDRESS}/24'/><systemd unit='nginx'/>");
        let rm = format!("<service name='web' guard_starts='1'>{resources}</service>");
        let daemons = (1..=2).map(|host| (host, daemon.to_owned())).collect();
        let options = ClusterOptions { rm, daemons, token_ms: 3000, ..ClusterOptions::web(2) };
        Cluster::boot_named(options, |hosts| LabOptions::hosts(hosts).bind(&old, OLD_DAEMON))
    };
    let clusters = [boot(OLD_DAEMON)?, boot("/usr/sbin/rgmanager")?];
    for (name, cuts_power) in [("relocation", false), ("failover", true)] {
        let mut times = [Vec::new(), Vec::new()];
        for turn in 0..2 * RUNS {
            times[turn % 2].push(measure(&clusters[turn % 2], cuts_power)?);
        }
        times.iter_mut().for_each(|times| times.sort_by(f64::total_cmp));
        let (before, now) = (times[0][RUNS / 2], times[1][RUNS / 2]);
        println!("{name}: {before:.2} s before, {now:.2} s now, ratio {:.2}; all: {times:.2?}", now / before);
    }
    Ok(())
}
