//! Proves that the token goes round the ring, and so that all its nodes run.
//!
//! corosync's count of received tokens does not: it includes those that a node repeats because the ring is broken.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::ffi::Cpg;
use super::query::{QueryError, ask};
use super::{Event, patiently};

/// A process can join a group only once.
static GROUPS: AtomicU64 = AtomicU64::new(0);

/// Whether the token has made a whole rotation since the call. Joins a group of its own, and sends a message once that
/// is confirmed. Each step needs a new token. If the ring breaks, the token of the next one counts.
pub async fn token_rotates(deadline: Duration) -> Result<bool, QueryError> {
    let end = Instant::now() + deadline;
    ask("a rotation of the token", deadline, move || {
        let mut cpg = Cpg::open()?;
        let number = GROUPS.fetch_add(1, Ordering::Relaxed);
        cpg.join(&format!("rotation-{}-{}-{number}", cpg.local_node()?, std::process::id()))?;
        while let Some(left) = end.checked_duration_since(Instant::now()) {
            match cpg.dispatch()? {
                Some(Event::MembershipChanged { .. }) => patiently(left, || cpg.multicast(&[0]))?,
                Some(Event::Delivered { .. }) => return Ok(true),
                Some(_) => {}
                None => {
                    let left = Timespec::try_from(left).unwrap_or_default();
                    // The next dispatch reports a broken connection.
                    let _ = poll(&mut [PollFd::new(&cpg.fd(), PollFlags::IN)], Some(&left));
                }
            }
        }
        Ok(false)
    })
    .await
}
