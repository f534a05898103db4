//! A replicated Redis with `redis-cli` on another host: the main story, and what is known to go wrong with Redis's
//! replication.

#![expect(clippy::print_stderr, reason = "the write gaps are part of the result")]

use anyhow::{Context, Result, ensure};
use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};
use lab::database::{DatabaseCluster, Dialect};
use lab::{Endpoint, wait_for};

/// `redis-cli` prints a line for each command. This drops the counts that mean success, and unquotes numbers. The
/// client ends with its shell, which the writer kills.
const CLIENT: &str = r#"setpriv --pdeathsig KILL redis-cli --no-raw --no-auth-warning -h "$0" -a "$1" 2>&1 |
    sed -u '/^(integer) [1-9]/d; s/^.*"\([0-9]*\)"$/\1/'"#;

/// A write counts as acknowledged when `WAIT` reports it on a standby.
pub(crate) const REDIS: Dialect = Dialect {
    kind: "redis",
    port: 6379,
    client: || ["bash", "-c", CLIENT, SERVICE_ADDRESS, lab::database::PASSWORD].map(str::to_owned).to_vec(),
    local_client: "REDISCLI_AUTH=$(cat /etc/cluster/secrets/db.[up]*) redis-cli",
    create: "PING",
    insert: |number| format!("SADD numbers {number}\nWAIT 1 0\nECHO {number}"),
    list: "SMEMBERS numbers",
    kill: "pkill -KILL -x redis-server",
    folder: "/var/lib/redis",
};

const CCS: &str = "HOME=/root ccs -h node1 -p westos";

/// Waits until a script prints this text.
fn see(db: &DatabaseCluster, place: Endpoint, script: &str, text: &str) -> Result<()> {
    let run = || db.cluster.lab.sh(place, script);
    let shown = wait_for(script, db.limit, || run().ok().filter(|said| said.stdout.contains(text)).map(drop));
    db.explained(shown.with_context(|| format!("expected {text:?}, got {:?}", run())))
}

/// The folders that were set aside with writes that a primary may lack.
fn diverged(db: &DatabaseCluster, host: usize) -> Result<usize> {
    Ok(db.sh(host, "ls /var/lib")?.matches("redis.diverged").count())
}

pub(crate) fn boot(hosts: usize) -> Result<DatabaseCluster> {
    Ok(DatabaseCluster::new(Cluster::boot(REDIS.options(hosts))?, REDIS))
}

#[test]
fn redis_primary_that_restarts_empty_does_not_empty_its_standby() -> Result<()> {
    let db = boot(2)?;
    let (primary, writer) = (db.healthy()?, db.writer()?);
    let term = db.status(primary).context("no status")?.term;
    // The distribution's unit would restart this primary, and the standby would copy its empty data.
    db.sh(primary, &format!("rm -rf /var/lib/redis/appendonlydir /var/lib/redis/dump.rdb; {}", REDIS.kill))?;
    db.wait(primary, "the next term", |status| (status.term > term).then_some(()))?;
    ensure!(db.healthy()? != primary, "the empty copy is the primary");
    db.verify(writer).map(drop)
}

#[test]
fn redis_keeps_writes_that_wait_confirmed_in_a_switchover_a_crash_and_a_power_cut() -> Result<()> {
    let db = boot(3)?;
    db.story(|line| eprintln!("{line}"))?;
    let kept = (1..=3).map(|host| diverged(&db, host)).sum::<Result<usize>>()?;
    db.explained((kept == 2).then_some(()).with_context(|| format!("{kept} folders for two crashed primaries")))
}

