//! Keeps the evidence of all members: predictions, trials, and the answers of fence devices. It says which trial is
//! due, and adds the evidence to the status. It runs nothing and has no clock; `driver::evidence` feeds it.

use std::collections::{BTreeMap, BTreeSet};

use engine::{FailoverPrediction, SilentMethods};
use management::health::diagnosis::facts::{NetworkIdentity, NodeFacts};
use management::health::diagnosis::{hazards, no_heartbeats};
use management::health::{fence_hazards, local_data_hazard, slow_board_hazard};
use model::agents::fence_targets::switches_guests;
use model::agents::sbd;
use model::attributes::Values;
use model::conf::cluster::unsafe_fencing::NodeMachines;
use model::conf::services::start_order;
use model::conf::services::without_fencing::detects_hanging_owner;
use model::conf::types::{Conf, FenceMethod, Node, Service};
use model::detection::fast_detection;
use model::ids::{ConfVersion, NodeName, ServiceName, Time};
use model::rhel6_text::ServiceState;
use model::sentence::Text;
use model::status::risks::AcceptedRisk;
use model::status::task_marks::TaskMark;
use model::status::{
    CheckCode, CheckResult, CheckState, ClusterEvidence, ClusterStatus, FENCE_PROOF_LIFE_MS, FenceEvidence, FenceState,
    FenceVerdict, Hazard, LastServed, Membership, NodeStatus, NodeTrial, Prober, ServiceEvidence, ServiceStatus,
    UNSERVED_LIMIT_MS,
};
use serde::{Deserialize, Serialize};

use crate::readiness::failed_runs::FailedRuns;
use crate::readiness::trials::{Role, ServiceNeeds, TrialOutcome};

/// Only the best standbys of a service try it unasked.
const STANDBYS_MAX: usize = 3;
/// The period of trials grows with the number of services, so that their cost does not.
const PERIOD_PER_SERVICE_MS: u64 = 25_000;
const PERIOD_MIN_MS: u64 = Prober::Trial.period().as_secs() * 1000;
const PERIOD_MAX_MS: u64 = 3_600_000;
/// A failed trial is repeated this many times as often.
const RETRIES_PER_PERIOD: u64 = 6;
/// A result ends after this many periods.
const LIFE_PERIODS: u64 = 3;
/// Evidence may be missing for this long after a start or a change, and for a second more for each service.
const GRACE_MS: u64 = 60_000;
/// Up to this many services, every change of cluster.conf repeats all trials.
const RETRY_ALL_MAX: usize = 50;

/// The result of a trial, as members exchange it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TrialReport {
    pub(crate) at: Time,
    pub(crate) version: ConfVersion,
    pub(crate) is_owner: bool,
    pub(crate) outcome: TrialOutcome,
    /// From a standby.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) served: Option<LastServed>,
}

/// What one member has reported. It ends when its daemon does.
#[derive(Debug, Default)]
pub(crate) struct Member {
    /// Each with the time of its arrival.
    pub(crate) trials: BTreeMap<ServiceName, (TrialReport, Time)>,
    pub(crate) failed_runs: BTreeMap<ServiceName, Text>,
    pub(crate) fencing: Vec<FenceEvidence>,
    /// From `hazards::gather`.
    pub(crate) facts: Box<NodeFacts>,
    /// The members that it watches, and whose heartbeats do not arrive.
    pub(crate) unheard: Vec<NodeName>,
}

#[derive(Debug, Default)]
struct TrackedService {
    /// Earlier trials were about other resources.
    changed_in: ConfVersion,
    /// The last trial on this node.
    tried: Option<(Role, Time)>,
    /// The owner and the standbys of the last prediction.
    nodes: Vec<NodeName>,
    /// The last problems of each node, as the owner (`true`) and as a standby. They bridge the time from a move or a
    /// restart to the next trials.
    standing: BTreeMap<(NodeName, bool), (Vec<CheckResult>, Time)>,
    unserved_since: Option<Time>,
    incomplete_since: Option<Time>,
}

