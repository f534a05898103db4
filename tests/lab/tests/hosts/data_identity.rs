//! A database that has had data never serves or archives without it, until an administrator starts it empty.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use anyhow::{Result, ensure};
use lab::cluster::{Cluster, ClusterOptions};
use lab::database::{DatabaseCluster, Dialect, MARIADB, POSTGRESQL, numbers, query};
use lab::{Endpoint, wait_for};
use model::status::CopyRole;

use crate::backups::{DATA, FOLDER, boot_with_folder, ccs, client, refused, wait_problem};
use crate::redis::REDIS;

const LIMIT: Duration = Duration::from_secs(240);
const NO_DATA: &str = "the database had data before, but no online node is known to have that data";

fn wait_sh(db: &DatabaseCluster, host: usize, script: &str) -> Result<String> {
    db.explained(wait_for(script, db.limit, || db.cluster.lab.sh_ok(Endpoint::Host(host), script).ok()))
}

/// Leaves the hosts as a new installation from the same image does, with the former cluster.conf. rgmanager is stopped.
fn lose_disks(db: &DatabaseCluster, hosts: &[usize], then: &str) -> Result<()> {
    let folder = db.dialect.folder;
    for &host in hosts {
        db.sh(
            host,
            &format!("systemctl stop rgmanager; rm -rf {folder} {folder}.* /var/lib/cluster/* /run/cluster/databases"),
        )?;
        db.sh(host, then)?;
    }
    Ok(())
}

fn start(db: &DatabaseCluster, hosts: &[usize]) -> Result<()> {
    hosts.iter().try_for_each(|&host| wait_sh(db, host, "systemctl start --no-block rgmanager").map(drop))
}

/// Every command says why the database waits and how to end that, and no client gets an answer.
fn expect_wait(db: &DatabaseCluster) -> Result<()> {
    wait_problem(db, 1, NO_DATA, true)?;
    for command in ["clustat", "clustat --problems", "clustat --why db"] {
        wait_sh(db, 1, &format!("{command} | grep -q 'clusvcadm --start-empty' && {command} | grep -q '{NO_DATA}'"))?;
    }
    // The client of Redis ends with success without a server, too.
    let answer = query(&db.cluster.lab, &db.dialect, db.dialect.create);
    let is_served = answer.as_ref().is_ok_and(|text| db.dialect.kind != REDIS.kind || text.contains("PONG"));
    ensure!(!is_served, "a client got an answer: {answer:?}");
    Ok(())
}

fn rows(db: &DatabaseCluster) -> Result<BTreeSet<u64>> {
    Ok(numbers(&client(db, db.dialect.list)?))
}

#[test]
fn postgresql_on_reinstalled_nodes_leaves_the_repository_alone_and_is_restored() -> Result<()> {
    let (_folder, db) = boot_with_folder(2)?;
    ccs(&db, 1, &format!("--setbackup db repository={FOLDER} test=off"))?;
    client(&db, POSTGRESQL.create)?;
    // The source has taken the package's server over, so the one that node2 has set aside is its twin.
    db.sh(2, &format!("cp -a {DATA}.distribution {FOLDER}/image"))?;
    let system = format!("od -An -N8 -tu8 {DATA}/global/pg_control");
    let former = db.sh(1, &system)?;
    let data = db.sh(1, &format!("echo {DATA}"))?.trim().to_owned();
    let from_image = format!("cp -a {FOLDER}/image {data}");
    let initdb = format!("cd /; runuser -u postgres -- /usr/lib/postgresql/*/bin/initdb {data}");
    let files = || db.sh(1, &format!("find {FOLDER}/archive {FOLDER}/backup -type f | sort"));
    let restore = |last: u64| {
        ccs(&db, 1, "--restoredatabase db time=latest")?;
        ensure!(rows(&db)? == (1..=last).collect(), "other rows were restored");
        db.healthy()
    };
    let lose_all = |last: u64, install: &str| {
        client(&db, &format!("insert into numbers values ({last});"))?;
        let file = db.local(db.healthy()?, "select pg_walfile_name(pg_switch_wal());")?;
        wait_sh(&db, 1, &format!("ls {FOLDER}/archive/db/*/*/{file}-*.zst"))?;
        db.sh(1, "clusvcadm -d db")?;
        lose_disks(&db, &[1, 2], install)?;
        let before = files()?;
        start(&db, &[1, 2])?;
        expect_wait(&db).map(|()| before)
    };

    for (last, install, is_twin) in [(1, &from_image, true), (2, &initdb, false)] {
        let before = lose_all(last, install)?;
        ensure!((db.sh(1, &system)? == former) == is_twin, "the test has installed the wrong server");
        ensure!(files()? == before, "the repository has changed");
        restore(last)?;
    }

    let before = lose_all(3, &from_image)?;
    db.sh(1, "clusvcadm --start-empty db")?;
    client(&db, &format!("{} insert into numbers values (99);", POSTGRESQL.create))?;
    db.local(db.healthy()?, "select pg_switch_wal();")?;
    wait_problem(&db, 1, "has the backups of other data", true)?;
    refused(&db, 1, "--runbackup db", "has the backups of other data")?;
    refused(&db, 1, "--setbackup db keep=1d", "contains the backups of a different database")?;
    ensure!(files()? == before, "the empty database has written to the repository");
    restore(3)?;
    ccs(&db, 1, "--runbackup db").map(drop)
}

