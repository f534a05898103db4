//! What an existing server keeps when the cluster takes it over, and what the nodes run after the cluster gives it back.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use lab::cluster::{Cluster, ClusterOptions};
use lab::database::{DatabaseCluster, Dialect, MARIADB, POSTGRESQL};
use lab::{Endpoint, wait_for};

use crate::backups::{ccs, refused};
use crate::database_habits::wait_problem;
use crate::redis::REDIS;

/// Two nodes on which the distribution's unit is enabled, as its package leaves it.
fn boot(dialect: Dialect, unit: &str) -> Result<DatabaseCluster> {
    let cluster = Cluster::boot(ClusterOptions { token_ms: 10_000, ..ClusterOptions::web(2) })?;
    let db = DatabaseCluster { limit: Duration::from_secs(240), ..DatabaseCluster::new(cluster, dialect) };
    db.cluster.formed()?;
    for host in [1, 2] {
        db.sh(host, &format!("echo ricci:westos | chpasswd; systemctl enable {unit} 2>&1"))?;
    }
    Ok(db)
}

fn add(dialect: Dialect) -> String {
    format!("--adddatabase db type={} address=10.77.0.83/24 source=node1", dialect.kind)
}

/// Runs the command that `clustat --problems` advises for the problem with this text.
fn follow_advice(db: &DatabaseCluster, problem: &str) -> Result<()> {
    let shown = wait_problem(db, 1, problem, true)?;
    let advice = shown.split_once(problem).map_or("", |(_, advice)| advice);
    let command = advice.lines().find_map(|line| line.get(line.find("ccs --set")?..)).context(shown.clone())?;
    db.sh(1, command)?;
    wait_problem(db, 1, problem, false).map(drop)
}

/// Removes the database, and boots the node of the replica. Only the former primary has a server then.
fn remove(db: &DatabaseCluster, unit: &str) -> Result<()> {
    let (primary, lab) = (db.healthy()?, &db.cluster.lab);
    let listens = format!("ss -Hltn | grep :{}", db.dialect.port);
    ccs(db, 1, "--rmdatabase db")?;
    for host in [1, 2] {
        let script = format!("test ! -e {}/rgmanager.mark", db.dialect.folder);
        db.explained(wait_for("the release", db.limit, || lab.sh_ok(Endpoint::Host(host), &script).ok()))?;
    }
    db.explained(wait_for("the plain server", db.limit, || lab.sh_ok(Endpoint::Host(primary), &listens).ok()))?;
    let replica = 3 - primary;
    lab.power_off(replica)?;
    db.restore(replica)?;
    db.cluster.wait_members(replica, &[1, 2], db.limit)?;
    // As a package upgrade does.
    let said = lab.sh(Endpoint::Host(replica), &format!("systemctl start {unit}; {listens}"))?;
    ensure!(said.stdout.is_empty(), "the former replica runs a server: {said:?}");
    Ok(())
}

#[test]
fn postgresql_reports_edits_of_its_former_files_and_leaves_no_second_server() -> Result<()> {
    let db = boot(POSTGRESQL, "postgresql")?;
    let (file, unit) = ("/etc/postgresql/*/main/pg_hba.conf", "postgresql@$(ls /etc/postgresql)-main");
    db.sh(1, &format!("echo 'host all ann,bob 10.78.0.0/24 scram-sha-256' >> $(ls {file})"))?;
    db.sh(1, &format!("systemctl start {unit}; cd /; runuser -u postgres -- createdb app"))?;
    db.local(1, "create user ann password 'pw'; create user bob password 'pw';")?;
    ccs(&db, 1, &add(POSTGRESQL))?;
    let logs_in = |user: &str, host: &str| {
        let login = format!("PGPASSWORD=pw psql -h {host} -U {user} app -c 'select 1'");
        db.cluster.lab.sh(Endpoint::Host(2), &login).is_ok_and(|said| said.ok())
    };
    ensure!(logs_in("ann", "node1") && logs_in("bob", "node1-mgmt"));
    ensure!(!db.cluster.lab.sh(Endpoint::Host(1), "clustat --problems")?.stdout.contains("pg_hba.conf"));
    // One rule is added, and another one is removed.
    db.sh(1, &format!("sed -i -e '1i host all ann all reject' -e /ann,bob/d {file}"))?;
    follow_advice(&db, "pg_hba.conf on node1 has changes that have no effect")?;
    let is_withdrawn = || (!logs_in("ann", "node1") && !logs_in("bob", "node1-mgmt")).then_some(());
    db.explained(wait_for("the rules", db.limit, is_withdrawn))?;
    ensure!(logs_in("bob", "node1"), "a client of the database's network is locked out");

    db.sh(1, "pg_conftool set work_mem 48MB")?;
    follow_advice(&db, "postgresql.conf on node1 has changes that have no effect")?;
    db.sh(2, "echo 'lock_timeout = 7s' > $(ls -d /etc/postgresql/*/main)/conf.d/site.conf")?;
    follow_advice(&db, "site.conf on node2 has changes that have no effect")?;
    for host in [1, 2] {
        db.wait_answer(host, "show work_mem; show lock_timeout;", "48MB\n7s")?;
    }
    remove(&db, unit)
}

