//! The run of one seed: draws features and faults (`swarm`), starts such a cluster, causes the faults, repairs
//! everything, and expects the cluster to settle.

use std::collections::BTreeSet;

use engine::law;
use model::ids::{NodeId, ServiceName};

use crate::checks::excuses::Excuse;
use crate::checks::survival::FailureSample;
use crate::conf::{STORE, Spec};
use crate::databases::{Habits, Shortcut};
use crate::rng::Rng;
use crate::rogue::Rogue;
use crate::sim::{EPOCH_MS, Sim, Task, Trace};
use crate::swarm::{self, Restriction, Row, RowEffect};
use crate::world::params::Params;
use crate::world::watchdogs::{DRIFT_PERMILLE_MAX, SystemdCopy};

/// Simulated time that healing may take: some reboots, fencing rounds and check intervals one after another.
const HEAL_BOUND_MS: u64 = 400_000;

/// More steps than this in one seed indicate a livelock.
const STEPS_MAX: u64 = 120_000;

/// One of so many seeds ends with a server that exits after each start.
const PAUSES_EVERY: u64 = 25;

/// The result of a seed.
#[derive(Debug, Clone, Default)]
pub struct SeedResult {
    pub seed: u64,
    pub steps: u64,
    pub simulated_ms: u64,
    /// Hash of the whole run; equal for two runs of one seed.
    pub fingerprint: u64,
    /// The names of its features and faults.
    pub drawn: Vec<&'static str>,
    /// Those of them that took effect.
    pub effects: BTreeSet<&'static str>,
    pub excuses: BTreeSet<Excuse>,
    pub violation: Option<String>,
    pub trace: Vec<String>,
}

/// A defect that the simulator must detect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Defect {
    /// The law lacks this rule, and a member tries to break it.
    Law(u8),
    /// The protocol of databases is simplified.
    Shortcut(Shortcut),
    /// Watchdogs expire this many milliseconds later than they report, which makes the wait too short.
    LateWatchdogs(u64),
    /// An assumption of the countdown for watchdogs is false.
    Countdown(FalseAssumption),
    /// Services need the copies of another one, but cluster.conf does not say so.
    HiddenNeeds,
    /// Services with a disk fail over without fencing.
    UnfencedDisks,
    /// The prediction assumes that the hypervisor of a guest answers, although its queries fail.
    IgnoredQueries,
}

/// What the countdown for a watchdog relies on, and a defect can make false.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum FalseAssumption {
    /// systemd keeps the watchdog open.
    OpenWatchdog,
    /// The driver knows when the token was last there.
    LastToken,
    /// An outdated vote of the witness ends in time.
    ShortVote,
}

/// How to run a seed.
#[derive(Debug, Clone, Default)]
pub struct Options {
    pub restriction: Restriction,
    pub defect: Option<Defect>,
    pub failures: FailureSample,
    pub trace: bool,
    /// Run two nodes with half-broken ports instead.
    pub half_broken: bool,
}

