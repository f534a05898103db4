//! How long it takes until the services of a failed node can start elsewhere, for each kind of failure. These are
//! estimates from cluster.conf; the start of the services comes on top.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::agents::fence_targets::{FenceTarget, fence_target, switches_guests};
use crate::agents::sbd::SbdUse;
use crate::conf::cluster::corosync;
use crate::conf::cluster::watchdog::{self, QDEVICE_TIMEOUT_MS};
use crate::conf::services::without_fencing::detects_hanging_owner;
use crate::conf::types::{Conf, FenceInstance, FenceMethod, Node, Service};
use crate::detection::fast_detection;
use crate::ids::NodeName;
use crate::sentence;
use crate::sentence::Sentence;

/// One run of a fence agent against a device that answers at once (docs/measurements.md).
const AGENT_MS: u64 = 150;
/// Without fencing: the probes for the addresses of a silent owner, and the client checks of one that hangs.
const PROBES_MS: u64 = 200;
const HANG_CHECKS_MS: u64 = 700;
/// Defaults of the fence agents, in seconds.
const POWER_TIMEOUT_S: u64 = 20;
const KDUMP_TIMEOUT_S: u64 = 60;

/// How a node fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum NodeFailure {
    /// The node is off, and its fence device reports that.
    PowerOff,
    /// The node stops responding while it has power.
    Hang,
    /// The node and its management board lose power.
    PlugPulled,
}

impl NodeFailure {
    pub const ALL: [Self; 3] = [Self::PowerOff, Self::Hang, Self::PlugPulled];

    pub fn title(self) -> Sentence {
        match self {
            Self::PowerOff => sentence!("Powered off"),
            Self::Hang => sentence!("Hangs"),
            Self::PlugPulled => sentence!("Plug pulled"),
        }
    }

    /// Whether this failure keeps a method from succeeding. fence_kdump succeeds only after a kernel crash.
    pub fn defeats(self, method: &FenceMethod) -> bool {
        method.devices.iter().any(|device| self.gives_up_ms(device).is_some())
    }

    fn gives_up_ms(self, device: &FenceInstance) -> Option<u64> {
        if device.agent == "fence_kdump" {
            return Some(argument_ms(device, "timeout", KDUMP_TIMEOUT_S));
        }
        (self == Self::PlugPulled && shares_power(device))
            .then(|| argument_ms(device, "power_timeout", POWER_TIMEOUT_S))
    }
}

/// Whether a device has the power supply of its node: a management board, or the host of a guest.
fn shares_power(device: &FenceInstance) -> bool {
    fence_target(&device.agent) == Some(FenceTarget::Board) || switches_guests(&device.agent)
}

/// What follows one kind of failure of one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Forecast {
    pub node: NodeName,
    pub failure: NodeFailure,
    /// Whether the node runs a service now.
    pub runs_services: bool,
    /// `None`: the node is not fenced without an operator.
    pub recovery: Option<FencingTimes>,
}

/// Times from the failure.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "FencedAfter")]
pub struct FencingTimes {
    pub detected_ms: u64,
    /// The fence device reveals the failure before corosync's timeouts end.
    pub is_detected_early: bool,
    /// From then on, services start on other nodes.
    pub fenced_ms: u64,
    /// The fence method that succeeds. Empty if the services of the node do not wait for fencing.
    pub method: String,
}

/// What the state of the cluster adds to its configuration.
#[derive(Debug, Clone, Copy)]
pub struct ForecastContext {
    /// The number of members without the node.
    pub remaining: usize,
    /// How long they wait before they fence it.
    pub delay_ms: u64,
    /// The wait for its watchdog, if that is armed.
    pub watchdog_wait_ms: Option<u64>,
}

impl FencingTimes {
    /// `None` if no fence method succeeds.
    pub fn estimate(conf: &Conf, node: &Node, failure: NodeFailure, given: ForecastContext) -> Option<Self> {
        let is_reported = failure == NodeFailure::PowerOff && fast_detection::power_devices(node).is_some();
        let is_detected_early = is_reported && fast_detection::is_on(conf);
        let membership_ms = if is_detected_early {
            (fast_detection::SILENCE_MS + AGENT_MS)
                .saturating_add(fast_detection::short_consensus_ms(conf, given.remaining))
        } else {
            corosync::detection_ms(conf)
        };
        let detected_ms = membership_ms.max(vote_ms(conf));
        // No head start is given to a node that is off.
        let delay_ms =
            if is_reported { conf.fence_daemon.post_fail_delay_s.saturating_mul(1000) } else { given.delay_ms };
        let by_device = first_success(node, failure).map(|(ms, method)| (ms.saturating_add(delay_ms), method));
        let by_watchdog = given.watchdog_wait_ms.map(|ms| ms.max(delay_ms)).zip(node.watchdog_method());
        let (took_ms, method) = by_device.into_iter().chain(by_watchdog).min_by_key(|(ms, _)| *ms)?;
        let fenced_ms = detected_ms.saturating_add(took_ms);
        Some(Self { detected_ms, is_detected_early, fenced_ms, method: method.name.clone() })
    }

