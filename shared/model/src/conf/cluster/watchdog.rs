//! The watchdog as a fence method: a `<fencedevice>` with the agent `fence_watchdog`, which is built into rgmanager.
//!
//! This module holds its settings and all its times. decisions.md#watchdog-fencing explains why the wait is long
//! enough. The rules for cluster.conf are in `check::watchdog`.

use super::corosync::consensus_ms;
use super::qdevice::{Algorithm, Qdevice};
use crate::agents::metadata::{AgentClass, AgentSchema, parse};
use crate::conf::types::{Conf, FenceInstance, FenceMethod, Node};

/// The `agent` of the fence device. No program of this name is ever run.
pub const AGENT: &str = "fence_watchdog";

/// The name that luci and `ccs` give the fence device and its methods.
pub const NAME: &str = "watchdog";

/// Attribute: the path of the device. Default: a hardware watchdog if there is one, else softdog.
pub const DEVICE: &str = "device";
/// Attribute: seconds from the last keepalive to the reset.
pub const TIMEOUT: &str = "timeout";
/// Attribute: `1` accepts a watchdog that pauses with its virtual machine: softdog, or any watchdog of a guest whose
/// hypervisor is no fence device. Members of release 0.6.0 reject attributes with other names.
pub const SOFTDOG_IN_VM: &str = "softdog_in_vm";

/// The default of `timeout`.
pub const TIMEOUT_S: u64 = 5;
/// A reload of rgmanager leaves the device without keepalives for more than a second.
pub const TIMEOUT_S_MIN: u64 = 3;
/// Longer timeouts are more likely milliseconds by mistake.
pub const TIMEOUT_S_MAX: u64 = 600;

/// The wait is this much longer, in percent, because the clocks of nodes and watchdogs differ in speed.
pub const DRIFT_PERCENT: u64 = 5;

/// A node that allows for an outdated vote keeps at least this much of its lease, so that it feeds without a break.
const DISCOUNTED_LEASE_MS_MIN: u64 = 3_000;

/// The driver of Intel's chipsets, which QEMU emulates in every q35 machine. It can take twice its timeout, and before
/// QEMU 8.0 it never resets the machine.
pub const ITCO: &str = "iTCO_wdt";
/// How `mei_wdt` names itself, the driver of machines with Intel vPro. It raises an alarm, and never resets the machine.
pub const INTEL_AMT: &str = "iamt_wdt";

/// The default `timeout` of corosync-qdevice(8).
pub const QDEVICE_TIMEOUT_MS: u64 = 10_000;
/// Its default `sync_timeout`.
const QDEVICE_SYNC_TIMEOUT_MS: u64 = 30_000;
/// corosync-qdevice fails on a busy node with shorter timeouts.
const QDEVICE_TIMEOUT_MS_MIN: u64 = 3_000;

/// The description of the agent, in the format of other fence agents.
pub const METADATA: &str = r#"<?xml version="1.0" ?>
<resource-agent name="fence_watchdog" shortdesc="The node resets itself with its watchdog">
<longdesc>A node that loses the quorate group stops feeding its watchdog. The other nodes wait until it has reset.</longdesc>
<parameters>
<parameter name="device" unique="0" required="0"><content type="string"/>
<shortdesc lang="en">Path of the watchdog. Default: a hardware watchdog, else softdog</shortdesc></parameter>
<parameter name="timeout" unique="0" required="0"><content type="second" default="5"/>
<shortdesc lang="en">Seconds from the last keepalive to the reset</shortdesc></parameter>
<parameter name="softdog_in_vm" unique="0" required="0"><content type="boolean"/>
<shortdesc lang="en">Accept the watchdog of a virtual machine, although it pauses with the machine</shortdesc></parameter>
</parameters>
<actions><action name="reboot"/><action name="status"/><action name="metadata"/></actions>
</resource-agent>
"#;

/// The parameters of the agent.
pub fn schema() -> Option<AgentSchema> {
    parse(AgentClass::Fence, METADATA).ok()
}

/// The watchdog settings of one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    pub device: Option<String>,
    pub timeout_s: u64,
    pub softdog_in_vm: bool,
}

