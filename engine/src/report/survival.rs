//! Tries every single failure, and pairs of nodes on request, each on a copy of the state (`predict`), and reports the
//! services that stay down.

use std::collections::{BTreeMap, BTreeSet};

use model::agents::fence_targets::{FenceTarget, fence_target, switches_guests};
use model::agents::sbd::{self, SbdUse};
use model::conf::cluster::watchdog;
use model::conf::types::{Conf, FenceDevice, FenceMethod, Node, Service};
use model::detection::forecast::{FencingTimes, Forecast, ForecastContext, NodeFailure};
use model::ids::{NodeName, ServiceName, Time};
use model::placement::why::NodeEligibility;
use model::rhel6_text::{ResultCode, ServiceState};
use model::sentence;
use model::status::{DatabaseReason, Protection, Reason, Refusal};
use model::survival::{Fault, Survival, SurvivalQuery, WeakPoint, WeakPointCause};

use crate::engine::Engine;
use crate::policy::obstacles::{no_place, obstacle};
use crate::report::fence_faults::{FenceFaults, FencingProgress, SilentMethods, Trial, fence_faults};
use crate::report::predict::{AgentWork, Simulation};
use crate::report::split::{after_reunion, sides_merge};
use crate::report::without_fencing::address_wait;
use crate::state::replicated::node_name;

/// Limit for the number of pairs multiplied by the number of services; it stands for a few seconds of work.
const PAIRS_WORK_MAX: usize = 250_000;

/// Limit for the number of services multiplied by the repetitions of one failure with slow agents.
const SLOW_WORK_MAX: usize = 2_000;

/// A failure is repeated at most this often with slow agents.
const SLOW_GROUPS_MAX: usize = 16;

/// Agents whose device does not supply the node's power: storage fencing, and the interfaces of clouds. Any other
/// device can fail together with a node.
const SEPARATE_AGENTS: [&str; 12] = [
    "fence_aliyun",
    "fence_aws",
    "fence_azure_arm",
    "fence_brocade",
    "fence_cisco_mds",
    "fence_gce",
    "fence_ibm_vpc",
    "fence_ifmib",
    "fence_kdump",
    "fence_mpath",
    "fence_sanbox2",
    "fence_scsi",
];

/// The cluster after a failure: no side without quorum, and two if a split leaves both halves running.
struct Aftermath<'a> {
    sides: Vec<Simulation<'a>>,
    /// After a split: the cluster when its sides have merged again.
    reunited: Option<Simulation<'a>>,
    /// The same failure with other times of the agents. A service must survive all of them.
    variants: Vec<Self>,
}

impl<'a> Aftermath<'a> {
    /// Of two sides that cannot merge, either may have to stop its services when they meet again.
    fn serves(&self, name: &ServiceName) -> bool {
        let count = self.sides.iter().filter(|side| serves(side, name)).count();
        let survives_split = count > 0 && (count == self.sides.len() || sides_merge(&self.sides));
        survives_split
            && self.reunited.as_ref().is_none_or(|reunited| runs(reunited, name))
            && self.variants.iter().all(|variant| variant.serves(name))
    }

    /// The side that explains why a service is down.
    fn side_without(&self, name: &ServiceName) -> Option<&Simulation<'a>> {
        let is_owner = |side: &&Simulation<'_>| runs(side, name);
        if let Some(variant) = self.variants.iter().find(|variant| !variant.serves(name)) {
            return variant.side_without(name);
        }
        let reunited = self.reunited.as_ref().filter(|_| self.sides.iter().any(|side| serves(side, name)));
        reunited.or_else(|| self.sides.iter().filter(|side| !serves(side, name)).max_by_key(is_owner))
    }
}

/// What follows for a running service when its node fails.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailoverPrediction {
    /// `None` for a service that consists of copies.
    pub owner: Option<NodeName>,
    /// Set if the service stays down.
    pub weak_point: Option<WeakPoint>,
    /// The other single failures of that node after which it stays down, such as a pulled plug.
    pub exceptions: Vec<Fault>,
    /// The nodes that can take it over, best first.
    pub standbys: Vec<NodeName>,
}

