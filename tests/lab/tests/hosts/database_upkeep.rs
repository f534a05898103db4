//! Routine work on a replicated database: access rules, a rolling restart after an upgrade, and the recipes for backups
//! in `docs/guides`.

use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use lab::cluster::{Cluster, SERVICE_ADDRESS};
use lab::database::{DatabaseCluster, Dialect, MARIADB, PASSWORD, POSTGRESQL, USER, numbers, query};
use lab::{Endpoint, wait_for};

use crate::redis::REDIS;

const CCS: &str = "HOME=/root ccs -h node1 -p westos";

fn boot(dialect: Dialect, hosts: usize) -> Result<DatabaseCluster> {
    // On a busy machine, the first copy of MariaDB alone takes a minute.
    let cluster = Cluster::boot(dialect.options(hosts))?;
    let db = DatabaseCluster { limit: Duration::from_secs(240), ..DatabaseCluster::new(cluster, dialect) };
    for host in 1..=hosts {
        db.sh(host, "echo ricci:westos | chpasswd")?;
    }
    db.healthy()?;
    Ok(db)
}

/// Waits until the output of a script has this text, or lacks it.
fn see(db: &DatabaseCluster, place: Endpoint, script: &str, (text, is_there): (&str, bool)) -> Result<()> {
    let run = || db.cluster.lab.sh(place, &format!("{script} 2>&1"));
    let shown = wait_for(script, db.limit, || run().ok().filter(|it| it.stdout.contains(text) == is_there).map(drop));
    db.explained(shown.with_context(|| format!("{text:?}: {:?}", run())))
}

/// Replaces the program as a package does, and restarts the copies as the warning advises.
fn upgrade(db: &DatabaseCluster, program: &str) -> Result<()> {
    let (primary, hosts, writer) = (db.healthy()?, 1..=db.cluster.options.hosts, db.writer()?);
    let server = |host| db.sh(host, "systemctl show --value -p MainPID cluster-database-db");
    let before = hosts.clone().map(server).collect::<Result<Vec<_>>>()?;
    for host in hosts.clone() {
        db.sh(host, &format!("file=$(realpath {program}); cp $file $file.new && mv $file.new $file"))?;
    }
    see(
        db,
        Endpoint::Host(1),
        "clustat --problems",
        ("db is still running the previous version of its server program on node1, node2", true),
    )?;
    ensure!(hosts.clone().map(server).collect::<Result<Vec<_>>>()? == before, "a server restarted without a request");
    db.sh(1, &format!("{CCS} --restartdatabase db"))?;
    for (host, old) in hosts.zip(before) {
        ensure!(server(host)? != old, "node{host} has not restarted");
    }
    see(db, Endpoint::Host(1), "clustat --problems", ("previous version of its server program", false))?;
    ensure!(db.healthy()? == primary, "the primary has moved");
    db.explained(writer.wait_commit(SystemTime::now(), db.limit))?;
    db.verify(writer).map(drop)
}

/// The blocks of commands in the section "Back up and restore" of a document, as scripts for a test host.
fn recipes(document: &str) -> Vec<String> {
    let script = |block: String| {
        let block = block.replace("db_app", USER).replace("192.0.2.84", SERVICE_ADDRESS);
        format!("mkdir -p /var/backups; cd /var/backups; export REDISCLI_AUTH={PASSWORD}\n{block}")
    };
    crate::advice::commands_of(document, "Back up and restore").into_iter().map(script).collect()
}

/// Waits until every copy has exactly these numbers.
fn all_have(db: &DatabaseCluster, expected: &std::collections::BTreeSet<u64>) -> Result<()> {
    let has = |host| db.local(host, db.dialect.list).is_ok_and(|list| numbers(&list) == *expected);
    db.explained(wait_for("the numbers on all copies", db.limit, || (has(1) && has(2)).then_some(())))
}

