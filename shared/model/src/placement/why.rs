//! Explains the state and placement of a service: all checks that the engine makes before it starts a service, in
//! order, with their results. Used by `clustat --why`, the API and the console.
//!
//! The engine creates these values. `sentence` returns them as data, `text` in English.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::agents::footprint::ServiceConflict;
use crate::ids::{NodeName, ServiceName};
use crate::placement::{NodeRating, RatingLevel};
use crate::rhel6_text::ServiceState;
use crate::sentence;
use crate::sentence::Sentence;
use crate::status::{AddressReason, Command, DatabaseReason, Fact, Failure, Reason, Refusal, RequestStatus};

/// The explanation of one service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Explanation {
    pub service: ServiceName,
    pub state: ServiceState,
    pub owner: Option<NodeName>,
    /// Reason for the state.
    pub reason: Reason,
    /// Checks that apply to the service on any node, in order.
    pub tests: Vec<Test>,
    /// All configured nodes, most preferred first.
    pub nodes: Vec<NodeExplanation>,
    /// Recent moves to nodes that reached more connectivity targets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target_moves: Option<TargetMoves>,
    /// Seconds until a service that failed to start on every node is tried again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_attempt_s: Option<u64>,
    /// What the next step of the service waits for, unless a check says so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waits_for: Option<Sentence>,
}

/// How often a service has moved for its connectivity targets within the window, and the limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TargetMoves {
    pub moves: u32,
    pub allowed: u32,
}

impl Explanation {
    /// The reason for the state. An owner whose daemon restarts has not stopped responding.
    pub fn cause(&self) -> Sentence {
        let awaits_daemon = self.tests.iter().any(|test| matches!(test, Test::AllFenced { awaits_daemon: true, .. }));
        match &self.reason {
            Reason::NodeLost { node: name } if awaits_daemon && self.state == ServiceState::Recoverable => {
                sentence!("rgmanager on {name} is not running; its services are not checked", name)
            }
            reason => self.tests.iter().find_map(Test::cut_off_owner).unwrap_or(reason).sentence(),
        }
    }

    /// All checks of the service.
    pub fn checks(&self) -> Vec<Test> {
        let mut tests = self.tests.clone();
        tests.extend(self.target_moves.map(|TargetMoves { moves, allowed }| Test::TargetMoves { moves, allowed }));
        tests.extend(self.next_attempt_s.map(|seconds| Test::NextAttempt { seconds }));
        tests.extend(self.waits_for.clone().map(|why| Test::Waits { why }));
        tests
    }
}

/// Checks of one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeExplanation {
    pub node: NodeName,
    pub verdict: NodeEligibility,
    pub tests: Vec<Test>,
    /// Set if the service follows connectivity targets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub targets: Option<NodeTargets>,
}

/// Connectivity targets of a service as a node sees them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeTargets {
    /// The node has checked all of them.
    pub known: bool,
    pub lost: Vec<String>,
}

impl NodeExplanation {
    /// All checks of the node.
    pub fn checks(&self) -> Vec<Test> {
        let mut tests = self.tests.clone();
        tests.extend(self.targets.clone().map(|NodeTargets { known, lost }| Test::Targets { known, lost }));
        tests
    }
}

/// Result of the checks of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "verdict", rename_all = "kebab-case")]
#[schemars(rename = "Verdict")]
pub enum NodeEligibility {
    /// The current owner.
    Owner,
    /// Can run the service. Rank 1 is the next choice.
    Candidate {
        rank: u32,
    },
    MayNot,
}

/// Whether a test lets the service run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
#[schemars(rename = "Outcome")]
pub enum TestOutcome {
    Passes,
    Blocks,
    /// For information only.
    Told,
    Unknown,
}

/// The placement rule that a check is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum RuleKind {
    Apart,
    Together,
    After,
    Require,
    Prefer,
    Capacity,
    Promotion,
    Images,
}

