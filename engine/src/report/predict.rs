//! Predicts the result of a failure, a request or a configuration: it copies the shared state, applies the assumption
//! to the copy, and runs the policy until nothing changes. Every decision is checked against the law; agents and
//! fence devices succeed at once, unless they are known to fail.
//!
//! It uses the same functions as the engine itself. Only the prediction is returned.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::attributes::{AttributeChange, Scope, score_name};
use model::conf::types::Conf;
use model::ids::{NodeId, NodeName, RequestId, ResourceName, ServiceName, Time};
use model::placement::why::{Assumption, PredictedChange, Prediction};
use model::rhel6_text::{ResultCode, ServiceState};
use model::sentence;
use model::sentence::Text;
use model::status::{
    Answer, Command, Fact, FactKind, FactSeverity, Failure, Reason, Refusal, Request, Subject, with_cause,
};

use crate::engine::decisions::vetoed;
use crate::engine::{Engine, JoinedState};
use crate::event::LeftReason;
use crate::fold::step::FoldEffects;
use crate::law::Proposal;
use crate::message::{Decision, DecisionMessage, Hello, Rejoin, Report, ReportOutcome};
use crate::policy::agenda::ServiceQueue;
use crate::policy::plan::{LocalInputs, LossDetection, PendingDecisions};
use crate::policy::{make_plan, rebalance};
use crate::report::fence_faults::{FenceFaults, FencingProgress, SilentMethods, faults_after_loss};
use crate::state::address_record::{AddressReport, OutsideHolder, ProbeVerdict};
use crate::state::copies::{CopyState, PreparationStep};
use crate::state::copy_tasks::CopyTask;
use crate::state::record::ServiceRecord;
use crate::state::replicated::{Member, ReplicatedState, node_name};
use crate::types::{Claim, ConfText, ViewTag};

/// After this many rounds, assume that the policy is looping: stop and show the steps so far.
const ROUNDS_MAX: usize = 200;

/// How far to look ahead for purely time-driven changes, such as fencing delays.
const HORIZON_MS: u64 = 120_000;

/// What the checks of the members have found. The engine's decisions never depend on it.
#[derive(Debug, Clone, Default)]
pub struct KnownFaults {
    pub silent: SilentMethods,
    /// The starts that are expected to fail, each with the cause.
    pub starts: BTreeMap<(ServiceName, NodeName), Text>,
}

impl Engine {
    /// Predicts what would happen if `assumption` came true now, and all agents and devices worked.
    pub fn predict(&self, now: Time, assumption: &Assumption) -> Prediction {
        self.predict_with(now, assumption, &KnownFaults::default())
    }

    /// Predicts what would happen if `assumption` came true now.
    pub fn predict_with(&self, now: Time, assumption: &Assumption, known: &KnownFaults) -> Prediction {
        let mut simulation = match self.simulation(now) {
            Ok(simulation) => simulation,
            Err(refusal) => return refused(refusal),
        };
        simulation.failing_starts = Some(&known.starts);
        let refusal = match assumption {
            Assumption::Request { command } => simulation.request(self.me, command.clone()),
            Assumption::NodeLost { node } => simulation.lose(node),
            Assumption::ServiceFails { service } => simulation.fail(service).err(),
            Assumption::Conf { text } => simulation.switch(text),
            Assumption::Rebalance => simulation.rebalance(),
        };
        if let Some(refusal) = refusal {
            return refused(refusal);
        }
        let mut faults = self.known_faults(&simulation.conf, &known.silent);
        if let Assumption::NodeLost { node } = assumption {
            faults = faults_after_loss(&simulation.conf, node, &faults);
        }
        simulation.go_on(&faults)
    }

    /// A copy of the state of a quorate member.
    pub(super) fn simulation(&self, now: Time) -> Result<Simulation<'_>, Refusal> {
        let Some(joined) = &self.joined else {
            let text = sentence!("this node has not joined the cluster yet; use another node").into();
            return Err(Refusal { code: ResultCode::TryAgain, text });
        };
        if !self.is_quorate() {
            let text = sentence!("this partition has no quorum; see clustat").into();
            return Err(Refusal { code: ResultCode::NeedsQuorum, text });
        }
        Ok(Simulation::of(joined, self, now))
    }
}

