//! Keeps the evidence of all members: predictions, trials, and the answers of fence devices. It says which trial is
//! due, and adds the evidence to the status. It runs nothing and has no clock; `driver::evidence` feeds it.

use std::collections::BTreeMap;

use engine::Outlook;
use management::judgement::diagnosis::facts::NodeFacts;
use management::judgement::diagnosis::{hazards, no_heartbeats};
use serde::{Deserialize, Serialize};
use shared::agents::sbd;
use shared::attributes::Values;
use shared::conf::model::{Conf, FenceMethod, Service};
use shared::ids::{ConfVersion, NodeName, ResourceName, ServiceName, Time};
use shared::risks::AcceptedRisk;
use shared::sentence;
use shared::sentence::Text;
use shared::status::{
    CheckCode, CheckState, ClusterEvidence, ClusterStatus, FENCE_PROOF_LIFE_MS, FenceEvidence, FenceState,
    FenceVerdict, Hazard, LastServed, Membership, NodeStatus, NodeTrial, Prober, ServiceEvidence, ServiceStatus,
    UNSERVED_LIMIT_MS,
};
use shared::task_marks::TaskMark;
use shared::text::ServiceState;

use crate::trial::{Needs, Outcome, Role};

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
pub(crate) struct Report {
    pub(crate) at: Time,
    pub(crate) version: ConfVersion,
    pub(crate) is_owner: bool,
    pub(crate) outcome: Outcome,
    /// From a standby.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) served: Option<LastServed>,
}

/// What one member has reported. It ends when its daemon does.
#[derive(Debug, Default)]
pub(crate) struct Member {
    /// Each with the time of its arrival.
    pub(crate) trials: BTreeMap<ServiceName, (Report, Time)>,
    pub(crate) fencing: Vec<FenceEvidence>,
    /// From `hazards::gather`.
    pub(crate) facts: Box<NodeFacts>,
    /// The members that it watches, and whose heartbeats do not arrive.
    pub(crate) unheard: Vec<NodeName>,
}

#[derive(Debug, Default)]
struct Tracked {
    /// Earlier trials were about other resources.
    changed_in: ConfVersion,
    /// The last trial on this node.
    tried: Option<(Role, Time)>,
    /// The resource whose last real start on this node has failed.
    failed_start: Option<ResourceName>,
    /// Its client checks have passed since it last came to this node.
    has_served: bool,
    is_owner: bool,
    /// It came here during a task that still runs, such as a drill.
    is_on_trial: bool,
    /// Since it came here. An open port between two crashes proves nothing.
    has_crashed: bool,
    /// Why it served no client while it last ran on this node.
    failed_check: Option<Text>,
    unserved_since: Option<Time>,
    incomplete_since: Option<Time>,
}

#[derive(Debug, Default)]
pub(crate) struct Ledger {
    pub(crate) members: BTreeMap<NodeName, Member>,
    pub(crate) outlooks: BTreeMap<ServiceName, Outlook>,
    services: BTreeMap<ServiceName, Tracked>,
    /// A status with services has been completed before.
    has_begun: bool,
    has_task: bool,
}

impl Ledger {
    /// Applies a newly activated configuration.
    pub(crate) fn follow(&mut self, before: Option<&Conf>, conf: &Conf) {
        self.services.retain(|name, _| conf.service(name).is_some());
        self.members.values_mut().for_each(|member| member.trials.retain(|name, _| conf.service(name).is_some()));
        for service in &conf.services {
            let tracked = self.services.entry(service.name.clone()).or_default();
            if before.is_some_and(|before| before.service(&service.name) != Some(service)) {
                (tracked.changed_in, tracked.tried, tracked.failed_start) = (conf.version, None, None);
                tracked.failed_check = None;
            }
            tracked.tried.take_if(|_| conf.services.len() <= RETRY_ALL_MAX);
        }
    }

    fn period_ms(&self) -> u64 {
        (PERIOD_PER_SERVICE_MS * self.services.len() as u64).clamp(PERIOD_MIN_MS, PERIOD_MAX_MS)
    }

    fn outlook(&self, service: &ServiceStatus) -> Option<&Outlook> {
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

    /// All nodes that can take over the service, best first.
    pub(crate) fn candidates(&self, service: &ServiceStatus) -> &[NodeName] {
        self.outlook(service).map_or(&[], |outlook| &outlook.standbys)
    }

    pub(crate) fn standbys(&self, service: &ServiceStatus) -> impl Iterator<Item = &NodeName> + use<'_> {
        self.candidates(service).iter().take(STANDBYS_MAX)
    }

