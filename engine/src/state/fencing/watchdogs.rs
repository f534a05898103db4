//! The watchdogs that members have reported as armed, and how long the others must wait for each
//! (decisions.md#watchdog-fencing).

use model::conf::cluster::watchdog::{self, CorosyncTimes};
use model::conf::types::Conf;
use model::ids::{NodeId, NodeName};
use model::sentence;
use model::sentence::Sentence;
use serde::{Deserialize, Serialize};

use crate::types::WatchdogDevice;

/// A daemon that restarts gets this much more lease: the time that its successor has to join.
pub(crate) const RESTART_LEASE_MS: u64 = 30_000;

/// A member's promise to stop feeding its watchdog when its lease ends.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct WatchdogPromise {
    pub device: WatchdogDevice,
    pub lease_ms: u64,
    /// How long the node may count an outdated vote of the quorum device.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stale_vote_ms: Option<u64>,
    /// The daemon is about to restart, so the lease is longer.
    pub restarting: bool,
    /// The node follows the rules that let the others begin their countdown before they have lost it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allows_early_start: bool,
}

impl WatchdogPromise {
    /// The lease and the timeout of the device. The node applies a new configuration before the others receive its next
    /// promise, so the longer of the promised and the configured times counts.
    pub(crate) fn longest_times_ms(&self, conf: &Conf, node: NodeId) -> (u64, u64) {
        let settings = conf.node_by_id(node).and_then(|node| node.watchdog());
        let timeout_ms = self.device.timeout_ms.max(settings.map_or(0, |settings| settings.timeout_s * 1000));
        (self.lease_ms.max(watchdog::lease_ms(conf)), timeout_ms)
    }

    /// The same for the outdated vote; `None` without a quorum device.
    pub(crate) fn longest_stale_vote_ms(&self, conf: &Conf) -> Option<u64> {
        self.stale_vote_ms.max(Some(CorosyncTimes::configured(conf).stale_vote_ms())).filter(|ms| *ms > 0)
    }

    /// The length of the others' countdown. Unless the device stays open, its timeout counts twice.
    pub(crate) fn wait_ms(&self, conf: &Conf, node: NodeId) -> u64 {
        let extra_ms = if self.restarting { RESTART_LEASE_MS } else { 0 };
        let (lease_ms, timeout_ms) = self.longest_times_ms(conf, node);
        watchdog::countdown_ms(
            self.longest_stale_vote_ms(conf).unwrap_or(0),
            lease_ms.saturating_add(extra_ms),
            timeout_ms.saturating_mul(if self.device.stays_open { 1 } else { 2 }),
        )
    }

    /// How long before their quorum the others may begin to count, if the node allows it.
    pub(crate) fn vote_discount_ms(&self, conf: &Conf, node: NodeId) -> u64 {
        watchdog::vote_discount_ms(self.longest_stale_vote_ms(conf).unwrap_or(0), self.longest_times_ms(conf, node).0)
    }

    /// How much of the countdown has usually passed when corosync reports that the node is lost.
    pub(crate) fn usual_head_start_ms(&self, conf: &Conf, node: NodeId) -> u64 {
        let membership_ms = CorosyncTimes::configured(conf).membership_ms();
        let others = conf.machines().map(|other| other.id).filter(|id| *id != node);
        if !self.allows_early_start {
            0
        } else if is_majority(conf, others) {
            membership_ms
        } else {
            membership_ms.min(self.vote_discount_ms(conf, node))
        }
    }
}

/// Whether these nodes deny quorum to all others, whatever a quorum device does.
pub(crate) fn is_majority(conf: &Conf, nodes: impl IntoIterator<Item = NodeId>) -> bool {
    let votes = nodes.into_iter().filter_map(|id| conf.machine_by_id(id)).map(|node| node.votes);
    votes.fold(0, u32::saturating_add) >= Conf::quorum_of(conf.votes())
}

/// The name of the node's fence method with the watchdog, if the cluster can rely on such a method.
pub(crate) fn watchdog_method(conf: &Conf, node: NodeId) -> Option<&str> {
    let method = conf.node_by_id(node)?.watchdog_method()?;
    (!watchdog::allows_two_quorums(conf) && !watchdog::keeps_lost_vote(conf)).then_some(method.name.as_str())
}

/// Why longer times must wait for a lost node, and what to do.
pub(crate) fn relies_on_times(node: &NodeName) -> (Sentence, Sentence) {
    (
        sentence!(
            "{node} has not been fenced yet, and fencing it depends on the current watchdog and timeout settings",
            node
        ),
        sentence!("wait until {node} is fenced, then try again", node),
    )
}
