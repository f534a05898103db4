//! Members of an earlier release and of this build in one cluster, as during an upgrade.

use std::net::SocketAddrV4;
use std::time::{Duration, SystemTime};

use anyhow::{Result, ensure};
use lab::cluster::{Cluster, ClusterOptions, FIRST_DAEMON, OLD_DAEMON, SERVICE_ADDRESS, released_daemon};
use lab::database::{DatabaseCluster, Dialect, MARIADB, POSTGRESQL};
use lab::{Endpoint, HttpPoller, LabOptions, wait_for};

use crate::redis::REDIS;
use crate::support::SOON;

const PATIENCE: Duration = Duration::from_secs(5);

#[test]
fn cluster_with_members_of_release_0_1_0_works() {
    upgrade("0862cde", ClusterOptions::web(3)).unwrap();
}

#[test]
fn cluster_with_members_of_release_0_2_0_works() {
    upgrade("7efc9eb8", ClusterOptions::web(3).with_overlap("always")).unwrap();
}

#[test]
fn cluster_with_members_of_release_0_3_0_works() {
    upgrade("0402d2d9", ClusterOptions::web(3).with_overlap("always")).unwrap();
}

#[test]
fn cluster_with_members_of_release_0_4_0_works() {
    upgrade("535cb9a9", ClusterOptions::web(3).with_overlap("always")).unwrap();
}

#[test]
fn cluster_with_members_of_release_d291225a_works() {
    upgrade("d291225a", ClusterOptions::web(3).with_overlap("always")).unwrap();
}

#[test]
fn cluster_with_members_of_release_53b4085d_works() {
    upgrade("53b4085d", ClusterOptions::web(3).with_overlap("always")).unwrap();
}

#[test]
fn postgresql_of_release_53b4085d_keeps_its_commits() -> Result<()> {
    upgrade_database("53b4085d", POSTGRESQL)
}

#[test]
fn mariadb_of_release_53b4085d_keeps_its_commits() -> Result<()> {
    upgrade_database("53b4085d", MARIADB)
}

#[test]
fn postgresql_of_release_d291225a_keeps_its_commits() -> Result<()> {
    upgrade_database("d291225a", POSTGRESQL)
}

#[test]
fn postgresql_of_release_0_4_0_keeps_its_commits() -> Result<()> {
    upgrade_database("535cb9a9", POSTGRESQL)
}

#[test]
fn postgresql_of_release_0_3_0_keeps_its_commits() -> Result<()> {
    upgrade_database("0402d2d9", POSTGRESQL)
}

#[test]
fn mariadb_of_release_0_3_0_keeps_its_commits() -> Result<()> {
    upgrade_database("0402d2d9", MARIADB)
}

#[test]
fn redis_of_release_0_3_0_keeps_its_commits() -> Result<()> {
    upgrade_database("0402d2d9", REDIS)
}

/// The release creates the database and gives it a history. Then one node after the other gets this build, under a
/// writer, and the primary loses its power.
fn upgrade_database(commit: &str, dialect: Dialect) -> Result<()> {
    let old = released_daemon(commit)?;
    let daemons = (1..=2).map(|host| (host, OLD_DAEMON.to_owned())).collect();
    let options = ClusterOptions { daemons, ..dialect.options(2) };
    let cluster = Cluster::boot_named(options, |hosts| LabOptions::hosts(hosts).bind(old, OLD_DAEMON))?;
    let db = DatabaseCluster::new(cluster, dialect);
    let mut primary = db.healthy()?;
    ensure!(db.cluster.runs_release(1) && db.cluster.runs_release(2));
    let (watch, writer) = (db.cluster.lab.watch_address(SERVICE_ADDRESS.parse()?), db.writer()?);
    for host in [1, 2] {
        primary = db.cluster.others(primary)[0];
        db.switch_over(primary)?;
        db.explained(writer.wait_commit(SystemTime::now(), db.limit))?;
        db.healthy()?;
        db.sh(host, &format!("rm {FIRST_DAEMON} && systemctl daemon-reload && systemctl reload rgmanager"))?;
        wait_for("the new daemon", SOON, || (!db.cluster.runs_release(host)).then_some(()))?;
        ensure!(db.wait_copies(&[host, 3 - host])? == primary, "the upgrade of node{host} moved the primary");
    }
    ensure!(db.cluster.fencings()?.is_empty(), "{:?}", db.cluster.fencings());
    db.healthy()?;
    db.cluster.lab.power_off(primary)?;
    db.explained(writer.wait_commit(SystemTime::now(), db.limit))?;
    db.cluster.lab.restore(primary)?;
    db.healthy()?;
    db.verify(writer)?;
    watch.finish().map(drop)
}

