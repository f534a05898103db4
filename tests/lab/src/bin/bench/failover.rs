//! `bench failover`: selects the clusters to compare, and lets their owners fail.

use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use clap::Args;
use lab::LabOptions;

use crate::clients::{ClientOptions, ClientTable, Figures};
use crate::fault::Fault;
use crate::pacemaker::Layout;
use crate::peers::{Peer, Peers};
use crate::phases::{self, Contender, Failover, Table};
use crate::releases::Releases;
use crate::{TOKEN_MS, load, ours, pacemaker, sbd};

/// Between the pulled plugs of two clusters, so that clusters with equal timeouts do not start their servers together.
const STAGGER: Duration = Duration::from_millis(1500);

/// A column of the table.
type Column<'a> = (&'a str, Box<dyn Contender + 'a>);

/// What is measured, and how often.
#[derive(Args)]
pub(crate) struct FailoverOptions {
    /// The ways in which the owner fails. `plug` needs other clusters, so it cannot be combined with another one.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "power")]
    pub(crate) fault: Vec<Fault>,
    /// `fast_detection="0"` in cluster.conf.
    #[arg(long)]
    pub(crate) without_fast_detection: bool,
    /// How often the owner fails, per number of hosts.
    #[arg(long, default_value_t = 10)]
    runs: usize,
    /// Numbers of hosts.
    #[arg(long, value_delimiter = ',', default_values_t = [2, 3])]
    hosts: Vec<usize>,
    #[command(flatten)]
    peers: Peers,
    #[command(flatten)]
    pub(crate) clients: ClientOptions,
    /// Token timeout in milliseconds.
    #[arg(long, default_value_t = TOKEN_MS)]
    token: u64,
    /// Both suites use their default timeouts, and the fence agent reboots the node with its default pauses. A second
    /// Pacemaker and the one with portblock have `power_wait=0`.
    #[arg(long, conflicts_with = "token")]
    pub(crate) defaults: bool,
    /// The web server runs on all hosts: `__overlap="always"`, and a clone in Pacemaker.
    #[arg(long)]
    pub(crate) always_ready: bool,
    #[command(flatten)]
    releases: Releases,
    /// Show every run.
    #[arg(long)]
    each: bool,
}

impl FailoverOptions {
    /// `None`: the default of each suite.
    pub(crate) fn token_ms(&self) -> Option<u64> {
        (!self.defaults).then_some(self.token)
    }
}

pub(crate) fn measure(wanted: &FailoverOptions) -> Result<()> {
    let pulls_plug = wanted.fault.contains(&Fault::Plug);
    ensure!(
        !pulls_plug || wanted.fault.len() == 1,
        "--fault plug needs clusters with watchdogs; measure it separately"
    );
    let order = if pulls_plug { "Side by side" } else { "In turns" };
    let timeouts = wanted.token_ms().map_or("default timeouts".to_owned(), |ms| format!("token {ms} ms"));
    let action = if wanted.defaults { "reboot" } else { "off" };
    println!("{order}; {timeouts}, fence_ipmilan ({action}), address + apache, one request per 10 ms.");
    if wanted.always_ready {
        println!("apache already runs on all hosts. Its row is negative if it responds before the address agent ends.");
    }
    println!("Seconds, min / median / max. {}", load());
    let offered = [Peer::Ours, Peer::Pacemaker, Peer::PacemakerPortblock];
    let has_portblock = !pulls_plug && !wanted.always_ready;
    let peers = wanted.peers.among(if has_portblock { &offered } else { &offered[..2] })?;
    for &hosts in &wanted.hosts {
        let mut columns = Vec::new();
        for &peer in &peers {
            columns.extend(boot(peer, hosts, wanted)?);
        }
        for &fault in &wanted.fault {
            let (tables, clients) = repeat(&columns, fault, wanted)?;
            println!("\n{}; {hosts} hosts", fault.text());
            phases::print(&tables);
            clients.print();
            println!("{}", load());
        }
    }
    Ok(())
}

