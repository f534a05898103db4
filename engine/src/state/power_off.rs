//! A cluster that is powered off as a whole. Its nodes return in any order, and a slow one is not fenced while it boots.
//!
//! This only delays fencing and starts, so an outdated record does no harm.

use std::collections::BTreeSet;

use model::ids::NodeId;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PowerOff {
    /// The members that are being powered off. Saved with the intents.
    pub ordered: BTreeSet<NodeId>,
    /// Nodes that were powered off with the previous history, and were missing when this one was formed.
    pub awaited: BTreeSet<NodeId>,
}

impl PowerOff {
    pub(crate) fn is_empty(&self) -> bool {
        self.ordered.is_empty() && self.awaited.is_empty()
    }
}