    /// For a node whose `services` all fail over without fencing. `None` if one of them would stay on a hanging node.
    pub fn without_fencing(conf: &Conf, services: &[&Service], failure: NodeFailure) -> Option<Self> {
        let wait_ms = match failure {
            NodeFailure::PowerOff | NodeFailure::PlugPulled => PROBES_MS,
            NodeFailure::Hang if services.iter().all(|it| detects_hanging_owner(it)) => PROBES_MS + HANG_CHECKS_MS,
            NodeFailure::Hang => return None,
        };
        let detected_ms = corosync::detection_ms(conf).max(vote_ms(conf));
        let fenced_ms = detected_ms.saturating_add(wait_ms);
        Some(Self { detected_ms, is_detected_early: false, fenced_ms, method: String::new() })
    }

    pub fn uses_fencing(&self) -> bool {
        !self.method.is_empty()
    }

    /// How the failure is detected and fenced.
    pub fn how(&self) -> Sentence {
        let time = seconds(self.detected_ms);
        let method = &self.method;
        if !self.uses_fencing() {
            sentence!("the node failure is detected by timeout after {time} s, and no fencing is used", time)
        } else if self.is_detected_early {
            sentence!(
                "the fence device detects the node failure after {time} s, and the node is fenced with {method}",
                time,
                method
            )
        } else {
            sentence!(
                "the node failure is detected by timeout after {time} s, and the node is fenced with {method}",
                time,
                method
            )
        }
    }
}

/// A quorum device votes when it has dropped the silent node, after 1.2 times its timeout.
fn vote_ms(conf: &Conf) -> u64 {
    let timeout_ms = watchdog::quorum_device(conf).map(|device| device.timeout_ms.unwrap_or(QDEVICE_TIMEOUT_MS));
    timeout_ms.unwrap_or(0).saturating_mul(6) / 5
}

/// The first method with devices that succeeds, and the time until then.
fn first_success(node: &Node, failure: NodeFailure) -> Option<(u64, &FenceMethod)> {
    let mut took_ms = 0_u64;
    'methods: for method in node.methods.iter().filter(|method| !method.is_watchdog() && !method.devices.is_empty()) {
        for device in &method.devices {
            took_ms = took_ms.saturating_add(argument_ms(device, "delay", 0));
            if let Some(lost_ms) = failure.gives_up_ms(device) {
                took_ms = took_ms.saturating_add(lost_ms);
                continue 'methods;
            }
            took_ms = took_ms.saturating_add(AGENT_MS).saturating_add(pause_ms(device, failure));
        }
        return Some((took_ms, method));
    }
    None
}

/// How long an agent waits after its command. A node that is off needs no command, and recovery does not
/// wait for the default pause of a board.
fn pause_ms(device: &FenceInstance, failure: NodeFailure) -> u64 {
    match SbdUse::of(device) {
        Some(sbd) => sbd.msgwait_s().saturating_mul(1000),
        None if failure == NodeFailure::PowerOff => 0,
        None => argument_ms(device, "power_wait", 0),
    }
}

fn argument_ms(device: &FenceInstance, name: &str, default_s: u64) -> u64 {
    let value = device.arguments.iter().find(|(known, _)| known == name);
    value.and_then(|(_, value)| value.trim().parse().ok()).unwrap_or(default_s).saturating_mul(1000)
}

/// Estimates above 10 s have no decimal.
fn seconds(ms: u64) -> String {
    let tenths = ms.saturating_add(50) / 100;
    if tenths < 100 { format!("{}.{}", tenths / 10, tenths % 10) } else { (ms.saturating_add(500) / 1000).to_string() }
}

impl Forecast {
    /// Replaces the assumed duration of a call of the fence device with that of its last query.
    pub fn use_measured(&mut self, conf: &Conf, status: &crate::status::ClusterStatus) {
        let Some(recovery) = &mut self.recovery else { return };
        let mut methods = status.evidence.iter().flat_map(|evidence| &evidence.fencing);
        let method = methods.find(|it| it.node == self.node && it.method == recovery.method);
        let Some(extra_ms) = method.and_then(|it| it.took_ms?.checked_sub(AGENT_MS)) else { return };
        // An agent queries the power. Unless that is off, it switches it and queries again.
        let calls = if self.failure == NodeFailure::PowerOff { 1 } else { 3 };
        let mut fencing_ms =
            recovery.fenced_ms.saturating_sub(recovery.detected_ms).saturating_add(extra_ms.saturating_mul(calls));
        if recovery.is_detected_early {
            let timeout_ms = corosync::detection_ms(conf).max(recovery.detected_ms);
            recovery.detected_ms = recovery.detected_ms.saturating_add(extra_ms).min(timeout_ms);
            recovery.is_detected_early = recovery.detected_ms < timeout_ms;
        }
        let armed =
            status.node(&self.node).and_then(|node| node.watchdog.as_ref()).filter(|it| it.wait_ms < fencing_ms);
        if let Some((armed, method)) = armed.zip(conf.node(&self.node).and_then(Node::watchdog_method)) {
            fencing_ms = armed.wait_ms;
            recovery.method = method.name.clone();
        }
        recovery.fenced_ms = recovery.detected_ms.saturating_add(fencing_ms);
    }

