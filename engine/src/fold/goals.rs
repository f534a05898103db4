//! Judges the request of a service by its goal. A request can meet a move or a recovery that was decided without it,
//! so the end of a start or stop proves nothing. Only failures end a request elsewhere.
//!
//! `copies` judges the requests of services without an owner, and `resource_failures` a convalesce request.

use model::conf::types::Conf;
use model::ids::NodeName;
use model::rhel6_text::{ResultCode, ServiceState};
use model::status::Command;

use crate::fold::step::Step;
use crate::state::record::{ActiveRequest, ServiceRecord};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum GoalProgress {
    Reached,
    /// Its own attempt has ended on another node (rhel6.md#requests).
    FellBack,
    /// The policy carries it out next.
    NotAttempted,
}

impl ServiceRecord {
    fn progress(&self, order: &ActiveRequest, conf: &Conf) -> GoalProgress {
        let is_owner = |name: &NodeName| conf.node(name).is_some_and(|node| self.owner == Some(node.id));
        let is_disabled = self.state == ServiceState::Disabled && self.owner.is_none();
        let (is_reached, may_fall_back) = match &order.request.command {
            Command::Disable { .. } => (is_disabled, false),
            Command::Stop { .. } => (is_disabled || (self.state == ServiceState::Stopped && self.pause.parked), false),
            _ if self.state != ServiceState::Started => (false, false),
            Command::Migrate { to, .. } => (is_owner(to), false),
            Command::Relocate { to: Some(to), .. } => (is_owner(to), true),
            Command::Relocate { to: None, .. } => (self.owner != order.owner_before, true),
            Command::Restart { .. } => (order.begun, false),
            Command::Enable { .. } => (true, false),
            _ => (false, false),
        };
        match is_reached {
            true => GoalProgress::Reached,
            false if may_fall_back && order.begun => GoalProgress::FellBack,
            false => GoalProgress::NotAttempted,
        }
    }

    /// The service has started, or is down as requested: ends its request, or leaves it to the policy.
    pub(crate) fn judge_order(&mut self, step: &mut Step<'_>, text: String) {
        let Some(progress) = self.order.as_ref().map(|order| self.progress(order, step.conf)) else { return };
        let owner = self.owner.filter(|_| self.state == ServiceState::Started);
        let Some(order) = &mut self.order else { return };
        if progress == GoalProgress::NotAttempted {
            order.begun = false;
            order.owner_before = self.owner;
            return;
        }
        let has_stayed = matches!(order.request.command, Command::Relocate { .. })
            && progress != GoalProgress::Reached
            && owner == order.owner_before;
        let code = if has_stayed { ResultCode::OriginalOwner } else { ResultCode::Success };
        self.end_order(step.folded, code, owner.map(|node| step.name_of(node)), text);
    }

    /// The service has stopped and starts again. Whatever the stop was for, the request selects the next node.
    pub(crate) fn aim_at_goal(&mut self, step: &Step<'_>) {
        let Some(order) = self.order.as_ref().filter(|_| self.round.tried.is_empty()) else { return };
        let from = order.owner_before.or(self.last_owner);
        self.round.prefer = match &order.request.command {
            Command::Relocate { to: Some(to), .. } => step.conf.node(to).map(|node| node.id),
            Command::Relocate { to: None, .. } => self.round.prefer.filter(|node| Some(*node) != from),
            Command::Restart { .. } => from,
            _ => return,
        };
        self.round.avoid = from.filter(|_| from != self.round.prefer);
    }

    /// A migration has failed. Another request than that for the migration continues, if the service accepts it.
    pub(crate) fn fail_migration_order(&mut self, step: &mut Step<'_>, code: ResultCode, text: String) {
        let continues = match self.order.as_ref().map(|order| &order.request.command) {
            Some(Command::Migrate { .. }) => false,
            Some(Command::Disable { .. }) => true,
            _ => self.state != ServiceState::Failed,
        };
        if !continues {
            let owner = self.owner.filter(|_| self.state == ServiceState::Started);
            self.end_order(step.folded, code, owner.map(|node| step.name_of(node)), text);
        }
    }
}
