//! Events for the log and the timeline, with their reasons.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::fact_details::FactDetail;
use super::{AddressReason, DatabaseReason, FenceConfirmationKind, MoreTargets};
use crate::agents::footprint::ServiceConflict;
use crate::ids::{ConfVersion, NodeName, ResourceName, ServiceName, Time};
use crate::sentence;
use crate::sentence::{Sentence, Text};

/// An event for the log and the timeline.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct Fact {
    pub at: Time,
    pub subject: Subject,
    pub severity: FactSeverity,
    /// Stable identifier for filters and failover phases, for example `node-lost`, `fenced` or `service-started`.
    pub kind: FactKind,
    /// What happened, in one sentence.
    #[serde(flatten)]
    pub text: Text,
    pub reason: Option<Reason>,
    /// Members before release 0.6.0 send none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<FactDetail>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "about", content = "name", rename_all = "kebab-case")]
pub enum Subject {
    Cluster,
    Node(NodeName),
    Service(ServiceName),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum FactSeverity {
    Info,
    Warning,
    Error,
}

/// The kinds of facts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum FactKind {
    ClusterFormed,
    QuorumLost,
    QuorumRegained,
    CoordinatorChanged,
    NodeJoined,
    NodeLeft,
    NodeLost,
    NodeForgiven,
    /// Standby started or ended.
    NodeStandby,
    FenceDecided,
    FenceFailed,
    /// The agent reported success, but cluster.conf requires confirmation.
    FenceUnwitnessed,
    /// The agent reported success, but the node returned without rebooting.
    FenceDisproved,
    Fenced,
    ServiceStarting,
    ServiceStarted,
    ServiceStopping,
    ServiceStopped,
    ServiceRecovering,
    ServiceFailed,
    ServiceDisabled,
    ServiceMigrating,
    ServiceFrozen,
    ServiceUnfrozen,
    ServiceWaits,
    ResourceFailed,
    /// An independent subtree was restarted in place.
    PartRestarted,
    /// The set of stopped non-critical resources has changed.
    ServicePartial,
    RequestAccepted,
    RequestRefused,
    RequestDone,
    ConfStored,
    ConfInForce,
    /// A node joined with a newer cluster.conf that is invalid.
    ConfRefused,
    DecisionIgnored,
    StoppedForeign,
    /// A node joined with an operator request (disabled, frozen, locked) that the cluster does not have.
    IntentUnheard,
    /// The primary of a database, its synchronous standbys or the state of a copy has changed.
    DatabaseChanged,
}