impl Engine {
    /// The part of `survival` that health needs. Empty without quorum.
    pub fn outlooks(&self, now: Time, silent: &SilentMethods) -> BTreeMap<ServiceName, FailoverPrediction> {
        let mut all: BTreeMap<ServiceName, FailoverPrediction> = BTreeMap::new();
        let Ok(before) = self.simulation(now) else { return all };
        let conf = &before.conf;
        let known = self.known_faults(conf, silent);
        let members: Vec<&Node> = conf.nodes.iter().filter(|it| before.state.members.contains_key(&it.id)).collect();
        let mut worse = self.single_failures(conf, &members);
        worse.retain(|it| matches!(it.fault, Fault::PlugPulled { .. } | Fault::FenceDevice { .. }));
        for &id in before.state.members.keys() {
            let services = before.state.services.iter();
            let here = services.filter(|(_, it)| it.owner.map_or(it.copies.runs_on(id), |owner| owner == id));
            let running: Vec<&ServiceName> = here.map(|(name, _)| name).filter(|name| runs(&before, name)).collect();
            if running.is_empty() {
                continue;
            }
            let trial = Trial { fault: Fault::Node { node: node_name(conf, id) }, lost: vec![id] };
            let after = self.after_failure(&before, &trial, &known);
            let points = weak_points(&before, &after, &trial, &running);
            let faults = fence_faults(conf, &trial, &known);
            let is_worse = |it: &&Trial| it.lost != trial.lost || fence_faults(conf, it, &known) != faults;
            let worse = worse.iter().filter(|it| it.lost.contains(&id)).filter(is_worse);
            let worse: Vec<_> = worse.map(|it| (&it.fault, self.after_failure(&before, it, &known))).collect();
            for name in running {
                let owner_in = |it: &Simulation<'_>| Some(node_name(conf, it.state.services.get(name)?.owner?));
                let owner = owner_in(&before);
                let next = after.sides.first().and_then(owner_in).filter(|next| Some(next) != owner.as_ref());
                let nodes = owner.as_ref().and_then(|_| self.explain(now, name)).into_iter().flat_map(|it| it.nodes);
                let others =
                    nodes.filter(|it| matches!(it.verdict, NodeEligibility::Candidate { .. })).map(|it| it.node);
                let standbys = next.iter().cloned().chain(others.filter(|it| Some(it) != next.as_ref())).collect();
                let fatal = worse.iter().filter(|(_, after)| !after.serves(name));
                let exceptions = fatal.map(|(fault, _)| (*fault).clone()).collect();
                let outlook = all.entry(name.clone()).or_insert(FailoverPrediction {
                    owner,
                    weak_point: None,
                    exceptions,
                    standbys,
                });
                if let Some(WeakPoint { failure, cause, .. }) = points.iter().find(|it| it.services.contains(name)) {
                    let services = vec![name.clone()];
                    outlook.weak_point = Some(WeakPoint { failure: failure.clone(), services, cause: cause.clone() });
                }
            }
        }
        all
    }

    /// Finds the failures after which a service that runs now would stay down. This can take seconds in a large
    /// cluster, so the daemon calls it on a copy of the engine.
    pub fn survival(&self, now: Time, query: &SurvivalQuery, silent: &SilentMethods) -> Survival {
        self.try_failures(now, query, silent)
            .unwrap_or_else(|refusal| Survival { refused: Some(refusal), ..Survival::default() })
    }

