//! Compares `clustat --survival` with what happens: causes the failures that it lists, each in a copy of the world. The
//! world itself does not change.

use std::collections::BTreeSet;

use engine::{GuestPower, Operation, SilentMethods};
use model::agents::fence_targets::{FenceTarget, fence_target, switches_guests};
use model::conf::services::start_order::start_order;
use model::conf::types::{Conf, FenceInstance, Node, Service};
use model::ids::{NodeId, NodeName, ResourceName, ServiceName};
use model::rhel6_text::ServiceState;
use model::status::Command;
use model::survival::{Fault, Survival, SurvivalQuery};

use crate::checks::excuses::Excuse;
use crate::rng::Rng;
use crate::sim::{Behaviour, Sim, Task};
use crate::world::params::Params;

/// The time between two looks at the services.
const LOOK_MS: u64 = 3_000;
/// An outcome is final when no member has made a decision for this long.
const QUIET_MS: u64 = 9_000;
/// A service counts as down after this long: more than the wait for a watchdog, and all fence methods before it.
const DOWN_MS: u64 = 60_000;
/// A node that is off does not boot within this time.
const NEVER_MS: u64 = 1_000_000_000;
/// One of so many seeds is checked, with so many of its failures.
const SAMPLED_SEEDS: u64 = 5;
const SAMPLED_FAILURES: usize = 2;

/// Which of the listed failures a seed causes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub enum FailureSample {
    /// A few, in some seeds.
    #[default]
    Some,
    /// All, in every seed.
    All,
    None,
}

/// What is already wrong with the cluster when the prediction is made.
#[derive(Debug, Clone, Copy)]
enum Handicap {
    /// A fence device does not answer. For a guest, the API of the hypervisors is stopped.
    SilentDevice,
    Standby,
    Left,
    Frozen,
}

/// Half of the checked clusters get one of these.
const HANDICAPS: [Handicap; 5] =
    [Handicap::SilentDevice, Handicap::SilentDevice, Handicap::Standby, Handicap::Left, Handicap::Frozen];

impl Sim {
    /// Called at rest. `ignores_queries` is a defect: the prediction does not get the silent fence devices.
    pub(crate) fn check_survival(&mut self, seed: u64, sample: FailureSample, ignores_queries: bool) {
        let mut rng = Rng::new(!seed);
        let limit = match sample {
            FailureSample::Some if rng.below(SAMPLED_SEEDS) == 0 => SAMPLED_FAILURES,
            FailureSample::All => usize::MAX,
            FailureSample::Some | FailureSample::None => return,
        };
        let has_failing_agent = self.nodes.values().flat_map(|node| node.runs.values()).any(|run| run.code != Some(0));
        if self.excuse(Excuse::HangingAgent, has_failing_agent) {
            return;
        }
        let mut world = self.calm_copy();
        if let Some(handicap) = HANDICAPS.get(rng.index(2 * HANDICAPS.len())) {
            world.impose(*handicap, &mut rng);
        }
        let silent = if ignores_queries { SilentMethods::new() } else { world.silent_methods() };
        let query = SurvivalQuery { pairs: rng.chance(200), conf: None };
        let Some(survival) = world.predict_survival(&query, &silent) else { return };
        let mut failures = listed_failures(&survival);
        failures.retain(|_| survival.services > 0);
        for _ in 0..limit.min(failures.len()) {
            let fault = take_failure(&mut failures, &mut rng);
            if let Err(after) = world.try_failure(&fault, &survival) {
                self.trace = after.trace;
                self.violation = after.violation;
                return;
            }
        }
    }

    /// For scenarios: tells the weak points, and causes each listed failure in a copy.
    pub(crate) fn tell_survival(&mut self) -> Option<()> {
        let world = self.calm_copy();
        let survival = world.predict_survival(&SurvivalQuery::default(), &SilentMethods::new())?;
        if survival.weak_points.is_empty() {
            self.tell(|| format!("survival: {}", survival.headline().text()));
        }
        for point in &survival.weak_points {
            let services = Vec::from_iter(point.services.iter().map(ToString::to_string)).join(", ");
            let failure = point.failure.sentence().text();
            let why = point.why().text();
            self.tell(|| format!("survival: down if {failure}: {services}. {why}"));
        }
        let wrong = listed_failures(&survival).iter().find_map(|it| world.try_failure(it, &survival).err()?.violation);
        if let Some(violation) = wrong {
            self.violate(|| violation);
        }
        Some(())
    }

