//! What happens to backups over the years: a new password, a damaged page, a full repository, and a move to another one.

use std::time::SystemTime;

use anyhow::{Result, ensure};
use lab::cluster::{ClusterOptions, SERVICE_ADDRESS};
use lab::database::{DatabaseCluster, PASSWORD, POSTGRESQL};
use lab::{Endpoint, LabOptions, wait_for};

use crate::advice::commands_of;
use crate::backups::{
    DATA, FOLDER, boot, boot_with, boot_with_folder, ccs, client, refused, time, trust_by_ssh, wait_backup,
    wait_problem,
};

const SET_UP: &str = "--setbackup db schedule='weekly monday 03:00' test=off keep=60d";

fn age_backups(db: &DatabaseCluster, place: Endpoint) -> Result<()> {
    let words = ["python3", "-c", include_str!("age_backups.py"), &format!("{FOLDER}/backup/db/backup.info")];
    let done = db.cluster.lab.exec(place, &words)?;
    ensure!(done.ok(), "{done:?}");
    Ok(())
}

fn labels(db: &DatabaseCluster, place: Endpoint) -> Result<Vec<String>> {
    let listed = db.cluster.lab.sh_ok(place, &format!("cd {FOLDER}/backup/db; ls -d 2*"))?;
    Ok(listed.lines().map(str::to_owned).collect())
}

#[test]
fn restore_keeps_the_password_that_was_in_force() -> Result<()> {
    let (folder, usual) = (tempfile::tempdir()?, POSTGRESQL.options(2));
    let check = r#"<clientcheck type="postgresql" user="app" database="app" password="secret:db.user"/></service>"#;
    let options = ClusterOptions { rm: usual.rm.replace("</service>", check), ..usual };
    let db = boot_with(options, |lab| lab.share(folder.path(), FOLDER))?;
    db.sh(1, &format!("chown postgres: {FOLDER}"))?;
    ccs(&db, 1, &format!("{SET_UP} repository={FOLDER}"))?;
    let is_in_force = |password: &str| {
        let login = |it: &str| {
            db.cluster
                .lab
                .sh_ok(Endpoint::Client, &format!("PGPASSWORD='{it}' psql -h {SERVICE_ADDRESS} -U app -c select"))
                .ok()
        };
        let valid = wait_for("a login", db.limit, || {
            [PASSWORD, "second", "third", "pä$$ word"].into_iter().find(|it| login(it).is_some())
        })?;
        ensure!(valid == password, "the password is {valid} instead of {password}");
        Ok(())
    };
    client(&db, "select pg_sleep(1); create table kept ();")?;
    let restore = format!("--restoredatabase db {}", time(SystemTime::now())?);
    for (password, before) in [("second", "true"), ("third", "clusvcadm -d db")] {
        db.local(db.healthy()?, &format!("alter role app password '{password}'; create role later;"))?;
        db.sh(1, before)?;
        // Its last step fails, because the client check still has the first password.
        refused(&db, 1, &restore, "password authentication failed")?;
        ensure!(db.local(db.healthy()?, "select to_regrole('later') is null;")? == "t", "nothing was restored");
        is_in_force(password)?;
    }

    let (primary, term) = (db.healthy()?, || db.status(1).map(|it| it.term));
    let before = term();
    let recipe = commands_of("postgresql.md", "Change the application").remove(0);
    let recipe =
        recipe.replace("db_app", "app").replace("    ", "yes 'pä$$ word' | setsid -w ").replace("ccs", "ccs -p westos");
    db.sh(primary, &format!("export HOME=/root; {recipe}"))?;
    is_in_force("pä$$ word")?;
    wait_problem(&db, 1, "No problems", true)?;
    ensure!(term() == before, "the database has restarted");
    Ok(())
}

