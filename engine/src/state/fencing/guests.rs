//! What the hypervisor of a lost guest has answered. A watchdog pauses with its guest, so it counts only if the guest
//! is gone (decisions.md#watchdogs-of-guests).

use std::collections::BTreeSet;

use model::ids::{NodeId, NodeName};
use serde::{Deserialize, Serialize};

use crate::types::GuestPower;

/// The answers during one loss.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct GuestAnswers {
    /// The guest was reported as on. Its watchdog no longer counts in this loss.
    pub was_on: bool,
    /// The members that have found it gone since the last other answer.
    pub gone_for: BTreeSet<NodeId>,
}

impl GuestAnswers {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// Why the watchdog of a guest does not count after this answer.
pub(crate) fn may_be_paused(name: &NodeName, power: GuestPower) -> String {
    let answer = if power == GuestPower::On { "reported it as on" } else { "refused the query of its power" };
    format!("{name} may be paused together with its watchdog: its hypervisor {answer}")
}
