//! Restores of PostgreSQL when something is wrong: with the repository, its files, its other users, or the terminal.

use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use lab::database::{DatabaseCluster, POSTGRESQL, numbers};
use lab::{Endpoint, wait_for};

use crate::backups::{
    DATA, FOLDER, boot, boot_with_folder, ccs, client, command, refused, run_long, time, wait_backup, wait_problem,
};

/// Comes before the real program in the path, and counts the copies of backups.
const COUNTER: &str =
    "#!/bin/sh\ncase \"$*\" in *' restore '*) echo >> /tmp/restores;; esac\nexec /usr/bin/pgbackrest \"$@\"\n";

/// Returns the option for a restore up to this commit.
pub(crate) fn insert(db: &DatabaseCluster, number: u64) -> Result<String> {
    client(db, &format!("{} insert into numbers values ({number}) on conflict do nothing;", POSTGRESQL.create))?;
    time(SystemTime::now() + Duration::from_millis(1))
}

pub(crate) fn expect_rows(db: &DatabaseCluster, expected: &[u64]) -> Result<()> {
    let rows = Vec::from_iter(numbers(&client(db, POSTGRESQL.list)?));
    ensure!(rows == expected, "the rows are {rows:?} instead of {expected:?}");
    Ok(())
}

pub(crate) fn wait_sh(db: &DatabaseCluster, host: usize, script: &str) -> Result<String> {
    db.explained(wait_for(script, db.limit, || db.cluster.lab.sh_ok(Endpoint::Host(host), script).ok()))
}

/// Returns the name of the file that has reached the repository.
fn archive(db: &DatabaseCluster, primary: usize) -> Result<String> {
    let file = db.local(primary, "select pg_walfile_name(pg_switch_wal());")?;
    wait_sh(db, primary, &format!("ls {FOLDER}/archive/db/*/*/{file}-*.zst")).map(|_| file)
}

/// The restorable period begins up to a second after the end of a backup.
pub(crate) fn back_up(db: &DatabaseCluster, words: &str) -> Result<()> {
    ccs(db, 1, words)?;
    client(db, "select pg_sleep(1);").map(drop)
}

#[test]
fn new_repository_is_tested_by_a_standby_and_gives_one_table_back() -> Result<()> {
    let (_folder, db) = boot_with_folder(2)?;
    db.sh(1, &format!("install -d -o postgres {FOLDER}/old {FOLDER}/new"))?;
    back_up(&db, &format!("--setbackup db repository={FOLDER}/old"))?;
    let standby = 3 - db.healthy()?;
    back_up(&db, &format!("--setbackup db repository={FOLDER}/new"))?;
    db.sh(1, &format!("ls {FOLDER}/new/archive/db/*/*.history"))?;
    wait_backup(&db, 1, "the test of the standby", |backup| backup.tested.is_some())?;
    let shown = db.cluster.clustat(1);
    ensure!(
        shown.contains(&format!("passed on node{standby}"))
            && !shown.contains("untested")
            && !shown.contains("Warning"),
        "{shown}"
    );

    let before = insert(&db, 1)?;
    client(&db, "drop table numbers; create table later as select 7;")?;
    let said = ccs(&db, 1, &format!("--testrestore db {before} stay=1h"))?;
    let dump = said
        .lines()
        .find_map(|line| line.split_once("on this node: ")?.1.split_once(" -t TABLE"))
        .context("no command")?
        .0;
    let write = format!("{} -c 'begin read write' -c 'drop table numbers' app", dump.replace("pg_dump", "psql"));
    ensure!(db.cluster.lab.sh(Endpoint::Host(standby), &write)?.stderr.contains("during recovery"));
    db.local(3 - standby, &db.sh(standby, &format!("{dump} -t numbers app"))?)?;
    expect_rows(&db, &[1])?;
    ensure!(client(&db, "table later;")?.trim() == "7");
    wait_sh(&db, 1, "clustat | grep 'Open restore.*pg_dump'")?;
    db.switch_over(standby)?;
    wait_sh(&db, standby, &format!("! ls -d {DATA}.restore-* && ! systemctl is-active cluster-restore-open-db"))
        .map(drop)
}

