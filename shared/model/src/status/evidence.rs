//! The evidence that services would survive a failure. rgmanager adds it to the status that the engine creates, and
//! health judges it. No decision of the engine depends on it.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    AlarmKind, CheckCode, CheckResult, CheckState, ClientCheckState, ClusterStatus, Fault, ServiceStatus, WeakPoint,
};
use crate::ids::{NodeName, ServiceName, Time};
use crate::rhel6_text::ServiceState;
use crate::sentence;
use crate::sentence::{Sentence, Text};
use crate::status::risks::AcceptedRisk;
use crate::status::task_marks::TaskMark;

/// How long an enabled service may be unavailable for a planned start, stop or move, unless its timeouts are longer.
pub const UNSERVED_LIMIT_MS: u64 = 120_000;

/// The evidence that concerns all services.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ClusterEvidence {
    /// Nodes that have no fence method although other nodes would have to fence them.
    pub unprotected: Vec<NodeName>,
    /// The fence methods of the members that have evidence.
    pub fencing: Vec<FenceEvidence>,
    pub accepted: Vec<AcceptedRisk>,
    /// The tasks that hold a claim, or have stopped and left something behind.
    pub tasks: Vec<TaskMark>,
    pub hazards: Vec<Hazard>,
    /// The virtual machines whose watchdogs the cluster relies on without a hypervisor.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub pausing_watchdogs: Vec<NodeName>,
    /// There are services, and none of them waits for fencing.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub needs_no_fencing: bool,
    /// How long one of two nodes waits for the other before it starts the services without fencing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start_alone_ms: Option<u64>,
}

/// A state of a member that stops nothing now, but will at its next boot or failure.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Hazard {
    /// That of its cause in the diagnosis.
    pub code: String,
    pub node: NodeName,
    /// The unit or path that it is about, or else empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub object: Option<String>,
    pub problem: Text,
    pub advice: Text,
}

/// What is known about one fence method.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FenceEvidence {
    pub node: NodeName,
    pub method: String,
    /// Names, separated by commas.
    pub devices: String,
    pub state: FenceState,
    /// The node that has queried or used the devices.
    pub by: Option<NodeName>,
    pub at: Option<Time>,
    /// The duration of the query.
    pub took_ms: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum FenceState {
    Answered,
    /// A watchdog, or SBD.
    Armed,
    /// It cannot be queried, and its last use has worked.
    Used,
    /// Two queries in a row have failed.
    Silent,
    /// A query is due or is being repeated. Also the states of later releases.
    #[serde(other)]
    Unknown,
}

/// The evidence for one service.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ServiceEvidence {
    /// Since when it is enabled and not served.
    pub unserved_since: Option<Time>,
    /// How long that may last.
    pub limit_ms: u64,
    /// The engine has predicted the loss of its present node.
    pub is_predicted: bool,
    /// Set if it would stay down then.
    pub weak_point: Option<WeakPoint>,
    /// The ways of losing that node after which it would stay down all the same.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub exceptions: Vec<Fault>,
    /// The nodes that would take it over, best first.
    pub standbys: Vec<NodeTrial>,
    /// The trial on its owner, which includes the files on its storage.
    pub owner: Option<NodeTrial>,
    /// Evidence has been missing for longer than a start or a change explains.
    pub is_overdue: bool,
    /// It has `require_fencing="0"`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub skips_fencing: bool,
    /// It skips fencing, and has no client check that would reveal an owner that hangs while its kernel answers.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub misses_hanging_owner: bool,
    /// A service on the same node that this one needs, and that no standby can take over.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stranded_dependency: Option<ServiceName>,
}

/// The result of trying the start of a service on a node, without starting it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeTrial {
    pub node: NodeName,
    /// `None`: there is no valid result.
    pub at: Option<Time>,
    /// Why it failed.
    pub fault: Option<Text>,
    /// The real start would fail for certain.
    pub is_certain: bool,
    /// The most serious first. `fault` and `is_certain` repeat the first one that has failed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<CheckResult>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub served: Option<LastServed>,
}

/// When a node last ran a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LastServed {
    pub at: Time,
    /// It had client checks, and they passed.
    pub had_clients: bool,
}

impl NodeTrial {
    /// Its checks. Earlier releases report only a fault.
    pub fn results(&self) -> Vec<CheckResult> {
        let Some(fault) = self.fault.as_ref().filter(|_| self.checks.is_empty()) else { return self.checks.clone() };
        let only = CheckResult::new(CheckCode::Other, &self.node, fault);
        vec![CheckResult { subject: String::new(), is_certain: self.is_certain, ..only }]
    }

    pub fn problems(&self) -> impl Iterator<Item = CheckResult> + use<> {
        self.results().into_iter().filter(|check| check.state.is_problem())
    }
}

