//! Replicas and logical consumers outside of the cluster keep following a PostgreSQL database when its primary moves.

use std::collections::BTreeSet;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use lab::cluster::{ClusterOptions, SERVICE_ADDRESS, built_programs};
use lab::database::{DatabaseCluster, POSTGRESQL, numbers};
use lab::{Endpoint, LabOptions, wait_for};

use crate::backups::{boot_with, client, refused, wait_problem};
use crate::restores::{insert, wait_sh};

const AT_RISK: &str = "A failover of db would lose replication slots";
const ACCEPT: &str = "clusvcadm --accept-risk failover/service:db/lost-slots --reason";
/// Where Debian would install it.
const POSTGRESQL_18: &str = "/usr/lib/postgresql/18";

/// Two nodes, and an account that may replicate from the console's machine.
fn boot(
    attribute: &str,
    settings: &[(&str, &str)],
    lab: impl FnOnce(LabOptions) -> LabOptions,
) -> Result<DatabaseCluster> {
    let settings =
        Vec::from_iter(settings.iter().map(|(name, value)| format!("<setting name='{name}' value='{value}'/>")));
    let access = "<access rule='host replication far 10.77.0.201/32 scram-sha-256'/>";
    let rm =
        POSTGRESQL.service(&(settings.concat() + access)).replace("<database ", &format!("<database {attribute} "));
    let db = boot_with(ClusterOptions { rm, ..POSTGRESQL.options(2) }, |options| lab(options.with_console()))?;
    db.local(db.healthy()?, "create user far replication password 'far';")?;
    insert(&db, 0)?;
    Ok(db)
}

/// Runs a script on the console's machine, as the user postgres.
fn outside(db: &DatabaseCluster, script: &str) -> Result<String> {
    let words = ["env", "-C", "/", "PGPASSWORD=far", "runuser", "-u", "postgres", "--", "sh", "-ec", script];
    let done = db.cluster.lab.exec_within(db.limit, Endpoint::Luci, &words)?;
    ensure!(done.ok(), "{script}: {}{}", done.stdout, done.stderr);
    Ok(done.stdout)
}

/// Commits a row, and waits until the script prints it and all earlier ones.
fn expect_follows(db: &DatabaseCluster, script: &str, last: u64) -> Result<()> {
    insert(db, last)?;
    let has_all = || outside(db, script).ok().filter(|rows| numbers(rows).is_superset(&BTreeSet::from_iter(1..=last)));
    let rows = wait_for("the rows outside", db.limit, has_all).with_context(|| format!("{:?}", outside(db, script)));
    db.explained(rows).map(drop)
}

/// The request is refused until the replica has the slots.
fn switch_over(db: &DatabaseCluster) -> Result<usize> {
    let next = 3 - db.healthy()?;
    wait_sh(db, next, &format!("clusvcadm -r db -m node{next}"))?;
    ensure!(db.healthy()? == next, "the primary has not moved");
    Ok(next)
}

#[test]
fn outside_replica_keeps_its_slot_and_its_wal_in_a_switchover_and_a_power_cut() -> Result<()> {
    const ROWS: &str = "psql -XAtq -p 5440 app -c 'table numbers'";
    let db = boot("", &[("wal_keep_size", "0")], |lab| lab)?;
    let control = |verb: &str| {
        let unit = match verb {
            "start" => {
                "systemd-run -q -u far --uid=postgres /usr/lib/postgresql/*/bin/postgres -D ~postgres/far -p 5440"
            }
            _ => "systemctl stop far",
        };
        db.cluster.lab.sh_ok(Endpoint::Luci, unit)
    };
    outside(
        &db,
        &format!(
            "pg_basebackup -h {SERVICE_ADDRESS} -U far -D ~/far -c fast -R -C -S far --no-sync; cd ~/far
            echo 'local all all peer' >pg_hba.conf; : >pg_ident.conf
            printf 'max_wal_senders=30\\nhot_standby_feedback=on\\nwal_retrieve_retry_interval=500ms\\n' >postgresql.conf"
        ),
    )?;
    control("start")?;
    expect_follows(&db, ROWS, 1)?;
    let (first, keeps_rows) =
        (db.healthy()?, "select xmin is not null from pg_replication_slots where slot_name = 'far';");
    db.wait_answer(first, keeps_rows, "t")?;
    db.local(3 - first, "select pg_create_physical_replication_slot('cascade');")?;
    let second = switch_over(&db)?;
    expect_follows(&db, ROWS, 2)?;
    db.wait_answer(first, keeps_rows, "f")?;

    // Only the copy of its slot keeps the WAL that the replica misses.
    control("stop")?;
    for number in 3..=6 {
        insert(&db, number)?;
        db.local(second, "select pg_switch_wal(); checkpoint;")?;
        db.wait_answer(first, "select max(n) from numbers;", &number.to_string())?;
        db.local(first, "checkpoint;")?;
    }
    db.cluster.lab.power_off(second)?;
    db.wait_copies(&[first])?;
    control("start")?;
    expect_follows(&db, ROWS, 7)?;

    // A copy follows its slot, so that it does not fill the disk. A slot that was created on the replica stays.
    db.restore(second)?;
    db.healthy()?;
    let names = "select string_agg(slot_name, ' ' order by slot_name) from pg_replication_slots;";
    db.wait_answer(second, names, "cascade far")?;
    db.local(second, "select pg_create_physical_replication_slot('own');")?;
    let end = db.local(first, "insert into numbers values (8); select pg_switch_wal();")?;
    expect_follows(&db, ROWS, 9)?;
    let has_advanced = format!("select restart_lsn >= '{end}' from pg_replication_slots where slot_name = 'far';");
    db.wait_answer(second, &has_advanced, "t")?;
    control("stop")?;
    let drop_far = || db.local(first, "select pg_drop_replication_slot('far');").ok();
    wait_for("an unused slot", db.limit, drop_far)?;
    db.wait_answer(second, names, "cascade own")
}