/// Reason for a state or an event, as data. `text` returns it in English.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub enum Reason {
    /// The service is new.
    New,
    /// `autostart` and the cluster has formed or the service is new.
    Autostart,
    /// Enabled manually, regardless of `autostart`.
    EnabledByHand,
    /// A node became available because of a change in exclusive services.
    NodeFree,
    /// `autostart="0"`.
    NoAutostart,
    /// Disabled by an operator before the restart.
    KeptDisabled,
    Requested {
        verb: String,
        origin: String,
    },
    /// The owner left the cluster cleanly.
    OwnerLeft {
        node: NodeName,
    },
    /// The owner failed and was fenced.
    OwnerFenced {
        node: NodeName,
    },
    /// The owner failed and is confirmed off without a fence agent.
    OwnerDown {
        node: NodeName,
        how: FenceConfirmationKind,
    },
    CheckFailed {
        node: NodeName,
        resource: ResourceName,
    },
    StartFailed {
        node: NodeName,
        resource: ResourceName,
    },
    StopFailed {
        node: NodeName,
        resource: ResourceName,
    },
    /// The live migration failed.
    MigrationFailed {
        to: NodeName,
    },
    /// Its owner was put in standby.
    Standby {
        node: NodeName,
    },
    /// Standby of the previous node ended.
    HomeAgain {
        node: NodeName,
    },
    /// A node that the failover domain prefers has joined, or reaches more connectivity targets.
    BetterNode {
        node: NodeName,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        targets: Option<MoreTargets>,
    },
    /// The limit `max_restarts` within `restart_expire_time` was reached.
    RestartsUsedUp {
        max: u32,
    },
    RecoveryPolicy {
        policy: crate::conf::types::Recovery,
    },
    ConfChanged {
        version: ConfVersion,
    },
    /// Taken out of cluster.conf.
    Removed,
    NotQuorate,
    FencingPending {
        nodes: Vec<NodeName>,
    },
    /// Every node is offline, leaving, in standby or outside the restricted failover domain.
    NoNodeAllowed,
    /// The start failed on every possible node.
    NoNodeLeft {
        tried: Vec<NodeName>,
        /// The starts succeeded, but the service failed right after each of them.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        after_start: bool,
    },
    /// `exclusive`, or a service that needs the same address, disk or files.
    ExclusiveConflict {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        rival: Option<ServiceConflict>,
    },
    /// Stopped for an exclusive service with a higher priority (`central_processing`).
    Evicted {
        by: ServiceName,
    },
    Locked,
    Frozen,
    /// `depend`.
    DependencyMissing {
        service: ServiceName,
    },
    /// A joining node is still running the service.
    ClaimedBy {
        node: NodeName,
        /// The node and the other side of a split have confirmed each other off, so both may have run the service.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        split_brain: bool,
    },
    /// The service was already running when rgmanager started.
    TakenOver {
        node: NodeName,
    },
    NodeLost {
        node: NodeName,
    },
    /// The database of the service waits, or is changed.
    Database {
        why: DatabaseReason,
    },
    /// The placement rules exclude every node.
    Excluded {
        why: Text,
    },
    /// `after`: this service is starting.
    After {
        service: ServiceName,
    },
    /// `<apart>`: this service runs on its node, or needs the node.
    GivesWay {
        service: ServiceName,
    },
    /// `<together>`: this service moves, or runs on another node.
    Together {
        service: ServiceName,
    },
    /// `<require>`: its node no longer matches.
    Unsuitable {
        node: NodeName,
    },
    /// The agent of a `<replicated>` no longer allows the primary on this node.
    Demoted {
        node: NodeName,
    },
    /// The service has `require_fencing="0"`, so its addresses decide.
    WithoutFencing {
        node: NodeName,
        why: AddressReason,
    },
    /// The selected node and the deciding criterion.
    Placed {
        node: NodeName,
        because: Box<Reason>,
        placement: Placement,
        /// Its resources that are always ready run there. `placement` then is one that older releases know.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        ready: bool,
        /// Set if connectivity targets decided.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        targets: Option<MoreTargets>,
    },
}

/// Criterion that decided the placement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Placement {
    Requested,
    OnlyNode,
    DomainScore,
    FewestServices,
    LowestId,
    SameNode,
    /// `<together>`: the node can run the other services, too.
    Together,
    /// `<prefer>`.
    Prefer,
    /// `<apart>`.
    Apart,
    /// `<replicated>`: the agent's score.
    Promotion,
}

impl Reason {
    /// The other service that the reason names.
    pub fn service(&self) -> Option<&ServiceName> {
        match self {
            Self::Evicted { by: service }
            | Self::DependencyMissing { service }
            | Self::After { service }
            | Self::GivesWay { service }
            | Self::Together { service } => Some(service),
            _ => None,
        }
    }

    /// Like `service`, to change it.
    pub fn service_mut(&mut self) -> Option<&mut ServiceName> {
        match self {
            Self::Evicted { by: service }
            | Self::DependencyMissing { service }
            | Self::After { service }
            | Self::GivesWay { service }
            | Self::Together { service } => Some(service),
            _ => None,
        }
    }

    /// Whether a placement rule moved or stopped the service.
    pub fn is_move_by_rule(&self) -> bool {
        matches!(self, Self::GivesWay { .. } | Self::Together { .. } | Self::Unsuitable { .. })
    }