/// A check and its result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "test", rename_all = "kebab-case")]
pub enum Test {
    /// Whether this partition has quorum. `None` while corosync counts the votes.
    Quorate {
        quorate: Option<bool>,
        votes: Option<u32>,
        votes_expected: Option<u32>,
    },
    /// Whether all failed nodes are fenced. No service starts before.
    AllFenced {
        waits_for: Vec<NodeName>,
        /// On all of them, only rgmanager is missing, and it may still return.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        awaits_daemon: bool,
    },
    /// Replaces `AllFenced` for a service with `require_fencing="0"`.
    WithoutFencing {
        /// What keeps another node from taking over.
        waits_for: Option<Reason>,
    },
    /// Replaces `Quorate` for such a service on a node that has booted alone.
    StartedAlone,
    /// Whether the service is disabled, by an operator or by `autostart`.
    Enabled {
        disabled: bool,
        autostart: bool,
    },
    Frozen {
        frozen: bool,
    },
    Locked {
        locked: bool,
    },
    /// The request in progress.
    Request {
        request: RequestStatus,
    },
    /// Stopped by an operator, or failed on every node. The service starts again after a membership or configuration
    /// change.
    Parked,
    /// Another member is still running the service.
    Claimed {
        by: NodeName,
    },
    /// The service failed to stop. It cannot start elsewhere until the node is fenced or the service is disabled.
    StopFailed {
        node: NodeName,
    },
    Dependency {
        on: ServiceName,
        started: bool,
    },
    /// Number of recent restarts and the limit (0: no limit).
    Restarts {
        used: u32,
        allowed: u32,
    },
    LastFailure {
        failure: Failure,
    },
    /// Node check: whether the node can run services.
    Member {
        member: bool,
        leaving: bool,
        /// The node is in the corosync membership.
        online: bool,
        /// The node is in standby.
        #[serde(default)]
        standby: bool,
    },
    /// Node check: rating by the failover domain.
    Domain {
        judgement: NodeRating,
    },
    /// Node check: services that cannot share the node with this one because of `exclusive`.
    Exclusive {
        with: Vec<ServiceName>,
        /// A service that needs the same address, disk or files. As a check of the service: it cannot run on any node.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        rival: Option<ServiceConflict>,
    },
    /// No copy of the service's database can be promoted yet.
    Database {
        why: DatabaseReason,
    },
    /// Node check: whether its copy of the database has every acknowledged commit.
    DatabaseCopy {
        is_current: bool,
    },
    /// A placement rule of cluster.conf.
    Rule {
        rule: RuleKind,
        outcome: TestOutcome,
        why: Sentence,
    },
    /// Node check: the service just failed to start there.
    Tried,
    /// Node check: skipped because the service just moved away from the node or failed on it.
    Avoided,
    /// Node check: the node was requested.
    Wanted,
    /// Node check: number of other services. Of equally suitable nodes, the one with the fewest services wins, then
    /// the lowest node ID.
    Load {
        services: u32,
    },
    /// Node check: `NodeExplanation::targets`. Not sent: older releases do not know it.
    #[serde(skip)]
    Targets {
        known: bool,
        lost: Vec<String>,
    },
    /// `Explanation::next_attempt_s`. Not sent.
    #[serde(skip)]
    NextAttempt {
        seconds: u64,
    },
    /// `Explanation::waits_for`. Not sent.
    #[serde(skip)]
    Waits {
        why: Sentence,
    },
    /// `Explanation::target_moves`. Not sent.
    #[serde(skip)]
    TargetMoves {
        moves: u32,
        allowed: u32,
    },
}

impl Test {
    /// The reason that says that the owner is cut off, and still answers.
    fn cut_off_owner(&self) -> Option<&Reason> {
        let Self::WithoutFencing { waits_for } = self else { return None };
        waits_for.as_ref().filter(|it| matches!(it, Reason::WithoutFencing { why: AddressReason::StillAnswers, .. }))
    }

