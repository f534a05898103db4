//! `cargo xtask test`: builds and runs the selected tests, and prints a closing line of counts.

use std::fs;
use std::thread::{Scope, ScopedJoinHandle};
use std::time::Instant;

use anyhow::{Result, bail, ensure};

use crate::build::Build;
use crate::gate::Gate;
use crate::image::{self, Suite};
use crate::programs::{self, Program, SIMULATOR, SIMULATOR_PROFILE, Selected};
use crate::scratch::Scratch;
use crate::selection::{Area, Hosts, Selection};
use crate::tally::Counts;
use crate::{axe, check, deb, packages, run};

/// Seeds of the simulator; `cargo xtask sim --seeds N` does more.
const SEEDS_QUICK: &str = "300";
const SEEDS_SLOW: &str = "5000";

/// Its tests mostly wait, for timeouts and programs. They run beside those that compute.
const WAITING: &str = "ricci";

/// Its tests keep every processor busy.
const BUSY: &str = "luci";

pub(crate) fn everything(suite: Suite, selection: &Selection) -> Result<()> {
    let began = Instant::now();
    packages::need_root("the lab makes network namespaces and mounts; `cargo xtask check` and `cargo core` need none")?;
    packages::install(packages::EVERYTHING)?;
    axe::fetch()?;
    let scratch = Scratch::new()?;
    let scratch = scratch.as_ref();
    let mut counts = Counts::default();
    let (archives, programs) = std::thread::scope(|scope| -> Result<_> {
        let simulates = selection.has_quick() || selection.has(Area::Simulation);
        let simulator = simulates.then(|| in_idle_time(scope, || simulate(selection)));
        let checks = selection.has_quick().then(|| in_idle_time(scope, run_checks));
        let archives = timed("build and packages", || {
            programs::build_product()?;
            deb::pack_built(&Build::debug()?)
        })?;
        let built = timed("build of the tests, the hosts' system", || {
            std::thread::scope(|scope| {
                let needs_hosts = !selection.list && !matches!(selection.hosts(), Hosts::None);
                let system = needs_hosts.then(|| scope.spawn(|| image::install(suite, &archives)));
                let built = programs::build_tests();
                system.map(run::join).transpose()?;
                built
            })
        })?;
        if selection.has_quick() {
            counts.step("lints", without_warnings(built.warnings));
        }
        counts.add(run_without_hosts(&built.programs, selection, scratch)?);
        counts.add(timed("rest of the simulation and the checks", || {
            simulator.into_iter().chain(checks).map(run::join).sum()
        })?);
        if simulates {
            // Not in idle time, because the exhaustive search has a time limit.
            let programs = programs::build_simulator()?;
            let lane = selected(&programs, selection, |_| true);
            counts.add(timed("tests of the simulator", || programs::run_lanes(&[lane], None))?);
        }
        Ok((archives, built.programs))
    })?;
    let gate = Gate { programs: &programs, archives: &archives, suite, scratch, began };
    counts.add(timed("tests on hosts", || gate.run(selection))?);
    println!("total time: {:.0} s", began.elapsed().as_secs_f64());
    for line in &counts.messages {
        println!("{line}");
    }
    println!("{} passed, {} failed", counts.passed, counts.failed);
    if counts.failed > 0 || counts.passed == 0 {
        bail!("not everything holds");
    }
    Ok(())
}

fn without_warnings(warnings: usize) -> Result<()> {
    ensure!(warnings == 0, "the build printed {warnings} warnings");
    Ok(())
}

/// Works with the lowest priority, which its programs inherit. It uses a processor that would otherwise wait for the
/// compiler of one large crate, or for a timeout.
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

fn selected<'a>(programs: &'a [Program], selection: &Selection, of: impl Fn(&str) -> bool) -> Vec<Selected<'a>> {
    let programs = programs.iter().filter(|program| of(program.package()));
    programs.filter_map(|program| Some((program, selection.filter(program)?))).collect()
}

fn run_without_hosts(programs: &[Program], selection: &Selection, scratch: Option<&Scratch>) -> Result<Counts> {
    let of = |wanted: &str| selected(programs, selection, |package| package == wanted);
    let computing = selected(programs, selection, |package| ![WAITING, BUSY, SIMULATOR].contains(&package));
    let mut counts = timed("tests", || programs::run_lanes(&[computing, of(WAITING)], scratch))?;
    counts.add(timed("tests of the console", || programs::run_lanes(&[of(BUSY)], scratch))?);
    Ok(counts)
}

/// Builds the simulator and runs the seeds.
fn simulate(selection: &Selection) -> Result<Counts> {
    programs::build_simulator()?;
    let seeds = if selection.has(Area::Simulation) { SEEDS_SLOW } else { SEEDS_QUICK };
    let mut counts = Counts::default();
    let simulator = run::target().join(SIMULATOR_PROFILE).join(SIMULATOR);
    counts.step("simulation", run::program(&simulator.to_string_lossy(), &["--seeds", seeds]));
    Ok(counts)
}

fn run_checks() -> Result<Counts> {
    let mut counts = Counts::default();
    for (name, step) in check::WITHOUT_COMPILER {
        println!("== {name}");
        counts.step(name, step());
    }
    Ok(counts)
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
