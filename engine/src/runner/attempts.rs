//! Failure counts and retry times of the always-ready resources on this node.

use model::ids::Time;
use model::status::Failure;

/// The delay after the first failure. Doubles with each further failure.
const PAUSE_MS: u64 = 5_000;

/// The maximum delay. When the resources have run for this long, earlier failures no longer count.
const PAUSE_MAX_MS: u64 = 600_000;

/// The results of earlier attempts.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Attempts {
    failures: u32,
    /// Kept until all resources are running again.
    pub(crate) failure: Option<Failure>,
    /// When the next attempt starts.
    pub(crate) next: Option<Time>,
}

impl Attempts {
    /// Records a failed attempt. The argument is the time at which all resources were up, if they ever were.
    pub(crate) fn note(&mut self, since: Option<Time>, failure: Option<Failure>, now: Time) {
        if since.is_some_and(|since| now.since_ms(since) >= PAUSE_MAX_MS) {
            self.failures = 0;
        }
        let pause_ms = (PAUSE_MS << self.failures.min(16)).min(PAUSE_MAX_MS);
        self.failures += 1;
        self.next = Some(now.plus_ms(pause_ms));
        self.note_stop(failure);
    }

    /// A resource that failed to stop cannot be started again.
    pub(crate) fn note_stop(&mut self, failure: Option<Failure>) {
        self.failure = self.failure.take().or(failure);
    }
}
