//! A service that failed to start on every node is tried again: when a link or a connectivity target returns, and
//! otherwise after growing pauses. A node that joins or leaves starts it as in RHEL 6 (`unpark`).

use shared::feature::Feature;
use shared::ids::Time;
use shared::sentence;
use shared::status::{FactKind, FactSeverity, Reason};
use shared::text::ServiceState;

use crate::fold::step::Step;
use crate::state::record::{Record, Retry};
use crate::state::replicated::Replicated;

/// The pause after the first failed round. It doubles with each further one.
const PAUSE_MS: u64 = 10_000;

const PAUSE_MAX_MS: u64 = 300_000;

impl Record {
    /// Sets or cancels the next attempt of a service that has just been marked as stopped or disabled.
    pub(crate) fn plan_retry(&mut self, step: &mut Step<'_>) {
        let before = self.pause.retry.take().map_or(0, |retry| retry.failed_rounds);
        let has_failed = self.state == ServiceState::Stopped && matches!(self.reason, Reason::NoNodeLeft { .. });
        let is_crowded_out = self.is_crowded_out() && step.supports(Feature::CrowdedRetry);
        if !(has_failed || is_crowded_out) || step.conf.rm.stay_stopped || !step.supports(Feature::StartRetry) {
            return;
        }
        let pause_ms = (PAUSE_MS << before.min(16)).min(PAUSE_MAX_MS);
        self.pause.retry = Some(Retry { at: step.at.plus_ms(pause_ms), failed_rounds: before.saturating_add(1) });
        if is_crowded_out {
            // Another service may take the node first.
            return;
        }
        let (service, seconds) = (step.service, pause_ms / 1000);
        let text = sentence!("Next attempt to start {service} in {seconds} s", service, seconds);
        step.fact(FactSeverity::Info, FactKind::ServiceWaits, text, None);
    }
}

impl Replicated {
    /// A possible cause has ended: every pause ends now. If a round is in progress and fails, the shortest pause
    /// follows it.
    pub(crate) fn retry_now(&mut self, at: Time) {
        if !self.supports(Feature::StartRetry) {
            return;
        }
        for name in self.services.select(|_, record| record.pause.retry.is_some()) {
            let Some(mut record) = self.services.get_mut(&name) else { continue };
            let waiting = record.pause.retry.filter(|_| record.next_attempt().is_some());
            record.pause.retry = waiting.map(|retry| Retry { at: retry.at.min(at), ..retry });
        }
    }

    /// For a joining member of an older release, which leaves such services stopped.
    pub(crate) fn forget_retries(&mut self) {
        for name in self.services.select(|_, record| record.pause.retry.is_some()) {
            if let Some(mut record) = self.services.get_mut(&name) {
                record.pause.retry = None;
            }
        }
    }
}