    /// A copy in which agents and devices work, times are fixed, and a node that is off stays off.
    pub fn calm_copy(&self) -> Self {
        let mut copy = self.clone();
        copy.rng = Rng::calm();
        copy.params = Params { wire: false, reboot_ms: (NEVER_MS, NEVER_MS), ..Params::calm(self.params.two_node) };
        copy.compares = false;
        copy.heard = None;
        copy.states.clear();
        copy.tasks.retain(|_, task| !matches!(task, Task::Boot(_)));
        copy
    }

    /// Asks the first member with quorum.
    pub fn predict_survival(&self, query: &SurvivalQuery, silent: &SilentMethods) -> Option<Survival> {
        let id = self.first_quorate()?;
        Some(self.daemon(id)?.engine.survival(self.time_on(id), query, silent))
    }

    /// Causes the failure in a copy, and then again with slow agents. `Err`: the copy with the violation.
    pub fn try_failure(&self, fault: &Fault, survival: &Survival) -> Result<(), Box<Self>> {
        let mut world = self.clone();
        let Some(conf) = self.first_quorate().and_then(|id| world.conf_in_force(id)) else { return Ok(()) };
        let served = world.served(&conf);
        let unstated = &down_after_node_alone(survival, fault) - &predicted_down(survival, fault);
        let expected = &(&served - &predicted_down(survival, fault)) - &unstated;
        let failure = fault.sentence().text();
        world.tell(|| format!("world, in a copy: {failure}"));
        world.operations = Some(BTreeSet::new());
        world.cause(&conf, fault);
        let mut outcome = world.final_outcome(&conf, &served, &expected);
        let is_split = world.sides.values().any(|side| *side != 0);
        let cannot_merge = world.has_two_sides(self) && !world.can_merge();
        outcome = &outcome & &world.outcome_of_reunion(self, &conf, &served, &expected);
        if let Some(name) = expected.difference(&outcome).next() {
            world.violate(|| format!("{name} stays down if {failure}, but was predicted to survive"));
        }
        let operations = world.operations.take().unwrap_or_default();
        let can_lose_race = |name: &ServiceName| {
            let race = self.lost_race(&conf, fault, &operations, &[name.clone()].into());
            race.is_some_and(|(world, ..)| world.violation.is_none())
        };
        let is_excused = |name: &ServiceName| {
            self.excuse(Excuse::ListedForNode, unstated.contains(name))
                || self.excuse(Excuse::SplitWithSilentDevice, is_split && !self.broken_devices.is_empty())
                || self.excuse(Excuse::AddressesOnOtherLink, is_split && self.network.survives_splits)
                || self.excuse(Excuse::SidesCannotMerge, cannot_merge)
                || self.excuse(Excuse::LostRace, can_lose_race(name))
                || self.excuse(Excuse::RacingDependent, depends_on_service_without_fencing(&conf, name))
        };
        if let Some(name) = outcome.difference(&expected).find(|name| !is_excused(name)) {
            let point = survival.weak_points.iter().find(|it| it.failure == *fault && it.services.contains(name));
            let why = point.map(|it| format!(": {}", it.why().text())).unwrap_or_default();
            world.violate(|| format!("{name} survives if {failure}, but was predicted to stay down{why}"));
        }
        if world.violation.is_some() {
            return Err(Box::new(world));
        }
        let Some((mut world, down, slow)) = self.lost_race(&conf, fault, &operations, &expected) else { return Ok(()) };
        let down = Vec::from_iter(down.iter().map(ServiceName::as_str)).join(" and ");
        world.violate(|| format!("{down} stays down if {failure} and {slow}, but was predicted to survive"));
        Err(Box::new(world))
    }