    fn try_failures(&self, now: Time, query: &SurvivalQuery, silent: &SilentMethods) -> Result<Survival, Refusal> {
        let mut before = self.simulation(now)?;
        if let Some(refusal) = query.conf.as_ref().and_then(|text| before.switch(text)) {
            return Err(refusal);
        }
        let known = self.known_faults(&before.conf, silent);
        // `settle` lets every replica catch up at once, which can really take hours, so the failures then start from
        // the present state. A new configuration is judged by its final state.
        let unsettled = (query.conf.is_none() && awaits_replica(&before)).then(|| before.clone());
        before.settle(&FenceFaults::default());
        before.fencing = FencingProgress::default();
        let running: Vec<&ServiceName> = before.state.services.keys().filter(|name| serves(&before, name)).collect();
        let members: Vec<&Node> =
            before.conf.nodes.iter().filter(|node| before.state.members.contains_key(&node.id)).collect();
        let mut trials = self.single_failures(&before.conf, &members);
        if query.pairs {
            trials.extend(pairs(&members, running.len())?);
        }
        let mut survival = Survival { services: running.len(), ..Survival::default() };
        let start = unsettled.as_ref().unwrap_or(&before);
        for trial in trials {
            let after = self.after_failure(start, &trial, &known);
            if let Fault::Node { node } = &trial.fault {
                let node = before.conf.node(node).into_iter();
                survival.forecasts.extend(node.flat_map(|node| forecasts(start, after.sides.first(), node)));
            }
            let mut found = weak_points(&before, &after, &trial, &running);
            if let ([lost], false) = (trial.lost.as_slice(), found.is_empty()) {
                // What the failure of the node alone does is listed once.
                let alone = Fault::Node { node: node_name(&before.conf, *lost) };
                let known: Vec<&WeakPoint> = survival.weak_points.iter().filter(|it| it.failure == alone).collect();
                found.retain(|new| !known.iter().any(|it| it.cause == new.cause && it.services == new.services));
            } else if found.is_empty() {
                survival.survived.push(trial.fault);
            }
            survival.weak_points.extend(found);
        }
        Ok(survival)
    }

    fn single_failures(&self, conf: &Conf, members: &[&Node]) -> Vec<Trial> {
        let of_node = |node: &&Node| Trial { fault: Fault::Node { node: node.name.clone() }, lost: vec![node.id] };
        let mut trials: Vec<Trial> = members.iter().map(of_node).collect();
        let unplugged =
            |node: &&Node| Trial { fault: Fault::PlugPulled { node: node.name.clone() }, lost: vec![node.id] };
        trials.extend(members.iter().map(unplugged));
        trials.extend(self.losses_of_hosts(members));
        // A management board fails with the plug of its node, and a watchdog with the node itself.
        let is_own = |agent: &str| agent == watchdog::AGENT || fence_target(agent) == Some(FenceTarget::Board);
        for device in
            conf.fence_devices.iter().filter(|device| !is_own(&device.agent) && !switches_guests(&device.agent))
        {
            if device.agent == sbd::AGENT {
                trials.push(loss_of_sbd_disk(device, members));
                continue;
            }
            let fault = |with| Fault::FenceDevice { device: device.name.clone(), with, guests: Vec::new() };
            // With two power supplies, a method has two devices, and the node survives the failure of one.
            let is_only = |method: &FenceMethod| method.devices.iter().all(|one| one.device == device.name);
            let powers = |node: &&&Node| {
                !SEPARATE_AGENTS.contains(&device.agent.as_str())
                    && node.methods.iter().any(|method| !method.devices.is_empty() && is_only(method))
            };
            let count = trials.len();
            for node in members.iter().filter(powers) {
                trials.push(Trial { fault: fault(Some(node.name.clone())), lost: vec![node.id] });
            }
            if trials.len() == count {
                trials.push(Trial { fault: fault(None), lost: Vec::new() });
            }
        }
        if let Some(device) = &conf.qdevice {
            trials.push(Trial { fault: Fault::Witness { host: device.host.clone() }, lost: Vec::new() });
        }
        if conf.nodes.len() > 1 {
            let links = if has_second_link(conf) { 0..2 } else { 0..1 };
            trials.extend(links.map(|number| Trial { fault: Fault::Link { number }, lost: Vec::new() }));
        }
        trials
    }