    /// The time until recovery begins.
    pub fn time(&self) -> Sentence {
        match &self.recovery {
            Some(recovery) => sentence!("about {time} s", time = seconds(recovery.fenced_ms)),
            None => sentence!("no automatic recovery"),
        }
    }
}

/// For each kind of failure, the slowest forecast among the nodes that run services.
pub fn slowest(forecasts: &[Forecast]) -> Vec<&Forecast> {
    let of_kind = |failure: NodeFailure| {
        let same = forecasts.iter().filter(|one| one.failure == failure && one.runs_services);
        same.max_by_key(|one| one.recovery.as_ref().map_or(u64::MAX, |recovery| recovery.fenced_ms))
    };
    NodeFailure::ALL.into_iter().filter_map(of_kind).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `method ms` for each kind of failure of a node with these devices, each in a method of its own.
    fn times(settings: &str, devices: &[&str], watchdog_wait_ms: Option<u64>) -> [String; 3] {
        let methods: Vec<String> = devices
            .iter()
            .map(|name| format!("<method name='{name}'><device name='{name}' port='1'/></method>"))
            .collect();
        let conf = crate::conf::load_view(&format!(
            "<cluster name='c' config_version='1'><totem token='3000'/>{settings}<clusternodes>\
             <clusternode name='a' nodeid='1'><fence>{}</fence></clusternode><clusternode name='b' nodeid='2'/>\
             <clusternode name='c' nodeid='3'/></clusternodes><fencedevices>\
             <fencedevice name='bmc' agent='fence_ipmilan'/><fencedevice name='pdu' agent='fence_apc'/>\
             <fencedevice name='dog' agent='fence_watchdog'/><fencedevice name='dump' agent='fence_kdump' timeout='9'/>\
             <fencedevice name='pve' agent='fence_pve'/>\
             <fencedevice name='sbd' agent='fence_sbd' power_timeout='45'/></fencedevices></cluster>",
            methods.concat()
        ))
        .unwrap();
        let given =
            ForecastContext { remaining: 2, delay_ms: conf.fence_daemon.post_fail_delay_s * 1000, watchdog_wait_ms };
        NodeFailure::ALL.map(|failure| {
            let found = FencingTimes::estimate(&conf, &conf.nodes[0], failure, given);
            found.map_or_else(|| "never".to_owned(), |it| format!("{} {}", it.method, it.fenced_ms))
        })
    }

    #[test]
    fn time_depends_on_the_failure_and_on_the_method_that_succeeds() {
        assert_eq!(times("", &["bmc"], None), ["bmc 550", "bmc 6480", "never"]);
        assert_eq!(times("", &["bmc", "pdu"], None), ["bmc 550", "bmc 6480", "pdu 26480"]);
        assert_eq!(times("", &["bmc", "dog"], Some(17_430)), ["bmc 550", "bmc 6480", "dog 23760"]);
        assert_eq!(times("", &["pve"], None)[1..], ["pve 6480", "never"]);
        assert_eq!(times("", &["pve", "dog"], Some(17_430))[1..], ["pve 6480", "dog 23760"]);
        assert_eq!(times("", &["dog"], None), ["never"; 3]);
        assert_eq!(times("", &["sbd"], None), ["sbd 36480"; 3]);
        assert_eq!(times("", &["dump", "pdu"], None), ["pdu 15480"; 3]);
        let slow = "<fence_daemon fast_detection='0' post_fail_delay='3'/>";
        assert_eq!(times(slow, &["pdu"], None), ["pdu 9480"; 3]);
        assert_eq!(times("<qdevice host='q'/>", &["pdu"], None), ["pdu 12150"; 3]);
    }

    #[test]
    fn without_fencing_a_hanging_owner_is_replaced_only_with_a_client_check() {
        let times = |check: &str| {
            let conf = crate::conf::load_view(&format!(
                "<cluster name='c' config_version='1'><totem token='3000'/><rm><service name='web' require_fencing='0'>\
                 <ip address='192.0.2.80'/>{check}</service></rm></cluster>"
            ))
            .unwrap();
            let estimate = |failure| FencingTimes::without_fencing(&conf, &[&conf.services[0]], failure);
            NodeFailure::ALL.map(|failure| estimate(failure).map(|it| it.fenced_ms - it.detected_ms))
        };
        assert_eq!(times("<clientcheck type='http'/>"), [Some(200), Some(900), Some(200)]);
        assert_eq!(times("<clientcheck type='http' on_failure='report'/>"), [Some(200), None, Some(200)]);
        assert_eq!(times(""), [Some(200), None, Some(200)]);
    }

    #[test]
    fn short_times_have_one_decimal() {
        assert_eq!([550, 9_949, 9_950, 23_760].map(seconds), ["0.6", "9.9", "10", "24"]);
    }
}
