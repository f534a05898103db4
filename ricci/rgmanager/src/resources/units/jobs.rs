//! Waits for the jobs of systemd, and cancels those that wait for the stop of this daemon. systemd itself enforces the
//! timeouts of a unit.

use std::time::Duration;

use machine::systemd::{Bus, systemctl};

use super::OWN_UNIT;
use crate::resources::paths::SystemPaths;

/// How often a start or stop that has not finished checks whether it waits for the stop of this daemon.
const HELD_POLL: Duration = Duration::from_secs(1);

/// The jobs of some units.
pub(crate) struct Jobs<'a> {
    pub(crate) places: &'a SystemPaths,
    pub(crate) units: &'a [&'a str],
}

impl Jobs<'_> {
    pub(crate) fn too_late(&self) -> String {
        format!("cannot start {} while rgmanager is stopping", self.units.join(", "))
    }

    /// Runs a command that waits for the jobs. `None`: they were canceled, see `cancel_held`.
    pub(crate) async fn unless_held<T>(&self, call: impl Future<Output = T>) -> Option<T> {
        let mut call = Box::pin(call);
        let mut is_canceled = false;
        loop {
            match tokio::time::timeout(HELD_POLL, &mut call).await {
                Ok(ended) => return (!is_canceled).then_some(ended),
                Err(_) => is_canceled |= Box::pin(self.cancel_held()).await,
            }
        }
    }

    /// Once this daemon is stopping, a job that has not begun waits for that stop (`drop_ins`), which waits for the
    /// job. Returns whether there was such a job.
    pub(super) async fn cancel_held(&self) -> bool {
        let mut bus = Bus::at(&self.places.systemd);
        if !bus.state(OWN_UNIT).await.is_ok_and(|own| own.is_stopping()) {
            return false;
        }
        let mut is_canceled = false;
        for name in self.units {
            let Ok(unit) = bus.state(name).await else { continue };
            if let Some(job) = unit.job.filter(|_| unit.active != "activating" && !unit.is_stopping()) {
                is_canceled |= systemctl::succeeds_at(&self.places.systemctl, &["cancel", &job.to_string()]).await;
            }
        }
        is_canceled
    }
}
