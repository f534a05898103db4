//! Fencing through shared disks: what cluster.conf says about `fence_sbd`.

use crate::conf::cluster::watchdog;
use crate::conf::types::{Conf, FenceInstance, Node};

/// The fence agent.
pub const AGENT: &str = "fence_sbd";
/// How much longer than `msgwait` the agent may take.
pub const MARGIN_S: u64 = 15;
/// The agent's default.
const POWER_TIMEOUT_S: u64 = 30;

/// The arguments with which `fence_sbd` fences a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SbdUse<'a> {
    /// Name of the fence device.
    pub device: &'a str,
    /// Paths of the disks.
    pub disks: Vec<&'a str>,
    /// The name of the node's slot on the disks.
    pub slot: &'a str,
    /// The agent fails after this time; never if it is 0.
    pub power_timeout_s: u64,
}

impl<'a> SbdUse<'a> {
    /// `None` for other agents.
    pub fn of(instance: &'a FenceInstance) -> Option<Self> {
        let argument = |names: &[&str]| {
            let found = instance.arguments.iter().find(|(name, _)| names.contains(&name.as_str()));
            found.map_or("", |(_, value)| value.trim())
        };
        (instance.agent == AGENT).then(|| Self {
            device: &instance.device,
            disks: argument(&["devices"]).split(',').map(str::trim).filter(|path| !path.is_empty()).collect(),
            slot: argument(&["plug", "port"]),
            power_timeout_s: argument(&["power_timeout"]).parse().unwrap_or(POWER_TIMEOUT_S),
        })
    }

    /// The first use in the fence methods of a node.
    pub fn of_node(node: &'a Node) -> Option<Self> {
        node.methods.iter().flat_map(|method| &method.devices).find_map(Self::of)
    }

    /// An estimate of how long the agent waits. The true value is on the disks.
    pub fn msgwait_s(&self) -> u64 {
        self.power_timeout_s.checked_sub(MARGIN_S).filter(|wait| *wait > 0).unwrap_or(self.power_timeout_s)
    }
}

/// Whether rgmanager opens a watchdog. Only one program can, and sbd needs it.
pub fn has_other_watchdog_user(conf: &Conf) -> bool {
    conf.rm.watchdog.is_some() || watchdog::is_used(conf)
}