/// After a failed start, a prediction looks only this far ahead, so that it does not show every retry.
const AFTER_FAILED_START_MS: u64 = 500;

/// The OCF exit codes of an error, and of a resource that is not running.
const GENERIC_ERROR: i32 = 1;
const NOT_RUNNING: i32 = 7;

pub(crate) fn refused(refusal: Refusal) -> Prediction {
    Prediction { refused: Some(refusal), steps: Vec::new(), changes: Vec::new() }
}

/// The start or the stop of a service.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum AgentWork {
    Start(ServiceName),
    Stop(ServiceName),
}

impl AgentWork {
    fn of(report: &Report) -> Self {
        let service = report.service.clone();
        if report.outcome == ReportOutcome::Stopped { Self::Stop(service) } else { Self::Start(service) }
    }
}

#[derive(Clone)]
pub(super) struct Simulation<'a> {
    pub(super) state: ReplicatedState,
    pub(super) conf: Arc<Conf>,
    before: &'a JoinedState,
    engine: &'a Engine,
    pub(super) now: Time,
    until: Time,
    losses: BTreeMap<NodeId, LossDetection>,
    pub(super) ring: Vec<NodeId>,
    pub(super) fencing: FencingProgress,
    /// Starts take longer than stops. Otherwise both end at the same moment.
    pub(super) stops_end_first: bool,
    /// The cluster comes to rest while a node that has returned from a split is not ready for services yet.
    pub(super) rejoins_slowly: bool,
    /// This work ends only when nothing else is left to do.
    pub(super) slow_work: BTreeSet<AgentWork>,
    /// The work that has ended since the last loss of nodes.
    pub(super) finished_work: BTreeSet<AgentWork>,
    /// The instances of databases that had diverged when their nodes returned from a split.
    returned_diverged: BTreeSet<(ServiceName, NodeId)>,
    failing_starts: Option<&'a BTreeMap<(ServiceName, NodeName), Text>>,
    steps: Vec<Fact>,
}

impl<'a> Simulation<'a> {
    fn of(joined: &'a JoinedState, engine: &'a Engine, now: Time) -> Self {
        let mut state = joined.state.clone();
        // A configuration that is being activated is applied in any case; it has its own preview.
        state.offer = None;
        Self {
            state,
            conf: Arc::clone(&joined.conf),
            before: joined,
            engine,
            now,
            until: now.plus_ms(HORIZON_MS),
            losses: engine.losses.clone(),
            ring: engine.ring.members.clone(),
            fencing: FencingProgress::default(),
            stops_end_first: false,
            rejoins_slowly: false,
            slow_work: BTreeSet::new(),
            finished_work: BTreeSet::new(),
            returned_diverged: BTreeSet::new(),
            failing_starts: None,
            steps: Vec::new(),
        }
    }

    pub(super) fn change(&mut self, change: impl FnOnce(&mut ReplicatedState, &Conf, &mut FoldEffects)) -> FoldEffects {
        let mut folded = FoldEffects::default();
        change(&mut self.state, &self.conf, &mut folded);
        self.state.note_steps(&self.conf, &mut folded);
        self.steps.append(&mut folded.facts);
        folded
    }

    /// Sends a request for each move of `policy::rebalance`.
    fn rebalance(&mut self) -> Option<Refusal> {
        let state = &self.state;
        let conf = &*self.conf;
        let nodes: Vec<NodeName> = state.lost.keys().map(|id| node_name(conf, *id)).collect();
        let busy = state.services.iter().find(|(_, record)| record.order.is_some());
        let obstacle = match busy {
            _ if state.locked => Some(Reason::Locked.sentence()),
            _ if !nodes.is_empty() => Some(Reason::FencingPending { nodes }.sentence()),
            Some((service, _)) => Some(sentence!("a request for {service} is in progress; try again later", service)),
            None => None,
        };
        if let Some(text) = obstacle {
            return Some(Refusal { code: ResultCode::TryAgain, text: text.into() });
        }
        for (service, to) in rebalance::moves(state, conf, &self.engine.connectivity.members) {
            // A refused request is not among the changes, so it is never sent.
            self.request(self.engine.me, Command::move_to(service, node_name(&self.conf, to)));
        }
        None
    }

