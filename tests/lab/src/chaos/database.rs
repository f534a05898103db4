//! Random faults on three hosts with a replicated database and two writers.
//!
//! After every round, the database must return to full health and have every acknowledged commit. At the end, all
//! copies must be equal. Every third round begins with a habit of administrators; only a deleted folder may need a
//! command.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use model::status::{CopyRole, CopyStatus};

use super::{FORMING, HOSTS, Report, SeededRng};
use crate::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};
use crate::database::{DatabaseCluster, Dialect, NAME, POSTGRESQL};
use crate::{BackgroundCommand, Endpoint, Nic, host_name, wait_for};

/// A round can end with a new copy of the data.
const RECOVERED: Duration = Duration::from_secs(180);

/// Injects faults for the given time. `say` receives one line per round.
pub fn run(dialect: Dialect, seed: u64, time: Duration, mut say: impl FnMut(&str)) -> Result<Report> {
    let logical = if dialect.kind == POSTGRESQL.kind { "<setting name=\"wal_level\" value=\"logical\"/>" } else { "" };
    let rm = dialect.service(logical);
    let cluster = Cluster::boot(ClusterOptions { two_links: true, rm, ..dialect.options(HOSTS) })?;
    let db = DatabaseCluster { cluster, dialect, limit: RECOVERED };
    let (lab, mut primary) = (&db.cluster.lab, db.healthy()?);
    let watch = lab.watch_address(SERVICE_ADDRESS.parse()?);
    let (first, second) = (db.writer()?, db.writer()?);
    let (began, mut chance, mut report) = (Instant::now(), SeededRng { seed, drawn: 0 }, Report::default());
    while began.elapsed() < time {
        report.rounds += 1;
        let (mut story, mut clients, mut commands) = (Vec::new(), Vec::new(), Vec::new());
        let mut faults = 1 + chance.below(3);
        if report.rounds % 3 == 1 {
            let habits = if dialect.kind == POSTGRESQL.kind { &HABITS[..] } else { &HABITS[..4] };
            let kind = habits[(report.rounds as usize / 3 + (seed % 60) as usize) % habits.len()];
            let host = db.cluster.others(primary)[chance.below(HOSTS - 1)];
            indulge(&db, kind, (primary, host), &mut clients).with_context(|| format!("seed {seed}: {kind}"))?;
            *report.faults.entry(kind).or_default() += 1;
            story.push(kind.to_owned());
            faults = 1;
        }
        for _ in 0..faults {
            // Half of the faults hit the node that was the primary. Injection can fail on a host that is being fenced.
            let host = if chance.below(2) == 0 { primary } else { chance.host() };
            if let Ok(kind) = strike(&db, host, chance.below(FAULTS.len()), &mut commands) {
                *report.faults.entry(kind).or_default() += 1;
                story.push(format!("{}: {kind}", host_name(host)));
            }
            // The next fault often comes in the middle of the failover.
            match chance.below(2) {
                0 => std::thread::sleep(Duration::from_millis(chance.below(800) as u64)),
                _ => chance.pause(),
            }
        }
        let story = story.join(", ");
        let repair = || {
            lab.heal().ok()?;
            (1..=HOSTS).try_for_each(|host| lab.restore(host).map(drop)).ok()
        };
        wait_for("the repair", FORMING, repair)?;
        let repaired = Instant::now();
        let mut check = || {
            if story.starts_with(LONG_TRANSACTION) {
                // It would keep a standby closed to queries.
                drop(db.local(
                    primary,
                    "select pg_terminate_backend(pid) from pg_stat_activity where wait_event = 'PgSleep';",
                ));
            }
            wait_struck(&db, &mut commands)?;
            // The status can be older than the last fault, but these commits cannot.
            let now = std::time::SystemTime::now();
            db.explained(first.wait_commit(now, RECOVERED).and_then(|()| second.wait_commit(now, RECOVERED)))?;
            if story.starts_with(DELETED_FOLDER) && discard_if_asked(&db)? {
                say("      a copy needed the command --discard");
            }
            primary = db.healthy()?;
            db.check_kept(&(&first.acknowledged() | &second.acknowledged()))?;
            ensure!(watch.overlaps().is_empty(), "two owners: {:?}", watch.overlaps());
            Ok(())
        };
        check().with_context(|| {
            format!("seed {seed}, round {}: {story}\n{}", report.rounds, lab.events().unwrap_or_default())
        })?;
        let took = repaired.elapsed().as_secs_f64();
        report.recoveries.push(took);
        say(&format!("{:>4}  {story}; healthy {took:.1} s after the repair", report.rounds));
    }
    let of_first = first.finish()?;
    db.check_kept(&of_first)?;
    say(&format!("{} acknowledged commits are on every copy", of_first.len() + db.verify(second)?));
    Ok(report)
}

/// Waits until all faults have taken effect. A command on a hanging host runs only after the repair.
fn wait_struck(db: &DatabaseCluster, commands: &mut [BackgroundCommand]) -> Result<()> {
    commands.iter_mut().try_for_each(|command| db.explained(command.wait(RECOVERED)).map(drop))?;
    let stays_up =
        |host| db.cluster.lab.sh_ok(Endpoint::Host(host), "! systemctl list-jobs | grep reboot.target").is_ok();
    db.explained(wait_for("the end of reboots", RECOVERED, || (1..=HOSTS).all(stays_up).then_some(())))
}

