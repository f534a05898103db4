// SPDX-License-Identifier: MIT OR Apache-2.0
//! Injects random faults on three hosts and reports the results. Run by `cargo xtask chaos`.

#![expect(clippy::print_stdout, reason = "the program prints its report to the terminal")]

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::Result;
use clap::Parser;
use lab::cluster::Fencing;
use lab::database::{DIALECTS, Dialect};

#[derive(Parser)]
#[command(name = "chaos", about = "Random faults on three hosts (root)")]
struct Arguments {
    #[arg(long, default_value_t = 10)]
    minutes: u64,
    /// The same seed injects the same faults.
    #[arg(long)]
    seed: Option<u64>,
    /// Add watchdogs behind the fence devices, and faults that take the BMC with them.
    #[arg(long)]
    watchdogs: bool,
    /// Run a replicated database of this type with writers, instead of the usual services.
    #[arg(long, value_name = "TYPE", conflicts_with = "watchdogs", value_parser = dialect)]
    database: Option<Dialect>,
}

fn dialect(kind: &str) -> Result<Dialect, String> {
    let known = || DIALECTS.iter().map(|dialect| dialect.kind).collect::<Vec<_>>().join(", ");
    DIALECTS.iter().copied().find(|dialect| dialect.kind == kind).ok_or_else(|| format!("use one of: {}", known()))
}

fn main() -> Result<()> {
    let Arguments { minutes, seed, watchdogs, database } = Arguments::parse();
    let seed = seed.unwrap_or_else(|| SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs());
    println!("seed {seed}");
    let fencing = if watchdogs { Fencing::Both } else { Fencing::Device };
    let (time, say) = (Duration::from_secs(minutes * 60), |line: &str| println!("{line}"));
    let mut report = match database {
        Some(dialect) => lab::chaos::database::run(dialect, seed, time, say)?,
        None => lab::chaos::run(seed, time, fencing, say)?,
    };
    report.recoveries.sort_by(f64::total_cmp);
    let at = |share: usize| report.recoveries.get(report.recoveries.len() * share / 100).copied().unwrap_or_default();
    let worst = report.recoveries.last().copied().unwrap_or_default();
    println!("\n{} faults in {} rounds, never two holders", report.total(), report.rounds);
    println!("everything running after the repair: median {:.1} s, longest {worst:.1} s", at(50));
    for (kind, count) in &report.faults {
        println!("{count:>5}  {kind}");
    }
    Ok(())
}
