//! Backups of PostgreSQL with pgBackRest, and restores to a point in time: in a folder, in S3, and on a host over SSH.

#![expect(clippy::print_stdout, reason = "the counts are worth reading")]

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, anyhow, ensure};
use lab::cluster::{Cluster, ClusterOptions, built_programs};
use lab::database::{DatabaseCluster, POSTGRESQL, numbers, query};
use lab::{Endpoint, LabOptions, wait_for};
use model::status::{BackupStatus, CopyRole};

pub(crate) const DATA: &str = POSTGRESQL.folder;
pub(crate) const FOLDER: &str = "/srv/backup";

/// Comes before the real program in the path of the servers. The archive is slow, and stands still while a file exists.
const SLOW_ARCHIVE: &str = "#!/bin/sh\ncase \"$*\" in *archive-push*) sleep 2\n\
    while [ -e /run/archive-stands ]; do sleep 0.2; done;; esac\nexec /usr/bin/pgbackrest \"$@\"\n";

const S3_SECRET: &str = "canary/s3+7Kq2";
const S3_SERVER: &str = r#"set -e; mkdir /var/tmp/s3; cd /var/tmp/s3
openssl req -x509 -newkey rsa:2048 -nodes -keyout key -out cert -subj /CN=s3.test -addext subjectAltName=DNS:s3.test 2> /dev/null
echo '{"identities":[{"name":"a","credentials":[{"accessKey":"AK1","secretKey":"canary/s3+7Kq2"}],"actions":["Admin"]}]}' > login
systemd-run --quiet --unit=s3 --working-directory="$PWD" /opt/weed server -dir=. -ip=127.0.0.1 -master.telemetry=false \
    -master.volumeSizeLimitMB=64 -volume.max=40 -volume.minFreeSpace=10MiB \
    -s3 -s3.config=login -s3.ip.bind=10.77.0.201 -s3.port.https=9443 -s3.cert.file=cert -s3.key.file=key
cat cert"#;

pub(crate) fn boot(hosts: usize, lab: impl FnOnce(LabOptions) -> LabOptions) -> Result<DatabaseCluster> {
    boot_with(POSTGRESQL.options(hosts), lab)
}

pub(crate) fn boot_with(
    options: ClusterOptions,
    lab: impl FnOnce(LabOptions) -> LabOptions,
) -> Result<DatabaseCluster> {
    // Backups and restores keep a small machine busy.
    let (hosts, options) = (options.hosts, ClusterOptions { token_ms: 10_000, ..options });
    let cluster = Cluster::boot_named(options, |hosts| lab(LabOptions::hosts(hosts)))?;
    let db = DatabaseCluster { limit: Duration::from_secs(240), ..DatabaseCluster::new(cluster, POSTGRESQL) };
    for host in 1..=hosts {
        db.sh(host, "echo ricci:westos | chpasswd")?;
    }
    db.healthy()?;
    Ok(db)
}

pub(crate) fn boot_with_folder(hosts: usize) -> Result<(tempfile::TempDir, DatabaseCluster)> {
    let folder = tempfile::tempdir()?;
    let db = boot(hosts, |lab| lab.share(folder.path(), FOLDER))?;
    db.sh(1, &format!("chown postgres: {FOLDER}"))?;
    Ok((folder, db))
}

pub(crate) fn command(host: usize, words: &str) -> String {
    format!("HOME=/root ccs -h node{host} -p westos {words} 2>&1")
}

/// Returns the output of a script that may take minutes.
pub(crate) fn run_long(db: &DatabaseCluster, host: usize, script: &str, succeeds: bool) -> Result<String> {
    let said = db.cluster.lab.exec_within(Duration::from_secs(400), Endpoint::Host(host), &["sh", "-c", script])?;
    println!("$ {script}\n{}", said.stdout);
    db.explained(if said.ok() == succeeds {
        Ok(said.stdout)
    } else {
        Err(anyhow!("{script}: {}{}", said.stdout, said.stderr))
    })
}

pub(crate) fn ccs(db: &DatabaseCluster, host: usize, words: &str) -> Result<String> {
    run_long(db, host, &command(host, words), true)
}

/// The command must fail with this text.
pub(crate) fn refused(db: &DatabaseCluster, host: usize, words: &str, text: &str) -> Result<()> {
    let said = run_long(db, host, &command(host, words), false)?;
    ensure!(said.contains(text), "{words}: {said}");
    Ok(())
}