#[test]
fn dropped_database_is_restored_and_the_restore_is_undone() -> Result<()> {
    let (_folder, db) = boot_with_folder(1)?;
    back_up(&db, &format!("--setbackup db repository={FOLDER}"))?;
    db.local(1, "create database shop;\n\\c shop\ncreate table orders as select generate_series(1, 100);")?;
    let before = insert(&db, 1)?;
    db.local(1, "drop database shop;")?;
    back_up(&db, "--runbackup db")?;
    let after = insert(&db, 2)?;
    ccs(&db, 1, &format!("--restoredatabase db {before}"))?;
    ensure!(db.local(1, "\\c shop\nselect count(*) from orders;")? == "100");
    expect_rows(&db, &[1])?;
    ensure!(!ccs(&db, 1, &format!("--restoredatabase db {after}"))?.contains("cannot restore"));
    expect_rows(&db, &[1, 2])?;

    // The terminal is gone while the service stops, and a client commits until then.
    wait_backup(&db, 1, "the backup after the restore", |it| it.next > it.checked)?;
    db.cluster.lab.put(1, "/usr/local/bin/pgbackrest", COUNTER, 0o755)?;
    client(&db, "delete from numbers;")?;
    let writer = db.writer()?;
    let restore = command(1, "--restoredatabase db time=latest");
    let script = format!(
        "mkfifo /tmp/terminal; {restore} > /tmp/terminal & \
        grep -m 1 'from the backup' /tmp/terminal && kill -HUP $! && wait $!"
    );
    run_long(&db, 1, &script, true)?;
    writer.wait_commit(SystemTime::now(), db.limit)?;
    db.verify(writer)?;
    db.sh(1, &format!("test -d {DATA}.before-restore-3 && test $(wc -l < /tmp/restores) = 1"))?;

    // Only a task that is killed leaves the service stopped.
    wait_backup(&db, 1, "the backup after the restore", |it| it.next > it.checked)?;
    run_long(&db, 1, &script.replace("-HUP", "-KILL"), false)?;
    wait_sh(&db, 1, "clusvcadm -d db")?;
    wait_problem(&db, 1, "db is stopped for a restore that is not finished", true)?;
    db.sh(1, "clusvcadm -e db")?;
    insert(&db, 0).map(drop)
}

#[test]
fn backup_works_right_after_a_switchover() -> Result<()> {
    let (_folder, db) = boot_with_folder(2)?;
    back_up(&db, &format!("--setbackup db repository={FOLDER} test=off"))?;
    let standby = 3 - db.healthy()?;
    // The new primary takes its time to write these pages.
    client(&db, "create table ballast as select generate_series(1, 300000);")?;
    db.sh(1, &format!("clusvcadm -r db -m node{standby}"))?;
    back_up(&db, "--runbackup db")
}

#[test]
fn backup_of_a_history_that_was_left_before_a_switchover_is_not_used() -> Result<()> {
    let (_folder, db) = boot_with_folder(2)?;
    back_up(&db, &format!("--setbackup db repository={FOLDER} test=off"))?;
    let first = insert(&db, 1)?;
    insert(&db, 2)?;
    back_up(&db, "--runbackup db")?;
    db.sh(1, "clusvcadm -r db")?;
    db.healthy()?;
    // No backup of the new history may hide the fault.
    let script = COUNTER.replace("' restore '*) echo >> /tmp/restores", "' backup '*) exit 1");
    (1..=2).try_for_each(|host| db.cluster.lab.put(host, "/usr/local/bin/pgbackrest", &script, 0o755))?;
    ccs(&db, 1, &format!("--restoredatabase db {first}"))?;
    let second = insert(&db, 3)?;
    insert(&db, 4)?;
    ccs(&db, 1, &format!("--restoredatabase db {second}"))?;
    expect_rows(&db, &[1, 3])
}

#[test]
fn restore_after_the_loss_of_all_rosters_keeps_the_data_of_each_node() -> Result<()> {
    let (_folder, db) = boot_with_folder(2)?;
    back_up(&db, &format!("--setbackup db repository={FOLDER} test=off"))?;
    let first = insert(&db, 1)?;
    insert(&db, 2)?;
    archive(&db, db.healthy()?)?;
    (1..=2).try_for_each(|host| db.sh(host, "systemctl stop rgmanager").map(drop))?;
    (1..=2).try_for_each(|host| db.sh(host, "rm -r /var/lib/cluster/databases").map(drop))?;
    (1..=2).try_for_each(|host| db.sh(host, "systemctl start --no-block rgmanager").map(drop))?;
    wait_sh(&db, 1, "clustat --problems | grep 'no longer has a record of which database instance'")?;
    ccs(&db, 1, &format!("--restoredatabase db {first}"))?;
    db.healthy()?;
    (1..=2).try_for_each(|host| db.sh(host, &format!("test -f {DATA}.before-restore/PG_VERSION")).map(drop))?;
    expect_rows(&db, &[1])
}