    /// A guest whose host is unknown counts as alone on it.
    fn losses_of_hosts(&self, members: &[&Node]) -> Vec<Trial> {
        let mut hosts: Vec<(Option<&str>, &str, Vec<&Node>)> = Vec::new();
        for &node in members {
            let Some(&device) = node.hypervisors().first() else { continue };
            let configured = match device.agent.as_str() {
                "fence_virsh" | "fence_vbox" => device.argument("ip"),
                _ => device.argument("pve_node"),
            };
            let host = self.guest_hosts.get(&node.id).map(String::as_str).or(configured);
            match hosts.iter_mut().find(|(known, ..)| host.is_some() && *known == host) {
                Some((.., guests)) => guests.push(node),
                None => hosts.push((host, &device.device, vec![node])),
            }
        }
        let trials = hosts.into_iter().map(|(_, device, nodes)| {
            let guests: Vec<_> = nodes.iter().map(|node| node.name.clone()).collect();
            let fault = Fault::FenceDevice { device: device.to_owned(), with: guests.first().cloned(), guests };
            Trial { fault, lost: nodes.iter().map(|node| node.id).collect() }
        });
        trials.collect()
    }

    fn after_failure<'a>(&self, before: &Simulation<'a>, trial: &Trial, known: &FenceFaults) -> Aftermath<'a> {
        let faults = fence_faults(&before.conf, trial, known);
        let mut after = self.predict_trial(before, trial, &faults);
        // What the dependents of a service leave behind while it fails over depends on whether they stop sooner.
        if has_dependents_without_fencing(&before.conf) || has_dependents_that_free_room(&before.conf) {
            let mut slow_starts = before.clone();
            slow_starts.stops_end_first = true;
            after.variants.push(self.predict_trial(&slow_starts, trial, &faults));
        }
        // Services that start before a returning node is ready leave its room to others.
        if after.reunited.is_some() && has_competing_services(&before.conf) {
            let mut slow_return = before.clone();
            slow_return.rejoins_slowly = true;
            after.variants.push(self.predict_trial(&slow_return, trial, &faults));
        }
        for slow_work in slow_groups(&before.conf, &after) {
            let mut delayed = before.clone();
            delayed.slow_work = slow_work;
            after.variants.push(self.predict_trial(&delayed, trial, &faults));
        }
        after
    }

    fn predict_trial<'a>(&self, before: &Simulation<'a>, trial: &Trial, faults: &FenceFaults) -> Aftermath<'a> {
        if matches!(trial.fault, Fault::Link { .. }) && !has_second_link(&before.conf) {
            let sides = self.sides_of_split(before, faults);
            let reunited = after_reunion(before, &sides);
            return Aftermath { sides, reunited, variants: Vec::new() };
        }
        let mut after = before.clone();
        after.lose_all(&trial.lost);
        let has_witness = !matches!(trial.fault, Fault::Witness { .. });
        if after.state.members.is_empty() || !self.keeps_quorum(&after.conf, &after.ring, has_witness) {
            return Aftermath { sides: Vec::new(), reunited: None, variants: Vec::new() };
        }
        after.settle(faults);
        Aftermath { sides: vec![after], reunited: None, variants: Vec::new() }
    }
}

fn awaits_replica(simulation: &Simulation<'_>) -> bool {
    let Simulation { state, conf, .. } = simulation;
    conf.services_with_database().iter().filter_map(|name| state.database(conf, name)).any(|it| it.awaits_replica())
}

fn has_dependents_without_fencing(conf: &Conf) -> bool {
    conf.services_without_fencing().any(|service| !conf.dependents(&service.name).is_empty())
}

/// While a dependent is stopped, another service can take its memory or its node.
fn has_dependents_that_free_room(conf: &Conf) -> bool {
    conf.services.iter().any(|service| !conf.dependents(&service.name).is_empty()) && has_competing_services(conf)
}

fn has_competing_services(conf: &Conf) -> bool {
    conf.services.iter().any(|service| service.exclusive > 0 || conf.has_rules(&service.name))
}

