//! The commands of docs/guides/upgrade-debian.md and docs/guides/upgrade-postgresql.md with the real apt, under the
//! writes of four clients.
//!
//! The story is long. With `HOLD=FILE`, its hosts stay after a failed stage and after the last one. Write the name of a
//! stage into that file to continue there, or `end`.

#![expect(clippy::print_stdout, reason = "the pauses are part of the result")]

use std::collections::BTreeSet;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use lab::archives::ARCHIVES;
use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};
use lab::database::{DatabaseCluster, Dialect, MARIADB, POSTGRESQL, Writer, numbers, query};
use lab::{Endpoint, HttpPoller, LabOptions, wait_for};
use model::status::CopyRole;

use crate::advice::commands_of;
use crate::backups::{ccs, client, time, trust_by_ssh, wait_backup, wait_problem};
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
const APT: &str = r#"APT::Get::Assume-Yes true; APT::Get::Download false; APT::Install-Recommends false;
Dpkg::Options { "--force-confold"; "--force-unsafe-io"; "--path-exclude=/usr/share/locale/*"; };"#;
/// Servers of other tests. Their upgrade would take minutes.
const UNUSED: &str = "apache2 haproxy keepalived ldirectord lvm2 mariadb-backup nfs-kernel-server open-iscsi samba smbclient \
    xfsprogs sbd";
/// As on the page.
const AGENTS: [&str; 2] = ["fence-agents-", "fence-agents-ipmilan"];
/// The machine of luci is the backup host.
const REPOSITORY: &str = "repository=ssh://postgres@10.77.0.201/mnt/backup";
/// Between two commits of a client.
const REST: Duration = Duration::from_millis(200);
const HOUR: Duration = Duration::from_secs(3600);
/// Unicode 16 has added letters to this range, so `lower` has other results on Debian 13.
const WORDS: &str = "create table words (word text primary key, name text collate \"en-x-icu\" unique); \
    insert into words select chr(n), chr(n) from generate_series(x'10d00'::int, x'10e00'::int) n; \
    create index on words (lower(word));";
const AMCHECK: &str =
    "runuser -u postgres -- /usr/lib/postgresql/15/bin/pg_amcheck --install-missing --heapallindexed app";

fn client_at(dialect: Dialect, address: &str) -> Vec<String> {
    (dialect.client)().iter().map(|word| word.replace(SERVICE_ADDRESS, address)).collect()
}

fn run_at(db: &DatabaseCluster, place: Endpoint, script: &str) -> Result<String> {
    println!("{place:?}: {script}");
    let words = ["env", "-C/", "HOME=/root", "DEBIAN_FRONTEND=noninteractive", "sh", "-ec", script];
    let done = db.cluster.lab.exec_within(HOUR, place, &words)?;
    ensure!(done.ok(), "{script}: {}{}", done.stdout, done.stderr);
    Ok(done.stdout)
}

fn run(db: &DatabaseCluster, host: usize, script: &str) -> Result<String> {
    run_at(db, Endpoint::Host(host), script)
}

/// A block of the guide for Debian. The hosts have no network.
fn debian_block(index: usize, host: usize) -> String {
    let update =
        format!("cp {ARCHIVES}/lists/*_* /var/lib/apt/lists; ln -sf {ARCHIVES}/new/*.deb /var/cache/apt/archives");
    let block = commands_of("upgrade-debian.md", "Upgrade the nodes").remove(index);
    block.replace("node2", &lab::host_name(host)).replace("apt update", &update)
}

/// Runs blocks of the guide for PostgreSQL: a host and an index for each. The way back follows the upgrade.
fn run_blocks(db: &DatabaseCluster, blocks: &[(usize, usize)]) -> Result<()> {
    let sections = ["Upgrade the database", "Go back"];
    let commands = sections.map(|heading| commands_of("upgrade-postgresql.md", heading)).concat();
    blocks.iter().try_for_each(|(host, index)| run(db, *host, &commands[*index]).map(drop))
}

fn wait_all_copies(db: &DatabaseCluster) -> Result<()> {
    let is_ready = |name| {
        db.cluster.service(1, name).and_then(|it| it.database).is_some_and(|it| {
            it.primary.is_some()
                && it.copies.iter().all(|copy| copy.can_take_over || it.primary.as_ref() == Some(&copy.node))
        })
    };
    db.explained(wait_for("all copies", db.limit, || DATABASES.iter().all(|it| is_ready(it.0)).then_some(())))
}

