//! The pause before a failed job or a failed save is repeated. It doubles with each further failure.

use model::ids::Time;

const FIRST_PAUSE_MS: u64 = 1_000;
const LONGEST_PAUSE_MS: u64 = 30_000;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Backoff {
    failures: u32,
    /// The end of the current pause.
    pub(super) retry_at: Option<Time>,
}

impl Backoff {
    pub(super) fn note_failure(&mut self, now: Time) {
        self.retry_at = Some(now.plus_ms((FIRST_PAUSE_MS << self.failures.min(16)).min(LONGEST_PAUSE_MS)));
        self.failures = self.failures.saturating_add(1);
    }

    /// Ends the pause if its time is over, and returns whether it did.
    pub(super) fn end_pause(&mut self, now: Time) -> bool {
        self.retry_at.take_if(|at| *at <= now).is_some()
    }
}
