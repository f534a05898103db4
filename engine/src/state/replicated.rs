//! The state that all members share, with its queries.
//!
//! Only `fold` changes it, when a message or a membership change is delivered. Every member applies these in the same
//! order, so every member has the same state.

use std::collections::{BTreeMap, BTreeSet};

use model::attributes::Attributes;
use model::conf::changes::renames::Renames;
use model::conf::finding::Severity;
use model::conf::types::Conf;
use model::feature::OLDEST_PROTOCOL;
use model::ids::{BootId, ConfVersion, NodeId, NodeName, RequestId, ServiceName, Time};
use model::sentence;
use model::sentence::Sentence;
use model::status::{Command, Outcome};
use serde::{Deserialize, Serialize};

use crate::conf_history::{ConfConflict, ConfHistory};
use crate::state::fencing::losses::{FenceConfirmation, LostNode};
use crate::state::fencing::watchdogs::{WatchdogPromise, watchdog_method};
use crate::state::power_off::PowerOff;
use crate::state::removed_resources::Leftovers;
use crate::state::services::Services;
use crate::types::{Branch, Claim, ConfText, Doubts, Incarnation, Intent, Intents, Proofs};

/// The shared state.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReplicatedState {
    pub branch: Branch,
    /// The number of times the cluster was formed; increases with every restart.
    pub history: u64,
    /// The history and change count of the intents with which the cluster was formed. Later changes on other nodes
    /// are unknown here.
    pub inherited: (u64, u64),
    /// Lawful decisions applied since the cluster was formed.
    pub decided: u64,
    /// Changes of intents since the cluster was formed.
    pub intents_changed: u64,
    pub formed_at: Time,
    pub conf: ConfText,
    pub members: BTreeMap<NodeId, Member>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub voter: Option<Voter>,
    /// Lost nodes: services that they may run do not start before they are fenced or confirmed off.
    pub lost: BTreeMap<NodeId, LostNode>,
    pub services: Services,
    pub locked: bool,
    /// Nodes in standby.
    pub standby: BTreeSet<NodeId>,
    /// A new configuration that the members are saving.
    pub offer: Option<Offer>,
    /// Resources of earlier configurations that services may still use.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub leftovers: Leftovers,
    /// The services that the active configuration has renamed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub renamed: Renames,
    /// Counts members that became clean; a service remembers the count at its last placement.
    pub joins: u64,
    pub last_fenced: BTreeMap<NodeId, FenceConfirmation>,
    /// Nodes that an operator is fencing with `fence_node`, and on which member.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub by_hand: BTreeMap<NodeId, NodeId>,
    /// Members and lost nodes that have reported an armed watchdog.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub watchdogs: BTreeMap<NodeId, WatchdogPromise>,
    #[serde(default)]
    pub proofs: Proofs,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub doubts: Doubts,
    #[serde(default, skip_serializing_if = "Attributes::is_empty")]
    pub attributes: Attributes,
    /// Nodes have changed cluster.conf independently. Kept until an operator saves a further version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conf_conflict: Option<ConfConflict>,
    #[serde(default, skip_serializing_if = "ConfHistory::is_empty")]
    pub conf_history: ConfHistory,
    #[serde(default, skip_serializing_if = "PowerOff::is_empty")]
    pub power_off: PowerOff,
    /// One of two nodes has formed this state without quorum, for the services without fencing. It is never saved or
    /// compared with another history: the node discards it as soon as it is no longer alone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_alone: bool,
    /// Requests, oldest first.
    pub requests: Vec<RequestRecord>,
}

/// A node in the group that has the state or is receiving it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Member {
    pub incarnation: Incarnation,
    pub boot: BootId,
    pub protocol: u8,
    /// It has reported that it has the state.
    pub has_state: bool,
    /// It runs no services that it does not own; only then can it run new ones.
    pub clean: bool,
    pub leaving: bool,
    /// Its daemon is about to restart and leaves its services running.
    #[serde(default)]
    pub restarting: bool,
    /// It has sent a lawful goodbye: when it leaves, it is not lost.
    pub goodbye: bool,
    /// Services that it runs but does not own.
    pub claims: BTreeMap<ServiceName, Claim>,
    pub conf_version: ConfVersion,
    /// The value of `joins` when it became clean.
    pub joined: u64,
}

/// The daemon of the voter, while it follows this state.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Voter {
    pub id: NodeId,
    pub incarnation: Incarnation,
    pub boot: BootId,
}

impl Member {
    /// It is clean and not about to leave.
    pub(crate) fn takes_services(&self) -> bool {
        self.clean && !self.leaving && !self.restarting && !self.goodbye
    }
}

/// A new configuration that is not active yet.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Offer {
    pub conf: ConfText,
    pub origin: String,
    pub stored_by: BTreeSet<NodeId>,
}

/// A request and its result.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RequestRecord {
    pub id: RequestId,
    pub command: Command,
    pub refused: Option<model::status::Refusal>,
    pub outcome: Option<Outcome>,
}

