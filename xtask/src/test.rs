//! `cargo xtask test`: builds and runs the selected tests, and prints a closing line of counts.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::thread::{Scope, ScopedJoinHandle};
use std::time::Instant;

use anyhow::{Result, bail};
use serde_json::Value;

use crate::deb::{self, Profile};
use crate::image::{self, Suite};
use crate::lanes::{self, Program};
use crate::scratch::Scratch;
use crate::selection::{Area, Selection};
use crate::tally::Counts;
use crate::{axe, check, kernel, packages, releases, run};

/// Seeds of the simulator; `cargo xtask sim --seeds N` does more.
const SEEDS_QUICK: &str = "300";
const SEEDS_SLOW: &str = "5000";

/// Its tests only compute, so they are optimised, with this profile.
const SIMULATOR: &str = "sim";
const SIMULATOR_PROFILE: &str = "checked";

/// Packages whose tests run on several hosts. Those of the one run beside those of the other.
const HOSTS: [&str; 2] = ["lab", "browser"];

/// Its tests mostly wait, for timeouts and programs. They run beside those that compute.
const WAITING: &str = "ricci";

/// Its tests keep every processor busy with browsers.
const BUSY: &str = "luci";

/// The programs that have tests in their own files. Those of others would not run: see `tidy`.
pub(crate) const PROGRAMS_WITH_TESTS: [&str; 2] = ["xtask", "bench"];

/// More failed tests than these are not run again.
const AGAIN_MAX: usize = 6;

pub(crate) fn everything(debian: Suite, selection: Selection) -> Result<()> {
    let began = Instant::now();
    packages::need_root("the lab makes network namespaces and mounts; `cargo xtask check` and `cargo core` need none")?;
    packages::install(packages::EVERYTHING)?;
    packages::install(packages::PYTHON)?;
    axe::fetch()?;
    let mut counts = Counts::default();
    let second = std::thread::scope(|scope| -> Result<_> {
        let simulates = selection.has_quick() || selection.has(Area::Simulation);
        let simulator = simulates.then(|| in_idle_time(scope, || simulate(selection)));
        let archives = timed("build and packages", || deb::build(Profile::Dev))?;
        let programs =
            timed("build of the tests, the hosts' system", || build_tests_beside(debian, &archives, selection))?;
        if selection.has(Area::Hosts) {
            timed("build of earlier releases", releases::build)?;
        }
        // Only now, because they lock the build directory.
        let checks = selection.has_quick().then(|| in_idle_time(scope, run_checks));
        let scratch = Scratch::new()?;
        let (emulated, programs): (Vec<_>, Vec<_>) = programs.into_iter().partition(Program::emulates);
        let mut ended = run_tests(&programs, scratch.as_ref())?;
        timed("rest of the simulation and the checks", || {
            simulator.into_iter().chain(checks).try_for_each(|thread| join(thread).map(|part| counts.add(part)))
        })?;
        if simulates {
            // Not in idle time, because the exhaustive search has a time limit.
            let simulated = build_simulator(selection)?;
            let parts = timed("tests of the simulator", || lanes::run_all(&[simulated.iter().collect()], None))?;
            parts.into_iter().for_each(|(_, part)| counts.add(part));
        }
        let lanes = [emulated.iter().collect()];
        ended.extend(timed("tests on emulated hosts", || lanes::run_all(&lanes, scratch.as_ref()))?);
        count(ended, scratch.as_ref(), &mut counts)
    })?;
    println!("total time: {:.0} s", began.elapsed().as_secs_f64());
    for line in &counts.messages {
        println!("{line}");
    }
    for name in second {
        println!("passed at the second attempt only: {name}");
    }
    println!("{} passed, {} failed", counts.passed, counts.failed);
    if counts.failed > 0 || counts.passed == 0 {
        bail!("not everything holds");
    }
    Ok(())
}

/// Works with the lowest priority, which its programs inherit. It uses a processor that would otherwise wait for the
/// compiler of one large crate, or for the timeouts of a cluster.
fn in_idle_time<'scope>(
    scope: &'scope Scope<'scope, '_>,
    work: impl FnOnce() -> Result<Counts> + Send + 'scope,
) -> ScopedJoinHandle<'scope, Result<Counts>> {
    scope.spawn(|| {
        // On Linux, this affects only the calling thread.
        rustix::process::setpriority_process(None, 19)?;
        work()
    })
}

