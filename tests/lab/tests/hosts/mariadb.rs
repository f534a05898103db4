//! A replicated MariaDB with a client that writes all the time: the main story, and what is known to go wrong with
//! MariaDB's replication.

#![expect(clippy::print_stderr, reason = "the write gaps are part of the result")]

use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use lab::cluster::{Cluster, ClusterOptions};
use lab::database::{DatabaseCluster, MARIADB, query};
use lab::{BackgroundCommand, Endpoint, wait_for};
use model::status::CopyRole;

const WAITING: &str = "select count(*) from information_schema.processlist where state like 'Waiting for semi-sync%';";
const COPYING: &str = "copying the data";

fn boot(hosts: usize) -> Result<DatabaseCluster> {
    Ok(DatabaseCluster::new(Cluster::boot(MARIADB.options(hosts))?, MARIADB))
}

/// Waits until a query on a host has this result.
fn wait_answer(db: &DatabaseCluster, host: usize, statement: &str, expected: &str) -> Result<()> {
    let what = format!("{expected} from `{statement}` on node{host}");
    db.explained(wait_for(&what, db.limit, || db.local(host, statement).ok().filter(|it| it == expected).map(drop)))
}

/// How often rgmanager has logged this on a host.
fn logged(db: &DatabaseCluster, host: usize, words: &str) -> usize {
    db.cluster.log(host).matches(words).count()
}

/// Starts statements on a host. If they succeed, /var/tmp/succeeded exists.
fn begin(db: &DatabaseCluster, host: usize, statements: &str) -> Result<BackgroundCommand> {
    let script = "rm -f /var/tmp/succeeded; mariadb app -e \"$0\" && touch /var/tmp/succeeded";
    let lab = &db.cluster.lab;
    lab.spawn(Endpoint::Host(host), &["sh", "-c", script, statements], &lab.folder().join("statements.out"))
}

/// Keeps the commits that a standby receives from now on in its relay log.
fn hold_back(db: &DatabaseCluster, host: usize) -> Result<BackgroundCommand> {
    let reader = begin(db, host, "lock tables numbers read; do sleep(600)")?;
    wait_answer(db, host, "select count(*) from information_schema.processlist where state = 'User sleep';", "1")?;
    Ok(reader)
}

fn stream_user(db: &DatabaseCluster, primary: usize, standby: usize) -> Result<String> {
    db.local(
        primary,
        &format!("select user from information_schema.processlist where user like 'rgmanager\\_{standby}%';"),
    )
}

#[test]
fn mariadb_loses_no_commit_in_a_switchover_a_crash_and_a_power_cut() -> Result<()> {
    boot(2)?.story(|line| eprintln!("{line}"))
}

