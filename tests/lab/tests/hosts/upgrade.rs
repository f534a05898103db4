//! The upgrade of a cluster that the previous release has created, with the commands of `docs/guides/upgrades.md`.

#![expect(clippy::print_stdout, reason = "the counts and pauses are results")]

use std::net::SocketAddrV4;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, bail, ensure};
use lab::cluster::{Cluster, SERVICE_ADDRESS, released_daemon};
use lab::database::{DatabaseCluster, PASSWORD, POSTGRESQL, USER, numbers};
use lab::{Endpoint, HttpPoller, Lab, LabOptions, host_name, longest_wait, wait_for};

use crate::backups::{DATA, FOLDER, ccs, client, run_long, time, wait_backup};
use crate::installation::{Publisher, RUNS_INSTALLED, add_repository, commands, remove_product};
use crate::restores::{back_up, expect_rows, insert, wait_sh};
use crate::service_files::{SITE, site};

const GUIDE: &str = "docs/guides/upgrades.md";
const HOSTS: [usize; 3] = [1, 2, 3];
/// It runs both services during the upgrade, and then loses its power.
const OWNER: usize = 1;
const WEB_ADDRESS: &str = "10.77.0.81";
const LIMIT: Duration = Duration::from_secs(240);
/// An HTTP request that takes longer has failed.
const PATIENCE: Duration = Duration::from_secs(5);
/// The first row is in the backup, and the second only in the archived WAL. The writer does not reach these numbers.
const EARLY_ROWS: [u64; 2] = [1_000_001, 1_000_002];
const LAST_EDIT: &str = "upgraded";

/// The blocks of commands on the page.
struct Guide {
    check_problems: String,
    write_archive: String,
    install: String,
    reload: String,
    verify: String,
}

impl Guide {
    fn read() -> Result<Self> {
        let sections = ["Before you begin", "Upgrade the nodes"].into_iter();
        let blocks = sections.flat_map(|heading| commands(GUIDE, heading));
        let scripts = Vec::from_iter(blocks.map(|lines| format!("set -e; exec 2>&1\n{}", lines.join("\n"))));
        match <[String; 5]>::try_from(scripts) {
            Ok([check_problems, write_archive, install, reload, verify]) => {
                Ok(Self { check_problems, write_archive, install, reload, verify })
            }
            Err(scripts) => bail!("{GUIDE} has other commands than this test expects: {scripts:#?}"),
        }
    }
}

#[test]
fn cluster_of_release_62508c84_is_upgraded_by_the_manual_without_a_restart_or_a_lost_commit() -> Result<()> {
    let (guide, publisher, repository) = (Guide::read()?, Publisher::new(), tempfile::tempdir()?);
    publisher.release_build(2);
    let package = released_daemon("62508c84")?.with_file_name("ricci.deb");
    let hosts = LabOptions::hosts(HOSTS.len()).bind(package, "/opt/ricci.deb").share(repository.path(), FOLDER);
    let cluster = Cluster { lab: Lab::create(hosts)?, options: POSTGRESQL.options(HOSTS.len()) };
    let db = DatabaseCluster { limit: LIMIT, ..DatabaseCluster::new(cluster, POSTGRESQL) };
    let _server = publisher.serve(&db.cluster.lab);
    story(&db, &guide).with_context(|| db.cluster.lab.evidence())
}

fn story(db: &DatabaseCluster, guide: &Guide) -> Result<()> {
    let lab = &db.cluster.lab;
    create_cluster(db)?;
    add_services(db)?;
    let watches = [lab.watch_address(SERVICE_ADDRESS.parse()?), lab.watch_address(WEB_ADDRESS.parse()?)];
    insert(db, EARLY_ROWS[0])?;
    back_up(db, &format!("--setbackup db repository={FOLDER}"))?;
    wait_backup(db, 1, "the first test restore", |backup| backup.tested.is_some())?;
    let before_upgrade = insert(db, EARLY_ROWS[1])?;

    upgrade_under_load(db, guide)?;

    // The first restore replays the WAL that both releases have archived.
    let all_rows = Vec::from_iter(numbers(&client(db, POSTGRESQL.list)?));
    let after_upgrade = time(SystemTime::now())?;
    client(db, "drop table numbers;")?;
    for (moment, rows) in [(after_upgrade, &all_rows[..]), (before_upgrade, &EARLY_ROWS[..])] {
        ccs(db, 1, &format!("--restoredatabase db {moment}"))?;
        expect_rows(db, rows)?;
        wait_backup(db, 1, "the backup after the restore", |backup| backup.next > backup.checked)?;
    }

    pull_plug(db)?;
    watches.into_iter().try_for_each(|watch| watch.finish().map(drop))
}

