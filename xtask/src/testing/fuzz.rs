//! Coverage-guided fuzzing of the targets in `tests/fuzz/` with libFuzzer, on the stable compiler. The inputs that
//! reach new code are kept in `target/fuzz/corpus`, so each run continues the previous ones.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command, ExitStatus};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use rustix::process::{Pid, Signal, kill_process};

use crate::{packages, run};

/// The instrumentation that libFuzzer reads. The parsers have no unsafe code, so they need no sanitizer.
/// Tracing comparisons would take half of the time, and the targets take their keywords from the sources instead.
const FLAGS: &str = "-Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4 \
    -Cllvm-args=-sanitizer-coverage-inline-8bit-counters -Cllvm-args=-sanitizer-coverage-pc-table";
const OPTIONS: [&str; 4] = ["-max_len=8192", "-timeout=60", "-rss_limit_mb=2048", "-print_final_stats=1"];

#[derive(Args)]
pub(crate) struct Selection {
    /// Processor time for each target.
    #[arg(long, default_value_t = 10)]
    minutes: u64,
    /// How many targets run at the same time; default: one per processor.
    #[arg(long)]
    jobs: Option<usize>,
    /// Only these targets.
    names: Vec<String>,
}

pub(crate) fn everything(selection: &Selection) -> Result<()> {
    let mut names = targets()?;
    if let Some(unknown) = selection.names.iter().find(|name| !names.contains(name)) {
        bail!("there is no target {unknown}; choose from: {}", names.join(" "));
    }
    names.retain(|name| selection.names.is_empty() || selection.names.contains(name));
    let folder = std::path::absolute(run::target())?.join("fuzz");
    let programs = folder.join(build(&folder)?).join("release");
    let queue = Mutex::new(names.iter());
    let next = || queue.lock().unwrap_or_else(PoisonError::into_inner).next();
    let work = || -> Result<usize> {
        let runs = std::iter::from_fn(next).map(|name| fuzz(&folder, &programs.join(name), name, selection.minutes));
        runs.map(|passed| Ok(usize::from(!passed?))).sum()
    };
    let jobs = selection.jobs.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, usize::from));
    let failed: usize = std::thread::scope(|scope| {
        let jobs: Vec<_> = (0..jobs.max(1)).map(|_| scope.spawn(work)).collect();
        let ended = jobs.into_iter().map(|job| job.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        ended.sum::<Result<usize>>()
    })?;
    ensure!(failed == 0, "{failed} of {} targets failed", names.len());
    Ok(())
}

fn targets() -> Result<Vec<String>> {
    let files = fs::read_dir("tests/fuzz/fuzz_targets")?.flatten().map(|entry| entry.path());
    let mut names: Vec<_> = files.filter_map(|path| Some(path.file_stem()?.to_str()?.replace('_', "-"))).collect();
    names.sort();
    Ok(names)
}

/// Builds the targets and writes their first inputs. Returns the name of the platform.
fn build(folder: &Path) -> Result<String> {
    packages::install(packages::FUZZ)?;
    // The same versions as in the product.
    fs::copy("Cargo.lock", "tests/fuzz/Cargo.lock")?;
    // With an explicit platform, cargo does not apply the flags to build scripts.
    let platform = run::output("rustc", &["--print", "host-tuple"])?.trim().to_owned();
    let mut cargo = Command::new(run::cargo_path());
    cargo.args(["build", "--release", "--manifest-path", "tests/fuzz/Cargo.toml", "--target", &platform]);
    cargo.arg("--target-dir").arg(folder).env("RUSTFLAGS", FLAGS);
    ensure!(cargo.status()?.success(), "cannot build the fuzz targets");
    let corpus = folder.join("corpus").display().to_string();
    run::cargo(&["build", "--workspace", "--bin", "parsers"])?;
    run::program(&run::target().join("debug/parsers").to_string_lossy(), &["--write-samples", &corpus])?;
    run::program("cp", &["-r", "tests/fuzz/corpus/.", &corpus])?;
    Ok(platform)
}

/// Runs one target and prints its result. False if it found an error.
fn fuzz(folder: &Path, program: &Path, name: &str, minutes: u64) -> Result<bool> {
    let (log, corpus) = (folder.join(format!("{name}.log")), folder.join("corpus"));
    let mut command = Command::new(program);
    command.arg(corpus.join(name)).args(OPTIONS).arg(format!("-dict={}", corpus.join("words").display()));
    command.arg(format!("-artifact_prefix={}-", folder.join(name).display()));
    let child = command.stderr(File::create(&log)?).spawn().with_context(|| format!("cannot start {name}"))?;
    let (status, used_s) = stop_after(child, minutes.max(1) * 60)?;
    let ledger = folder.join(format!("{name}.seconds"));
    if !status.success() {
        fs::write(ledger, "0")?;
        println!("{name}: FAILED, see {}", log.display());
        return Ok(false);
    }
    let total_s = used_s + fs::read_to_string(&ledger).ok().and_then(|text| text.trim().parse().ok()).unwrap_or(0);
    fs::write(ledger, total_s.to_string())?;
    let text = String::from_utf8_lossy(&fs::read(&log)?).into_owned();
    let after = |label: &str| text.rsplit_once(label).and_then(|(_, rest)| rest.split_whitespace().next());
    let [inputs, edges] = ["number_of_executed_units:", " cov:"].map(|label| after(label).unwrap_or("?"));
    println!("{name}: {inputs} inputs, {edges} edges, {} processor minutes without a finding so far", total_s / 60);
    Ok(true)
}

/// Lets libFuzzer use this much processor time; its own limit counts wall time. Returns the seconds that it used.
fn stop_after(mut child: Child, limit_s: u64) -> Result<(ExitStatus, u64)> {
    let mut used_s = 0;
    while used_s < limit_s {
        if let Some(status) = child.try_wait()? {
            return Ok((status, used_s));
        }
        let statistics = fs::read_to_string(format!("/proc/{}/stat", child.id()))?;
        // After the name: user and system time are the 12th and 13th field, in hundredths of a second.
        let fields = statistics.rsplit(')').next().unwrap_or_default().split_whitespace();
        used_s = fields.skip(11).take(2).filter_map(|field| field.parse::<u64>().ok()).sum::<u64>() / 100;
        std::thread::sleep(Duration::from_secs(1));
    }
    // libFuzzer finishes the current input and exits with 0.
    kill_process(Pid::from_child(&child), Signal::USR1)?;
    Ok((child.wait()?, used_s))
}