pub(crate) fn wait_backup(
    db: &DatabaseCluster,
    host: usize,
    what: &str,
    test: impl Fn(&BackupStatus) -> bool,
) -> Result<()> {
    db.wait(host, what, |status| status.backup().filter(|backup| backup.checked.is_some() && test(backup)).map(drop))
}

pub(crate) fn wait_problem(db: &DatabaseCluster, host: usize, text: &str, is_shown: bool) -> Result<()> {
    let problems = || db.cluster.lab.sh(Endpoint::Host(host), "clustat --problems").map(|said| said.stdout);
    let seen = wait_for(text, db.limit, || problems().ok().filter(|said| said.contains(text) == is_shown).map(drop));
    db.explained(seen.with_context(|| format!("{:?}", problems())))
}

/// The option of a restore.
pub(crate) fn time(at: SystemTime) -> Result<String> {
    Ok(format!("time={}", at.duration_since(UNIX_EPOCH)?.as_millis()))
}

pub(crate) fn client(db: &DatabaseCluster, statements: &str) -> Result<String> {
    db.explained(wait_for(statements, db.limit, || query(&db.cluster.lab, &db.dialect, statements).ok()))
}

/// A backup, two switchovers, a power cut, `DROP TABLE`, and a restore to the second before it. The node that lost its
/// power is away during the restore, and returns with the former history.
fn story(db: &DatabaseCluster, repository: &str) -> Result<()> {
    let lab = &db.cluster.lab;
    (1..=3).try_for_each(|host| lab.put(host, "/usr/local/bin/pgbackrest", SLOW_ARCHIVE, 0o755))?;
    let writer = db.writer()?;
    ccs(db, 1, &format!("--setbackup db {repository} schedule='weekly monday 03:00' keep=7d"))?;
    let mut primary = db.healthy()?;
    for _ in 0..2 {
        primary = primary % 3 + 1;
        db.switch_over(primary)?;
        db.healthy()?;
        writer.wait_commit(SystemTime::now(), db.limit)?;
    }

    // Only the standbys have the last complete file of the log when the power fails.
    let (away, others) = (primary, db.cluster.others(primary));
    db.sh(away, "touch /run/archive-stands; systemctl disable --quiet rgmanager")?;
    db.local(away, "select pg_switch_wal();")?;
    writer.wait_commit(SystemTime::now(), db.limit)?;
    lab.power_off(away)?;
    db.wait_copies(&others)?;
    writer.wait_commit(SystemTime::now(), db.limit)?;
    let target = UNIX_EPOCH + Duration::from_secs(SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs() + 1);
    writer.wait_commit(target + Duration::from_millis(500), db.limit)?;
    let (before, first_after) = writer.divide(target);
    writer.finish()?;
    client(db, "drop table numbers;")?;

    refused(db, others[0], "--restoredatabase db time='2020-01-01 00:00:00Z'", "cannot be restored")?;
    let said = ccs(db, others[0], &format!("--restoredatabase db {}", time(target)?))?;
    ensure!(said.contains("every commit is on two nodes"), "{said}");
    let restored = numbers(&client(db, POSTGRESQL.list)?);
    let lost: Vec<&u64> = before.difference(&restored).collect();
    ensure!(lost.is_empty() && before.len() > 100, "lost data: {lost:?} of {} commits", before.len());
    ensure!(restored.last() < Some(&first_after.context("no commit followed")?), "later commits were restored");
    println!("{} commits before the time, {} restored", before.len(), restored.len());

    // It cannot get a new copy yet, and its former one must not count.
    let rule = "ipproto tcp dport 5432 prohibit";
    db.restore(away)?;
    wait_for("the host to answer", db.limit, || db.sh(away, &format!("ip rule add {rule}")).ok())?;
    db.sh(away, "systemctl enable --quiet --now rgmanager")?;
    let has_no_copy = |role| matches!(role, CopyRole::Empty | CopyRole::Copying | CopyRole::Failed);
    db.wait(others[0], "no copy on the node that was away", |it| has_no_copy(it.copies[away - 1].role).then_some(()))?;
    lab.sh(Endpoint::Host(away), &format!("clusvcadm -r db -m node{away}"))?;
    db.sh(db.wait_copies(&others)?, POSTGRESQL.kill)?;
    ensure!(numbers(&client(db, POSTGRESQL.list)?) == restored, "the former history is back");
    db.sh(away, &format!("ip rule del {rule}"))?;
    db.healthy()?;
    for host in 1..=3 {
        ensure!(numbers(&db.local(host, POSTGRESQL.list)?) == restored, "node{host} has other rows");
        db.sh(host, &format!("test -f {DATA}.before-restore/PG_VERSION"))?;
    }

    let term = db.status(1).map(|status| status.term);
    wait_backup(db, 1, "a complete archive", |it| !it.has_hole && it.archive_failure.is_none() && it.last.is_some())?;
    ccs(db, 1, &format!("--testrestore db {}", time(SystemTime::now())?))?;
    db.wait(1, "the result of the test", |it| it.restore_test().filter(|(_, test)| test.failure.is_none()).map(drop))?;
    ensure!(db.status(1).map(|status| status.term) == term, "the test has disturbed the service");
    println!("{}", db.cluster.clustat(1));
    Ok(())
}

