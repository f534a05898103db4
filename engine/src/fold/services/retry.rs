//! A service that failed to start on every node, or keeps failing right after its start, is tried again: when a link or
//! a connectivity target returns, and otherwise after growing pauses. A node that joins or leaves starts it as in RHEL 6 (`unpark`).

use model::ids::{NodeId, Time};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::status::{FactKind, FactSeverity, Failure, Reason};

use crate::fold::step::Step;
use crate::state::record::{EARLY_MS, EarlyFailures, Retry, ServiceRecord, retry_pause_ms};
use crate::state::replicated::ReplicatedState;

impl ServiceRecord {
    /// Sets or cancels the next attempt of a service that has just been marked as stopped or disabled.
    pub(crate) fn plan_retry(&mut self, step: &mut Step<'_>) {
        let before = self.pause.retry.take().map_or(0, |retry| retry.failed_rounds).max(self.restarts.early.pauses);
        let has_failed = self.state == ServiceState::Stopped && matches!(self.reason, Reason::NoNodeLeft { .. });
        let is_crowded_out = self.is_crowded_out();
        // RHEL 6 leaves a service stopped only if it cannot start.
        let stays_stopped = step.conf.rm.stay_stopped && !self.is_paused_after_start();
        if !(has_failed || is_crowded_out) || stays_stopped {
            return;
        }
        if self.keeps_failing() {
            self.restarts.early.nodes.clear();
            self.restarts.early.pauses = before.saturating_add(1);
        }
        let pause_ms = retry_pause_ms(before);
        self.pause.retry = Some(Retry { at: step.at.plus_ms(pause_ms), failed_rounds: before.saturating_add(1) });
        if is_crowded_out {
            // Another service may take the node first.
            return;
        }
        let service = step.service;
        let seconds = pause_ms / 1000;
        let text = sentence!("Next attempt to start {service} in {seconds} s", service, seconds);
        step.fact(FactSeverity::Info, FactKind::ServiceWaits, text, None);
    }

    pub(crate) fn is_paused_after_start(&self) -> bool {
        self.state == ServiceState::Stopped && matches!(self.reason, Reason::NoNodeLeft { after_start: true, .. })
    }

    /// The started service has failed on this node.
    pub(crate) fn count_early_failure(&mut self, step: &Step<'_>, on: NodeId, failure: &Failure) {
        let is_early = self.last_transition.is_some_and(|started| step.at.since_ms(started) < EARLY_MS);
        if !is_early {
            return self.forget_early_failures();
        }
        let early = &mut self.restarts.early;
        early.count = early.count.saturating_add(1);
        early.last = Some(failure.clone());
        early.nodes.insert(on);
    }

    /// The service has run for `EARLY_MS` after an early failure.
    pub(crate) fn confirm_stable(&mut self, step: &mut Step<'_>) {
        if self.keeps_failing() {
            let seconds = EARLY_MS / 1000;
            let text = sentence!("Service {service} has been running for {seconds} s", service = step.service, seconds);
            step.fact(FactSeverity::Info, FactKind::ServiceWaits, text, None);
        }
        self.forget_early_failures();
    }

    pub(crate) fn forget_early_failures(&mut self) {
        if self.keeps_failing() && self.is_paused_after_start() {
            // The pause had kept the recovery open.
            self.round.check_failed = false;
        }
        self.restarts.early = EarlyFailures::default();
    }
}

impl ReplicatedState {
    /// A possible cause has ended: every pause ends now. If a round is in progress and fails, the shortest pause
    /// follows it.
    pub(crate) fn retry_now(&mut self, at: Time) {
        for name in self.services.select(|_, record| record.pause.retry.is_some()) {
            let Some(mut record) = self.services.get_mut(&name) else { continue };
            let waiting = record.pause.retry.filter(|_| record.next_attempt().is_some());
            record.pause.retry = waiting.map(|retry| Retry { at: retry.at.min(at), ..retry });
        }
    }
}
