//! Habits of administrators that must not cost a database its standbys.

use std::time::{Duration, SystemTime};

use anyhow::{Result, ensure};
use lab::cluster::{Cluster, ClusterOptions};
use lab::database::{DatabaseCluster, MARIADB, POSTGRESQL};
use lab::{Endpoint, wait_for};

const LIMIT: Duration = Duration::from_secs(180);

#[test]
fn postgresql_keeps_its_standby_despite_a_changed_password_a_tablespace_and_a_dollar_in_its_folder() -> Result<()> {
    let rm = POSTGRESQL.service("").replace("<database ", "<database directory=\"/var/lib/postgresql/a${x}b\" ");
    let cluster = Cluster::boot(ClusterOptions { rm, token_ms: 10_000, ..POSTGRESQL.options(2) })?;
    let db = DatabaseCluster { limit: LIMIT, ..DatabaseCluster::new(cluster, POSTGRESQL) };
    let primary = db.healthy()?;
    let standby = 3 - primary;
    [1, 2].into_iter().try_for_each(|host| db.sh(host, "install -d -o postgres /srv/space").map(drop))?;
    db.local(
        primary,
        "alter role rgmanager_replication nologin password 'rotated' valid until '2020-01-01'; \
        select pg_terminate_backend(pid) from pg_stat_replication; \
        create tablespace space location '/srv/space'; create table far tablespace space as select 7;",
    )?;
    db.wait_answer(standby, "table far;", "7")?;

    db.healthy()?;
    let mark = "'/var/lib/postgresql/a${x}b/earlier'";
    db.sh(standby, &format!("install -o postgres /dev/null {mark} && clusvcadm --rebuild db -m node{standby}"))?;
    wait_for("the new copy", LIMIT, || {
        db.cluster.lab.sh_ok(Endpoint::Host(standby), &format!("test ! -e {mark}")).ok()
    })?;
    db.wait_answer(standby, "table far;", "7")?;
    db.healthy()?;
    // Each folder, also one that was set aside, has a tablespace of its own, and no other is left.
    let linked = db.sh(standby, "realpath /var/lib/postgresql/a*/pg_tblspc/*/PG_* | sort")?;
    ensure!(linked == db.sh(standby, "find /srv/space -type d -name 'PG_*' | sort")?, "{linked}");
    Ok(())
}

#[test]
fn mariadb_standby_is_not_copied_after_statements_that_change_no_data() -> Result<()> {
    let cluster = Cluster::boot(ClusterOptions { token_ms: 10_000, ..MARIADB.options(2) })?;
    let db = DatabaseCluster { limit: LIMIT, ..DatabaseCluster::new(cluster, MARIADB) };
    let (primary, writer) = (db.healthy()?, db.writer()?);
    let standby = 3 - primary;
    for statements in ["flush privileges;", "FLUSH PRIVILEGES; analyze table numbers; flush logs; flush tables;"] {
        db.local(standby, statements)?;
        writer.wait_commit(SystemTime::now(), LIMIT)?;
        let last = db.local(primary, "select max(n) from numbers;")?;
        db.wait_answer(standby, &format!("select count(*) from numbers where n = {last};"), "1")?;
    }
    db.healthy()?;
    db.switch_over(standby)?;
    db.healthy()?;
    db.verify(writer)?;
    let log = db.cluster.log(1) + &db.cluster.log(2);
    ensure!(!log.contains("needs a new replica"), "{log}");

    db.local(primary, "insert into numbers values (-1); flush privileges;")?;
    db.wait_answer(primary, "select count(*) from numbers where n < 0;", "0")
}