    /// Effect of the check on starting the service.
    pub fn outcome(&self) -> TestOutcome {
        let passes = |holds: bool| if holds { TestOutcome::Passes } else { TestOutcome::Blocks };
        match self {
            Self::Quorate { quorate, .. } => quorate.map_or(TestOutcome::Unknown, passes),
            Self::AllFenced { waits_for, .. } => passes(waits_for.is_empty()),
            Self::WithoutFencing { waits_for } => passes(waits_for.is_none()),
            Self::StartedAlone => TestOutcome::Told,
            Self::Enabled { disabled, .. } => passes(!disabled),
            Self::Frozen { frozen } => passes(!frozen),
            Self::Locked { locked } => passes(!locked),
            Self::Parked | Self::NextAttempt { .. } | Self::Claimed { .. } | Self::StopFailed { .. } | Self::Tried => {
                TestOutcome::Blocks
            }
            Self::Database { .. } => TestOutcome::Blocks,
            Self::Rule { outcome, .. } => *outcome,
            Self::DatabaseCopy { is_current } => passes(*is_current),
            Self::Dependency { started, .. } => passes(*started),
            Self::Member { member, leaving, standby, .. } => passes(*member && !leaving && !standby),
            Self::Domain { judgement } => passes(judgement.level > RatingLevel::Illegal),
            Self::Exclusive { with, .. } => passes(with.is_empty()),
            Self::Request { .. }
            | Self::Restarts { .. }
            | Self::LastFailure { .. }
            | Self::Avoided
            | Self::Wanted
            | Self::Load { .. }
            | Self::Targets { .. }
            | Self::Waits { .. }
            | Self::TargetMoves { .. } => TestOutcome::Told,
        }
    }