impl Options {
    /// Every seed has these features and faults, beside those that it draws.
    pub fn with(names: &[&'static str]) -> Self {
        let restriction = Restriction { with: names.iter().copied().collect(), ..Restriction::default() };
        Self { restriction, ..Self::default() }
    }

    /// Plants a defect. The seeds get the features and faults that reveal it, and draw no other features.
    #[must_use]
    pub fn plant(mut self, defect: Defect) -> Self {
        let revealing: &[&str] = match defect {
            Defect::Law(_) => &["rogue-member"],
            Defect::Shortcut(_) => &["database-trouble", "impatient-operator"],
            Defect::LateWatchdogs(_) => &["watchdogs"],
            Defect::Countdown(FalseAssumption::OpenWatchdog) => &["late-kill", "split"],
            Defect::Countdown(FalseAssumption::LastToken) => &["one-way-cut"],
            Defect::Countdown(FalseAssumption::ShortVote) => &["outdated-vote"],
            Defect::HiddenNeeds => &["copies"],
            Defect::UnfencedDisks => &["without-fencing", "split"],
            Defect::IgnoredQueries => &["guests"],
        };
        self.restriction.with.extend(revealing);
        // A lost commit must be due to the defect.
        self.restriction.without.extend(["promoted-by-hand", "emptied-by-hand", "full-database-disk"]);
        (self.restriction.only, self.defect) = (true, Some(defect));
        self
    }
}

/// Runs a seed to its end or to the first violation.
pub fn run_seed(seed: u64, options: &Options) -> SeedResult {
    if options.half_broken {
        return crate::half_broken::run_seed(seed, options);
    }
    let rows = options.restriction.draw(seed);
    let (mut sim, spec) = set_up(seed, &rows, options);
    let has_settled = spec.shortcut.is_none();
    live(&mut sim, spec, &rows);
    if sim.violation.is_none() && has_settled {
        sim.check_survival(seed, options.failures, options.defect == Some(Defect::IgnoredQueries));
    }
    if sim.violation.is_none() && has_settled && seed.is_multiple_of(PAUSES_EVERY) {
        sim.check_recovery_pauses();
    }
    conclude(seed, sim, rows.iter().map(|row| row.name).collect())
}

pub(crate) fn conclude(seed: u64, mut sim: Sim, drawn: Vec<&'static str>) -> SeedResult {
    if sim.trace.is_some() && sim.violation.is_some() {
        sim.tell_everything();
    }
    let trace = sim.trace.take().map(|trace| trace.lines).unwrap_or_default();
    let excuses = sim.excuses.get().clone();
    SeedResult {
        seed,
        steps: sim.steps,
        simulated_ms: sim.now - EPOCH_MS,
        fingerprint: sim.rng.draw() ^ sim.steps.rotate_left(32) ^ sim.states.values().fold(0, |all, hash| all ^ hash),
        effects: sim.effects.into_iter().filter(|name| drawn.contains(name)).collect(),
        drawn,
        excuses,
        violation: sim.violation,
        trace: trace.into_iter().map(|(at, line)| format!("{:>9.3} {line}", seconds(at))).collect(),
    }
}

/// Every message sent in the run of a seed, encoded.
pub fn messages_of(seed: u64) -> Vec<Vec<u8>> {
    let rows = Restriction::default().draw(seed);
    let (mut sim, spec) = set_up(seed, &rows, &Options::default());
    (sim.heard, sim.compares) = (Some(Vec::new()), false);
    live(&mut sim, spec, &rows);
    sim.heard.unwrap_or_default()
}

/// Simulated seconds since the beginning.
pub fn seconds(at: u64) -> f64 {
    let ms = at.saturating_sub(EPOCH_MS);
    f64::from(u32::try_from(ms).unwrap_or(u32::MAX)) / 1000.0
}

fn set_up(seed: u64, rows: &[&Row], options: &Options) -> (Sim, Spec) {
    let mut rng = Rng::new(seed);
    let mut spec = Spec::draw(&mut rng);
    if let Some(Defect::Shortcut(shortcut)) = options.defect {
        spec.shortcut = Some(shortcut);
    }
    spec.exempts_disks = options.defect == Some(Defect::UnfencedDisks);
    for row in rows {
        if let RowEffect::Feature(add, _) = row.how {
            add(&mut spec, &mut rng);
        }
    }
    let hides_needs = options.defect == Some(Defect::HiddenNeeds);
    spec.services.iter_mut().for_each(|service| service.needs_store &= !hides_needs);
    let (params, conf) = (Params::draw(spec.machines() == 2, &mut rng), spec.render(false));
    let mut sim = Sim::new(params, rng, law::check, spec.machines(), &conf);
    sim.take_rows(rows);
    sim.databases.habits = Habits::draw(&mut sim.rng, spec.shortcut);
    sim.witness.exists = spec.has_device;
    if spec.services.iter().any(|service| service.skips_fencing) {
        sim.draw_service_network();
    }
    // The comparison doubles the run time of a seed, and seeds with watchdogs are the longest.
    sim.compares = seed.is_multiple_of(if spec.watchdogs { 12 } else { 4 });
    sim.checks_rules = spec.rules.is_some();
    sim.hidden_need = hides_needs.then(|| ServiceName::parse(STORE));
    for (index, node) in sim.nodes.values_mut().enumerate() {
        node.speaks = spec.protocols.get(index).copied().unwrap_or(engine::PROTOCOL);
        node.drift_permille = if spec.watchdogs && sim.rng.chance(500) { DRIFT_PERMILLE_MAX } else { 0 };
        node.watchdog.pauses = spec.guests;
        if let Some(Defect::LateWatchdogs(late_ms)) = options.defect {
            node.watchdog.late_ms = late_ms;
        }
        if options.defect == Some(Defect::Countdown(FalseAssumption::OpenWatchdog)) {
            node.watchdog.copy = SystemdCopy::Pretended;
        } else if spec.watchdogs && sim.rng.chance(150) {
            node.watchdog.copy = SystemdCopy::Missing;
        }
    }
    match options.defect {
        Some(Defect::Countdown(FalseAssumption::LastToken)) => sim.tokens.early_ms = 4_000,
        Some(Defect::Countdown(FalseAssumption::ShortVote)) => sim.witness.extra_ms = 8_000,
        _ => {}
    }
    if let Some(Defect::Law(rule)) = options.defect {
        (sim.law, sim.rogue) = (crate::laws::broken(usize::from(rule)).unwrap_or(sim.law), Rogue(Some(rule)));
    }
    if options.trace {
        sim.trace = Some(Trace::detailed());
        sim.tell(|| format!("protocols {:?}\n{}", spec.protocols, conf.text));
    }
    (sim, spec)
}

fn live(sim: &mut Sim, mut spec: Spec, rows: &[&Row]) {
    boot(sim);
    trouble(sim, &mut spec, rows);
    // With a shortcut, only a lost commit is of interest.
    if sim.violation.is_none() && spec.shortcut.is_none() {
        // The beats for watchdogs and the writes to databases are most of the steps.
        settle(sim, if spec.watchdogs || spec.database.is_some() { 5 * STEPS_MAX } else { STEPS_MAX });
    }
    if sim.violation.is_none() && sim.checks_rules {
        sim.exercise_rules();
    }
}

fn boot(sim: &mut Sim) {
    let ids: Vec<NodeId> = sim.nodes.keys().copied().collect();
    let together = sim.rng.chance(700);
    for id in ids {
        // Occasionally a node is missing at startup.
        if sim.rng.chance(930) {
            let delay = if together { sim.rng.below(300) } else { sim.rng.below(12_000) };
            sim.later(delay, Task::Boot(id));
        }
    }
}

fn trouble(sim: &mut Sim, spec: &mut Spec, rows: &[&Row]) {
    // Larger clusters get more faults and requests.
    let mut majors = [1, 2, 3, 3, 4, 5][sim.rng.index(6)] + u64::from(spec.nodes / 4);
    let mut minors = sim.rng.below(11 + u64::from(spec.nodes));
    let pace = [30, 100, 250][sim.rng.index(3)] * if spec.watchdogs { 2 } else { 1 };
    let mut next = sim.rng.below(pace * 6);
    // Faults that are counted in steps hit a busy cluster. A pause lets the next one hit a cluster that runs its services.
    let pause = |sim: &mut Sim| if sim.rng.chance(300) { sim.rng.below(12_000) } else { 0 };
    let mut next_at = EPOCH_MS + pause(sim) + pause(sim);
    let until = EPOCH_MS + 20_000 + sim.rng.below(60_000) + if spec.database.is_some() { 40_000 } else { 0 };
    let first_due = |row: &&Row| match row.how {
        RowEffect::Every(..) | RowEffect::Series(_) => Some(EPOCH_MS + 5_000 + sim.rng.below(5_000)),
        RowEffect::Steps(..) => Some(sim.rng.below(600)),
        _ => None,
    };
    let mut dues: Vec<Option<u64>> = rows.iter().map(first_due).collect();
    while sim.violation.is_none() && sim.now < until + if majors + minors > 0 { 60_000 } else { 0 } {
        sim.step();
        for (row, due) in rows.iter().zip(&mut dues) {
            let Some(due) = due else { continue };
            let clock = if matches!(row.how, RowEffect::Steps(..)) { sim.steps } else { sim.now };
            if clock >= *due {
                *due = clock + row.cause(sim, spec);
            }
        }
        if sim.steps < next || sim.now < next_at || majors + minors == 0 {
            continue;
        }
        next = sim.steps + sim.rng.below(pace * 2);
        next_at = sim.now + pause(sim);
        let is_major = sim.rng.below(majors + minors) < majors;
        *(if is_major { &mut majors } else { &mut minors }) -= 1;
        if let Some(row) = swarm::pick(rows, is_major, &mut sim.rng) {
            row.cause(sim, spec);
        }
        if sim.rng.chance(250) && sim.sides.values().any(|side| *side != 0) {
            sim.heal_network();
        }
    }
}

/// Ends all faults, and expects the cluster to recover.
pub(crate) fn settle(sim: &mut Sim, steps_max: u64) {
    sim.heal();
    sim.databases.heal();
    sim.maintain();
    let healed = sim.now;
    let mut next_check = healed + 5000;
    let mut well = 0;
    while sim.violation.is_none() {
        sim.step();
        if sim.steps > steps_max {
            sim.violate(|| format!("more than {steps_max} steps"));
        }
        if sim.now < next_check {
            continue;
        }
        next_check = sim.now + 5000;
        let unmet = sim.unmet();
        if unmet.is_empty() {
            well += 1;
            if well == 3 {
                return;
            }
            continue;
        }
        well = 0;
        if sim.now > healed + HEAL_BOUND_MS {
            sim.violate(|| format!("after {} s of health: {}", HEAL_BOUND_MS / 1000, unmet.join("; ")));
        }
        if (sim.now - healed) > 20_000 {
            sim.maintain();
            sim.maintain_database();
        }
    }
}
