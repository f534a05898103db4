//! `sim`: runs seeds and reports the first violation, or replays one seed with its full trace.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use anyhow::{Context as _, bail};
use clap::builder::PossibleValuesParser;
use clap::{Parser, ValueEnum as _};
use sim::checks::excuses::Excuse;
use sim::checks::survival::FailureSample;
use sim::databases::Shortcut;
use sim::random::{Defect, FalseAssumption, Options, SeedResult, run_seed};
use sim::scenario::Story;
use sim::swarm;

/// Simulates clusters. Each seed draws its own features and faults; the options restrict what it draws.
#[derive(Debug, Parser)]
#[command(name = "sim")]
struct Arguments {
    /// How many seeds to run.
    #[arg(long, default_value_t = 1000)]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 0)]
    from: u64,
    /// Run only this seed.
    #[arg(long)]
    seed: Option<u64>,
    /// Print everything that happens.
    #[arg(long)]
    trace: bool,
    /// Every seed has these features and faults, and those that they need.
    #[arg(long, value_name = "NAMES", value_delimiter = ',', value_parser = names())]
    with: Vec<String>,
    /// No seed has these features and faults.
    #[arg(long, value_name = "NAMES", value_delimiter = ',', value_parser = names(), hide_possible_values = true)]
    without: Vec<String>,
    /// No seed has other features than those that the options name.
    #[arg(long)]
    only: bool,
    /// Must find a violation: disable one rule of the law (1 to 7), and have a member try to break it.
    #[arg(long, group = "defect", value_parser = clap::value_parser!(u8).range(1..=7))]
    break_law: Option<u8>,
    /// Must find a violation: simplify the protocol of databases.
    #[arg(long, group = "defect")]
    shortcut: Option<Shortcut>,
    /// Must find a violation: watchdogs expire this many milliseconds later than they report.
    #[arg(long, group = "defect")]
    watchdogs_late: Option<u64>,
    /// Must find a violation: this assumption of the countdown for watchdogs is false.
    #[arg(long, group = "defect")]
    falsify: Option<FalseAssumption>,
    /// Must find a violation: predictions ignore that a hypervisor fails its queries.
    #[arg(long, group = "defect")]
    ignored_queries: bool,
    /// Which failures of `clustat --survival` to cause at the end of a seed, and to compare with the prediction.
    #[arg(long, value_enum, default_value_t)]
    failures: FailureSample,
    /// Fence agents falsely report success half of the time. Must find a violation without `--require-witness`.
    #[arg(long)]
    lying_fences: bool,
    /// `--with rogue-member`
    #[arg(long)]
    rogue: bool,
    /// `--with require-witness`
    #[arg(long)]
    require_witness: bool,
    /// `--with targets`
    #[arg(long)]
    targets: bool,
    /// `--with moves`
    #[arg(long)]
    moves: bool,
    /// `--with copies`
    #[arg(long)]
    copies: bool,
    /// `--with stacked`
    #[arg(long)]
    stacked: bool,
    /// `--with databases`
    #[arg(long)]
    databases: bool,
    /// `--with watchdogs`
    #[arg(long)]
    watchdogs: bool,
    /// `--with rules`
    #[arg(long)]
    rules: bool,
    /// `--with promotions`
    #[arg(long)]
    promotions: bool,
    /// Run two nodes without fencing whose ports are half broken, and judge them by their clients.
    #[arg(long)]
    half_broken: bool,
    /// Continue after a violation and list all violations.
    #[arg(long)]
    all: bool,
    #[arg(long, default_value_t = 2)]
    threads: usize,
    /// Run a scenario from tests/scenarios and print its transcript; `--trace` for every message.
    #[arg(long)]
    story: Vec<std::path::PathBuf>,
    /// Enumerate requests and what can cross them. With a number, take only one in so many of the longest cases.
    #[arg(long, value_name = "EVERY", num_args = 0..=1, default_missing_value = "1")]
    crossings: Option<usize>,
    /// With `--story`: print nothing, and fail at the first scenario that differs from its transcript.
    #[arg(long)]
    check: bool,
}

