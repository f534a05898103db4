//! A switchover prepares first: it waits for the replica, lets open transactions end, and leaves no PgBouncer paused.

use std::time::{Duration, Instant, SystemTime};

use anyhow::{Result, ensure};
use lab::cluster::{Cluster, SERVICE_ADDRESS};
use lab::database::{DatabaseCluster, Dialect, MARIADB, PASSWORD, POSTGRESQL, USER, postgresql_program, query};
use lab::kept_clients::{PgBouncer, install_pgbouncer};
use lab::{BackgroundCommand, Endpoint, wait_for};

use crate::backups::{self, ccs, wait_problem};
use crate::redis::REDIS;

const SIGNAL_REPLAY: &str = "pkill -f '^postgres: .*startup' --signal";

fn wait_output(db: &DatabaseCluster, host: usize, script: &str, text: &str) -> Result<()> {
    let has_it = || db.sh(host, script).ok()?.contains(text).then_some(());
    db.explained(wait_for(&format!("{text:?} from {script} on node{host}"), db.limit, has_it))
}

#[test]
fn primary_serves_while_its_replica_is_behind_and_the_move_is_refused_in_the_end() -> Result<()> {
    let db = backups::boot(2, |lab| lab)?;
    let primary = db.healthy()?;
    let replica = 3 - primary;
    let writer = db.writer()?;
    let term = db.status(primary).map(|status| status.term);

    db.sh(replica, &format!("{SIGNAL_REPLAY} STOP"))?;
    let said = backups::run_long(&db, primary, &format!("clusvcadm -r db -m node{replica} 2>&1"), false)?;
    ensure!(said.contains("was left running where it is"), "{said}");
    ensure!(db.status(primary).map(|status| status.term) == term, "the primary was restarted");
    db.sh(replica, &format!("{SIGNAL_REPLAY} CONT"))?;
    db.healthy()?;

    db.sh(replica, &format!("{SIGNAL_REPLAY} STOP"))?;
    let mut request = db.begin(primary, &format!("clusvcadm -r db -m node{replica}"))?;
    wait_output(&db, primary, "clustat --why db", &format!("waiting for the replica on node{replica} to catch up"))?;
    writer.wait_commit(SystemTime::now(), db.limit)?;
    db.sh(replica, &format!("{SIGNAL_REPLAY} CONT"))?;
    ensure!(request.wait(db.limit)?.success() && db.healthy()? == replica, "the primary did not move");
    db.verify(writer).map(drop)
}

/// Begins a transaction, and commits it when the owner holds new connections.
fn commit_during_the_drain(db: &DatabaseCluster, [begin, commit]: [&str; 2], to: usize) -> Result<()> {
    let (lab, folder) = (&db.cluster.lab, tempfile::tempdir()?);
    let (log, signal) = (folder.path().join("log"), folder.path().join("commit"));
    let script =
        r#"(printf '%s\n' "$0"; until [ -e "$2" ]; do sleep 0.02; done; printf '%s\n' "$1") | (shift 2; "$@")"#;
    let mut words = ["sh", "-c", script, begin, commit, &signal.to_string_lossy()].map(str::to_owned).to_vec();
    words.extend((db.dialect.client)());
    let mut client = lab.spawn(Endpoint::Client, &words, &log)?;
    wait_for("the transaction to begin", db.limit, || std::fs::metadata(&log).ok().filter(|it| it.len() > 0))?;

    let mut request = db.begin(to, &format!("clusvcadm -r db -m node{to}"))?;
    wait_output(db, 3 - to, "nft list tables", "rgmanager")?;
    // A new connection waits for the new primary.
    let late = std::thread::scope(|scope| {
        let late = scope.spawn(|| query(lab, &db.dialect, db.dialect.list));
        std::fs::write(&signal, "").map(|()| late.join())
    })?;
    ensure!(client.wait(db.limit)?.success(), "the transaction failed: {}", std::fs::read_to_string(&log)?);
    ensure!(request.wait(db.limit)?.success() && db.healthy()? == to, "the primary did not move");
    let rows = late.map_err(|_| anyhow::anyhow!("the late client has panicked"))??;
    ensure!(rows.trim() == "7", "the new primary has: {rows}");
    Ok(())
}