/// node2 has the only copy and is away, and node1 has lost its disk. Returns the commits.
fn only_copy_is_away(db: &DatabaseCluster) -> Result<BTreeSet<u64>> {
    db.healthy()?;
    let writer = db.writer()?;
    writer.wait_commit(SystemTime::now(), db.limit)?;
    let acknowledged = writer.finish()?;
    db.sh(1, "clusvcadm -d db")?;
    lose_disks(db, &[1], "true")?;
    // corosync gives node1 quorum. node2 is then fenced, and does not join after its reboot.
    db.sh(2, "systemctl disable --quiet --now rgmanager corosync && systemctl start corosync")?;
    start(db, &[1])?;
    expect_wait(db).map(|()| acknowledged)
}

#[test]
fn postgresql_keeps_the_node_with_its_only_copy_until_the_loss_is_accepted() -> Result<()> {
    let (_folder, db) = boot_with_folder(2)?;
    ccs(&db, 1, &format!("--setbackup db repository={FOLDER} test=off"))?;
    let acknowledged = only_copy_is_away(&db)?;
    for words in ["--rmnode node2 --dry-run", "--rmnode node2"] {
        refused(&db, 1, words, "node2 may have the only copy of the database db")?;
    }
    db.sh(1, "sed 's/ data_id=\"[0-9]*\"//; s/config_version=\"/&9/' /etc/cluster/cluster.conf > /root/older")?;
    ccs(&db, 1, "-f /root/older --setconf")?;
    wait_sh(&db, 1, "grep 'config_version=\"9' /etc/cluster/cluster.conf && grep data_id /etc/cluster/cluster.conf")?;
    ensure!(ccs(&db, 1, "--apply /root/older")?.contains("No change"));

    wait_sh(&db, 1, "clusvcadm --accept-loss db")?;
    ccs(&db, 1, "--rmnode node2")?;
    db.sh(1, "systemctl stop rgmanager")?;
    start(&db, &[1])?;
    expect_wait(&db)?;
    ccs(&db, 1, "--restoredatabase db time=latest")?;
    db.check_kept(&acknowledged)
}

#[test]
fn postgresql_uses_the_data_of_a_node_that_returns_after_it_was_given_up() -> Result<()> {
    let (_folder, db) = boot_with_folder(2)?;
    let acknowledged = only_copy_is_away(&db)?;
    wait_sh(&db, 1, "clusvcadm --accept-loss db")?;
    start(&db, &[2])?;
    wait_sh(&db, 1, "clustat | grep 'There is data on node2. To use it, set the database.s source attribute'")?;
    expect_wait(&db)?;
    ccs(&db, 1, "--expset rm:service:database source=node2")?;
    db.healthy()?;
    db.check_kept(&acknowledged)
}

/// The node that returns keeps the former data.
fn starts_empty_only_on_request(dialect: Dialect) -> Result<()> {
    let options = ClusterOptions { token_ms: 10_000, ..dialect.options(2) };
    let db = DatabaseCluster { limit: LIMIT, ..DatabaseCluster::new(Cluster::boot(options)?, dialect) };
    let acknowledged = only_copy_is_away(&db)?;
    let id = || db.sh(1, "grep -o 'data_id=\"[0-9]*\"' /etc/cluster/cluster.conf");
    let former = id()?;
    db.sh(1, "clusvcadm --start-empty db")?;
    db.wait_copies(&[1])?;
    client(&db, dialect.create)?;
    ensure!(rows(&db)?.is_empty() && !acknowledged.is_empty());
    ensure!(id()? != former, "cluster.conf still records the former data");
    start(&db, &[2])?;
    db.wait(1, "other data on node2", |status| (status.copies[1].role == CopyRole::NeedsDiscard).then_some(()))?;
    db.sh(1, "clusvcadm --discard db -m node2")?;
    db.healthy().map(drop)
}

#[test]
fn mariadb_starts_empty_only_on_request() -> Result<()> {
    starts_empty_only_on_request(MARIADB)
}

#[test]
fn redis_starts_empty_only_on_request() -> Result<()> {
    starts_empty_only_on_request(REDIS)
}
