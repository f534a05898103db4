//! Server settings that would take a replicated database down, and timeouts that would end the cluster's own sessions.

use std::time::Duration;

use anyhow::{Result, ensure};
use lab::cluster::{Cluster, ClusterOptions};
use lab::database::{DatabaseCluster, Dialect, MARIADB, POSTGRESQL, query};

use crate::backups::{FOLDER, boot_with_folder, ccs, command, run_long};
use crate::database_habits::wait_problem;
use crate::redis::REDIS;

fn boot(dialect: Dialect) -> Result<DatabaseCluster> {
    let cluster = Cluster::boot(ClusterOptions { token_ms: 10_000, ..dialect.options(2) })?;
    let db = DatabaseCluster { limit: Duration::from_secs(240), ..DatabaseCluster::new(cluster, dialect) };
    [1, 2].into_iter().try_for_each(|host| db.sh(host, "echo ricci:westos | chpasswd").map(drop))?;
    db.healthy()?;
    Ok(db)
}

fn server(db: &DatabaseCluster, host: usize) -> Result<String> {
    db.sh(host, "systemctl show --value -p MainPID cluster-database-db")
}

/// The command fails and names only `fatal`. The primary keeps running, and cluster.conf does not have that setting.
fn take_back(db: &DatabaseCluster, fatal: &str, others: &str) -> Result<()> {
    let primary = db.healthy()?;
    let (before, name) = (server(db, primary)?, fatal.split('=').next().unwrap_or_default());
    let said = run_long(db, 1, &command(1, &format!("--setparameter db {fatal} {others}")), false)?;
    ensure!(said.contains(&format!("the change of {name} was taken back")), "{said}");
    ensure!(!ccs(db, 1, "--setparameter db")?.contains(&fatal.replace('=', " = ")), "cluster.conf has {fatal}");
    ensure!(db.healthy()? == primary && server(db, primary)? == before, "{fatal} has restarted the primary");
    Ok(())
}

/// The command announces the restart of the primary, and ends after it.
fn restart_for(db: &DatabaseCluster, settings: &str) -> Result<()> {
    let primary = db.healthy()?;
    let before = server(db, primary)?;
    let said = ccs(db, 1, &format!("--setparameter db {settings}"))?;
    ensure!(said.contains(&format!("The primary on node{primary} restarts")), "{said}");
    ensure!(![before.as_str(), "0\n"].contains(&server(db, primary)?.as_str()), "the command has not waited");
    Ok(())
}

#[test]
fn postgresql_takes_back_settings_with_which_it_cannot_run() -> Result<()> {
    let db = boot(POSTGRESQL)?;
    restart_for(&db, "shared_buffers=40MB wal_level=logical")?;
    db.local(db.healthy()?, "select pg_create_logical_replication_slot('feed', 'test_decoding');")?;
    let writer = db.writer()?;
    // A replica starts with each of these. The first two do not fit the slots of the primary.
    for fatal in ["wal_level=replica", "max_replication_slots=1", "listen_addresses=10.77.0.1"] {
        take_back(&db, fatal, "")?;
    }
    // In turn: the replica does not start, only a primary would not, no client could log in, and a typing error.
    take_back(&db, "shared_buffers=8000GB", "work_mem=7MB")?;
    for fatal in ["max_connections=2", "session_preload_libraries=missing", "work_mem=7XB"] {
        take_back(&db, fatal, "")?;
    }
    let values = "select current_setting('shared_buffers'), current_setting('work_mem');";
    ensure!(query(&db.cluster.lab, &POSTGRESQL, values)? == "40MB|7MB\n");

    // An edit of cluster.conf stays, and is a problem. The database survives a restart of every server.
    let primary = db.healthy()?;
    let before = server(&db, primary)?;
    let text = db.sh(1, "ccs --getconf")?.replace("40MB", "8000GB");
    db.cluster.lab.put(1, "/root/new.conf", text, 0o600)?;
    db.sh(1, "ccs --apply /root/new.conf")?;
    wait_problem(&db, 1, "cannot run with the new value of shared_buffers", true)?;
    db.wait(1, "no pending restart", |it| it.copies.iter().all(|copy| !copy.figures.awaits_restart).then_some(()))?;
    ensure!(db.healthy()? == primary && server(&db, primary)? == before, "the primary has restarted");
    db.cluster.lab.power_off(primary)?;
    db.wait_copies(&[3 - primary])?;
    db.restore(primary)?;
    db.verify(writer)?;
    db.wait_answer(primary, values, "40MB|7MB")
}