fn open_transaction_is_committed(dialect: Dialect, statements: [&str; 2]) -> Result<()> {
    let mut options = dialect.options(2);
    options.rm = options.rm.replace("<database ", "<database drain=\"60\" ");
    options.token_ms = 10_000;
    let db = DatabaseCluster::new(Cluster::boot(options)?, dialect);
    let primary = db.healthy()?;
    query(&db.cluster.lab, &dialect, dialect.create)?;
    db.explained(commit_during_the_drain(&db, statements, 3 - primary))
}

#[test]
fn postgresql_commits_an_open_transaction_before_the_switchover() -> Result<()> {
    open_transaction_is_committed(POSTGRESQL, ["begin; insert into numbers values (7); select 1;", "commit;"])
}

#[test]
fn mariadb_commits_an_open_transaction_before_the_switchover() -> Result<()> {
    open_transaction_is_committed(MARIADB, ["begin; insert into numbers values (7); select 1;", "commit;"])
}

#[test]
fn redis_commits_an_open_transaction_before_the_switchover() -> Result<()> {
    open_transaction_is_committed(REDIS, ["MULTI\nSADD numbers 7", "EXEC"])
}

/// Keeps a transaction open, and so the drain of the next switchover.
fn block_drain(db: &DatabaseCluster, primary: usize) -> Result<BackgroundCommand> {
    let login = format!("host={SERVICE_ADDRESS} user={USER} password={PASSWORD}");
    let words = [&postgresql_program("psql"), "-X", &login, "-c", "select pg_sleep(600)"];
    let client = db.cluster.lab.spawn(Endpoint::Client, &words, std::path::Path::new("/dev/null"))?;
    db.wait_answer(primary, "select count(*) from pg_stat_activity where wait_event = 'PgSleep'", "1")?;
    Ok(client)
}

#[test]
fn no_pgbouncer_stays_paused_after_a_kill_or_a_power_cut_in_a_switchover() -> Result<()> {
    let hosts = lab::LabOptions::hosts(2).with_archives(&["pgbouncer"])?;
    let db = backups::boot(2, |_| hosts)?;
    let lab = &db.cluster.lab;
    (1..=2).try_for_each(|host| install_pgbouncer(lab, host))?;
    let outside = PgBouncer::start(lab)?;
    let address = Endpoint::Client.address().to_string();
    ccs(&db, 1, &format!("--addpooler db host={address} user=cluster password=mistyped"))?;
    wait_problem(&db, 1, "cannot pause the PgBouncer", true)?;
    for host in [&address, "localhost"] {
        ccs(&db, 1, &format!("--addpooler db {}", PgBouncer::ccs_options(host)))?;
    }
    wait_problem(&db, 1, "cannot pause the PgBouncer", false)?;
    ccs(&db, 1, "--setdatabase db drain=10s")?;
    let writer = db.writer()?;

    let kill = |host| db.sh(host, "systemctl kill --kill-whom=main -s KILL rgmanager").map(drop);
    for (is_primary, cuts_power) in [(true, false), (false, false), (true, true), (false, true)] {
        let primary = db.healthy()?;
        let victim = if is_primary { primary } else { 3 - primary };
        let _blocker = block_drain(&db, primary)?;
        let pauses = outside.log().matches("PAUSE").count();
        let _request = db.begin(primary, "clusvcadm -r db")?;
        wait_output(&db, primary, "nft list tables", "rgmanager")?;
        ensure!(outside.log().matches("PAUSE").count() > pauses, "PgBouncer was not paused:\n{}", outside.log());
        if cuts_power {
            lab.power_off(victim)?;
            db.wait_copies(&[3 - victim])?;
            db.restore(victim)?;
        } else {
            kill(victim)?;
        }
        db.healthy()?;
        for (host, pooler) in [(1, "localhost"), (2, "localhost"), (1, &address)] {
            let login = format!("host={pooler} port=6432 user={USER} password={PASSWORD}");
            wait_output(&db, host, &format!("timeout 5 psql -XAt '{login}' -c 'select 6 * 7'"), "42")?;
            wait_output(&db, host, "nft list tables | grep rgmanager || echo none", "none")?;
        }
    }
    db.verify(writer).map(drop)
}