#[test]
fn backup_with_a_damaged_page_is_reported_and_the_sound_one_is_kept_and_restored() -> Result<()> {
    let (_folder, db) = boot_with_folder(2)?;
    db.sh(1, "clusvcadm -d db")?;
    for host in [1, 2] {
        let enable = format!("runuser -u postgres -- /usr/lib/postgresql/*/bin/pg_checksums -e -N -D {DATA}");
        wait_for("checksums", db.limit, || db.cluster.lab.sh_ok(Endpoint::Host(host), &enable).ok())?;
    }
    db.sh(1, "clusvcadm -e db")?;
    db.healthy()?;
    client(&db, "create table rows as select generate_series(1, 1000) n; vacuum freeze analyze rows;")?;
    ccs(&db, 1, &format!("{SET_UP} repository={FOLDER}"))?;
    let (sound, primary) = (labels(&db, Endpoint::Host(1))?.remove(0), db.healthy()?);

    let file = db.local(primary, "select pg_relation_filepath('rows');")?;
    db.sh(primary, &format!("cd {DATA}; printf damaged | dd of={file} bs=1 seek=5000 conv=notrunc"))?;
    ensure!(ccs(&db, 1, "--runbackup db")?.contains("damaged pages"));
    wait_problem(&db, 1, "The last backup of db found damaged pages in the database", true)?;
    age_backups(&db, Endpoint::Host(1))?;
    ccs(&db, 1, "--setbackup db keep=1d")?;
    ccs(&db, 1, "--runbackup db")?;
    ensure!(ccs(&db, 1, "--restoredatabase db time=latest")?.contains(&format!("from the backup {sound}")));
    ensure!(client(&db, "select sum(n) from rows;")?.trim() == "500500");
    wait_problem(&db, 1, "damaged pages", false)
}

#[test]
fn full_repository_is_freed_by_a_lower_keep_and_replaced_during_a_backup() -> Result<()> {
    let db = boot(2, LabOptions::with_console)?;
    let (on_host, repository) =
        (|script: &str| db.cluster.lab.sh_ok(Endpoint::Luci, script), "repository=ssh://postgres@10.77.0.201");
    trust_by_ssh(&db)?;
    on_host(&format!("mount -t tmpfs -o size=60m full {FOLDER}; install -d -o postgres {FOLDER} /srv/larger"))?;
    ccs(&db, 1, &format!("{SET_UP} {repository}{FOLDER}"))?;
    (0..2).try_for_each(|_| ccs(&db, 1, "--runbackup db").map(drop))?;
    age_backups(&db, Endpoint::Luci)?;
    let before = labels(&db, Endpoint::Luci)?;
    on_host(&format!("! cat /dev/zero >{FOLDER}/filler"))?;
    ccs(&db, 1, "--setbackup db keep=7d")?;
    ccs(&db, 1, "--runbackup db")?;
    ensure!(labels(&db, Endpoint::Luci)?[0] == before[2], "not the backups that 7 days need");
    on_host(&format!("rm {FOLDER}/filler"))?;
    ccs(&db, 1, "--testrestore db")?;

    // This backup lasts, because its WAL does not arrive.
    let stands = format!(
        "#!/bin/sh\ncase \"$*\" in *archive-push*) ! grep -q {FOLDER} \"${{1#*=}}\" || exit 1;; esac\nexec /usr/bin/pgbackrest \"$@\"\n"
    );
    db.cluster.lab.put(db.healthy()?, "/usr/local/bin/pgbackrest", stands, 0o755)?;
    db.sh(1, "systemd-run -E HOME=/root ccs -h node1 --runbackup db")?;
    wait_for("the backup", db.limit, || on_host("pgrep -f '^pgbackrest.*--type=full'").ok())?;
    ccs(&db, 1, "--setbackup db keep=7d")?;
    ccs(&db, 1, &format!("--setbackup db {repository}/srv/larger"))?;
    wait_backup(&db, 1, "a backup", |it| it.last.is_some() && it.failure.is_none())?;
    on_host("ls /srv/larger/backup/db/latest/backup.manifest").map(drop)
}