fn install(db: &DatabaseCluster) -> Result<()> {
    for host in [1, 2] {
        db.cluster.wait_members(host, &[1, 2], db.limit)?;
        run(db, host, "echo ricci:westos | chpasswd; echo en_US.UTF-8 UTF-8 >>/etc/locale.gen; locale-gen")?;
        run(db, host, &format!("apt-get autopurge -oAPT::AutoRemove::SuggestsImportant=0 {UNUSED}"))?;
        run(db, host, "systemctl enable ssh postgresql mariadb redis-server")?;
    }
    run(db, 1, "pg_dropcluster 15 main; pg_createcluster --locale en_US.UTF-8 -o temp_buffers=9MB 15 main")?;
    run(db, 1, "echo lock_timeout=8min >/etc/postgresql/15/main/conf.d/own.conf; chown postgres /mnt/backup")?;
    trust_by_ssh(db)
}

fn add_services(db: &DatabaseCluster) -> Result<()> {
    let services = DATABASES.map(|(name, address, it)| {
        it.service("").replace("\"db\"", &format!("\"{name}\"")).replace(SERVICE_ADDRESS, address)
    });
    db.cluster.lab.put(1, "/root/services.xml", format!("<rm>{}</rm>", services.concat()), 0o600)?;
    ccs(db, 1, "--apply /root/services.xml")?;
    wait_all_copies(db)?;
    ccs(db, 2, &format!("--addfromtemplate web template=nginx address={WEB}/24"))?;
    run(db, 1, "ccs --setparameter db work_mem=7MB; ccs --setaccess db 'host postgres app all reject'")?;
    client(db, WORDS)?;
    ccs(db, 1, &format!("--setbackup db {REPOSITORY}"))?;
    wait_problem(db, 1, "No problems", true)
}

fn rejoin(db: &DatabaseCluster, host: usize) -> Result<()> {
    let lab = &db.cluster.lab;
    let boot = lab.boot_id(host)?;
    drop(lab.sh(Endpoint::Host(host), "reboot"));
    wait_for("the boot", db.limit, || lab.boot_id(host).ok().filter(|it| *it != boot))?;
    wait_for("ricci", db.limit, || lab.sh_ok(Endpoint::Host(host), "ss -Hltn | grep :11111").ok())?;
    run(db, host, &debian_block(1, host))?;
    wait_all_copies(db)?;
    run(db, host, "grep ^13 /etc/debian_version; grep -a ^11 /var/lib/mysql/mariadb_upgrade_info").map(drop)
}

fn leave_node1(db: &DatabaseCluster) -> Result<()> {
    run(db, 1, "clusvcadm --standby node1")?;
    let has_left = |name| {
        let database = db.cluster.service(2, name).and_then(|it| it.database);
        database.is_some_and(|it| it.copies.iter().map(|copy| copy.role).eq([CopyRole::Stopped, CopyRole::Primary]))
    };
    db.explained(wait_for("the moves", db.limit, || DATABASES.iter().all(|it| has_left(it.0)).then_some(())))
}

/// The last old node returns from its standby without an upgrade.
fn old_copies_keep_their_data(db: &DatabaseCluster) -> Result<()> {
    wait_problem(db, 1, "node2 would not be able to continue the backups of db", true)?;
    for name in ["maria", "cache"] {
        run(
            db,
            1,
            &format!(
                "clusvcadm -r {name} -m node2 2>&1 | grep 'newer database version from which node1 could not replicate'"
            ),
        )?;
    }
    leave_node1(db)?;
    let term = db.status(2).map(|it| it.term);
    run(db, 1, "clusvcadm --unstandby node1")?;
    db.healthy()?;
    for name in ["maria", "cache"] {
        wait_problem(db, 2, &format!("The server version of {name} on node1 is too old"), true)?;
    }
    wait_problem(db, 2, "and this node 7.0; upgrade this node", true)?;
    ensure!(db.status(2).map(|it| it.term) == term, "PostgreSQL has returned to the former locales");
    let count = "REDISCLI_AUTH=$(cat /etc/cluster/secrets/db.user) redis-cli SCARD numbers";
    run(db, 1, &format!("[ $({count}) -gt 0 ]; [ $(mariadb -BNe 'select count(*) from app.numbers') -gt 0 ]")).map(drop)
}