#[test]
fn pgbouncer_is_resumed_with_an_unused_wildcard_entry_after_its_removal_and_after_a_stop() -> Result<()> {
    let hosts = lab::LabOptions::hosts(2).with_archives(&["pgbouncer"])?;
    let db = backups::boot(2, |_| hosts)?;
    let login = format!("host=localhost port=6432 user={USER} password={PASSWORD}");
    let wait_answers = || {
        (1..=2).try_for_each(|host| {
            wait_output(&db, host, &format!("timeout 5 psql -XAt '{login}' -c 'select 6 * 7'"), "42")
        })
    };
    for host in 1..=2 {
        install_pgbouncer(&db.cluster.lab, host)?;
        db.sh(
            host,
            &format!("sed -i 's/^{USER} = /* = /' /etc/pgbouncer/pgbouncer.ini && systemctl restart pgbouncer"),
        )?;
    }
    ccs(&db, 1, &format!("--addpooler db {}", PgBouncer::ccs_options("localhost")))?;
    wait_output(&db, 2, "grep '<pooler' /etc/cluster/cluster.conf", "password=\"secret:")?;
    ccs(&db, 1, "--setdatabase db drain=5s")?;

    for removes in [false, true] {
        let primary = db.healthy()?;
        wait_answers()?;
        // The pause lasts long enough for PgBouncer to put the unused entry aside.
        let _blocker = block_drain(&db, primary)?;
        let mut request = db.begin(primary, "clusvcadm -r db")?;
        wait_output(&db, primary, "nft list tables", "rgmanager")?;
        if removes {
            ccs(&db, 1, "--rmpooler db host=localhost")?;
        }
        ensure!(request.wait(db.limit)?.success(), "the primary did not move");
        // A client would bring the entry back, and the last resumption must do without that.
        for host in 1..=2 {
            let count = "journalctl -u rgmanager | grep -c 'resumed app in'";
            wait_output(&db, host, count, if removes { "2" } else { "1" })?;
        }
    }
    ccs(&db, 1, &format!("--addpooler db {}", PgBouncer::ccs_options("localhost")))?;
    let primary = db.healthy()?;
    wait_answers()?;
    db.sh(primary, "systemctl stop rgmanager")?;
    wait_answers()
}

#[test]
fn pgbouncer_that_hangs_is_left_out_before_any_other_is_paused() -> Result<()> {
    /// rgmanager waits this long for a login.
    const LOGIN_WAIT: Duration = Duration::from_secs(3);
    let hosts = lab::LabOptions::hosts(2).with_archives(&["pgbouncer"])?;
    let db = backups::boot(2, |_| hosts)?;
    let primary = db.healthy()?;
    let replica = 3 - primary;
    install_pgbouncer(&db.cluster.lab, replica)?;
    let outside = PgBouncer::start(&db.cluster.lab)?;
    let address = Endpoint::Client.address().to_string();
    for host in [&address, "localhost"] {
        ccs(&db, 1, &format!("--addpooler db {}", PgBouncer::ccs_options(host)))?;
    }
    let writer = db.writer()?;
    db.sh(replica, "systemctl kill -s STOP pgbouncer")?;

    let begun = Instant::now();
    let mut request = db.begin(primary, "clusvcadm -r db")?;
    db.explained(wait_for("the pause", db.limit, || outside.log().contains("PAUSE").then_some(())))?;
    ensure!(begun.elapsed() >= LOGIN_WAIT, "its clients had to wait for the other PgBouncer:\n{}", outside.log());
    ensure!(request.wait(db.limit)?.success() && db.healthy()? == replica, "the primary did not move");
    let wait_answer = |pooler: &str| {
        let login = format!("host={pooler} port=6432 user={USER} password={PASSWORD}");
        wait_output(&db, replica, &format!("timeout 5 psql -XAt '{login}' -c 'select 6 * 7'"), "42")
    };
    wait_answer(&address)?;
    db.sh(replica, "systemctl kill -s CONT pgbouncer")?;
    wait_answer("localhost")?;
    db.verify(writer).map(drop)
}
