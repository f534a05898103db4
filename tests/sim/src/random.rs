//! The run of one seed: generates a cluster, starts it, injects faults, repairs it, and expects it to settle.

use engine::law::{self, LawCheck};
use shared::ids::{NodeId, ServiceName};

use crate::conf::{STORE, Spec};
use crate::databases::{Habits, Shortcut};
use crate::params::Params;
use crate::rng::Rng;
use crate::rogue::Rogue;
use crate::sim::{EPOCH_MS, Sim, Task, Trace};
use crate::watchdogs::DRIFT_PERMILLE_MAX;

/// Simulated time that healing may take: some reboots, fencing rounds and check intervals one after another.
const HEAL_BOUND_MS: u64 = 400_000;

/// More steps than this in one seed indicate a livelock.
const STEPS_MAX: u64 = 120_000;

/// The result of a seed.
#[derive(Debug, Clone)]
pub struct Verdict {
    pub seed: u64,
    pub steps: u64,
    pub simulated_ms: u64,
    /// Hash of the whole run; equal for two runs of one seed.
    pub fingerprint: u64,
    pub violation: Option<String>,
    pub trace: Vec<String>,
}

/// How to run a seed.
#[derive(Debug, Clone, Copy)]
pub struct Options {
    pub law: LawCheck,
    /// Invalid messages that a member sends.
    pub rogue: Option<Rogue>,
    pub trace: bool,
    /// Fence agents falsely report success half of the time.
    pub lying_fences: bool,
    /// cluster.conf requires a witness of each fencing.
    pub require_witness: bool,
    /// Services follow connectivity targets that fail and recover.
    pub targets: bool,
    /// Operators often move services and use `fence_node`. Except for their addresses, services can run on two nodes.
    pub moves: bool,
    /// One service runs on every node of its domain, and others need it.
    pub copies: bool,
    /// With `copies`: they need other copies, and depend on a service.
    pub stacked: bool,
    /// With `copies`: the world expects that the others need it, but cluster.conf does not say so.
    pub hides_needs: bool,
    /// One service has a replicated database, to which clients write.
    pub databases: bool,
    /// With `databases`: the protocol is simplified in this way.
    pub shortcut: Option<Shortcut>,
    /// Watchdogs are the last or only fence method, two nodes have a quorum device, and clocks run at different speeds.
    pub watchdogs: bool,
    /// With `watchdogs`: they expire this much later than they report, which makes the wait too short.
    pub watchdogs_late_ms: u64,
    /// Services have random placement rules. The run ends with a standby, its return and a rebalance.
    pub rules: bool,
    /// Most services have a `<replicated>`.
    pub promotions: bool,
}

impl Default for Options {
    fn default() -> Self {
        let law: LawCheck = law::check;
        Self {
            law,
            rogue: None,
            trace: false,
            lying_fences: false,
            require_witness: false,
            targets: false,
            moves: false,
            copies: false,
            stacked: false,
            hides_needs: false,
            databases: false,
            shortcut: None,
            watchdogs: false,
            watchdogs_late_ms: 0,
            rules: false,
            promotions: false,
        }
    }
}

/// Runs a seed to its end or to the first violation.
pub fn run_seed(seed: u64, options: Options) -> Verdict {
    live(seed, options, |_| {}, |_| {})
}

