//! What administrators do to replicated databases, with a client that writes all the time.

use std::time::SystemTime;

use anyhow::{Context, Result, ensure};
use lab::cluster::{Cluster, ClusterOptions};
use lab::database::{DatabaseCluster, Dialect, MARIADB, POSTGRESQL, Writer, query};
use lab::{Endpoint, wait_for};

const CCS: &str = "HOME=/root ccs -h node1 -p westos";

fn boot(dialect: Dialect, hosts: usize) -> Result<DatabaseCluster> {
    Ok(DatabaseCluster::new(Cluster::boot(dialect.options(hosts))?, dialect))
}

/// Waits until `clustat --problems` has this text, or no longer has it. Returns the output.
pub(crate) fn wait_problem(db: &DatabaseCluster, host: usize, text: &str, is_shown: bool) -> Result<String> {
    let problems = || db.cluster.lab.sh(Endpoint::Host(host), "clustat --problems").map(|said| said.stdout);
    let seen = wait_for(text, db.limit, || problems().ok().filter(|said| said.contains(text) == is_shown));
    db.explained(seen.with_context(|| format!("{:?}", problems())))
}

fn wait_commits(db: &DatabaseCluster, writer: &Writer, more: usize) -> Result<()> {
    let goal = writer.acknowledged().len() + more;
    db.explained(wait_for("further commits", db.limit, || (writer.acknowledged().len() >= goal).then_some(())))
}

/// Waits until a host sees another primary, and returns its name.
fn wait_successor(db: &DatabaseCluster, host: usize, old: usize) -> Result<String> {
    db.wait(host, "a successor", |status| {
        status.primary.clone().map(|it| it.0).filter(|it| *it != format!("node{old}"))
    })
}