    /// Repeats the failure with all starts slow, all stops, and the start or the stop of each service: no prediction
    /// knows the times of agents. Returns the first copy that has a violation or in which `watched` services stay down,
    /// with those services and with what was slow. `operations`: what the agents have run after the failure at their
    /// usual speed.
    fn lost_race(
        &self,
        conf: &Conf,
        fault: &Fault,
        operations: &BTreeSet<(ResourceName, Operation)>,
        watched: &BTreeSet<ServiceName>,
    ) -> Option<(Self, BTreeSet<ServiceName>, String)> {
        watched.first()?;
        let (all, served) = (conf.services.as_slice(), self.served(conf));
        let groups = std::iter::once(all).chain(all.chunks(1).filter(|_| are_services_related(conf)));
        groups.flat_map(|it| [(it, Operation::Start), (it, Operation::Stop)]).find_map(|(services, operation)| {
            let last_resources = services.iter().filter_map(|service| start_order(service).pop());
            let delayed = Vec::from_iter(last_resources.map(|resource| (resource.name.clone(), operation)));
            // Unless one of the slow operations runs, the repetition takes the same course.
            if self.behaviours.is_empty() && !delayed.iter().any(|it| operations.contains(it)) {
                return None;
            }
            let names = Vec::from_iter(services.iter().map(|service| service.name.as_str())).join(", ");
            let slow = format!("the {} of {names} is slow", operation.name());
            let mut world = self.clone();
            world.tell(|| format!("world, in a copy: {}, and {slow}", fault.sentence().text()));
            world.behaviours.clear();
            for (resource, operation) in delayed {
                world.behaviours.insert((None, resource, operation), Behaviour::Slow);
            }
            world.cause(conf, fault);
            // A service that is up early can still lose its place to one that is not watched.
            let mut outcome = world.final_outcome(conf, &served, &served);
            world.behaviours.clear();
            if !watched.is_subset(&outcome) {
                // A service that is only late has not lost.
                outcome = world.final_outcome(conf, &served, &served);
            }
            let outcome = &(watched & &outcome) & &world.outcome_of_reunion(self, conf, &served, &served);
            (outcome != *watched || world.violation.is_some()).then(|| (world, watched - &outcome, slow))
        })
    }

    /// Whether the network is split, and every daemon that ran `before` still does.
    fn has_two_sides(&self, before: &Self) -> bool {
        self.sides.values().any(|side| *side != 0)
            && self.nodes.keys().all(|id| self.daemon(*id).is_some() == before.daemon(*id).is_some())
    }

    /// If both sides of a split keep running, a service must also run when they have met again.
    fn outcome_of_reunion(
        &mut self,
        before: &Self,
        conf: &Conf,
        watched: &BTreeSet<ServiceName>,
        expected: &BTreeSet<ServiceName>,
    ) -> BTreeSet<ServiceName> {
        if !self.has_two_sides(before) {
            return watched.clone();
        }
        self.heal_network();
        self.final_outcome(conf, watched, expected)
    }

    fn first_quorate(&self) -> Option<NodeId> {
        self.nodes.keys().copied().find(|id| self.daemon(*id).is_some_and(|daemon| daemon.engine.is_quorate()))
    }

    fn can_merge(&self) -> bool {
        let mut states = self.nodes.values().filter_map(|node| node.daemon.as_ref()?.engine.replicated());
        states.all(|state| state.lost.keys().all(|node| state.is_spared(*node)))
    }