#[test]
fn dropped_table_is_restored_from_a_folder_after_switchovers_and_a_power_cut() -> Result<()> {
    let (_folder, db) = boot_with_folder(3)?;
    story(&db, &format!("repository={FOLDER}"))
}

/// Debian has no small server for S3.
fn seaweedfs() -> Result<PathBuf> {
    let folder = built_programs()?.with_file_name("seaweedfs");
    if !folder.join("bin/weed").exists() {
        let mut install = Command::new("micromamba");
        install.args(["create", "--quiet", "--yes", "--channel=conda-forge", "seaweedfs", "--prefix"]).arg(&folder);
        ensure!(install.status().context("this test needs micromamba")?.success(), "cannot install SeaweedFS");
    }
    Ok(folder.join("bin/weed"))
}

#[test]
fn dropped_table_is_restored_from_s3_after_switchovers_and_a_power_cut() -> Result<()> {
    let server = seaweedfs()?;
    let db = boot(3, |lab| lab.with_console().bind(server, "/opt/weed"))?;
    let lab = &db.cluster.lab;
    let certificate = lab.sh_ok(Endpoint::Luci, S3_SERVER)?;
    let create = "echo s3.bucket.create -name backups | timeout 20 /opt/weed shell -master=127.0.0.1:9333 2>&1 | \
        grep -q 'created bucket\\|already exists' && curl -sk -o /dev/null https://10.77.0.201:9443";
    wait_for("the bucket", db.limit, || lab.sh_ok(Endpoint::Luci, create).ok())?;
    for host in 1..=3 {
        lab.put(host, "/etc/ssl/s3.crt", format!("{certificate}\n"), 0o644)?;
        db.sh(host, "echo 10.77.0.201 s3.test >> /etc/hosts")?;
    }
    let bucket = "repository=s3://backups/alpha endpoint=s3.test:9443 ca_file=/etc/ssl/s3.crt key_id=AK1";
    let dotted = bucket.replace("//backups", "//my.backups");
    refused(&db, 1, &format!("--setbackup db {dotted} secret={S3_SECRET}"), "refuses the dot in my.backups")?;
    refused(&db, 1, &format!("--setbackup db {bucket} secret=wrong"), "403")?;
    story(&db, &format!("{bucket} secret={S3_SECRET}"))?;
    let shown = db.sh(1, "cat /etc/cluster/cluster.conf; journalctl -u ricci -u rgmanager -u cluster-database-db")?;
    ensure!(!shown.contains(S3_SECRET), "the secret key is in cluster.conf or in a log");
    Ok(())
}

/// The nodes and the console's machine log in to each other as postgres.
pub(crate) fn trust_by_ssh(db: &DatabaseCluster) -> Result<()> {
    let lab = &db.cluster.lab;
    let key = lab.sh_ok(Endpoint::Luci, "ssh-keygen -q -t ed25519 -N '' -f /tmp/key && cat /tmp/key")?;
    let script = format!(
        "set -e; mkdir -p -m 700 ~postgres/.ssh; cd ~postgres/.ssh; umask 077; echo '{key}' > id_ed25519; \
        ssh-keygen -y -f id_ed25519 > authorized_keys; echo 'StrictHostKeyChecking accept-new' > config; \
        chown -R postgres: .; ssh-keygen -A; systemctl start ssh"
    );
    [Endpoint::Luci, Endpoint::Host(1), Endpoint::Host(2)]
        .into_iter()
        .try_for_each(|it| lab.sh_ok(it, &script).map(drop))?;
    lab.sh_ok(Endpoint::Luci, &format!("install -d -o postgres {FOLDER}")).map(drop)
}