/// node1 and node3 run the release, node2 this build. The member with the lowest ID is the coordinator.
fn upgrade(commit: &str, mut options: ClusterOptions) -> Result<()> {
    let old = released_daemon(commit)?;
    options.daemons = vec![(1, OLD_DAEMON.to_owned()), (3, OLD_DAEMON.to_owned())];
    let mut cluster = Cluster::boot_named(options, |hosts| LabOptions::hosts(hosts).bind(old, OLD_DAEMON))?;
    cluster.formed()?;
    ensure!([1, 2, 3].map(|host| cluster.runs_release(host)) == [true, false, true]);
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse()?);
    let client = cluster.lab.poll_http_patiently(SocketAddrV4::new(SERVICE_ADDRESS.parse()?, 80), "/", PATIENCE)?;

    relocate(&cluster, &client, 2)?;
    add_service(&mut cluster, 2, 2)?;
    relocate(&cluster, &client, 3)?;
    cut_power(&cluster, &client, 3)?;
    // From the loss of node1 on, this build is the coordinator.
    relocate(&cluster, &client, 1)?;
    cut_power(&cluster, &client, 1)?;
    cluster.lab.sh_ok(Endpoint::Host(1), "systemctl stop rgmanager")?;
    cluster.options.rm = cluster.options.rm.replace("__overlap=\"always\"", "__overlap=\"move\"");
    add_service(&mut cluster, 3, 3)?;
    relocate(&cluster, &client, 2)?;
    relocate(&cluster, &client, 3)?;

    let server = || cluster.lab.sh_ok(Endpoint::Host(3), "pgrep -o -x apache2");
    let before = server()?;
    for (host, verb) in [(3, "reload"), (1, "start")] {
        let script = format!("rm {FIRST_DAEMON} && systemctl daemon-reload && systemctl {verb} rgmanager");
        cluster.lab.sh_ok(Endpoint::Host(host), &script)?;
    }
    wait_for("the new daemon on node3", SOON, || (!cluster.runs_release(3)).then_some(()))?;
    ensure!(cluster.formed()? == 3 && server()? == before, "the upgrade restarted the server\n{}", cluster.log(3));
    relocate(&cluster, &client, 1)?;
    let fenced = cluster.fencings()?;
    ensure!(!fenced.iter().any(|line| line.contains("node2")), "{fenced:?}");
    watch.finish().map(drop)
}

fn relocate(cluster: &Cluster, client: &HttpPoller, to: usize) -> Result<()> {
    if cluster.wait_state(2, "web", model::rhel6_text::ServiceState::Started, SOON)?.is_none_or(|on| on.0 != page(to)) {
        cluster.lab.sh_ok(Endpoint::Host(2), &format!("clusvcadm -r web -m node{to}"))?;
    }
    client.wait_page(SystemTime::now(), SOON, |served| served == page(to)).map(drop)
}

fn page(host: usize) -> String {
    lab::host_name(host)
}

fn add_service(cluster: &mut Cluster, through: usize, version: u64) -> Result<()> {
    let address = format!("10.77.0.{}", 110 + version);
    cluster.options.rm += &format!("<service name=\"added{version}\"><ip address=\"{address}/24\"/></service>\n");
    cluster.put_conf(through, version)?;
    ensure!(cluster.lab.reaches(Endpoint::Client, address.parse()?, SOON)?, "{}", cluster.log(through));
    Ok(())
}

fn cut_power(cluster: &Cluster, client: &HttpPoller, owner: usize) -> Result<()> {
    let cut = cluster.lab.power_off(owner)?;
    client.wait_page(cut, SOON, |served| served != page(owner))?;
    cluster.lab.power_on(owner)?;
    cluster.formed().map(drop)
}