#[derive(Debug, Default)]
pub(crate) struct EvidenceLedger {
    pub(crate) members: BTreeMap<NodeName, Member>,
    pub(crate) outlooks: BTreeMap<ServiceName, FailoverPrediction>,
    /// The fence methods that were silent when `outlooks` were made.
    pub(crate) predicted_with: SilentMethods,
    /// Of this node.
    pub(crate) failed_runs: FailedRuns,
    /// The last one that each node has reported. It outlasts the membership.
    pub(crate) identities: BTreeMap<NodeName, NetworkIdentity>,
    pub(crate) ha_managed: BTreeSet<NodeName>,
    services: BTreeMap<ServiceName, TrackedService>,
    /// A status with services has been completed before.
    has_begun: bool,
    has_task: bool,
}

impl EvidenceLedger {
    /// Applies a newly activated configuration.
    pub(crate) fn follow(&mut self, before: Option<&Conf>, conf: &Conf) {
        self.services.retain(|name, _| conf.service(name).is_some());
        self.members.values_mut().for_each(|member| member.trials.retain(|name, _| conf.service(name).is_some()));
        self.failed_runs.retain(|name| conf.service(name).is_some());
        for service in &conf.services {
            let tracked = self.services.entry(service.name.clone()).or_default();
            if before.is_some_and(|before| before.service(&service.name) != Some(service)) {
                tracked.changed_in = conf.version;
                tracked.tried = None;
                tracked.standing.clear();
                self.failed_runs.all.remove(&service.name);
            }
            tracked.tried.take_if(|_| conf.services.len() <= RETRY_ALL_MAX);
        }
    }

    fn period_ms(&self) -> u64 {
        (PERIOD_PER_SERVICE_MS * self.services.len() as u64).clamp(PERIOD_MIN_MS, PERIOD_MAX_MS)
    }

    fn outlook(&self, service: &ServiceStatus) -> Option<&FailoverPrediction> {
        self.outlooks
            .get(&service.name)
            .filter(|it| it.owner == service.owner && service.state == ServiceState::Started)
    }

    pub(crate) fn is_predicted(&self, service: &ServiceStatus) -> bool {
        self.outlook(service).is_some()
    }

    /// The last results of the queries of all members.
    pub(crate) fn fence_answers(&self) -> impl Iterator<Item = &FenceEvidence> {
        self.members.values().flat_map(|member| &member.fencing)
    }

    pub(crate) fn silent_methods(&self) -> SilentMethods {
        let silent = self.fence_answers().filter(|answer| answer.state == FenceState::Silent);
        silent.map(|answer| (answer.node.clone(), answer.method.clone())).collect()
    }

    /// Whether the last prediction had the present answers of the fence devices.
    pub(crate) fn is_prediction_current(&self) -> bool {
        self.predicted_with == self.silent_methods()
    }

    /// All nodes that can take over the service, best first.
    pub(crate) fn candidates(&self, service: &ServiceStatus) -> &[NodeName] {
        self.outlook(service).map_or(&[], |outlook| &outlook.standbys)
    }

