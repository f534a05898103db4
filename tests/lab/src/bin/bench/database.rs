//! The longest time without a commit for a writer at the service's address, when a node or server of a replicated
//! database fails, and what clients with kept connections notice. rgmanager and three set-ups of Patroni run side by
//! side on three hosts each, and fail in turns.

use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result};
use clap::{Args, ValueEnum};
use lab::cluster::{Cluster, Fencing, SERVICE_ADDRESS};
use lab::database::{
    DatabaseCluster, Dialect, MARIADB, NAME, POSTGRESQL, Writer, numbers, postgresql_login, postgresql_program, query,
};
use lab::kept_clients::{Client, PgBouncer, create_table};
use lab::{Endpoint, Lab, LabOptions};

use crate::clients::{ClientOptions, ClientTable, Figures};
use crate::patroni::Patroni;
use crate::peers::{Peer, Peers};
use crate::phases::spread;
use crate::promotion::{self, PHASES};
use crate::releases::Releases;

pub(crate) const LIMIT: Duration = Duration::from_secs(300);
/// One unit of pgbench's scale.
const SCALE_MB: u64 = 15;

const RETURN: &str = "its boot -> standby again";

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum DatabaseFault {
    /// The primary is off, and its BMC reports that.
    Power,
    /// The primary and its BMC lose power. All nodes get a watchdog, which is rgmanager's second fence method.
    Plug,
    /// The primary hangs.
    Hang,
    /// The server of the primary is killed.
    Kill,
    /// A standby becomes the primary on request.
    Switchover,
    /// A standby that confirms commits is off.
    Standby,
}

impl DatabaseFault {
    fn text(self) -> &'static str {
        match self {
            Self::Power => "primary off",
            Self::Plug => "primary and its BMC off",
            Self::Hang => "primary hangs",
            Self::Kill => "server killed",
            Self::Switchover => "switchover",
            Self::Standby => "one of two standbys off",
        }
    }

    fn rows(self) -> Vec<&'static str> {
        match self {
            Self::Power => [&[self.text()][..], &PHASES, &[RETURN]].concat(),
            _ => vec![self.text()],
        }
    }
}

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
pub(crate) struct DatabaseOptions {
    /// The kinds of failure.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "switchover,kill,standby,power,hang")]
    fault: Vec<DatabaseFault>,
    #[command(flatten)]
    releases: Releases,
    /// Runs per kind of failure.
    #[arg(long, default_value_t = 5)]
    runs: usize,
    /// The size of the data.
    #[arg(long, default_value_t = 1000)]
    megabytes: u64,
    #[command(flatten)]
    peers: Peers,
    #[command(flatten)]
    clients: ClientOptions,
    /// Measure an empty MariaDB instead of PostgreSQL, without a comparison.
    #[arg(long, conflicts_with = "megabytes")]
    mariadb: bool,
    /// Measure the commits per second instead.
    #[arg(long, conflicts_with_all = ["only", "mariadb"])]
    only_throughput: bool,
}

impl DatabaseOptions {
    fn dialect(&self) -> Dialect {
        if self.mariadb { MARIADB } else { POSTGRESQL }
    }

    fn kept_clients(&self) -> Vec<Client> {
        if self.mariadb { Client::of_mariadb(SERVICE_ADDRESS) } else { Client::of_postgresql(SERVICE_ADDRESS) }
    }
}

/// A manager of the database.
pub(crate) trait Suite {
    fn lab(&self) -> &Lab;
    /// Waits until both standbys stream. Returns the primary, and a standby that confirms commits.
    fn settled(&self) -> Result<(usize, usize)>;
    fn switch(&self, to: usize) -> Result<()>;
    /// Waits until a failure of this host is detected as it would be after a long time.
    fn wait_watched(&self, _host: usize) -> Result<()> {
        Ok(())
    }
    /// Waits until every new connection reaches the primary.
    fn wait_routed(&self) -> Result<()> {
        Ok(())
    }
    /// The seconds of the [`PHASES`] after a power cut of the primary, if the logs show them.
    fn phases(&self, _lost: usize, _failure: SystemTime, _commit: SystemTime) -> Result<Vec<f64>> {
        Ok(Vec::new())
    }
}

impl Suite for DatabaseCluster {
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

    fn wait_watched(&self, host: usize) -> Result<()> {
        self.cluster.wait_watched(host, LIMIT)
    }

    fn phases(&self, lost: usize, failure: SystemTime, commit: SystemTime) -> Result<Vec<f64>> {
        if self.dialect.kind != POSTGRESQL.kind {
            return Ok(Vec::new());
        }
        promotion::phases(self, lost, failure, commit)
    }
}

type Times = BTreeMap<&'static str, Vec<f64>>;

