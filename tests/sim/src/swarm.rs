//! Every feature and every fault of the simulation, one row each. A seed draws its own subset (swarm testing): a run
//! with everything at once rarely gets far in any direction.
//!
//! To add a fault, add a row to `FAULTS`. It counts as having taken effect if it adds a line to the transcript
//! (`Sim::tell`). If it lasts, `Sim::heal` must end it.

use std::collections::BTreeSet;

use engine::addresses::AddressTask;
use engine::database::Role;
use engine::{Action, Decision, Message, Operation, Run};
use model::conf::services::replicated::{copy_name, is_part};
use model::ids::NodeId;
use model::status::Reason;

use crate::conf::{BASE, PREVIOUS_PROTOCOL, STORE, Spec};
use crate::faults::{NodeFaultKind, TriggeredFault};
use crate::rng::Rng;
use crate::sim::Sim;
use crate::world::params::Range;

/// Whether an action of a node's engine shows that a feature is in use.
pub(crate) type FeatureDetector = fn(&Sim, NodeId, &Action) -> bool;

/// A feature or a fault.
#[derive(Debug)]
pub struct Row {
    pub name: &'static str,
    /// How many of 1,000 seeds draw it, of those that have what it needs.
    permille: u64,
    /// Earlier rows.
    needs: &'static [&'static str],
    pub(crate) how: RowEffect,
}

/// What a row does in a run. A `NodeId` is a random node.
#[derive(Debug, Clone, Copy)]
pub(crate) enum RowEffect {
    /// Changes the cluster before it boots.
    Feature(fn(&mut Spec, &mut Rng), FeatureDetector),
    /// Occurs in so many of 1,000 calls of `Sim::suffers` with its name.
    Rate(u64),
    /// A run has only a few of these, chosen by weight.
    Major(u64, fn(&mut Sim, NodeId)),
    /// A run has about one of these per node and five more, chosen by weight.
    Minor(u64, fn(&mut Sim, &mut Spec)),
    /// Repeats after a pause in milliseconds.
    Every(Range, fn(&mut Sim, NodeId)),
    /// Repeats after a number of steps, so mostly while the cluster is busy.
    Steps(Range, fn(&mut Sim, NodeId)),
    /// Repeats after the pause in milliseconds that it returns.
    Series(fn(&mut Sim, &mut Spec) -> u64),
}

use RowEffect::{Every, Feature, Major, Minor, Rate, Series, Steps};

