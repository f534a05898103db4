//! Connectivity targets: their actual state, each driver's reports, and checks of the resulting service moves.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use engine::Event;
use model::conf::types::Conf;
use model::ids::{NodeId, NodeName, ServiceName, Time};
use model::status::{Fact, FactKind, MoreTargets, Reason, Subject, TargetStatus};

use crate::checks::excuses::Excuse;
use crate::sim::{History, Sim, Task};

/// Delay until a driver reports a target as lost or recovered.
const LOST_AFTER_MS: u64 = 10_000;
const BACK_AFTER_MS: u64 = 4_000;
/// Delay until a driver reports that no target responds.
const SILENT_AFTER_MS: u64 = 4_000;
/// Delay from daemon startup to the first response.
const FIRST_MS: u64 = 1_000;
/// A node must have been reported as better within this time before a service moves there; reports can arrive late.
const MEMORY_MS: u64 = 60_000;

/// What a node reaches.
#[derive(Debug, Clone, Default)]
pub struct View {
    /// Reachability of each target and the time of its last change. Omits targets that have never failed.
    really: BTreeMap<String, (bool, u64)>,
    /// The driver's reports, with their times.
    said: Vec<(u64, BTreeMap<String, bool>)>,
}

/// Moves decided because of targets, as their owners have received them.
pub(crate) type TargetMoves = BTreeMap<(History, ServiceName), BTreeSet<Time>>;

impl View {
    pub(crate) fn reaches(&self, target: &str) -> (bool, u64) {
        self.really.get(target).copied().unwrap_or((true, 0))
    }

    /// How many of these targets the node had reported as reachable at the given time.
    fn count(&self, targets: &[&str], at: u64) -> Option<usize> {
        let said = self.said.iter().rev().find(|(from, _)| *from <= at).filter(|(_, said)| !said.is_empty())?;
        Some(said.1.iter().filter(|(name, reached)| **reached && targets.contains(&name.as_str())).count())
    }
}

impl Sim {
    /// Makes a target reachable or unreachable from a node.
    pub fn set_target(&mut self, id: NodeId, target: &str, reached: bool) {
        let now = self.now;
        let Some(node) = self.nodes.get_mut(&id).filter(|node| node.view.reaches(target).0 != reached) else { return };
        node.view.really.insert(target.to_owned(), (reached, now));
        let word = if reached { "reaches" } else { "loses" };
        self.tell(|| format!("world: n{id} {word} {target}"));
        self.plan_look(id, SILENT_AFTER_MS);
        self.plan_look(id, if reached { BACK_AFTER_MS } else { LOST_AFTER_MS });
    }

    /// Makes all targets reachable from all nodes.
    pub(crate) fn heal_targets(&mut self) {
        let lost =
            self.nodes.iter().flat_map(|(&id, node)| node.view.really.keys().map(move |name| (id, name.clone())));
        for (id, target) in lost.collect::<Vec<_>>() {
            self.set_target(id, &target, true);
        }
    }

    /// Some node loses or regains a target, or all do.
    pub(crate) fn draw_target_fault(&mut self) {
        let target = if self.rng.chance(500) { "gateway" } else { "dns" };
        let nodes: Vec<NodeId> = self.nodes.keys().copied().collect();
        let (one, all) = (self.rng.index(nodes.len()), self.rng.chance(150));
        let reached = self.nodes.get(&nodes[one]).is_some_and(|node| node.view.reaches(target).0);
        for id in nodes.iter().enumerate().filter(|(at, _)| all || *at == one).map(|(_, id)| *id) {
            self.set_target(id, target, !reached);
        }
    }

    /// Only if there are targets, so that other seeds are unaffected.
    pub(crate) fn plan_look(&mut self, id: NodeId, delay: u64) {
        let has_targets = self.conf_of(id).is_some_and(|conf| !conf.connectivity.targets.is_empty());
        if let Some(pid) = self.daemon(id).map(|daemon| daemon.pid).filter(|_| has_targets) {
            self.later(delay, Task::LookAtTargets(id, pid));
        }
    }

    /// The configuration that the driver of a node uses.
    pub(crate) fn conf_of(&mut self, id: NodeId) -> Option<Arc<Conf>> {
        let text = self.nodes.get(&id)?.disk.conf.clone();
        self.conf(&text)
    }