    fn request(&mut self, me: NodeId, command: Command) -> Option<Refusal> {
        let request =
            Request { id: RequestId(format!("prediction-{}", self.steps.len())), command, origin: "you".into() };
        let at = self.now;
        let folded = self.change(|state, conf, folded| state.fold_request(at, conf, me, &request, folded));
        folded.answers.into_iter().find_map(|(_, answer)| match answer {
            Answer::Refused(refusal) => Some(refusal),
            Answer::Accepted => None,
        })
    }

    fn lose(&mut self, node: &NodeName) -> Option<Refusal> {
        let id = self.conf.machine(node).map(|node| node.id).filter(|id| self.state.is_held_by(*id));
        let Some(id) = id else {
            let text = sentence!("{node} is not a cluster member", node).into();
            return Some(Refusal { code: ResultCode::Failure, text });
        };
        self.lose_all(&[id]);
        None
    }

    /// The nodes lose power at the same moment.
    pub(super) fn lose_all(&mut self, nodes: &[NodeId]) {
        let at = self.now;
        self.finished_work.clear();
        self.ring.retain(|other| !nodes.contains(other));
        let seen = LossDetection { at, reason: LeftReason::NodeDown, quorum_back: None };
        self.losses.extend(nodes.iter().map(|id| (*id, seen)));
        self.until = at.plus_ms(HORIZON_MS).plus_ms(self.conf.fence_daemon.post_fail_delay_s.saturating_mul(1000));
        self.change(|state, conf, folded| state.fold_membership(at, conf, ViewTag(0), nodes, folded));
    }

    /// A lost node returns from `own_side` of a split, if that had quorum. It stops the services that it does not own.
    pub(super) fn rejoin(&mut self, node: NodeId, member: &Member, own_side: Option<&Self>) {
        let at = self.now;
        let records = || own_side.into_iter().flat_map(|side| side.state.services.iter());
        let running = records().filter(|(_, it)| it.owner == Some(node) && it.state == ServiceState::Started);
        let hello = Hello {
            nonce: 0,
            at,
            view: ViewTag(0),
            incarnation: member.incarnation,
            boot: member.boot.clone(),
            protocol: member.protocol,
            state: None,
            claims: running.map(|(service, _)| (service.clone(), Claim::Full)).collect(),
            instances: BTreeMap::new(),
            conf: Some(self.state.conf.clone()),
            withheld_conf: None,
            intents: None,
            partition: None,
            rejoin: Some(Rejoin::default()),
            is_voter: false,
        };
        for name in self.conf.services_with_database() {
            let database = own_side.and_then(|side| side.state.database(&side.conf, name));
            if database.is_some_and(|it| it.has_diverged(node)) {
                self.returned_diverged.insert((name.clone(), node));
            }
        }
        self.ring.push(node);
        self.losses.remove(&node);
        self.until = at.plus_ms(HORIZON_MS);
        self.change(|state, conf, folded| {
            state.fold_hello(at, conf, node, &hello, folded);
            for (service, _) in records().filter(|(_, record)| record.copies.runs_on(node)) {
                state.fold_copy(at, conf, node, (service, CopyState::Running), folded);
            }
        });
        if self.rejoins_slowly {
            self.settle(&FenceFaults::default());
        }
        let at = self.now;
        self.until = at.plus_ms(HORIZON_MS);
        self.change(|state, conf, folded| state.fold_ready(at, conf, node, member.incarnation, true, folded));
    }

    /// The owner reports that the resource of a drill is not running.
    fn fail(&mut self, service: &ServiceName) -> Result<(), Refusal> {
        let at = self.now;
        let engine = self.engine;
        let (owner, resource) = engine.drill_target(service)?;
        let (Some(member), Some(record)) = (self.state.members.get(&owner), self.state.services.get(service)) else {
            let text = sentence!("{node} is not a cluster member", node = node_name(&self.conf, owner)).into();
            return Err(Refusal { code: ResultCode::Failure, text });
        };
        let failure = Failure {
            at,
            node: node_name(&self.conf, owner),
            resource: resource.name.clone(),
            operation: "monitor".into(),
            code: Some(NOT_RUNNING),
            output: String::new(),
        };
        let outcome = ReportOutcome::CheckFailed { failure };
        let report =
            Report { at, incarnation: member.incarnation, service: service.clone(), epoch: record.epoch, outcome };
        self.change(|state, conf, folded| state.fold_report(conf, owner, &report, folded));
        Ok(())
    }

