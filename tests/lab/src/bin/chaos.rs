// SPDX-License-Identifier: MIT OR Apache-2.0
//! Injects random faults on three hosts and reports the results. Run by `cargo xtask chaos`.

#![expect(clippy::print_stdout, reason = "the program prints its report to the terminal")]

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::Result;
use clap::Parser;

#[derive(Parser)]
#[command(name = "chaos", about = "Random faults on three hosts (root)")]
struct Arguments {
    #[arg(long, default_value_t = 10)]
    minutes: u64,
    /// The same seed injects the same faults.
    #[arg(long)]
    seed: Option<u64>,
}

fn main() -> Result<()> {
    let Arguments { minutes, seed } = Arguments::parse();
    let seed = seed.unwrap_or_else(|| SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs());
    println!("seed {seed}");
    let mut report = lab::chaos::run(seed, Duration::from_secs(minutes * 60), |line| println!("{line}"))?;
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
