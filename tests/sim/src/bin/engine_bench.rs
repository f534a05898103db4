//! `engine_bench`: measures the engines of a simulated cluster while it forms and loses nodes. Run by
//! `cargo xtask bench engine`; names the figures that miss their targets.

use std::io::Write as _;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use clap::Parser;
use engine::law;
use model::ids::NodeId;
use model::rhel6_text::ServiceState;
use sim::meter::Meter;
use sim::rng::Rng;
use sim::sim::{Sim, Task};
use sim::world::params::Params;

/// Simulated time within which a cluster has to form, or to recover.
const PATIENCE_MS: u64 = 600_000;

/// Limit on the median time per event.
const EVENT_MAX: Duration = Duration::from_micros(100);
/// Time limit from a node loss to the last decision, on the deciding node.
const LOSS_MAX: Duration = Duration::from_millis(50);
/// Time limit for all engines combined, from startup through recovery from a node loss.
const ALL_MAX: Duration = Duration::from_secs(60);
/// Maximum cost factor when the number of services doubles.
const DOUBLING_MAX: f64 = 2.2;
/// Maximum cost factor of placement rules.
const RULES_MAX: f64 = 2.0;

/// Measures the engines of simulated clusters.
#[derive(Debug, Parser)]
#[command(name = "engine_bench")]
struct Arguments {
    /// NODESxSERVICES, or NODESxSERVICES+RULES with placement rules; several are measured in turn.
    #[arg(default_values = ["3x50", "16x500", "32x1000", "32x2000", "32x2000+200"], value_parser = parse_size)]
    sizes: Vec<Size>,
    /// How many times each cluster forms, loses a node and recovers.
    #[arg(long, default_value_t = 20)]
    runs: u32,
}

#[derive(Debug, Clone, Copy)]
struct Size {
    nodes: u32,
    services: u32,
    rules: u32,
}

fn parse_size(text: &str) -> Result<Size> {
    let (nodes, services) = text.split_once('x').context("write NODESxSERVICES, for example 3x50")?;
    let (services, rules) = services.split_once('+').unwrap_or((services, "0"));
    let size = Size { nodes: nodes.parse()?, services: services.parse()?, rules: rules.parse()? };
    ensure!(size.rules <= size.services / 2, "each rule needs two services");
    ensure!(size.nodes >= 3, "a cluster that goes on after a loss has at least 3 nodes");
    Ok(size)
}

/// Results for one cluster size.
struct Figures {
    size: Size,
    events: Vec<Duration>,
    losses: Vec<Duration>,
    /// Time of all engines in each run.
    totals: Vec<Duration>,
    /// Process memory in the first run, divided by the number of nodes.
    memory_mib: f64,
}

fn main() -> Result<()> {
    let Arguments { sizes, runs } = Arguments::parse();
    let empty = |size| Figures { size, events: Vec::new(), losses: Vec::new(), totals: Vec::new(), memory_mib: 0.0 };
    let mut measured: Vec<Figures> = sizes.into_iter().map(empty).collect();
    // The sizes take turns, so that other load on the machine affects them alike.
    for run in 0..runs {
        measured.iter_mut().try_for_each(|figures| measure(figures, run))?;
    }
    let mut out = std::io::stdout().lock();
    writeln!(out, "| nodes × services | event | loss → last decision | all engines | memory per node |")?;
    writeln!(out, "|---|---|---|---|---|")?;
    measured.iter().try_for_each(|figures| writeln!(out, "{}", figures.row()))?;
    let mut missed: Vec<String> = measured.iter().flat_map(Figures::missed).collect();
    for factor in measured.windows(2).filter_map(|pair| doubling(&pair[0], &pair[1])) {
        writeln!(out, "twice the services cost {factor:.2} times as much")?;
        missed.extend((factor > DOUBLING_MAX).then(|| format!("the limit is {DOUBLING_MAX} times")));
    }
    for (rules, factor) in measured.windows(2).filter_map(|pair| cost_of_rules(&pair[0], &pair[1])) {
        writeln!(out, "{rules} rules cost {factor:.2} times as much as none")?;
        missed.extend((factor > RULES_MAX).then(|| format!("the limit is {RULES_MAX} times")));
    }
    for what in &missed {
        writeln!(out, "{what}")?;
    }
    Ok(())
}