    fn impose(&mut self, handicap: Handicap, rng: &mut Rng) -> Option<()> {
        let conf = self.conf_in_force(self.first_quorate()?)?;
        let node = rng.pick(&conf.nodes)?;
        match handicap {
            Handicap::SilentDevice => {
                let devices = Vec::from_iter(node.methods.iter().flat_map(|method| method.power_devices()));
                self.silence(&conf, rng.pick(&devices)?);
                return Some(());
            }
            Handicap::Standby => drop(self.request(node.id, Command::Standby { node: node.name.clone() })),
            Handicap::Left => {
                self.leave(node.id);
                let until = self.now + DOWN_MS;
                while self.violation.is_none() && self.daemon(node.id).is_some() && self.now < until {
                    self.step();
                }
            }
            Handicap::Frozen => {
                self.request(node.id, Command::Freeze { service: rng.pick(&conf.services)?.name.clone() });
            }
        }
        self.final_outcome(&conf, &BTreeSet::new(), &BTreeSet::new());
        Some(())
    }

    fn silence(&mut self, conf: &Conf, device: &FenceInstance) {
        self.tell(|| format!("world, in a copy: fence device {} does not answer", device.device));
        self.broken_devices.insert((None, device.device.clone()));
        if switches_guests(&device.agent) {
            self.broken_devices
                .extend(conf.nodes.iter().flat_map(Node::hypervisors).map(|it| (None, it.device.clone())));
            self.guest_answers.extend(conf.nodes.iter().map(|node| (node.id, GuestPower::Refused)));
        }
    }

    /// What the regular queries of the fence devices would find.
    fn silent_methods(&mut self) -> SilentMethods {
        let mut silent = SilentMethods::new();
        let Some((by, conf)) = self.first_quorate().and_then(|id| Some((id, self.conf_in_force(id)?))) else {
            return silent;
        };
        for node in &conf.nodes {
            let methods = node.methods.iter().filter(|it| it.devices.iter().any(|one| self.is_broken(by, one)));
            silent.extend(methods.map(|method| (node.name.clone(), method.name.clone())));
        }
        silent
    }

    fn cause(&mut self, conf: &Conf, fault: &Fault) {
        let is_board = |agent: &str| fence_target(agent) == Some(FenceTarget::Board);
        match fault {
            Fault::Node { node } => self.switch_off(conf, node, |_| false),
            Fault::Pair { first, second } => {
                self.switch_off(conf, first, |_| false);
                self.switch_off(conf, second, |_| false);
            }
            Fault::PlugPulled { node } => self.switch_off(conf, node, |it| is_board(it) || switches_guests(it)),
            Fault::FenceDevice { device, with, guests } => {
                self.broken_devices.insert((None, device.clone()));
                with.iter().for_each(|node| self.switch_off(conf, node, |_| false));
                guests.iter().for_each(|node| self.switch_off(conf, node, switches_guests));
            }
            Fault::Witness { .. } => self.stop_quorum_device(),
            Fault::Link { .. } if conf.nodes.iter().all(|node| node.altname.is_some()) => {}
            Fault::Link { .. } => self.split(self.nodes.keys().map(|id| (*id, id.0)).collect()),
            Fault::SbdDisk { .. } => self.violate(|| "the simulator has no SBD disks".to_owned()),
        }
    }

    /// `fails_too` selects the node's fence devices that lose power with it, by their agent.
    fn switch_off(&mut self, conf: &Conf, name: &NodeName, fails_too: impl Fn(&str) -> bool) {
        let Some(node) = conf.node(name) else { return };
        let devices = node.methods.iter().flat_map(|method| &method.devices).filter(|it| fails_too(&it.agent));
        self.broken_devices.extend(devices.map(|it| (None, it.device.clone())));
        self.power_off(node.id);
    }

    /// Runs until the cluster is quiet, and returns which of the `watched` services are served then. Only if all of
    /// them are expected to be, and are, it does not wait for `DOWN_MS`.
    fn final_outcome(
        &mut self,
        conf: &Conf,
        watched: &BTreeSet<ServiceName>,
        expected: &BTreeSet<ServiceName>,
    ) -> BTreeSet<ServiceName> {
        let begun = self.now;
        let mut quiet_since = begun;
        let mut decisions = self.decisions();
        loop {
            let look_at = self.now + LOOK_MS;
            while self.violation.is_none() && self.tasks.first_key_value().is_some_and(|((at, _), _)| *at <= look_at) {
                self.step();
            }
            self.now = self.now.max(look_at);
            if std::mem::replace(&mut decisions, self.decisions()) != decisions {
                quiet_since = self.now;
            }
            let outcome = watched & &self.served(conf);
            let is_quiet = self.now >= quiet_since + QUIET_MS;
            let is_over = self.now >= begun + DOWN_MS;
            let has_no_quorum = outcome.is_empty() && is_quiet && self.first_quorate().is_none();
            if (is_quiet && outcome == *watched && outcome == *expected)
                || has_no_quorum
                || is_over
                || self.violation.is_some()
            {
                return outcome;
            }
        }
    }

