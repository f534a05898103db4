//! Limits how often something happens in any period, as switches with ARP inspection count.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

#[derive(Debug)]
pub(super) struct RateLimit {
    count: usize,
    period: Duration,
    /// The latest turns, the oldest first.
    turns: VecDeque<Instant>,
}

impl RateLimit {
    pub(super) fn new(count: usize, period: Duration) -> Self {
        Self { count, period, turns: VecDeque::new() }
    }

    fn next_turn(&self, now: Instant) -> Instant {
        let oldest = self.turns.front().filter(|_| self.turns.len() >= self.count);
        oldest.map_or(now, |oldest| now.max(*oldest + self.period))
    }

    /// Returns the time of the turn.
    pub(super) fn reserve(&mut self, now: Instant) -> Instant {
        let turn = self.next_turn(now);
        if self.turns.len() >= self.count {
            self.turns.pop_front();
        }
        self.turns.push_back(turn);
        turn
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn burst_passes_at_once_and_the_rest_waits_for_the_next_period() {
        let begun = Instant::now();
        let mut limit = RateLimit::new(2, Duration::from_secs(1));
        let turns = [0, 100, 200, 200, 200, 5_000].map(|ms| limit.reserve(begun + Duration::from_millis(ms)));
        assert_eq!(turns.map(|turn| (turn - begun).as_millis()), [0, 100, 1_000, 1_100, 2_000, 5_000]);
    }
}