fn reindex(db: &DatabaseCluster) -> Result<()> {
    wait_problem(db, 2, "ricci reindex db", true)?;
    let files = "select pg_relation_filenode(unnest('{words_pkey, words_lower_idx}'::regclass[]));";
    let before = numbers(&client(db, files)?);
    run(db, 1, "ricci reindex db 2>&1 | grep 'run the command there'")?;
    run(db, 2, "ricci reindex db 2>&1 | grep 'clusvcadm --standby node1'")?;
    leave_node1(db)?;
    run(db, 2, &format!("{AMCHECK} -t words 2>&1 | grep 'lacks matching index tuple'"))?;
    run(db, 2, &format!("{}\n{AMCHECK}; runuser -u postgres createdb later", debian_block(4, 2)))?;
    ensure!(before.len() == 2 && numbers(&client(db, files)?).is_disjoint(&before), "an index was not rebuilt");
    Ok(())
}

/// It gets only the new pgBackRest.
fn upgrade_backup_host(db: &DatabaseCluster) -> Result<()> {
    wait_problem(db, 2, "The WAL of db is not being archived", true)?;
    let block = debian_block(0, 2).replace(&format!("full-upgrade {}", AGENTS.join(" ")), "install pgbackrest");
    run_at(db, Endpoint::Luci, &Vec::from_iter(block.lines().filter(|line| line.contains("apt"))).join("\n"))?;
    wait_problem(db, 2, "The WAL of db is not being archived", false)
}

struct Story {
    /// While Debian is upgraded.
    clients: Option<(Vec<Writer>, HttpPoller)>,
    /// Before PostgreSQL is upgraded: its rows, and the hash of the password.
    kept: (BTreeSet<u64>, String),
    db: DatabaseCluster,
}

impl Story {
    fn start_clients(&mut self) -> Result<()> {
        let (lab, limit) = (&self.db.cluster.lab, self.db.limit);
        let writers = DATABASES.iter().map(|(_, address, it)| Writer::start_at(lab, *it, address, REST, limit));
        let browser = lab.poll_http_one_by_one(format!("{WEB}:80").parse()?, "/", Duration::from_secs(1))?;
        self.clients = Some((writers.collect::<Result<_>>()?, browser));
        Ok(())
    }

    fn judge_clients(&mut self) -> Result<()> {
        let ((writers, browser), db) = (self.clients.take().context("no client runs")?, &self.db);
        browser.wait_page(SystemTime::now(), db.limit, |page| !page.is_empty())?;
        println!("web: longest pause {:.1?}", lab::longest_gap(&browser.finish()));
        for (writer, (name, _, dialect)) in writers.into_iter().zip(DATABASES) {
            let (pause, commits) = (writer.gap(UNIX_EPOCH, db.limit)?, writer.finish()?);
            println!("{name}: longest pause {pause:.1?}, {} commits", commits.len());
            let stored = numbers(&query(&db.cluster.lab, &dialect, dialect.list)?);
            ensure!(stored.is_superset(&commits), "{name} has lost the commits {:?}", &commits - &stored);
        }
        ensure!(db.cluster.fencings()?.is_empty(), "a node was fenced");
        wait_problem(db, 1, "No problems", true)?;
        // A backup of the former pgBackRest, with the WAL of both.
        ccs(db, 1, "--testrestore db").map(drop)
    }

    fn password(&self) -> Result<String> {
        self.db.local(1, "select rolpassword from pg_authid where rolname = 'app';")
    }

    fn check_whole(&self, version: &str) -> Result<()> {
        let settings = client(&self.db, "show work_mem; show temp_buffers; show lock_timeout; show server_version;")?;
        ensure!(settings.starts_with(&format!("7MB\n9MB\n8min\n{version}.")), "{settings}");
        let refusal = format!("{:?}", query(&self.db.cluster.lab, &POSTGRESQL, "\\c postgres"));
        ensure!(refusal.contains("rejects connection"), "the access rule is gone: {refusal}");
        ensure!(self.password()? == self.kept.1, "the password was set anew");
        self.db.check_kept(&self.kept.0)
    }

    fn upgrade_postgresql(&mut self) -> Result<()> {
        let db = &self.db;
        if db.healthy()? != 1 {
            db.switch_over(1)?;
            db.healthy()?;
        }
        self.kept = (numbers(&client(db, POSTGRESQL.list)?), self.password()?);
        let writer = Writer::start_at(&db.cluster.lab, POSTGRESQL, SERVICE_ADDRESS, REST, db.limit)?;
        run_blocks(db, &[(2, 0), (1, 1), (1, 2)])?;
        println!("15 to 17: pause {:.1?}", db.explained(writer.gap(UNIX_EPOCH, db.limit))?);
        run_blocks(db, &[(db.healthy()?, 3)])?;
        db.verify(writer)?;
        self.check_whole("17")
    }