/// A standby that cannot reach the primary is made writable, and the primary loses power. Later, the folder of a
/// running standby is emptied. Returns the primary.
fn stray_copy_loses_nothing(
    db: &DatabaseCluster,
    writer: &Writer,
    port: u16,
    promote: impl Fn(usize) -> Result<String>,
) -> Result<usize> {
    let (primary, lab, folder) = (db.healthy()?, &db.cluster.lab, db.dialect.folder);
    let (stray, good) = (db.cluster.others(primary)[0], db.cluster.others(primary)[1]);
    let rule = format!("ipproto tcp dport {port} prohibit");
    db.sh(stray, &format!("ip rule add {rule}"))?;
    db.explained(promote(stray))?;
    db.wait(good, "one witness", |status| (!status.copies[stray - 1].is_guarantor).then_some(()))?;
    wait_commits(db, writer, 200)?;
    let acknowledged = writer.acknowledged();
    lab.power_off(primary)?;
    let successor = wait_successor(db, good, primary)?;
    db.check_kept(&acknowledged)?;
    ensure!(successor == format!("node{good}"), "the stray copy is the primary");
    wait_problem(db, good, &format!("on node{stray} was promoted or changed outside of the cluster"), true)?;

    db.sh(stray, &format!("ip rule del {rule}"))?;
    db.restore(primary)?;
    db.healthy()?;
    wait_problem(db, good, ".stray. Save what you need", true)?;
    db.sh(stray, &format!("test -f {folder}.stray/rgmanager.mark && rm -r {folder}.stray"))?;
    wait_problem(db, good, "outside of the cluster", false)?;

    // A new MariaDB standby reconnects to confirm commits. It would then create relay logs in the emptied folder.
    wait_commits(db, writer, 200)?;
    db.empty_folder(stray)?;
    let has_copy = || lab.sh_ok(Endpoint::Host(stray), &format!("test -f {folder}/rgmanager.mark")).ok();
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
    // A frozen primary keeps the standbys that it waits for.
    db.wait_answer(primary, "select current_setting('synchronous_standby_names') like '%node%node%';", "t")?;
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
fn postgresql_does_not_start_empty_beside_a_copy_without_a_roster() -> Result<()> {
    let db = boot(POSTGRESQL, 2)?;
    ensure!(db.healthy()? == 1, "node1 is not the source");
    let writer = db.writer()?;
    wait_commits(&db, &writer, 20)?;
    let acknowledged = writer.finish()?;
    db.sh(1, "clusvcadm -d db")?;
    for (host, data) in [(1, POSTGRESQL.folder), (2, "")] {
        db.sh(host, &format!("systemctl stop rgmanager && rm -r /var/lib/cluster/databases {data}"))?;
    }
    [1, 2].into_iter().try_for_each(|host| db.sh(host, "systemctl start rgmanager").map(drop))?;
    db.cluster.wait_members(1, &[1, 2], db.limit)?;
    db.sh(1, "! clusvcadm -e db")?;
    crate::advice::shows(&db.cluster, 1, "clustat --problems", "the data of that node: clusvcadm --accept-loss db");
    db.sh(1, "clusvcadm --accept-loss db")?;
    db.healthy()?;
    db.check_kept(&acknowledged)
}

/// node2 is promoted by hand. Then node1 loses its data, and both nodes lose their rosters.
fn stray_copy_is_the_last_one(dialect: Dialect, port: u16, promote: &str) -> Result<()> {
    let db = boot(dialect, 2)?;
    ensure!(db.healthy()? == 1, "node1 is not the source");
    let writer = db.writer()?;
    wait_commits(&db, &writer, 20)?;
    let acknowledged = writer.finish()?;
    let count = "select count(*) from numbers;";
    db.wait_answer(2, count, &db.local(1, count)?)?;
    let rule = format!("ipproto tcp dport {port} prohibit");
    db.sh(2, &format!("ip rule add {rule}"))?;
    db.local(2, promote)?;
    wait_problem(&db, 1, "on node2 was promoted or changed outside of the cluster", true)?;
    db.sh(1, "clusvcadm -d db")?;
    for (host, data) in [(1, dialect.folder), (2, "")] {
        db.sh(host, &format!("systemctl stop rgmanager && rm -r /var/lib/cluster/databases {data}"))?;
    }
    db.sh(2, &format!("ip rule del {rule}"))?;
    [1, 2].into_iter().try_for_each(|host| db.sh(host, "systemctl start rgmanager").map(drop))?;
    db.cluster.wait_members(1, &[1, 2], db.limit)?;
    db.sh(1, "! clusvcadm -e db")?;
    wait_problem(&db, 1, "clusvcadm --accept-loss db", true)?;
    db.sh(1, "clusvcadm --accept-loss db")?;
    db.healthy()?;
    db.check_kept(&acknowledged)
}

#[test]
fn postgresql_continues_with_a_stray_copy_after_the_loss_of_its_rosters() -> Result<()> {
    stray_copy_is_the_last_one(POSTGRESQL, 5432, "select pg_promote(false);")
}

#[test]
fn mariadb_continues_with_a_stray_copy_after_the_loss_of_its_rosters() -> Result<()> {
    let promote = "stop slave; reset slave all; set global read_only = 0; create table by_hand (n int);";
    stray_copy_is_the_last_one(MARIADB, 3306, promote)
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

/// The disk of the primary fills up. Without a standby that has room, it stays; then it moves.
fn full_primary_moves_to_a_standby_with_room(db: &DatabaseCluster) -> Result<()> {
    db.healthy()?;
    [1, 2].into_iter().try_for_each(|host| db.use_small_disk(host))?;
    let (primary, writer) = (db.healthy()?, db.writer()?);
    let (standby, term) = (3 - primary, db.status(primary).map(|status| status.term));
    db.fill_small_disk(standby, Some(36))?;
    wait_problem(db, primary, &format!("The disk of db on node{standby} is nearly full"), true)?;
    db.fill_small_disk(primary, Some(0))?;
    wait_problem(db, standby, &format!("db cannot write on node{primary}"), true)?;
    ensure!(db.status(primary).map(|status| status.term) == term, "the primary has moved to a nearly full disk");
    db.fill_small_disk(standby, None)?;
    db.cluster.wait_owner(standby, "db", standby, db.limit)?;
    ensure!(
        db.cluster.log(standby).contains(&format!("the primary on node{primary} cannot write")),
        "{}",
        db.cluster.log(standby)
    );
    db.fill_small_disk(primary, None)?;
    ensure!(db.healthy()? == standby);
    db.explained(writer.wait_commit(SystemTime::now(), db.limit))?;
    db.verify(writer).map(drop)
}

#[test]
fn postgresql_with_a_full_disk_fails_over() -> Result<()> {
    full_primary_moves_to_a_standby_with_room(&boot(POSTGRESQL, 2)?)
}

#[test]
fn mariadb_with_a_full_disk_fails_over() -> Result<()> {
    full_primary_moves_to_a_standby_with_room(&boot(MARIADB, 2)?)
}

#[test]
fn redis_with_a_full_disk_fails_over() -> Result<()> {
    full_primary_moves_to_a_standby_with_room(&crate::redis::boot(2)?)
}

#[test]
fn postgresql_copies_start_despite_a_transaction_with_many_subtransactions() -> Result<()> {
    let db = boot(POSTGRESQL, 2)?;
    let (first, lab) = (db.healthy()?, &db.cluster.lab);
    let writer = db.writer()?;
    let _batch = db.begin_batch(first)?;
    wait_commits(&db, &writer, 20)?;
    std::thread::scope(|scope| {
        [1, 2].map(|host| scope.spawn(move || lab.power_off(host))).map(|it| it.join().unwrap().unwrap())
    });
    lab.power_on_all()?;
    let second = db.healthy()?;
    db.check_kept(&writer.acknowledged())?;

    // A new copy is closed, confirms commits, and takes over. The old primary is closed, too, and needs a rewind.
    db.wait_answer(3 - second, "select 1;", "1")?;
    let _batch = db.begin_batch(second)?;
    db.sh(second, &format!("clusvcadm --rebuild db -m node{}", 3 - second))?;
    wait_problem(&db, second, "accepts no connections until", true)?;
    db.healthy()?;
    wait_commits(&db, &writer, 20)?;
    db.sh(second, "pkill -STOP -f '^postgres: .*walsender'")?;
    db.local(second, "set synchronous_commit = local; create table unconfirmed ();")?;
    lab.power_off(second)?;
    db.wait_copies(&[3 - second])?;
    db.restore(second)?;
    ensure!(
        db.healthy()? == 3 - second && !db.cluster.log(second).contains("needs a new replica"),
        "{}",
        db.cluster.log(second)
    );
    db.verify(writer).map(drop)
}

#[test]
fn postgresql_switchover_ends_a_logical_client_and_leaves_no_hole_in_a_slow_archive() -> Result<()> {
    let mut options = POSTGRESQL.options(2);
    let settings =
        [("wal_level", "logical"), ("archive_mode", "on"), ("archive_command", "sleep 2; touch /var/tmp/%f")];
    options.rm =
        POSTGRESQL.service(&settings.map(|(name, value)| format!("<setting name='{name}' value='{value}'/>")).concat());
    let db = DatabaseCluster::new(Cluster::boot(options)?, POSTGRESQL);
    let (first, writer) = (db.healthy()?, db.writer()?);
    let _client = db.begin_logical_client(first)?;
    wait_commits(&db, &writer, 20)?;
    let segment = db.local(first, "select pg_walfile_name(pg_current_wal_insert_lsn());")?;
    let _switch = db.begin(first, &format!("clusvcadm -r db -m node{}", 3 - first))?;
    db.explained(db.cluster.wait_owner(first, "db", 3 - first, db.limit))?;
    db.healthy()?;
    db.sh(first, &format!("test -f /var/tmp/{segment}"))?;
    db.verify(writer).map(drop)
}

/// Adds a database with `ccs`, and returns what it said.
fn add(db: &DatabaseCluster, options: &str) -> Result<String> {
    db.sh(1, &format!("{CCS} --adddatabase db type={} address=10.77.0.83/24 {options} 2>&1", db.dialect.kind))
}

fn bare(dialect: Dialect) -> Result<DatabaseCluster> {
    let db = DatabaseCluster::new(Cluster::boot(ClusterOptions::web(2))?, dialect);
    db.cluster.formed()?;
    [1, 2].into_iter().try_for_each(|host| db.sh(host, "echo ricci:westos | chpasswd").map(drop))?;
    Ok(db)
}

/// Removes the database and adds it again. `ccs` ends with the answer to a login with the new password.
fn add_again(db: &DatabaseCluster) -> Result<()> {
    let primary = db.healthy()?;
    db.sh(1, &format!("{CCS} --rmdatabase db"))?;
    for host in [1, 2] {
        let is_left = || db.sh(host, &format!("test ! -e {}/rgmanager.mark", db.dialect.folder)).ok();
        db.explained(wait_for("the release", db.limit, is_left))?;
    }
    db.wait_answer(primary, "select 1;", "1")?;
    let said = add(db, &format!("source=node{primary} replace=node{}", 3 - primary))?;
    ensure!(said.contains("A client got an answer"), "{said}");
    Ok(())
}

#[test]
fn postgresql_alter_system_is_reported_restarts_nothing_and_can_be_adopted() -> Result<()> {
    let db = bare(POSTGRESQL)?;
    db.sh(1, "systemctl start postgresql@$(ls /etc/postgresql)-main; cd /; runuser -u postgres -- createdb app")?;
    db.local(1, "alter system set work_mem = '8MB'; alter system set temp_buffers = '9MB';")?;
    add(&db, "")?;
    db.sh(1, &format!("{CCS} --setparameter db work_mem=64MB"))?;
    for host in [1, 2] {
        db.wait_answer(host, "select current_setting('work_mem'), current_setting('temp_buffers');", "64MB|9MB")?;
    }

    let (primary, term) = (db.healthy()?, db.status(1).map(|status| status.term));
    db.local(primary, "alter system set max_connections = 200; select pg_reload_conf();")?;
    wait_problem(&db, 1, "ccs --setparameter db max_connections=200\n", true)?;
    ensure!(db.healthy()? == primary && db.status(1).map(|status| status.term) == term, "the primary has restarted");
    // The value comes into force on one copy. The other one must still replay.
    for host in [3 - primary, primary] {
        db.switch_over(host)?;
        db.healthy()?;
    }
    db.local(primary, "create table later ();")?;
    db.wait_answer(3 - primary, "select count(*) from later;", "0")?;
    db.sh(1, &format!("{CCS} --setparameter db max_connections=200"))?;
    wait_problem(&db, 1, "outside of the cluster", false)?;
    [1, 2].into_iter().try_for_each(|host| db.wait_answer(host, "show max_connections;", "200"))?;
    add_again(&db)
}

#[test]
fn postgresql_standby_that_lacks_a_locale_an_extension_or_a_certificate_is_reported() -> Result<()> {
    let db = bare(POSTGRESQL)?;
    db.sh(2, "rm /usr/lib/postgresql/*/lib/citext.so /usr/share/postgresql/*/extension/citext.control")?;
    let prepare = "set -e; localedef -i de_DE -f UTF-8 de_DE.UTF-8; cd /etc/postgresql/*/main; \
        openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=db -keyout /srv/db.key -out /srv/db.crt; chown postgres /srv/db.*; \
        printf \"ssl_cert_file = '/srv/db.crt'\\nssl_key_file = '/srv/db.key'\\n\" >> postgresql.conf; \
        cd /var/lib/postgresql/*/main; mv pg_wal /srv/wal; ln -s /srv/wal pg_wal; \
        systemctl start postgresql@$(ls /etc/postgresql)-main; cd /; runuser -u postgres -- createdb app; \
        runuser -u postgres -- createdb -T template0 --locale de_DE.UTF-8 german";
    db.sh(1, prepare)?;
    db.local(1, "create extension citext;")?;
    let said = add(&db, "")?;
    for words in ["locale de_DE.utf8", "extension citext", "certificate /srv/db.crt", "pg_wal outside"] {
        ensure!(said.contains(words), "{words}: {said}");
    }
    for words in
        ["the locale de_DE.UTF-8 for german", "the library $libdir/citext", "the certificate /srv/db.crt", "pg_wal"]
    {
        let problems = wait_problem(&db, 1, words, true)?;
        ensure!(
            problems.contains("node2 is missing something that it needs to run the primary of db")
                && !problems.contains("node1 is missing something"),
            "{problems}"
        );
    }
    db.while_stopped(2, "localedef -i de_DE -f UTF-8 de_DE.UTF-8")?;
    db.switch_over(2)?;
    db.healthy()?;
    db.sh(2, "clusvcadm --rebuild db -m node1")?;
    db.wait(2, "the old folder", |status| status.copies[0].figures.set_aside.clone())?;
    db.healthy()?;
    db.sh(1, "readlink /var/lib/postgresql/*/main/pg_wal | grep ^/srv/")?;
    wait_problem(&db, 1, "the locale", false).map(drop)
}

#[test]
fn mariadb_standby_follows_despite_a_broken_view_a_memory_table_and_slow_logins() -> Result<()> {
    let db = bare(MARIADB)?;
    // Without extensions, this certificate has the version 1.
    let certificate = "set -e; cd /srv; openssl req -newkey rsa:2048 -nodes -subj /CN=db -keyout db.key -out db.csr; \
        openssl x509 -req -in db.csr -key db.key -out db.crt; chown mysql db.*; \
        printf '[mysqld]\\nssl_cert=/srv/db.crt\\nssl_key=/srv/db.key\\n' > /etc/mysql/mariadb.conf.d/99-site.cnf";
    db.sh(1, &format!("{certificate}; systemctl start mariadb; mariadb -e 'create database app'"))?;
    db.local(
        1,
        "create table gone (n int); create view broken as select n from gone; drop table gone; \
        create function f() returns int deterministic return 7; create view calls as select f() n; \
        create table m (n int primary key) engine = MEMORY; create table t (n int);",
    )?;
    add(&db, "")?;
    ensure!(db.healthy()? == 1 && db.local(2, "select n from calls;")? == "7");
    wait_problem(&db, 1, "the view app.broken was broken", true)?;
    wait_problem(&db, 1, "the certificate /srv/db.crt", true)?;
    db.local(1, "drop view broken; insert into m values (1); set global sort_buffer_size = 1048576;")?;
    wait_problem(&db, 1, "ccs --setparameter db sort_buffer_size=1048576", true)?;

    // Each login of the restarted standby takes 4 s.
    let slow =
        "set sql_log_bin = 0; set global init_connect = 'do sleep(if(user() rlike \"^rgmanager_[0-9]\", 4, 0))';";
    db.local(1, slow)?;
    db.while_stopped(2, "true")?;
    db.local(2, "select * from m;")?;
    db.local(1, "set global init_connect = ''; update m set n = 2; insert into t values (1);")?;
    db.wait_answer(2, "select count(*) from t;", "1")?;
    wait_problem(&db, 1, "the MEMORY table app.m", true)?;
    ensure!(db.cluster.log(2).matches("copying the data").count() == 1, "{}", db.cluster.log(2));
    add_again(&db)
}

#[test]
fn mariadb_standby_that_keeps_diverging_is_not_copied_in_a_loop() -> Result<()> {
    let db = boot(MARIADB, 2)?;
    let primary = db.healthy()?;
    let standby = 3 - primary;
    query(&db.cluster.lab, &MARIADB, MARIADB.create)?;
    for round in 1..=3 {
        // The standby may look healthy again before its rebuild. Only the rebuild removes its negative number.
        db.wait_answer(standby, "select count(*) from numbers;", &(round - 1).to_string())?;
        db.healthy()?;
        db.local(standby, &format!("set sql_log_bin = 0; insert into numbers values ({round}), (-1);"))?;
        db.local(primary, &format!("insert into numbers values ({round});"))?;
        db.wait(primary, "the standby to fail", |status| (!status.copies[standby - 1].is_guarantor).then_some(()))?;
    }
    wait_problem(&db, primary, "2 rebuilds within an hour have not helped", true)?;
    db.sh(primary, &format!("clusvcadm --rebuild db -m node{standby}"))?;
    db.healthy().map(drop)
}