    /// Short name of the check.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Quorate { .. } | Self::StartedAlone => "quorate",
            Self::WithoutFencing { .. } => "without fencing",
            Self::AllFenced { .. } => "fencing complete",
            Self::Enabled { .. } => "enabled",
            Self::Frozen { .. } => "not frozen",
            Self::Locked { .. } => "not locked",
            Self::Request { .. } => "request",
            Self::Parked | Self::NextAttempt { .. } => "ready to start",
            Self::Claimed { .. } => "not running elsewhere",
            Self::StopFailed { .. } => "stopped cleanly",
            Self::Dependency { .. } => "dependency",
            Self::Restarts { .. } => "restarts",
            Self::LastFailure { .. } => "last failure",
            Self::Member { .. } => "member",
            Self::Domain { .. } => "failover domain",
            Self::Exclusive { .. } => "exclusive",
            Self::Rule { rule, .. } => match rule {
                RuleKind::Apart => "kept apart",
                RuleKind::Together => "kept together",
                RuleKind::After => "start order",
                RuleKind::Require => "required attribute",
                RuleKind::Prefer => "preferred attribute",
                RuleKind::Capacity => "capacity",
                RuleKind::Promotion => "promotion",
                RuleKind::Images => "images",
            },
            Self::Tried => "no failed start",
            Self::Avoided => "just moved away",
            Self::Wanted => "requested node",
            Self::Database { .. } | Self::DatabaseCopy { .. } => "database",
            Self::Load { .. } => "load",
            Self::Waits { .. } => "next step",
            Self::Targets { .. } => "connectivity",
            Self::TargetMoves { .. } => "moves for targets",
        }
    }

    /// Result of the check and, if it failed, what to do.
    pub fn text(&self) -> String {
        self.sentence().text()
    }

    /// Like `text`, as a translatable sentence.
    pub fn sentence(&self) -> Sentence {
        match self {
            Self::Quorate { quorate, votes, votes_expected } => quorum_check(*quorate, *votes, *votes_expected),
            Self::AllFenced { waits_for, .. } if waits_for.is_empty() => sentence!("no node is waiting to be fenced"),
            Self::AllFenced { waits_for, awaits_daemon: true } => sentence!(
                "rgmanager on {nodes} is not running; the node is fenced only if it does not restart in time",
                nodes = list(waits_for)
            ),
            Self::AllFenced { waits_for, .. } if waits_for.len() > 1 => sentence!(
                "{nodes} stopped responding and must be fenced first (status: fence_tool ls; if the nodes are off, run fence_ack_manual for each)",
                nodes = list(waits_for)
            ),
            Self::AllFenced { waits_for, .. } => sentence!(
                "{nodes} stopped responding and must be fenced first (status: fence_tool ls; if the node is off, run fence_ack_manual)",
                nodes = list(waits_for)
            ),
            Self::WithoutFencing { waits_for: Some(reason) } => reason.sentence(),
            Self::WithoutFencing { waits_for: None } => {
                sentence!(
                    "the service fails over when the node that runs it stops answering on the floating IP address"
                )
            }
            Self::StartedAlone => {
                sentence!("this node started without the other nodes, so the service runs without quorum")
            }
            Self::Enabled { disabled: true, autostart: true } => {
                sentence!("the service is disabled (to enable: clusvcadm -e)")
            }
            Self::Enabled { disabled: true, autostart: false } => {
                sentence!("the service is disabled and autostart is off (to enable: clusvcadm -e)")
            }
            Self::Enabled { disabled: false, autostart: true } => sentence!("the service is enabled"),
            Self::Enabled { disabled: false, autostart: false } => sentence!(
                "the service was enabled manually; autostart is \
                off"
            ),
            Self::Frozen { frozen: true } => sentence!("the service is frozen (to unfreeze: clusvcadm -U)"),
            Self::Frozen { frozen: false } => sentence!("the service is not frozen"),
            Self::Locked { locked: true } => sentence!("all services are locked (to unlock: clusvcadm -u)"),
            Self::Locked { locked: false } => sentence!("services are not locked"),
            Self::Request { request } => {
                sentence!(
                    "a request from {origin} ({verb}) is in progress",
                    verb = request.command.verb(),
                    origin = request.origin
                )
            }
            Self::Parked => sentence!(
                "the service was stopped, or has failed on every node; it starts again when a node joins or \
                     leaves, when the configuration changes, or when you run clusvcadm -e"
            ),
            Self::Waits { why } => why.clone(),
            Self::NextAttempt { seconds } => sentence!(
                "the service failed on every node; the next attempt is in {seconds} s (to start it now: clusvcadm -e)",
                seconds
            ),
            Self::Claimed { by } => {
                sentence!("parts of the service are still running on {by} and must be stopped there first", by)
            }
            Self::StopFailed { node } => sentence!(
                "the service failed to stop on {node}; stop it manually there, then run clusvcadm -d and clusvcadm -e",
                node
            ),
            Self::Dependency { on, started: true } => sentence!("the service depends on {on}, which is running", on),
            Self::Dependency { on, started: false } => {
                sentence!("the service depends on {on}, which is not running", on)
            }
            Self::Restarts { used, allowed: 0 } => sentence!("restarts so far: {used} (no limit)", used),
            Self::Restarts { used, allowed } => sentence!("{used} of {allowed} allowed restarts used", used, allowed),
            Self::LastFailure { failure } => failure.with_node(),
            Self::Member { member: true, leaving: true, .. } => sentence!("is leaving the cluster"),
            Self::Member { member: true, standby: true, .. } => {
                sentence!("is in standby (to end standby: clusvcadm --unstandby)")
            }
            Self::Member { member: true, .. } => sentence!("is a cluster member"),
            Self::Member { member: false, online: true, .. } => {
                sentence!("is online, but rgmanager has not joined or is not running")
            }
            Self::Member { member: false, online: false, .. } => sentence!("is offline"),
            Self::Domain { judgement: NodeRating { level, why } } => {
                let why = why.sentence();
                match level {
                    RatingLevel::Best => sentence!("first choice: {why}", why),
                    RatingLevel::Better => sentence!("second choice: {why}", why),
                    RatingLevel::Good => sentence!("allowed: {why}", why),
                    RatingLevel::Illegal => sentence!("not allowed: {why}", why),
                }
            }
            Self::Exclusive { with, .. } if with.is_empty() => sentence!("no conflict with an exclusive service"),
            Self::Exclusive { rival: Some(rival), .. } if rival.anywhere => {
                sentence!(
                    "this service and {service} both use the same address, disk or server program ({resource})",
                    service = rival.service,
                    resource = rival.resource
                )
            }
            Self::Exclusive { rival: Some(rival), .. } => {
                sentence!(
                    "{service} runs on this node, and the two services cannot share a node because they use \
                         the same files ({resource})",
                    service = rival.service,
                    resource = rival.resource
                )
            }
            Self::Exclusive { with, rival: None } => {
                sentence!(
                    "an exclusive service cannot share a node, and this node already runs {services}",
                    services = list(with)
                )
            }
            Self::Rule { why, .. } => why.clone(),
            Self::Tried => sentence!("the service just failed to start on this node"),
            Self::Avoided => {
                sentence!("the service has just moved away from this node, so this node is now the last choice")
            }
            Self::Wanted => sentence!("this node was requested or chosen for the next start of the service"),
            Self::Database { why } if why.has_no_data() => sentence!(
                "{why} (bring the data back, restore PostgreSQL with ccs --restoredatabase, or run clusvcadm --start-empty)",
                why = why.sentence()
            ),
            Self::Database { why } => why.sentence(),
            Self::DatabaseCopy { is_current: true } => sentence!("has an up-to-date instance of the database"),
            Self::DatabaseCopy { is_current: false } => sentence!("has no up-to-date instance of the database"),
            Self::Load { services: 1 } => sentence!("runs 1 other service"),
            Self::Load { services } => sentence!("runs {services} other services", services),
            Self::Targets { known: false, .. } => sentence!("has not checked all connectivity targets yet"),
            Self::Targets { lost, .. } if lost.is_empty() => sentence!("reaches all connectivity targets"),
            Self::Targets { lost, .. } => sentence!("does not reach {targets}", targets = lost.join(", ")),
            Self::TargetMoves { moves, allowed } if moves >= allowed => {
                sentence!(
                    "the service has used {moves} of the {allowed} moves allowed for unreachable connectivity \
                         targets; it stays on this node until the oldest of these moves is no longer counted",
                    moves,
                    allowed
                )
            }
            Self::TargetMoves { moves, allowed } => {
                sentence!(
                    "the service has used {moves} of the {allowed} moves allowed for unreachable connectivity targets",
                    moves,
                    allowed
                )
            }
        }
    }
}