    /// Whether both sides of a split may have run the service.
    pub fn is_split_brain(&self) -> bool {
        matches!(self, Self::ClaimedBy { split_brain: true, .. })
    }

    /// Whether an operator or cluster.conf wants the service to be down.
    pub fn is_intended(&self) -> bool {
        match self {
            Self::Placed { because, .. } => because.is_intended(),
            _ => matches!(self, Self::Requested { .. } | Self::Removed | Self::NoAutostart | Self::KeptDisabled),
        }
    }

    /// The reason without the choice of the node.
    pub fn cause(&self) -> &Self {
        if let Self::Placed { because, .. } = self { because } else { self }
    }

    /// Whether the service was deleted.
    pub fn is_removal(&self) -> bool {
        matches!(self, Self::Removed)
    }

    /// The reason as an English clause that can follow "because".
    pub fn text(&self) -> String {
        self.sentence().text()
    }

    /// The reason as a translatable sentence.
    pub fn sentence(&self) -> Sentence {
        match self {
            Self::New => sentence!("it has not been started yet"),
            Self::Autostart => sentence!("autostart is on"),
            Self::EnabledByHand => sentence!("it was enabled manually"),
            Self::NodeFree => sentence!("a node became available for it"),
            Self::NoAutostart => sentence!("autostart is off"),
            Self::KeptDisabled => sentence!("it was disabled earlier"),
            Self::Requested { verb, origin } => sentence!("{verb} was requested by {origin}", verb, origin),
            Self::OwnerLeft { node } => sentence!("{node} left the cluster", node),
            Self::OwnerFenced { node } => sentence!("{node} failed and was fenced", node),
            Self::OwnerDown { node, how } => match how {
                FenceConfirmationKind::Agent { .. } => sentence!("{node} failed and was fenced", node),
                FenceConfirmationKind::Acknowledged { origin } => {
                    sentence!("{node} failed, and {origin} confirmed that it is off", node, origin)
                }
                FenceConfirmationKind::Rebooted => sentence!("{node} failed and rebooted", node),
                FenceConfirmationKind::Assumed => {
                    sentence!(
                        "{node} is assumed to be off without being fenced, because clean_start or skip_undefined \
                         is set",
                        node
                    )
                }
            },
            Self::WithoutFencing { node, why } => why.sentence(node),
            Self::CheckFailed { node, resource } => sentence!("{resource} failed its check on {node}", resource, node),
            Self::StartFailed { node, resource } => sentence!("{resource} failed to start on {node}", resource, node),
            Self::StopFailed { node, resource } => {
                sentence!(
                    "{resource} failed to stop on {node}; stop it manually, then disable and enable the service",
                    resource,
                    node
                )
            }
            Self::MigrationFailed { to } => sentence!(
                "migration to {to} failed and the VM's location is unknown; shut the VM down on all nodes, then disable and enable the service",
                to
            ),
            Self::Standby { node } => sentence!("{node} was put in standby", node),
            Self::HomeAgain { node } => sentence!("its previous node {node} is back online", node),
            Self::BetterNode { targets: Some(targets), .. } => targets.sentence(),
            Self::BetterNode { node, targets: None } => sentence!("its failover domain prefers {node}", node),
            Self::RestartsUsedUp { max } => sentence!("it reached the limit of {max} restarts", max),
            Self::RecoveryPolicy { policy } => {
                let policy = policy.name();
                sentence!("its recovery policy is {policy}", policy)
            }
            Self::ConfChanged { version } => {
                sentence!("its settings changed in configuration version {version}", version)
            }
            Self::Removed => sentence!("it was removed from the configuration"),
            Self::NotQuorate => sentence!("the cluster has no quorum"),
            Self::FencingPending { nodes } => sentence!("{nodes} must be fenced first", nodes = join(nodes)),
            Self::NoNodeAllowed => sentence!("every node is offline, in standby or outside its failover domain"),
            Self::NoNodeLeft { tried, after_start: false } => {
                sentence!("it failed to start on {nodes}", nodes = join(tried))
            }
            Self::NoNodeLeft { tried, after_start: true } => {
                sentence!("it repeatedly failed right after starting on {nodes}", nodes = join(tried))
            }
            Self::ExclusiveConflict { rival: Some(rival) } if rival.anywhere => {
                sentence!(
                    "this service and {service} both use the same address, disk or server program ({resource})",
                    service = rival.service,
                    resource = rival.resource
                )
            }
            Self::ExclusiveConflict { rival: Some(rival) } => {
                sentence!(
                    "it cannot share a node with {service}, because both services use the same files ({resource})",
                    service = rival.service,
                    resource = rival.resource
                )
            }
            Self::ExclusiveConflict { rival: None } => {
                sentence!("all suitable nodes run other services, and an exclusive service cannot share a node")
            }
            Self::Evicted { by } => {
                sentence!("it was stopped to free a node for {by}, an exclusive service with higher priority", by)
            }
            Self::Locked => sentence!("services are locked (to unlock: clusvcadm -u)"),
            Self::Frozen => sentence!("it is frozen (to unfreeze: clusvcadm -U)"),
            Self::DependencyMissing { service } => sentence!("it depends on {service}, which is not running", service),
            Self::ClaimedBy { node, split_brain: false } => {
                sentence!("it is still running on {node} and is being stopped there", node)
            }
            Self::ClaimedBy { node, split_brain: true } => {
                sentence!("{node} and the rest of the cluster may both have run services during a network split", node)
            }
            Self::TakenOver { node } => {
                sentence!("it was already running on {node} when rgmanager started there", node)
            }
            Self::NodeLost { node } => sentence!("{node} stopped responding", node),
            Self::Database { why } => why.sentence(),
            Self::Excluded { why } => sentence!("no node can run it ({why})", why),
            Self::After { service } => sentence!("it is waiting for {service} to finish starting", service),
            Self::GivesWay { service } => sentence!("it is kept apart from {service} by a placement rule", service),
            Self::Together { service } => sentence!("a placement rule keeps it on the same node as {service}", service),
            Self::Demoted { node } => sentence!("its resource agent no longer allows {node} to be the primary", node),
            Self::Unsuitable { node } => sentence!("{node} does not have an attribute that the service requires", node),
            // The rule chose the node, not an operator.
            Self::Placed { because, placement: Placement::Requested, .. } if because.is_move_by_rule() => {
                because.sentence()
            }
            // The reason already names the node.
            Self::Placed { because, .. } if matches!(**because, Self::BetterNode { .. } | Self::HomeAgain { .. }) => {
                because.sentence()
            }
            Self::Placed { because, targets: Some(targets), .. } => {
                sentence!("{because}; {why}", because = because.sentence(), why = targets.sentence())
            }
            Self::Placed { node, because, placement, ready, targets: None } => {
                let why = match placement {
                    Placement::Requested => sentence!("was requested"),
                    Placement::OnlyNode => sentence!("is the only suitable node"),
                    Placement::DomainScore => sentence!("is preferred by the failover domain"),
                    Placement::FewestServices if *ready => sentence!("is ready to run the service"),
                    Placement::FewestServices => sentence!("runs the fewest services"),
                    Placement::LowestId => sentence!("has the lowest node ID of equally suitable nodes"),
                    Placement::SameNode => sentence!("ran it before"),
                    Placement::Together => {
                        sentence!("can also run the services that must share a node with this service")
                    }
                    Placement::Promotion => sentence!("has the highest promotion score"),
                    Placement::Prefer => sentence!("has a node attribute that the service prefers"),
                    Placement::Apart => {
                        sentence!("runs the fewest services that should not share a node with this service")
                    }
                };
                sentence!("{because}; {node} {why}", because = because.sentence(), node, why)
            }
        }
    }
}

fn join(nodes: &[NodeName]) -> String {
    nodes.iter().map(NodeName::as_str).collect::<Vec<_>>().join(", ")
}