/// Calls `prepare` before the run and `look` after it.
fn live(seed: u64, options: Options, prepare: impl FnOnce(&mut Sim), look: impl FnOnce(&mut Sim)) -> Verdict {
    let mut rng = Rng::new(seed);
    let mut spec = Spec::draw(&mut rng);
    spec.require_witness = options.require_witness;
    spec.targets = options.targets;
    if options.rules {
        spec.add_rules(&mut rng);
    }
    if options.databases {
        spec.add_database(&mut rng, options.shortcut);
    }
    if options.watchdogs {
        spec.watchdogs = true;
        spec.methods.resize(spec.nodes as usize, 0);
        spec.methods.iter_mut().for_each(|methods| *methods *= u32::from(seed.is_multiple_of(3)));
    }
    for service in spec.services.iter_mut().filter(|_| options.moves) {
        service.overlaps = true;
        service.resources = service.resources.min(2);
    }
    for service in spec.services.iter_mut().filter(|_| options.promotions) {
        service.promotes = rng.chance(700);
    }
    if options.copies {
        spec.add_store(&mut rng);
    }
    if options.stacked {
        spec.stack_copies(&mut rng);
    }
    spec.services.iter_mut().for_each(|service| service.needs_store &= !options.hides_needs);
    let mut params = Params::draw(spec.nodes == 2, &mut rng);
    if options.lying_fences {
        params.fence_lies_permille = 500;
    }
    let mut sim = Sim::new(params, rng, options.law, spec.nodes, &spec.render(false));
    if let Some(database) = &spec.database {
        sim.databases.habits = Habits::draw(&mut sim.rng, options.shortcut);
        sim.databases.has_device = database.has_device;
    }
    sim.databases.has_device |= options.watchdogs && spec.nodes == 2;
    // The comparison doubles the run time of a seed.
    sim.compares = seed.is_multiple_of(4);
    sim.checks_rules = options.rules;
    sim.hidden_need = options.hides_needs.then(|| ServiceName::parse(STORE));
    for node in sim.nodes.values_mut().filter(|_| options.watchdogs) {
        node.drift_permille = if sim.rng.chance(500) { DRIFT_PERMILLE_MAX } else { 0 };
        node.watchdog.late_ms = options.watchdogs_late_ms;
    }
    let needs_this_release =
        options.watchdogs || options.copies || options.databases || options.rules || options.promotions;
    if sim.rng.chance(250) && !needs_this_release {
        // A rolling upgrade is under way.
        let ids: Vec<NodeId> = sim.nodes.keys().copied().collect();
        for id in ids {
            let older = if seed.is_multiple_of(3) { [2, 7][id.0 as usize % 2] } else { 1 };
            let speaks = if sim.rng.chance(500) { older } else { engine::PROTOCOL };
            if let Some(node) = sim.nodes.get_mut(&id) {
                node.speaks = speaks;
            }
        }
    }
    if options.trace {
        sim.trace = Some(Trace::detailed());
        sim.tell(|| spec.render(false).text);
    }
    prepare(&mut sim);
    trouble(&mut sim, &mut spec, options);
    // With a shortcut, only a lost commit is of interest.
    if sim.violation.is_none() && options.shortcut.is_none() {
        // The beats for watchdogs and the writes to databases are most of the steps.
        settle(&mut sim, if options.watchdogs || options.databases { 5 * STEPS_MAX } else { STEPS_MAX });
    }
    if options.rules && sim.violation.is_none() {
        sim.exercise_rules();
    }
    look(&mut sim);
    let trace = sim.trace.take().map(|trace| trace.lines).unwrap_or_default();
    Verdict {
        seed,
        steps: sim.steps,
        simulated_ms: sim.now - EPOCH_MS,
        fingerprint: sim.rng.draw() ^ sim.steps.rotate_left(32) ^ sim.states.values().fold(0, |all, hash| all ^ hash),
        violation: sim.violation,
        trace: trace.into_iter().map(|(at, line)| format!("{:>9.3} {line}", seconds(at))).collect(),
    }
}

/// Every message sent in the run of a seed, encoded.
pub fn messages_of(seed: u64) -> Vec<Vec<u8>> {
    let mut heard = Vec::new();
    live(
        seed,
        Options::default(),
        |sim| sim.heard = Some(Vec::new()),
        |sim| heard = sim.heard.take().unwrap_or_default(),
    );
    heard
}

/// Simulated seconds since the beginning.
pub fn seconds(at: u64) -> f64 {
    let ms = at.saturating_sub(EPOCH_MS);
    f64::from(u32::try_from(ms).unwrap_or(u32::MAX)) / 1000.0
}