#[test]
fn backups_on_a_host_over_ssh_report_their_failure_and_are_restored_on_fresh_nodes() -> Result<()> {
    let db = boot(2, LabOptions::with_console)?;
    let (lab, repository) = (&db.cluster.lab, format!("repository=ssh://postgres@10.77.0.201{FOLDER}"));
    trust_by_ssh(&db)?;
    ccs(&db, 1, "--setparameter db archive_command=/bin/true")?;
    refused(&db, 1, &format!("--setbackup db {repository}"), "already has an archive_command")?;
    let repository = format!("{repository} passphrase='canary $x #;= \\n 密'");
    ccs(&db, 1, &format!("--setbackup db {repository} replace_archive_command=yes"))?;
    let readable = lab.sh(Endpoint::Luci, &format!("grep -rLa ^Salted__ {FOLDER}"))?.stdout;
    ensure!(
        readable.lines().all(|file| file.contains("/bundle/") || file.ends_with(".tmp")),
        "not encrypted: {readable}"
    );
    ensure!(!db.sh(1, "cat /etc/cluster/cluster.conf; journalctl -u ricci -u rgmanager")?.contains("canary $x"));
    let primary = db.healthy()?;
    client(&db, "create table if not exists numbers (n bigint); insert into numbers values (1);")?;

    lab.sh_ok(Endpoint::Luci, "systemctl stop ssh")?;
    db.local(primary, "select pg_switch_wal();")?;
    refused(&db, 1, "--runbackup db", "Connection refused")?;
    wait_problem(&db, 1, "The last backup of db failed", true)?;
    wait_problem(&db, 1, "The WAL of db is not being archived", true)?;
    lab.sh_ok(Endpoint::Luci, "systemctl start ssh")?;
    client(&db, "insert into numbers values (2);")?;
    db.local(primary, "select pg_switch_wal();")?;
    ccs(&db, 1, "--runbackup db")?;
    wait_problem(&db, 1, " of db ", false)?;

    // The log of a tablespace that no backup has must not be replayed into the files of the running copy.
    [1, 2].into_iter().try_for_each(|host| db.sh(host, "install -d -o postgres /srv/space").map(drop))?;
    db.local(primary, "create tablespace space location '/srv/space'; alter table numbers set tablespace space;")?;
    let earlier = SystemTime::now() + Duration::from_millis(1);
    client(&db, "select pg_sleep(0.01); insert into numbers values (3);")?;
    db.wait_answer(3 - primary, "select count(*) from numbers;", "3")?;
    let files = "find /srv/space -type f -exec md5sum {} +";
    [primary, 3 - primary].into_iter().try_for_each(|host| db.local(host, "checkpoint;").map(drop))?;
    let present = db.sh(primary, files)?;
    ccs(&db, 1, &format!("--testrestore db node=node{primary} {}", time(earlier)?))?;
    ensure!(db.sh(primary, files)? == present, "the test has changed a tablespace in use");

    ccs(&db, 1, "--rmdatabase db")?;
    let plain = "systemctl is-active --quiet postgresql@$(ls /etc/postgresql)-main";
    db.explained(wait_for("the plain server", db.limit, || lab.sh_ok(Endpoint::Host(primary), plain).ok()))?;
    for host in [1, 2] {
        let wipe = format!(
            "test ! -e {DATA}/rgmanager.mark && systemctl stop postgresql@$(ls /etc/postgresql)-main && rm -r {DATA} /srv/space/*"
        );
        db.explained(wait_for("the release", db.limit, || lab.sh_ok(Endpoint::Host(host), &wipe).ok()))?;
    }
    ccs(&db, 1, "--adddatabase db type=postgresql address=10.77.0.83/24")?;
    let restore = format!("--restoredatabase db time=latest repository=ssh://postgres@10.77.0.201{FOLDER}");
    refused(&db, 1, &format!("{restore} passphrase=wrong"), "the passphrase is wrong. Enter the passphrase")?;
    refused(&db, 1, &restore, "needs its passphrase")?;
    refused(&db, 1, &format!("--setbackup db {repository}"), "contains the backups of a different database")?;
    let said = ccs(&db, 1, &format!("--restoredatabase db time=latest {repository}"))?;
    ensure!(said.contains("A client got an answer"), "{said}");
    for host in [1, 2] {
        ensure!(numbers(&db.local(host, POSTGRESQL.list)?) == BTreeSet::from([1, 2, 3]), "node{host} has other rows");
    }
    Ok(())
}