    /// A daemon has started: its driver begins to probe the targets.
    pub(crate) fn begin_to_look(&mut self, id: NodeId) {
        if let Some(node) = self.nodes.get_mut(&id) {
            // Decisions that were based on earlier reports may still be delivered.
            node.view.said.push((self.now, BTreeMap::new()));
        }
        self.plan_look(id, FIRST_MS);
    }

    pub(crate) fn look_at_targets(&mut self, id: NodeId, pid: u32) {
        if !self.lives(id, pid) {
            return;
        }
        let now = self.now;
        let Some(conf) = self.conf_of(id) else { return };
        let names: Vec<&str> = conf.connectivity.targets.iter().map(|target| target.name.as_str()).collect();
        let Some(node) = self.nodes.get_mut(&id).filter(|_| !names.is_empty()) else { return };
        let last = node.view.said.last().map(|(_, said)| said.clone()).unwrap_or_default();
        let believed = |name: &str| {
            let (reached, since) = node.view.reaches(name);
            let patience = if reached { BACK_AFTER_MS } else { LOST_AFTER_MS };
            last.get(name).copied().filter(|_| now < since + patience).unwrap_or(reached)
        };
        let said: BTreeMap<String, bool> = names.iter().map(|name| ((*name).to_owned(), believed(name))).collect();
        let is_silent = |(reached, since): (bool, u64)| !reached && now >= since + SILENT_AFTER_MS;
        let silent = names.iter().all(|name| is_silent(node.view.reaches(name)));
        node.view.said.push((now, said.clone()));
        let targets = said.into_iter();
        let status = |(name, reached)| TargetStatus { name, reached, since: Time(0), response_us: None, weight: None };
        self.happen(id, Event::TargetsSeen { targets: targets.map(status).collect(), silent });
    }

    /// Checks a move caused by targets: the new node must have been better, and the service must not move too often.
    pub(crate) fn check_target_move(&mut self, id: NodeId, fact: &Fact) {
        let Some(Reason::BetterNode { targets: Some(more), .. }) = &fact.reason else { return };
        let Subject::Service(service) = &fact.subject else { return };
        // For other services this fact means that the next node is being prepared; they stop afterwards.
        let migrates = fact.kind == FactKind::ServiceMigrating && service.as_str().starts_with("vm:");
        if !migrates && fact.kind != FactKind::ServiceStopping {
            return;
        }
        // A decision that only a node on the other side of a split has received moves nothing.
        let Some(history) = self.history_of(id).filter(|_| self.owns(id, service)) else { return };
        let moves = self.target_moves.entry((history, service.clone())).or_default();
        if !moves.insert(fact.at) {
            return;
        }
        let count = moves.len();
        let Some(conf) = self.conf_in_force(id) else { return };
        let (limit, window) = (conf.connectivity.max_moves as usize, conf.connectivity.window_ms);
        let first = moves_within(&self.target_moves[&(history, service.clone())], fact.at, window);
        if first > limit {
            self.violate(|| {
                format!("{service} moves for its targets {first} times within {window} ms ({count} in all)")
            });
        }
        let targets = conf.service(service).map(|service| conf.targets_of(service)).unwrap_or_default();
        if !self.was_better(more, &targets)
            && !self.excuse(Excuse::TargetsChanged, targets.len() != more.targets as usize)
        {
            self.violate(|| format!("{service} moves to {}, which has not been better than {}", more.node, more.other));
        }
    }

    fn was_better(&self, more: &MoreTargets, targets: &[&str]) -> bool {
        let view = |name: &NodeName| {
            let id = name.0.strip_prefix('n')?.parse().ok().map(NodeId)?;
            self.nodes.get(&id).map(|node| &node.view)
        };
        let (Some(there), Some(here)) = (view(&more.node), view(&more.other)) else { return false };
        let earliest = self.now.saturating_sub(MEMORY_MS);
        let times = there.said.iter().chain(&here.said).map(|(at, _)| (*at).max(earliest));
        times
            .into_iter()
            .any(|at| there.count(targets, at).zip(here.count(targets, at)).is_some_and(|(there, here)| there > here))
    }
}

fn moves_within(moves: &BTreeSet<Time>, until: Time, window_ms: u64) -> usize {
    moves.iter().filter(|at| at.plus_ms(window_ms) > until).count()
}
