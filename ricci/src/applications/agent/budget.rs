//! The time limit of an action of the agent. Its timeout is very long, because only the agent reads the times of the
//! Compose file. So each long wait is announced here, and an action that hangs anywhere else ends soon.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

/// For everything between two announced waits.
const SLACK: Duration = Duration::from_secs(240);

pub(super) struct Budget {
    /// From the timeout of the action.
    end: Instant,
    overdue_at: watch::Sender<Instant>,
}

impl Budget {
    /// Also returns a future that yields whether the action is overdue. It needs another thread than the action, which
    /// can block on its storage.
    pub(super) fn new(timeout: Duration) -> (Self, impl Future<Output = bool>) {
        let (overdue_at, mut changes) = watch::channel(Instant::now() + SLACK);
        let is_overdue = async move {
            loop {
                let at = *changes.borrow_and_update();
                match tokio::time::timeout_at(at, changes.changed()).await {
                    Ok(Ok(())) => {}
                    result => return result.is_err(),
                }
            }
        };
        // The rest is for the message, or for killing what did not stop.
        (Self { end: Instant::now() + timeout / 10 * 8, overdue_at }, is_overdue)
    }

    /// Returns as much of the wait as the timeout leaves.
    pub(super) fn allow(&self, wait: Duration) -> Duration {
        let wait = wait.min(self.end.saturating_duration_since(Instant::now()));
        self.overdue_at.send_replace(Instant::now() + wait + SLACK);
        wait
    }
}