fn names() -> PossibleValuesParser {
    PossibleValuesParser::new(swarm::rows().map(|row| row.name))
}

impl Arguments {
    fn options(&self) -> Options {
        let flags = [
            ("rogue-member", self.rogue),
            ("lying-fences", self.lying_fences),
            ("require-witness", self.require_witness),
            ("targets", self.targets),
            ("moves", self.moves),
            ("copies", self.copies),
            ("stacked", self.stacked),
            ("databases", self.databases),
            ("watchdogs", self.watchdogs),
            ("rules", self.rules),
            ("promotions", self.promotions),
        ];
        let mut options = Options { failures: self.failures, half_broken: self.half_broken, ..Options::default() };
        let restriction = &mut options.restriction;
        let named = |names: &[String]| {
            Vec::from_iter(swarm::rows().map(|row| row.name).filter(|name| names.iter().any(|it| it == name)))
        };
        restriction.with.extend(named(&self.with));
        restriction.with.extend(flags.into_iter().filter(|(_, is_set)| *is_set).map(|(name, _)| name));
        restriction.without.extend(named(&self.without));
        if self.lying_fences && !restriction.with.contains("require-witness") {
            restriction.without.insert("require-witness");
        }
        restriction.only = self.only;
        let late = self.watchdogs_late.filter(|ms| *ms > 0).map(Defect::LateWatchdogs);
        let defect = self.break_law.map(Defect::Law).or(self.shortcut.map(Defect::Shortcut)).or(late);
        let defect = defect.or(self.falsify.map(Defect::Countdown));
        let defect = defect.or(self.ignored_queries.then_some(Defect::IgnoredQueries));
        defect.into_iter().fold(options, Options::plant)
    }
}

