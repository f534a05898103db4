//! Event sources for failure detection on a node. Without them, failures are detected only at the next periodic
//! check.
//!
//! Created by rgmanager on start and included in the node status and the node report of ricci.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// An event source on a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Watch {
    pub source: Source,
    /// Why the source is unavailable. `None` if it works.
    pub missing: Option<String>,
}

/// Types of event sources.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Source {
    /// cgroup v2: the processes of each resource, and when the last one exits.
    Cgroups,
    /// pidfd: the exit of a main process.
    Processes,
    /// netlink: the loss of an address or link.
    Addresses,
    /// `/proc/self/mountinfo`: changes of mounts.
    Mounts,
    /// D-Bus: state changes of systemd units.
    Units,
}

impl Source {
    /// Name for output.
    pub fn text(self) -> &'static str {
        match self {
            Self::Cgroups => "resource processes (cgroup v2)",
            Self::Processes => "process exits (pidfd)",
            Self::Addresses => "addresses and links (netlink)",
            Self::Mounts => "mounts (mountinfo)",
            Self::Units => "systemd units (D-Bus)",
        }
    }
}

impl Watch {
    /// Creates the entry from the result of opening the source.
    pub fn of<T>(source: Source, opened: &Result<T, impl std::fmt::Display>) -> Self {
        Self { source, missing: opened.as_ref().err().map(ToString::to_string) }
    }
}
