//! Nodes that stopped responding: what is known about each, and how it was confirmed to be off.

use model::conf::types::FenceMethod;
use model::ids::{BootId, ConfVersion, NodeId, Time};
use model::status::{FenceAttempt, FenceConfirmationKind, FenceOutcome};
use serde::{Deserialize, Serialize};

use crate::state::fencing::guests::GuestAnswers;

/// A node that left without a goodbye, or has not joined since the cluster was formed.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LostNode {
    /// `None`: it has not joined since the cluster was formed.
    pub boot: Option<BootId>,
    /// A quorate coordinator, or an operator, has decided to fence it.
    pub victim: bool,
    /// It was missing when the cluster was formed.
    pub startup: bool,
    /// It announced a restart of its daemon, which gets more time.
    #[serde(default)]
    pub restarting: bool,
    pub since: Option<Time>,
    /// Attempts so far.
    pub attempt: u32,
    /// The member that makes the current attempt, and its method; `None` between attempts.
    pub running: Option<(NodeId, u32)>,
    pub unfenceable: bool,
    pub last: Option<FenceAttempt>,
    /// An agent has reported success, and cluster.conf requires a reboot as proof.
    #[serde(default)]
    pub unwitnessed: bool,
    /// An operator or `recovery="fence"` had it fenced while it was a member with an armed watchdog. That counts as a
    /// test of the watchdog.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tested: bool,
    /// An operator had it fenced while it was a member. Disproved methods then get one attempt, which can prove them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ordered: bool,
    #[serde(default, skip_serializing_if = "GuestAnswers::is_empty")]
    pub guest: GuestAnswers,
    /// The active configuration version at the last attempt.
    pub conf_version: ConfVersion,
}

/// How a node was last confirmed to be off.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct FenceConfirmation {
    pub at: Time,
    pub how: FenceConfirmationKind,
    pub boot: Option<BootId>,
    pub witnessed_gone: bool,
    pub witnessed_reboot: Option<bool>,
}

impl LostNode {
    pub(crate) fn new(boot: Option<BootId>, startup: bool, since: Option<Time>, conf_version: ConfVersion) -> Self {
        Self {
            boot,
            victim: false,
            startup,
            restarting: false,
            since,
            attempt: 0,
            running: None,
            unfenceable: false,
            last: None,
            unwitnessed: false,
            tested: false,
            ordered: false,
            guest: GuestAnswers::default(),
            conf_version,
        }
    }
}

impl FenceConfirmation {
    pub(crate) fn outcome(&self) -> FenceOutcome {
        FenceOutcome {
            at: self.at,
            how: self.how.clone(),
            witnessed_gone: self.witnessed_gone,
            witnessed_reboot: self.witnessed_reboot,
        }
    }
}

impl LostNode {
    /// The success that an agent reported and that is not proven yet.
    pub(crate) fn claimed(&self) -> Option<FenceConfirmationKind> {
        let last = self.last.as_ref().filter(|_| self.unwitnessed)?;
        Some(FenceConfirmationKind::Agent { by: last.by.clone(), method: last.method.clone() })
    }
}

/// The names of the devices of a method, in order.
pub(crate) fn device_names(method: &FenceMethod) -> Vec<String> {
    method.devices.iter().map(|device| device.device.clone()).collect()
}