impl Hazard {
    pub fn check(&self) -> CheckResult {
        let Self { code, node, object, problem, advice } = self;
        let object = object.clone().unwrap_or_default();
        // An accepted risk is stored under this name.
        let subject = if object.is_empty() { format!("{code}/{node}") } else { format!("{code}/{node}/{object}") };
        CheckResult { subject, advice: Some(advice.clone()), ..CheckResult::new(CheckCode::named(code), node, problem) }
    }
}

impl FenceEvidence {
    pub fn check(&self) -> CheckResult {
        let Self { node, method, devices, by, .. } = self;
        let by = by.as_ref().unwrap_or(node);
        let (state, text) = match self.state {
            FenceState::Answered => (CheckState::Passed, sentence!("{devices} answered {by}", devices, by)),
            FenceState::Armed => (CheckState::Passed, sentence!("{devices} is armed on {node}", devices, node)),
            FenceState::Used => (CheckState::Passed, sentence!("{devices} has fenced {node} before", devices, node)),
            FenceState::Silent => {
                (CheckState::Failed, sentence!("{devices} does not answer {by}, or rejects the login", devices, by))
            }
            FenceState::Unknown => (CheckState::NotChecked, sentence!("no fence device of {node} has answered", node)),
        };
        CheckResult {
            subject: format!("{node}/{method}"),
            state,
            ..CheckResult::new(CheckCode::FenceDevice, node, text)
        }
    }

    pub fn works(&self) -> bool {
        matches!(self.state, FenceState::Answered | FenceState::Armed | FenceState::Used)
    }
}

impl ClusterEvidence {
    /// The first method that is known to work.
    pub fn fences(&self, node: &NodeName) -> Option<&FenceEvidence> {
        self.fencing.iter().find(|method| method.node == *node && method.works())
    }

    /// Why the fencing of a node can leave it running.
    pub fn unsafe_fencing(&self, node: &NodeName) -> Option<CheckResult> {
        let code = CheckCode::UnsafeFencing.row().name;
        self.hazards.iter().find(|hazard| hazard.node == *node && hazard.code == code).map(Hazard::check)
    }

    pub fn silent_method(&self, node: &NodeName) -> Option<&FenceEvidence> {
        self.fencing.iter().find(|method| method.node == *node && method.state == FenceState::Silent)
    }

    /// A silent method of a node that has no working one.
    pub fn fails_to_fence(&self, node: &NodeName) -> Option<&FenceEvidence> {
        self.silent_method(node).filter(|_| self.fences(node).is_none())
    }
}

impl ServiceEvidence {
    /// The best standby whose trial has passed.
    pub fn successor(&self) -> Option<&NodeTrial> {
        self.standbys.iter().find(|trial| trial.at.is_some() && trial.fault.is_none())
    }

    /// Why a trial on a standby has ended without a result.
    pub fn unfinished(&self) -> Option<&CheckResult> {
        self.standbys.iter().flat_map(|trial| &trial.checks).find(|check| check.code == CheckCode::Whole)
    }

    /// The owner rejects settings that the standby could not test. They may be on the storage of the service.
    pub fn moving_fault(&self) -> Option<CheckResult> {
        let is_of_settings = |check: &CheckResult| check.code == CheckCode::Configuration;
        let is_tested = self.successor()?.checks.iter().any(|it| is_of_settings(it) && it.state == CheckState::Passed);
        self.owner.as_ref()?.problems().find(is_of_settings).filter(|_| !is_tested)
    }

    /// Why no standby can take over: the trials have failed on all of them, or the fault moves with the service.
    pub fn failed_everywhere(&self) -> Option<Sentence> {
        let of_dependency =
            |name: &ServiceName| sentence!("no other node can start {name}, which it needs", name = name.bare());
        self.failed_on_all_standbys().or_else(|| self.stranded_dependency.as_ref().map(of_dependency))
    }

    fn failed_on_all_standbys(&self) -> Option<Sentence> {
        if let Some(fault) = self.moving_fault() {
            return Some(failed_trial(&fault.node, &fault.text));
        }
        let first = self.standbys.first().filter(|_| self.standbys.iter().all(|trial| trial.fault.is_some()))?;
        Some(failed_trial(&first.node, first.fault.as_ref()?))
    }
}

impl ClusterStatus {
    /// Whether there are services, and none of them waits for fencing.
    pub fn needs_no_fencing(&self) -> bool {
        self.evidence.as_ref().is_some_and(|evidence| evidence.needs_no_fencing)
    }

    /// Whether one of two nodes has booted without the other, and runs the services that need no fencing.
    pub fn has_started_alone(&self) -> bool {
        let can_start_alone = self.evidence.as_ref().is_some_and(|evidence| evidence.start_alone_ms.is_some());
        let is_alone = self.nodes.iter().filter(|node| node.online).count() == 1;
        can_start_alone && is_alone && !self.quorum.quorate && self.phase == super::Phase::Member
    }