fn measure(figures: &mut Figures, run: u32) -> Result<()> {
    let size = figures.size;
    let mut conf = sim::conf::of_size(size.nodes, size.services);
    if size.rules > 0 {
        conf = sim::conf::from_text(&sim::rules::add_many(&conf.text, size.services, size.rules));
    }
    let params = Params { wire: false, ..Params::calm(false) };
    let mut sim = Sim::new(params, Rng::calm(), law::check, size.nodes, &conf);
    sim.compares = false;
    sim.messages_max = 2000 + 20 * u64::from(size.services);
    sim.meter = Some(Meter::default());
    for node in 1..=size.nodes {
        sim.later(0, Task::Boot(NodeId(node)));
    }
    run_until(&mut sim, size, true)?;
    let forming = read_meter(&mut sim, &mut figures.events)?;
    // Never the lowest node: it is the coordinator and must see the whole recovery.
    sim.power_off(NodeId(2 + run % (size.nodes - 1)));
    run_until(&mut sim, size, false)?;
    run_until(&mut sim, size, true)?;
    let recovery = read_meter(&mut sim, &mut figures.events)?;
    figures.losses.push(recovery.last_decision.context("nothing was decided after a loss")?);
    figures.totals.push(forming.total() + recovery.total());
    if run == 0 {
        figures.memory_mib = resident_mib()? / f64::from(size.nodes);
    }
    Ok(())
}

fn read_meter(sim: &mut Sim, events: &mut Vec<Duration>) -> Result<Meter> {
    let meter = sim.meter.replace(Meter::default()).context("the engines are measured")?;
    events.extend(&meter.events);
    Ok(meter)
}

/// Runs until all nodes are members and all services have started or, without `whole`, until that no longer holds.
fn run_until(sim: &mut Sim, size: Size, whole: bool) -> Result<()> {
    let end = sim.now + PATIENCE_MS;
    let mut look_at = sim.now + 1000;
    loop {
        sim.step();
        if let Some(violation) = &sim.violation {
            anyhow::bail!("{violation}");
        }
        if sim.now < look_at {
            continue;
        }
        look_at = sim.now + 1000;
        if is_whole(sim, size) == whole {
            return Ok(());
        }
        ensure!(sim.now < end, "{} nodes with {} services do not come to rest", size.nodes, size.services);
    }
}

fn is_whole(sim: &Sim, size: Size) -> bool {
    let Some(state) = sim.daemon(NodeId(1)).and_then(|daemon| daemon.engine.replicated()) else { return false };
    let clean = state.members.values().filter(|member| member.clean).count();
    clean == size.nodes as usize && state.services.values().all(|record| record.state == ServiceState::Started)
}

impl Figures {
    fn row(&self) -> String {
        let cell = |times, unit: fn(Duration) -> String| spread(times).map(unit).join(" / ");
        format!(
            "| {} × {}{} | {} µs | {} ms | {} s | {:.0} MiB |",
            self.size.nodes,
            self.size.services,
            if self.size.rules > 0 { format!(", {} rules", self.size.rules) } else { String::new() },
            cell(&self.events, micros),
            cell(&self.losses, millis),
            cell(&self.totals, |time| format!("{:.1}", time.as_secs_f64())),
            self.memory_mib
        )
    }

    fn missed(&self) -> Vec<String> {
        let limits = [
            ("the median of an event", spread(&self.events)[1], EVENT_MAX),
            ("a loss until the last decision", spread(&self.losses)[1], LOSS_MAX),
            ("all engines together", spread(&self.totals)[1], ALL_MAX),
        ];
        let above = limits.into_iter().filter(|(_, taken, limit)| taken > limit);
        above
            .map(|(what, taken, limit)| {
                format!("{} × {}: {what} took {taken:.1?}, limit {limit:.1?}", self.size.nodes, self.size.services)
            })
            .collect()
    }
}

/// How many times as much twice the services cost on the same nodes.
fn doubling(half: &Figures, whole: &Figures) -> Option<f64> {
    let is_double = half.size.nodes == whole.size.nodes && half.size.services * 2 == whole.size.services;
    is_double.then(|| spread(&whole.totals)[1].as_secs_f64() / spread(&half.totals)[1].as_secs_f64())
}

/// The number of rules, and how many times as much the same cluster costs with them.
fn cost_of_rules(plain: &Figures, ruled: &Figures) -> Option<(u32, f64)> {
    let is_same = (plain.size.nodes, plain.size.services) == (ruled.size.nodes, ruled.size.services);
    let factor = spread(&ruled.totals)[1].as_secs_f64() / spread(&plain.totals)[1].as_secs_f64();
    (is_same && plain.size.rules == 0 && ruled.size.rules > 0).then_some((ruled.size.rules, factor))
}

/// Minimum, median and maximum.
fn spread(times: &[Duration]) -> [Duration; 3] {
    let mut times = times.to_vec();
    times.sort_unstable();
    let at = |index: usize| times.get(index).copied().unwrap_or_default();
    [at(0), at(times.len() / 2), at(times.len().saturating_sub(1))]
}

fn micros(time: Duration) -> String {
    format!("{:.0}", time.as_secs_f64() * 1e6)
}

fn millis(time: Duration) -> String {
    format!("{:.1}", time.as_secs_f64() * 1e3)
}

/// Current resident memory of this process.
fn resident_mib() -> Result<f64> {
    let status = std::fs::read_to_string("/proc/self/status").context("cannot read /proc/self/status")?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).context("/proc has no VmRSS")?;
    let kib: f64 = line.trim().trim_end_matches("kB").trim().parse()?;
    Ok(kib / 1024.0)
}
