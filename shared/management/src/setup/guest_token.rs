//! The token timeout that luci and `ccs --setup` save together with fence methods, and what the longer timeout of virtual
//! machines costs. Unlike other changes, these also know the virtual machines that have no hypervisor as a fence device.

use model::conf::cluster::corosync::detection_ms;
use model::conf::cluster::fence_token::{self, GUEST_TOKEN_MS};
use model::conf::cluster::network_work::slowest_failover_ms;
use model::conf::cluster::without_fencing::USUAL_TOKEN_MS;
use model::conf::edit::{Edit, apply_all};
use model::conf::types::Conf;
use model::conf::{Document, view};
use model::sentence;
use model::sentence::Sentence;

use super::platforms::NodePlatform;

pub fn is_hypervisor(platform: Option<NodePlatform>) -> bool {
    matches!(platform, Some(NodePlatform::Proxmox | NodePlatform::Vmware | NodePlatform::Libvirt))
}

/// The timeout to save with these edits. `platform`: what the nodes report.
pub fn with_edits_ms(document: &Document, edits: &[Edit], platform: Option<NodePlatform>) -> Option<u64> {
    let mut next = document.clone();
    apply_all(&mut next, edits).ok()?;
    fence_token::for_new_fencing_ms(&view::read(document).0?, &view::read(&next).0?, is_hypervisor(platform))
}

/// What the longer timeout costs. `None`: the administrator has chosen a timeout, or no other node could fence.
pub fn cost(conf: &Conf) -> Option<Sentence> {
    if conf.nodes.len() < 2 || conf.totem.usual_token_ms() > USUAL_TOKEN_MS {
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