fn trouble(sim: &mut Sim, spec: &mut Spec, options: Options) {
    let rogue = options.rogue;
    let ids: Vec<NodeId> = sim.nodes.keys().copied().collect();
    let together = sim.rng.chance(700);
    for id in ids {
        // Occasionally a node is missing at startup.
        if sim.rng.chance(930) {
            let delay = if together { sim.rng.below(300) } else { sim.rng.below(12_000) };
            sim.later(delay, Task::Boot(id));
        }
    }
    // Larger clusters get more faults and requests.
    let mut faults = [1, 2, 2, 3, 3, 4][sim.rng.index(6)] + u64::from(spec.nodes / 4);
    let mut works = sim.rng.below(10 + u64::from(spec.nodes));
    let pace = [30, 100, 250][sim.rng.index(3)] * if options.watchdogs { 5 } else { 1 };
    let mut next = sim.rng.below(pace * 6);
    let mut next_target = EPOCH_MS + 5_000;
    let mut next_move = EPOCH_MS + 5_000;
    let mut next_by_hand = EPOCH_MS + 10_000;
    let mut rogue_next = 300;
    let mut rogue_left = if rogue.is_some() { 25 } else { 0 };
    let until = EPOCH_MS + 20_000 + sim.rng.below(60_000) + if options.databases { 40_000 } else { 0 };
    let (mut next_for_database, mut next_look) = (EPOCH_MS + 5_000, EPOCH_MS);
    let is_impatient = options.databases && options.shortcut.is_none() && sim.rng.chance(100);
    while sim.violation.is_none() && (sim.now < until || faults + works > 0) {
        if sim.now > until + 60_000 {
            break;
        }
        sim.step();
        if let Some(rogue) = rogue.filter(|_| rogue_left > 0 && sim.steps >= rogue_next) {
            rogue_next = sim.steps + if rogue.inject(sim) { 1 + sim.rng.below(60) } else { 5 };
            rogue_left -= 1;
        }
        if options.targets && sim.now >= next_target {
            sim.draw_target_fault();
            next_target = sim.now + 500 + sim.rng.below(30_000);
        }
        if options.databases && sim.now >= next_for_database {
            next_for_database = sim.now + sim.trouble_database(spec);
        }
        if options.databases && sim.now >= next_look {
            if is_impatient {
                sim.accept_loss_early()
            } else {
                sim.take_shortcut()
            }
            next_look = sim.now + 2_000;
        }
        if options.moves && sim.now >= next_move {
            sim.draw_move();
            next_move = sim.now + 200 + sim.rng.below(8_000);
        }
        if options.moves && sim.now >= next_by_hand {
            sim.draw_fencing_by_hand();
            next_by_hand = sim.now + 5_000 + sim.rng.below(60_000);
        }
        if sim.steps < next || faults + works == 0 {
            continue;
        }
        next = sim.steps + sim.rng.below(pace * 2);
        if sim.rng.below(faults + works) < faults {
            faults -= 1;
            sim.draw_fault();
        } else {
            works -= 1;
            work(sim, spec, options);
        }
        if sim.rng.chance(250) && sim.sides.values().any(|side| *side != 0) {
            sim.heal_network();
        }
    }
}

fn work(sim: &mut Sim, spec: &mut Spec, options: Options) {
    match sim.rng.below(10) {
        0..=6 => sim.draw_request(),
        7 => sim.lose_a_resource(),
        _ => {
            let Some(node) = sim.some_daemon() else { return };
            let before = spec.domains.clone();
            let rng = &mut sim.rng;
            spec.change(rng);
            if options.rules && rng.chance(400) {
                spec.rules = Some(rng.draw());
                sim.changed_domains.extend((0..spec.domains.len()).map(crate::conf::domain_name));
            }
            if options.copies && rng.chance(250) {
                spec.toggle_copies();
            }
            let changed = before.iter().zip(&spec.domains).enumerate().filter(|(_, (old, new))| old != new);
            sim.changed_domains.extend(changed.map(|(index, _)| crate::conf::domain_name(index)));
            sim.offer(node, &spec.render(false));
        }
    }
}

fn settle(sim: &mut Sim, steps_max: u64) {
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