#[test]
fn postgresql_gets_access_rules_on_all_copies_and_restarts_with_a_refused_one() -> Result<()> {
    let db = boot(POSTGRESQL, 3)?;
    db.local(db.healthy()?, "create role ann login password 'x'; create role bob login password 'x';")?;
    let login = |host: &str, user: &str, answer: &str| {
        let psql =
            format!("PGPASSWORD=x PGCONNECT_TIMEOUT=5 psql -At -h {host} -U {user} app -c \"select 'admitted'\"");
        see(&db, Endpoint::Client, &psql, (answer, true))
    };
    login(SERVICE_ADDRESS, "bob", "admitted")?;
    let rules = "'host all ann all scram-sha-256 no_such=1' 'hostssl all ann,app all scram-sha-256' \
        'hostnossl all app all scram-sha-256' 'host replication,all all all reject' 'local all all reject'";
    // The tests' own client logs in locally.
    db.sh(1, &format!("{CCS} --setaccess db 'local app postgres peer' {rules}"))?;
    let are_in_force = || {
        ["10.77.0.11", "10.77.0.12", "10.77.0.13"].into_iter().try_for_each(|host| {
            login(host, "bob", "pg_hba.conf rejects connection")?;
            login(host, "ann", "admitted")
        })?;
        see(&db, Endpoint::Host(1), "clustat --problems", ("\"no_such\"", true))
    };
    are_in_force()?;
    upgrade(&db, "/usr/lib/postgresql/*/bin/postgres")?;

    // After a boot, no server has checked the rules yet.
    let standby = db.cluster.others(db.healthy()?)[0];
    db.cluster.lab.power_off(standby)?;
    db.wait_copies(&db.cluster.others(standby))?;
    db.restore(standby)?;
    db.healthy()?;
    are_in_force()?;
    db.sh(1, &format!("{CCS} --setaccess db ''"))?;
    login(SERVICE_ADDRESS, "bob", "admitted")?;
    see(&db, Endpoint::Host(1), "clustat --problems", ("access rule", false))
}

#[test]
fn mariadb_restarts_in_turn_and_is_restored_as_documented() -> Result<()> {
    let (db, recipes) = (boot(MARIADB, 2)?, recipes("mariadb.md"));
    let [backup, restore] = &recipes[..] else { anyhow::bail!("{recipes:?}") };
    upgrade(&db, "/usr/sbin/mariadbd")?;
    let (primary, ask) = (db.healthy()?, |statements| query(&db.cluster.lab, &MARIADB, statements));
    ask("create view seen as select 7; create procedure p() select 8;")?;
    let saved = numbers(&ask(MARIADB.list)?);
    for host in [1, 2] {
        db.sh(host, backup)?;
    }
    ask("drop table numbers; drop view seen; drop procedure p; create table later (n int);")?;
    ensure!(!db.cluster.lab.sh(Endpoint::Host(3 - primary), restore)?.ok(), "the recipe writes to a standby");
    db.sh(primary, restore)?;
    all_have(&db, &saved)?;
    ensure!(ask("select * from seen; call p(); show tables like 'later';")? == "7\n8\n");
    ensure!(db.healthy()? == primary && !db.cluster.log(3 - primary).contains("needs a new replica"));
    Ok(())
}

#[test]
fn redis_restarts_in_turn_and_is_restored_as_documented() -> Result<()> {
    let (db, recipes) = (boot(REDIS, 2)?, recipes("redis.md"));
    let [backup, restore] = &recipes[..] else { anyhow::bail!("{recipes:?}") };
    upgrade(&db, "/usr/bin/redis-server")?;
    let primary = db.healthy()?;
    db.local(primary, "SELECT 3\nSET \"a b\\xff\" kept EX 9000")?;
    let saved = numbers(&db.local(primary, REDIS.list)?);
    ensure!(!db.cluster.lab.sh(Endpoint::Host(1), restore)?.ok(), "the recipe runs without a snapshot");
    all_have(&db, &saved)?;
    db.sh(1, backup)?;
    db.local(primary, "FLUSHALL\nSADD numbers 999999999")?;
    db.sh(1, restore)?;
    all_have(&db, &saved)?;
    ensure!(db.local(primary, "SELECT 3\nGET \"a b\\xff\"\nPERSIST \"a b\\xff\"")? == "OK\nkept\n1");
    Ok(())
}