/// A server that starts or stops while its folder is emptied leaves files there. The cluster deletes no unknown files,
/// and asks for a command. Returns whether it did.
fn discard_if_asked(db: &DatabaseCluster) -> Result<bool> {
    let asking = db.wait(1, "copies that stream or ask for a command", |status| {
        let works = |copy: &&CopyStatus| matches!(copy.role, CopyRole::Primary | CopyRole::Streaming);
        match status.copies.iter().find(|copy| !works(copy)) {
            Some(copy) => (copy.role == CopyRole::NeedsDiscard).then(|| Some(copy.node.clone())),
            None => Some(None),
        }
    })?;
    asking.map_or(Ok(false), |node| db.sh(1, &format!("clusvcadm --discard {NAME} -m {node}")).map(|_| true))
}

const FAULTS: [&str; 14] = [
    "power cut",
    "power cut",
    "power cut of two",
    "power cut of all",
    "hang",
    "partition",
    "server killed",
    "server killed",
    "rgmanager killed",
    "rgmanager reloaded",
    "corosync killed",
    "reboot",
    "switchover",
    "switchover",
];

const DELETED_FOLDER: &str = "deleted folder";
const LONG_TRANSACTION: &str = "long transaction";

/// The last two exist only in PostgreSQL.
const HABITS: [&str; 6] =
    ["promotion by hand", DELETED_FOLDER, "full disk", "setting by hand", LONG_TRANSACTION, "logical client"];

/// Begins with a healthy database. One random fault follows.
fn indulge(
    db: &DatabaseCluster,
    habit: &str,
    (primary, standby): (usize, usize),
    clients: &mut Vec<BackgroundCommand>,
) -> Result<()> {
    let is_postgresql = db.dialect.kind == POSTGRESQL.kind;
    let is_noticed = || db.wait(primary, "one guarantor", |it| (!it.copies[standby - 1].is_guarantor).then_some(()));
    match habit {
        "promotion by hand" => {
            let written = "stop slave; set global read_only = 0; create or replace table stray (n int);";
            db.sh(standby, &format!("rm -rf {}.stray*", db.dialect.folder))?;
            db.local(standby, if is_postgresql { "select pg_promote(false);" } else { written })?;
            is_noticed()
        }
        DELETED_FOLDER => db.empty_folder(standby).and_then(|()| is_noticed()),
        "full disk" => {
            db.use_small_disk(standby)?;
            db.switch_over(standby)?;
            db.healthy()?;
            db.fill_small_disk(standby, Some(0))?;
            db.wait_copies(&db.cluster.others(standby))?;
            db.fill_small_disk(standby, None)?;
            db.healthy()?;
            db.leave_small_disk(standby)
        }
        "setting by hand" => {
            let limit = 110 + 20 * standby;
            let statement = match is_postgresql {
                true => format!("alter system set max_connections = {limit}; select pg_reload_conf();"),
                false => format!("set global max_connections = {limit};"),
            };
            db.local(primary, &statement).map(drop)
        }
        LONG_TRANSACTION => db.begin_batch(primary).map(|batch| clients.push(batch)),
        _ => {
            clients.push(db.begin_logical_client(primary)?);
            db.switch_over(standby)?;
            db.sh(primary, "pkill -KILL -x pg_recvlogical || true").map(drop)
        }
    }
}

/// `commands` keeps those that were started, because the host may hang.
fn strike(
    db: &DatabaseCluster,
    host: usize,
    fault: usize,
    commands: &mut Vec<BackgroundCommand>,
) -> Result<&'static str> {
    let (lab, other) = (&db.cluster.lab, 1 + host % HOSTS);
    ensure!(lab.is_up(host), "node{host} has no power");
    let mut run = |script: &str| -> Result<()> {
        commands.push(lab.spawn(Endpoint::Host(host), &["sh", "-c", script], &lab.folder().join("chaos.out"))?);
        Ok(())
    };
    let off = |hosts: &[usize]| hosts.iter().try_for_each(|host| lab.power_off(*host).map(drop));
    match FAULTS[fault] {
        "power cut" => off(&[host]),
        "power cut of two" => off(&[host, other]),
        "power cut of all" => off(&[host, other, 1 + other % HOSTS]),
        "hang" => lab.hang(host).map(drop),
        "partition" => lab.partition(&[&[host], &db.cluster.others(host)], &[Nic::Ring0, Nic::Ring1]).map(drop),
        "server killed" => run(db.dialect.kill),
        "rgmanager killed" => run("pkill -KILL -o -x rgmanager"),
        "rgmanager reloaded" => run("systemctl reload rgmanager"),
        "corosync killed" => run("pkill -KILL -o -x corosync"),
        "reboot" => run("systemctl reboot"),
        _ => run(&format!("clusvcadm -r {NAME} -m {}", host_name(other))),
    }?;
    Ok(FAULTS[fault])
}
