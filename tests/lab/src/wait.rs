//! Waiting for a condition with a deadline, and the lab's clock.
//!
//! All hosts share the machine's clock, so wall-clock times of probes, events and hosts' logs compare directly.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, bail};

use crate::not_begun::NOT_BEGUN;

/// Polling interval for conditions without an event.
const LOOK_EVERY: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// The pause after a check that took `cost`. Most checks start a program on a host; repeated without a pause, they use
/// the processors that the cluster needs. The pause stays short compared with the time already `waited`.
pub fn poll_pause(cost: Duration, waited: Duration) -> Duration {
    (cost * 5).min(waited / 5).clamp(LOOK_EVERY, PAUSE_MAX)
}

/// Polls until `look` returns a value; fails with `what` on timeout.
pub fn wait_for<T>(what: &str, limit: Duration, mut look: impl FnMut() -> Option<T>) -> Result<T> {
    let start = Instant::now();
    loop {
        let begun = Instant::now();
        if let Some(value) = look() {
            return Ok(value);
        }
        if start.elapsed() >= limit {
            bail!("waited {limit:?} in vain for: {what}");
        }
        std::thread::sleep(poll_pause(begun.elapsed(), start.elapsed()));
    }
}

/// Marks the failure of a step that only starts hosts or a browser, so that the test is repeated. Never use it after
/// the first check or fault of a test.
pub fn before_the_test<T>(result: Result<T>) -> Result<T> {
    result.context(NOT_BEGUN)
}

/// Unix time in seconds, as in events.log.
pub fn epoch_s(at: SystemTime) -> f64 {
    at.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64()
}