    pub(crate) fn standbys(&self, service: &ServiceStatus) -> impl Iterator<Item = &NodeName> + use<'_> {
        self.candidates(service).iter().take(STANDBYS_MAX)
    }

    pub(crate) fn report(&self, service: &ServiceStatus, node: &NodeName, now: Time) -> Option<&TrialReport> {
        let (report, arrived) = self.members.get(node)?.trials.get(&service.name)?;
        let is_valid = report.version >= self.services.get(&service.name)?.changed_in
            && report.is_owner == (service.owner.as_ref() == Some(node))
            && now.since_ms(*arrived) <= LIFE_PERIODS * self.period_ms();
        is_valid.then_some(report)
    }

    fn of_owner(&self, service: &ServiceStatus, now: Time) -> Option<&TrialOutcome> {
        Some(&self.report(service, service.owner.as_ref()?, now)?.outcome)
    }

    /// The trial on a node, compared with that on the owner.
    fn results(&self, service: &ServiceStatus, node: &NodeName, now: Time) -> Vec<CheckResult> {
        let report = self.report(service, node, now);
        let mut all = report.map(|it| it.outcome.results(node, self.of_owner(service, now))).unwrap_or_default();
        // A report has it only for members of d291225a.
        all.retain(|check| check.code != CheckCode::LastStart);
        all
    }

    /// The report of a node, if it and that of the owner are complete.
    fn compared(&self, service: &ServiceStatus, node: &NodeName, now: Time) -> Option<&TrialReport> {
        let owner = self.of_owner(service, now)?;
        self.report(service, node, now).filter(|report| report.outcome.is_complete() && owner.is_complete())
    }

    /// What speaks against a standby beside its trial. It never refuses a move.
    fn remembered(&self, service: &ServiceStatus, node: &NodeName, now: Time) -> Vec<CheckResult> {
        let tracked = self.services.get(&service.name).filter(|_| self.compared(service, node, now).is_none());
        let standing = tracked.into_iter().flat_map(|tracked| &tracked.standing).filter(|((of, _), _)| of == node);
        let earlier = standing.flat_map(|(_, (problems, _))| problems.clone());
        let run = self.members.get(node).and_then(|member| member.failed_runs.get(&service.name));
        let run = run.map(|text| CheckResult::new(CheckCode::LastStart, node, text));
        earlier.map(|check| CheckResult { is_certain: false, ..check }).chain(run).collect()
    }

    /// All that is known about a start on a node.
    pub(crate) fn judge(&self, service: &ServiceStatus, node: &NodeName, now: Time) -> NodeTrial {
        let report = self.report(service, node, now);
        let mut checks = self.results(service, node, now);
        if service.owner.as_ref() != Some(node) {
            for check in self.remembered(service, node, now) {
                if checks.iter().all(|known| known.subject != check.subject) {
                    checks.push(check);
                }
            }
            checks.sort_by_key(|check| check.state);
        }
        let failed = checks.iter().find(|check| check.state == CheckState::Failed);
        NodeTrial {
            node: node.clone(),
            at: report.filter(|report| report.outcome.is_complete() || failed.is_some()).map(|report| report.at),
            fault: failed.map(|check| check.text.clone()),
            is_certain: failed.is_some_and(|check| check.is_certain),
            served: report.and_then(|report| report.served),
            checks,
        }
    }

    pub(crate) fn role(&self, service: &ServiceStatus, me: &NodeName, now: Time) -> Role {
        if service.owner.as_ref() != Some(me) {
            return Role::Standby(self.of_owner(service, now).map_or_else(ServiceNeeds::default, |it| it.needs_of(me)));
        }
        // The address in an outdated report is still right.
        let address = |node: &NodeName| {
            Some((node.clone(), self.members.get(node)?.trials.get(&service.name)?.0.outcome.address?))
        };
        Role::Owner(self.standbys(service).filter_map(address).collect())
    }

    /// When the next trial on this node is due; `None`: the node need not try the service.
    pub(crate) fn due(&self, service: &ServiceStatus, me: &NodeName, now: Time) -> Option<Time> {
        let is_owner = self.outlook(service)?.owner.as_ref() == Some(me);
        if service.frozen || service.request.is_some() || !(is_owner || self.standbys(service).any(|node| node == me)) {
            return None;
        }
        // Without the ports and files that the owner uses, a standby would pass too easily.
        let owner_reports = service.owner.as_ref().is_some_and(|owner| self.members.contains_key(owner));
        if !is_owner && owner_reports && self.of_owner(service, now).is_none() {
            return None;
        }
        let tried = self.services.get(&service.name)?.tried.as_ref();
        let Some((_, at)) = tried.filter(|(role, _)| *role == self.role(service, me, now)) else {
            return Some(Time(0));
        };
        // A standby may lack only what has since been removed on the owner too.
        let has_problem = |node| self.judge(service, node, now).checks.iter().any(|check| check.state.is_problem());
        let has_failed = has_problem(me)
            || (is_owner && self.standbys(service).any(has_problem))
            || self.report(service, me, now).is_none();
        Some(at.plus_ms(self.period_ms() / if has_failed { RETRIES_PER_PERIOD } else { 1 }))
    }

    /// Takes the next trial that is still due from `queue`. Only an empty queue costs a look at all services.
    pub(crate) fn next_due(
        &self,
        queue: &mut Vec<ServiceName>,
        status: &ClusterStatus,
        me: &NodeName,
        now: Time,
    ) -> Option<ServiceName> {
        let due = |service: &ServiceStatus| self.due(service, me, now).filter(|at| *at <= now);
        while let Some(name) = queue.pop() {
            if status.service(&name).and_then(due).is_some() {
                return Some(name);
            }
        }
        let all: BTreeSet<_> = status.services.iter().filter_map(|it| Some((due(it)?, &it.name))).collect();
        queue.extend(all.into_iter().rev().map(|(_, name)| name.clone()));
        queue.pop()
    }

    pub(crate) fn note_attempt(&mut self, service: &ServiceName, role: Role, now: Time) {
        if matches!(role, Role::Owner(_)) {
            self.failed_runs.note_trial_as_owner(service);
        }
        if let Some(tracked) = self.services.get_mut(service) {
            tracked.tried = Some((role, now));
        }
    }

    pub(crate) fn try_again(&mut self, service: &ServiceName) {
        if let Some(tracked) = self.services.get_mut(service) {
            tracked.tried = None;
        }
    }

    /// Takes note of what a status and the present reports say about each service.
    pub(crate) fn note(&mut self, status: &ClusterStatus, me: &NodeName, attributes: &Values) {
        let now = status.at;
        let accepted = AcceptedRisk::all(attributes, status.at);
        self.has_task = TaskMark::all(attributes, now).iter().any(|task| task.is_running);
        for service in &status.services {
            let is_owner = service.owner.as_ref() == Some(me);
            self.failed_runs.note_status(service, is_owner, self.has_task, now);
            if !is_owner
                && self.failed_runs.all.contains_key(&service.name)
                && let Some((begun, problems)) = self.problems(service, me, now)
            {
                let is_open = |check: &CheckResult| accepted.iter().all(|risk| risk.key != check.key(&service.name));
                self.failed_runs.note_trial(&service.name, begun, &problems, is_open);
            }
            self.note_problems(service, now);
        }
    }

    /// Those of a complete trial, and its beginning.
    fn problems(&self, service: &ServiceStatus, node: &NodeName, now: Time) -> Option<(Time, Vec<CheckResult>)> {
        let report = self.compared(service, node, now)?;
        let has_any = report.outcome.may_have_problems();
        let results = if has_any { self.results(service, node, now) } else { Vec::new() };
        Some((report.at, results.into_iter().filter(|check| check.state.is_problem()).collect()))
    }

    fn note_problems(&mut self, service: &ServiceStatus, now: Time) {
        let nodes: Vec<NodeName> = self.standbys(service).chain(&service.owner).cloned().collect();
        let found: Vec<_> =
            nodes.iter().filter_map(|node| Some((node.clone(), self.problems(service, node, now)?.1))).collect();
        let life_ms = LIFE_PERIODS * self.period_ms();
        let is_predicted = self.is_predicted(service);
        let Some(tracked) = self.services.get_mut(&service.name) else { return };
        tracked.standing.retain(|_, (_, at)| now.since_ms(*at) <= life_ms);
        for (node, problems) in found {
            let is_owner = service.owner.as_ref() == Some(&node);
            tracked.standing.remove(&(node.clone(), true));
            tracked.standing.insert((node, is_owner), (problems, now));
        }
        if is_predicted {
            tracked.nodes = nodes;
        }
    }

    /// From a move to the next prediction, the nodes of the last one keep their problems.
    fn judge_standbys(&self, service: &ServiceStatus, now: Time) -> Vec<NodeTrial> {
        if self.is_predicted(service) {
            return self.standbys(service).map(|node| self.judge(service, node, now)).collect();
        }
        let Some((owner, tracked)) = service.owner.as_ref().zip(self.services.get(&service.name)) else {
            return Vec::new();
        };
        let others = tracked.nodes.iter().filter(|node| *node != owner && self.members.contains_key(*node));
        let all: Vec<NodeTrial> = others.map(|node| self.judge(service, node, now)).collect();
        if all.iter().any(|trial| trial.problems().next().is_some()) { all } else { Vec::new() }
    }

    /// Whether the mere passing of time can change the health.
    pub(crate) fn is_waiting(&self) -> bool {
        self.has_task || self.services.values().any(|it| it.unserved_since.or(it.incomplete_since).is_some())
    }

    /// Adds the evidence to a status that has the results of its client checks.
    pub(crate) fn complete(&mut self, status: &mut ClusterStatus, conf: &Conf, attributes: &Values) {
        let accepted = AcceptedRisk::all(attributes, status.at);
        let tasks = TaskMark::all(attributes, status.at);
        let needs_fencing = conf.needs_fencing();
        let unprotected = conf.nodes.iter().filter(|it| needs_fencing && conf.nodes.len() > 1 && it.methods.is_empty());
        let unprotected = unprotected.map(|node| node.name.clone()).collect();
        let has_only_watchdog = |name: &NodeName| conf.node(name).is_some_and(Node::relies_on_watchdog_alone);
        let mut cluster = ClusterEvidence {
            unprotected,
            fencing: Vec::new(),
            accepted,
            tasks,
            hazards: self.hazards(conf),
            pausing_watchdogs: self.machines().guests.into_iter().filter(has_only_watchdog).collect(),
            needs_no_fencing: !needs_fencing,
            start_alone_ms: conf.start_alone_ms(),
        };
        for node in status.nodes.iter().filter(|node| node.member == Membership::Member) {
            let Some(configured) = conf.node(&node.name) else { continue };
            let methods = configured.methods.iter().filter(|it| !it.is_watchdog() || self.may_use_watchdog(configured));
            cluster.fencing.extend(methods.filter_map(|method| self.of_method(node, method, status.at)));
        }
        cluster.hazards.extend(cluster.fencing.iter().filter_map(|method| slow_board_hazard(conf, method)));
        for service in &status.services {
            let last_node = service.owner.as_ref().or(service.last_owner.as_ref());
            cluster.hazards.extend(last_node.and_then(|node| local_data_hazard(conf, &service.name, node)));
        }
        let is_current = self.is_prediction_current();
        for service in &mut status.services {
            let evidence = conf.service(&service.name).and_then(|it| self.of_service(service, it, &cluster, status.at));
            let evidence = evidence.map(|it| if is_current { it } else { without_prediction(it) });
            service.evidence = evidence.filter(|_| service.is_enabled()).map(Box::new);
        }
        mark_stranded_dependents(status, conf);
        self.has_begun |= !status.services.is_empty();
        status.evidence = Some(Box::new(cluster));
    }

    pub(crate) fn machines(&self) -> NodeMachines {
        let guests = self.members.iter().filter(|(_, member)| member.facts.is_guest).map(|(node, _)| node.clone());
        NodeMachines { guests: guests.collect(), ha_managed: self.ha_managed.clone() }
    }

    fn hazards(&self, conf: &Conf) -> Vec<Hazard> {
        let mut all =
            hazards(&Vec::from_iter(self.members.iter().map(|(node, member)| (node.clone(), &*member.facts))));
        all.extend(fence_hazards(conf, &self.machines()));
        let port = fast_detection::heartbeat_port(conf).unwrap_or_default();
        for (node, member) in &self.members {
            let unheard = member.unheard.iter().find(|other| self.members.contains_key(*other));
            all.extend(unheard.map(|other| no_heartbeats(node, other, port)));
        }
        all
    }

    /// The watchdog of a guest proves nothing while its hypervisor does not answer (law 2).
    fn may_use_watchdog(&self, node: &Node) -> bool {
        let has_answered = |method: &FenceMethod| {
            self.fence_answers().any(|it| it.node == node.name && it.method == method.name && it.works())
        };
        let mut with_hypervisor =
            node.methods.iter().filter(|it| it.devices.iter().any(|it| switches_guests(&it.agent)));
        node.hypervisors().is_empty() || with_hypervisor.any(has_answered)
    }

    fn of_method(&self, node: &NodeStatus, method: &FenceMethod, now: Time) -> Option<FenceEvidence> {
        let (state, by, at) = if method.is_watchdog() {
            node.watchdog.as_ref().map(|_| (FenceState::Armed, None, None))?
        } else if method.devices.iter().any(|device| device.agent == sbd::AGENT) {
            // The node raises an alarm unless sbd runs with a watchdog.
            node.alarms.iter().all(|alarm| !crate::alarms::is_of_sbd(alarm)).then_some((
                FenceState::Armed,
                None,
                None,
            ))?
        } else if method.power_devices().is_empty() {
            let proof = node.fence_proofs.iter().find(|proof| proof.method == method.name)?;
            let at = proof.at.filter(|at| now.since_ms(*at) <= FENCE_PROOF_LIFE_MS)?;
            let has_worked = matches!(proof.verdict, FenceVerdict::Claimed | FenceVerdict::Proven);
            has_worked.then(|| (FenceState::Used, proof.by.clone(), Some(at)))?
        } else {
            return self.fence_answers().find(|it| it.node == node.name && it.method == method.name).cloned();
        };
        let node = node.name.clone();
        let devices = method.device_list();
        Some(FenceEvidence { node, method: method.name.clone(), devices, state, by, at, took_ms: None })
    }

    fn of_service(
        &mut self,
        service: &ServiceStatus,
        configured: &Service,
        cluster: &ClusterEvidence,
        now: Time,
    ) -> Option<ServiceEvidence> {
        let outlook = self.outlook(service);
        let mut evidence = ServiceEvidence {
            is_predicted: outlook.is_some(),
            weak_point: outlook.and_then(|outlook| outlook.weak_point.clone()),
            exceptions: outlook.map(|outlook| outlook.exceptions.clone()).unwrap_or_default(),
            standbys: self.judge_standbys(service, now),
            owner: outlook.and(service.owner.as_ref()).map(|node| self.judge(service, node, now)),
            skips_fencing: configured.skips_fencing,
            misses_hanging_owner: configured.skips_fencing && !detects_hanging_owner(configured),
            ..ServiceEvidence::default()
        };
        // Only the answer's standby needs more than its problems, and the status of a large cluster stays small.
        let successor = evidence.successor().map(|trial| trial.node.clone());
        for trial in
            evidence.standbys.iter_mut().chain(&mut evidence.owner).filter(|it| Some(&it.node) != successor.as_ref())
        {
            trial.checks.retain(|check| check.state.is_problem() || check.code == CheckCode::Whole);
        }
        let has_all =
            |owner| evidence.successor().is_some() && (configured.skips_fencing || cluster.fences(owner).is_some());
        let is_answered = evidence.weak_point.is_some()
            || evidence.failed_everywhere().is_some()
            || (evidence.is_predicted && service.owner.as_ref().is_none_or(has_all));
        let grace_ms = GRACE_MS + 1000 * self.services.len() as u64;
        let tracked = self.services.get_mut(&service.name)?;
        let is_incomplete = service.state == ServiceState::Started && !is_answered;
        tracked.incomplete_since = tracked.incomplete_since.or(Some(now)).filter(|_| is_incomplete);
        evidence.is_overdue = tracked.incomplete_since.is_some_and(|since| {
            now.since_ms(since) > grace_ms || (successor.is_none() && evidence.unfinished().is_some())
        });
        // A daemon that has just joined has missed the beginning.
        let begun = service
            .last_transition
            .filter(|_| !self.has_begun && service.state != ServiceState::Started && !service.copies);
        let is_unserved = service.is_enabled() && !service.is_served();
        tracked.unserved_since = tracked.unserved_since.or(begun).or(Some(now)).filter(|_| is_unserved);
        evidence.unserved_since = tracked.unserved_since;
        evidence.limit_ms =
            if is_unserved && service.owner.is_some() { limit_ms(configured) } else { UNSERVED_LIMIT_MS };
        Some(evidence)
    }
}