#[test]
fn change_of_the_repository_waits_for_the_lock_of_a_backup() -> Result<()> {
    let (_folder, db) = boot_with_folder(2)?;
    back_up(&db, &format!("--setbackup db repository={FOLDER} test=off"))?;
    let primary = db.healthy()?;
    // Only the first attempt meets the lock.
    let rule = "stanza-create*) mkdir /tmp/met 2>&- && mkdir -p ${4#*=} && cd ${4#*=} && \
                exec flock db-backup.lock flock db-backup-1.lock /usr/bin/pgbackrest \"$@\"";
    let script = COUNTER.replace("' restore '*) echo >> /tmp/restores", rule);
    db.cluster.lab.put(primary, "/usr/local/bin/pgbackrest", script, 0o755)?;
    db.sh(primary, &format!("install -d -o postgres {FOLDER}/new"))?;
    back_up(&db, &format!("--setbackup db repository={FOLDER}/new"))?;
    db.sh(primary, &format!("test -d /tmp/met && test -d {FOLDER}/new/backup/db/latest")).map(drop)
}

#[test]
fn latest_loses_no_commit_when_the_last_file_is_archived_late_or_never() -> Result<()> {
    let (_folder, db) = boot_with_folder(2)?;
    back_up(&db, &format!("--setbackup db repository={FOLDER} test=off"))?;
    let at_stop = |action: &str| -> Result<()> {
        let rule = format!("archive-push*pg_wal*) if grep -q stopping {DATA}/postmaster.pid; then {action}; fi");
        for host in [1, 2] {
            let script = COUNTER.replace("' restore '*) echo >> /tmp/restores", &rule);
            db.cluster.lab.put(host, "/usr/local/bin/pgbackrest", script, 0o755)?;
        }
        Ok(())
    };
    db.healthy()?;
    let writer = db.writer()?;
    at_stop("exit 1")?;
    refused(&db, 1, "--restoredatabase db time=latest", "the last commits would be lost")?;
    writer.wait_commit(SystemTime::now(), db.limit)?;
    let standby = 3 - db.healthy()?;
    at_stop("sleep 20")?;
    ensure!(ccs(&db, 1, &format!("--restoredatabase db time=latest node=node{standby}"))?.contains("last commit: "));
    writer.wait_commit(SystemTime::now(), db.limit)?;
    db.verify(writer)?;
    Ok(())
}

#[test]
fn latest_is_refused_while_a_stopped_database_has_commits_that_are_not_archived() -> Result<()> {
    let (_folder, db) = boot_with_folder(1)?;
    back_up(&db, &format!("--setbackup db repository={FOLDER} test=off"))?;
    insert(&db, 1)?;
    archive(&db, 1)?;
    let no_archive = COUNTER.replace("' restore '*) echo >> /tmp/restores", "archive-push*) exit 1");
    db.cluster.lab.put(1, "/usr/local/bin/pgbackrest", no_archive, 0o755)?;
    insert(&db, 2)?;
    db.sh(1, "clusvcadm -d db")?;
    refused(&db, 1, "--restoredatabase db time=latest", "node1 has commits that are not archived")?;
    db.sh(1, "rm /usr/local/bin/pgbackrest; clusvcadm -e db")?;
    expect_rows(&db, &[1, 2])
}

