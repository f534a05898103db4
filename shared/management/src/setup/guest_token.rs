//! The longer token timeout that luci and `ccs --setup` propose for virtual machines that can be fenced. A snapshot or a
//! migration can pause one for longer than the usual timeout, and the other nodes then fence it.

use model::conf::cluster::corosync::detection_ms;
use model::conf::cluster::network_work::slowest_failover_ms;
use model::conf::cluster::without_fencing::USUAL_TOKEN_MS;
use model::conf::types::Conf;
use model::sentence;
use model::sentence::Sentence;

use super::platforms::NodePlatform;

pub const GUEST_TOKEN_MS: u64 = 15_000;

/// Whether the nodes are virtual machines, by their fence devices or by what they report.
pub fn has_guests(conf: &Conf, platform: Option<NodePlatform>) -> bool {
    matches!(platform, Some(NodePlatform::Proxmox | NodePlatform::Vmware | NodePlatform::Libvirt))
        || conf.nodes.iter().any(|node| !node.hypervisors().is_empty())
}

/// What the longer timeout costs. `None`: the administrator has chosen a timeout, or no other node could fence.
pub fn cost(conf: &Conf) -> Option<Sentence> {
    if conf.nodes.len() < 2 || !(conf.totem.usual_token_ms() == USUAL_TOKEN_MS || conf.has_short_token()) {
        return None;
    }
    let mut longer = conf.clone();
    longer.totem.token_ms = GUEST_TOKEN_MS;
    let seconds = |time_ms: u64| (time_ms + 500) / 1000;
    let detection = sentence!(
        "If a node hangs or its host fails, the cluster then detects this after about {longer} s instead of \
             {present} s.",
        longer = seconds(detection_ms(&longer)),
        present = seconds(detection_ms(conf))
    );
    if conf.nodes.iter().all(|node| node.watchdog_method().is_none()) {
        return Some(detection);
    }
    Some(sentence!(
        "{detection} A failover that waits for the watchdog takes up to {longer} s instead of {present} s.",
        detection,
        longer = seconds(slowest_failover_ms(&longer)),
        present = seconds(slowest_failover_ms(conf))
    ))
}