#[test]
fn switchover_that_would_lose_a_logical_slot_is_refused_until_that_is_accepted() -> Result<()> {
    let db = boot("", &[("wal_level", "logical")], |lab| lab)?;
    let (first, second) = db.healthy().map(|primary| (primary, 3 - primary))?;
    ensure!(db.local(first, "show server_version_num;")?.as_str() < "170000", "this test needs PostgreSQL 15 or 16");
    let create = "select pg_create_logical_replication_slot('feed', 'test_decoding');";
    db.local(first, create)?;
    wait_problem(&db, second, AT_RISK, true)?;
    wait_problem(&db, first, AT_RISK, true)?;
    let ready = db.cluster.lab.sh(Endpoint::Host(first), "clustat --ready")?;
    ensure!(!ready.ok() && ready.stdout.contains("replication slots feed"), "{ready:?}");
    for request in [format!("-r db -m node{second}"), "-r db".to_owned(), format!("--standby node{first}")] {
        let said = db.cluster.lab.sh(Endpoint::Host(second), &format!("clusvcadm {request} 2>&1"))?;
        ensure!(!said.ok() && said.stdout.contains(ACCEPT), "{request}: {said:?}");
    }
    refused(&db, 1, "--rollingmaintenance reboot", ACCEPT)?;
    ensure!(db.healthy()? == first, "the primary has moved");

    db.sh(first, "systemctl stop rgmanager")?;
    db.wait_copies(&[second])?;
    wait_problem(&db, second, "The new primary of db lacks the replication slots feed", true)?;
    db.sh(first, "systemctl start rgmanager")?;
    ensure!(db.healthy()? == second);
    wait_problem(&db, second, "SELECT pg_drop_replication_slot('feed')", true)?;

    // The slot on the former primary is outdated as soon as the client has a new one.
    db.local(second, create)?;
    db.wait_answer(first, "select count(*) from pg_replication_slots;", "0")?;
    wait_problem(&db, second, "The new primary of db lacks", false)?;
    db.sh(second, &format!("{ACCEPT} 'the feed is rebuilt'"))?;
    switch_over(&db).map(drop)
}

#[test]
fn logical_consumer_of_postgresql_18_misses_no_row_in_a_maintenance_and_a_crash() -> Result<()> {
    const ROWS: &str = "sed -n 's/.*INSERT: n.bigint.://p' ~/feed";
    // Debian 12 has only version 15.
    let programs = built_programs()?.with_file_name("postgresql-18");
    if !programs.join("bin/postgres").exists() {
        let mut install = Command::new("micromamba");
        install.args(["create", "--quiet", "--yes", "--channel=conda-forge", "postgresql=18"]);
        install.args(["--relocate-prefix", POSTGRESQL_18, "--prefix"]).arg(&programs);
        ensure!(install.status().context("this test needs micromamba")?.success(), "cannot install PostgreSQL");
    }
    let settings = [("wal_level", "logical"), ("unix_socket_directories", "/var/run/postgresql")];
    let db = boot("version='18'", &settings, |lab| lab.bind(programs, POSTGRESQL_18))?;
    // Like most clients, it does not ask for a failover slot.
    let consumer = format!("pg_recvlogical -h {SERVICE_ADDRESS} -U far -d app -S feed -s 1 -F 1");
    outside(&db, &format!("{consumer} --create-slot"))?;
    let start = format!("systemd-run -q --uid=postgres -E PGPASSWORD=far {consumer} --start -f ~postgres/feed");
    db.cluster.lab.sh_ok(Endpoint::Luci, &start)?;
    expect_follows(&db, ROWS, 1)?;
    let second = switch_over(&db)?;
    expect_follows(&db, ROWS, 2)?;

    // The primary returns after the standby, but not before its node has the slot again.
    wait_sh(&db, second, &format!("clusvcadm --standby node{second}"))?;
    db.wait_copies(&[3 - second])?;
    expect_follows(&db, ROWS, 3)?;
    db.sh(second, &format!("clusvcadm --unstandby node{second}"))?;
    db.explained(db.cluster.wait_owner(second, "db", second, db.limit))?;
    expect_follows(&db, ROWS, 4)?;

    db.healthy()?;
    wait_problem(&db, second, AT_RISK, false)?;
    db.wait_answer(second, "show synchronized_standby_slots;", &format!("rgmanager_{}", 3 - second))?;
    db.cluster.lab.power_off(second)?;
    db.wait_copies(&[3 - second])?;
    expect_follows(&db, ROWS, 5)?;
    ensure!(client(&db, "select count(*) from pg_replication_slots where slot_name = 'feed';")?.trim() == "1");
    Ok(())
}
