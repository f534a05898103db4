//! What administrators do to replicated databases, with a client that writes all the time.

use anyhow::{Context, Result, ensure};
use lab::cluster::Cluster;
use lab::database::{Dialect, MARIADB, POSTGRESQL, Replicated, Writer};
use lab::{Place, wait_for};

fn boot(dialect: Dialect, hosts: usize) -> Result<Replicated> {
    Ok(Replicated::new(Cluster::boot(dialect.options(hosts))?, dialect))
}

/// Waits until `clustat --problems` has this text, or no longer has it. Returns the output.
fn wait_problem(db: &Replicated, host: usize, text: &str, is_shown: bool) -> Result<String> {
    let problems = || db.cluster.lab.sh(Place::Host(host), "clustat --problems").map(|said| said.stdout);
    let seen = wait_for(text, db.limit, || problems().ok().filter(|said| said.contains(text) == is_shown));
    db.explained(seen.with_context(|| format!("{:?}", problems())))
}

fn wait_commits(db: &Replicated, writer: &Writer, more: usize) -> Result<()> {
    let goal = writer.acknowledged().len() + more;
    db.explained(wait_for("further commits", db.limit, || (writer.acknowledged().len() >= goal).then_some(())))
}

/// Waits until a host sees another primary, and returns its name.
fn wait_successor(db: &Replicated, host: usize, old: usize) -> Result<String> {
    db.wait(host, "a successor", |status| {
        status.primary.clone().map(|it| it.0).filter(|it| *it != format!("node{old}"))
    })
}

/// The fence device may be switching the host on at this moment.
fn restore(db: &Replicated, host: usize) -> Result<()> {
    wait_for("the host to be on", db.limit, || db.cluster.lab.restore(host).ok().map(drop))
}

/// A standby that cannot reach the primary is made writable, and the primary loses power. Later, the folder of a
/// running standby is emptied. Returns the primary.
fn stray_copy_loses_nothing(
    db: &Replicated,
    writer: &Writer,
    port: u16,
    promote: impl Fn(usize) -> Result<String>,
) -> Result<usize> {
    let (primary, lab, folder) = (db.healthy()?, &db.cluster.lab, db.dialect.folder);
    let (stray, good) = (db.cluster.others(primary)[0], db.cluster.others(primary)[1]);
    let rule = format!("ipproto tcp dport {port} prohibit");
    db.sh(stray, &format!("ip rule add {rule}"))?;
    db.explained(promote(stray))?;
    db.wait(good, "one witness", |status| (!status.copies[stray - 1].is_witness).then_some(()))?;
    wait_commits(db, writer, 200)?;
    let acknowledged = writer.acknowledged();
    lab.power_off(primary)?;
    let successor = wait_successor(db, good, primary)?;
    db.check_kept(&acknowledged)?;
    ensure!(successor == format!("node{good}"), "the stray copy is the primary");
    wait_problem(db, good, &format!("on node{stray} was promoted or changed outside of the cluster"), true)?;

    db.sh(stray, &format!("ip rule del {rule}"))?;
    restore(db, primary)?;
    db.healthy()?;
    wait_problem(db, good, ".stray. Save what you need", true)?;
    db.sh(stray, &format!("test -f {folder}.stray/rgmanager.mark && rm -r {folder}.stray"))?;
    wait_problem(db, good, "outside of the cluster", false)?;

    db.sh(stray, &format!("find {folder} -mindepth 1 -delete || true"))?;
    let has_copy = || lab.sh_ok(Place::Host(stray), &format!("test -f {folder}/rgmanager.mark")).ok();
    db.explained(wait_for("a new copy", db.limit, has_copy))?;
    db.healthy()
}

#[test]
fn postgresql_standby_that_is_promoted_by_hand_is_set_aside() -> Result<()> {
    let db = boot(POSTGRESQL, 3)?;
    db.healthy()?;
    let writer = db.writer()?;
    let promote = |host| db.local(host, "select pg_promote(false);");
    let primary = stray_copy_loses_nothing(&db, &writer, 5432, promote)?;

    // No daemon sees this promotion of a witness, and the server starts as a standby again.
    let (stray, good) = (db.cluster.others(primary)[0], db.cluster.others(primary)[1]);
    db.sh(good, "clusvcadm -Z db")?;
    db.sh(stray, &format!("rm {}/rgmanager.standby", POSTGRESQL.folder))?;
    db.local(stray, "select pg_promote();")?;
    wait_commits(&db, &writer, 50)?;
    db.cluster.lab.power_off(primary)?;
    db.sh(good, "clusvcadm -U db")?;
    ensure!(wait_successor(&db, good, primary)? == format!("node{good}"), "the stray copy is the primary");
    db.wait_copies(&[good, stray])?;
    db.sh(stray, &format!("test -d {}.stray", POSTGRESQL.folder))?;
    db.check_kept(&writer.finish()?)
}

#[test]
fn mariadb_standby_that_is_written_to_is_set_aside() -> Result<()> {
    let db = boot(MARIADB, 3)?;
    db.healthy()?;
    let writer = db.writer()?;
    let promote = "stop slave; reset slave all; set global read_only = 0; \
        set session gtid_seq_no = 1000000; insert into numbers values (-1);";
    stray_copy_loses_nothing(&db, &writer, 3306, |host| db.local(host, promote))?;
    db.verify(writer).map(drop)
}

#[test]
fn redis_standby_that_is_promoted_by_hand_is_set_aside() -> Result<()> {
    let db = crate::redis::boot(3)?;
    db.healthy()?;
    let writer = db.writer()?;
    let promote = "cd /run/cluster/databases/db; (echo replicaof no one; echo set filler $(seq -s, 200000)) > /tmp/input; \
        REDISCLI_AUTH=$(cat rgmanager) redis-cli -s socket/server --user rgmanager < /tmp/input";
    stray_copy_loses_nothing(&db, &writer, 16379, |host| db.sh(host, promote))?;
    db.verify(writer).map(drop)
}