/// A service that no standby can start keeps those down that need it and fail together with it.
fn mark_stranded_dependents(status: &mut ClusterStatus, conf: &Conf) {
    let is_stranded = |it: &&ServiceStatus| it.evidence.as_ref().is_some_and(|it| it.failed_everywhere().is_some());
    let mut open =
        Vec::from_iter(status.services.iter().filter(is_stranded).map(|it| (it.name.clone(), it.owner.clone())));
    while let Some((needed, owner)) = open.pop() {
        let dependents = conf.dependents(&needed);
        for service in status.services.iter_mut().filter(|it| it.owner == owner && dependents.contains(&it.name)) {
            if let Some(evidence) = service.evidence.as_mut().filter(|it| it.failed_everywhere().is_none()) {
                evidence.stranded_dependency = Some(needed.clone());
                open.push((service.name.clone(), owner.clone()));
            }
        }
    }
}

fn without_prediction(evidence: ServiceEvidence) -> ServiceEvidence {
    ServiceEvidence { is_predicted: false, weak_point: None, exceptions: Vec::new(), ..evidence }
}

/// Timeouts in cluster.conf show that a start or stop is expected to take long.
fn limit_ms(service: &Service) -> u64 {
    let actions = start_order::start_order(service).into_iter().flat_map(|resource| &resource.actions);
    let timeouts = actions.filter(|it| matches!(it.name.as_str(), "start" | "stop")).filter_map(|it| it.timeout_ms);
    timeouts.fold(0, u64::saturating_add).max(UNSERVED_LIMIT_MS)
}
