//! The only place that reads the wall clock. Used for displayed timestamps and the expiry of one-time tokens; deadlines
//! use tokio's monotonic clock.

use std::time::{SystemTime, UNIX_EPOCH};

/// Milliseconds since the UNIX epoch; 0 if the clock is set earlier.
pub(super) fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