pub(crate) fn measure(wanted: &DatabaseOptions) -> Result<()> {
    if wanted.only_throughput {
        return throughput(&boot(LabOptions::hosts(3), POSTGRESQL, false)?, wanted.runs);
    }
    anyhow::ensure!(wanted.clients.waiting == 0, "--waiting needs a web server; use: bench failover");
    let server = if wanted.mariadb { "MariaDB".to_owned() } else { format!("PostgreSQL with {} MB", wanted.megabytes) };
    println!("{server} on 3 hosts; in turns; one commit per 10 ms.");
    let mut clients = ClientTable::default();
    let columns = take_turns(&boot_all(wanted)?, wanted, &mut clients)?;
    println!("\nSeconds without a commit, min / median / max of {}. No acknowledged commit was lost.", wanted.runs);
    println!("{:<28}{}", "", columns.iter().map(|(name, _)| format!("{name:<28}")).collect::<String>());
    for row in wanted.fault.iter().flat_map(|fault| fault.rows()) {
        let cell = |(_, times): &(&str, Times)| format!("{:<28}", spread(times.get(row).cloned().unwrap_or_default()));
        println!("{row:<28}{}", columns.iter().map(cell).collect::<String>());
    }
    clients.print();
    Ok(())
}

fn boot_all(wanted: &DatabaseOptions) -> Result<Vec<(&str, Box<dyn Suite>)>> {
    let has_watchdogs = wanted.fault.contains(&DatabaseFault::Plug);
    let offered = [Peer::Ours, Peer::Patroni, Peer::PatroniTuned, Peer::PatroniHaproxy];
    let mut suites: Vec<(&str, Box<dyn Suite>)> = Vec::new();
    for peer in wanted.peers.among(if wanted.mariadb { &offered[..1] } else { &offered })? {
        let patroni = || Patroni::boot(peer, has_watchdogs).map(Box::new);
        match peer {
            Peer::Patroni => suites.push(("Patroni", patroni()?)),
            Peer::PatroniTuned => suites.push(("Patroni, tuned", patroni()?)),
            Peer::PatroniHaproxy => suites.push(("Patroni with HAProxy", patroni()?)),
            _ => {
                for (name, lab) in wanted.releases.labs(3)? {
                    let db = boot(lab, wanted.dialect(), has_watchdogs)?;
                    if !wanted.mariadb {
                        add_pooler(name, &db)?;
                    }
                    suites.push((name, Box::new(db)));
                }
            }
        }
    }
    Ok(suites)
}

fn boot(lab: LabOptions, dialect: Dialect, has_watchdogs: bool) -> Result<DatabaseCluster> {
    let mut options = dialect.options(3);
    options.power_wait_s = None;
    if has_watchdogs {
        options.fencing = Fencing::Both;
    }
    Ok(DatabaseCluster { cluster: Cluster::boot_named(options, |_| lab)?, dialect, limit: LIMIT })
}

/// Lets the cluster pause the clients' PgBouncer. Earlier releases lack the command, and are measured without it.
fn add_pooler(name: &str, db: &DatabaseCluster) -> Result<()> {
    db.healthy()?;
    let _pooler = PgBouncer::start(db.lab())?;
    (1..=3).try_for_each(|host| db.sh(host, "echo ricci:westos | chpasswd").map(drop))?;
    let options = PgBouncer::ccs_options(&Endpoint::Client.address().to_string());
    let done = db.lab().sh(Endpoint::Host(1), &format!("ccs -h node1 -p westos --addpooler {NAME} {options} 2>&1"))?;
    if !done.ok() {
        println!("{name} does not pause PgBouncer: {}", done.stdout.lines().next().unwrap_or_default());
    }
    Ok(())
}

fn pgbench(lab: &Lab, login: &str, options: &str) -> Result<String> {
    let program = postgresql_program("pgbench");
    let words: Vec<&str> = std::iter::once(program.as_str()).chain(options.split(' ')).chain([login]).collect();
    let done = lab.exec_within(LIMIT * 4, Endpoint::Client, &words)?;
    anyhow::ensure!(done.ok(), "pgbench {options}: {}", done.stderr);
    Ok(done.stdout)
}

