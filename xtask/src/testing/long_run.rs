//! `cargo xtask long-run`: looks for faults that the merge gate cannot find, with new seeds of the simulator and of
//! chaos, and with the tests on hosts that have waited longest. It saves its place after each piece of work.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Result, bail};
use clap::{Args, ValueEnum};
use serde::{Deserialize, Serialize};

use crate::gate::{Checkout, Gate};
use crate::hosts::image::{self, Suite};
use crate::hosts::kernel;
use crate::packaging::build::Profile;
use crate::testing::programs::{self, Compiler, HostTestScope, Targets};
use crate::testing::scratch::Scratch;
use crate::testing::selection::Hosts;
use crate::testing::tally::Counts;
use crate::testing::test::{self, TestArtifacts};
use crate::{packages, run};

/// Seeds of the simulator in one piece: about half a minute of processor time.
const BATCH: u64 = 500;

/// One of so many pieces has databases in every seed.
const DATABASES_EVERY: u64 = 3;

/// One of so many seeds of chaos runs on virtual machines, if the time allows it.
const KERNEL_EVERY: u64 = 8;

/// The expected time of one seed of chaos.
const CHAOS: Duration = Duration::from_mins(5);
const CHAOS_ON_KERNELS: Duration = Duration::from_mins(25);

/// A piece that takes longer hangs, and fails.
const LIMIT: Duration = Duration::from_mins(75);

#[derive(Args)]
pub(crate) struct Options {
    /// The time after the build.
    #[arg(long, default_value_t = 120, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    minutes: u64,
    /// Give all the time to these parts.
    #[arg(long, value_enum, value_delimiter = ',', value_name = "PARTS")]
    only: Vec<Part>,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    /// Needs no root.
    Simulation,
    Chaos,
    Hosts,
}

/// The parts in their order, with their shares of the time.
const SHARES: [(Part, u32); 3] = [(Part::Simulation, 1), (Part::Chaos, 3), (Part::Hosts, 6)];

impl Options {
    fn has(&self, part: Part) -> bool {
        self.only.is_empty() || self.only.contains(&part)
    }

    /// The time from the start of the first part to the end of this one. A part gets what earlier ones have left.
    fn end_of(&self, part: Part) -> Duration {
        let shares = || SHARES.into_iter().filter(|(one, _)| self.has(*one));
        let all: u32 = shares().map(|(_, share)| share).sum();
        let later: u32 = shares().skip_while(|(one, _)| *one != part).skip(1).map(|(_, share)| share).sum();
        Duration::from_mins(self.minutes) * (all - later) / all
    }
}

/// The first seeds that have not run.
#[derive(Serialize, Deserialize)]
struct Seeds {
    simulation: u64,
    chaos: u64,
}

struct Search {
    next: Seeds,
    /// Has `long-run.json`, and the output of failed pieces in `long-run`.
    folder: PathBuf,
    counts: Counts,
}

pub(crate) fn everything(suite: Suite, profile: Profile, options: &Options) -> Result<()> {
    let checkout = &Checkout::read();
    let mut prepared = TestArtifacts::default();
    if options.has(Part::Chaos) || options.has(Part::Hosts) {
        if let Some(obstacle) = image::obstacle() {
            bail!("{obstacle} `--only simulation` needs no hosts.");
        }
        let on_hosts = if options.has(Part::Hosts) { HostTestScope::All } else { HostTestScope::None };
        let targets = Targets { compiler: Compiler::Rustc, without_hosts: false, on_hosts };
        prepared = test::prepare(packages::EVERYTHING, Some((suite, profile)), targets)?;
    }
    let checkout = &checkout.after_build();
    let TestArtifacts { built, archives, image } = &prepared;
    if options.has(Part::Simulation) {
        programs::build_simulator()?;
    }
    if options.has(Part::Chaos) {
        prepare_chaos(archives, true)?;
    }
    let (began, scratch, mut search) = (Instant::now(), Scratch::new()?, Search::resume(&run::target()));
    let scratch = scratch.as_ref();
    let left = |part| options.end_of(part).saturating_sub(began.elapsed());
    let Seeds { simulation, chaos } = search.next;
    while options.has(Part::Simulation) && !left(Part::Simulation).is_zero() {
        search.simulate(programs::simulator())?;
    }
    while options.has(Part::Chaos) && left(Part::Chaos) >= CHAOS / 2 {
        let mut program = Command::new(run::target().join("debug/chaos"));
        program.envs(scratch.map(Scratch::environment));
        if !search.operate(program, left(Part::Chaos))? {
            break;
        }
    }
    if options.has(Part::Hosts) {
        let gate = Gate { programs: &built.programs, archives, suite, image, scratch, checkout, began };
        search.counts.add(gate.run(&Hosts::Waiting(began + options.end_of(Part::Hosts)))?);
    }
    let (simulated, operated) = (search.next.simulation - simulation, search.next.chaos - chaos);
    println!("new seeds on {:.8}: {simulated} of the simulator, {operated} of chaos", checkout.commit);
    search.counts.conclude()
}

