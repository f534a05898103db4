// SPDX-License-Identifier: MIT OR Apache-2.0
//! Benchmarks on lab hosts, for rgmanager and Pacemaker: failover, relocation, repair of resources, and commands.
//!
//! Started by `cargo xtask bench`. Times come from the clients and from the logs of the hosts, which share one clock.

#![expect(clippy::print_stdout, reason = "prints the results")]

mod application;
mod clients;
mod commands;
mod connections;
mod database;
mod detect;
mod failover;
mod fault;
mod keepalived;
mod large;
mod ours;
mod pacemaker;
mod patroni;
mod peers;
mod phases;
mod portblock;
mod promotion;
mod releases;
mod relocate;
mod restore;
mod sbd;
mod services;
mod stamps;

use anyhow::Result;
use clap::{Args, Parser, Subcommand};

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
    Failover(failover::FailoverOptions),
    /// Failover of two hosts without fencing, beside that of keepalived.
    Keepalived(Comparison),
    /// The same two, while one host or its network is half broken.
    HalfBroken(Comparison),
    /// Planned moves of a web server under load: failed requests and the longest gap.
    Relocate(Comparison),
    /// Twenty services: the cost of an idle cluster, and the time until all are back after a power cut.
    Services {
        #[command(flatten)]
        wanted: Runs,
        #[command(flatten)]
        releases: releases::Releases,
    },
    /// The processor time that the reports of open connections cost.
    Connections(Count),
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

/// Options of `keepalived` and `relocate`.
#[derive(Args)]
struct Comparison {
    /// Runs per kind of failure or move.
    #[arg(long, default_value_t = 10)]
    runs: usize,
    #[command(flatten)]
    peers: peers::Peers,
    #[command(flatten)]
    clients: clients::ClientOptions,
}

/// Options of `detect` and `services`.
#[derive(Args)]
struct Runs {
    /// Runs per kind of failure.
    #[arg(long, default_value_t = 20)]
    runs: usize,
    /// Leave Pacemaker out although it is installed.
    #[arg(long)]
    without_pacemaker: bool,
}

fn main() -> Result<()> {
    match Arguments::parse().what {
        Benchmark::Failover(wanted) => failover::measure(&wanted),
        Benchmark::Keepalived(wanted) => keepalived::measure(&wanted),
        Benchmark::HalfBroken(wanted) => keepalived::measure_half_broken(&wanted),
        Benchmark::Relocate(wanted) => relocate::measure(&wanted),
        Benchmark::Detect(wanted) => detect(&wanted),
        Benchmark::Services { wanted, releases } => {
            println!("20 services of an address and a unit on one of 3 hosts; defaults; min / median / max.");
            services::measure(wanted.runs, &releases, !wanted.without_pacemaker && pacemaker::installed())?;
            println!("{}", load());
            Ok(())
        }
        Benchmark::Connections(Count { runs }) => connections::measure(runs),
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

fn load() -> String {
    let text = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    format!("Load of the machine: {}.", text.split(' ').take(3).collect::<Vec<_>>().join(" "))
}
