//! When a service that fails again and again is paused and tried again. `fold::services::retry` sets the length of the
//! pauses.
//!
//! A service that keeps failing right after its start is paused before it returns to a node. One that has failed to
//! start on the free nodes waits for the occupied ones, and tries the free ones again meanwhile.

use model::conf::types::Service;
use model::ids::{NodeId, Time};
use model::rhel6_text::ServiceState;
use model::status::Reason;

use crate::message::Decision;
use crate::policy::services::ServiceView;
use crate::state::placement::Load;
use crate::state::record::{EARLY_MS, ServiceRecord};
use crate::state::replicated::node_name;

impl ServiceView<'_> {
    /// Whether the service keeps failing, and has done so on this node since its last pause.
    pub(super) fn has_failed_on(&self, node: NodeId) -> bool {
        self.record.keeps_failing() && self.record.restarts.early.nodes.contains(&node)
    }

    /// Stops the recovery instead of a start on `next`.
    pub(super) fn pause_recovery(&self, next: NodeId) -> Option<(Decision, Reason)> {
        // Otherwise it moves for another reason, such as standby.
        let has_just_failed = self.record.last_owner.is_some_and(|node| self.has_failed_on(node));
        // A recovery that finds no node at first, for example while the replicas restart, continues from `stopped`.
        let is_recovery = match self.record.state {
            ServiceState::Stopped => !self.record.is_crowded_out(),
            state => state == ServiceState::Recovering,
        };
        if !is_recovery || !has_just_failed || !self.has_failed_on(next) {
            return None;
        }
        let tried = self.record.restarts.early.nodes.iter().map(|&id| node_name(self.conf, id)).collect();
        self.settle(ServiceState::Stopped, Reason::NoNodeLeft { tried, after_start: true })
    }

    /// Ends the early failures of a started service, once it has run long enough.
    pub(super) fn confirm_stable(&self, now: Time) -> Option<(Decision, Reason)> {
        let due = self.record.last_transition.filter(|_| self.record.restarts.early.count > 0)?.plus_ms(EARLY_MS);
        if due > now {
            self.look_again(Some(due));
            return None;
        }
        Some((Decision::Stable { service: self.name.clone(), epoch: self.record.epoch }, self.record.reason.clone()))
    }

    /// The record without its failed starts, once the pause is over.
    pub(crate) fn record_for_retry(&self, now: Time) -> Option<ServiceRecord> {
        if !self.record.is_crowded_out() || self.conf.rm.stay_stopped {
            return None;
        }
        if let Some(retry) = self.record.pause.retry.filter(|retry| retry.at > now) {
            self.look_again(Some(retry.at));
            return None;
        }
        let mut record = self.record.clone();
        record.round.tried.clear();
        Some(record)
    }

    /// A retry displaces nothing.
    pub(super) fn retry_beside_others(
        &self,
        service: &Service,
        load: &Load<'_>,
        now: Time,
    ) -> Option<(Decision, Reason)> {
        let record = self.record_for_retry(now)?;
        let view = ServiceView::new(self.state, self.conf, self.name, &record, self.eligible_nodes);
        let next = view.place(service, load, now);
        self.look_again(view.due.get());
        let (start, mut reason) = next.decision().filter(|(decision, _)| matches!(decision, Decision::Start { .. }))?;
        if let Reason::Placed { because, .. } = &mut reason {
            let tried = self.record.round.tried.iter().map(|&id| node_name(self.conf, id)).collect();
            **because = Reason::NoNodeLeft { tried, after_start: false };
        }
        Some((start, reason))
    }
}