#[test]
fn damaged_backup_and_missing_wal_fail_the_test_but_not_the_restore() -> Result<()> {
    let (_folder, db) = boot_with_folder(1)?;
    let damage = |files: &str| {
        db.sh(1, &format!("dd if=/dev/urandom of=$(ls {FOLDER}/{files} | tail -n 1) bs=64 seek=1 count=1 conv=notrunc"))
    };
    back_up(&db, &format!("--setbackup db repository={FOLDER}"))?;
    back_up(&db, "--runbackup db")?;
    let before = insert(&db, 1)?;
    insert(&db, 2)?;
    damage("backup/db/*F/bundle/1")?;
    ensure!(ccs(&db, 1, &format!("--restoredatabase db {before}"))?.contains("cannot restore the backup"));
    expect_rows(&db, &[1])?;
    wait_backup(&db, 1, "the backup after the restore", |it| it.next > it.checked)?;

    // Otherwise a new backup would follow the hole at once.
    let no_backups = COUNTER.replace("' restore '*) echo >> /tmp/restores", "' backup '*) exit 1");
    db.cluster.lab.put(1, "/usr/local/bin/pgbackrest", no_backups, 0o755)?;
    client(&db, "select pg_sleep(1);")?;
    let files = (3..=6).map(|number| insert(&db, number).and_then(|_| archive(&db, 1))).collect::<Result<Vec<_>>>()?;
    db.sh(1, &format!("rm {FOLDER}/archive/db/*/*/{0}-* {DATA}/pg_wal/{0}", files[2]))?;
    refused(&db, 1, "--testrestore db", &format!("gap: {}", files[2]))?;
    ensure!(ccs(&db, 1, "--lsbackups db")?.matches("damaged").count() == 1);
    damage(&format!("archive/db/*/*/{}-*", files[1]))?;
    refused(&db, 1, "--testrestore db", &format!("gap: {}", files[1]))?;
    wait_problem(&db, 1, "The WAL archive of db has a gap", true)?;
    let end = db.wait(1, "the end of the period", |it| Some(it.backup()?.periods.last()?.until))?;
    let review = ccs(&db, 1, &format!("--restoredatabase db time={}000 --dry-run", end.0 / 1000))?;
    let advised = review.split_once("To include that commit, enter ").and_then(|(_, rest)| rest.split_once(" UTC"));
    let advised = advised.context("no advice on the last commit")?.0;
    refused(&db, 1, "--restoredatabase db time=latest", "Commits after the gap in the backup archive will not be")?;
    expect_rows(&db, &[1, 3, 4, 5, 6])?;
    ccs(&db, 1, "--restoredatabase db time=latest accept=missing-commits")?;
    expect_rows(&db, &[1, 3])?;
    insert(&db, 7)?;
    ccs(&db, 1, &format!("--restoredatabase db time='{advised} UTC'"))?;
    expect_rows(&db, &[1, 3])
}

#[test]
fn second_cluster_gets_the_settings_and_its_history_never_wins() -> Result<()> {
    let (folder, live) = boot_with_folder(1)?;
    ccs(&live, 1, "--setparameter db max_prepared_transactions=5 timezone=Asia/Tokyo")?;
    live.wait_answer(1, "show max_prepared_transactions;", "5")?;
    live.healthy()?;
    ccs(&live, 1, "--setaccess db 'host all ann all reject'")?;
    back_up(&live, &format!("--setbackup db repository={FOLDER}"))?;
    insert(&live, 1)?;
    live.local(
        1,
        "create role ann login password 'ann'; begin; insert into numbers values (9); prepare transaction 'x';",
    )?;
    live.local(1, "create subscription s connection 'dbname=none' publication p with (connect = false);")?;
    live.local(1, "alter subscription s enable;")?;
    archive(&live, 1)?;

    let staging = boot(1, |lab| lab.share(folder.path(), FOLDER))?;
    let restore = format!("--restoredatabase db time=latest repository={FOLDER}");
    refused(&staging, 1, &restore, "without writing to the backup repository, add clone=yes")?;
    live.sh(1, "clusvcadm -d db")?;
    refused(&staging, 1, &restore, "run on that cluster: ccs --rmbackup db")?;
    live.sh(1, "clusvcadm -e db")?;
    insert(&live, 1)?;
    archive(&live, 1)?;
    let list = || live.sh(1, &format!("ls {FOLDER}/archive/db/*/ {FOLDER}/backup/db | grep -v tmp"));
    let listed = list()?;
    ccs(&staging, 1, &format!("{restore} clone=yes"))?;
    expect_rows(&staging, &[1])?;
    ensure!(staging.local(1, "select subenabled or subslotname is not null from pg_subscription;")? == "f");
    ensure!(client(&staging, "show timezone;")?.trim() == "Asia/Tokyo");
    let login = staging.cluster.lab.sh(Endpoint::Host(1), "PGPASSWORD=ann psql -h 10.77.0.100 -U ann app -c select")?;
    ensure!(login.stderr.contains("rejects connection"), "{}", login.stderr);
    ensure!(list()? == listed, "the clone has written to the repository");

    // The live cluster is cut off from its repository, so it seems to be gone.
    live.cluster.lab.put(1, "/usr/local/bin/pgbackrest", "#!/bin/sh\nexit 1\n", 0o755)?;
    wait_sh(&live, 1, "! pgrep -x pgbackrest")?;
    ccs(&staging, 1, &restore)?;
    insert(&staging, 70)?;
    let moment = insert(&live, 2)?;
    insert(&staging, 71)?;
    archive(&staging, 1)?;
    drop(staging);
    live.sh(1, "rm /usr/local/bin/pgbackrest")?;
    insert(&live, 3)?;
    refused(&live, 1, &format!("--restoredatabase db {moment}"), "Another PostgreSQL server has also archived")?;
    ccs(&live, 1, &format!("--restoredatabase db {moment} accept=foreign-commits"))?;
    expect_rows(&live, &[1, 2])
}