/// Installs the previous release on empty hosts. Watchdogs are the only fence method.
fn create_cluster(db: &DatabaseCluster) -> Result<()> {
    for host in HOSTS {
        remove_product(&db.cluster.lab, host);
        run_long(db, host, "dpkg -i /opt/ricci.deb && echo ricci:westos | chpasswd && mkdir /mnt/safe", true)?;
        add_repository(&db.cluster.lab, host);
        wait_sh(db, host, "curl -sk --noproxy '*' https://localhost:11111/")?;
    }
    run_long(db, 1, "ccs -p westos --setup prod nodes=node1,node2,node3 2>&1", true)?;
    // A busy machine must not look like a failed node.
    ccs(db, 1, "--settotem token=10000")?;
    ccs(db, 1, "--addwatchdog timeout=15")?;
    wait_armed(db)
}

fn add_services(db: &DatabaseCluster) -> Result<()> {
    ccs(db, 1, &format!("--adddatabase db type=postgresql address={SERVICE_ADDRESS}/24 clients=10.77.0.0/24"))?;
    let account =
        format!("-c \"create role {USER} login password '{PASSWORD}'\" -c 'create database {USER} owner {USER}'");
    db.sh(db.healthy()?, &format!("cd /; chown postgres: {FOLDER} && runuser -u postgres -- psql {account}"))?;

    db.sh(1, &site("created"))?;
    ccs(
        db,
        1,
        &format!("--addfromtemplate web template=nginx address={WEB_ADDRESS}/24 files=proposed files_from=node1"),
    )
    .map(drop)
}

fn upgrade_under_load(db: &DatabaseCluster, guide: &Guide) -> Result<()> {
    // Turning on the backups has restarted the database, and may have moved it.
    gather_services(db)?;
    let (began, writer, browser) = (SystemTime::now(), db.writer()?, browse(db)?);
    let before = processes(db)?;
    let counts = ["(nginx)", "(postgres)", "(corosync)"].map(|name| before.matches(name).count());
    ensure!(counts == [1, 3, 3], "{before}");

    wait_command(db, &guide.check_problems)?;
    run_long(db, 1, &guide.write_archive, true)?;

    // An old owner copies an edit to a new node, then a new owner to an old node.
    for (host, edit) in [(2, "old-owner"), (OWNER, "new-owner"), (3, LAST_EDIT)] {
        run_long(db, host, &guide.install, true)?;
        db.sh(host, &format!("! {RUNS_INSTALLED}"))?;
        run_long(db, host, &guide.reload, true)?;
        db.sh(host, RUNS_INSTALLED)?;
        if edit == LAST_EDIT {
            let said = run_long(db, host, &guide.verify, true)?;
            ensure!(said.starts_with("No problem found"), "{said}");
        }
        edit_site(db, edit)?;
        writer.wait_commit(SystemTime::now(), LIMIT)?;
    }
    wait_command(db, &guide.check_problems)?;

    let after = processes(db)?;
    ensure!(after == before, "before the upgrade:\n{before}after it:\n{after}");
    let answers = browser.finish();
    let failed = Vec::from_iter(answers.iter().filter(|answer| answer.page() != Some(&host_name(OWNER))));
    ensure!(failed.is_empty(), "{} requests failed, the first: {:?}", failed.len(), failed[0]);
    let (took, pause) = (began.elapsed()?, writer.gap(began, LIMIT)?);
    println!("upgrade: {took:.0?}, {} requests, the slowest {:.2?}", answers.len(), longest_wait(&answers));
    println!("upgrade: {} commits, the longest pause {pause:.2?}", db.verify(writer)?);
    Ok(())
}