const fn row(name: &'static str, permille: u64, needs: &'static [&'static str], how: RowEffect) -> Row {
    Row { name, permille, needs, how }
}

/// In the order in which they change the cluster.
#[rustfmt::skip]
pub const FEATURES: &[Row] = &[
    row("quorum-device", 120, &[], Feature(Spec::add_quorum_device, fences_alone)),
    row("voter", 80, &[], Feature(Spec::add_voter, |sim, node, it| sim.is_voter(node) && matches!(it, Action::SaveIntents(_)))),
    row("databases", 300, &[], Feature(|spec, rng| spec.add_database(rng, spec.shortcut), changes_primary)),
    row("watchdogs", 200, &[], Feature(Spec::add_watchdogs, counts_on_reset)),
    row("guests", 300, &["watchdogs"], Feature(|spec, _| spec.guests = true, waits_for_guest)),
    row("require-witness", 200, &[], Feature(|spec, _| spec.require_witness = true, runs_fence_agent)),
    row("rules", 300, &[], Feature(Spec::add_rules, places_by_rules)),
    row("targets", 300, &[], Feature(|spec, _| spec.targets = true, follows_targets)),
    row("moves", 300, &[], Feature(Spec::add_overlaps, prepares_move)),
    row("promotions", 250, &[], Feature(Spec::add_promotions, promotes)),
    row("client-checks", 200, &[], Feature(Spec::add_client_checks, reports_client_check)),
    row("copies", 300, &[], Feature(Spec::add_store, |_, _, it| starts(it, |run| run.instance.bare() == STORE))),
    row("stacked", 400, &["copies"], Feature(Spec::stack_copies, |_, _, it| starts(it, |run| run.instance.bare() == BASE))),
    row("without-fencing", 200, &[], Feature(Spec::add_services_without_fencing, probes_addresses)),
    row("renames", 250, &[], Feature(Spec::add_renames, |_, _, it| starts(it, |run| run.instance != run.service))),
    row("older-members", 300, &[], Feature(Spec::add_older_members, joins_as_older)),
];

#[rustfmt::skip]
pub const FAULTS: &[Row] = &[
    // Machines and the network.
    row("power-loss", 700, &[], Major(5, |sim, node| sim.strike(node, NodeFaultKind::Power))),
    row("split", 700, &[], Major(4, |sim, node| sim.strike(node, NodeFaultKind::Isolate))),
    row("killed-daemon", 600, &[], Major(2, |sim, node| sim.strike(node, NodeFaultKind::Kill))),
    row("killed-corosync", 600, &[], Major(2, |sim, node| sim.strike(node, NodeFaultKind::Corosync))),
    row("frozen-node", 600, &[], Major(2, |sim, node| sim.strike(node, NodeFaultKind::Freeze))),
    row("pulled-cable", 400, &[], Major(2, Sim::unplug)),
    row("half-broken-port", 600, &["without-fencing"], Major(4, Sim::draw_port_fault)),
    row("fast-detection", 400, &[], Major(2, Sim::power_off_and_announce)),
    row("outage", 500, &[], Major(2, |sim, node| sim.strike(node, NodeFaultKind::Outage))),
    row("double-fault", 600, &[], Major(2, Sim::strike_twice)),
    row("ambush", 800, &[], Major(10, |sim, _| sim.ambush = Some(TriggeredFault::draw(&mut sim.rng)))),
    row("full-disk", 300, &[], Major(2, Sim::fill_or_free_disk)),
    row("failed-saves", 400, &[], Rate(200)),
    row("stalled-daemon", 400, &[], Rate(4)),
    row("incomplete-ring", 400, &[], Rate(200)),
    row("early-quorum", 300, &[], Rate(600)),
    row("lost-target", 950, &["targets"], Every((500, 30_000), |sim, _| sim.draw_target_fault())),
    row("rogue-member", 50, &[], Steps((5, 120), |sim, _| sim.rogue.inject(sim))),
    // Resources.
    row("dead-resource", 800, &[], Minor(2, |sim, _| sim.lose_a_resource())),
    row("early-exits", 200, &[], Minor(3, |sim, _| sim.draw_early_exits())),
    row("failed-starts", 400, &[], Rate(150)),
    row("failed-stops", 400, &[], Rate(120)),
    row("failed-checks", 400, &[], Rate(30)),
    row("failed-client-check", 950, &["client-checks"], Every((500, 20_000), Sim::fail_client_check)),
    // Fencing.
    row("broken-fences", 400, &[], Major(1, |sim, _| sim.break_fences())),
    row("failed-fences", 400, &[], Rate(500)),
    row("lying-fences", 600, &["require-witness"], Rate(500)),
    row("false-off", 100, &[], Every((5_000, 65_000), Sim::report_false_off)),
    row("stays-off", 400, &[], Rate(300)),
    row("paused-and-locked", 900, &["guests"], Major(12, Sim::pause_and_lock)),
    row("refused-queries", 500, &["guests"], Rate(400)),
    row("edited-token", 300, &["watchdogs"], Every((1_000, 20_000), Sim::draw_token)),
    row("late-kill", 600, &["watchdogs"], Rate(600)),
    row("late-token", 600, &["watchdogs"], Rate(400)),
    row("missed-token", 300, &["watchdogs"], Rate(400)),
    row("one-way-cut", 600, &["watchdogs"], Major(6, Sim::draw_one_way_cut)),
    row("outdated-vote", 700, &["watchdogs", "quorum-device"], Series(Sim::trouble_witness)),
    // Databases.
    row("database-trouble", 850, &["databases"], Series(Sim::trouble_database)),
    row("promoted-by-hand", 200, &["databases"], Every((5_000, 60_000), Sim::stray)),
    row("emptied-by-hand", 200, &["databases"], Every((5_000, 60_000), Sim::damage)),
    row("full-database-disk", 300, &["databases"], Every((1_000, 30_000), Sim::draw_full_disk)),
    row("slow-replay", 300, &["databases"], Every((1_000, 60_000), Sim::draw_slow_replay)),
    row("impatient-operator", 100, &["databases"], Every((2_000, 2_000), |sim, _| sim.hurry_database())),
    // Operators.
    row("request", 900, &[], Minor(11, |sim, _| sim.draw_request())),
    row("new-configuration", 800, &[], Minor(4, |sim, spec| sim.change_conf(spec, Spec::change))),
    row("new-rules", 600, &["rules"], Minor(2, |sim, spec| sim.change_conf(spec, Spec::change_rules))),
    row("copies-toggled", 600, &["copies"], Minor(1, |sim, spec| sim.change_conf(spec, Spec::toggle_copies))),
    row("rename", 950, &["renames"], Minor(8, |sim, spec| sim.change_conf(spec, Spec::rename))),
    row("frequent-moves", 900, &["moves"], Every((200, 8_000), |sim, _| sim.draw_move())),
    row("fence-node", 200, &[], Every((5_000, 65_000), |sim, node| sim.draw_fencing_by_hand(node))),
    row("leave", 600, &[], Major(2, Sim::leave)),
    row("upgrade", 600, &[], Major(2, Sim::upgrade)),
    row("added-node", 150, &[], Series(Sim::draw_added_node)),
    row("removed-node", 200, &[], Series(Sim::draw_removed_node)),
];

/// The features, then the faults.
pub fn rows() -> impl DoubleEndedIterator<Item = &'static Row> {
    FEATURES.iter().chain(FAULTS)
}

