//! A restore of PostgreSQL to a point in time, beside one with pgBackRest by hand.

use std::time::{Duration, Instant, SystemTime};

use anyhow::{Result, ensure};
use lab::cluster::{Cluster, ClusterOptions};
use lab::database::{DatabaseCluster, POSTGRESQL};
use lab::{Endpoint, LabOptions, wait_for};

const LIMIT: Duration = Duration::from_secs(1800);
const CCS: &str = "HOME=/root ccs -h node1 -p westos";
const FOLDER: &str = "/srv/backup";

/// Restores up to the time `$1`, and commits.
const BY_HAND: &str = r#"set -e; cd; PATH=$(echo /usr/lib/postgresql/*/bin):$PATH
pgbackrest --config=/run/cluster/databases/db/pgbackrest.conf --stanza=db --pg1-path="$PWD/hand" \
    --type=time --target="$1" --target-action=promote restore
printf "port = 5999\nhot_standby = off\n" > hand/postgresql.conf; echo 'local all all peer' > hand/pg_hba.conf
pg_ctl -D hand -l hand.log start
until psql -p 5999 -c 'create table first ()' 2> /dev/null; do pg_ctl -D hand status; sleep 0.1; done
pg_ctl -D hand -m immediate stop"#;

#[derive(clap::Args)]
pub(crate) struct RestoreBenchOptions {
    /// Sizes of the database.
    #[arg(long, value_delimiter = ',', default_values_t = [200, 2000])]
    megabytes: Vec<u64>,
}

fn run(db: &DatabaseCluster, host: usize, words: &[&str]) -> Result<()> {
    let done = db.cluster.lab.exec_within(LIMIT, Endpoint::Host(host), words)?;
    ensure!(done.ok(), "{words:?}: {}{}", done.stdout, done.stderr);
    Ok(())
}

pub(crate) fn measure(wanted: &RestoreBenchOptions) -> Result<()> {
    wanted.megabytes.iter().try_for_each(|megabytes| compare(*megabytes))
}

fn compare(megabytes: u64) -> Result<()> {
    let (folder, options) = (tempfile::tempdir()?, ClusterOptions { token_ms: 10_000, ..POSTGRESQL.options(2) });
    let cluster = Cluster::boot_named(options, |hosts| LabOptions::hosts(hosts).share(folder.path(), FOLDER))?;
    let db = DatabaseCluster { limit: LIMIT, ..DatabaseCluster::new(cluster, POSTGRESQL) };
    let primary = db.healthy()?;
    for host in [1, 2] {
        db.sh(host, &format!("echo ricci:westos | chpasswd; chown postgres: {FOLDER}"))?;
    }
    // One unit of the scale is 15 MB.
    run(
        &db,
        primary,
        &["runuser", "-u", "postgres", "--", "pgbench", "-iq", "-s", &megabytes.div_ceil(15).to_string()],
    )?;
    run(&db, 1, &["sh", "-c", &format!("{CCS} --setbackup db repository={FOLDER} test=off")])?;
    let (primary, writer) = (db.healthy()?, db.writer()?);
    let time = db.local(primary, "select clock_timestamp() from pg_sleep(2);")?;
    let file = db.local(primary, "create table later (); select pg_walfile_name(pg_switch_wal());")?;
    let lab = &db.cluster.lab;
    wait_for("the archive", LIMIT, || {
        lab.sh_ok(Endpoint::Host(1), &format!("ls {FOLDER}/archive/db/*/*/{file}-*.zst")).ok()
    })?;

    let begun = Instant::now();
    run(&db, primary, &["runuser", "-u", "postgres", "--", "sh", "-c", BY_HAND, "sh", &time])?;
    let by_hand = begun.elapsed().as_secs_f64();
    db.sh(primary, "rm -r ~postgres/hand")?;

    let since = SystemTime::now();
    run(&db, 1, &["sh", "-c", &format!("{CCS} --restoredatabase db time='{time}'")])?;
    let outage = writer.gap(since, LIMIT)?.as_secs_f64();
    let ours = writer.end_of_gap(since).unwrap_or(since).duration_since(since)?.as_secs_f64();
    println!(
        "{megabytes} MB: first commit after {ours:.1} s, by hand {by_hand:.1} s, ratio {:.2}; outage {outage:.1} s",
        ours / by_hand
    );
    Ok(())
}