/// The name of a node, or its ID if it is not in cluster.conf.
pub(crate) fn node_name(conf: &Conf, id: NodeId) -> NodeName {
    conf.machine_by_id(id).map_or_else(|| NodeName(format!("node ID {id}")), |node| node.name.clone())
}

impl ReplicatedState {
    /// The lowest protocol of all members. Features that need a higher one are disabled, because that member does not
    /// support them.
    pub(crate) fn protocol(&self) -> u8 {
        self.members.values().map(|member| member.protocol).min().unwrap_or(OLDEST_PROTOCOL)
    }

    /// The members that have the state.
    pub fn members_with_state(&self) -> impl Iterator<Item = NodeId> {
        self.members.iter().filter(|(_, member)| member.has_state).map(|(&id, _)| id)
    }

    /// The member that makes the decisions.
    pub fn coordinator(&self) -> Option<NodeId> {
        self.members_with_state().next()
    }

    /// Whether a node stops its failed services again, because it leaves.
    pub(crate) fn stops_failed_again(&self, node: NodeId) -> bool {
        self.members.get(&node).is_some_and(|member| member.leaving)
    }

    /// The services a node holds.
    pub fn owned_by(&self, node: NodeId) -> impl Iterator<Item = &ServiceName> {
        let holds = move |name: &&ServiceName| self.services.get(*name).is_some_and(|it| it.owner == Some(node));
        self.services.on(node).iter().filter(holds)
    }
}

impl ReplicatedState {
    /// Whether a member is fencing the node for an operator.
    pub(crate) fn is_fenced_by_hand(&self, victim: NodeId) -> bool {
        self.by_hand.get(&victim).is_some_and(|by| self.members.contains_key(by))
    }

    /// Whether the node is lost, and nobody has begun to fence it. A node without a fence method stays so.
    pub fn is_spared(&self, node: NodeId) -> bool {
        let is_untouched =
            |lost: &LostNode| lost.attempt == 0 && lost.last.is_none() && (lost.unfenceable || !lost.victim);
        self.lost.get(&node).is_some_and(is_untouched) && !self.is_fenced_by_hand(node)
    }

    /// Law 2: whether the node can be spared by its own word that it has left cleanly. A node that this history has
    /// had as a member cannot: it may own services.
    pub(crate) fn accepts_clean_leave(&self, node: NodeId) -> bool {
        let is_unseen = self.lost.get(&node).is_some_and(|lost| lost.startup && lost.boot.is_none() && !lost.victim);
        is_unseen && !self.is_fenced_by_hand(node)
    }

    /// Law 6: whether a lost node that returns without a reboot must still be fenced.
    pub(crate) fn stays_victim(&self, node: NodeId) -> bool {
        let is_victim = self.lost.get(&node).is_some_and(|lost| lost.victim && lost.boot.is_some());
        is_victim && !self.is_spared(node)
    }

    /// The last known boot ID of a member or a lost node.
    pub fn boot_of(&self, node: NodeId) -> Option<&BootId> {
        self.members.get(&node).map(|member| &member.boot).or_else(|| self.lost.get(&node)?.boot.as_ref())
    }

    /// Whether the node owns a service, or one is about to start there.
    pub fn owes(&self, node: NodeId) -> Option<&ServiceName> {
        self.services.on(node).first()
    }
}

impl ReplicatedState {
    /// The administrators' intents, to be saved. Services are saved by instance, because the newest intents and the
    /// newest configuration may come from different nodes.
    pub fn intents(&self, conf: &Conf) -> Intents {
        Intents {
            history: self.history,
            change: self.intents_changed,
            locked: self.locked,
            standby: self.standby.clone(),
            services: self
                .services
                .iter()
                .map(|(name, record)| (name, record.intent()))
                .filter(|(_, intent)| *intent != Intent::default())
                .map(|(name, intent)| (conf.service(name).map_or(name, |service| service.instance()).clone(), intent))
                .collect(),
            proofs: self.proofs.clone(),
            doubts: self.doubts.clone(),
            attributes: self.attributes.kept.clone(),
            links: conf
                .services_without_fencing()
                .filter_map(|it| Some((it.instance().clone(), self.services.get(&it.name)?.addresses.links.clone())))
                .collect(),
            powered_off: self.power_off.ordered.clone(),
            conf_history: self.saved_conf_history(),
            conf_conflict: self.conf_conflict.clone(),
        }
    }

    /// It always has the active version, from which a later edit of the file descends.
    pub(crate) fn saved_conf_history(&self) -> ConfHistory {
        let mut history = ConfHistory { newer: None, ..self.conf_history.clone() };
        history.versions.add(self.conf.version, &self.conf.digest);
        history
    }

