//! The longest time without a commit for a writer at the service's address, when a node or server of a replicated
//! PostgreSQL fails. Three hosts, default timeouts, for rgmanager and for Patroni.

use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result};
use clap::Args;
use lab::cluster::{Cluster, SERVICE_ADDRESS};
use lab::database::{POSTGRESQL, Replicated, Writer, numbers, postgresql_login, postgresql_program, query};
use lab::{Lab, Place};

use crate::patroni::{self, Patroni};
use crate::phases::spread;

pub(crate) const LIMIT: Duration = Duration::from_secs(300);
/// One unit of pgbench's scale.
const SCALE_MB: u64 = 15;

const POWER: &str = "primary off";
const RETURN: &str = "its boot -> standby again";
const HANG: &str = "primary hangs";
const KILL: &str = "server killed";
const SWITCHOVER: &str = "switchover";
const STANDBY: &str = "one of two standbys off";

/// The same replication beside that of the cluster, on port 5433. The argument is the primary.
const BY_HAND: &str = r#"
cd /; bin=$(ls -d /usr/lib/postgresql/*/bin); data=/var/lib/postgresql/by-hand
as() { runuser -u postgres -- "$@"; }
if [ "$(hostname)" = "$0" ]; then
    as $bin/initdb -D $data --locale=C.UTF-8
    echo "host all,replication all all trust" >> $data/pg_hba.conf
    printf '%s\n' "port=5433" "listen_addresses='*'" wal_log_hints=on ssl=on \
        "ssl_cert_file='/etc/ssl/certs/ssl-cert-snakeoil.pem'" "ssl_key_file='/etc/ssl/private/ssl-cert-snakeoil.key'" \
        "synchronous_standby_names='ANY 1 (*)'" >> $data/postgresql.conf
else
    as $bin/pg_basebackup -D $data -R -c fast -C -S "$(hostname)" -d "host=$0 port=5433 sslmode=require"
fi
systemd-run --uid=postgres --service-type=notify $bin/postgres -D $data
"#;

#[derive(Args)]
pub(crate) struct Wanted {
    /// Runs per kind of failure.
    #[arg(long, default_value_t = 5)]
    runs: usize,
    /// The size of the data.
    #[arg(long, default_value_t = 1000)]
    megabytes: u64,
    /// Leave Patroni out although it is installed.
    #[arg(long)]
    without_patroni: bool,
    /// Measure only Patroni.
    #[arg(long, conflicts_with = "without_patroni")]
    only_patroni: bool,
    /// Measure only the commits per second.
    #[arg(long, conflicts_with = "only_patroni")]
    only_throughput: bool,
}

/// A manager of the database.
pub(crate) trait Suite {
    fn lab(&self) -> &Lab;
    /// Waits until both standbys stream. Returns the primary, and a standby that confirms commits.
    fn settled(&self) -> Result<(usize, usize)>;
    fn switch(&self, to: usize) -> Result<()>;
}

impl Suite for Replicated {
    fn lab(&self) -> &Lab {
        &self.cluster.lab
    }

    fn settled(&self) -> Result<(usize, usize)> {
        let primary = self.healthy()?;
        Ok((primary, 1 + primary % 3))
    }

    fn switch(&self, to: usize) -> Result<()> {
        self.switch_over(to)
    }
}

type Times = BTreeMap<&'static str, Vec<f64>>;

pub(crate) fn measure(wanted: &Wanted) -> Result<()> {
    if wanted.only_throughput {
        return throughput(&boot()?, wanted.runs);
    }
    println!(
        "PostgreSQL with {} MB on 3 hosts; default timeouts, except power_wait=0; one commit per 10 ms.",
        wanted.megabytes
    );
    let mut columns = Vec::new();
    if !wanted.only_patroni {
        let db = boot()?;
        let ready = |primary| db.cluster.wait_watched(primary, LIMIT);
        columns.push(("ours", db.explained(gaps(&db, wanted, ready))?));
        throughput(&db, wanted.runs)?;
    }
    if !wanted.without_patroni {
        match patroni::installed() {
            true => columns.push(("Patroni", gaps(&Patroni::boot()?, wanted, |_| Ok(()))?)),
            false => println!("The hosts have no Patroni to compare with; use: cargo xtask bench database"),
        }
    }
    println!("\nSeconds without a commit, min / median / max of {}. No acknowledged commit was lost.", wanted.runs);
    println!("{:<28}{}", "", columns.iter().map(|(name, _)| format!("{name:<28}")).collect::<String>());
    for row in [POWER, HANG, KILL, SWITCHOVER, STANDBY, RETURN] {
        let cell = |(_, times): &(&str, Times)| format!("{:<28}", spread(times.get(row).cloned().unwrap_or_default()));
        println!("{row:<28}{}", columns.iter().map(cell).collect::<String>());
    }
    Ok(())
}

fn boot() -> Result<Replicated> {
    let mut options = POSTGRESQL.options(3);
    options.fence_extra = vec![" action=\"off\"".to_owned(); 3];
    Ok(Replicated { cluster: Cluster::boot(options)?, dialect: POSTGRESQL, limit: LIMIT })
}

fn pgbench(lab: &Lab, login: &str, options: &str) -> Result<String> {
    let program = postgresql_program("pgbench");
    let words: Vec<&str> = std::iter::once(program.as_str()).chain(options.split(' ')).chain([login]).collect();
    let done = lab.exec_within(LIMIT * 4, Place::Client, &words)?;
    anyhow::ensure!(done.ok(), "pgbench {options}: {}", done.stderr);
    Ok(done.stdout)
}

/// `ready` waits until a failure of this host is detected as it would be after a long time.
fn gaps(suite: &impl Suite, wanted: &Wanted, ready: impl Fn(usize) -> Result<()>) -> Result<Times> {
    let (lab, mut times) = (suite.lab(), Times::new());
    suite.settled()?;
    let writer = Writer::start(lab, POSTGRESQL, LIMIT)?;
    let scale = (wanted.megabytes / SCALE_MB).max(1);
    pgbench(lab, &postgresql_login(SERVICE_ADDRESS, 5432), &format!("-i -I dtGvp -s {scale}"))?;
    // Otherwise the first failure would measure the replay of this load.
    lab.sh_ok(Place::Host(suite.settled()?.0), "cd /; runuser -u postgres -- psql -c checkpoint")?;
    for run in 1..=wanted.runs {
        for fault in [SWITCHOVER, KILL, STANDBY, POWER, HANG] {
            let (primary, standby) = suite.settled()?;
            let victim = if fault == STANDBY { standby } else { primary };
            ready(victim)?;
            writer.wait_commit(SystemTime::now(), LIMIT)?;
            let since = SystemTime::now();
            match fault {
                SWITCHOVER => suite.switch(standby),
                KILL => lab.sh_ok(Place::Host(primary), POSTGRESQL.kill).map(drop),
                HANG => lab.hang(victim).map(drop),
                _ => lab.power_off(victim).map(drop),
            }?;
            if fault == STANDBY {
                // The gap can also come when the manager notices the loss.
                std::thread::sleep(Duration::from_secs(5));
            }
            let gap = writer.gap(since, LIMIT).with_context(|| format!("run {run}: {fault}"))?.as_secs_f64();
            println!("  run {run}, {fault}: {gap:.3}");
            times.entry(fault).or_default().push(gap);
            if fault == HANG && lab.is_up(victim) {
                lab.power_off(victim)?;
            }
            lab.restore(victim)?;
            if fault == POWER {
                let booted = Instant::now();
                suite.settled()?;
                times.entry(RETURN).or_default().push(booted.elapsed().as_secs_f64());
            }
        }
    }
    suite.settled()?;
    let acknowledged = writer.finish()?;
    let lost = acknowledged.difference(&numbers(&query(lab, &POSTGRESQL, POSTGRESQL.list)?)).count();
    anyhow::ensure!(lost == 0, "lost data: {lost} acknowledged commits");
    Ok(times)
}

/// Commits per second, in turns with the same replication set up by hand on the same hosts.
fn throughput(db: &Replicated, runs: usize) -> Result<()> {
    let (lab, primary) = (&db.cluster.lab, db.healthy()?);
    let name = lab::host_name(primary);
    for host in std::iter::once(primary).chain(db.cluster.others(primary)) {
        let done = lab.exec_within(LIMIT, Place::Host(host), &["sh", "-ec", BY_HAND, &name])?;
        anyhow::ensure!(done.ok(), "node{host}: {}", done.stderr);
    }
    let logins =
        [postgresql_login(SERVICE_ADDRESS, 5432), format!("host={name} port=5433 user=postgres sslmode=disable")];
    let mut rates = [Vec::new(), Vec::new()];
    logins.iter().try_for_each(|login| pgbench(lab, login, "-i -s 2").map(drop))?;
    for run in 0..runs {
        for index in [run % 2, 1 - run % 2] {
            let output = pgbench(lab, &logins[index], "-N -c 4 -T 8")?;
            let rate =
                output.lines().find_map(|line| line.strip_prefix("tps = ")?.split(' ').next()?.parse::<f64>().ok());
            rates[index].push(rate.context("pgbench printed no rate")?);
        }
    }
    let [ours, by_hand] = rates.map(spread);
    println!("Commits per second (pgbench -N, 4 clients), min / median / max: ours {ours}, by hand {by_hand}");
    Ok(())
}
