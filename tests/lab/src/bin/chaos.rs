// SPDX-License-Identifier: MIT OR Apache-2.0
//! Injects random faults, or runs generated operations, and reports the results. Run by `cargo xtask chaos`.

#![expect(clippy::print_stdout, reason = "the program prints its report to the terminal")]

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use clap::Parser;
use lab::chaos::operations::{self, Outcome, Part, Script};
use lab::chaos::without_fencing::Faults;
use lab::cluster::Fencing;
use lab::database::{DIALECTS, Dialect};

#[derive(Parser)]
#[command(name = "chaos", about = "Random faults and generated operations on hosts (root)")]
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
    /// Two hosts without a fence device, with a service that needs no fencing and one that has a disk.
    #[arg(long, conflicts_with_all = ["watchdogs", "database", "operations", "kernel", "script"])]
    without_fencing: bool,
    /// Only faults of switch ports that keep their carrier.
    #[arg(long, requires = "without_fencing")]
    half_broken: bool,
    /// Run generated operations: one cluster for each seed, from --seed on. No seed begins after --minutes.
    #[arg(long, conflicts_with_all = ["watchdogs", "database"])]
    operations: bool,
    /// Parts that every cluster has. If services are among them, it has no others.
    #[arg(long, requires = "operations", value_delimiter = ',')]
    with: Vec<Part>,
    /// Short scripts with a replicated folder, on virtual machines.
    #[arg(long)]
    kernel: bool,
    /// Only print the script of the seed.
    #[arg(long, requires = "operations")]
    print: bool,
    /// Replay a script of generated operations.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["watchdogs", "database", "seed"])]
    script: Option<PathBuf>,
    /// For --minutes, remove the lines that the first failure of the script does not need.
    #[arg(long, requires = "script")]
    shorten: bool,
    /// corosync's token timeout in generated operations, for a busy machine.
    #[arg(long, value_name = "MILLISECONDS")]
    token: Option<u64>,
}

fn dialect(kind: &str) -> Result<Dialect, String> {
    let known = || DIALECTS.iter().map(|dialect| dialect.kind).collect::<Vec<_>>().join(", ");
    DIALECTS.iter().copied().find(|dialect| dialect.kind == kind).ok_or_else(|| format!("use one of: {}", known()))
}

fn main() -> Result<()> {
    let arguments = Arguments::parse();
    let seed =
        arguments.seed.unwrap_or_else(|| SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs());
    let time = Duration::from_secs(arguments.minutes * 60);
    match &arguments.script {
        Some(file) => replay(&arguments, file, time),
        None if arguments.operations || arguments.kernel => generate(&arguments, seed, time),
        None => inject_faults(&arguments, seed, time),
    }
}

fn say(line: &str) {
    println!("{line}");
}

/// Runs a script, and prints each failure with the lines that led to it.
fn play(script: &Script, token_ms: Option<u64>) -> Result<Outcome> {
    let outcome = operations::play(script, token_ms, &say)?;
    for finding in &outcome.findings {
        println!("\n== {:?}: {}\n{}", finding.audit, finding.text, finding.state);
        println!("# Replay with: cargo xtask chaos --script FILE [--shorten]\n{}", script.until(finding.line));
    }
    Ok(outcome)
}

fn generate(arguments: &Arguments, first: u64, time: Duration) -> Result<()> {
    let wanted = Vec::from_iter(arguments.with.iter().copied().chain(arguments.kernel.then_some(Part::Folder)));
    if arguments.print {
        print!("{}", operations::draw(first, &wanted));
        return Ok(());
    }
    let (began, mut seed, mut steps, mut failures) = (Instant::now(), first, 0, Vec::new());
    while seed == first || began.elapsed() < time {
        println!("# seed {seed}");
        match play(&operations::draw(seed, &wanted), arguments.token) {
            Ok(outcome) => {
                steps += outcome.steps;
                failures.extend(outcome.findings.iter().map(|finding| format!("seed {seed}: {:?}", finding.audit)));
            }
            Err(error) => {
                println!("{error:#}");
                failures.push(format!("seed {seed}: not run to its end"));
            }
        }
        seed += 1;
    }
    let per_hour = steps as f64 * 3600.0 / began.elapsed().as_secs_f64();
    println!("{steps} steps, {per_hour:.0} per hour; failures: {}\nnext seed: {seed}", failures.len());
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}

fn replay(arguments: &Arguments, file: &Path, time: Duration) -> Result<()> {
    let script: Script =
        std::fs::read_to_string(file).with_context(|| format!("cannot read {}", file.display()))?.parse()?;
    let findings = play(&script, arguments.token)?.findings;
    if let Some(first) = findings.first().filter(|_| arguments.shorten) {
        let began = Instant::now();
        let fails_alike = |outcome: Outcome| outcome.findings.iter().any(|finding| finding.audit == first.audit);
        let shortest = operations::shorten(script.until(first.line), |shorter| {
            began.elapsed() < time && operations::play(shorter, arguments.token, &say).is_ok_and(fails_alike)
        });
        println!("\n# The shortest script that failed the audit {:?}\n{shortest}", first.audit);
    }
    ensure!(findings.is_empty(), "failures: {}", findings.len());
    Ok(())
}

fn inject_faults(arguments: &Arguments, seed: u64, time: Duration) -> Result<()> {
    let Arguments { watchdogs, database, without_fencing, .. } = *arguments;
    println!("seed {seed}");
    let fencing = if watchdogs { Fencing::Both } else { Fencing::Device };
    let began = Instant::now();
    let mut report = match database {
        Some(dialect) => lab::chaos::database::run(dialect, seed, time, say)?,
        None if without_fencing => {
            let faults = if arguments.half_broken { Faults::HalfBroken } else { Faults::All };
            lab::chaos::without_fencing::run(seed, faults, |_| began.elapsed() < time, say)?
        }
        None => lab::chaos::run(seed, time, fencing, say)?,
    };
    report.recoveries.sort_by(f64::total_cmp);
    let at = |share: usize| report.recoveries.get(report.recoveries.len() * share / 100).copied().unwrap_or_default();
    let worst = report.recoveries.last().copied().unwrap_or_default();
    let verdict = if without_fencing { "the disk never mounted twice" } else { "never two holders" };
    println!("\n{} faults in {} rounds, {verdict}", report.total(), report.rounds);
    println!("everything running after the repair: median {:.1} s, longest {worst:.1} s", at(50));
    for (kind, count) in &report.faults {
        println!("{count:>5}  {kind}");
    }
    Ok(())
}