#[test]
fn relay_log_is_applied_and_only_unconfirmed_commits_are_taken_back() -> Result<()> {
    let db = boot(2)?;
    let first = db.healthy()?;
    let second = 3 - first;
    query(&db.cluster.lab, &MARIADB, MARIADB.create)?;
    wait_answer(&db, second, "select count(*) from numbers;", "0")?;
    let copies = logged(&db, first, COPYING);

    // Commit 1 is confirmed, but only in the relay log. Commit 2 reaches no standby, and must keep waiting.
    let _reader = hold_back(&db, second)?;
    query(&db.cluster.lab, &MARIADB, "insert into numbers values (1);")?;
    let account = stream_user(&db, first, second)?;
    ensure!(account == format!("rgmanager_{second}_sync"), "the standby streams as {account}");
    db.local(first, &format!("set sql_log_bin = 0; alter user {account} account lock; kill user {account};"))?;
    let _unconfirmed = begin(&db, first, "insert into numbers values (2)")?;
    wait_answer(&db, first, WAITING, "1")?;
    db.sh(first, "pkill -KILL -x mariadbd; test ! -e /var/tmp/succeeded")?;
    db.wait(second, "a promotion", |status| (status.copies[second - 1].role == CopyRole::Primary).then_some(()))?;
    db.healthy()?;
    for host in [first, second] {
        wait_answer(&db, host, "select group_concat(n) from numbers;", "1")?;
    }
    db.explained((logged(&db, first, COPYING) == copies).then_some(()).context("the old primary needed a new copy"))?;

    // A standby that has received a commit before it connected in semi-synchronous mode never confirms it.
    db.local(first, "stop slave io_thread; set global rpl_semi_sync_slave_enabled = 0; start slave io_thread;")?;
    db.explained(db.local(second, "set statement max_statement_time = 20 for insert into numbers values (3);"))?;
    db.local(first, "stop slave io_thread; set global rpl_semi_sync_slave_enabled = 1; start slave io_thread;")?;

    db.local(second, "set global rpl_semi_sync_master_enabled = 0;")?;
    wait_answer(&db, second, "select @@rpl_semi_sync_master_enabled;", "1")?;

    // ALL PRIVILEGES writes despite read_only. That copy is replaced.
    db.local(first, "insert into numbers values (4);")?;
    db.local(second, "insert into numbers values (5);")?;
    wait_answer(&db, first, "select group_concat(n order by n) from numbers;", "1,3,5")?;
    ensure!(db.healthy()? == second && logged(&db, first, COPYING) == copies + 1, "{}", db.cluster.log(first));
    let refused = db.cluster.lab.sh(Endpoint::Host(first), "systemctl start mariadb")?;
    ensure!(refused.stderr.contains("masked"), "{refused:?}");

    // A crash can leave a prepared transaction without an open binary log. That server never starts again.
    let (account, copies) = (format!("rgmanager_{first}_sync"), logged(&db, second, COPYING));
    db.explained(wait_for(&account, db.limit, || stream_user(&db, second, first).ok().filter(|it| *it == account)))?;
    db.local(second, &format!("set sql_log_bin = 0; alter user {account} account lock; kill user {account};"))?;
    let _undecided = begin(&db, second, "insert into numbers values (6)")?;
    wait_answer(&db, second, WAITING, "1")?;
    db.sh(second, "rm /var/lib/mysql/rgmanager-bin.*; pkill -KILL -x mariadbd")?;
    // Beside an aggregate, the server shows a bare boolean variable as 0.
    wait_answer(&db, second, "select group_concat(n order by n), @@read_only + 0 from numbers;", "1,3,5\t1")?;
    ensure!(db.healthy()? == first && logged(&db, second, COPYING) == copies + 1, "{}", db.cluster.log(second));
    ensure!(logged(&db, second, "its crash recovery fails") > 0, "{}", db.cluster.log(second));
    Ok(())
}

#[test]
fn only_guarantors_confirm_and_a_restarted_standby_is_not_promoted() -> Result<()> {
    let db = boot(3)?;
    let (primary, writer) = (db.healthy()?, db.writer()?);
    let (lab, standbys) = (&db.cluster.lab, db.cluster.others(primary));

    // A standby that lags is no guarantor, and continues with the account that cannot confirm.
    let (slow, confirming) = (standbys[0], "show global status like 'Rpl_semi_sync_master_clients';");
    wait_answer(&db, slow, "select count(*) > 0 from numbers;", "1")?;
    wait_answer(&db, primary, confirming, "Rpl_semi_sync_master_clients\t2")?;
    let line = format!("Start asynchronous replication to master 'rgmanager_{slow}@");
    let changes = || lab.journal(Endpoint::Host(slow), "cluster-database-db").map(|log| log.matches(&line).count());
    let (before, reader) = (changes()?, hold_back(&db, slow)?);
    db.explained(wait_for("the other account", db.limit, || changes().ok().filter(|now| *now > before)))?;
    drop(reader);
    db.healthy()?;
    wait_answer(&db, primary, confirming, "Rpl_semi_sync_master_clients\t2")?;

    // Both standbys lose confirmed commits with their relay logs. The primary must start without taking any back.
    let _readers = [hold_back(&db, standbys[0])?, hold_back(&db, standbys[1])?];
    writer.wait_commit(SystemTime::now(), db.limit)?;
    std::thread::scope(|scope| {
        [1, 2, 3].map(|host| scope.spawn(move || lab.power_off(host))).map(|it| it.join().unwrap().unwrap())
    });
    std::thread::scope(|scope| {
        [standbys[0], standbys[1]]
            .map(|host| scope.spawn(move || lab.power_on(host)))
            .map(|it| it.join().unwrap().unwrap())
    });
    for host in [standbys[0], standbys[1]] {
        wait_answer(&db, host, "select @@read_only;", "1")?;
    }
    lab.restore(primary)?;
    db.explained((db.healthy()? == primary).then_some(()).context("a standby without its relay log was promoted"))?;
    writer.wait_commit(SystemTime::now(), db.limit)?;
    db.verify(writer).map(drop)
}