#[test]
fn archiving_over_ssh_continues_after_a_power_cut_during_a_push() -> Result<()> {
    // This push reads from a pipe, so it holds the lock on the repository host for as long as the writer waits.
    const STUCK_PUSH: &str = "set -e; mkfifo -m 666 /tmp/00000099.history
        systemd-run --quiet sh -c 'exec 3>/tmp/00000099.history; touch /run/pushing; sleep 600'
        systemd-run --quiet --uid=postgres sh -c \
            \"until pgbackrest --config=$(find /run -name pgbackrest.conf) --stanza=db \
                archive-push /tmp/00000099.history; do sleep 1; done\"
        timeout 60 sh -c 'until test -e /run/pushing; do sleep 0.2; done'";
    let db = boot(2, LabOptions::with_console)?;
    let lab = &db.cluster.lab;
    trust_by_ssh(&db)?;
    ccs(&db, 1, &format!("--setbackup db repository=ssh://postgres@10.77.0.201{FOLDER} test=off"))?;
    let primary = db.healthy()?;
    db.sh(primary, STUCK_PUSH)?;
    lab.power_off(primary)?;
    let cut = Instant::now();
    lab.sh_ok(Endpoint::Luci, "! flock --nonblock /tmp/pgbackrest/db-archive.lock true")?;

    client(&db, "create table if not exists numbers (n bigint); insert into numbers values (1);")?;
    let file = db.local(3 - primary, "select pg_walfile_name(pg_switch_wal());")?;
    let is_archived = format!("find {FOLDER}/archive -name '{}-*.zst' | grep .", file.trim());
    db.explained(wait_for("the archive", db.limit, || lab.sh_ok(Endpoint::Luci, &is_archived).ok()))?;
    println!("archived {:?} after the power cut", cut.elapsed());
    Ok(())
}

/// The lost primary has begun a timeline that the survivor does not know. Then a restore is undone by another one.
#[test]
fn archive_keeps_histories_apart_after_an_accepted_loss_and_a_restore() -> Result<()> {
    let (_folder, db) = boot_with_folder(2)?;
    db.sh(1, "install -d -o postgres /srv/own")?;
    db.sh(2, "install -d -o postgres /srv/own")?;
    refused(&db, 1, "--setbackup db repository=/srv/own", "is not the backup folder that the primary writes to")?;
    ccs(&db, 1, &format!("--setbackup db repository={FOLDER}"))?;
    let (lost, insert) = (db.healthy()?, |number: u64| client(&db, &format!("insert into numbers values ({number});")));
    let survivor = 3 - lost;
    client(&db, POSTGRESQL.create)?;
    insert(1)?;
    db.sh(lost, &format!("clusvcadm --standby node{survivor}"))?;
    db.wait(lost, "a stopped standby", |it| (it.copies[survivor - 1].role == CopyRole::Stopped).then_some(()))?;
    db.sh(lost, "clusvcadm -R db")?;
    insert(2)?;
    let between = SystemTime::now() + Duration::from_millis(1);
    client(&db, "select pg_sleep(0.01); insert into numbers values (3);")?;
    db.sh(lost, "clusvcadm -d db; systemctl stop rgmanager")?;
    db.cluster.lab.sh(Endpoint::Host(survivor), &format!("clusvcadm --unstandby node{survivor}; clusvcadm -e db"))?;
    let accepted = || db.cluster.lab.sh_ok(Endpoint::Host(survivor), "clusvcadm --accept-loss db").ok();
    db.explained(wait_for("the loss to be accepted", db.limit, accepted))?;
    insert(4)?;
    let rows = || Ok::<_, anyhow::Error>(Vec::from_iter(numbers(&client(&db, POSTGRESQL.list)?)));
    ensure!(rows()? == [1, 4]);
    let later = SystemTime::now() + Duration::from_millis(1);

    ccs(&db, survivor, &format!("--restoredatabase db {}", time(between)?))?;
    ensure!(rows()? == [1, 2], "{:?}", rows()?);
    ccs(&db, survivor, &format!("--restoredatabase db {}", time(later)?))?;
    ensure!(rows()? == [1, 4], "{:?}", rows()?);
    let older = "sed 's/ restored=\"[0-9]*\"//; s/config_version=\"/&9/' /etc/cluster/cluster.conf > /tmp/older";
    db.sh(survivor, older)?;
    refused(&db, survivor, "-f /tmp/older --setconf", "has been restored from a backup since this version")?;
    db.sh(lost, "systemctl start rgmanager")?;
    db.healthy()?;
    ensure!(numbers(&db.local(lost, POSTGRESQL.list)?) == BTreeSet::from([1, 4]));
    Ok(())
}