fn quorum_check(quorate: Option<bool>, votes: Option<u32>, votes_expected: Option<u32>) -> Sentence {
    match (quorate, votes.zip(votes_expected)) {
        (Some(true), Some((votes, expected))) => {
            sentence!("the cluster is quorate ({votes} of {expected} votes)", votes, expected)
        }
        (Some(true), None) => sentence!("the cluster is quorate"),
        (Some(false), Some((votes, expected))) => {
            sentence!("this partition has no quorum ({votes} of {expected} votes); start more nodes", votes, expected)
        }
        (Some(false), None) => sentence!("this partition has no quorum; start more nodes"),
        (None, _) => sentence!("waiting for the number of quorum votes to be reported"),
    }
}

fn list(names: &[impl std::fmt::Display]) -> String {
    names.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// A prediction of the engine, based on the current state and assuming that all agents and fence devices succeed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Prediction {
    /// Set if the request would be refused.
    pub refused: Option<Refusal>,
    /// The predicted events, in order.
    pub steps: Vec<Fact>,
    /// Services whose node or state would change.
    pub changes: Vec<PredictedChange>,
}

impl Prediction {
    /// For `Assumption::Rebalance`: the requests that make the predicted moves. Other services may follow them.
    pub fn requests(&self) -> Vec<Command> {
        let request = |change: &PredictedChange| {
            let cause = if let Reason::Placed { because, .. } = &change.reason { &**because } else { &change.reason };
            let to = change.to.1.clone().filter(|_| matches!(cause, Reason::Requested { .. }))?;
            Some(Command::move_to(change.service.clone(), to))
        };
        self.changes.iter().filter_map(request).collect()
    }
}

/// State of a service before and after. `Uninitialized` if the service is not in that configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PredictedChange {
    pub service: ServiceName,
    #[schemars(with = "Vec<Option<String>>")]
    pub from: (ServiceState, Option<NodeName>),
    #[schemars(with = "Vec<Option<String>>")]
    pub to: (ServiceState, Option<NodeName>),
    pub reason: Reason,
}

/// Assumption of a prediction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "if", rename_all = "kebab-case")]
pub enum Assumption {
    /// An operator sends this request on this member.
    Request { command: Command },
    /// A node loses power.
    NodeLost { node: NodeName },
    /// The resource of a service that stops first fails, as in a drill.
    ServiceFails { service: ServiceName },
    /// This new cluster.conf is activated on all members.
    Conf { text: String },
    /// An operator moves services to better nodes, and evens out their numbers.
    Rebalance,
}
