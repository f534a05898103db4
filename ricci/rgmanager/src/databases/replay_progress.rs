//! Measures for how long the replay of a standby has stood still although it has received more.

use std::time::{Duration, Instant};

#[derive(Debug, Default)]
pub(super) struct ReplayProgress {
    /// The replayed position, and since when it has been behind.
    behind: Option<(u64, Instant)>,
}

impl ReplayProgress {
    /// A standby stops being up to date after this time.
    pub(super) const STALL_LIMIT: Duration = Duration::from_secs(30);

    pub(super) fn stalled_for(&mut self, replayed: u64, has_more: bool) -> Duration {
        let known = self.behind.filter(|(position, _)| *position == replayed);
        self.behind = has_more.then(|| known.unwrap_or((replayed, Instant::now())));
        self.behind.map_or(Duration::ZERO, |(_, since)| since.elapsed())
    }
}