impl Settings {
    /// Invalid values count as missing; the checks report them.
    pub fn of(instance: &FenceInstance) -> Self {
        let value = |name: &str| {
            let found = instance.arguments.iter().find(|(known, _)| known == name);
            found.map(|(_, value)| value.trim()).filter(|value| !value.is_empty())
        };
        Self {
            device: value(DEVICE).map(str::to_owned),
            timeout_s: value(TIMEOUT).and_then(parse_timeout_s).unwrap_or(TIMEOUT_S),
            softdog_in_vm: value(SOFTDOG_IN_VM).and_then(parse_switch).unwrap_or(false),
        }
    }
}

/// Seconds within the limits, such as `10` or `10s`.
pub fn parse_timeout_s(text: &str) -> Option<u64> {
    let seconds = text.strip_suffix('s').unwrap_or(text).trim().parse().ok()?;
    (TIMEOUT_S_MIN..=TIMEOUT_S_MAX).contains(&seconds).then_some(seconds)
}

/// The words that fence agents accept for a switch.
pub fn parse_switch(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "1" | "yes" | "on" | "true" => Some(true),
        "0" | "no" | "off" | "false" => Some(false),
        _ => None,
    }
}

impl FenceMethod {
    /// Whether the method consists of the watchdog.
    pub fn is_watchdog(&self) -> bool {
        matches!(self.devices.as_slice(), [only] if only.agent == AGENT)
    }
}

impl Node {
    /// The fence method with the watchdog.
    pub fn watchdog_method(&self) -> Option<&FenceMethod> {
        self.methods.iter().find(|method| method.is_watchdog())
    }

    /// `None`: the watchdog is not a fence method of this node.
    pub fn watchdog(&self) -> Option<Settings> {
        self.watchdog_method()?.devices.first().map(Settings::of)
    }
}

/// Whether any node is fenced by its watchdog.
pub fn is_used(conf: &Conf) -> bool {
    conf.nodes.iter().any(|node| node.watchdog_method().is_some())
}

/// Whether both halves of a split cluster can have quorum. Each would keep feeding its watchdogs.
pub fn allows_two_quorums(conf: &Conf) -> bool {
    conf.cman.two_node && conf.qdevice.is_none()
}

/// Whether a node that loses the quorum device keeps its vote without limit, while the device may vote for another
/// partition (`qdevice_net_algo_lms_disconnected` in corosync-qdevice).
pub fn keeps_lost_vote(conf: &Conf) -> bool {
    conf.cman.wait_for_all == Some(true) && conf.qdevice.as_ref().is_some_and(|it| it.algorithm == Algorithm::Lms)
}

/// The quorum device as corosync gets it. With watchdogs, unset timeouts follow the token timeout, because they add to
/// the wait.
pub fn quorum_device(conf: &Conf) -> Option<Qdevice> {
    let mut device = conf.qdevice.clone()?;
    if is_used(conf) {
        let timeout_ms = *device.timeout_ms.get_or_insert(conf.totem.usual_token_ms().max(QDEVICE_TIMEOUT_MS_MIN));
        // corosync-qnetd drops a silent node after 1.2 times the timeout, and votes only then.
        device.sync_timeout_ms.get_or_insert(timeout_ms.saturating_mul(2));
    }
    Some(device)
}

/// The timeouts of corosync on which watchdog fencing depends.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CorosyncTimes {
    pub token_ms: u64,
    pub consensus_ms: u64,
    /// `timeout` of the quorum device; 0 without one.
    pub device_ms: u64,
    /// Its `sync_timeout`.
    pub device_sync_ms: u64,
}

impl CorosyncTimes {
    /// What cluster.conf gives to corosync.
    pub fn configured(conf: &Conf) -> Self {
        let device = quorum_device(conf).map(|device| (device.timeout_ms, device.sync_timeout_ms));
        Self::new(conf.totem.token_ms, consensus_ms(conf), device)
    }

    /// `device`: the two timeouts of a quorum device, where they are set.
    pub fn new(token_ms: u64, consensus_ms: u64, device: Option<(Option<u64>, Option<u64>)>) -> Self {
        let (device_ms, device_sync_ms) = device.map_or((0, 0), |(usual, sync)| {
            (usual.unwrap_or(QDEVICE_TIMEOUT_MS), sync.unwrap_or(QDEVICE_SYNC_TIMEOUT_MS))
        });
        Self { token_ms, consensus_ms, device_ms, device_sync_ms }
    }

    /// How long corosync needs to drop a silent node.
    pub fn membership_ms(self) -> u64 {
        self.token_ms.saturating_add(self.consensus_ms)
    }

