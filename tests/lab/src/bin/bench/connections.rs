//! What it costs that the owner of an address reports its connections to the other node.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};
use lab::kept_clients::WaitingConnections;
use lab::{Endpoint, LabOptions};

use crate::load;
use crate::ours::NEW_CLUSTER_TOKEN_MS;
use crate::phases::{poll_web, spread};

const CONNECTIONS: usize = 10_000;
const LIMIT: Duration = Duration::from_secs(60);
/// Twice the time between two checks, and between two snapshots of the connections.
const SAMPLE: Duration = Duration::from_secs(20);

const PROCESSOR_US: &str = "cd /sys/fs/cgroup/system.slice; \
    awk '/^usage_usec/ { sum += $2 } END { printf \"%.0f\", sum }' rgmanager.service/cpu.stat corosync.service/cpu.stat";

pub(crate) fn measure(runs: usize) -> Result<()> {
    let options = ClusterOptions { token_ms: NEW_CLUSTER_TOKEN_MS, ..ClusterOptions::web(2) };
    let cluster = Cluster::boot_named(options, |hosts| LabOptions::hosts(hosts).with_waiting_server())?;
    let owner = cluster.formed()?;
    cluster.wait_watched(owner, LIMIT)?;
    println!("Address + apache on 2 hosts; rgmanager and corosync, in % of a processor; min / median / max.");
    println!("{:<50} {:<24} other host", "", "owner");
    let row = |title: &str| -> Result<()> {
        let samples = (0..runs).map(|_| sample(&cluster, [owner, 3 - owner])).collect::<Result<Vec<_>>>()?;
        let [of_owner, of_other] = [0, 1].map(|index| spread(samples.iter().map(|it| it[index]).collect()));
        println!("{title:<50} {of_owner:<24} {of_other}");
        Ok(())
    };
    row("no connection")?;
    let _waiting = WaitingConnections::open(&cluster.lab, SERVICE_ADDRESS.parse()?, CONNECTIONS)?;
    row(&format!("{CONNECTIONS} open connections"))?;
    let _poller = poll_web(&cluster.lab)?;
    row(&format!("{CONNECTIONS} open connections, and 100 new a second"))?;
    println!("{}", load());
    Ok(())
}

fn sample(cluster: &Cluster, hosts: [usize; 2]) -> Result<[f64; 2]> {
    let used_us = |host| -> Result<f64> {
        let said = cluster.lab.sh_ok(Endpoint::Host(host), PROCESSOR_US)?;
        said.trim().parse().with_context(|| format!("{PROCESSOR_US} printed {said:?}"))
    };
    let began = Instant::now();
    let before = [used_us(hosts[0])?, used_us(hosts[1])?];
    std::thread::sleep(SAMPLE);
    let percent_us = began.elapsed().as_secs_f64() * 1e4;
    Ok([(used_us(hosts[0])? - before[0]) / percent_us, (used_us(hosts[1])? - before[1]) / percent_us])
}
