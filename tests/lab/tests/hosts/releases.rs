//! Members of the previous release and of this build in one cluster, as during an upgrade, and the refusal of a node
//! with the release before that.

use std::net::SocketAddrV4;
use std::time::{Duration, SystemTime};

use anyhow::{Result, ensure};
use lab::cluster::{Cluster, ClusterOptions, FIRST_DAEMON, OLD_DAEMON, SERVICE_ADDRESS, released_daemon};
use lab::database::{DatabaseCluster, Dialect, MARIADB, POSTGRESQL};
use lab::{Endpoint, HolderWatch, HttpPoller, LabOptions, wait_for};

use crate::advice::shows;
use crate::redis::REDIS;
use crate::support::SOON;

const PATIENCE: Duration = Duration::from_secs(5);

const PREVIOUS: &str = "62508c84";
/// Release 0.5.0, and where the hosts have its rgmanager.
const UNSUPPORTED: (&str, &str) = ("53b4085d", "/opt/unsupported/rgmanager");
/// What the package runs before it replaces any file.
const PREINST: &str = "/var/lib/dpkg/info/ricci.preinst upgrade 2>&1";

#[test]
fn cluster_with_members_of_release_62508c84_works() {
    upgrade(ClusterOptions::web(3).with_overlap("always")).unwrap();
}

#[test]
fn postgresql_of_release_62508c84_keeps_its_commits() -> Result<()> {
    upgrade_database(POSTGRESQL)
}

#[test]
fn mariadb_of_release_62508c84_keeps_its_commits() -> Result<()> {
    upgrade_database(MARIADB)
}

#[test]
fn redis_of_release_62508c84_keeps_its_commits() -> Result<()> {
    upgrade_database(REDIS)
}

#[test]
fn node_of_release_53b4085d_is_turned_away_and_never_shares_a_cluster_with_this_one() -> Result<()> {
    let cluster = &boot_with_owner_3(None)?;
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse()?);
    start_unsupported_on_node1(cluster)?;
    shows(cluster, 1, "journalctl -u rgmanager", "its release is too old for this cluster; upgrade it to 0.6.0 first");
    shows(cluster, 2, "clustat --diagnose", "pgrade node1 to 0.6.0 first");
    expect_refused_package(cluster, 1)?;
    cluster.lab.sh_ok(Endpoint::Host(2), PREINST)?;
    ensure!(watch.history().len() == 1 && watch.holders() == [3], "{:?}", watch.history());

    // node1 would be the first choice if it were a member.
    cluster.lab.sh_ok(Endpoint::Host(3), "systemctl stop rgmanager")?;
    watch.wait_holder(2, SOON)?;

    // Without a running cluster, node1 forms one, because it has the lowest ID.
    cluster.lab.sh_ok(Endpoint::Host(2), "systemctl stop rgmanager")?;
    for host in [2, 3] {
        cluster.lab.sh_ok(Endpoint::Host(host), "systemctl start --no-block rgmanager")?;
    }
    watch.wait_holder(1, SOON)?;
    shows(cluster, 3, "journalctl -u rgmanager", "node3 cannot be a member together with a node whose release");

    cluster.lab.sh_ok(Endpoint::Host(1), &format!("systemctl stop rgmanager && {PREINST}"))?;
    wait_for("another holder", SOON, || matches!(watch.holders()[..], [2 | 3]).then_some(()))?;
    expect_upgraded_node1(cluster, watch)
}

#[test]
fn node_of_release_53b4085d_beside_release_62508c84_makes_this_one_step_aside() -> Result<()> {
    let cluster = &boot_with_owner_3(Some(2))?;
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse()?);
    cluster.lab.sh_ok(Endpoint::Host(2), PREINST)?;
    start_unsupported_on_node1(cluster)?;
    wait_for("an older holder", SOON, || matches!(watch.holders()[..], [1 | 2]).then_some(()))?;
    shows(cluster, 3, "journalctl -u rgmanager", "upgrade node1 to 0.6.0 first");
    shows(cluster, 3, "clustat --diagnose", "pgrade node1 to 0.6.0 first");
    expect_refused_package(cluster, 2)?;

    cluster.lab.sh_ok(Endpoint::Host(1), "systemctl stop rgmanager")?;
    cluster.wait_members(3, &[2, 3], SOON)?;
    cluster.wait_owner(3, "web", 2, SOON)?;
    cluster.lab.sh_ok(Endpoint::Host(2), "clusvcadm -r web -m node3")?;
    watch.wait_holder(3, SOON)?;
    expect_upgraded_node1(cluster, watch)
}

/// Three members, of which node3 runs `web`. `previous`: the host that runs the previous release.
fn boot_with_owner_3(previous: Option<usize>) -> Result<Cluster> {
    let mut hosts = LabOptions::hosts(3).bind(released_daemon(UNSUPPORTED.0)?, UNSUPPORTED.1);
    if previous.is_some() {
        hosts = hosts.bind(released_daemon(PREVIOUS)?, OLD_DAEMON);
    }
    let daemons = Vec::from_iter(previous.map(|host| (host, OLD_DAEMON.to_owned())));
    let fence_daemon = "post_join_delay='200'".to_owned();
    let options = ClusterOptions { daemons, fence_daemon, token_ms: 10_000, ..ClusterOptions::web(3) };
    let cluster = Cluster::boot_named(options, |_| hosts)?;
    if cluster.formed()? != 3 {
        cluster.lab.sh_ok(Endpoint::Host(3), "clusvcadm -r web -m node3")?;
    }
    Ok(cluster)
}

fn start_unsupported_on_node1(cluster: &Cluster) -> Result<()> {
    let replace = format!("sed -i s,/usr/sbin/rgmanager,{}, {FIRST_DAEMON} && systemctl daemon-reload", UNSUPPORTED.1);
    let script = format!("systemctl stop rgmanager && {replace} && systemctl start --no-block rgmanager");
    cluster.lab.sh_ok(Endpoint::Host(1), &script).map(drop)
}

fn expect_refused_package(cluster: &Cluster, host: usize) -> Result<()> {
    let said = cluster.lab.sh_ok(Endpoint::Host(host), &format!("! {PREINST}"))?;
    ensure!(said.contains("Upgrade all nodes to 0.6.0"), "{said}");
    Ok(())
}

/// The stopped node1 gets this build, and can run the service.
fn expect_upgraded_node1(cluster: &Cluster, watch: HolderWatch) -> Result<()> {
    let script = format!("rm {FIRST_DAEMON} && systemctl daemon-reload && systemctl start rgmanager");
    cluster.lab.sh_ok(Endpoint::Host(1), &script)?;
    cluster.formed()?;
    cluster.lab.sh_ok(Endpoint::Host(1), "clusvcadm -r web -m node1")?;
    watch.wait_holder(1, SOON)?;
    ensure!(cluster.fencings()?.is_empty(), "{:?}", cluster.fencings());
    watch.finish().map(drop)
}

/// The release creates the database and gives it a history. Then one node after the other gets this build, under a
/// writer, and the primary loses its power.
fn upgrade_database(dialect: Dialect) -> Result<()> {
    let old = released_daemon(PREVIOUS)?;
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
fn upgrade(mut options: ClusterOptions) -> Result<()> {
    let old = released_daemon(PREVIOUS)?;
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