    /// A configuration becomes active on all members. It is refused here for the same reasons as in the cluster.
    pub(super) fn switch(&mut self, text: &str) -> Option<Refusal> {
        let refuse = |text: Text| Some(Refusal { code: ResultCode::Failure, text });
        let conf = match self.state.accept(&self.conf, text) {
            Ok(conf) => conf,
            Err(why) => return refuse(why.into()),
        };
        let in_force = self.state.conf.version;
        if conf.version <= in_force {
            return refuse(
                sentence!(
                    "version {version} is not newer than the active version {active}",
                    version = conf.version,
                    active = in_force
                )
                .into(),
            );
        }
        let refusal = self.state.refuse_change_without_fencing(&self.conf, &conf);
        if let Some((why, hint)) = refusal.or_else(|| self.engine.costs_quorum(&conf)) {
            return refuse(sentence!("{cause}; {remedy}", cause = why, remedy = hint).into());
        }
        self.steps.push(Fact {
            at: self.now,
            subject: Subject::Cluster,
            severity: FactSeverity::Info,
            kind: FactKind::ConfInForce,
            text: sentence!("Configuration version {version} is active", version = conf.version).into(),
            reason: None,
            detail: None,
        });
        let digest = model::conf::digest(text);
        self.state.conf = ConfText { version: conf.version, digest, text: text.to_owned() };
        let before = std::mem::replace(&mut self.conf, Arc::new(conf));
        let now = self.now;
        self.change(|state, conf, folded| state.fold_conf_in_force(now, &before, conf, folded));
        self.arm_new_watchdogs(&before);
        None
    }

    fn go_on(mut self, faults: &FenceFaults) -> Prediction {
        let before = self.before;
        if self.state.members.is_empty() || !self.engine.count_votes(&self.conf, &self.ring).is_quorate() {
            return self.stop_everything(before);
        }
        self.settle(faults);
        let has_failed = |victim: &&NodeId| self.fencing.failed.iter().any(|(node, _)| node == *victim);
        for name in self.state.lost.keys().filter(has_failed).map(|victim| node_name(&self.conf, *victim)) {
            self.steps.push(Fact {
                at: self.now,
                text: sentence!("No fence method of {name} works, so its services stay down", name).into(),
                subject: Subject::Node(name),
                severity: FactSeverity::Error,
                kind: FactKind::FenceFailed,
                reason: None,
                detail: None,
            });
        }
        let changes = changes(before, &self.state, &self.conf);
        Prediction { refused: None, steps: self.steps, changes }
    }

    /// How long after `since` the members first decided to fence a node.
    pub(super) fn first_fencing_ms(&self, since: &Self) -> u64 {
        let first = self.steps.iter().skip(since.steps.len()).find(|step| step.kind == FactKind::FenceDecided);
        first.map_or(0, |step| step.at.0.saturating_sub(since.now.0))
    }

    /// Runs the policy until nothing changes.
    pub(super) fn settle(&mut self, faults: &FenceFaults) {
        let has_rules = self.conf.services.iter().any(|service| self.conf.has_rules(&service.name));
        let skips_fencing = self.conf.services_without_fencing().next().is_some();
        for _ in 0..ROUNDS_MAX {
            let plan = make_plan(
                &self.state,
                &self.conf,
                &LocalInputs {
                    now: self.now,
                    losses: &self.losses,
                    found_off: &BTreeMap::new(),
                    pending_decisions: &PendingDecisions::default(),
                    ring: &self.ring,
                    service_link_works: self.engine.serves_clients(),
                    reachability: &self.engine.connectivity.members,
                },
                &mut ServiceQueue::everything(),
            );
            let decided = plan.decisions.into_iter().filter(|(decision, reason)| self.decide(decision, reason)).count();
            // Placement rules react to a move when it is decided, long before its agents have finished.
            let mut reported = false;
            if decided == 0 || !has_rules {
                reported = self.report(decided == 0);
                // A failover without fencing is quicker than a fence agent.
                if !(skips_fencing && (decided > 0 || reported)) {
                    reported |= self.report_fences(faults);
                }
            }
            match plan.wake_at.filter(|at| *at <= self.until) {
                _ if decided > 0 || reported => {}
                Some(at) => self.now = at,
                None => break,
            }
        }
    }

