//! Sends the observations of one copy to the main loop: changes at once, and moving numbers once a second.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use engine::database::{Condition, JobId, Link, Observation, Position};
use shared::status::CopyFigures;
use tokio::sync::Notify;

const NUMBERS_EVERY: Duration = Duration::from_secs(1);

/// Shared by a keeper and the main loop. Only the newest observation waits, so there is no queue.
#[derive(Clone)]
pub(super) struct Reporter {
    inner: Arc<Mutex<Inner>>,
    wake: Arc<Notify>,
}

#[derive(Default)]
struct Inner {
    job: Option<JobId>,
    figures: CopyFigures,
    last: Option<(Instant, Observation)>,
    is_unread: bool,
}

impl Reporter {
    pub(super) fn new(wake: Arc<Notify>) -> Self {
        Self { inner: Arc::default(), wake }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Later observations belong to this job.
    pub(super) fn begin(&self, job: JobId) {
        let mut inner = self.lock();
        (inner.job, inner.last, inner.is_unread) = (Some(job), None, false);
    }

    /// The last reported condition, if it is that of a running repair.
    pub(super) fn repair(&self) -> Option<Condition> {
        let last = self.lock().last.as_ref().map(|(_, observation)| observation.condition.clone());
        last.filter(|condition| matches!(condition, Condition::Copying | Condition::Rewinding))
    }

    /// Changes the figures of the next observation.
    pub(super) fn note(&self, change: impl FnOnce(&mut CopyFigures)) {
        change(&mut self.lock().figures);
    }

    pub(super) fn copied(&self, bytes: u64, total: u64) {
        self.note(|figures| (figures.copied_bytes, figures.size_bytes) = (Some(bytes), Some(total)));
        self.tell(Condition::Copying);
    }

    pub(super) fn tell(&self, condition: Condition) {
        self.observe(condition.into(), false);
    }

    /// Adds the figures. `is_urgent`: a change of the numbers is reported at once, too.
    pub(super) fn observe(&self, observation: Observation, is_urgent: bool) {
        let mut inner = self.lock();
        if observation.condition != Condition::Copying {
            inner.figures.copied_bytes = None;
        }
        let observation = Observation { figures: inner.figures.clone(), ..observation };
        let is_due = inner.last.as_ref().is_none_or(|(at, last)| {
            *last != observation && (is_urgent || at.elapsed() >= NUMBERS_EVERY || gist(last) != gist(&observation))
        });
        if is_due {
            (inner.last, inner.is_unread) = (Some((Instant::now(), observation)), true);
            self.wake.notify_one();
        }
    }

    /// For the main loop: the observation that it has not seen yet.
    pub(super) fn take(&self) -> Option<(JobId, Observation)> {
        let mut inner = self.lock();
        if !std::mem::take(&mut inner.is_unread) {
            return None;
        }
        inner.job.zip(inner.last.as_ref().map(|(_, observation)| observation.clone()))
    }
}

/// An observation without its moving numbers.
fn gist(observation: &Observation) -> Observation {
    let mut condition = observation.condition.clone();
    match &mut condition {
        Condition::Primary { standbys, .. } => {
            for link in standbys.values_mut() {
                *link = Link { is_current: link.is_current, ..Link::default() };
            }
        }
        Condition::Standby { position, .. } => *position = Position::default(),
        _ => {}
    }
    Observation { condition, figures: CopyFigures::default(), ..*observation }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moving_position_is_held_back_but_a_change_of_condition_or_job_is_not() {
        let reporter = Reporter::new(Arc::default());
        let standby = |offset| Condition::Standby { position: Position { timeline: 1, offset }, is_complete: true };
        let told = |condition| {
            reporter.tell(condition);
            reporter.take().map(|(job, _)| job.0)
        };
        reporter.begin(JobId(1));
        assert_eq!((told(standby(1)), told(standby(2)), told(Condition::Diverged)), (Some(1), None, Some(1)));
        reporter.tell(standby(3));
        reporter.begin(JobId(2));
        assert_eq!(reporter.take(), None);
        assert_eq!(told(standby(3)), Some(2));
    }
}