#[test]
fn database_whose_wal_has_filled_all_disks_recovers_when_the_repository_is_back() -> Result<()> {
    let (_folder, db) = boot_with_folder(2)?;
    [1, 2].into_iter().try_for_each(|host| db.use_small_disk(host))?;
    ccs(&db, 1, "--setparameter db max_wal_size=64MB min_wal_size=32MB")?;
    back_up(&db, &format!("--setbackup db repository={FOLDER} test=off"))?;
    let first = db.healthy()?;
    db.sh(1, &format!("chmod 0 {FOLDER}"))?;
    insert(&db, 0)?;
    let mut files = vec![db.local(first, "select pg_walfile_name(pg_switch_wal());")?];
    wait_problem(&db, 1, &format!("the disk of node{first} will be full in about"), true)?;
    wait_problem(&db, 1, "Permission denied", true)?;
    let mut rows = std::collections::BTreeSet::from([0]);
    for (host, numbers) in [(first, 1..100), (3 - first, 100..200)] {
        db.wait_answer(host, "select pg_is_in_recovery();", "f")?;
        for number in numbers {
            let fill =
                format!("insert into numbers values ({number}); select pg_walfile_name(pg_switch_wal()); checkpoint;");
            let Ok(file) = db.local(host, &fill) else { break };
            rows.insert(number);
            files.push(file);
        }
    }
    ensure!(rows.contains(&100) && !rows.contains(&199), "the disks did not fill: {rows:?}");
    db.sh(1, &format!("chmod 700 {FOLDER}"))?;
    insert(&db, 200)?;
    db.check_kept(&rows)?;
    db.healthy()?;
    for file in files {
        wait_sh(&db, 1, &format!("ls {FOLDER}/archive/db/*/*/{file}-*.zst"))?;
    }
    Ok(())
}

#[test]
fn period_ends_at_the_last_commit_before_a_hole_as_soon_as_a_test_has_found_it() -> Result<()> {
    let (_folder, db) = boot_with_folder(1)?;
    back_up(&db, &format!("--setbackup db repository={FOLDER}"))?;
    refused(&db, 1, "--lsbackups db passphrase=unused", "created without a passphrase")?;
    let deleted = insert(&db, 1)?;
    back_up(&db, "--runbackup db")?;
    db.local(1, "alter database template1 set statement_timeout = 1;")?;

    // Both files reach the repository after the commit that the second one takes into the hole.
    db.sh(1, &format!("chmod 0 {FOLDER}"))?;
    let last = insert(&db, 2)?;
    db.local(1, "select pg_switch_wal(), pg_sleep(2);")?;
    insert(&db, 3)?;
    let lost = db.local(1, "select pg_walfile_name(pg_switch_wal());")?;
    db.sh(1, &format!("chmod 700 {FOLDER}"))?;
    back_up(&db, "--runbackup db")?;
    db.sh(1, &format!("truncate -s 0 {FOLDER}/archive/db/*/*/{lost}-* {FOLDER}/archive/db/*/*.history"))?;
    db.sh(1, &format!("rm -r $(ls -d {FOLDER}/backup/db/*F | head -n 1)"))?;
    refused(&db, 1, &format!("--testrestore db {}", insert(&db, 4)?), &format!("damaged in the repository: {lost}"))?;
    let periods = db.status(1).and_then(|status| Some(status.backup()?.periods.clone())).context("no status")?;
    let [from, until] = [periods[0].from, periods[0].until].map(|at| format!("time={}", at.0));
    ensure!(periods.len() == 2 && deleted < from && from < until && until < last, "{periods:?}, {deleted}, {last}");

    ensure!(
        ccs(&db, 1, &format!("--restoredatabase db {last} accept=missing-commits"))?
            .contains("no commit after that time")
    );
    expect_rows(&db, &[1, 2])?;
    let said = ccs(&db, 1, &format!("--restoredatabase db {until} accept=missing-commits"))?;
    ensure!(
        said.contains("a fraction of a second later than the time") && !said.contains("no commit after that time"),
        "{said}"
    );
    expect_rows(&db, &[1])?;

    wait_backup(&db, 1, "the backup after the restore", |it| it.next > it.checked)?;
    wait_sh(&db, 1, &format!("rm -rf {FOLDER}/*"))?;
    refused(&db, 1, "--runbackup db", "")?;
    wait_backup(&db, 1, "an empty repository", |it| it.periods.is_empty())
}