    fn message(&self, decision: &Decision, reason: &Reason) -> DecisionMessage {
        DecisionMessage {
            view: ViewTag(0),
            branch: self.state.branch,
            at: self.now,
            joins: self.state.joins,
            decision: decision.clone(),
            reason: reason.clone(),
        }
    }

    pub(super) fn is_lawful(&self, decision: &Decision, reason: &Reason) -> bool {
        let from = self.state.coordinator().unwrap_or(self.engine.me);
        (self.engine.law)(&self.state, &self.conf, Proposal::Decide(from, &self.message(decision, reason))).is_ok()
    }

    pub(super) fn decide(&mut self, decision: &Decision, reason: &Reason) -> bool {
        // As at the delivery: an earlier decision of the same plan may have made the node unsuitable.
        if vetoed(&self.state, &self.conf, decision).is_some() || !self.is_lawful(decision, reason) {
            return false;
        }
        let decide = self.message(decision, reason);
        self.change(|state, conf, folded| state.fold_decide(conf, &decide, folded));
        true
    }

    /// Completes all pending tasks in the state, except fencing. `is_policy_idle`: the last plan has decided nothing.
    fn report(&mut self, is_policy_idle: bool) -> bool {
        let at = self.now;
        // A copy stops with its dependency, however soon that runs again.
        let mut reported = self.report_copies(false);
        self.state.forget_lingering(|_| true);
        let due: Vec<(NodeId, Report)> = self
            .state
            .services
            .iter()
            .filter_map(|(name, record)| {
                let is_held = self.state.database(&self.conf, name).is_some_and(|it| it.holds_resources());
                let outcome = outcome(record.state, record.migration.arriving.is_some()).filter(|_| !is_held)?;
                let owner = record.owner?;
                let failed = (record.state == ServiceState::Starting).then(|| self.failed_start(name, owner));
                let outcome = failed.flatten().unwrap_or(outcome);
                let incarnation = self.state.members.get(&owner)?.incarnation;
                Some((owner, Report { at, incarnation, service: name.clone(), epoch: record.epoch, outcome }))
            })
            .collect();
        let prepared = self.state.services.iter().filter_map(|(name, record)| {
            let preparation = record.copies.next.filter(|it| it.step == PreparationStep::Starting)?;
            let incarnation = self.state.members.get(&preparation.on)?.incarnation;
            let outcome = self.failed_start(name, preparation.on).unwrap_or(ReportOutcome::Started);
            let report = Report { at, incarnation, service: name.clone(), epoch: record.epoch, outcome };
            Some((preparation.on, report))
        });
        let mut due: Vec<(NodeId, Report)> = prepared.chain(due).collect();
        let is_stop = |(_, report): &(NodeId, Report)| report.outcome == ReportOutcome::Stopped;
        if self.stops_end_first && (reported || due.iter().any(is_stop)) {
            due.retain(is_stop);
        }
        let (slow, quick) = due.into_iter().partition(|(_, report)| self.slow_work.contains(&AgentWork::of(report)));
        reported |= self.finish_work(quick);
        reported |= self.report_addresses();
        reported |= self.report_replicas();
        reported |= self.report_databases();
        let ReplicatedState { leftovers, services, .. } = &mut self.state;
        let known = leftovers.len();
        let stays = |record: &ServiceRecord| record.frozen || record.state != ServiceState::Started;
        leftovers.retain(|service, _| services.get(service).is_some_and(stays));
        reported |= leftovers.len() != known;
        reported || (is_policy_idle && (self.finish_work(slow) || self.report_copies(true)))
    }

    fn failed_start(&self, service: &ServiceName, on: NodeId) -> Option<ReportOutcome> {
        let starts = self.failing_starts.filter(|starts| !starts.is_empty())?;
        let node = node_name(&self.conf, on);
        let cause = starts.get(&(service.clone(), node.clone()))?;
        let failure = Failure {
            at: self.now,
            node,
            resource: ResourceName(service.to_string()),
            operation: "start".into(),
            code: Some(GENERIC_ERROR),
            output: with_cause("", cause),
        };
        Some(ReportOutcome::StartFailed { failure })
    }

