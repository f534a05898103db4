//! `<connectivity>`: addresses outside the cluster that every node should reach. Services move to a node that reaches
//! more of them. It replaces Heartbeat's ping nodes and ipfail, and the weighted checks of keepalived.
//!
//! Read by `view` and validated by `check::connectivity`. rgmanager probes the addresses; the engine decides.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::conf::duration::parse_duration_ms;
use crate::conf::types::{Conf, Service};
use crate::conf::view::Reader;

/// Maximum number of targets that a node probes.
pub const TARGETS_MAX: usize = 32;

/// The value of `targets` for a service that ignores all targets.
pub const NO_TARGETS: &str = "none";

/// `<connectivity>`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Connectivity {
    /// Whether services move; otherwise target status is only displayed.
    pub moves_services: bool,
    /// Probe interval.
    pub interval_ms: u64,
    /// A target is unreachable after this time without a response.
    pub lost_after_ms: u64,
    /// How long a node must reach more targets before a service moves there.
    pub hold_ms: u64,
    /// Maximum number of connectivity moves per service within `window_ms`.
    pub max_moves: u32,
    pub window_ms: u64,
    pub targets: Vec<Target>,
}

/// `<target>`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    pub name: String,
    /// The target is reachable if any of these responds.
    pub addresses: Vec<IpAddr>,
    /// The TCP port to connect to; `None` to ping the addresses instead.
    pub port: Option<u16>,
    /// Send ARP requests instead of pings.
    #[serde(default)]
    pub arp: bool,
    /// A shell command that must succeed, instead of addresses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
    /// Runs the command; `None`: root.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// How many targets it counts for. A target with a weight is only a preference; a command always has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weight: Option<u16>,
}

impl Default for Connectivity {
    fn default() -> Self {
        Self {
            moves_services: true,
            interval_ms: 2_000,
            lost_after_ms: 10_000,
            hold_ms: 5_000,
            max_moves: 3,
            window_ms: 600_000,
            targets: Vec::new(),
        }
    }
}

impl Conf {
    /// Names of the targets that apply to a service; empty if it ignores all of them.
    pub fn targets_of<'c>(&'c self, service: &'c Service) -> Vec<&'c str> {
        let all = self.connectivity.targets.iter().map(|target| target.name.as_str());
        match &service.targets {
            None => all.collect(),
            Some(wanted) => all.filter(|name| wanted.iter().any(|one| one == name)).collect(),
        }
    }
}

/// Splits an attribute into names or addresses.
pub fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split([',', ' ', '\t', '\n']).filter(|word| !word.is_empty())
}

impl Reader<'_> {
    pub(in crate::conf) fn read_connectivity(&mut self) -> Connectivity {
        let default = Connectivity::default();
        let Some(element) = self.document.select("/cluster/rm/connectivity").first().copied() else { return default };
        let time =
            |reader: &Self, name: &str, default: u64| reader.text(element, name).map_or(default, parse_duration_ms);
        let elements: Vec<_> = self.document.children_named(element, "target").collect();
        let mut targets = Vec::new();
        for target in elements {
            let command = self.text(target, "command").map(str::to_owned);
            let weight = self.number(target, "weight").or(command.as_ref().map(|_| 1));
            let addresses = self.text(target, "address").unwrap_or_default();
            targets.push(Target {
                weight,
                user: self.text(target, "user").map(str::to_owned),
                command,
                name: self.text(target, "name").unwrap_or_default().to_owned(),
                addresses: words(addresses).filter_map(|address| address.parse().ok()).collect(),
                port: self.number(target, "port"),
                arp: self.text(target, "probe").is_some_and(|probe| probe.eq_ignore_ascii_case("arp")),
            });
        }
        Connectivity {
            moves_services: self.text(element, "action") != Some("watch"),
            interval_ms: time(self, "interval", default.interval_ms),
            lost_after_ms: time(self, "lost_after", default.lost_after_ms),
            hold_ms: time(self, "hold", default.hold_ms),
            max_moves: self.number(element, "max_moves").unwrap_or(default.max_moves),
            window_ms: time(self, "window", default.window_ms),
            targets,
        }
    }
}
