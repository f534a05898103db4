// SPDX-License-Identifier: MIT OR Apache-2.0
//! Benchmarks on lab hosts, for rgmanager and Pacemaker: failover, relocation, repair of resources, and commands.
//!
//! Started by `cargo xtask bench`. Times come from an HTTP client and from the logs of the hosts, which share one
//! clock.

#![expect(clippy::print_stdout, reason = "prints the results")]

mod application;
mod commands;
mod database;
mod detect;
mod fault;
mod keepalived;
mod large;
mod ours;
mod pacemaker;
mod patroni;
mod phases;
mod relocate;
mod restore;
mod services;
mod stamps;

use anyhow::{Context, Result};
use clap::{Args, Parser, Subcommand};

use fault::Fault;
use phases::{FailoverRun, Table};

/// corosync's token while the time of a failover is measured.
const TOKEN_MS: u64 = 1000;

#[derive(Parser)]
#[command(name = "bench", about = "Measurements on hosts made of namespaces (root)")]
struct Arguments {
    #[command(subcommand)]
    what: Benchmark,
}

#[derive(Subcommand)]
enum Benchmark {
    /// The owner fails: the phases until another host answers.
    Failover(FailoverOptions),
    /// Failover of two hosts without fencing, beside that of keepalived.
    Keepalived(Count),
    /// Planned moves of a web server under load: failed requests and the longest gap.
    Relocate(Runs),
    /// Twenty services: the cost of an idle cluster, and the time until all are back after a power cut.
    Services(Runs),
    /// Wall time of `clustat`, beside that of other suites' commands.
    Commands(commands::CommandsOptions),
    /// Takes one series of times, on the host where it is started.
    #[command(hide = true)]
    Time(commands::Series),
    /// Time to repair a killed server, a removed address and an unmounted directory.
    Detect(Runs),
    /// Write gaps of a replicated PostgreSQL, beside those of Patroni.
    Database(database::DatabaseOptions),
    /// A restore of PostgreSQL, beside one with pgBackRest by hand.
    Restore(restore::RestoreBenchOptions),
    /// Failover of a Compose application, beside its start by hand.
    Application(Count),
    /// Synced writes to a replicated folder, beside those to DRBD that was set up by hand.
    Folder(Count),
    /// How long adding a folder stops its service, with one and with ten times the bytes.
    FolderOutage(Count),
}

#[derive(Args)]
struct Count {
    #[arg(long, default_value_t = 10)]
    runs: usize,
}

/// Options of `detect`, `relocate` and `services`.
#[derive(Args)]
struct Runs {
    /// Runs per kind of failure or move.
    #[arg(long, default_value_t = 20)]
    runs: usize,
    /// Leave Pacemaker out although it is installed.
    #[arg(long)]
    without_pacemaker: bool,
}

/// What is measured, and how often.
#[derive(Args)]
struct FailoverOptions {
    /// The ways in which the owner fails.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "power")]
    fault: Vec<Fault>,
    /// `fast_detection="0"` in cluster.conf.
    #[arg(long)]
    without_fast_detection: bool,
    /// How often the owner fails, per number of hosts.
    #[arg(long, default_value_t = 10)]
    runs: usize,
    /// Numbers of hosts.
    #[arg(long, value_delimiter = ',', default_values_t = [2, 3])]
    hosts: Vec<usize>,
    /// Leave Pacemaker out although it is installed.
    #[arg(long)]
    without_pacemaker: bool,
    /// Token timeout in milliseconds.
    #[arg(long, default_value_t = TOKEN_MS)]
    token: u64,
    /// Both suites use their default timeouts, and the fence agent reboots the node with its default pauses. A second
    /// Pacemaker has `power_wait=0`.
    #[arg(long, conflicts_with = "token")]
    defaults: bool,
    /// The web server runs on all hosts: `__overlap="always"`, and a clone in Pacemaker.
    #[arg(long)]
    always_ready: bool,
    /// Show every run.
    #[arg(long)]
    each: bool,
}

impl FailoverOptions {
    /// `None`: the default of each suite.
    fn token_ms(&self) -> Option<u64> {
        (!self.defaults).then_some(self.token)
    }
}