#[test]
fn restarted_standby_is_promoted_as_soon_as_it_is_a_guarantor() -> Result<()> {
    let db = boot(2)?;
    let (primary, writer) = (db.healthy()?, db.writer()?);
    let (lab, standby) = (&db.cluster.lab, 3 - primary);
    db.sh(primary, &format!("clusvcadm --standby node{standby}"))?;
    db.wait(primary, "the primary to miss the stopped copy", |status| {
        Some(&status.copies[standby - 1]).filter(|it| it.role == CopyRole::Stopped && it.lag_us.is_none()).map(drop)
    })?;
    writer.wait_commit(SystemTime::now(), db.limit)?;

    // From the moment that its stream flows, the standby cannot query the primary, as if that had already failed.
    let alter = |account: &str| db.local(primary, &format!("set sql_log_bin = 0; alter user {account};"));
    let refusals =
        || lab.journal(Endpoint::Host(standby), "cluster-database-db").map(|log| log.matches("is locked").count());
    alter(&format!("rgmanager_{standby} account lock"))?;
    let before = refusals()?;
    db.sh(primary, &format!("clusvcadm --unstandby node{standby}"))?;
    db.explained(wait_for("a refused login", db.limit, || refusals().ok().filter(|now| *now > before)))?;
    alter("rgmanager_replication require x509")?;
    alter(&format!("rgmanager_{standby} account unlock"))?;
    ensure!(db.healthy()? == primary);

    lab.power_off(primary)?;
    db.wait_copies(&[standby])?;
    lab.restore(primary)?;
    db.explained(wait_for("the old primary", db.limit, || alter("rgmanager_replication require ssl").ok()))?;
    db.healthy()?;
    db.verify(writer).map(drop)
}

#[test]
fn existing_mariadb_is_taken_over_with_one_command_and_given_back() -> Result<()> {
    const CCS: &str = "HOME=/root ccs -h node1 -p westos";
    let db = DatabaseCluster {
        cluster: Cluster::boot(ClusterOptions::web(2))?,
        dialect: MARIADB,
        limit: Duration::from_secs(60),
    };
    db.cluster.formed()?;
    db.sh(1, "echo ricci:westos | chpasswd")?;
    db.sh(2, "echo ricci:westos | chpasswd; systemctl start mariadb; mariadb -e 'create database app'")?;
    db.local(
        2,
        "create table old (v blob); insert into old values (x'00ff'); create view seen as select hex(v) from old; \
        create table plain (n int) engine = MyISAM; create procedure p() select 7; \
        create trigger g before insert on old for each row set new.v = 'set';",
    )?;
    let said = db.sh(1, &format!("{CCS} --adddatabase db type=mariadb address=10.77.0.83/24"))?;
    ensure!(said.ends_with("from 10.77.0.83:3306 on node2; every commit is on two nodes.\n"), "{said}");
    ensure!(db.local(1, "select * from seen; call p();")? == "00FF\n7", "the copy lacks data of its source");
    db.sh(1, "test -d /var/lib/mysql.distribution/mysql")?;
    let password = db.sh(1, "cat /etc/cluster/secrets/db.password.*")?;
    let client = format!("mariadb --no-defaults -BN -h 10.77.0.83 -u db_app -p{} db_app -e", password.trim());
    let row =
        db.cluster.lab.sh_ok(Endpoint::Client, &format!("{client} 'create table t as select 5 v; select v from t'"))?;
    ensure!(row == "5\n", "{row}");
    let encrypted = "select count(*) from mysql.user where user like 'rgmanager\\_%' and ssl_type <> 'ANY';";
    ensure!(db.local(2, encrypted)? == "0", "an account for replication works without TLS");

    let settings = "sort-buffer-size=3M back_log=77 wrok_mem=1 sync_binlog=0";
    // The command waits until both servers have restarted.
    crate::backups::ccs(&db, 1, &format!("--setparameter db {settings}"))?;
    db.sh(1, &format!("{CCS} --setdatabase db clients=192.0.2.0/23"))?;
    for host in [1, 2] {
        wait_answer(&db, host, "select @@sort_buffer_size, @@back_log, @@sync_binlog;", "3145728\t77\t1")?;
        wait_answer(&db, host, "select host from mysql.user where host like '192.%';", "192.0.2.0/255.255.254.0")?;
    }
    let primary = db.healthy()?;
    let is_named = |warning: &String| warning.contains("wrok_mem") && warning.contains("sync_binlog");
    db.wait(1, "a warning", |status| status.copies[0].figures.warning.clone().filter(is_named))?;

    db.sh(1, &format!("{CCS} --rmdatabase db"))?;
    wait_answer(&db, primary, "select @@log_bin, @@read_only, v from db_app.t;", "0\t0\t5")
}