#[test]
fn weekly_test_is_repeated_and_scratch_folders_leave_the_room_to_the_copy() -> Result<()> {
    let (_folder, db) = boot_with_folder(2)?;
    let standby = 3 - db.healthy()?;
    db.use_small_disk(standby)?;
    db.sh(standby, &format!("mount -o remount,size=1g $(realpath {DATA}/..)"))?;
    db.healthy()?;
    back_up(&db, &format!("--setbackup db repository={FOLDER}"))?;
    ensure!(db.healthy()? != standby, "the primary has moved");
    let is_gone = format!("! ls -d $(realpath {DATA}).restore-open && ! systemctl is-active cluster-restore-open-db");
    ccs(&db, 1, "--testrestore db stay=1m")?;
    wait_backup(&db, 1, "the first test", |backup| backup.tested.is_some())?;
    wait_sh(&db, standby, &is_gone)?;

    ccs(&db, 1, "--testrestore db stay=1h")?;
    db.fill_small_disk(standby, Some(150))?;
    wait_sh(&db, standby, &is_gone)?;

    // A week has passed. After a change of the options, the standby looks at once instead of within 10 minutes.
    let week_ago = time(SystemTime::now() - Duration::from_secs(7 * 24 * 3600))?.replace("time=", "");
    db.sh(1, &format!("sed -i -E 's/[0-9]{{13}}/{week_ago}/' {FOLDER}/archive/db/*/rgmanager-test.json"))?;
    ccs(&db, 1, "--setbackup db keep=8d")?;
    wait_problem(&db, 1, "here is no room beside", true)?;
    db.fill_small_disk(standby, None)?;
    ccs(&db, 1, "--setbackup db keep=9d")?;
    db.wait(1, "the second test", |it| it.restore_test().filter(|(_, test)| test.failure.is_none()).map(drop))?;
    wait_problem(&db, 1, "test restore", false)
}

#[test]
fn power_cut_during_a_restore_keeps_the_data_and_frees_the_room() -> Result<()> {
    let (_folder, db) = boot_with_folder(2)?;
    back_up(&db, &format!("--setbackup db repository={FOLDER} test=off"))?;
    let (primary, lab, before) = (db.healthy()?, &db.cluster.lab, insert(&db, 1)?);
    let other = 3 - primary;
    insert(&db, 2)?;
    let stalled = COUNTER.replace("' restore '*) echo >> /tmp/restores", "archive-get*) touch /tmp/replays; sleep 600");
    lab.put(primary, "/usr/local/bin/pgbackrest", stalled, 0o755)?;
    let restore = format!("--restoredatabase db {before}");
    db.sh(primary, &format!("systemd-run --quiet sh -c '{}'", command(primary, &restore)))?;
    wait_sh(&db, primary, &format!("rm /tmp/replays && rm /usr/local/bin/pgbackrest && test -d {DATA}.restored"))?;
    lab.power_off(primary)?;
    db.wait_copies(&[other])?;
    expect_rows(&db, &[1, 2])?;
    db.restore(primary)?;
    db.healthy()?;
    wait_sh(&db, primary, &format!("! ls -d {DATA}.restored*"))?;
    // The claim of the lost task has to expire.
    let repeat = ["sh", "-c", &command(other, &restore)];
    let is_done = || lab.exec_within(db.limit, Endpoint::Host(other), &repeat).ok()?.ok().then_some(());
    db.explained(wait_for("the second restore", db.limit, is_done))?;
    expect_rows(&db, &[1])
}