/// The clusters of one cluster manager.
fn boot(peer: Peer, hosts: usize, wanted: &FailoverOptions) -> Result<Vec<Column<'_>>> {
    if peer == Peer::Ours {
        let labs = wanted.releases.labs(hosts)?;
        let labs = labs.into_iter().map(|(name, lab)| (name, lab, false));
        let with_voter = (hosts == 2).then(|| ("with a voter", LabOptions::hosts(3), true));
        let column = |(name, lab, has_voter)| Ok((name, ours::contender(lab, has_voter, wanted)?));
        return labs.chain(with_voter).map(column).collect();
    }
    if wanted.fault.contains(&Fault::Plug) {
        let column = |settings: &'static sbd::Settings| -> Result<Column<'_>> {
            println!("{settings}");
            Ok((settings.name, pacemaker::contender_with_sbd(hosts, wanted, settings)?))
        };
        return sbd::settings(hosts).iter().map(column).collect();
    }
    let column = |name, layout, fencing: &[(&str, &str)]| -> Result<Column<'_>> {
        let hosts = wanted.clients.web_hosts(LabOptions::hosts(hosts))?;
        Ok((name, Box::new(pacemaker::boot_web(hosts, wanted.token_ms(), layout, fencing)?)))
    };
    let fastest: &[_] =
        if wanted.defaults { &[("power_wait", "0")] } else { &[("power_wait", "0"), ("pcmk_reboot_action", "off")] };
    let layout = Layout::of(wanted);
    Ok(match peer {
        Peer::PacemakerPortblock => vec![column("with portblock", Layout::Portblock, fastest)?],
        _ if wanted.defaults => vec![column("Pacemaker", layout, &[])?, column("power_wait=0", layout, fastest)?],
        _ => vec![column("Pacemaker", layout, fastest)?],
    })
}

/// All clusters run side by side, so that a change of the load affects them alike. They fail in turns, except after a
/// pulled plug, when they mostly wait for timers.
fn repeat<'a>(
    columns: &[Column<'a>],
    fault: Fault,
    wanted: &FailoverOptions,
) -> Result<(Vec<(&'a str, Table)>, ClientTable)> {
    let mut tables = Vec::from_iter(columns.iter().map(|(name, _)| (*name, Table::default())));
    let mut clients = ClientTable::default();
    let at_once = if fault == Fault::Plug { columns.len().max(1) } else { 1 };
    for number in 1..=wanted.runs {
        // Varies the position of the token at the time of the failure.
        let pause = Duration::from_millis(500 + 97 * u64::try_from(number)?);
        for (group, tables) in columns.chunks(at_once).zip(tables.chunks_mut(at_once)) {
            let runs = fail_together(group, fault, pause, &wanted.clients).with_context(|| format!("run {number}"))?;
            for ((name, table), (run, figures)) in tables.iter_mut().zip(runs) {
                if wanted.each {
                    println!("  run {number} of {name}: {}", phases::line(&run));
                }
                clients.add_outage(name, figures, Some(run.answered));
                table.runs.push(run);
            }
        }
    }
    Ok((tables, clients))
}

/// No host boots until all clusters have recovered, because a boot would slow the others down.
fn fail_together(
    columns: &[Column<'_>],
    fault: Fault,
    pause: Duration,
    clients: &ClientOptions,
) -> Result<Vec<(Failover, Figures)>> {
    let (mut owners, mut observations) = (Vec::new(), Vec::new());
    for (name, cluster) in columns {
        owners.push(cluster.settle().context(name.to_string())?);
        observations.push(clients.start_web(cluster.lab()).context(name.to_string())?);
        cluster.wait_connections_recorded()?;
    }
    let runs = std::thread::scope(|scope| {
        let turns = columns.iter().zip(&owners).zip(observations).zip(0..);
        let threads = Vec::from_iter(turns.map(|((((name, cluster), &owner), observation), index)| {
            scope.spawn(move || {
                std::thread::sleep(pause + STAGGER * index);
                let start = SystemTime::now();
                let run = cluster.fail(owner, fault).context(name.to_string())?;
                Ok((run, observation.after_failure(start)?))
            })
        }));
        threads.into_iter().map(|thread| thread.join().ok().context("a thread panicked")?).collect::<Result<Vec<_>>>()
    })?;
    for ((name, cluster), &owner) in columns.iter().zip(&owners) {
        cluster.repair(owner, fault).context(name.to_string())?;
    }
    Ok(runs)
}
