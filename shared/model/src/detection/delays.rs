//! Histograms of the delays that can make a healthy node look failed. They show where long pauses come from.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::sentence;
use crate::sentence::Text;

/// Exclusive upper bounds of all buckets except the last.
const BOUNDS_MS: [u64; 5] = [10, 30, 100, 300, 1000];

/// Column headings of the buckets.
pub const BUCKETS: [&str; 6] = ["< 10 ms", "< 30 ms", "< 100 ms", "< 300 ms", "< 1 s", ">= 1 s"];

/// Number of samples below 10, 30, 100, 300 and 1000 ms, and above. Each sample is counted once.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Histogram(pub [u32; 6]);

impl Histogram {
    pub fn add(&mut self, ms: u64) {
        let count = &mut self.0[BOUNDS_MS.partition_point(|bound| *bound <= ms)];
        *count = count.saturating_add(1);
    }

    fn plus(self, other: Self) -> Self {
        Self(std::array::from_fn(|bucket| self.0[bucket].saturating_add(other.0[bucket])))
    }
}

/// One histogram per source of delay.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Delays {
    /// How late the token arrives.
    pub token: Histogram,
    /// Average latency of the slowest link, sampled once a minute.
    pub link: Histogram,
    /// How long corosync takes to answer a local query.
    pub corosync: Histogram,
    /// How late a timer of rgmanager fires.
    pub rgmanager: Histogram,
}

impl Delays {
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self {
            token: self.token.plus(other.token),
            link: self.link.plus(other.link),
            corosync: self.corosync.plus(other.corosync),
            rgmanager: self.rgmanager.plus(other.rgmanager),
        }
    }

    /// The rows of a table whose columns are [`BUCKETS`].
    pub fn rows(&self) -> [(Text, Histogram); 4] {
        [
            (sentence!("Token delay").into(), self.token),
            (sentence!("Link latency").into(), self.link),
            (sentence!("Response time of corosync").into(), self.corosync),
            (sentence!("Scheduling delay of rgmanager").into(), self.rgmanager),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sample_on_a_bound_belongs_to_the_next_bucket() {
        let mut histogram = Histogram::default();
        [0, 9, 10, 999, 1000, u64::MAX].into_iter().for_each(|ms| histogram.add(ms));
        assert_eq!(histogram.0, [2, 1, 0, 0, 1, 2]);
    }
}
