//! Whether a set of nodes would have quorum, as votequorum counts (rhel6.md#configuration). Used for predictions, and
//! to refuse a configuration that would cost the cluster its quorum.

use model::conf::cluster::corosync::{RenderOptions, digest_of, render_corosync_conf};
use model::conf::cluster::watchdog::{QDEVICE_TIMEOUT_MS, quorum_device};
use model::conf::types::Conf;
use model::ids::NodeId;
use model::sentence;
use model::sentence::Sentence;

use crate::engine::Engine;

/// The votes of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Votes {
    present: u32,
    needed: u32,
}

impl Votes {
    pub(crate) fn is_quorate(self) -> bool {
        self.present >= self.needed
    }
}

impl Engine {
    /// The votes of these nodes under a configuration. corosync keeps its current expected votes, which an operator
    /// may have changed, until it reloads. A quorum device that votes now is assumed to vote for these nodes.
    pub(crate) fn count_votes(&self, conf: &Conf, nodes: &[NodeId]) -> Votes {
        self.count(conf, nodes, self.device_votes_under(conf))
    }

    /// Whether these nodes would have quorum once the configuration is active. A new quorum device is assumed to work.
    pub(crate) fn keeps_quorum(&self, conf: &Conf, nodes: &[NodeId], device_works: bool) -> bool {
        let is_new = self.conf().is_some_and(|active| device_address(active) != device_address(conf));
        self.count(conf, nodes, device_works && (is_new || self.device_votes_under(conf))).is_quorate()
    }

    fn count(&self, conf: &Conf, nodes: &[NodeId], device_votes: bool) -> Votes {
        let reported = self.quorum.and_then(|report| report.votes_expected).filter(|_| !self.reloads_corosync(conf));
        let of_nodes = votes_of(conf, nodes);
        let device = conf.qdevice.as_ref().filter(|_| of_nodes > 0 && device_votes);
        let present = of_nodes.saturating_add(device.map_or(0, |device| device.votes_of(conf.nodes.len())));
        if conf.cman.two_node && conf.qdevice.is_none() {
            return Votes { present, needed: 1 };
        }
        // corosync.conf gets no value that would allow two quorate partitions.
        let configured = conf.cman.votes_expected.filter(|it| !conf.cman.two_node && !conf.allows_two_quorums(*it));
        Votes { present, needed: Conf::quorum_of(reported.or(configured).unwrap_or_else(|| conf.votes())) }
    }

    /// Whether a configuration changes the settings in corosync.conf. Its first line changes with every version.
    fn reloads_corosync(&self, next: &Conf) -> bool {
        let render = |conf: &Conf| render_corosync_conf(conf, &RenderOptions::default());
        self.conf().is_none_or(|active| digest_of(&render(active)) != digest_of(&render(next)))
    }

    /// Whether the quorum device of a configuration is the active one, and votes now. corosync reports only the sum of
    /// all votes; until it has, the device is assumed to vote.
    fn device_votes_under(&self, conf: &Conf) -> bool {
        let Some(active) = self.conf() else { return false };
        let total = self.quorum.and_then(|report| report.votes);
        device_address(active) == device_address(conf)
            && total.is_none_or(|total| total > votes_of(active, &self.ring.members))
    }

    /// If the nodes that are online would lose quorum under a new configuration: the reason, and what to do first.
    pub(crate) fn costs_quorum(&self, next: &Conf) -> Option<(Sentence, Sentence)> {
        let online = &self.ring.members;
        let keeps_vote =
            self.device_votes_under(next) && !self.conf().is_some_and(|active| interrupts_vote(active, next));
        let votes @ Votes { present, needed } = self.count(next, online, keeps_vote);
        if votes.is_quorate() || !self.reloads_corosync(next) {
            return None;
        }
        let why = sentence!(
            "the cluster would lose quorum: with this change it needs {needed} votes and has {present}",
            needed,
            present
        );
        let active = self.conf()?;
        let offline =
            active.machines().filter(|node| !online.contains(&node.id) && next.machine_by_id(node.id).is_some());
        let offline: Vec<&str> = offline.map(|node| node.name.as_str()).collect();
        let hint = if !offline.is_empty() {
            sentence!("start {nodes} first", nodes = offline.join(", "))
        } else if active.qdevice.is_some() && !self.device_votes_under(active) {
            sentence!("restore the vote of the quorum device first; check it with: corosync-qdevice-tool -s")
        } else {
            sentence!("add fewer nodes or votes at once, and start each new node before you add the next one")
        };
        Some((why, hint))
    }
}

fn device_address(conf: &Conf) -> Option<(&str, u16)> {
    conf.qdevice.as_ref().map(|device| (device.host.as_str(), device.port))
}

/// corosync applies a shorter `timeout` at once, but corosync-qdevice confirms its vote at the old interval until it
/// restarts. Adding the watchdogs shortens the timeout, too.
fn interrupts_vote(active: &Conf, next: &Conf) -> bool {
    let timeout_ms = |conf: &Conf| quorum_device(conf).map(|device| device.timeout_ms.unwrap_or(QDEVICE_TIMEOUT_MS));
    timeout_ms(next) < timeout_ms(active)
}

fn votes_of(conf: &Conf, nodes: &[NodeId]) -> u32 {
    nodes.iter().filter_map(|id| conf.machine_by_id(*id)).map(|node| node.votes).fold(0, u32::saturating_add)
}
