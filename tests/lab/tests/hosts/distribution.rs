//! The commands of docs/operating/distribution.md with the real apt, under the writes of four clients.

#![expect(clippy::print_stdout, reason = "the pauses are part of the result")]

use std::time::{Duration, SystemTime};

use anyhow::{Result, ensure};
use lab::archives::ARCHIVES;
use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};
use lab::database::{Dialect, MARIADB, POSTGRESQL, Replicated, Writer, numbers, query};
use lab::{LabOptions, Place, wait_for};

use crate::advice::commands_of;
use crate::backups::{ccs, client, time, wait_problem};
use crate::redis::REDIS;

const WEB: &str = "10.77.0.84";
/// The service, its address, and its client. That of Redis continues without a standby.
const DATABASES: [(&str, &str, Dialect); 3] = [
    ("db", SERVICE_ADDRESS, POSTGRESQL),
    ("maria", "10.77.0.85", Dialect { client: || client_at(MARIADB, "10.77.0.85"), ..MARIADB }),
    (
        "cache",
        "10.77.0.86",
        Dialect {
            client: || client_at(REDIS, "10.77.0.86"),
            insert: |it| format!("SADD numbers {it}\nECHO {it}"),
            ..REDIS
        },
    ),
];
/// It takes the default answers, and finds the archives in its cache.
const APT: &str = "APT::Get::Assume-Yes true; APT::Get::Download false; APT::Install-Recommends false;\n\
    Dpkg::Options { --force-confold; --force-unsafe-io; };\n";
/// Unicode 15 has added letters to this range.
const WORDS: &str = "create table words (word text primary key, name text collate \"en-x-icu\" unique); \
    insert into words select chr(n), chr(n) from generate_series(x'1df00'::int, x'1e100'::int) n; \
    create index on words (lower(word));";
const AMCHECK: &str =
    "runuser -u postgres -- /usr/lib/postgresql/15/bin/pg_amcheck --install-missing --heapallindexed app";

fn client_at(dialect: Dialect, address: &str) -> Vec<String> {
    (dialect.client)().iter().map(|word| word.replace(SERVICE_ADDRESS, address)).collect()
}

fn run(db: &Replicated, host: usize, script: &str) -> Result<String> {
    println!("node{host}: {script}");
    let words = ["env", "-C/", "HOME=/root", "DEBIAN_FRONTEND=noninteractive", "sh", "-ec", script];
    let done = db.cluster.lab.exec_within(Duration::from_secs(3600), Place::Host(host), &words)?;
    ensure!(done.ok(), "{script}: {}{}", done.stdout, done.stderr);
    Ok(done.stdout)
}

fn wait_all_copies(db: &Replicated) -> Result<()> {
    let is_ready = |name| {
        db.cluster.service(1, name).and_then(|it| it.database).is_some_and(|it| {
            it.primary.is_some()
                && it.copies.iter().all(|copy| copy.can_take_over || it.primary.as_ref() == Some(&copy.node))
        })
    };
    db.explained(wait_for("all copies", db.limit, || DATABASES.iter().all(|it| is_ready(it.0)).then_some(())))
}

fn set_up(db: &Replicated) -> Result<()> {
    for host in [1, 2] {
        db.cluster.wait_members(host, &[1, 2], db.limit)?;
        run(db, host, "echo ricci:westos | chpasswd; echo en_US.UTF-8 UTF-8 >>/etc/locale.gen; locale-gen")?;
    }
    run(
        db,
        1,
        "pg_dropcluster 15 main; pg_createcluster --locale en_US.UTF-8 -o temp_buffers=9MB 15 main; chown postgres /mnt/backup",
    )?;
    let services = DATABASES.map(|(name, address, it)| {
        it.service("").replace("\"db\"", &format!("\"{name}\"")).replace(SERVICE_ADDRESS, address)
    });
    db.cluster.lab.put(1, "/root/services.xml", format!("<rm>{}</rm>", services.concat()), 0o600)?;
    ccs(db, 1, "--apply /root/services.xml")?;
    wait_all_copies(db)?;
    ccs(db, 2, &format!("--addfromtemplate web template=nginx address={WEB}/24"))?;
    run(db, 1, "ccs --setparameter db work_mem=7MB; ccs --setaccess db 'host postgres app all reject'")?;
    ccs(db, 1, "--setbackup db repository=/mnt/backup")?;
    client(db, WORDS)?;
    wait_problem(db, 1, "No problems", true)
}

fn upgrade_node(db: &Replicated, host: usize, commands: &[String]) -> Result<()> {
    let (lab, name) = (&db.cluster.lab, lab::host_name(host));
    let update =
        format!("cp {ARCHIVES}/lists/*_* /var/lib/apt/lists; ln -s {ARCHIVES}/new/*.deb /var/cache/apt/archives");
    run(db, host, &commands[0].replace("node2", &name).replace("apt update", &update))?;
    let boot = lab.boot_id(host)?;
    drop(lab.sh(Place::Host(host), "reboot"));
    wait_for("the boot", db.limit, || lab.boot_id(host).ok().filter(|it| *it != boot))?;
    wait_for("ricci", db.limit, || lab.sh_ok(Place::Host(host), "ss -Hltn | grep :11111").ok())?;
    run(db, host, &commands[1].replace("node2", &name))?;
    wait_all_copies(db)?;
    run(db, host, "grep ^13 /etc/debian_version; grep -a ^11 /var/lib/mysql/mariadb_upgrade_info").map(drop)
}

