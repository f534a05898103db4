//! `cargo xtask test`: builds and runs the selected tests, and prints a closing line of counts.

use std::path::PathBuf;
use std::thread::{Scope, ScopedJoinHandle};
use std::time::Instant;

use anyhow::{Result, bail, ensure};

use crate::checks::all;
use crate::gate::{Checkout, Gate};
use crate::hosts::image::{self, Purpose, Suite};
use crate::packaging::build::{Build, Profile};
use crate::packaging::deb;
use crate::testing::programs::{self, BuildResult, Program, SIMULATOR, SelectedProgram, Targets};
use crate::testing::scratch::Scratch;
use crate::testing::selection::{Area, Hosts, Selection};
use crate::testing::tally::{Counts, LEFT_OUT};
use crate::testing::{axe, load};
use crate::{libraries, packages, run};

/// Its tests mostly wait, for timeouts and programs. They run beside those that compute.
const WAITING: &str = "ricci";

/// Its tests keep every processor busy.
const BUSY: &str = "luci";

pub(crate) fn everything(suite: Suite, profile: Profile, selection: &Selection) -> Result<()> {
    let (began, checkout, hosts) = (Instant::now(), &Checkout::read(), selection.hosts());
    let obstacle = image::obstacle();
    if let Some(obstacle) = obstacle.filter(|_| !selection.works_without_hosts()) {
        bail!("{obstacle} Without options, `cargo xtask test` runs the tests that need no hosts.");
    }
    let has_hosts = obstacle.is_none() && !selection.list && !matches!(hosts, Hosts::None);
    let wanted = if matches!(hosts, Hosts::MainStory) { packages::QUICK } else { packages::EVERYTHING };
    let scratch = Scratch::new()?;
    let scratch = scratch.as_ref();
    let mut counts = Counts::default();
    let TestArtifacts { built, archives, image } = std::thread::scope(|scope| -> Result<_> {
        let simulates = selection.has(Area::Simulation);
        let simulator = simulates.then(|| in_idle_time(scope, || simulate(selection.seeds())));
        let prepared = prepare(wanted, has_hosts.then_some((suite, profile)), selection.targets(has_hosts))?;
        let checks = selection.has_checks().then(|| in_idle_time(scope, run_checks));
        if selection.has_checks() {
            counts.step("lints", without_warnings(&prepared.built.warnings));
        }
        counts.add(run_without_hosts(&prepared.built.programs, selection, scratch)?);
        if simulates {
            counts.add(timed("rest of the simulation", || simulator.into_iter().map(run::join).sum())?);
        }
        counts.add(checks.into_iter().map(run::join).sum::<Result<_>>()?);
        if simulates {
            // Not in idle time, because the exhaustive search has a time limit.
            let programs = programs::build_simulator()?;
            let lane = selected(&programs, selection, |_| true);
            counts.add(timed("tests of the simulator", || programs::run_lanes(&[lane], None))?);
        }
        Ok(prepared)
    })?;
    let checkout = &checkout.after_build();
    let gate = Gate { programs: &built.programs, archives: &archives, suite, image: &image, scratch, checkout, began };
    if selection.list {
        return gate.list(&hosts);
    }
    if has_hosts {
        counts.add(timed("tests on hosts", || gate.run(&hosts))?);
    } else if let (Some(obstacle), Hosts::MainStory) = (obstacle, &hosts) {
        counts.messages.push(format!("{LEFT_OUT}needs hosts: the failover of a real cluster. {obstacle}"));
    }
    println!("total time: {:.0} s", began.elapsed().as_secs_f64());
    counts.conclude()
}

/// The test programs. With hosts, also our packages and the list of the layers of the hosts' system.
#[derive(Default)]
pub(crate) struct TestArtifacts {
    pub(crate) built: BuildResult,
    pub(crate) archives: Vec<PathBuf>,
    pub(crate) image: PathBuf,
}