#[test]
fn hole_in_the_archive_is_followed_by_a_backup_and_closed_by_the_old_primary() -> Result<()> {
    let (_folder, db) = boot_with_folder(2)?;
    ccs(&db, 1, &format!("--setbackup db repository={FOLDER}"))?;
    let (old, lab) = (db.healthy()?, &db.cluster.lab);
    let last = |host| db.status(host).and_then(|status| status.backup()?.last.clone());
    let first = wait_for("the first backup", db.limit, || last(old))?;
    lab.put(old, "/usr/local/bin/pgbackrest", "#!/bin/sh\nexit 1\n", 0o755)?;
    client(&db, "create table if not exists numbers (n bigint); insert into numbers values (1);")?;
    let during = SystemTime::now() + Duration::from_millis(1);
    client(&db, "select pg_sleep(0.01); insert into numbers values (2);")?;
    let file = db.local(old, "select pg_walfile_name(pg_switch_wal());")?;
    db.local(old, "checkpoint; insert into numbers values (3);")?;
    db.wait_answer(3 - old, "select max(n) from numbers;", "3")?;
    db.local(3 - old, "checkpoint;")?;
    db.sh(3 - old, &format!("rm -f {DATA}/pg_wal/{file}"))?;
    db.switch_over(3 - old)?;
    db.healthy()?;
    wait_backup(&db, old, "a backup after the hole", |it| it.periods.len() == 2 && !it.has_hole)?;
    ensure!(last(old).is_some_and(|it| it != first));
    wait_problem(&db, old, &format!("node{old} would not be able to continue the backups of db"), true)?;

    db.sh(old, "rm /usr/local/bin/pgbackrest")?;
    let is_closed = || lab.sh_ok(Endpoint::Host(old), &format!("ls {FOLDER}/archive/db/*/*/{file}-*.zst")).ok();
    db.explained(wait_for("the missing file", db.limit, is_closed))?;
    ccs(&db, 1, &format!("--testrestore db {}", time(during)?))?;
    ensure!(ccs(&db, 1, "--lsbackups db")?.contains(&first.label));
    Ok(())
}

#[test]
fn lost_data_of_all_nodes_is_restored_with_and_without_the_roles_of_its_copies() -> Result<()> {
    let (_folder, db) = boot_with_folder(2)?;
    ccs(&db, 1, &format!("--setbackup db repository={FOLDER}"))?;
    db.healthy()?;
    client(&db, POSTGRESQL.create)?;
    // Without the roles, only cluster.conf records that the database has had data.
    for (number, also) in [(1, ""), (2, "/var/lib/cluster/databases")] {
        client(&db, &format!("insert into numbers values ({number});"))?;
        db.sh(1, "clusvcadm -d db")?;
        for host in [1, 2] {
            db.sh(host, &format!("systemctl stop rgmanager && rm -r {DATA} {also}"))?;
        }
        [1, 2].into_iter().try_for_each(|host| db.sh(host, "systemctl start rgmanager").map(drop))?;
        db.cluster.wait_members(1, &[1, 2], db.limit)?;
        if !also.is_empty() {
            db.sh(1, "! clusvcadm -e db")?;
            wait_problem(&db, 1, "no online node is known to have that data", true)?;
        }
        ccs(&db, 1, "--restoredatabase db time=latest node=node2")?;
        ensure!(numbers(&client(&db, POSTGRESQL.list)?) == (1..=number).collect(), "other rows were restored");
        db.healthy()?;
    }
    Ok(())
}