fn join<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

fn run_tests<'a>(programs: &'a [Program], scratch: Option<&Scratch>) -> Result<Vec<(&'a Program, Counts)>> {
    let of = |package: &str| programs.iter().filter(|program| program.package() == package).collect::<Vec<_>>();
    let is_apart =
        |program: &&Program| [WAITING, BUSY].iter().chain(&HOSTS).any(|package| program.package() == *package);
    let computing = programs.iter().filter(|program| !is_apart(program)).collect();
    let mut ended = timed("tests", || lanes::run_all(&[computing, of(WAITING)], scratch))?;
    ended.extend(timed("tests of the console", || lanes::run_all(&[of(BUSY)], scratch))?);
    // Hosts of the lab read their programs while the machine is still writing those of the build.
    rustix::fs::sync();
    let before = Waited::now();
    ended.extend(timed("tests on hosts", || lanes::run_all(&HOSTS.map(of), scratch))?);
    println!("processes waited meanwhile: {}", Waited::now().since(&before));
    Ok(ended)
}

fn build_simulator(selection: Selection) -> Result<Vec<Program>> {
    let targets = ["--package", SIMULATOR, "--lib", "--profile", SIMULATOR_PROFILE];
    build_programs(&targets, &test_targets(|package| package == SIMULATOR)?, selection)
}

/// Builds the simulator and runs the seeds.
fn simulate(selection: Selection) -> Result<Counts> {
    build_simulator(selection)?;
    let seeds = if selection.has(Area::Simulation) { SEEDS_SLOW } else { SEEDS_QUICK };
    let mut counts = Counts::default();
    let simulator = run::target().join(SIMULATOR_PROFILE).join(SIMULATOR);
    counts.step("simulation", run::program(&simulator.to_string_lossy(), &["--seeds", seeds]));
    Ok(counts)
}

fn run_checks() -> Result<Counts> {
    let mut counts = Counts::default();
    for (name, step) in check::steps() {
        println!("== {name}");
        counts.step(name, step());
    }
    Ok(counts)
}

/// Builds the tests while the hosts' system is installed.
fn build_tests_beside(debian: Suite, archives: &[PathBuf], selection: Selection) -> Result<Vec<Program>> {
    // Neither examples nor programs without tests of their own.
    let mut targets = vec!["--workspace", "--exclude", SIMULATOR, "--lib"];
    targets.extend(PROGRAMS_WITH_TESTS.iter().flat_map(|program| ["--bin", program]));
    let tests = test_targets(|package| package != SIMULATOR)?;
    std::thread::scope(|scope| {
        let image = scope.spawn(|| {
            if selection.needs_hosts() {
                image::install(debian, archives)?;
            }
            if selection.has(Area::Kernel) {
                kernel::build()?;
            }
            if selection.all {
                kernel::make_disks(&image::install_with_rivals(debian, archives)?)?;
            }
            anyhow::Ok(())
        });
        let programs = build_programs(&targets, &tests, selection);
        join(image)?;
        programs
    })
}

fn build_programs(targets: &[&str], tests: &BTreeSet<String>, selection: Selection) -> Result<Vec<Program>> {
    let mut words = vec!["test", "--no-run", "--locked", "--message-format", "json-render-diagnostics"];
    words.extend(targets);
    words.extend(tests.iter().flat_map(|test| ["--test", test]));
    let told = run::output(&run::cargo_path(), &words)?;
    let artifacts = told.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let program = |artifact: Value| {
        let path = PathBuf::from(artifact["executable"].as_str()?);
        let folder = Path::new(artifact["manifest_path"].as_str()?).parent()?.to_owned();
        let name = artifact["target"]["name"].as_str()?.to_owned();
        (artifact["profile"]["test"] == true).then_some(Program {
            name,
            path,
            folder,
            all: selection.all,
            filter: Vec::new(),
        })
    };
    let programs: Vec<Program> = artifacts.filter_map(program).collect();
    if programs.is_empty() {
        bail!("cargo built no tests");
    }
    let selected = |program: Program| Some(Program { filter: selection.filter(&program)?, ..program });
    Ok(programs.into_iter().filter_map(selected).collect())
}