#[test]
fn old_backup_that_stays_in_the_repository_is_a_problem() -> Result<()> {
    let (_folder, db) = boot_with_folder(2)?;
    ccs(&db, 1, &format!("{SET_UP} repository={FOLDER}"))?;
    ccs(&db, 1, "--runbackup db")?;
    age_backups(&db, Endpoint::Host(1))?;
    let (before, primary) = (labels(&db, Endpoint::Host(1))?, db.healthy()?);
    let bundles = format!("{FOLDER}/backup/db/{}/bundle", before[0]);
    db.sh(1, &format!("chmod a-w {bundles}"))?;
    ccs(&db, 1, "--setbackup db keep=7d")?;
    ccs(&db, 1, "--runbackup db")?;
    wait_problem(&db, 1, "Old backups of db cannot be deleted", true)?;
    wait_problem(&db, 1, "Permission denied", true)?;
    let primary = 3 - primary;
    db.switch_over(primary)?;
    db.healthy()?;
    wait_backup(&db, primary, "the failure on the next primary", |it| it.expiry_failure.is_some())?;

    // pgBackRest no longer lists that backup, and now succeeds without deleting it.
    let idle = "#!/bin/sh\ncase \"$*\" in *' expire '*) exit 0;; esac\nexec /usr/bin/pgbackrest \"$@\"\n";
    db.cluster.lab.put(primary, "/usr/local/bin/pgbackrest", idle, 0o755)?;
    ccs(&db, 1, "--runbackup db")?;
    wait_problem(&db, 1, &format!("still has {}", before[0]), true)?;

    db.sh(primary, &format!("rm /usr/local/bin/pgbackrest; chmod u+w {bundles}"))?;
    ccs(&db, 1, "--runbackup db")?;
    wait_problem(&db, 1, "No problems", true)?;
    ensure!(labels(&db, Endpoint::Host(1))?[0] == before[1], "not the backups that 7 days need");
    Ok(())
}

#[test]
fn unreadable_log_does_not_count_as_damage() -> Result<()> {
    let (_folder, db) = boot_with_folder(2)?;
    ccs(&db, 1, &format!("{SET_UP} repository={FOLDER}"))?;
    let wal = format!("{FOLDER}/archive/db/*/*/*.zst");
    db.sh(1, &format!("chmod 0 {wal}"))?;
    refused(&db, 1, "--testrestore db", "Permission denied")?;
    db.sh(1, &format!("chmod 640 {wal}"))?;
    ensure!(!ccs(&db, 1, "--lsbackups db")?.contains("damaged"), "a read error counts as damage");
    Ok(())
}

#[test]
fn old_backups_outlast_a_new_setup_and_a_restore_on_fresh_nodes() -> Result<()> {
    let (folder, lost) = boot_with_folder(1)?;
    ccs(&lost, 1, &format!("{SET_UP} repository={FOLDER}"))?;
    (0..2).try_for_each(|_| ccs(&lost, 1, "--runbackup db").map(drop))?;
    age_backups(&lost, Endpoint::Host(1))?;
    let old = labels(&lost, Endpoint::Host(1))?;
    // The primary deletes expired backups before each backup.
    let expect_all = |db: &DatabaseCluster, keep: &str| {
        ccs(db, 1, "--runbackup db")?;
        let present = labels(db, Endpoint::Host(1))?;
        ensure!(present.starts_with(&old), "{present:?} is left of {old:?}");
        db.sh(1, &format!("grep 'backup_keep=\"{keep}\"' /etc/cluster/cluster.conf")).map(drop)
    };
    let set_up = format!("--setbackup db repository={FOLDER} test=off");
    let turn_off = |db: &DatabaseCluster| {
        ccs(db, 1, "--rmbackup db")?;
        db.wait_answer(1, "select current_setting('archive_mode'), pg_is_in_recovery();", "off|f")?;
        db.healthy()
    };
    turn_off(&lost)?;
    ccs(&lost, 1, &set_up)?;
    expect_all(&lost, "60d")?;
    drop(lost);

    let db = boot(1, |lab| lab.share(folder.path(), FOLDER))?;
    ccs(&db, 1, &format!("--restoredatabase db time=latest repository={FOLDER}"))?;
    expect_all(&db, "60d")?;

    // Release 0.6.0 has written such records.
    turn_off(&db)?;
    db.sh(1, &format!("sed -i 's/,\"keep_days\":60//' {FOLDER}/archive/db/*/rgmanager-writer-*"))?;
    ensure!(ccs(&db, 1, &set_up)?.contains("does not record its retention"));
    expect_all(&db, "3650d")?;
    ccs(&db, 1, "--setbackup db keep=14d")?;
    ccs(&db, 1, "--runbackup db")?;
    ensure!(labels(&db, Endpoint::Host(1))?[0] == old[1], "not the backups that 14 days need");
    Ok(())
}