/// The last old node returns from its standby without an upgrade.
fn old_copies_keep_their_data(db: &Replicated) -> Result<()> {
    for name in ["maria", "cache"] {
        run(db, 1, &format!("clusvcadm -r {name} -m node2 2>&1 | grep 'node1 could not follow the newer server'"))?;
    }
    run(db, 1, "clusvcadm --standby node1; clusvcadm --unstandby node1")?;
    for name in ["maria", "cache"] {
        wait_problem(db, 2, &format!("The server of {name} on node1 is too old"), true)?;
    }
    wait_problem(db, 2, "and this node 7.0; upgrade this node", true)?;
    let count = "REDISCLI_AUTH=$(cat /etc/cluster/secrets/db.user) redis-cli SCARD numbers";
    run(db, 1, &format!("[ $({count}) -gt 0 ]; [ $(mariadb -BNe 'select count(*) from app.numbers') -gt 0 ]")).map(drop)
}

fn upgrade_debian(db: &Replicated) -> Result<()> {
    let (lab, commands, begun) = (&db.cluster.lab, commands_of("distribution.md", "Debian 12"), SystemTime::now());
    let writers = DATABASES.iter().map(|(_, address, it)| Writer::start_at(lab, *it, address, db.limit));
    let writers = writers.collect::<Result<Vec<_>>>()?;
    let browser = lab.poll_http_one_by_one(format!("{WEB}:80").parse()?, "/", Duration::from_secs(1))?;
    upgrade_node(db, 2, &commands)?;
    old_copies_keep_their_data(db)?;
    upgrade_node(db, 1, &commands)?;
    wait_problem(db, 1, "ricci reindex db", true)?;
    let primary = db.healthy()?;
    let indexes = || {
        client(db, "select pg_relation_filenode(indexrelid) from pg_index where indexrelid::regclass::text in ('words_pkey', 'words_lower_idx');").map(|it| numbers(&it))
    };
    let before = indexes()?;
    run(db, 3 - primary, "ricci reindex db 2>&1 | grep 'run the command there'")?;
    run(db, primary, &format!("{}\n{AMCHECK}; runuser -u postgres createdb later", commands[2]))?;
    wait_problem(db, 1, "No problems", true)?;
    ensure!(before.len() == 2 && indexes()?.is_disjoint(&before), "an index was not rebuilt");
    println!("web: longest pause {:.1?}", lab::longest_gap(&browser.finish()));
    for (writer, (name, _, dialect)) in writers.into_iter().zip(DATABASES) {
        let (pause, commits) = (writer.gap(begun, db.limit)?, writer.finish()?);
        println!("{name}: longest pause {pause:.1?}, {} commits", commits.len());
        ensure!(numbers(&query(lab, &dialect, dialect.list)?).is_superset(&commits), "{name} has lost commits");
    }
    ensure!(db.cluster.fencings()?.is_empty(), "a node was fenced");
    Ok(())
}

fn upgrade_postgresql(db: &Replicated) -> Result<()> {
    let (commands, rows) = (commands_of("distribution.md", "PostgreSQL 15"), numbers(&client(db, POSTGRESQL.list)?));
    let is_whole = |version: &str| {
        let settings = client(db, "show work_mem; show temp_buffers; show server_version;")?;
        ensure!(settings.starts_with(&format!("7MB\n9MB\n{version}.")), "{settings}");
        ensure!(query(&db.cluster.lab, &POSTGRESQL, "\\c postgres").is_err(), "the access rule is gone");
        db.check_kept(&rows)
    };
    if db.healthy()? != 1 {
        db.switch_over(1)?;
        db.healthy()?;
    }
    let (writer, begun) = (db.writer()?, SystemTime::now());
    [(1, 0), (2, 1), (1, 2)].into_iter().try_for_each(|(host, at)| run(db, host, &commands[at]).map(drop))?;
    println!("15 to 17: pause {:.1?}", writer.gap(begun, db.limit)?);
    run(db, db.healthy()?, &commands[3])?;
    db.cluster.lab.power_off(db.healthy()?)?;
    writer.wait_commit(SystemTime::now(), db.limit)?;
    wait_all_copies(db)?;
    db.verify(writer)?;
    let before = time(SystemTime::now())?;
    client(db, "drop table numbers;")?;
    ccs(db, 1, &format!("--restoredatabase db {before} node=node1"))?;
    is_whole("17")?;
    run(db, db.healthy()?, &AMCHECK.replace("15", "17"))?;
    wait_problem(db, 1, "No problems", true)?;

    run(db, db.healthy()?, &commands[4])?;
    [(1, 5), (2, 5), (1, 6)].into_iter().try_for_each(|(host, at)| run(db, host, &commands[at]).map(drop))?;
    is_whole("15")?;
    wait_problem(db, 1, "clusvcadm --discard db -m node2", true)?;
    run(db, 1, "clusvcadm --discard db -m node2")?;
    wait_problem(db, 1, "No problems", true)
}

#[test]
#[ignore = "over ten minutes; `cargo xtask test --all` runs it"]
fn debian_and_postgresql_are_upgraded_as_documented() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let hosts = LabOptions::hosts(2).with_next_release()?.share(folder.path(), "/mnt/backup");
    let options = ClusterOptions { rm: String::new(), token_ms: 10_000, ..POSTGRESQL.options(2) };
    let cluster = Cluster::boot_named(options, |_| hosts.file("/etc/apt/apt.conf.d/99test", APT, 0o644))?;
    let db = Replicated { limit: Duration::from_secs(300), ..Replicated::new(cluster, POSTGRESQL) };
    set_up(&db)?;
    upgrade_debian(&db)?;
    upgrade_postgresql(&db)
}