/// The files of tests in `tests/` of the wanted packages.
fn test_targets(is_wanted: impl Fn(&str) -> bool) -> Result<BTreeSet<String>> {
    let words = ["metadata", "--format-version", "1", "--no-deps", "--locked"];
    let metadata: Value = serde_json::from_str(&run::output(&run::cargo_path(), &words)?)?;
    let packages = metadata["packages"].as_array().into_iter().flatten();
    let packages = packages.filter(|package| package["name"].as_str().is_some_and(&is_wanted));
    let targets = packages.flat_map(|package| package["targets"].as_array().into_iter().flatten());
    let tests = targets.filter(|target| target["kind"][0] == "test");
    Ok(tests.filter_map(|target| target["name"].as_str().map(str::to_owned)).collect())
}

/// Counts the tests, and repeats those whose hosts did not start. Returns the names of those that then passed.
fn count(ended: Vec<(&Program, Counts)>, scratch: Option<&Scratch>, counts: &mut Counts) -> Result<Vec<String>> {
    let mut again = Vec::new();
    let mut left = AGAIN_MAX;
    for (program, mut first) in ended {
        let names = std::mem::take(&mut first.names);
        counts.messages.append(&mut first.messages);
        if names.iter().any(|name| !first.not_begun.contains(name))
            || names.is_empty()
            || names.len() > left
            || names.len() as u64 != first.failed
        {
            counts.failed += first.failed;
        } else {
            left -= names.len();
            again.push((program, names));
        }
        counts.passed += first.passed;
    }
    let mut passed = Vec::new();
    for (program, names) in again {
        println!("once more: {}", names.join(" "));
        let mut second = Counts::default();
        let mut command = program.command();
        command.arg("--exact").args(&names).envs(scratch.map(Scratch::environment));
        let succeeded = run::watched(&mut command, |line| second.read(line))?;
        second.note_bad_end(succeeded);
        counts.messages.append(&mut second.messages);
        counts.passed += second.passed;
        counts.failed += second.failed.max((names.len() as u64).saturating_sub(second.passed));
        passed.extend(names.into_iter().filter(|name| !second.names.contains(name)));
    }
    Ok(passed)
}

/// For how long, since the boot, some process could not go on for want of something.
struct Waited {
    processor_us: u64,
    disk_us: u64,
    at: Instant,
}

impl Waited {
    fn now() -> Self {
        let total = |what: &str| {
            let text = fs::read_to_string(format!("/proc/pressure/{what}")).unwrap_or_default();
            let some = text.lines().find(|line| line.starts_with("some"));
            some.and_then(|line| line.split_once("total=")?.1.trim().parse().ok()).unwrap_or(0)
        };
        Self { processor_us: total("cpu"), disk_us: total("io"), at: Instant::now() }
    }

    fn since(&self, before: &Self) -> String {
        let whole = self.at.duration_since(before.at).as_micros().max(1);
        let share = |now: u64, then: u64| u128::from(now.saturating_sub(then)) * 100 / whole;
        format!(
            "for a processor {} % of the time, for the disk {} %",
            share(self.processor_us, before.processor_us),
            share(self.disk_us, before.disk_us)
        )
    }
}

fn timed<T>(name: &str, step: impl FnOnce() -> Result<T>) -> Result<T> {
    println!("== {name}");
    let (began, busy) = (Instant::now(), busy_s());
    let result = step();
    println!("== {name}: {:.0} s, processors busy for {} s", began.elapsed().as_secs_f64(), busy_s() - busy);
    result
}

/// Processor time of the whole machine since the boot: that of hosts is not accounted to this process.
fn busy_s() -> u64 {
    let stat = fs::read_to_string("/proc/stat").unwrap_or_default();
    let ticks: Vec<u64> = stat.split_whitespace().skip(1).map_while(|word| word.parse().ok()).collect();
    // user, nice, system, irq and softirq, in hundredths of a second
    [0, 1, 2, 5, 6].iter().filter_map(|&column| ticks.get(column)).sum::<u64>() / 100
}