#[test]
fn mariadb_runs_enabled_events_on_the_primary_and_leaves_no_second_server() -> Result<()> {
    let db = boot(MARIADB, "mariadb")?;
    db.sh(1, "printf '[mysqld]\\nevent_scheduler=ON\\n' > /etc/mysql/mariadb.conf.d/99-site.cnf")?;
    db.sh(1, "systemctl start mariadb; mariadb -e 'create database app'")?;
    let event = |name: &str| {
        format!("create event {name} on schedule every 1 second do insert into runs values ('{name}', @@hostname);")
    };
    db.local(1, &format!("create table runs (event text, node text); {}", event("earlier")))?;
    ccs(&db, 1, &add(MARIADB))?;
    db.local(1, &format!("{} {} alter event paused disable;", event("later"), event("paused")))?;
    db.wait_answer(2, "select status from mysql.event order by name;", "ENABLED\nENABLED\nDISABLED")?;
    let runs_on = |host: usize| format!("select distinct event from runs where node = 'node{host}' order by 1;");
    db.local(1, "delete from runs;")?;
    db.wait_answer(2, &runs_on(1), "earlier\nlater")?;
    ensure!(db.local(2, &runs_on(2))?.is_empty(), "the replica runs events");
    db.switch_over(2)?;
    db.healthy()?;
    db.wait_answer(2, "select count(*) > 5 from runs where node = 'node2';", "1")?;
    ensure!(db.local(2, &runs_on(2))? == "earlier\nlater");
    ensure!(db.local(2, "select distinct definer from mysql.event;")? == "root@localhost");
    ensure!(db.local(1, "select @@event_scheduler;")? == "OFF");
    remove(&db, "mariadb")
}

#[test]
fn redis_keeps_its_settings_and_leaves_no_second_server() -> Result<()> {
    let db = boot(REDIS, "redis-server")?;
    let edit = |lines: &str| db.sh(1, &format!("printf '{lines}' >> /etc/redis/redis.conf"));
    edit("maxmemory 300mb\\ndatabases 32\\nrename-command KEYS LIST\\n")?;
    db.sh(1, "systemctl start redis-server && redis-cli -e -n 31 set old kept")?;
    let add = format!("{} mode=async", add(REDIS));
    refused(&db, 1, &add, "cannot keep: rename-command")?;
    ccs(&db, 1, &format!("{add} accept=server-settings"))?;
    ensure!(ccs(&db, 1, "--setparameter db")? == "databases = 32\nmaxmemory = 300mb\n");
    db.switch_over(2)?;
    db.wait_answer(2, "SELECT 31\nGET old", "OK\nkept")?;
    edit("maxmemory-policy allkeys-lru\\n")?;
    follow_advice(&db, "redis.conf on node1 has changes that have no effect")?;
    let memory = db.local(2, "INFO memory")?;
    ensure!(memory.contains("maxmemory:314572800") && memory.contains("policy:allkeys-lru"), "{memory}");
    // Only the file of node1 has enough databases for the data.
    db.healthy()?;
    db.switch_over(1)?;
    remove(&db, "redis-server")
}