#[test]
fn existing_redis_is_taken_over_and_given_back_and_lost_writes_are_set_aside() -> Result<()> {
    let db = DatabaseCluster::new(Cluster::boot(ClusterOptions::web(2))?, REDIS);
    let lab = &db.cluster.lab;
    db.cluster.formed()?;
    for host in [1, 2] {
        db.sh(host, "echo ricci:westos | chpasswd && systemctl start redis-server")?;
    }
    // The key is only in the memory of a server that never saves.
    db.sh(2, "redis-cli -e config set save '' && redis-cli -e set old kept")?;
    let add = format!("{CCS} --adddatabase db type=redis address=10.77.0.83/24");
    ensure!(db.sh(1, &format!("! {add} 2>&1"))?.contains("accept=last-writes"));
    let said = db.sh(1, &format!("{add} mode=async 2>&1"))?;
    for words in ["A failover can lose", "A client got an answer from 10.77.0.83:6379 on node2; asynchronous"] {
        ensure!(said.contains(words), "{said}");
    }
    db.sh(1, "grep -q 'mode=\"async\"' /etc/cluster/cluster.conf && test -f /var/lib/redis.distribution/dump.rdb")?;
    let password = db.sh(1, "cat /etc/cluster/secrets/db.password.*")?;
    let cli = format!("REDISCLI_AUTH={} timeout 20 redis-cli -h 10.77.0.83", password.trim());
    let client = |command: &str, answer: &str| see(&db, Endpoint::Client, &format!("{cli} {command}"), answer);
    client("get old", "kept")?;
    client("replicaof no one", "NOPERM")?;
    see(&db, Endpoint::Client, "redis-cli -h 10.77.0.83 get old", "NOAUTH")?;
    see(&db, Endpoint::Client, &format!("{cli} --rdb - | grep -ac kept"), "1")?;
    // The standby uses the port for TLS, which refuses a client without the certificate.
    ensure!(db.local(1, "INFO replication")?.contains("master_port:16379"));
    let stranger = lab.sh(Endpoint::Client, &format!("{cli} -p 16379 --tls --insecure ping"))?;
    ensure!(!stranger.ok() && !stranger.stdout.contains("PONG"), "{stranger:?}");

    // One setting applies at once, one needs a restart, and one would keep the server from starting.
    crate::backups::ccs(&db, 1, "--setparameter db maxmemory=300mb databases=32 max-memory=1")?;
    client("info memory", "maxmemory:314572800")?;
    client("select 31", "OK")?;
    see(&db, Endpoint::Host(1), "clustat --problems", "max-memory is ignored")?;
    db.healthy()?;
    db.sh(1, "clusvcadm -d db")?;
    for host in [1, 2] {
        see(&db, Endpoint::Host(host), "systemctl is-active cluster-database-db", "inactive")?;
    }
    db.sh(1, "clusvcadm -e db")?;
    let primary = db.healthy()?;
    db.explained((diverged(&db, 1)? + diverged(&db, 2)? == 0).then_some(()).context("a clean restart diverged"))?;

    // A write without WAIT succeeds although no standby has it. The filler is larger than the sockets' buffers.
    let standby = 3 - primary;
    db.sh(standby, "pkill -STOP -x redis-server")?;
    let filler = format!("head -c 30000000 /dev/zero | {cli} -x set filler && {cli} set last unconfirmed");
    lab.sh_ok(Endpoint::Client, &filler)?;
    // Redis postpones the next write to its log while it syncs the filler.
    see(&db, Endpoint::Host(primary), "grep -rq unconfirmed /var/lib/redis && echo logged", "logged")?;
    lab.power_off(primary)?;
    db.sh(standby, "pkill -CONT -x redis-server")?;
    db.wait_copies(&[standby])?;
    client("exists last", "0")?;
    lab.restore(primary)?;
    ensure!(db.healthy()? == standby);
    db.sh(primary, "grep -rq unconfirmed /var/lib/redis.diverged")?;

    // Both copies start from their append-only files.
    ensure!(db.local(standby, "SET latest logged\nWAIT 1 0")? == "OK\n1");
    std::thread::scope(|scope| {
        [1, 2].map(|host| scope.spawn(move || lab.power_off(host))).map(|it| it.join().unwrap().unwrap())
    });
    lab.power_on_all()?;
    let primary = db.healthy()?;
    client("mget old latest", "kept\nlogged")?;

    db.sh(1, &format!("{CCS} --rmdatabase db"))?;
    see(&db, Endpoint::Host(primary), "redis-cli mget old latest", "kept\nlogged")
}
