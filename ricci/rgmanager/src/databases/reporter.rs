//! Sends the observations of one copy to the main loop: changes at once, and moving numbers once a second.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use engine::database::{Condition, JobId, Link, Observation, Position};
use model::status::CopyFigures;
use tokio::sync::Notify;

const NUMBERS_EVERY: Duration = Duration::from_secs(1);
/// A start or a rewind that takes longer is reported.
const WORK_USUALLY: Duration = Duration::from_secs(120);
const FAILURES_COUNT_FOR: Duration = Duration::from_secs(3600);

/// Shared by a worker and the main loop. Only the newest observation waits, so there is no queue.
#[derive(Clone)]
pub(super) struct Reporter {
    inner: Arc<Mutex<ReporterState>>,
    wake: Arc<Notify>,
}

#[derive(Default)]
struct ReporterState {
    job: Option<JobId>,
    figures: CopyFigures,
    last: Option<(Instant, Observation)>,
    is_unread: bool,
    /// Why writes fail, according to the disk and to the server.
    disk_error: Option<String>,
    server_error: Option<String>,
    /// When writes began to fail on the primary.
    write_failures: Vec<Instant>,
    /// Since when the copy is starting or rewinding.
    working_since: Option<Instant>,
}

impl ReporterState {
    /// The figures for an observation with this condition.
    fn figures(&mut self, condition: &Condition) -> CopyFigures {
        if *condition != Condition::Copying {
            self.figures.copied_bytes = None;
        }
        let error = self.disk_error.clone().or_else(|| self.server_error.clone());
        self.write_failures.retain(|at| at.elapsed() < FAILURES_COUNT_FOR);
        if error.is_some() && self.figures.write_error.is_none() && matches!(condition, Condition::Primary { .. }) {
            self.write_failures.push(Instant::now());
        }
        self.figures.write_error = error;
        self.figures.write_failures = u32::try_from(self.write_failures.len()).unwrap_or(u32::MAX);
        let works = matches!(condition, Condition::Starting | Condition::Rewinding);
        self.working_since = works.then(|| self.working_since.unwrap_or_else(Instant::now));
        let mut figures = self.figures.clone();
        if self.working_since.is_some_and(|since| since.elapsed() >= WORK_USUALLY) {
            let minutes = WORK_USUALLY.as_secs() / 60;
            figures.obstacle.get_or_insert_with(|| format!("its server has not started within {minutes} minutes"));
        }
        figures
    }
}

impl Reporter {
    pub(super) fn new(wake: Arc<Notify>) -> Self {
        Self { inner: Arc::default(), wake }
    }

    fn lock(&self) -> MutexGuard<'_, ReporterState> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Later observations belong to this job.
    pub(super) fn begin(&self, job: JobId) {
        let mut inner = self.lock();
        inner.job = Some(job);
        inner.last = None;
        inner.is_unread = false;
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

    /// Reports at once, because the worker may be waiting for a server that hangs.
    pub(super) fn note_disk(&self, error: Option<String>, low_space_bytes: Option<u64>) {
        let mut inner = self.lock();
        inner.disk_error = error;
        inner.figures.low_space_bytes = low_space_bytes;
        drop(inner);
        self.send_figures();
    }

    /// Repeats the last observation, if its figures have changed.
    pub(super) fn send_figures(&self) {
        let mut inner = self.lock();
        if let Some((_, last)) = inner.last.clone() {
            self.send(&mut inner, last, true);
        }
    }

    pub(super) fn note_server_error(&self, error: Option<String>) {
        self.lock().server_error = error;
    }

    pub(super) fn cannot_write(&self) -> bool {
        self.lock().figures.write_error.is_some()
    }

    pub(super) fn copied(&self, bytes: u64, total: u64) {
        self.note(|figures| {
            figures.copied_bytes = Some(bytes);
            figures.size_bytes = Some(total);
        });
        self.tell(Condition::Copying);
    }

    pub(super) fn tell(&self, condition: Condition) {
        self.observe(condition.into(), false);
    }

    /// Adds the figures. `is_urgent`: a change of the numbers is reported at once, too.
    pub(super) fn observe(&self, observation: Observation, is_urgent: bool) {
        self.send(&mut self.lock(), observation, is_urgent);
    }

    fn send(&self, inner: &mut ReporterState, observation: Observation, is_urgent: bool) {
        let observation = Observation { figures: Box::new(inner.figures(&observation.condition)), ..observation };
        let is_due = inner.last.as_ref().is_none_or(|(at, last)| {
            *last != observation && (is_urgent || at.elapsed() >= NUMBERS_EVERY || gist(last) != gist(&observation))
        });
        if is_due {
            inner.last = Some((Instant::now(), observation));
            inner.is_unread = true;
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
    let ready_successor = observation.ready_successor.clone();
    Observation { condition, figures: Box::default(), ready_successor, ..*observation }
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

    #[test]
    fn primary_whose_disk_fills_twice_has_no_room_although_it_is_free_again() {
        let reporter = Reporter::new(Arc::default());
        reporter.begin(JobId(1));
        reporter.tell(Condition::Primary { is_settled: true, standbys: Default::default() });
        let has_room = [true, false, true, false].map(|is_full| {
            reporter.note_disk(is_full.then(|| "full".to_owned()), None);
            reporter.take().unwrap().1.figures.has_room()
        });
        assert_eq!(has_room, [false, true, false, false]);
    }
}
