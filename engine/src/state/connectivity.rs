//! The connectivity targets of this node, and what it has sent to the other members.

use model::status::TargetStatus;

use crate::state::reachability::Reachability;
use crate::types::ViewTag;

/// The targets of this node and of the other members.
#[derive(Debug, Clone, Default)]
pub(crate) struct Connectivity {
    /// This node's targets, as last reported by the driver.
    pub(crate) own: Vec<TargetStatus>,
    /// No target responded to the last check.
    pub(crate) silent: bool,
    /// What was last sent to the other members, and in which membership.
    pub(crate) sent: Option<(ViewTag, Vec<TargetStatus>)>,
    pub(crate) members: Reachability,
}

impl Connectivity {
    pub(crate) fn take_in(&mut self, targets: Vec<TargetStatus>, silent: bool) {
        self.own = targets;
        self.silent = silent;
    }

    /// Targets that changed since the last message. A target that was never sent counts only if it is lost.
    pub(crate) fn changed(&self) -> Vec<String> {
        let sent = self.sent.as_ref().map(|(_, sent)| sent.as_slice()).unwrap_or_default();
        let before = |name: &str| sent.iter().find(|one| one.name == name).is_none_or(|one| one.reached);
        self.own.iter().filter(|one| before(&one.name) != one.reached).map(|one| one.name.clone()).collect()
    }
}