/// Limits what seeds draw. The default limits nothing.
#[derive(Debug, Clone, Default)]
pub struct Restriction {
    /// Every seed has these, and what they need unless that is in `without`.
    pub with: BTreeSet<&'static str>,
    pub without: BTreeSet<&'static str>,
    /// No seed has other features than those in `with`.
    pub only: bool,
}

impl Restriction {
    /// The rows of a seed. A restriction does not change what the seed draws for the other rows.
    pub fn draw(&self, seed: u64) -> Vec<&'static Row> {
        let mut forced = self.with.clone();
        for row in rows().rev() {
            if forced.contains(row.name) {
                forced.extend(row.needs);
            }
        }
        let mut drawn: Vec<&Row> = Vec::new();
        for row in rows() {
            // One stream per row: a new row does not change the others.
            let stream = row.name.bytes().fold(seed, |stream, byte| Rng::new(stream ^ u64::from(byte)).draw());
            let is_drawn = Rng::new(stream).chance(row.permille)
                && row.needs.iter().all(|need| drawn.iter().any(|row| row.name == *need))
                && !(self.only && matches!(row.how, Feature(..)));
            if (is_drawn || forced.contains(row.name)) && !self.without.contains(row.name) {
                drawn.push(row);
            }
        }
        drawn
    }
}

impl Row {
    /// Causes the fault. Returns the pause after it, if it repeats.
    pub(crate) fn cause(&self, sim: &mut Sim, spec: &mut Spec) -> u64 {
        let (lines, node) = (sim.lines, sim.some_node());
        let mut pause = 0;
        match self.how {
            Feature(..) | Rate(_) => {}
            Major(_, cause) => cause(sim, node),
            Minor(_, cause) => cause(sim, spec),
            Every(range, cause) | Steps(range, cause) => {
                cause(sim, node);
                pause = sim.rng.between(range);
            }
            Series(cause) => pause = cause(sim, spec),
        }
        if sim.lines > lines {
            sim.effects.insert(self.name);
        }
        pause
    }
}

/// One of the major or one of the minor faults, by weight.
pub(crate) fn pick<'a>(rows: &[&'a Row], is_major: bool, rng: &mut Rng) -> Option<&'a Row> {
    let weight = |row: &Row| match (row.how, is_major) {
        (Major(weight, _), true) | (Minor(weight, _), false) => usize::try_from(weight).unwrap_or(0),
        _ => 0,
    };
    let lots: Vec<&Row> = rows.iter().flat_map(|row| std::iter::repeat_n(*row, weight(row))).collect();
    rng.pick(&lots).copied()
}

impl Sim {
    /// Whether the fault of a `RowEffect::Rate` occurs this time.
    pub(crate) fn suffers(&mut self, name: &'static str) -> bool {
        let occurs = self.rates.get(name).is_some_and(|permille| self.rng.chance(*permille));
        if occurs {
            self.effects.insert(name);
        }
        occurs
    }

