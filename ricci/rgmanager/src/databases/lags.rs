//! Decides which standbys of a primary count as up to date, by how long ago the primary was at their position.
//!
//! The servers' own lag figures stop growing when a standby stops responding, so they are only shown.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use engine::database::Link;
use model::ids::NodeName;

use super::server::StandbyProgress;

/// A standby becomes current below the first age, and stays so up to the second.
const SAVED: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(10)];
/// A promotion waits for the replay.
const REPLAYED: [Duration; 2] = [Duration::from_secs(5), Duration::from_secs(30)];
/// Also applies when the primary has not been watched long enough to know an age.
const JOINING_BYTES_MAX: u64 = 64 << 20;
const SAMPLE_EVERY: Duration = Duration::from_millis(200);
/// More than `REPLAYED` needs.
const SAMPLES_MAX: usize = 256;

#[derive(Default)]
pub(super) struct Lags {
    samples: VecDeque<(Instant, u64)>,
    current: BTreeSet<NodeName>,
}

impl Lags {
    /// `offset`: the end of the primary's log.
    pub(super) fn judge(
        &mut self,
        now: Instant,
        offset: u64,
        standbys: &BTreeMap<NodeName, StandbyProgress>,
    ) -> BTreeMap<NodeName, Link> {
        if self.samples.back().is_none_or(|(at, last)| *last != offset && now - *at >= SAMPLE_EVERY) {
            self.samples.push_back((now, offset));
        }
        if self.samples.len() > SAMPLES_MAX {
            self.samples.pop_front();
        }
        let age = |reached| self.samples.iter().find(|(_, it)| *it > reached).map_or(Duration::ZERO, |it| now - it.0);
        let link = |(node, standby): (&NodeName, &StandbyProgress)| {
            let was = self.current.contains(node);
            let is_current = age(standby.saved) < SAVED[usize::from(was)]
                && age(standby.replayed) < REPLAYED[usize::from(was)]
                && (was || standby.lag_bytes.is_none_or(|bytes| bytes < JOINING_BYTES_MAX));
            (node.clone(), Link { is_current, lag_bytes: standby.lag_bytes, lag_us: standby.lag_us })
        };
        let links: BTreeMap<NodeName, Link> = standbys.iter().map(link).collect();
        self.current = links.iter().filter(|(_, link)| link.is_current).map(|(node, _)| node.clone()).collect();
        links
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn standby_stays_current_during_a_short_delay_and_must_catch_up_after_a_long_one() {
        let (mut lags, begun, node) = (Lags::default(), Instant::now(), NodeName::from("node2"));
        // The primary writes one byte a second.
        let mut is_current = |second: u64, saved, replayed| {
            let standbys =
                BTreeMap::from([(node.clone(), StandbyProgress { saved, replayed, ..StandbyProgress::default() })]);
            lags.judge(begun + Duration::from_secs(second), second, &standbys)[&node].is_current
        };
        assert!((0..=10).all(|second| is_current(second, 0, 0)));
        assert!(!is_current(11, 0, 0));
        assert!(!is_current(12, 8, 8));
        assert!(is_current(13, 13, 13));
        assert!((14..=43).all(|second| is_current(second, second, 13)));
        assert!(!is_current(44, 44, 13));
    }
}