#[test]
fn postgresql_backups_and_new_replicas_are_exempt_from_timeouts() -> Result<()> {
    let (_folder, db) = boot_with_folder(2)?;
    let limits =
        ["statement", "lock", "idle_session", "idle_in_transaction_session"].map(|it| format!("{it}_timeout=1"));
    ccs(&db, 1, &format!("--setparameter db {}", limits.join(" ")))?;
    ccs(&db, 1, &format!("--setbackup db repository={FOLDER}"))?;
    ccs(&db, 1, "--runbackup db")?;
    let replica = 3 - db.healthy()?;
    db.sh(1, &format!("clusvcadm --rebuild db -m node{replica}"))?;
    db.wait(1, "the old folder", |status| status.copies[replica - 1].figures.set_aside.clone())?;
    db.healthy()?;
    db.switch_over(replica)?;
    ensure!(db.healthy()? == replica);
    Ok(())
}

#[test]
fn mariadb_takes_back_a_fatal_setting_and_is_exempt_from_timeouts() -> Result<()> {
    let db = boot(MARIADB)?;
    take_back(&db, "tmpdir=/missing", "sort_buffer_size=3M")?;
    let rows = "create table big (n int primary key, t text, key (t(9))) \
        select seq n, repeat(md5(seq), 9) t from seq_1_to_50000;";
    let primary = db.healthy()?;
    db.local(primary, rows)?;
    restart_for(&db, "back_log=77 wait_timeout=1 idle_transaction_timeout=1 max_statement_time=0.00001")?;
    db.sh(1, &format!("clusvcadm --rebuild db -m node{}", 3 - primary))?;
    db.wait(1, "the old folder", |status| status.copies[2 - primary].figures.set_aside.clone())?;
    db.healthy()?;
    db.switch_over(3 - primary)?;
    db.wait_answer(3 - primary, "set max_statement_time = 0; select count(*) from big;", "50000")?;
    let log = db.cluster.log(3 - primary);
    ensure!(!log.contains("cannot copy"), "{log}");
    Ok(())
}

#[test]
fn redis_takes_back_a_fatal_setting_and_is_exempt_from_its_timeout() -> Result<()> {
    let db = boot(REDIS)?;
    restart_for(&db, "databases=32 timeout=1 maxmemory=300mb")?;
    let primary = db.healthy()?;
    ensure!(db.local(primary, "SELECT 31\nSET key kept\nWAIT 1 0")? == "OK\nOK\n1");
    take_back(&db, "databases=8", "")?;
    take_back(&db, "maxmemory=much", "")?;
    db.switch_over(3 - primary)?;
    db.wait_answer(3 - primary, "SELECT 31\nGET key", "OK\nkept")
}

#[test]
fn mariadb_replica_with_a_memory_table_still_notices_a_missing_row_of_another() -> Result<()> {
    let db = boot(MARIADB)?;
    let primary = db.healthy()?;
    let replica = 3 - primary;
    let tables = "create table m (n int primary key, v int) engine = MEMORY; insert into m values (1, 0); \
        create table t (n int primary key, v int); insert into t values (1, 0), (2, 0);";
    db.local(primary, tables)?;
    db.while_stopped(replica, "true")?;
    db.local(primary, &"update m set v = v + 1; update t set v = v + 1 where n = 1;".repeat(200))?;
    db.wait_answer(replica, "select v from t where n = 1;", "200")?;
    let copies = || db.cluster.log(replica).matches("copying the data").count();
    let before = copies();
    ensure!(before <= 1, "the MEMORY table has caused a rebuild");
    db.local(replica, "set sql_log_bin = 0; delete from t where n = 2;")?;
    db.local(primary, "update m set v = 0; update t set v = 7 where n = 2;")?;
    db.wait_answer(replica, "select v from t where n = 2;", "7")?;
    ensure!(copies() == before + 1);
    Ok(())
}
