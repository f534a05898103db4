//! The whole cluster stops and starts again, and no node loses its power for being late.

use std::net::SocketAddrV4;
use std::time::{Duration, SystemTime};

use anyhow::Result;
use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};
use lab::{host_name, wait_for};

use crate::advice::{SOON, commands_of, sh, shows};

/// Twice the `post_join_delay` of the lab.
const FENCING_OVERDUE: Duration = Duration::from_secs(20);

fn boot(hosts: usize) -> Result<Cluster> {
    Cluster::boot(ClusterOptions { token_ms: 10_000, ..ClusterOptions::web(hosts) })
}

#[test]
fn cluster_is_powered_off_without_a_move_and_returns_in_reverse_order() -> Result<()> {
    let cluster = &boot(3)?;
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse()?);
    let client = cluster.lab.poll_http(SocketAddrV4::new(SERVICE_ADDRESS.parse()?, 80), "/")?;
    let owner = host_name(cluster.formed()?);
    client.wait_page(SystemTime::now(), SOON, |page| page == owner)?;
    let command = &commands_of("shut-down-and-start.md", "Power off the cluster")[0];

    sh(cluster, 1, "clusvcadm -Z web");
    let refusal = sh(cluster, 2, "! ccs --poweroffall 2>&1");
    assert!(refusal.contains("web is frozen"), "{refusal}");
    sh(cluster, 1, "clusvcadm -U web");

    // The command runs on a node that it powers off.
    let said = sh(cluster, 2, command);
    assert!((1..=3).all(|host| said.contains(&format!("Powering off node{host}"))), "{said}");
    wait_for("all hosts to be off", SOON, || cluster.lab.state().ok()?.hosts.iter().all(|it| !it.on).then_some(()))?;
    assert!(client.answers().iter().filter_map(|answer| answer.page()).all(|page| page == owner));

    cluster.lab.power_on(3)?;
    cluster.lab.power_on(2)?;
    shows(cluster, 2, "journalctl -b -u rgmanager", "formed by node2, node3");
    let fenced = wait_for("a fencing", FENCING_OVERDUE, || cluster.fencings().ok().filter(|all| !all.is_empty()));
    assert!(fenced.is_err(), "{fenced:?}\n{}", cluster.log(2));
    let morning = cluster.lab.power_on(1)?;
    client.wait_page(morning, SOON, |page| page.starts_with("node"))?;
    cluster.wait_members(1, &[1, 2, 3], SOON)?;
    assert_eq!(cluster.fencings()?, [""; 0]);
    watch.finish()?;
    Ok(())
}

#[test]
fn peer_that_has_left_cleanly_keeps_its_power_until_it_has_run_a_service_again() -> Result<()> {
    let cluster = &boot(2)?;
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse()?);
    let client = cluster.lab.poll_http(SocketAddrV4::new(SERVICE_ADDRESS.parse()?, 80), "/")?;
    let start_alone = |host: usize| {
        sh(cluster, host, "systemctl start rgmanager");
        let served = client.wait_page(SystemTime::now(), SOON, |page| page == host_name(host));
        assert!(served.is_ok(), "{served:?}\n{}", cluster.log(host));
    };
    cluster.formed()?;
    sh(cluster, 2, "systemctl stop rgmanager");
    sh(cluster, 1, "systemctl stop rgmanager");
    shows(cluster, 1, "clustat --diagnose", "systemctl start rgmanager");
    start_alone(1);
    // node2 has not seen node1 leave.
    sh(cluster, 1, "systemctl stop rgmanager");
    start_alone(2);
    assert_eq!(cluster.fencings()?, [""; 0]);

    // node1 has seen the clean leave of node2 in this boot, but node2 now serves without a daemon.
    let drop_in = "/run/systemd/system/rgmanager.service.d";
    sh(cluster, 2, &format!("mkdir -p {drop_in} && printf '[Service]\\nRestart=no\\n' >{drop_in}/crash.conf"));
    sh(cluster, 2, "systemctl daemon-reload && systemctl kill --kill-whom=main -s KILL rgmanager");
    start_alone(1);
    assert!(!cluster.fencings()?.is_empty(), "{}", cluster.log(1));
    watch.finish()?;
    Ok(())
}
