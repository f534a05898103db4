//! The upgrade of a cluster with one service of each kind, by `docs/guides/upgrades.md`.

use std::net::SocketAddrV4;
use std::time::SystemTime;

use anyhow::{Result, ensure};
use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS, built_programs, released_daemon};
use lab::database::{DatabaseCluster, POSTGRESQL};
use lab::shop::{Shop, on_shared_folder};
use lab::{LabOptions, host_name};

use super::{CCS, SOON, adopt};
use crate::backups::{FOLDER, time};
use crate::installation::{HOLD, RUNS_INSTALLED, install_release};

const WEB_ADDRESS: &str = "10.77.0.81";
const HOSTS: [usize; 2] = [1, 2];

/// The main processes of the three services.
const PROCESSES: &str = "for name in 'nginx: maste[r]' '/postgre[s] '; do pgrep -af \"$name\" || true; done; \
    docker ps -q | sort | xargs -r docker inspect -f '{{.Name}} {{.State.Pid}} {{.State.StartedAt}}'";

#[test]
fn cluster_of_release_62508c84_is_upgraded_under_writes_and_no_service_restarts() -> Result<()> {
    let (shared, old) = (tempfile::tempdir()?, released_daemon("62508c84")?.with_file_name("ricci.deb"));
    let hosts = LabOptions::hosts(2).bind(old, "/opt/ricci.deb").bind(built_programs()?.join("debian"), "/opt/new");
    let hosts = on_shared_folder(hosts, shared.path())?;
    let mut options = ClusterOptions { token_ms: 10_000, ..POSTGRESQL.options(2) };
    options.files.push((HOLD.0.into(), HOLD.1.into(), 0o644));
    let cluster = Cluster::boot_named(options, |_| hosts)?;
    let db = DatabaseCluster { limit: 2 * SOON, ..DatabaseCluster::new(cluster, POSTGRESQL) };
    let shop = Shop { lab: &db.cluster.lab, limit: db.limit };
    install_release(&db)?;
    shop.explained(add_services(shop).and_then(|()| upgrade(&db, shop)))
}

fn add_services(shop: Shop<'_>) -> Result<()> {
    HOSTS.into_iter().try_for_each(|host| shop.sh(host, "echo ricci:westos | chpasswd").map(drop))?;
    shop.sh(1, &format!("{CCS} --addfromtemplate web template=nginx address={WEB_ADDRESS}/24"))?;
    shop.sh(1, &format!("install -d -o postgres {FOLDER}; {CCS} --setbackup db repository={FOLDER}"))?;
    shop.start_by_hand(1)?;
    adopt(shop)
}

fn upgrade(db: &DatabaseCluster, shop: Shop<'_>) -> Result<()> {
    let (lab, primary) = (shop.lab, db.healthy()?);
    let watches = [lab.watch_address(SERVICE_ADDRESS.parse()?), lab.watch_address(WEB_ADDRESS.parse()?)];
    let (writer, customer) = (db.writer()?, shop.customer()?);
    let browser = lab.poll_http_one_by_one(SocketAddrV4::new(WEB_ADDRESS.parse()?, 80), "/", db.limit)?;
    let processes = || anyhow::Ok(shop.sh(1, PROCESSES)? + "node2:\n" + &shop.sh(2, PROCESSES)?);
    let before = processes()?;
    let counts = ["nginx: master", "/postgres ", "/shop-"].map(|name| before.matches(name).count());
    ensure!(counts == [1, 2, 2], "{before}");
    customer.verify()?;
    let before_the_upgrade = time(SystemTime::now())?;

    for host in HOSTS {
        shop.sh(host, "apt install -y $(ls -t /opt/new/ricci_*.deb | head -n 1) </dev/null")?;
        shop.sh(host, &format!("! {RUNS_INSTALLED} && systemctl reload rgmanager"))?;
        shop.shows(host, &format!("{RUNS_INSTALLED} && clustat | grep ' node{host} .*Online'"), "rgmanager")?;
        writer.wait_commit(SystemTime::now(), db.limit)?;
        customer.verify()?;
    }
    ensure!(db.healthy()? == primary, "the database has moved");
    shop.sh(1, &format!("{CCS} --testrestore db {before_the_upgrade}"))?;
    let after = processes()?;
    ensure!(after == before, "before:\n{before}after:\n{after}");
    let failed = Vec::from_iter(browser.finish().into_iter().filter(|answer| !answer.ok()));
    ensure!(failed.is_empty() && db.cluster.fencings()?.is_empty(), "{:?}", failed.first());

    // The new release fails over what the old one has set up.
    let (victim, survivor) = (shop.owner()?, 3 - shop.owner()?);
    let browser = lab.poll_http(SocketAddrV4::new(WEB_ADDRESS.parse()?, 80), "/")?;
    let at = lab.power_off(victim)?;
    browser.wait_page(at, db.limit, |page| page == host_name(survivor))?;
    drop(browser);
    writer.wait_commit(SystemTime::now(), db.limit)?;
    customer.verify()?;
    db.healthy()?;
    db.verify(writer)?;
    watches.into_iter().try_for_each(|watch| watch.finish().map(drop))
}
