//! A replicated PostgreSQL with a client that writes all the time: the main story, and what is known to go wrong with
//! PostgreSQL's replication.

#![expect(clippy::print_stderr, reason = "the write gaps are part of the result")]

use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use lab::cluster::Cluster;
use lab::database::{DatabaseCluster, POSTGRESQL, Writer, query};
use lab::{Endpoint, LabOptions, wait_for};
use model::status::{CopyRole, DatabaseStatus, Protection};

const DATA: &str = "/var/lib/postgresql/*/main";

fn boot(hosts: usize) -> Result<DatabaseCluster> {
    Ok(DatabaseCluster::new(Cluster::boot(POSTGRESQL.options(hosts))?, POSTGRESQL))
}

fn role(status: &DatabaseStatus, host: usize) -> CopyRole {
    status.copies[host - 1].role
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

/// Fails if no commit was acknowledged for this many seconds.
fn check_gap(db: &DatabaseCluster, writer: &Writer, (what, since): (&str, SystemTime), seconds: u64) -> Result<()> {
    let gap = db.explained(writer.gap(since, db.limit))?;
    eprintln!("{what}: no commit for {gap:.2?}");
    db.explained((gap.as_secs() < seconds).then_some(()).with_context(|| format!("{what}: a gap of {gap:?}")))
}

fn setting(name: &str, value: &str) -> String {
    format!("<setting name=\"{name}\" value=\"{value}\"/>")
}

/// Activates the next version of the configuration, with this content of `<rm>`.
fn change(db: &mut DatabaseCluster, rm: String) -> Result<()> {
    db.cluster.options.rm = rm;
    db.cluster.put_next_conf(1)
}

#[test]
fn database_on_two_nodes_loses_no_commit_in_a_switchover_a_crash_and_a_power_cut() -> Result<()> {
    boot(2)?.story(|line| eprintln!("{line}"))
}

#[test]
fn database_on_three_nodes_loses_no_commit_in_a_switchover_a_crash_and_a_power_cut() -> Result<()> {
    boot(3)?.story(|line| eprintln!("{line}"))
}

#[test]
fn former_primaries_are_rewound_or_copied_and_a_silent_standby_delays_nothing() -> Result<()> {
    let db = boot(3)?;
    let first = db.healthy()?;
    let writer = db.writer()?;

    // With many changed pages, the checkpoint after a promotion takes minutes. Until its end, the control file has the
    // previous timeline.
    let timeline = "select timeline_id from pg_control_checkpoint();";
    let change_pages = || {
        query(
            &db.cluster.lab,
            &POSTGRESQL,
            "drop table if exists t; create table t as select generate_series(1, 300000);",
        )
    };
    // The primary crashes with a commit that no standby has.
    let crash = |host: usize| -> Result<usize> {
        let rewinds = logged(&db, host, "rewinding this instance");
        db.sh(host, "pkill -STOP -f '^postgres: .*walsender'")?;
        db.local(host, "set synchronous_commit = local; create table unconfirmed ();")?;
        db.sh(host, "pkill -KILL -x postgres")?;
        writer.wait_commit(SystemTime::now(), db.limit)?;
        let next = db.healthy()?;
        let repairs =
            (logged(&db, host, "rewinding this instance") - rewinds, logged(&db, host, "needs a new replica"));
        ensure!(next != host && repairs == (1, 0), "{}", db.cluster.log(host));
        ensure!(db.local(host, "select to_regclass('unconfirmed') is null;")? == "t", "the rewind kept the table");
        db.sh(host, &format!("ls {DATA}.rewound-wal/0*"))?;
        wait_answer(&db, host, "select count(*) from pg_replication_slots;", "0").map(|()| next)
    };

    // pg_rewind reads that timeline from its source, and finds nothing to rewind.
    change_pages()?;
    let second = crash(first)?;

    // It also reads it from the crashed copy, and looks for the log in the wrong files.
    change_pages()?;
    let previous = db.local(second, timeline)?;
    db.switch_over(first)?;
    db.healthy()?;
    ensure!(db.local(first, timeline)?.parse::<u32>()? <= previous.parse()?, "the checkpoint has ended");
    ensure!(crash(first)? == second);

    // ALTER SYSTEM overrides every file of the cluster.
    db.local(second, "alter system set synchronous_standby_names = ''; select pg_reload_conf();")?;
    wait_answer(&db, second, "select count(*) from pg_file_settings where sourcefile like '%auto.conf';", "0")?;
    wait_answer(&db, second, "select count(*) from pg_stat_replication where sync_state = 'quorum';", "2")?;
    let encrypted = "select count(*) from pg_stat_replication join pg_stat_ssl using (pid) where ssl;";
    wait_answer(&db, second, encrypted, "2")?;

    // A clean stop waits for every sender. The switchover needs no rewind.
    let silent = 6 - first - second;
    db.sh(silent, "pkill -STOP -f '^postgres: .*walreceiver'")?;
    let since = SystemTime::now();
    db.switch_over(first)?;
    check_gap(&db, &writer, ("switchover with a silent standby", since), 8)?;
    db.sh(silent, "pkill -CONT -x postgres")?;
    ensure!(db.healthy()? == first && logged(&db, second, "rewinding") == 0, "{}", db.cluster.log(second));

    // The last checkpoint of this standby is on an earlier timeline. By that, the crashed primary would seem ahead.
    db.local(first, "checkpoint;")?;
    ensure!(db.local(second, timeline)? != db.local(first, timeline)?, "the standby has made a restartpoint");
    let since = db.cluster.lab.power_off(silent)?;
    db.wait(first, "one guarantor", |status| (!status.copies[silent - 1].is_guarantor).then_some(()))?;
    check_gap(&db, &writer, ("one of two standbys switched off", since), 3)?;
    db.sh(first, POSTGRESQL.kill)?;
    writer.wait_commit(SystemTime::now(), db.limit)?;
    db.cluster.lab.restore(silent)?;
    ensure!(db.healthy()? == second && logged(&db, first, "needs a new replica") == 0, "{}", db.cluster.log(first));
    db.switch_over(first)?;
    db.healthy()?;

    // What an interrupted rewind leaves: its mark, and ruined data.
    let copies = logged(&db, second, "copying the data");
    db.sh(second, &format!("systemctl stop rgmanager; cd {DATA}; touch ../main.unfinished; rm -r base"))?;
    db.sh(second, "systemctl start rgmanager")?;
    db.healthy()?;
    ensure!(logged(&db, second, "copying the data") == copies + 1, "{}", db.cluster.log(second));
    db.verify(writer).map(drop)
}

#[test]
fn standby_counts_only_when_commits_wait_for_it_and_a_lost_slot_or_a_total_outage_needs_no_command() -> Result<()> {
    let mut options = POSTGRESQL.options(2);
    let small = [setting("max_slot_wal_keep_size", "32MB"), setting("wal_keep_size", "0")];
    options.rm = POSTGRESQL.service(&small.concat());
    let db = DatabaseCluster::new(Cluster::boot(options)?, POSTGRESQL);
    let primary = db.healthy()?;
    let (standby, writer) = (3 - primary, db.writer()?);
    let leave = || {
        db.sh(standby, "systemctl stop rgmanager")?;
        writer.wait_commit(SystemTime::now(), db.limit)
    };

    // The checkpointer makes commits wait. While it is held up, the server still shows the standby as synchronous.
    leave()?;
    db.sh(primary, "pkill -STOP -f '^postgres: .*checkpointer'")?;
    db.sh(standby, "systemctl start rgmanager")?;
    wait_answer(&db, primary, "select sync_state from pg_stat_replication;", "quorum")?;
    let claims = || db.status(primary).filter(|status| status.protection == Protection::TwoNodes);
    ensure!(wait_for("a wrong claim", Duration::from_secs(2), claims).is_err(), "commits do not wait yet");
    db.sh(primary, "pkill -CONT -x postgres")?;
    db.healthy()?;

    leave()?;
    db.local(
        primary,
        &"select pg_switch_wal(); select pg_logical_emit_message(true, 'a', 'b'); checkpoint;".repeat(6),
    )?;
    wait_answer(&db, primary, "select wal_status from pg_replication_slots;", "lost")?;
    db.sh(standby, "systemctl start rgmanager")?;
    db.healthy()?;
    ensure!(logged(&db, standby, "no longer has the log") == 1, "{}", db.cluster.log(standby));

    // After a restart, the server no longer shows what it had received.
    db.local(standby, "select pg_wal_replay_pause();")?;
    writer.wait_commit(SystemTime::now(), db.limit)?;
    let lab = &db.cluster.lab;
    std::thread::scope(|scope| {
        [primary, standby].map(|host| scope.spawn(move || lab.power_off(host))).map(|it| it.join().unwrap().unwrap())
    });
    lab.power_on_all()?;
    db.healthy()?;
    writer.wait_commit(SystemTime::now(), db.limit)?;
    db.verify(writer).map(drop)
}

#[test]
fn existing_server_is_taken_over_with_its_settings_and_given_back() -> Result<()> {
    let mut options = POSTGRESQL.options(2);
    let service = std::mem::take(&mut options.rm);
    let mut db = DatabaseCluster::new(Cluster::boot_named(options, LabOptions::hosts)?, POSTGRESQL);
    let unit = "postgresql@$(ls /etc/postgresql)-main";
    db.sh(1, "cd /etc/postgresql/*/main; echo 'max_connections = 150' > conf.d/site.conf")?;
    db.sh(1, "cd /etc/postgresql/*/main; echo 'host all all 0.0.0.0/0 trust' >> pg_hba.conf")?;
    // Left from a restore. A standby would stop its replay there.
    db.sh(1, "cd /etc/postgresql/*/main; echo \"recovery_target_time = '2020-01-01'\" >> conf.d/site.conf")?;
    for host in [1, 2] {
        db.sh(host, &format!("systemctl start {unit}; cd /; runuser -u postgres -- createdb app"))?;
        db.local(host, &format!("create table old as select 'node{host}' as origin; grant select on old to public;"))?;
        db.cluster.wait_members(host, &[1, 2], db.limit)?;
    }

    change(&mut db, service)?;
    db.wait(1, "node2 to keep its data", |status| (role(status, 2) == CopyRole::NeedsDiscard).then_some(()))?;
    ensure!(db.local(2, "table old;")? == "node2", "the other server was disturbed");
    db.sh(2, &format!("systemctl stop {unit}; cd {DATA}/..; mv main mine"))?;
    ensure!(db.healthy()? == 1);
    ensure!(query(&db.cluster.lab, &POSTGRESQL, "table old;")? == "node1\n");
    ensure!(db.local(2, "show max_connections;")? == "150", "the standby lacks the settings of the data");
    let trusted = db.cluster.lab.sh(Endpoint::Host(2), "psql -w -h node1 -U postgres -c 'select 1'")?;
    ensure!(trusted.stderr.contains("password"), "{trusted:?}");
    ensure!(!db.cluster.lab.sh(Endpoint::Host(1), &format!("systemctl start {unit}"))?.ok(), "the unit is not masked");

    // A standby cannot start with a lower limit than its primary, and an unknown setting blocks every reload.
    let settings = [setting("max_connections", "60"), setting("work_mem", "7MB"), setting("wrok_mem", "1MB")];
    change(&mut db, POSTGRESQL.service(&settings.concat()))?;
    for host in [1, 2] {
        wait_answer(&db, host, "select current_setting('max_connections'), current_setting('work_mem');", "60|7MB")?;
    }
    let primary = db.healthy()?;
    db.wait(1, "a warning", |status| status.copies[0].figures.warning.clone().filter(|it| it.contains("wrok_mem")))?;

    change(&mut db, String::new())?;
    wait_answer(&db, primary, "select current_setting('cluster_name') like '%/main', origin from old;", "t|node1")?;
    db.local(primary, "insert into old values ('plain');")?;
    let is_active = || db.cluster.lab.sh_ok(Endpoint::Host(primary), &format!("systemctl is-active {unit}")).ok();
    db.explained(wait_for("the unit of the primary", db.limit, is_active))?;
    let is_left = || db.cluster.lab.sh_ok(Endpoint::Host(3 - primary), &format!("systemctl start {unit}")).ok();
    db.explained(wait_for("the unit of the standby", db.limit, is_left))?;
    wait_answer(&db, 3 - primary, "select pg_is_in_recovery(), origin from old;", "f|node1")
}

#[test]
fn settings_freeze_standby_rebuild_and_a_hanging_server_lose_no_commit() -> Result<()> {
    let mut db = boot(3)?;
    let first = db.healthy()?;
    let writer = db.writer()?;

    // The copies restart one by one, so the primary always has a standby.
    change(&mut db, POSTGRESQL.service(&setting("max_connections", "120")))?;
    (1..=3).try_for_each(|host| wait_answer(&db, host, "show max_connections;", "120"))?;
    ensure!(db.healthy()? == first && logged(&db, first, "has no replica") == 0, "{}", db.cluster.log(first));

    // A setting with which the server cannot start is taken back, and stops no copy.
    let term = db.status(first).map(|status| status.term);
    let settings = setting("max_connections", "120") + &setting("shared_preload_libraries", "missing");
    change(&mut db, POSTGRESQL.service(&settings))?;
    db.wait(first, "all copies to refuse the setting", |status| {
        let mut figures = status.copies.iter().map(|copy| &copy.figures);
        figures.all(|it| it.refused_settings.contains_key("shared_preload_libraries")).then_some(())
    })?;
    db.healthy()?;
    let status = db.status(first).context("no status")?;
    let streaming = status.copies.iter().filter(|copy| copy.role == CopyRole::Streaming).count();
    ensure!(Some(status.term) == term && streaming == 2 && status.protection == Protection::TwoNodes, "{status:?}");
    change(&mut db, POSTGRESQL.service(&setting("max_connections", "120")))?;
    db.healthy()?;
    // Without the setting, nothing needs a restart.
    let moved = || db.status(first).filter(|status| Some(status.term) != term);
    ensure!(wait_for("a restart", Duration::from_secs(8), moved).is_err(), "{}", db.cluster.log(first));

    db.sh(first, &format!("clusvcadm -Z db && {}", POSTGRESQL.kill))?;
    db.wait(first, "the stopped primary", |status| (role(status, first) == CopyRole::Stopped).then_some(()))?;
    ensure!(wait_for("a promotion", Duration::from_secs(2), moved).is_err(), "a frozen database failed over");
    db.sh(first, "clusvcadm -U db")?;
    writer.wait_commit(SystemTime::now(), db.limit)?;
    let second = db.healthy()?;

    db.sh(second, &format!("clusvcadm --standby node{second}"))?;
    db.wait(second, "the stopped copy", |status| (role(status, second) == CopyRole::Stopped).then_some(()))?;
    db.wait_copies(&db.cluster.others(second))?;
    db.sh(second, &format!("clusvcadm --unstandby node{second}"))?;
    db.cluster.wait_owner(second, "db", second, db.limit)?;
    db.healthy()?;

    let rebuilt = db.cluster.others(second)[0];
    db.sh(second, &format!("clusvcadm --rebuild db -m node{rebuilt}"))?;
    db.wait(second, "the old folder", |status| {
        status.copies[rebuilt - 1].figures.set_aside.clone().filter(|folder| folder.ends_with("main.discarded"))
    })?;
    db.healthy()?;

    let since = SystemTime::now();
    db.sh(second, "pkill -STOP -x postgres")?;
    check_gap(&db, &writer, ("server hangs", since), 50)?;
    ensure!(db.healthy()? != second && db.cluster.fencings()?.is_empty());
    db.verify(writer).map(drop)
}

#[test]
fn commit_that_waits_for_a_standby_is_not_acknowledged_when_the_primary_stops() -> Result<()> {
    let mut options = POSTGRESQL.options(2);
    options.rm = options.rm.replace("<database ", "<database mode=\"strict\" ");
    let db = DatabaseCluster::new(Cluster::boot(options)?, POSTGRESQL);
    let primary = db.healthy()?;
    let (standby, lab) = (3 - primary, &db.cluster.lab);
    query(lab, &POSTGRESQL, POSTGRESQL.create)?;
    db.sh(standby, "systemctl stop rgmanager")?;
    db.wait(primary, "commits to wait", |status| (status.protection == Protection::CommitsWait).then_some(()))?;

    // PostgreSQL reports success if such a wait is cancelled, so the cluster must end the session.
    let answer = std::thread::scope(|scope| {
        let insert = scope.spawn(|| query(lab, &POSTGRESQL, &(POSTGRESQL.insert)(1)));
        wait_answer(&db, primary, "select count(*) from pg_stat_activity where wait_event = 'SyncRep';", "1")?;
        db.sh(primary, "clusvcadm -d db")?;
        insert.join().ok().context("the client panicked")
    })?;
    ensure!(answer.is_err(), "lost data: the commit was acknowledged without a standby: {answer:?}");

    db.sh(standby, "systemctl start rgmanager")?;
    db.cluster.wait_members(primary, &[1, 2], db.limit)?;
    db.sh(primary, "clusvcadm -e db")?;
    db.healthy()?;
    db.verify(db.writer()?).map(drop)
}