/// The work to delay in each repetition of a failure. The end of a stop frees a node, and the end of a start releases
/// the services that wait for it, so their order decides which service gets a node. Each is delayed alone, as far as
/// the limits allow.
fn slow_groups(conf: &Conf, after: &Aftermath<'_>) -> Vec<BTreeSet<AgentWork>> {
    if !has_competing_services(conf) {
        return Vec::new();
    }
    let followed: BTreeSet<&ServiceName> = conf.services.iter().flat_map(|service| &service.rules.after).collect();
    let is_awaited = |work: &&AgentWork| match work {
        AgentWork::Start(name) => followed.contains(name) || !conf.dependents(name).is_empty(),
        AgentWork::Stop(_) => true,
    };
    let finished = after.sides.iter().chain(&after.reunited).flat_map(|side| &side.finished_work);
    let racing: BTreeSet<&AgentWork> = finished.filter(is_awaited).collect();
    if racing.len() < 2 {
        return Vec::new();
    }
    let count = (SLOW_WORK_MAX / conf.services.len().max(1)).clamp(2, SLOW_GROUPS_MAX).min(racing.len());
    (0..count).map(|first| racing.iter().skip(first).step_by(count).map(|work| (*work).clone()).collect()).collect()
}

fn has_second_link(conf: &Conf) -> bool {
    conf.nodes.iter().all(|node| node.altname.is_some())
}

fn weak_points(
    before: &Simulation<'_>,
    after: &Aftermath<'_>,
    trial: &Trial,
    running: &[&ServiceName],
) -> Vec<WeakPoint> {
    let mut found: Vec<WeakPoint> = Vec::new();
    let down: BTreeSet<&ServiceName> = running.iter().copied().filter(|name| !after.serves(name)).collect();
    for &service in &down {
        let cause = match (&trial.fault, after.side_without(service)) {
            (Fault::SbdDisk { .. }, _) => WeakPointCause::OnlySbdDisk,
            (_, Some(after)) => weakness(after, service, &down),
            (_, None) => no_quorum(before),
        };
        match found.iter_mut().find(|point| point.cause == cause) {
            Some(point) => point.services.push(service.clone()),
            None => found.push(WeakPoint { failure: trial.fault.clone(), services: vec![service.clone()], cause }),
        }
    }
    found
}

/// `after`: the cluster without the node.
fn forecasts(before: &Simulation<'_>, after: Option<&Simulation<'_>>, node: &Node) -> [Forecast; 3] {
    let given = after.filter(|after| !after.state.lost.contains_key(&node.id)).map(|after| ForecastContext {
        remaining: after.state.members.len(),
        delay_ms: after.first_fencing_ms(before),
        watchdog_wait_ms: before.state.usual_watchdog_wait_ms(&before.conf, node.id),
    });
    let owned = Vec::from_iter(before.state.owned_by(node.id).filter_map(|name| before.conf.service(name)));
    let moves_unfenced = |it: &&Service| it.skips_fencing && after.is_some_and(|after| runs(after, &it.name));
    let needs_no_fencing = if owned.is_empty() {
        after.is_some() && !before.conf.needs_fencing()
    } else {
        owned.iter().all(moves_unfenced)
    };
    let recovery = |failure| {
        let unfenced = FencingTimes::without_fencing(&before.conf, &owned, failure).filter(|_| needs_no_fencing);
        unfenced.or_else(|| FencingTimes::estimate(&before.conf, node, failure, given?))
    };
    NodeFailure::ALL.map(|failure| Forecast {
        node: node.name.clone(),
        failure,
        runs_services: before.state.owned_by(node.id).next().is_some(),
        recovery: recovery(failure),
    })
}

/// sbd resets a node that can read none of its disks.
fn loss_of_sbd_disk(device: &FenceDevice, members: &[&Node]) -> Trial {
    let has_one =
        |node: &&&Node| SbdUse::of_node(node).is_some_and(|it| it.device == device.name && it.disks.len() == 1);
    let lost = members.iter().filter(has_one).map(|node| node.id).collect();
    Trial { fault: Fault::SbdDisk { device: device.name.clone() }, lost }
}