    fn decisions(&self) -> u64 {
        self.nodes.values().filter_map(|node| Some(node.daemon.as_ref()?.engine.replicated()?.decided)).sum()
    }

    fn served(&self, conf: &Conf) -> BTreeSet<ServiceName> {
        let is_served = |service: &&Service| self.nodes.keys().any(|id| self.serves(*id, service));
        conf.services.iter().filter(is_served).map(|service| service.name.clone()).collect()
    }

    /// Whether the node has started the service, its resources really run, and its database acknowledges commits.
    fn serves(&self, id: NodeId, service: &Service) -> bool {
        let record = self.daemon(id).and_then(|daemon| daemon.engine.replicated()?.services.get(&service.name));
        let is_started = record.is_some_and(|it| match it.owner {
            Some(owner) => owner == id && it.state == ServiceState::Started,
            None => service.copies,
        });
        is_started
            && (service.tree.is_empty() || self.is_busy(id, service.instance()))
            && service.database.as_ref().is_none_or(|database| self.acknowledges_commits(&database.name))
    }
}

/// Whether one service can wait for another, or take its place.
fn are_services_related(conf: &Conf) -> bool {
    let is_related =
        |it: &Service| it.exclusive > 0 || conf.has_rules(&it.name) || !it.depend.is_empty() || !it.needs.is_empty();
    conf.services.len() > 1 && conf.services.iter().any(is_related)
}

/// Directly or through other services. cluster.conf has no circular dependencies.
fn depends_on_service_without_fencing(conf: &Conf, name: &ServiceName) -> bool {
    let mut needed = conf.service(name).into_iter().flat_map(|service| service.depend.iter().chain(&service.needs));
    needed.any(|needed| conf.skips_fencing(needed) || depends_on_service_without_fencing(conf, needed))
}

/// Each failure once.
pub fn listed_failures(survival: &Survival) -> Vec<Fault> {
    let mut all = survival.survived.clone();
    for point in &survival.weak_points {
        if !all.contains(&point.failure) {
            all.push(point.failure.clone());
        }
    }
    all
}

/// Each kind of failure is equally likely, however many nodes there are.
fn take_failure(failures: &mut Vec<Fault>, rng: &mut Rng) -> Fault {
    let mut kinds = Vec::from_iter(failures.iter().map(std::mem::discriminant));
    kinds.dedup();
    let kind = kinds[rng.index(kinds.len())];
    let of_kind = Vec::from_iter((0..failures.len()).filter(|at| std::mem::discriminant(&failures[*at]) == kind));
    failures.remove(of_kind[rng.index(of_kind.len())])
}

fn predicted_down(survival: &Survival, fault: &Fault) -> BTreeSet<ServiceName> {
    let points = survival.weak_points.iter().filter(|point| point.failure == *fault);
    points.flat_map(|point| point.services.clone()).collect()
}

/// The weak points of a node are not listed again for a worse failure of that node.
fn down_after_node_alone(survival: &Survival, fault: &Fault) -> BTreeSet<ServiceName> {
    match fault {
        _ if survival.survived.contains(fault) => BTreeSet::new(),
        Fault::FenceDevice { guests, .. } if guests.len() > 1 => BTreeSet::new(),
        Fault::PlugPulled { node } | Fault::FenceDevice { with: Some(node), .. } => {
            predicted_down(survival, &Fault::Node { node: node.clone() })
        }
        _ => BTreeSet::new(),
    }
}