/// Makes what generated operations need beside the usual image.
pub(crate) fn prepare_chaos(archives: &[PathBuf], with_kernels: bool) -> Result<()> {
    let with_docker = image::install_with_docker(archives)?;
    if with_kernels {
        kernel::build()?;
        kernel::make_disks(&with_docker)?;
    }
    Ok(())
}

impl Search {
    /// Without a saved place, the seeds come from the clock, which advances faster than a run uses them.
    fn resume(folder: &Path) -> Self {
        let saved = fs::read(folder.join("long-run.json")).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
        let now_s = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        let next = saved.unwrap_or(Seeds { simulation: now_s * BATCH, chaos: now_s });
        Self { next, folder: folder.to_owned(), counts: Counts::default() }
    }

    fn save(&self) -> Result<()> {
        run::save_json(&self.folder.join("long-run.json"), &self.next)
    }

    fn simulate(&mut self, program: Command) -> Result<()> {
        let (seed, threads) = (self.next.simulation, std::thread::available_parallelism()?);
        let with = if (seed / BATCH).is_multiple_of(DATABASES_EVERY) { " --databases" } else { "" };
        self.piece(program, "sim", seed, &format!("--from {seed} --seeds {BATCH} --all --threads {threads}{with}"))?;
        self.next.simulation += BATCH;
        self.save()
    }

    /// Returns whether chaos reached its end. Otherwise the next seed would probably fail in the same way.
    fn operate(&mut self, program: Command, left: Duration) -> Result<bool> {
        let seed = self.next.chaos;
        let with = if seed.is_multiple_of(KERNEL_EVERY) && left >= CHAOS_ON_KERNELS { " --kernel" } else { "" };
        let output = self.piece(program, "chaos", seed, &format!("--operations --seed {seed} --minutes 1{with}"))?;
        let next = output.lines().rev().find_map(|line| line.strip_prefix("next seed: ")?.parse::<u64>().ok());
        self.next.chaos = next.unwrap_or_default().max(seed + 1);
        self.save().map(|()| next.is_some())
    }

    /// `task`: the command of xtask that repeats the piece. Returns the output.
    fn piece(&mut self, mut program: Command, task: &str, seed: u64, arguments: &str) -> Result<String> {
        let line = format!("cargo xtask {task} {arguments}");
        println!("{line}");
        let (succeeded, output) = run::limited(program.args(arguments.split(' ')), LIMIT)?;
        if succeeded {
            self.counts.passed += 1;
        } else {
            let logs = self.folder.join("long-run");
            let log = logs.join(format!("{task}-{seed}.log"));
            fs::create_dir_all(logs)?;
            fs::write(&log, format!("{line}\n{output}"))?;
            println!("{output}");
            self.counts.step(&line, Err(anyhow::anyhow!("see {}", log.display())));
        }
        Ok(output)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", script, "sh"]);
        command
    }

    #[test]
    fn chosen_parts_share_the_whole_time() {
        let all = Options { minutes: 100, only: Vec::new() };
        assert_eq!(SHARES.map(|(part, _)| all.end_of(part)), [10, 40, 100].map(Duration::from_mins));
        let two = Options { only: vec![Part::Chaos, Part::Simulation], ..all };
        assert_eq!([Part::Simulation, Part::Chaos].map(|part| two.end_of(part)), [25, 100].map(Duration::from_mins));
    }

    #[test]
    fn next_run_continues_after_failures_whose_output_is_kept() {
        let folder = tempfile::tempdir().unwrap();
        let mut search = Search { next: Seeds { simulation: 1500, chaos: 8 }, ..Search::resume(folder.path()) };
        search.simulate(shell("true")).unwrap();
        assert!(search.operate(shell("echo lost; echo next seed: 16; exit 1"), CHAOS_ON_KERNELS).unwrap());
        assert!(!search.operate(shell("exit 2"), CHAOS).unwrap());
        assert_eq!((search.counts.passed, search.counts.failed), (1, 2));
        let log = |name| fs::read_to_string(folder.path().join("long-run").join(name)).unwrap();
        assert_eq!(
            log("chaos-8.log"),
            "cargo xtask chaos --operations --seed 8 --minutes 1 --kernel\nlost\nnext seed: 16\n"
        );
        assert_eq!(log("chaos-16.log"), "cargo xtask chaos --operations --seed 16 --minutes 1\n");
        let Seeds { simulation, chaos } = Search::resume(folder.path()).next;
        assert_eq!((simulation, chaos), (2000, 17));
    }
}