    /// The starts that the readiness checks expect to fail, each with the cause. A planned move is attempted despite
    /// a doubt, so `only_certain` leaves those out.
    pub fn failing_starts(&self, only_certain: bool) -> BTreeMap<(ServiceName, NodeName), Text> {
        let mut all = BTreeMap::new();
        for service in &self.services {
            let Some(evidence) = &service.evidence else { continue };
            if let Some(why) = evidence.failed_on_all_standbys().filter(|_| !only_certain) {
                let others = self.nodes.iter().filter(|node| service.owner.as_ref() != Some(&node.name));
                all.extend(others.map(|node| ((service.name.clone(), node.name.clone()), Text::from(&why))));
            }
            for trial in evidence.standbys.iter().filter(|trial| trial.is_certain || !only_certain) {
                all.extend(trial.fault.clone().map(|fault| ((service.name.clone(), trial.node.clone()), fault)));
            }
        }
        all
    }

    /// The checks of the standby that would get the service, with the files in which it differs.
    pub fn checks_of_successor(&self, service: &ServiceStatus) -> Vec<CheckResult> {
        let Some(trial) = service.evidence.as_ref().and_then(|evidence| evidence.successor()) else {
            return Vec::new();
        };
        // The owner reports a change that it holds back.
        let nodes = [&trial.node].into_iter().chain(&service.owner).filter_map(|name| self.node(name));
        let alarms = nodes.flat_map(|node| &node.alarms).filter(|alarm| alarm.kind == AlarmKind::Files);
        let own = alarms.filter(|alarm| alarm.service.as_ref() == Some(&service.name));
        let files = own.map(|alarm| CheckResult::new(CheckCode::Files, &trial.node, &alarm.cause));
        trial.results().into_iter().chain(files).collect()
    }

    /// What the checks leave open about the recovery of a service, as clauses that follow "unless".
    pub fn doubts(&self, service: &ServiceStatus) -> Vec<Sentence> {
        let evidence = service.evidence.as_ref().filter(|evidence| evidence.moving_fault().is_none());
        let Some((evidence, trial)) = evidence.and_then(|it| Some((it, it.successor()?))) else { return Vec::new() };
        let mut all = Vec::new();
        let is_unfenced = |node: &&NodeName| self.evidence.as_ref().is_none_or(|it| it.fences(node).is_none());
        if let Some(node) = service.owner.as_ref().filter(|_| evidence.misses_hanging_owner).filter(is_unfenced) {
            all.push(sentence!(
                "{node} hangs while its kernel still responds on the network, which only a client check can detect",
                node
            ));
        }
        let may_pause = |node: &&NodeName| self.evidence.as_ref().is_some_and(|it| it.pausing_watchdogs.contains(node));
        if let Some(node) = service.owner.as_ref().filter(|_| !evidence.skips_fencing).filter(may_pause) {
            all.push(sentence!("{node} is only paused, and resumes after the failover", node));
        }
        // A failover goes to the best standby whatever its checks say, and continues only if the start fails there.
        for NodeTrial { node, .. } in evidence.standbys.iter().take_while(|it| it.node != trial.node) {
            all.push(sentence!("it starts on {node}, whose readiness checks have not passed", node));
        }
        if let Some(CheckResult { node, .. }) = evidence.owner.iter().flat_map(NodeTrial::problems).next() {
            all.push(sentence!("the fault on {node} moves with it", node));
        }
        let differs = |check: &CheckResult| check.state == CheckState::Differs || check.code == CheckCode::FilesPending;
        if self.checks_of_successor(service).iter().any(differs) {
            all.push(sentence!("a configuration difference on {node} causes a failure", node = trial.node));
        }
        all
    }
}

pub fn failed_trial(node: &NodeName, fault: &Text) -> Sentence {
    sentence!("a check on {node} failed: {fault}", node, fault)
}

impl ServiceStatus {
    /// Whether it runs, and its client checks pass. A frozen service needs no result of them.
    pub fn is_served(&self) -> bool {
        let waits = |state| state == ClientCheckState::Waiting && !self.frozen;
        matches!(self.state, ServiceState::Started | ServiceState::Checking | ServiceState::Migrating)
            && self.address_fault != Some(super::AddressFault::Stranger)
            && !self.checks.iter().any(|check| check.state.is_failed() || waits(check.state))
    }

    /// Whether it is enabled and has `require_fencing="0"`.
    pub fn skips_fencing(&self) -> bool {
        self.evidence.as_ref().is_some_and(|evidence| evidence.skips_fencing)
    }

    /// The node that is cut off from the cluster, and still answers for the addresses of the service.
    pub fn cut_off_owner(&self) -> Option<&NodeName> {
        match &self.waits_for {
            Some(super::Reason::WithoutFencing { node, why: super::AddressReason::StillAnswers }) => Some(node),
            _ => None,
        }
    }

    /// Whether it is meant to run.
    pub fn is_enabled(&self) -> bool {
        self.state != ServiceState::Disabled && self.reason != super::Reason::NoAutostart
    }
}