fn take_turns<'a>(
    suites: &[(&'a str, Box<dyn Suite>)],
    wanted: &DatabaseOptions,
    clients: &mut ClientTable,
) -> Result<Vec<(&'a str, Times)>> {
    let writers = suites.iter().map(|(_, suite)| fill(suite.as_ref(), wanted)).collect::<Result<Vec<_>>>()?;
    let mut columns = Vec::from_iter(suites.iter().map(|(name, _)| (*name, Times::new())));
    for run in 1..=wanted.runs {
        for &fault in &wanted.fault {
            for (((name, suite), writer), (_, times)) in suites.iter().zip(&writers).zip(&mut columns) {
                let turn = format!("run {run} of {name}, {}", fault.text());
                let Outage { rows, figures, commit } =
                    fail(suite.as_ref(), writer, fault, wanted).context(turn.clone())?;
                clients.add_outage(&format!("{}: {name}", fault.text()), figures, Some(commit));
                println!("  {turn}: {:.3}", rows[0].1);
                for (row, seconds) in rows {
                    times.entry(row).or_default().push(seconds);
                }
            }
        }
    }
    for ((name, suite), writer) in suites.iter().zip(writers) {
        suite.settled()?;
        suite.wait_routed()?;
        let acknowledged = writer.finish()?;
        let stored = numbers(&query(suite.lab(), &wanted.dialect(), wanted.dialect().list)?);
        let lost = acknowledged.difference(&stored).count();
        anyhow::ensure!(lost == 0, "lost data: {lost} acknowledged commits of {name}");
    }
    Ok(columns)
}

/// Loads the data, and starts the client that commits.
fn fill(suite: &dyn Suite, wanted: &DatabaseOptions) -> Result<Writer> {
    let (lab, scale) = (suite.lab(), (wanted.megabytes / SCALE_MB).max(1));
    suite.settled()?;
    suite.wait_routed()?;
    let writer = Writer::start(lab, wanted.dialect(), LIMIT)?;
    create_table(lab, &wanted.dialect())?;
    if wanted.mariadb {
        return Ok(writer);
    }
    pgbench(lab, &postgresql_login(SERVICE_ADDRESS, 5432), &format!("-i -I dtGvp -s {scale}"))?;
    // Otherwise the first failure would measure the replay of this load.
    lab.sh_ok(Endpoint::Host(suite.settled()?.0), "cd /; runuser -u postgres -- psql -c checkpoint")?;
    Ok(writer)
}

/// The results of one fault.
struct Outage {
    /// The seconds for the rows of this fault, first those without a commit.
    rows: Vec<(&'static str, f64)>,
    figures: Figures,
    /// The writer's first commit afterwards.
    commit: SystemTime,
}

fn fail(suite: &dyn Suite, writer: &Writer, fault: DatabaseFault, wanted: &DatabaseOptions) -> Result<Outage> {
    let (lab, (primary, standby)) = (suite.lab(), suite.settled()?);
    let victim = if fault == DatabaseFault::Standby { standby } else { primary };
    suite.wait_watched(victim)?;
    suite.wait_routed()?;
    writer.wait_commit(SystemTime::now(), LIMIT)?;
    let observation = wanted.clients.start(lab, &wanted.kept_clients())?;
    let since = SystemTime::now();
    match fault {
        DatabaseFault::Switchover => suite.switch(standby),
        DatabaseFault::Kill => lab.sh_ok(Endpoint::Host(primary), wanted.dialect().kill).map(drop),
        DatabaseFault::Hang => lab.hang(victim).map(drop),
        DatabaseFault::Plug => lab.pull_plug(victim).map(drop),
        DatabaseFault::Power | DatabaseFault::Standby => lab.power_off(victim).map(drop),
    }?;
    if fault == DatabaseFault::Standby {
        // The gap can also come when the manager notices the loss.
        std::thread::sleep(Duration::from_secs(5));
    }
    let gap = writer.gap(since, LIMIT)?.as_secs_f64();
    let commit = writer.end_of_gap(since).context("the writer has no commit")?;
    // A fence agent boots the host at once, so its return cannot be measured after the wait for stuck workers.
    let (returned, figures) = std::thread::scope(|scope| {
        let clients = scope.spawn(|| observation.after_failure(since));
        (restore(suite, victim, fault), clients.join())
    });
    let (returned, figures) = (returned?, figures.ok().context("a thread panicked")??);
    let mut rows = vec![(fault.text(), gap)];
    if fault == DatabaseFault::Power {
        rows.push((RETURN, returned.as_secs_f64()));
        rows.extend(PHASES.into_iter().zip(suite.phases(victim, since, commit)?));
    }
    Ok(Outage { rows, figures, commit })
}

/// Returns the time from the boot of the host until the cluster is whole.
fn restore(suite: &dyn Suite, host: usize, fault: DatabaseFault) -> Result<Duration> {
    let lab = suite.lab();
    if fault == DatabaseFault::Hang && lab.is_up(host) {
        lab.power_off(host)?;
    }
    lab.restore(host)?;
    let booted = Instant::now();
    suite.settled()?;
    Ok(booted.elapsed())
}

/// Commits per second, in turns with the same replication set up by hand on the same hosts.
fn throughput(db: &DatabaseCluster, runs: usize) -> Result<()> {
    let (lab, primary) = (&db.cluster.lab, db.healthy()?);
    let name = lab::host_name(primary);
    for host in std::iter::once(primary).chain(db.cluster.others(primary)) {
        let done = lab.exec_within(LIMIT, Endpoint::Host(host), &["sh", "-ec", BY_HAND, &name])?;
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