    fn fail_over(&mut self) -> Result<()> {
        let db = &self.db;
        let writer = Writer::start_at(&db.cluster.lab, POSTGRESQL, SERVICE_ADDRESS, REST, db.limit)?;
        let primary = db.healthy()?;
        let since = db.cluster.lab.power_off(primary)?;
        println!("failover: pause {:.1?}", db.explained(writer.gap(since, db.limit))?);
        db.cluster.lab.restore(primary)?;
        wait_all_copies(db)?;
        db.verify(writer).map(drop)
    }

    fn restore(&mut self) -> Result<()> {
        let (db, before) = (&self.db, time(SystemTime::now())?);
        client(db, "drop table numbers;")?;
        ccs(db, 1, &format!("--restoredatabase db {before} node=node1"))?;
        run(db, db.healthy()?, &AMCHECK.replace("15", "17"))?;
        self.check_whole("17")?;
        wait_problem(db, 1, "No problems", true)
    }

    fn go_back(&mut self) -> Result<()> {
        let db = &self.db;
        run_blocks(db, &[(1, 4), (1, 5), (2, 5), (1, 6)])?;
        self.check_whole("15")?;
        wait_problem(db, 1, "clusvcadm --discard db -m node2", true)?;
        run_blocks(db, &[(1, 7)])?;
        db.healthy()?;
        wait_backup(db, 1, "the former repository", |it| it.last.is_some() && !it.has_hole)?;
        wait_problem(db, 1, "No problems", true)?;
        ccs(db, 1, "--testrestore db").map(drop)
    }
}

type Stage = (&'static str, fn(&mut Story) -> Result<()>);

const STAGES: &[Stage] = &[
    ("install", |it| install(&it.db)),
    ("services", |it| add_services(&it.db)),
    ("clients", Story::start_clients),
    ("upgrade-node2", |it| run(&it.db, 2, &debian_block(0, 2)).map(drop)),
    ("rejoin-node2", |it| rejoin(&it.db, 2)),
    ("old-copies", |it| old_copies_keep_their_data(&it.db)),
    ("reindex", |it| reindex(&it.db)),
    ("backup-host", |it| upgrade_backup_host(&it.db)),
    ("upgrade-node1", |it| run(&it.db, 1, &debian_block(0, 1)).map(drop)),
    ("rejoin-node1", |it| rejoin(&it.db, 1)),
    ("commits", Story::judge_clients),
    ("postgresql-17", Story::upgrade_postgresql),
    ("failover", Story::fail_over),
    ("restore", Story::restore),
    ("way-back", Story::go_back),
];

/// The stage that the file of `HOLD` names.
fn chosen_stage(result: &Result<()>) -> Option<usize> {
    let file = std::env::var("HOLD").ok()?;
    println!("{result:?}\nwaiting for {file}");
    let name = wait_for(&file, HOUR, || std::fs::read_to_string(&file).ok().filter(|it| !it.is_empty())).ok()?;
    std::fs::remove_file(file).ok()?;
    STAGES.iter().position(|stage| stage.0 == name.trim())
}

#[test]
#[ignore = "over ten minutes; `cargo xtask test --all` runs it"]
fn debian_and_postgresql_are_upgraded_as_documented() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let hosts = LabOptions::hosts(2).with_console().with_next_release(&AGENTS)?.share(folder.path(), "/mnt/backup");
    let options = ClusterOptions { rm: String::new(), token_ms: 10_000, ..POSTGRESQL.options(2) };
    let cluster = Cluster::boot_named(options, |_| hosts)?;
    let db = DatabaseCluster { limit: Duration::from_secs(300), ..DatabaseCluster::new(cluster, POSTGRESQL) };
    for place in [Endpoint::Host(1), Endpoint::Host(2), Endpoint::Luci] {
        run_at(&db, place, &format!("echo '{APT}' >/etc/apt/apt.conf.d/99test"))?;
    }
    let (mut story, begun) = (Story { clients: None, kept: Default::default(), db }, Instant::now());
    let (mut next, mut verdict) = (Some(0), Ok(()));
    while let Some(first) = next {
        let result = STAGES[first..].iter().try_for_each(|(name, stage)| {
            println!("== {name} at {:.0?} in {}", begun.elapsed(), story.db.cluster.lab.name());
            stage(&mut story).context(*name)
        });
        next = chosen_stage(&result);
        verdict = verdict.and(result);
    }
    verdict
}