/// Builds the programs and tests. As root, also installs the packages `wanted`, and the system for `hosts`.
pub(crate) fn prepare(wanted: &[&[&str]], hosts: Option<(Suite, Profile)>, targets: Targets) -> Result<TestArtifacts> {
    let compile = || {
        timed("build of the programs", || programs::build_product(targets.compiler))?;
        timed("build of the tests", || programs::build_tests(targets))
    };
    if !rustix::process::geteuid().is_root() {
        libraries::check(tempfile::tempdir()?.path()).map_err(anyhow::Error::msg)?;
        return Ok(TestArtifacts { built: compile()?, ..TestArtifacts::default() });
    }
    let built = image::while_installing(wanted, hosts.map(|(suite, _)| (suite, Purpose::Tests)), compile)?;
    axe::fetch()?;
    let Some((suite, profile)) = hosts else { return Ok(TestArtifacts { built, ..TestArtifacts::default() }) };
    let mut build = Build::debug()?;
    if profile != Profile::Dev {
        // Tests that install our packages expect the folder and the revision of the debug packages.
        build.programs = timed("optimised build", || Build::compile(profile, None))?.programs;
    }
    timed("our packages on the hosts", || {
        let archives = deb::pack_built(&build)?;
        let image = image::install(suite, &archives)?;
        // Otherwise hosts read their programs while the machine is still writing.
        rustix::fs::sync();
        Ok(TestArtifacts { built, archives, image })
    })
}

/// Repeats their messages and places, because the build's output is far above the summary.
fn without_warnings(warnings: &[String]) -> Result<()> {
    let heads = Vec::from_iter(warnings.iter().map(|text| String::from_iter(text.lines().take(2))));
    ensure!(warnings.is_empty(), "the build printed {} warnings: {}", warnings.len(), heads.join("; "));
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

fn selected<'a>(programs: &'a [Program], selection: &Selection, of: impl Fn(&str) -> bool) -> Vec<SelectedProgram<'a>> {
    let programs = programs.iter().filter(|program| of(program.package()));
    let select = |program| {
        let arguments = selection.filter(program)?;
        let takes_sample = selection.takes_sample(program);
        Some(SelectedProgram { program, arguments, takes_sample, doubles_threads: selection.leaves_idle_time() })
    };
    programs.filter_map(select).collect()
}

fn run_without_hosts(programs: &[Program], selection: &Selection, scratch: Option<&Scratch>) -> Result<Counts> {
    let of = |wanted: &str| selected(programs, selection, |package| package == wanted);
    let mut computing = selected(programs, selection, |package| ![WAITING, BUSY, SIMULATOR].contains(&package));
    if !selection.has(Area::Simulation) {
        computing.extend(of(SIMULATOR));
    }
    let mut counts = timed("tests", || programs::run_lanes(&[computing, of(WAITING)], scratch))?;
    counts.add(timed("tests of the console", || programs::run_lanes(&[of(BUSY)], scratch))?);
    Ok(counts)
}

/// Builds the simulator and runs the seeds.
fn simulate(seeds: &str) -> Result<Counts> {
    programs::build_simulator()?;
    let mut counts = Counts::default();
    counts.step("simulation", run::command(programs::simulator().args(["--seeds", seeds])));
    Ok(counts)
}

fn run_checks() -> Result<Counts> {
    let mut counts = Counts::default();
    for (name, step) in all::WITHOUT_COMPILER {
        println!("== {name}");
        counts.step(name, step());
    }
    Ok(counts)
}

fn timed<T>(name: &str, step: impl FnOnce() -> Result<T>) -> Result<T> {
    println!("== {name}");
    let (began, busy) = (Instant::now(), load::busy());
    let result = step();
    println!(
        "== {name}: {:.0} s, processors busy for {} s",
        began.elapsed().as_secs_f64(),
        load::busy().saturating_sub(busy).as_secs()
    );
    result
}