fn pairs(members: &[&Node], services: usize) -> Result<Vec<Trial>, Refusal> {
    let mut trials = Vec::new();
    for (index, first) in members.iter().enumerate() {
        trials.extend(members.iter().skip(index + 1).map(|second| Trial {
            fault: Fault::Pair { first: first.name.clone(), second: second.name.clone() },
            lost: vec![first.id, second.id],
        }));
    }
    if trials.len().saturating_mul(services) > PAIRS_WORK_MAX {
        let text = sentence!(
            "there are too many combinations to simulate ({pairs} pairs of nodes with {services} services); \
                 simulate single failures instead",
            pairs = trials.len(),
            services
        );
        return Err(Refusal { code: ResultCode::Failure, text: text.into() });
    }
    Ok(trials)
}

/// Whether the service runs, and its database accepts commits.
fn serves(simulation: &Simulation<'_>, name: &ServiceName) -> bool {
    let database = simulation.state.database(&simulation.conf, name);
    runs(simulation, name) && database.is_none_or(|it| it.protection() != Protection::CommitsWait)
}

/// Whether the service runs on a member: as its owner, or as a copy.
fn runs(simulation: &Simulation<'_>, name: &ServiceName) -> bool {
    let Simulation { state, conf, .. } = simulation;
    state.services.get(name).is_some_and(|record| match record.owner {
        Some(owner) => record.state == ServiceState::Started && state.members.contains_key(&owner),
        None => conf.services_with_copies().contains(name) && state.members.keys().any(|id| record.copies.runs_on(*id)),
    })
}

fn no_quorum(before: &Simulation<'_>) -> WeakPointCause {
    if before.conf.nodes.len() == 1 {
        return WeakPointCause::NoOtherNode { domain: None };
    }
    let offline = before.conf.nodes.iter().filter(|node| !before.state.members.contains_key(&node.id));
    WeakPointCause::NoQuorum { offline: offline.map(|node| node.name.clone()).collect() }
}

/// Why a service is down in a quorate cluster. A service that waits for another one in `down` shares its cause.
fn weakness(after: &Simulation<'_>, service: &ServiceName, down: &BTreeSet<&ServiceName>) -> WeakPointCause {
    let Simulation { state, conf, .. } = after;
    if let Some(reason) = address_wait(state, conf, service).filter(|it| *it != Reason::NoNodeAllowed) {
        return WeakPointCause::Blocked { reason };
    }
    if let Some((&id, lost)) = state.lost.iter().next().filter(|_| state.awaits_fencing(conf, service)) {
        let node = node_name(conf, id);
        return match (lost.unfenceable, lost.unwitnessed) {
            (true, _) => WeakPointCause::NoFenceMethod { node },
            (false, true) => WeakPointCause::RebootRequired { node },
            (false, false) => WeakPointCause::FencingFails { node },
        };
    }
    if let Some(database) = state.database(conf, service).filter(|_| runs(after, service)) {
        let why = database.obstacle().unwrap_or(DatabaseReason::NoCurrentCopy { commits_wait: true });
        return WeakPointCause::Blocked { reason: Reason::Database { why } };
    }
    let reason_of = |name: &ServiceName| {
        let record = state.services.get(name)?;
        let configured = conf.service(name)?;
        let reason = obstacle(state, conf, name, record).or_else(|| no_place(state, conf, configured, record));
        // Copies run only in their failover domain, even if it is not restricted.
        let otherwise = if configured.copies { Reason::NoNodeAllowed } else { record.reason.clone() };
        Some((name.clone(), reason.unwrap_or(otherwise)))
    };
    let needed = |(_, reason): &(ServiceName, Reason)| match reason {
        Reason::DependencyMissing { service } if down.contains(service) => reason_of(service),
        _ => None,
    };
    match std::iter::successors(reason_of(service), needed).take(down.len()).last() {
        Some((name, Reason::NoNodeAllowed)) => {
            let configured = conf.service(&name);
            let domain = configured.and_then(|service| conf.domain(service.domain.as_ref()?));
            let domain = domain.filter(|domain| domain.restricted || configured.is_some_and(|it| it.copies));
            WeakPointCause::NoOtherNode { domain: domain.map(|domain| domain.name.clone()) }
        }
        Some((_, reason)) => WeakPointCause::Blocked { reason },
        None => WeakPointCause::NoOtherNode { domain: None },
    }
}