    /// How long a node feeds its watchdog after it last confirmed its membership. The members that survive a failure
    /// confirm nothing until corosync has formed their new membership, and must not reset meanwhile.
    pub fn lease_ms(self) -> u64 {
        self.membership_ms().saturating_add(self.device_sync_ms)
    }

    /// How long a node may count a vote that the quorum device has given to another partition: corosync-qdevice misses
    /// two heartbeats of 0.8 times the timeout, and corosync waits another timeout if corosync-qdevice hangs.
    pub fn stale_vote_ms(self) -> u64 {
        self.device_ms.saturating_mul(13) / 5
    }
}

/// The lease that follows from cluster.conf.
pub fn lease_ms(conf: &Conf) -> u64 {
    CorosyncTimes::configured(conf).lease_ms()
}

/// A time that has certainly passed on another node's clock when the result has passed on this one.
pub fn with_drift_ms(exact_ms: u64) -> u64 {
    exact_ms.saturating_add(exact_ms.saturating_mul(DRIFT_PERCENT).div_ceil(100))
}

/// The length of the countdown for a node. `reset_ms`: the longest time from the end of its lease to its reset.
pub fn countdown_ms(stale_vote_ms: u64, lease_ms: u64, reset_ms: u64) -> u64 {
    with_drift_ms(stale_vote_ms.saturating_add(lease_ms).saturating_add(reset_ms))
}

/// By how much a node shortens its lease after a split to allow for an outdated vote
/// (decisions.md#watchdogs-and-a-witness).
pub fn vote_discount_ms(stale_vote_ms: u64, lease_ms: u64) -> u64 {
    stale_vote_ms.min(lease_ms.saturating_sub(DISCOUNTED_LEASE_MS_MIN))
}

/// The longest time from the detected loss of a node until it counts as reset, if its device accepts the configured
/// timeout. `None`: the watchdog is not a fence method of this node.
pub fn longest_wait_ms(conf: &Conf, node: &Node) -> Option<u64> {
    let times = CorosyncTimes::configured(conf);
    Some(countdown_ms(times.stale_vote_ms(), times.lease_ms(), 2 * node.watchdog()?.timeout_s * 1000))
}

#[cfg(test)]
pub(in crate::conf) mod tests {
    use super::*;
    use crate::conf::cluster::corosync::{RenderOptions, render_corosync_conf};

    /// A cluster whose nodes have the watchdog as their only method.
    pub(in crate::conf) fn cluster(nodes: u32, attributes: &str, rest: &str) -> String {
        let node = |id| {
            format!(
                "<clusternode name='n{id}' nodeid='{id}'><fence><method name='w'><device name='dog'/></method></fence>\
                 </clusternode>"
            )
        };
        format!(
            "<cluster name='c' config_version='1'><totem token='3000'/><clusternodes>{}</clusternodes><fencedevices>\
             <fencedevice name='dog' agent='fence_watchdog' {attributes}/></fencedevices>{rest}</cluster>",
            (1..=nodes).map(node).collect::<String>()
        )
    }

    #[test]
    fn longest_wait_covers_the_lease_two_timeouts_and_the_quorum_device() {
        for (nodes, attributes, rest, expected) in [
            (3, "", "", 17_430),
            (3, "timeout='10s'", "", 27_930),
            (2, "", "<qdevice host='q'/>", 31_920),
            (2, "", "<qdevice host='q' timeout='10000' sync_timeout='30000'/>", 76_230),
        ] {
            let conf = crate::conf::load_view(&cluster(nodes, attributes, rest)).unwrap();
            assert_eq!(longest_wait_ms(&conf, &conf.nodes[0]), Some(expected), "{attributes} {rest}");
        }
    }

    #[test]
    fn quorum_device_gets_short_timeouts_only_with_watchdogs() {
        let text = cluster(2, "", "<qdevice host='q'/>");
        let render =
            |text: &str| render_corosync_conf(&crate::conf::load_view(text).unwrap(), &RenderOptions::default());
        assert!(render(&text).contains("        timeout: 3000\n        sync_timeout: 6000\n"), "{}", render(&text));
        assert!(!render(&text.replace(AGENT, "fence_xvm")).contains("sync_timeout"));
    }

    #[test]
    fn metadata_describes_every_attribute() {
        let names: Vec<String> = schema().unwrap().parameters.into_iter().map(|parameter| parameter.name).collect();
        assert_eq!(names, [DEVICE, TIMEOUT, SOFTDOG_IN_VM]);
    }
}
