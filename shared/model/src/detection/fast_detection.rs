//! Fast failure detection: where it applies, and the event that records it
//! (docs/reference/fencing.md#fast-failure-detection). rgmanager carries it out; luci reads the event.

use crate::conf::cluster::links::port;
use crate::conf::types::{Conf, FenceInstance, Node};
use crate::ids::NodeName;
use crate::sentence;
use crate::sentence::Sentence;
pub use crate::status::{Detection, Evidence};

/// With a shorter token timeout, the answer of a fence device comes too close to corosync's own membership change.
/// Forcing a gather during that change can drop healthy nodes.
pub const TOKEN_MS_MIN: u64 = 1000;

/// A node counts as silent after this time without a heartbeat.
pub const SILENCE_MS: u64 = 150;

/// corosync's default for `totem.join`.
const JOIN_MS: u64 = 50;

/// Whether the members exchange heartbeats.
pub fn is_on(conf: &Conf) -> bool {
    !conf.fence_daemon.no_fast_detection && conf.nodes.len() > 1 && conf.totem.token_ms >= TOKEN_MS_MIN
}

/// The devices that can report that a node is off: those of its first method, if all of them switch its power.
pub fn power_devices(node: &Node) -> Option<&[FenceInstance]> {
    let devices = &node.methods.first()?.devices;
    (!devices.is_empty() && devices.iter().all(FenceInstance::switches_power)).then_some(devices)
}

/// The UDP port of the heartbeats: the one below the ports of corosync.
pub fn heartbeat_port(conf: &Conf) -> Option<u16> {
    u16::try_from(port(conf, 0).min(port(conf, 1)).checked_sub(1)?).ok().filter(|port| *port != 0)
}

/// How long corosync waits for the remaining members after a certain failure. A member repeats its join message once
/// within this time. A node that remains alone has nobody to wait for, but corosync accepts no less than `totem.join`.
pub fn short_consensus_ms(conf: &Conf, remaining: usize) -> u64 {
    let join_ms = conf.totem.join_ms.filter(|ms| *ms > 0).unwrap_or(JOIN_MS).max(JOIN_MS);
    if remaining > 1 { join_ms.saturating_mul(2) } else { join_ms }
}

impl Detection {
    /// The text of the event `node-lost`.
    pub fn sentence(self, name: &NodeName) -> Sentence {
        let ms = self.after_ms;
        match self.evidence {
            Evidence::PowerOff => sentence!(
                "{name} stopped responding {ms} ms ago and is powered off; its services will be recovered once it is fenced",
                name,
                ms
            ),
            Evidence::CorosyncDied => sentence!(
                "{name} stopped responding {ms} ms ago because its corosync died; its services will be recovered once it is fenced",
                name,
                ms
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn conf(settings: &str, agent: &str) -> Conf {
        let fence = "<fence><method name='m'><device name='d' port='1'/></method></fence>";
        crate::conf::load_view(&format!(
            "<cluster name='c' config_version='1'>{settings}<clusternodes><clusternode name='a' nodeid='1'>{fence}\
             </clusternode><clusternode name='b' nodeid='2'/></clusternodes>\
             <fencedevices><fencedevice name='d' agent='{agent}'/></fencedevices></cluster>"
        ))
        .unwrap()
    }

    #[test]
    fn is_on_unless_turned_off_or_the_token_timeout_is_short() {
        for (settings, expected) in [
            ("", true),
            ("<fence_daemon post_fail_delay='1'/>", true),
            ("<fence_daemon fast_detection='1'/>", true),
            ("<fence_daemon fast_detection='0'/>", false),
            ("<fence_daemon fast_detection='off'/>", false),
            ("<totem token='999'/>", false),
        ] {
            assert_eq!(is_on(&conf(settings, "fence_apc")), expected, "{settings}");
        }
    }

    #[test]
    fn only_devices_that_switch_power_can_report_a_node_as_off() {
        for agent in ["fence_ipmilan", "fence_apc", "fence_xvm"] {
            assert!(power_devices(&conf("", agent).nodes[0]).is_some(), "{agent}");
        }
        for agent in ["fence_sbd", "fence_scsi", "fence_kdump", "fence_brocade", "fence_own"] {
            assert!(power_devices(&conf("", agent).nodes[0]).is_none(), "{agent}");
        }
        assert!(power_devices(&conf("", "fence_apc").nodes[1]).is_none());
    }

    #[test]
    fn heartbeats_never_use_a_port_of_corosync() {
        let port = |settings| heartbeat_port(&conf(settings, "fence_apc"));
        assert_eq!(port(""), Some(5404));
        assert_eq!(port("<totem><interface ringnumber='1' mcastport='5404'/></totem>"), Some(5403));
        assert_eq!(port("<cman port='1'/>"), None);
    }
}