    fn finish_work(&mut self, reports: Vec<(NodeId, Report)>) -> bool {
        for (owner, report) in &reports {
            if matches!(report.outcome, ReportOutcome::StartFailed { .. }) && self.state.lost.is_empty() {
                self.until = self.until.min(self.now.plus_ms(AFTER_FAILED_START_MS));
            }
            self.change(|state, conf, folded| state.fold_report(conf, *owner, report, folded));
            self.finished_work.insert(AgentWork::of(report));
        }
        !reports.is_empty()
    }

    /// Lets time pass until the node has been lost for this long.
    pub(super) fn wait_since_loss(&mut self, node: NodeId, wait_ms: u64) {
        let since = self.losses.get(&node).map_or(self.now, |loss| loss.at);
        let end = since.plus_ms(wait_ms).max(self.now);
        self.until = self.until.plus_ms(end.since_ms(self.now));
        self.now = end;
    }

    /// Ends the probes of services without fencing: a lost node is silent, unless a member has heard it.
    fn report_addresses(&mut self) -> bool {
        let conf = Arc::clone(&self.conf);
        let mut reported = false;
        for service in conf.services_without_fencing() {
            for node in self.state.members.keys().copied().collect::<Vec<_>>() {
                let record = self.state.services.get(&service.name).filter(|it| self.state.needs_verdicts(it));
                let Some(record) = record.filter(|it| !it.addresses.verdicts.contains_key(&node)) else { continue };
                // It would start the service as the last resort, but serve no client.
                let present = self.engine.replicated().and_then(|state| state.services.get(&service.name));
                let is_cut_off = present.is_some_and(|it| it.addresses.is_cut_off(node, it.owner));
                let report = AddressReport {
                    has_carrier: !record.addresses.lacks_carrier(node) && !is_cut_off,
                    verdict: Some(ProbeVerdict { holder: OutsideHolder::Silent, is_ready: true, is_doubtful: false }),
                    ..AddressReport::default()
                };
                let subject = (&service.name, record.epoch);
                self.change(|state, conf, folded| state.fold_addresses(conf, node, subject, &report, folded));
                reported = true;
            }
        }
        reported
    }

    /// Starts and stops the copies of services with `copies="all"`. A slow start ends only with `ends_slow_work`.
    fn report_copies(&mut self, ends_slow_work: bool) -> bool {
        let at = self.now;
        let conf = Arc::clone(&self.conf);
        let mut reported = false;
        let mut started: BTreeSet<ServiceName> = BTreeSet::new();
        for name in conf.services_with_copies() {
            let start = AgentWork::Start(name.clone());
            // A copy that has waited for another one is not ready at the same moment.
            let has_waited = started.iter().any(|other| conf.dependents(other).contains(name));
            let can_start = !has_waited && (ends_slow_work || !self.slow_work.contains(&start));
            for node in self.state.members.keys().copied().collect::<Vec<_>>() {
                let known = self.state.services.get(name).and_then(|record| record.copies.nodes.get(&node));
                let copy = match (self.state.copy_task(&conf, name, node), known) {
                    (Some(CopyTask::Start), None | Some(CopyState::Starting | CopyState::Stopping)) if can_start => {
                        self.finished_work.insert(start.clone());
                        started.insert(name.clone());
                        CopyState::Running
                    }
                    (None, Some(_)) => CopyState::Stopped,
                    _ => continue,
                };
                self.change(|state, conf, folded| state.fold_copy(at, conf, node, (name, copy), folded));
                reported = true;
            }
        }
        reported
    }

    /// Starts the copies of `<replicated>` resources. An agent that has not given a score yet is assumed to allow the
    /// promotion.
    fn report_replicas(&mut self) -> bool {
        let at = self.now;
        let conf = Arc::clone(&self.conf);
        let mut reported = false;
        for service in conf.services.iter().filter(|service| service.promotes()) {
            for node in self.state.members.keys().copied().collect::<Vec<_>>() {
                if self.state.is_replica_pending(&conf, &service.name, node) {
                    let copy = (&service.name, CopyState::Running);
                    self.change(|state, conf, folded| state.fold_copy(at, conf, node, copy, folded));
                    reported = true;
                }
                for name in service.promoted.iter().map(|instance| score_name(instance)) {
                    if self.state.attribute(&conf, node, &name).is_none() {
                        let change = AttributeChange {
                            scope: Scope::Boot(node_name(&conf, node)),
                            name,
                            value: Some("0".into()),
                        };
                        reported |= self.state.fold_attribute(&conf, &change).is_ok();
                    }
                }
            }
        }
        reported
    }

