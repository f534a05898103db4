//! Coverage-guided fuzzing of the targets in `fuzz/` with libFuzzer, on the stable compiler. The inputs that reach new
//! code are kept in `target/fuzz/corpus`, so each run continues the previous ones.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;

use crate::{packages, run};

/// The instrumentation that libFuzzer reads. The parsers have no unsafe code, so they need no sanitizer.
const FLAGS: &str = "-Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4 \
    -Cllvm-args=-sanitizer-coverage-inline-8bit-counters -Cllvm-args=-sanitizer-coverage-pc-table \
    -Cllvm-args=-sanitizer-coverage-trace-compares";
const LIMITS: [&str; 3] = ["-max_len=8192", "-timeout=60", "-rss_limit_mb=2048"];

#[derive(Args)]
pub(crate) struct Selection {
    /// How long each target runs.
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
    let files = fs::read_dir("fuzz/fuzz_targets")?.flatten().map(|entry| entry.path());
    let mut names: Vec<_> = files.filter_map(|path| Some(path.file_stem()?.to_str()?.replace('_', "-"))).collect();
    names.sort();
    Ok(names)
}

/// Builds the targets and writes their first inputs. Returns the name of the platform.
fn build(folder: &Path) -> Result<String> {
    packages::install(packages::FUZZ)?;
    // The same versions as in the product.
    fs::copy("Cargo.lock", "fuzz/Cargo.lock")?;
    // With an explicit platform, cargo does not apply the flags to build scripts.
    let platform = run::output("rustc", &["--print", "host-tuple"])?.trim().to_owned();
    let mut cargo = Command::new(run::cargo_path());
    cargo.args(["build", "--release", "--manifest-path", "fuzz/Cargo.toml", "--target", &platform]);
    cargo.arg("--target-dir").arg(folder).env("RUSTFLAGS", FLAGS);
    ensure!(run::watched(&mut cargo, |_| {})?, "cannot build the fuzz targets");
    let corpus = folder.join("corpus").display().to_string();
    run::cargo(&["build", "--workspace", "--bin", "parsers"])?;
    run::program(&run::target().join("debug/parsers").to_string_lossy(), &["--write-samples", &corpus])?;
    run::program("cp", &["-r", "fuzz/corpus/.", &corpus])?;
    Ok(platform)
}

/// Runs one target and prints its result. False if it found an error.
fn fuzz(folder: &Path, program: &Path, name: &str, minutes: u64) -> Result<bool> {
    let (log, corpus) = (folder.join(format!("{name}.log")), folder.join("corpus"));
    let mut command = Command::new(program);
    command.arg(corpus.join(name)).args(LIMITS).arg(format!("-max_total_time={}", minutes.max(1) * 60));
    command.arg(format!("-dict={}", corpus.join("words").display()));
    command.arg(format!("-artifact_prefix={}-", folder.join(name).display()));
    let status = command.stderr(File::create(&log)?).status().with_context(|| format!("cannot start {name}"))?;
    let text = String::from_utf8_lossy(&fs::read(&log)?).into_owned();
    match text.lines().find(|line| line.contains("DONE")).filter(|_| status.success()) {
        Some(summary) => println!("{name}: {summary}"),
        None => println!("{name}: FAILED, see {}", log.display()),
    }
    Ok(status.success())
}
