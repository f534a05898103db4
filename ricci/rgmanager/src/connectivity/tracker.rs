//! Decides whether a target is reached: one lost packet does not make it lost, and one response does not restore it.

use std::io;
use std::time::{Duration, Instant};

use model::conf::cluster::connectivity::Target;
use model::ids::Time;
use model::status::TargetStatus;

/// Consecutive responses until a lost target counts as reached.
const ANSWERS_BACK: u32 = 3;
/// Consecutive unanswered probes until the target counts as silent.
const MISSES_SILENT: u32 = 2;

/// The state of one target.
#[derive(Debug)]
pub(super) struct Tracker {
    /// `None`: not known yet.
    reached: Option<bool>,
    since: Time,
    answered_at: Instant,
    answers: u32,
    misses: u32,
    response: Option<Duration>,
    warned: bool,
}

impl Tracker {
    pub(super) fn new(now: Instant) -> Self {
        Self { reached: None, since: Time(0), answered_at: now, answers: 0, misses: 0, response: None, warned: false }
    }

    /// Records a response or a miss. Returns whether the verdict changed.
    pub(super) fn take(&mut self, now: Instant, time: Time, answer: Option<Duration>, patience: Duration) -> bool {
        let verdict = if answer.is_some() {
            self.answered_at = now;
            self.answers += 1;
            self.misses = 0;
            (self.reached != Some(false) || self.answers >= ANSWERS_BACK).then_some(true)
        } else {
            self.answers = 0;
            self.misses = self.misses.saturating_add(1);
            (now.duration_since(self.answered_at) >= patience).then_some(false)
        };
        self.response = answer;
        let changed = verdict.is_some() && verdict != self.reached;
        if changed {
            self.reached = verdict;
            self.since = time;
        }
        changed
    }

    pub(super) fn is_silent(&self) -> bool {
        self.misses >= MISSES_SILENT
    }

    pub(super) fn status(&self, target: &Target) -> Option<TargetStatus> {
        let response = self.response.map(|time| u32::try_from(time.as_micros()).unwrap_or(u32::MAX));
        let name = target.name.clone();
        let weight = target.weight;
        Some(TargetStatus { name, reached: self.reached?, since: self.since, response_us: response, weight })
    }

    /// This node cannot send probes, which does not mean that the target is down.
    pub(super) fn warn_once(&mut self, target: &str, error: &io::Error) {
        if !std::mem::replace(&mut self.warned, true) {
            tracing::warn!("cannot check connectivity target {target}: {error}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The verdicts after answers (`!`) and misses (`.`), one every two seconds, with a timeout of ten.
    fn verdicts(answers: &str) -> String {
        let begun = Instant::now();
        let mut tracker = Tracker::new(begun);
        let of = |reached: Option<bool>| match reached {
            None => '?',
            Some(true) => '+',
            Some(false) => '-',
        };
        let take = |(round, answer): (u32, char)| {
            let now = begun + Duration::from_secs(2) * round;
            let answer = (answer == '!').then_some(Duration::from_millis(1));
            tracker.take(now, Time(u64::from(round)), answer, Duration::from_secs(10));
            of(tracker.reached)
        };
        (1..).zip(answers.chars()).map(take).collect()
    }

    #[test]
    fn target_is_lost_after_timeout_and_restored_by_consecutive_responses() {
        assert_eq!(verdicts("!..!....!"), "+++++++++", "single losses are no loss");
        assert_eq!(verdicts("!......!!.!!!!"), "+++++-------++");
        assert_eq!(verdicts("......"), "????--", "it never answered");
    }

    #[test]
    fn a_target_is_silent_before_it_is_lost() {
        let begun = Instant::now();
        let mut tracker = Tracker::new(begun);
        tracker.take(begun, Time(0), Some(Duration::ZERO), Duration::from_secs(10));
        tracker.take(begun, Time(0), None, Duration::from_secs(10));
        assert!(!tracker.is_silent());
        tracker.take(begun, Time(0), None, Duration::from_secs(10));
        assert!(tracker.is_silent() && tracker.reached == Some(true));
    }
}