fn pull_plug(db: &DatabaseCluster) -> Result<()> {
    gather_services(db)?;
    wait_armed(db)?;
    let (writer, browser) = (db.writer()?, browse(db)?);
    let pulled = db.cluster.lab.pull_plug(OWNER)?;
    let answer = browser.wait_page(pulled, LIMIT, |page| page != host_name(OWNER))?;
    expect_site(db, LAST_EDIT)?;
    let pause = writer.gap(pulled, LIMIT)?;
    let acknowledged = writer.finish()?;
    db.check_kept(&acknowledged)?;
    let fenced = format!("node{OWNER} was fenced by its watchdog");
    ensure!(db.cluster.others(OWNER).into_iter().any(|host| db.cluster.log(host).contains(&fenced)));
    let resets = db.cluster.resets()?;
    ensure!(resets.is_empty(), "{resets:?}");
    let outage = answer.ended.duration_since(pulled)?;
    println!("pulled plug: no page for {outage:.1?}, no commit for {pause:.1?}, {} commits", acknowledged.len());
    Ok(())
}

/// Moves both services to `OWNER`, unless they run there.
fn gather_services(db: &DatabaseCluster) -> Result<()> {
    db.healthy()?;
    for service in ["db", "web"] {
        if db.cluster.owner(OWNER, service) != Some(OWNER) {
            db.sh(OWNER, &format!("clusvcadm -r {service} -m node{OWNER}"))?;
        }
        db.cluster.wait_owner(OWNER, service, OWNER, LIMIT)?;
    }
    db.healthy().map(drop)
}

/// Repeats a command on node1 until it succeeds. The last attempt shows its output.
fn wait_command(db: &DatabaseCluster, script: &str) -> Result<()> {
    wait_sh(db, 1, script).or_else(|_| run_long(db, 1, script, true)).map(drop)
}

fn wait_armed(db: &DatabaseCluster) -> Result<()> {
    let are_armed = format!("test $(clustat -l | grep -c 'Watchdog of .*timeout') = {}", HOSTS.len());
    HOSTS.into_iter().try_for_each(|host| wait_sh(db, host, &are_armed).map(drop))
}

/// Returns when the client has received its first page.
fn browse(db: &DatabaseCluster) -> Result<HttpPoller> {
    let browser = db.cluster.lab.poll_http_one_by_one(SocketAddrV4::new(WEB_ADDRESS.parse()?, 80), "/", PATIENCE)?;
    browser.wait_page(SystemTime::now(), LIMIT, |_| true)?;
    Ok(browser)
}

/// The boot ID of each host, and the PID, name and start time of nginx's master, the postmaster and corosync.
fn processes(db: &DatabaseCluster) -> Result<String> {
    let pids = format!("$(pgrep -f '^nginx: master') $(head -n 1 {DATA}/postmaster.pid) $(pidof corosync)");
    let script = format!("for pid in {pids}; do cut -d ' ' -f 1,2,22 /proc/$pid/stat; done");
    let of_host =
        |host| anyhow::Ok(format!("node{host}, boot {}\n{}", db.cluster.lab.boot_id(host)?, db.sh(host, &script)?));
    HOSTS.into_iter().map(of_host).collect()
}

/// Edits a synchronized file on the owner, and waits until the other nodes have tested and kept the edit.
fn edit_site(db: &DatabaseCluster, word: &str) -> Result<()> {
    let began = SystemTime::now();
    db.sh(OWNER, &format!("{} && systemctl reload nginx", site(word)))?;
    expect_site(db, word)?;
    for host in db.cluster.others(OWNER) {
        wait_sh(db, host, &format!("grep {word} {SITE} && test ! -e /var/lib/cluster/files/*/change.json"))?;
    }
    println!("the edit {word} is on all nodes after {:.0?}", began.elapsed()?);
    Ok(())
}

fn expect_site(db: &DatabaseCluster, word: &str) -> Result<()> {
    let fetch = format!("curl -s -m 2 --noproxy '*' {WEB_ADDRESS}:81");
    wait_for(word, LIMIT, || db.cluster.lab.sh_ok(Endpoint::Client, &fetch).ok().filter(|page| page == word)).map(drop)
}