    pub(crate) fn report(&self, service: &ServiceStatus, node: &NodeName, now: Time) -> Option<&Report> {
        let (report, arrived) = self.members.get(node)?.trials.get(&service.name)?;
        let is_valid = report.version >= self.services.get(&service.name)?.changed_in
            && report.is_owner == (service.owner.as_ref() == Some(node))
            && now.since_ms(*arrived) <= LIFE_PERIODS * self.period_ms();
        is_valid.then_some(report)
    }

    fn of_owner(&self, service: &ServiceStatus, now: Time) -> Option<&Outcome> {
        Some(&self.report(service, service.owner.as_ref()?, now)?.outcome)
    }

    /// The trial on a node, compared with that on the owner.
    pub(crate) fn judge(&self, service: &ServiceStatus, node: &NodeName, now: Time) -> NodeTrial {
        let report = self.report(service, node, now);
        let checks = report.map(|it| it.outcome.results(node, self.of_owner(service, now))).unwrap_or_default();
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
            return Role::Standby(self.of_owner(service, now).map_or_else(Needs::default, |it| it.needs_of(me)));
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

    pub(crate) fn note_attempt(&mut self, service: &ServiceName, role: Role, now: Time) {
        if let Some(tracked) = self.services.get_mut(service) {
            tracked.tried = Some((role, now));
        }
    }

    pub(crate) fn note_start(&mut self, service: &ServiceName, resource: &ResourceName, has_failed: bool) {
        let Some(tracked) = self.services.get_mut(service) else { return };
        if has_failed {
            (tracked.failed_start, tracked.tried) = (Some(resource.clone()), None);
        } else {
            tracked.failed_start.take_if(|failed| failed == resource);
        }
    }

    /// A real start that has failed on this standby outweighs a trial that finds nothing. Once a trial has found a cause,
    /// trials also show its repair.
    pub(crate) fn failed_start(&mut self, service: &ServiceStatus, me: &NodeName, now: Time) -> Option<Text> {
        let is_explained = self
            .judge(service, me, now)
            .problems()
            .any(|it| it.state == CheckState::Failed && it.code != CheckCode::LastStart);
        let failed = &mut self.services.get_mut(&service.name)?.failed_start;
        let resource = failed.as_ref()?;
        let text =
            Text::from(sentence!("the last start of {resource} there failed; a relocation tries it again", resource));
        failed.take_if(|_| service.owner.as_ref() == Some(me) || is_explained);
        failed.is_some().then_some(text)
    }

    /// The same for a start after which clients got no good answer, as in a drill.
    pub(crate) fn failed_run(
        &mut self,
        status: &ClusterStatus,
        service: &ServiceStatus,
        me: &NodeName,
        now: Time,
    ) -> Option<Text> {
        if service.owner.as_ref() == Some(me) {
            return None;
        }
        let is_open = |key: String| status.evidence.iter().flat_map(|it| &it.accepted).all(|risk| risk.key != key);
        let is_explained = self
            .judge(service, me, now)
            .problems()
            .any(|it| it.code != CheckCode::LastStart && is_open(it.key(&service.name)));
        let failed = &mut self.services.get_mut(&service.name)?.failed_check;
        failed.take_if(|_| is_explained);
        failed.clone()
    }

    /// A server can start, and crash before a client check has a result.
    pub(crate) fn note_crash(&mut self, service: &ServiceName, resource: &ResourceName) {
        if let Some(tracked) =
            self.services.get_mut(service).filter(|it| it.is_on_trial || (it.is_owner && !it.has_served))
        {
            tracked.has_crashed = true;
            let text = sentence!("{resource} failed right after its last start there", resource);
            tracked.failed_check = Some(text.into());
        }
    }

    fn note_run(&mut self, service: &ServiceStatus, is_owner: bool) {
        let Some(tracked) = self.services.get_mut(&service.name) else { return };
        tracked.is_on_trial = is_owner && self.has_task && (tracked.is_on_trial || !tracked.is_owner);
        (tracked.is_owner, tracked.has_crashed) = (is_owner, tracked.has_crashed && tracked.is_on_trial);
        tracked.has_served = is_owner && !tracked.has_crashed && (tracked.has_served || service.is_served());
        let failed = service.checks.iter().find(|check| check.state.is_failed());
        if tracked.has_served || !service.is_enabled() || service.database.is_some() {
            tracked.failed_check = None;
        } else if let Some(check) =
            failed.filter(|_| is_owner && service.state == ServiceState::Started && !service.frozen)
        {
            let text = sentence!("the client check {name} never passed when it last ran there", name = check.name);
            tracked.failed_check = Some(text.into());
        }
    }

    /// Whether the mere passing of time can change the health.
    pub(crate) fn is_waiting(&self) -> bool {
        self.has_task || self.services.values().any(|it| it.unserved_since.or(it.incomplete_since).is_some())
    }

    /// Adds the evidence to a status that has the results of its client checks.
    pub(crate) fn complete(&mut self, status: &mut ClusterStatus, conf: &Conf, attributes: &Values) {
        let (accepted, tasks) = (AcceptedRisk::all(attributes, status.at), TaskMark::all(attributes, status.at));
        self.has_task = tasks.iter().any(|task| task.is_running);
        let unprotected = conf.nodes.iter().filter(|node| conf.nodes.len() > 1 && node.methods.is_empty());
        let unprotected = unprotected.map(|node| node.name.clone()).collect();
        let mut cluster =
            ClusterEvidence { unprotected, fencing: Vec::new(), accepted, tasks, hazards: self.hazards(conf) };
        for node in status.nodes.iter().filter(|node| node.member == Membership::Member) {
            let methods = conf.node(&node.name).into_iter().flat_map(|node| &node.methods);
            cluster.fencing.extend(methods.filter_map(|method| self.of_method(node, method, status.at)));
        }
        let me = conf.node_by_id(status.local).map(|node| &node.name);
        for service in &mut status.services {
            self.note_run(service, service.owner.as_ref() == me);
            let evidence = conf.service(&service.name).and_then(|it| self.of_service(service, it, &cluster, status.at));
            service.evidence = evidence.filter(|_| service.is_enabled()).map(Box::new);
        }
        self.has_begun |= !status.services.is_empty();
        status.evidence = Some(Box::new(cluster));
    }

    fn hazards(&self, conf: &Conf) -> Vec<Hazard> {
        let mut all =
            hazards(&Vec::from_iter(self.members.iter().map(|(node, member)| (node.clone(), &*member.facts))));
        let port = shared::fast_detection::heartbeat_port(conf).unwrap_or_default();
        for (node, member) in &self.members {
            // Members of earlier releases may send none.
            let unheard = member.unheard.iter().find(|other| self.members.contains_key(*other));
            all.extend(unheard.map(|other| no_heartbeats(node, other, port)));
        }
        all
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
        let (node, devices) = (node.name.clone(), method.device_list());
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
            standbys: self.standbys(service).map(|node| self.judge(service, node, now)).collect(),
            owner: outlook.and(service.owner.as_ref()).map(|node| self.judge(service, node, now)),
            ..ServiceEvidence::default()
        };
        // Only the answer's standby needs more than its problems, and the status of a large cluster stays small.
        let successor = evidence.successor().map(|trial| trial.node.clone());
        for trial in
            evidence.standbys.iter_mut().chain(&mut evidence.owner).filter(|it| Some(&it.node) != successor.as_ref())
        {
            trial.checks.retain(|check| check.state.is_problem() || check.code == CheckCode::Whole);
        }
        let has_all = |owner| evidence.successor().is_some() && cluster.fences(owner).is_some();
        let is_answered = evidence.weak_point.is_some()
            || evidence.failed_everywhere().is_some()
            || (evidence.is_predicted && service.owner.as_ref().is_none_or(has_all));
        let grace_ms = GRACE_MS + 1000 * self.services.len() as u64;
        let tracked = self.services.get_mut(&service.name)?;
        // A service that starts nowhere says nothing about this node, and copies have their own evidence.
        let is_down = matches!(service.state, ServiceState::Stopped | ServiceState::Failed | ServiceState::Disabled);
        tracked.failed_start.take_if(|_| (is_down && service.request.is_none()) || service.database.is_some());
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

/// Timeouts in cluster.conf show that a start or stop is expected to take long.
fn limit_ms(service: &Service) -> u64 {
    let actions = shared::tree::start_order(service).into_iter().flat_map(|resource| &resource.actions);
    let timeouts = actions.filter(|it| matches!(it.name.as_str(), "start" | "stop")).filter_map(|it| it.timeout_ms);
    timeouts.fold(0, u64::saturating_add).max(UNSERVED_LIMIT_MS)
}
