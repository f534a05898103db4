//! A replicated PostgreSQL on nodes whose glibc reports different versions. `distribution` has a real upgrade.

use anyhow::{Result, ensure};
use lab::database::DatabaseCluster;

use crate::backups::{boot, client, run_long, wait_problem};

/// Restarts the copy of a standby with a glibc that reports this version.
fn set_glibc(db: &DatabaseCluster, host: usize, version: &str) -> Result<()> {
    let patch = format!(r"s/(?<!_)\Q$(getconf GNU_LIBC_VERSION | cut -c7-)\E(?=\0)/{version}/g");
    db.sh(host, &format!("clusvcadm --standby node{host} && perl -0777 -pi -e \"{patch}\" /usr/lib/*/libc.so.6"))?;
    db.sh(host, "while systemctl -q is-active cluster-database-db; do sleep 1; done")?;
    db.sh(host, &format!("clusvcadm --unstandby node{host}"))?;
    db.wait(host, "the new version", |it| (it.copies[host - 1].figures.locale_versions == [version]).then_some(()))?;
    db.healthy().map(drop)
}

#[test]
fn writes_under_other_locales_stay_a_problem_until_the_reindex() -> Result<()> {
    let db = boot(2, |lab| lab)?;
    let (new, old) = db.healthy().map(|primary| (primary, 3 - primary))?;
    for host in [1, 2] {
        db.sh(host, "localedef --no-archive -i en_US -f UTF-8 en_US.UTF-8")?;
    }
    client(&db, "create collation us (locale = 'en_US.UTF-8'); create table words (word text collate us unique);")?;
    let version = client(&db, "select collversion from pg_collation where collname = 'us';")?;
    set_glibc(&db, old, "2.19")?;
    db.wait(new, "the survey", |it| it.copies[new - 1].figures.locale_versions.first().map(drop))?;
    ensure!(run_long(&db, new, "ricci reindex db 2>&1", false)?.contains(&format!("clusvcadm --standby node{old}")));

    db.cluster.lab.power_off(new)?;
    db.wait_copies(&[old])?;
    client(&db, "insert into words values ('a') on conflict do nothing;")?;
    db.cluster.lab.restore(new)?;
    db.healthy()?;
    db.switch_over(new)?;
    db.healthy()?;
    // From here on, PostgreSQL itself finds no difference on any node.
    set_glibc(&db, old, version.trim())?;
    wait_problem(&db, new, "version 2.19 of the collation us", true)?;
    wait_problem(&db, new, "can miss rows", true)?;
    db.local(new, "create database closed allow_connections false;")?;
    ensure!(run_long(&db, new, "ricci reindex db 2>&1", false)?.contains("the indexes of closed"));
    db.local(new, "alter database closed allow_connections true;")?;
    let file = || client(&db, "select pg_relation_filenode('words_word_key');");
    let before = file()?;
    run_long(&db, new, "ricci reindex db", true)?;
    ensure!(file()? != before, "the index was not rebuilt");
    wait_problem(&db, new, "is missing something that", false)
}
