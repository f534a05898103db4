//! Separates switching a fenced node on again from fencing it, so that recovery does not wait for it.
//!
//! The library of fence-agents carries out `reboot` as `off` and `on`, and reports success even if `on` fails. The same
//! two steps are run here as two calls. Other agents, and `method="cycle"` except for guests, run as configured.

use std::time::Duration;

use model::agents::fence_targets::{FenceTarget, fence_target, switches_guests, switches_power};
use model::conf::types::FenceInstance;

/// Agents that have a reboot of their own.
const OWN_REBOOT: [&str; 4] = ["fence_azure_arm", "fence_gce", "fence_wti", "fence_xenapi"];

/// The longest default `power_wait` of an agent for a management board.
const BOARD_PAUSE: Duration = Duration::from_secs(5);

/// The devices of a method, in order.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Steps {
    /// The node is fenced when these have succeeded.
    pub(crate) fence: Vec<FenceInstance>,
    /// Between the two.
    pub(crate) pause: Duration,
    pub(crate) power_on: Vec<FenceInstance>,
}

impl Steps {
    /// Whether the agent of the last device has seen its status change to "off".
    pub(crate) fn ends_with_off(&self) -> bool {
        self.fence.last().is_some_and(|last| last.switches_power() && action(last).as_deref() == Some("off"))
    }
}

/// `uses_library`: whether an agent is built on the library of fence-agents.
pub(crate) fn split(devices: &[FenceInstance], uses_library: impl Fn(&str) -> bool) -> Steps {
    let mut fence = devices.to_vec();
    // Redundant power supplies: off, off, on, on.
    let is_on = |device: &FenceInstance| switches_power(&device.agent) && action(device).as_deref() == Some("on");
    let fencing = devices.iter().rposition(|device| !is_on(device)).map_or(devices.len(), |last| last + 1);
    let mut power_on = fence.split_off(fencing);
    if let Some(last) = fence.last_mut().filter(|last| is_off_and_on(last) && uses_library(&last.agent)) {
        power_on.insert(0, with_action(last, "on"));
        *last = with_action(last, "off");
    }
    let mut steps = Steps { fence, pause: Duration::ZERO, power_on };
    // The agent pauses before it asks whether the power is off. A board reports the state of the machine itself, so only
    // the next command needs that pause. A configured pause stays.
    let ends_with_off = steps.ends_with_off();
    let is_board = |last: &&mut FenceInstance| fence_target(&last.agent) == Some(FenceTarget::Board);
    if let Some(last) = steps.fence.last_mut().filter(is_board)
        && ends_with_off
        && last.argument("power_wait").is_none()
        && uses_library(&last.agent)
    {
        last.arguments.push(("power_wait".to_owned(), "0".to_owned()));
        steps.pause = BOARD_PAUSE;
    }
    steps
}

/// A `delay` decides which of two running nodes fences first. It has no purpose for a node that is off.
pub(crate) fn without_delay(devices: &mut [FenceInstance]) {
    for device in devices {
        device.arguments.retain(|(name, _)| name != "delay");
    }
}

fn is_off_and_on(device: &FenceInstance) -> bool {
    switches_power(&device.agent)
        && !OWN_REBOOT.contains(&device.agent.as_str())
        && matches!(action(device).as_deref(), None | Some("reboot"))
        && (switches_guests(&device.agent)
            || device.argument("method").is_none_or(|it| it.eq_ignore_ascii_case("onoff")))
}

fn is_action(name: &str) -> bool {
    name == "action" || name == "option"
}

fn action(device: &FenceInstance) -> Option<String> {
    device.arguments.iter().find(|(name, _)| is_action(name)).map(|(_, value)| value.trim().to_ascii_lowercase())
}

fn with_action(device: &FenceInstance, action: &str) -> FenceInstance {
    let mut device = device.clone();
    device.arguments.retain(|(name, _)| !is_action(name));
    device.arguments.insert(0, ("action".to_owned(), action.to_owned()));
    device
}

#[cfg(test)]
mod tests {
    use super::*;

    /// From `AGENT NAME=VALUE ...; ...`.
    fn devices(text: &str) -> Vec<FenceInstance> {
        let device = |text: &str| {
            let mut words = text.split_whitespace();
            let agent = format!("fence_{}", words.next()?);
            let arguments =
                words.filter_map(|word| word.split_once('=')).map(|(name, value)| (name.into(), value.into()));
            Some(FenceInstance { device: "d".into(), agent, arguments: arguments.collect() })
        };
        text.split(';').filter_map(device).collect()
    }

    #[test]
    fn only_switching_on_is_left_for_later() {
        for (method, fence, power_on) in [
            ("ipmilan power_wait=3", "ipmilan action=off power_wait=3", "ipmilan action=on power_wait=3"),
            ("apc option=Reboot", "apc action=off", "apc action=on"),
            ("scsi; apc", "scsi; apc action=off", "apc action=on"),
            (
                "apc action=off; wti action=off; apc action=on; wti action=on",
                "apc action=off; wti action=off",
                "apc action=on; wti action=on",
            ),
        ] {
            assert_eq!(
                split(&devices(method), |_| true),
                Steps { fence: devices(fence), pause: Duration::ZERO, power_on: devices(power_on) }
            );
        }
    }

    #[test]
    fn default_pause_of_a_board_comes_after_the_fencing() {
        let (fence, power_on) = (devices("ipmilan action=off power_wait=0"), devices("ipmilan action=on"));
        assert_eq!(split(&devices("ipmilan"), |_| true), Steps { fence, pause: BOARD_PAUSE, power_on });
    }

    #[test]
    fn other_methods_run_as_configured() {
        let all =
            ["apc action=off", "ipmilan method=cycle", "scsi", "brocade", "sbd", "gce", "own", "xvm", "apc; scsi"];
        for method in all.into_iter().chain(["apc action=on", "scsi action=off; scsi action=on", ""]) {
            let steps = split(&devices(method), |agent| agent != "fence_xvm");
            assert_eq!(
                steps,
                Steps { fence: devices(method), pause: Duration::ZERO, power_on: Vec::new() },
                "{method}"
            );
        }
    }
}