fn main() -> Result<()> {
    match Arguments::parse().what {
        Benchmark::Failover(wanted) => failover(&wanted),
        Benchmark::Keepalived(Count { runs }) => keepalived::measure(runs),
        Benchmark::Relocate(wanted) => relocate(&wanted),
        Benchmark::Detect(wanted) => detect(&wanted),
        Benchmark::Services(wanted) => {
            println!("20 services of an address and a unit on one of 3 hosts; defaults; min / median / max.");
            services::measure(wanted.runs, !wanted.without_pacemaker && pacemaker::installed())?;
            println!("{}", load());
            Ok(())
        }
        Benchmark::Commands(wanted) => {
            commands::measure(&wanted)?;
            println!("{}", load());
            Ok(())
        }
        Benchmark::Database(wanted) => {
            database::measure(&wanted)?;
            println!("{}", load());
            Ok(())
        }
        Benchmark::Restore(wanted) => restore::measure(&wanted),
        Benchmark::Application(Count { runs }) => application::failover(runs),
        Benchmark::FolderOutage(Count { runs }) => application::outage(runs),
        Benchmark::Folder(Count { runs }) => application::writes(runs),
        Benchmark::Time(series) => commands::time(&series),
    }
}

fn relocate(wanted: &Runs) -> Result<()> {
    println!("Address + apache move between 3 hosts; one request per 10 ms, and a client that sends one by one.");
    println!("Seconds, min / median / max. {}", load());
    let all = relocate::measure(wanted.runs, !wanted.without_pacemaker && pacemaker::installed())?;
    relocate::print(&all);
    println!("{}", load());
    Ok(())
}

fn detect(wanted: &Runs) -> Result<()> {
    println!(
        "A failure by hand on the owner; checks every 10 s; address + apache, and a bind mount; one request per 10 ms."
    );
    println!("Seconds, min / median / max. {}", load());
    let with_pacemaker = !wanted.without_pacemaker && pacemaker::installed();
    let all = detect::measure(wanted.runs, with_pacemaker)?;
    detect::print(&all);
    println!("{}", load());
    Ok(())
}

fn failover(wanted: &FailoverOptions) -> Result<()> {
    let timeouts = wanted.token_ms().map_or("default timeouts".to_owned(), |ms| format!("token {ms} ms"));
    let action = if wanted.defaults { "reboot" } else { "off" };
    println!("In turns; {timeouts}, fence_ipmilan ({action}), address + apache, one request per 10 ms.");
    if wanted.always_ready {
        println!("apache already runs on all hosts. Its row is negative if it responds before the address agent ends.");
    }
    println!("Seconds, min / median / max. {}", load());
    let compares = !wanted.without_pacemaker && !wanted.fault.contains(&Fault::Plug);
    let with_pacemaker = compares && pacemaker::installed();
    if compares && !with_pacemaker {
        println!("The hosts have no Pacemaker to compare with; use: cargo xtask bench failover");
    }
    for &hosts in &wanted.hosts {
        let mut contenders = vec![("ours", ours::contender(hosts, wanted)?)];
        if with_pacemaker && wanted.defaults {
            contenders.push(("Pacemaker", pacemaker::contender(hosts, wanted, &[])?));
            contenders.push(("power_wait=0", pacemaker::contender(hosts, wanted, &[("power_wait", "0")])?));
        } else if with_pacemaker {
            let fencing = [("power_wait", "0"), ("pcmk_reboot_action", "off")];
            contenders.push(("Pacemaker", pacemaker::contender(hosts, wanted, &fencing)?));
        }
        for &fault in &wanted.fault {
            let tables = take_turns(&contenders, fault, wanted)?;
            println!("\n{}; {hosts} hosts", fault.text());
            phases::print(&tables);
            println!("{}", load());
        }
    }
    Ok(())
}

/// All clusters run side by side and fail one after the other, so that a change of the load affects them alike.
fn take_turns<'a>(
    contenders: &[(&'a str, FailoverRun<'_>)],
    fault: Fault,
    wanted: &FailoverOptions,
) -> Result<Vec<(&'a str, Table)>> {
    let mut tables = Vec::from_iter(contenders.iter().map(|(name, _)| (*name, Table::default())));
    for number in 1..=wanted.runs {
        // Varies the position of the token at the time of the failure.
        let pause = std::time::Duration::from_millis(500 + 97 * u64::try_from(number)?);
        for ((name, fail), (_, table)) in contenders.iter().zip(&mut tables) {
            let run = fail(fault, pause).with_context(|| format!("run {number} of {name}"))?;
            if wanted.each {
                println!("  run {number} of {name}: {}", phases::line(&run));
            }
            table.runs.push(run);
        }
    }
    Ok(tables)
}

fn load() -> String {
    let text = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    format!("Load of the machine: {}.", text.split(' ').take(3).collect::<Vec<_>>().join(" "))
}