    /// Saves the rosters of databases, and gives their copies their roles.
    fn report_databases(&mut self) -> bool {
        let at = self.now;
        let conf = Arc::clone(&self.conf);
        let mut reported = false;
        for name in conf.services_with_database() {
            for node in self.state.holders().collect::<Vec<_>>() {
                let Some(view) = self.state.database(&conf, name) else { continue };
                let returns_diverged = self.returned_diverged.contains(&(name.clone(), node));
                let Some(news) = view.predicted_news(node, returns_diverged) else { continue };
                let database = view.database.name.clone();
                self.change(|state, conf, folded| state.fold_database_news(at, conf, node, (&database, news), folded));
                reported = true;
            }
        }
        reported
    }

    /// Without quorum no decisions are made; every running service is stopped.
    fn stop_everything(mut self, before: &JoinedState) -> Prediction {
        let text = sentence!("Quorum Dissolved: all services stop until enough nodes are back").into();
        self.steps.push(Fact {
            at: self.now,
            subject: Subject::Cluster,
            severity: FactSeverity::Warning,
            kind: FactKind::QuorumLost,
            text,
            reason: Some(Reason::NotQuorate),
            detail: None,
        });
        let changes = before
            .state
            .services
            .iter()
            .filter(|(_, record)| record.owner.is_some() || record.state == ServiceState::Started);
        let changes = changes
            .map(|(name, record)| PredictedChange {
                service: name.clone(),
                from: shown(&before.conf, record),
                to: (ServiceState::Stopped, None),
                reason: Reason::NotQuorate,
            })
            .collect();
        Prediction { refused: None, steps: self.steps, changes }
    }
}

pub(crate) fn outcome(state: ServiceState, leaves: bool) -> Option<ReportOutcome> {
    match state {
        ServiceState::Starting => Some(ReportOutcome::Started),
        ServiceState::Migrating if !leaves => Some(ReportOutcome::Started),
        ServiceState::Migrating => Some(ReportOutcome::Migrated),
        ServiceState::Stopping | ServiceState::Recoverable => Some(ReportOutcome::Stopped),
        _ => None,
    }
}

fn changes(before: &JoinedState, after: &ReplicatedState, conf: &Conf) -> Vec<PredictedChange> {
    let old = &before.state.services;
    let known = old.iter().filter_map(|(name, record)| {
        let name = after.renamed.get(name).unwrap_or(name);
        let from = shown(&before.conf, record);
        let change = |to, reason| PredictedChange { service: name.clone(), from: from.clone(), to, reason };
        match after.services.get(name) {
            Some(record) => {
                // The record of a service does not change until its owner is fenced.
                let is_lost = |node: &NodeId| after.lost.contains_key(node) && !before.state.lost.contains_key(node);
                if let Some(owner) = record.owner.filter(|it| is_lost(it) && record.state != ServiceState::Failed) {
                    let reason = Reason::NodeLost { node: node_name(conf, owner) };
                    return Some(change((ServiceState::Recoverable, None), reason));
                }
                let to = shown(conf, record);
                (from != to).then(|| change(to, record.reason.clone()))
            }
            None => Some(change((ServiceState::Uninitialized, None), Reason::Removed)),
        }
    });
    let is_known = |name: &ServiceName| old.contains_key(name) || after.renamed.values().any(|new| new == name);
    let added = after.services.iter().filter(|&(name, _)| !is_known(name)).map(|(name, record)| {
        let from = (ServiceState::Uninitialized, None);
        PredictedChange { service: name.clone(), from, to: shown(conf, record), reason: record.reason.clone() }
    });
    known.chain(added).collect()
}

pub(crate) fn shown(conf: &Conf, record: &ServiceRecord) -> (ServiceState, Option<NodeName>) {
    (record.state, record.owner.map(|owner| node_name(conf, owner)))
}