    /// Turns on the rates among these rows, and watches for the signs of the features.
    pub(crate) fn take_rows(&mut self, rows: &[&Row]) {
        for row in rows {
            match row.how {
                Feature(_, sign) => self.awaited.push((row.name, sign)),
                Rate(permille) => self.rates.extend([(row.name, permille)]),
                _ => {}
            }
        }
    }

    pub(crate) fn note_signs(&mut self, id: NodeId, action: &Action) {
        if let Some(at) = self.awaited.iter().position(|(_, sign)| sign(self, id, action)) {
            self.effects.insert(self.awaited.swap_remove(at).0);
            self.note_signs(id, action);
        }
    }

    /// For tests with their own configuration: turns on the rates of a seed without features.
    pub fn draw_rates(&mut self) {
        let rows = Restriction { only: true, ..Restriction::default() }.draw(self.rng.draw());
        self.take_rows(&rows);
    }

    /// For tests with their own configuration: causes a major fault that needs no feature.
    pub fn draw_fault(&mut self) {
        let (rows, node) = (Vec::from_iter(FAULTS.iter().filter(|row| row.needs.is_empty())), self.some_node());
        if let Some(Major(_, cause)) = pick(&rows, true, &mut self.rng).map(|row| row.how) {
            cause(self, node);
        }
    }
}

// The signs of the features.

fn starts(action: &Action, is_meant: fn(&Run) -> bool) -> bool {
    matches!(action, Action::RunAgent { run, .. } if run.operation == Operation::Start && is_meant(run))
}

fn decision(action: &Action) -> Option<&Decision> {
    let Action::Multicast(message) = action else { return None };
    let Message::Decide(decide) = &**message else { return None };
    Some(&decide.decision)
}

fn fences_alone(sim: &Sim, id: NodeId, action: &Action) -> bool {
    matches!(decision(action), Some(Decision::Fence { .. } | Decision::Reset { .. }))
        && sim.cpg.ring(id).is_some_and(|(_, members)| members.len() == 1)
}

fn changes_primary(_: &Sim, _: NodeId, action: &Action) -> bool {
    matches!(action, Action::RunDatabase { job, .. } if job.term > 1 && matches!(job.role, Role::Primary { .. }))
}

fn counts_on_reset(_: &Sim, _: NodeId, action: &Action) -> bool {
    matches!(decision(action), Some(Decision::Reset { .. }))
}

fn waits_for_guest(_: &Sim, _: NodeId, action: &Action) -> bool {
    matches!(action, Action::QueryGuest { .. })
}

fn runs_fence_agent(_: &Sim, _: NodeId, action: &Action) -> bool {
    matches!(action, Action::RunFence { .. })
}

fn places_by_rules(sim: &Sim, id: NodeId, action: &Action) -> bool {
    let Some(Decision::Start { service, .. }) = decision(action) else { return false };
    sim.daemon(id).and_then(|daemon| daemon.engine.conf()).is_some_and(|conf| conf.has_rules(service))
}

fn follows_targets(_: &Sim, _: NodeId, action: &Action) -> bool {
    let Action::Publish(fact) = action else { return false };
    matches!(fact.reason, Some(Reason::BetterNode { targets: Some(_), .. } | Reason::Placed { targets: Some(_), .. }))
}

fn prepares_move(_: &Sim, _: NodeId, action: &Action) -> bool {
    matches!(action, Action::RunAgent { run, .. } if run.hands_over)
}

fn promotes(_: &Sim, _: NodeId, action: &Action) -> bool {
    starts(action, |run| is_part(&run.resource.name) && run.resource.name != copy_name(&run.resource.name))
}

fn reports_client_check(_: &Sim, _: NodeId, action: &Action) -> bool {
    matches!(action, Action::Publish(fact) if fact.text.contains("client check"))
}

fn probes_addresses(_: &Sim, _: NodeId, action: &Action) -> bool {
    matches!(action, Action::Addresses(job) if matches!(&job.task, AddressTask::Probe { request, .. } if request.holders.is_some()))
}

fn joins_as_older(sim: &Sim, id: NodeId, action: &Action) -> bool {
    matches!(action, Action::JoinGroup) && sim.nodes.get(&id).is_some_and(|node| node.speaks == PREVIOUS_PROTOCOL)
}