fn main() -> anyhow::Result<ExitCode> {
    let arguments = Arguments::parse();
    let options = arguments.options();
    if !arguments.story.is_empty() {
        return tell_stories(&arguments);
    }
    if let Some(every) = arguments.crossings {
        return cross(every, arguments.all);
    }
    if let Some(seed) = arguments.seed {
        return show(seed, &options, arguments.trace);
    }
    let begun = Instant::now();
    let found = run_all(&arguments, &options);
    let mut out = std::io::stdout().lock();
    let seconds = begun.elapsed().as_secs_f64();
    writeln!(out, "{:<22}{:>8}{:>13}", "feature or fault", "drawn", "took effect")?;
    for row in swarm::rows() {
        let (drawn, effects) = found.rows.get(row.name).copied().unwrap_or_default();
        writeln!(out, "{:<22}{drawn:>8}{effects:>13}", row.name)?;
    }
    writeln!(out, "\n{:<26}{:>8}{:>9}", "excuse", "seeds", "share")?;
    for excuse in Excuse::value_variants() {
        let seeds = found.excuses.get(excuse).copied().unwrap_or_default();
        let permille = seeds * 1000 / found.seeds.max(1);
        writeln!(out, "{:<26}{seeds:>8}{:>5}.{} %", excuse_name(*excuse), permille / 10, permille % 10)?;
    }
    writeln!(
        out,
        "{} seeds, {} steps, {} simulated hours in {seconds:.1} s; {} violations",
        found.seeds,
        found.steps,
        found.simulated_ms / 3_600_000,
        found.violations.len()
    )?;
    if let Some(first) = found.violations.iter().min() {
        writeln!(out, "to reproduce, add: --seed {first} --trace")?;
    }
    Ok(if found.violations.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn excuse_name(excuse: Excuse) -> String {
    excuse.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
}

fn cross(every: usize, continues: bool) -> anyhow::Result<ExitCode> {
    let confs = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios/conf");
    let (mut out, begun, mut cases, mut violations) = (std::io::stdout(), Instant::now(), 0, 0);
    for situation in sim::crossings::situations() {
        let found = situation.search(&confs, every)?;
        (cases, violations) = (cases + found.cases, violations + found.failures.len());
        found.failures.iter().try_for_each(|scenario| writeln!(out, "{scenario}"))?;
        if violations > 0 && !continues {
            break;
        }
    }
    writeln!(out, "{cases} cases in {:.1} s; {violations} violations", begun.elapsed().as_secs_f64())?;
    Ok(if violations == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn tell_stories(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    let mut out = std::io::stdout().lock();
    for path in &arguments.story {
        let text = std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
        let story = Story::parse(&text)?;
        let told = story.run(&path.with_file_name("../conf"), arguments.trace);
        if arguments.check {
            if told? != story.expected {
                bail!("{} goes otherwise than it is written", path.display());
            }
            continue;
        }
        match told {
            Ok(transcript) => write!(out, "{}----\n{transcript}\n", story.head)?,
            Err(error) => writeln!(out, "{}----\n{error:#}\n", story.head)?,
        }
    }
    Ok(ExitCode::SUCCESS)
}

#[derive(Debug, Default)]
struct RunSummary {
    seeds: u64,
    steps: u64,
    simulated_ms: u64,
    /// In how many seeds each feature and fault was drawn, and took effect.
    rows: BTreeMap<&'static str, (u64, u64)>,
    /// How many seeds have used each excuse.
    excuses: BTreeMap<Excuse, u64>,
    /// The seeds with a violation.
    violations: Vec<u64>,
}

fn run_all(arguments: &Arguments, options: &Options) -> RunSummary {
    let next = AtomicU64::new(arguments.from);
    let end = arguments.from + arguments.seeds;
    let found = Mutex::new(RunSummary::default());
    std::thread::scope(|scope| {
        for _ in 0..arguments.threads.max(1) {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= end {
                        return;
                    }
                    let panicked =
                        |_| SeedResult { seed, violation: Some("panic".to_owned()), ..SeedResult::default() };
                    let verdict = std::panic::catch_unwind(|| run_seed(seed, options)).unwrap_or_else(panicked);
                    let mut found = found.lock().unwrap_or_else(PoisonError::into_inner);
                    found.seeds += 1;
                    found.steps += verdict.steps;
                    found.simulated_ms += verdict.simulated_ms;
                    for name in &verdict.drawn {
                        let (drawn, effects) = found.rows.entry(name).or_default();
                        *drawn += 1;
                        *effects += u64::from(verdict.effects.contains(name));
                    }
                    verdict.excuses.iter().for_each(|excuse| *found.excuses.entry(*excuse).or_default() += 1);
                    if let Some(violation) = &verdict.violation {
                        // The exit code reports the violation, too.
                        let _ = writeln!(std::io::stdout(), "seed {seed}, step {}: {violation}", verdict.steps);
                        found.violations.push(seed);
                        if !arguments.all {
                            next.store(end, Ordering::Relaxed);
                        }
                    }
                }
            });
        }
    });
    found.into_inner().unwrap_or_else(PoisonError::into_inner)
}

fn show(seed: u64, options: &Options, trace: bool) -> anyhow::Result<ExitCode> {
    let verdict = run_seed(seed, &Options { trace, ..options.clone() });
    let again = run_seed(seed, options);
    if verdict.fingerprint != again.fingerprint {
        bail!("seed {seed} ran twice and not alike: something outside the seed decides");
    }
    let mut out = std::io::stdout().lock();
    for line in &verdict.trace {
        writeln!(out, "{line}")?;
    }
    let (effective, idle): (Vec<&str>, Vec<&str>) = verdict.drawn.iter().partition(|it| verdict.effects.contains(*it));
    writeln!(out, "drawn, and took effect: {}", effective.join(", "))?;
    writeln!(out, "drawn, without effect: {}", idle.join(", "))?;
    writeln!(out, "excuses: {}", Vec::from_iter(verdict.excuses.iter().copied().map(excuse_name)).join(", "))?;
    match verdict.violation {
        Some(violation) => {
            writeln!(out, "seed {seed}, step {}: {violation}", verdict.steps)?;
            Ok(ExitCode::FAILURE)
        }
        None => {
            writeln!(out, "seed {seed}: {} steps, nothing wrong", verdict.steps)?;
            Ok(ExitCode::SUCCESS)
        }
    }
}