    /// A node that still must be fenced, and that the configuration no longer contains: without its entry, it could
    /// not be fenced or confirmed off. Returns the reason and what to do first.
    pub(crate) fn still_needed(&self, next: &Conf, now: &Conf) -> Option<(Sentence, Sentence)> {
        let lacks = |id: &&NodeId| next.node_by_id(**id).is_none();
        if let Some(&id) = self.lost.keys().find(lacks) {
            let name = node_name(now, id);
            let hint = sentence!(
                "fence {name}, or make sure that it is off and run fence_ack_manual {name}; then remove the node",
                name
            );
            return Some((
                sentence!("cannot remove {name}: the node may still be running and has not been fenced", name),
                hint,
            ));
        }
        let voter = self.voter_id().filter(|id| !next.is_voter(*id));
        let Some(id) = self.members.keys().find(lacks).copied().or(voter) else {
            return self.blocked_voter_change(next, now);
        };
        let name = node_name(now, id);
        let hint = sentence!("stop rgmanager and corosync on {name}, then remove the node", name);
        Some((sentence!("cannot remove {name}: the node is still a cluster member", name), hint))
    }

    /// The configuration that members validate a new one against; existing errors are ignored. `Err`: why the new one
    /// is refused.
    pub(crate) fn accept(&self, now: &Conf, text: &str) -> Result<Conf, String> {
        let (next, _) = model::conf::load(text).accept_after(&self.conf.text).map_err(|findings| {
            let errors = findings.into_iter().filter(|finding| finding.severity == Severity::Error);
            let errors: Vec<String> = errors.map(|finding| finding.text.into()).collect();
            format!("the configuration has errors: {}", errors.join("; "))
        })?;
        let refusal = self.still_needed(&next, now).or_else(|| self.too_old_member(&next));
        match refusal.or_else(|| self.blocked_rename(&next, now)) {
            Some((why, hint)) => Err(format!("{why}; {hint}")),
            None => Ok(next),
        }
    }

    /// Whether a new configuration without the node is being activated.
    pub(crate) fn is_being_taken_out(&self, node: NodeId) -> bool {
        let offered = self.offer.as_ref().and_then(|offer| model::conf::load_view(&offer.conf.text));
        offered.is_some_and(|conf| conf.node_by_id(node).is_none())
    }

    /// How long the members must count before a lost node has reset. `None`: they cannot rely on its watchdog.
    pub(crate) fn watchdog_wait_ms(&self, conf: &Conf, node: NodeId) -> Option<u64> {
        let was_on = self.lost.get(&node).is_some_and(|lost| lost.guest.was_on);
        let wait_ms = self.armed_wait_ms(conf, node).filter(|_| !was_on)?;
        self.may_use(conf, node, conf.node_by_id(node)?.watchdog_method()?).then_some(wait_ms)
    }

    /// The part of that wait that usually remains when corosync reports the loss.
    pub(crate) fn usual_watchdog_wait_ms(&self, conf: &Conf, node: NodeId) -> Option<u64> {
        let head_start_ms = self.watchdogs.get(&node)?.usual_head_start_ms(conf, node);
        Some(self.watchdog_wait_ms(conf, node)?.saturating_sub(head_start_ms))
    }

    /// The members that query the hypervisor of a lost node: up to three, because one alone may be cut off from it. Empty
    /// if the node is no guest.
    pub(crate) fn guest_queriers(&self, conf: &Conf, node: NodeId) -> Vec<NodeId> {
        let is_guest = conf.node_by_id(node).is_some_and(|node| !node.hypervisors().is_empty());
        self.members_with_state().filter(|id| is_guest && *id != node).take(3).collect()
    }

    /// Whether the watchdog of a lost node does not count yet, because answers of its hypervisor are missing.
    pub(crate) fn awaits_hypervisor(&self, conf: &Conf, node: NodeId) -> bool {
        let lacks =
            |lost: &LostNode| self.guest_queriers(conf, node).iter().any(|id| !lost.guest.gone_for.contains(id));
        self.lost.get(&node).is_some_and(lacks)
    }

    /// Whether the last reset of a lost node has not been confirmed, and its other methods have the next turn.
    pub(crate) fn retries_after_reset(&self, conf: &Conf, node: NodeId) -> bool {
        let Some((lost, node)) = self.lost.get(&node).zip(conf.node_by_id(node)) else { return false };
        let Some(watchdog) = node.watchdog_method() else { return false };
        let running = lost.running.and_then(|(_, method)| node.methods.get(method as usize));
        lost.last.as_ref().is_some_and(|last| last.succeeded && last.method == watchdog.name)
            && running.is_none_or(|method| !method.is_watchdog())
    }

    /// Whether a member resets later under the next configuration, or never.
    pub(crate) fn lengthens_wait(&self, conf: &Conf, next: &Conf) -> bool {
        let wait_ms = |conf, node| self.armed_wait_ms(conf, node).unwrap_or(u64::MAX);
        self.members.keys().any(|&node| wait_ms(next, node) > wait_ms(conf, node))
    }

    /// Like `watchdog_wait_ms`, also for a watchdog that is in doubt.
    pub(crate) fn armed_wait_ms(&self, conf: &Conf, node: NodeId) -> Option<u64> {
        let promise = self.watchdogs.get(&node)?;
        watchdog_method(conf, node).map(|_| promise.wait_ms(conf, node))
    }
}
