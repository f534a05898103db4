//! Waits for a condition, with a limit.

use std::time::{Duration, Instant};

use anyhow::{Result, bail};

/// Polls until there is a value; fails with `what` on timeout.
pub async fn until<T>(what: &str, limit: Duration, mut look: impl AsyncFnMut() -> Option<T>) -> Result<T> {
    let start = Instant::now();
    loop {
        let begun = Instant::now();
        if let Some(value) = look().await {
            return Ok(value);
        }
        if start.elapsed() >= limit {
            bail!("waited {limit:?} in vain for: {what}");
        }
        tokio::time::sleep(lab::poll_pause(begun.elapsed(), start.elapsed())).await;
    }
}
