//! The pauses of cluster traffic that each node records, and the token timeout that they allow.
//!
//! `rgmanager` records, `ricci` reports, luci and `clustat` advise. Pure: the caller supplies the time.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::conf::cluster::corosync::detection_ms;
use crate::conf::types::Conf;
use crate::detection::delays::Delays;
use crate::detection::fast_detection;
use crate::ids::NodeName;
use crate::sentence;
use crate::sentence::{Sentence, Text};

/// Days that a node keeps.
const DAYS_KEPT: usize = 30;
/// Minutes of records before a token timeout is advised: a day, or two weeks for a virtual machine, whose host may move
/// or pause it.
const MINUTES_ENOUGH: u32 = 24 * 60;
const MINUTES_ENOUGH_VIRTUAL: u32 = 14 * MINUTES_ENOUGH;
/// The advised timeout is this multiple of the longest pause, with a lower limit.
const TIMES_THE_PAUSE: u64 = 10;
/// With the consensus timeout, both lower limits tolerate a stall of about 0.7 s.
const TOKEN_MS_MIN: u64 = 300;
const TOKEN_MS_MIN_TWO_NODES: u64 = 500;
/// A timeout below this multiple of the longest pause is too short.
const TIMES_TOO_SHORT: u64 = 3;

/// The record of one node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Pauses {
    #[serde(default)]
    pub virtual_machine: bool,
    /// The oldest first.
    #[serde(default)]
    pub days: Vec<Day>,
    /// Histograms, each with its day.
    #[serde(default)]
    pub delays: Vec<(u32, Delays)>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Day {
    /// Since 1970, in UTC.
    pub day: u32,
    /// How long the node was a member.
    pub minutes: u32,
    pub longest_ms: u32,
}

impl Pauses {
    fn day(&mut self, day: u32) -> &mut Day {
        if self.days.last().is_none_or(|last| last.day != day) {
            self.days.retain(|known| known.day < day);
            self.days.push(Day { day, ..Day::default() });
            let old = self.days.len().saturating_sub(DAYS_KEPT);
            self.days.drain(..old);
        }
        let last = self.days.len() - 1;
        &mut self.days[last]
    }

    /// Counts one minute of membership.
    pub fn add_minute(&mut self, day: u32) {
        let day = self.day(day);
        day.minutes = day.minutes.saturating_add(1);
    }

    /// Returns whether it is the longest of its day.
    pub fn add(&mut self, day: u32, pause_ms: u32) -> bool {
        let day = self.day(day);
        let is_longest = pause_ms > day.longest_ms;
        day.longest_ms = day.longest_ms.max(pause_ms);
        is_longest
    }

    /// Adds samples to the histograms of a day.
    pub fn add_delays(&mut self, day: u32, samples: Delays) {
        self.day(day);
        self.delays.retain(|(known, _)| self.days.iter().any(|kept| kept.day == *known));
        match self.delays.last_mut() {
            Some((last, delays)) if *last == day => *delays = delays.plus(samples),
            _ => self.delays.push((day, samples)),
        }
    }

    /// Merges the histograms of all days into one, to keep the node's report small.
    #[must_use]
    pub fn summarized(self) -> Self {
        let total = self.delays.into_iter().reduce(|(_, sum), (day, delays)| (day, sum.plus(delays)));
        Self { delays: total.into_iter().collect(), ..self }
    }

    fn longest_ms(&self) -> u32 {
        self.days.iter().map(|day| day.longest_ms).max().unwrap_or_default()
    }

    fn minutes(&self) -> u32 {
        self.days.iter().fold(0, |sum, day| sum.saturating_add(day.minutes))
    }

    fn is_enough(&self) -> bool {
        self.minutes() >= if self.virtual_machine { MINUTES_ENOUGH_VIRTUAL } else { MINUTES_ENOUGH }
    }
}

/// Advice on the token timeout, from the records of all nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Advice {
    /// The longest pause, and the node that saw it; `None`: there are no records.
    pub longest: Option<(u32, NodeName)>,
    /// Days of the shortest record.
    pub days: u32,
    pub verdict: TokenAdvice,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TokenAdvice {
    /// The records are still too short.
    Wait {
        virtual_machines: bool,
    },
    Fits,
    /// A shorter timeout is safe.
    Shorter {
        token_ms: u64,
    },
    /// Healthy nodes may be fenced.
    TooShort {
        token_ms: u64,
    },
}

/// `None` stands for a node without a record.
pub fn advise(token_ms: u64, nodes: &[(NodeName, Option<&Pauses>)]) -> Advice {
    let records = || nodes.iter().filter_map(|(name, pauses)| Some((name, (*pauses)?)));
    let longest = records().max_by_key(|(_, pauses)| pauses.longest_ms());
    let longest = longest.map(|(name, pauses)| (pauses.longest_ms(), name.clone()));
    let minutes = nodes.iter().map(|(_, pauses)| pauses.map_or(0, Pauses::minutes)).min().unwrap_or_default();
    let pause_ms = u64::from(longest.as_ref().map_or(0, |(pause, _)| *pause));
    let least_ms = if nodes.len() > 2 { TOKEN_MS_MIN } else { TOKEN_MS_MIN_TWO_NODES };
    let safe_ms = (pause_ms * TIMES_THE_PAUSE).next_multiple_of(100).max(least_ms);
    let verdict = if token_ms < pause_ms * TIMES_TOO_SHORT {
        TokenAdvice::TooShort { token_ms: safe_ms }
    } else if !nodes.iter().all(|(_, pauses)| pauses.is_some_and(Pauses::is_enough)) {
        TokenAdvice::Wait { virtual_machines: records().any(|(_, pauses)| pauses.virtual_machine) }
    } else if safe_ms < token_ms {
        TokenAdvice::Shorter { token_ms: safe_ms }
    } else {
        TokenAdvice::Fits
    };
    Advice { longest, days: minutes / MINUTES_ENOUGH, verdict }
}

/// How soon a failed node is noticed, and which token timeout is safe.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(inline)]
pub struct Detection {
    pub token_ms: u64,
    pub detection_ms: u64,
    /// `null` if no node has a record.
    pub longest_pause_ms: Option<u32>,
    /// `null` if the token timeout is suitable, or the records are too short.
    pub advised_token_ms: Option<u64>,
    /// Pauses come close to the token timeout: healthy nodes may be fenced.
    pub too_short: bool,
    pub explanation: Vec<Text>,
    /// The sum of all records; `null` if there are no samples yet.
    pub delays: Option<Delays>,
}

impl Detection {
    pub fn new(conf: &Conf, nodes: &[(NodeName, Option<&Pauses>)]) -> Self {
        let Advice { longest, days, verdict } = advise(conf.totem.usual_token_ms(), nodes);
        let detection_ms = detection_ms(conf);
        let noticed = sentence!("A failed node is noticed after about {time} s.", time = seconds(detection_ms));
        let pause = longest.as_ref().map(|(longest, node)| match days {
            0 | 1 => sentence!("Longest pause of cluster traffic so far: {longest} ms, seen by {node}.", longest, node),
            _ => sentence!(
                "Longest pause of cluster traffic in {days} days: {longest} ms, seen by {node}.",
                days,
                longest,
                node
            ),
        });
        let histograms = nodes.iter().filter_map(|(_, pauses)| *pauses).flat_map(|pauses| &pauses.delays);
        Self {
            delays: histograms.map(|(_, delays)| *delays).reduce(Delays::plus),
            token_ms: conf.totem.token_ms,
            detection_ms,
            longest_pause_ms: longest.map(|(pause_ms, _)| pause_ms),
            advised_token_ms: match verdict {
                TokenAdvice::Shorter { token_ms } | TokenAdvice::TooShort { token_ms } => Some(token_ms),
                TokenAdvice::Wait { .. } | TokenAdvice::Fits => None,
            },
            too_short: matches!(verdict, TokenAdvice::TooShort { .. }),
            explanation: [Some(noticed), pause, Some(explain(verdict, conf))]
                .into_iter()
                .flatten()
                .map(Text::from)
                .collect(),
        }
    }
}

fn explain(verdict: TokenAdvice, conf: &Conf) -> Sentence {
    let detects_power_off =
        fast_detection::is_on(conf) && conf.nodes.iter().any(|node| fast_detection::power_devices(node).is_some());
    match verdict {
        TokenAdvice::Wait { virtual_machines: false } => {
            sentence!("A token timeout can be recommended once the nodes have been online for a day.")
        }
        TokenAdvice::Wait { virtual_machines: true } => sentence!(
            "A token timeout can be recommended once the nodes have been online for two weeks. Virtual \
                 machines need this longer observation, because their host can pause them."
        ),
        TokenAdvice::Fits => sentence!("The current token timeout is suitable."),
        TokenAdvice::Shorter { token_ms } if detects_power_off && token_ms < fast_detection::TOKEN_MS_MIN => sentence!(
            "A token timeout of {time} s is safe and speeds up failover when a node hangs. However, fast \
                 failure detection is disabled below 1 s, so failover can take longer than it does now when a \
                 node loses power.",
            time = seconds(token_ms)
        ),
        TokenAdvice::Shorter { token_ms } => {
            sentence!("A token timeout of {time} s is safe and speeds up failover.", time = seconds(token_ms))
        }
        TokenAdvice::TooShort { token_ms } => sentence!(
            "The token timeout is too short for the measured pauses in cluster traffic, so healthy nodes may \
                 be fenced. Increase it to {time} s, or find the cause of the pauses.",
            time = seconds(token_ms)
        ),
    }
}

fn seconds(ms: u64) -> String {
    format!("{}.{}", ms / 1000, ms % 1000 / 100)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(days: u32, longest_ms: u32) -> Pauses {
        let mut pauses = Pauses::default();
        for day in 0..days {
            (0..24 * 60).for_each(|_| pauses.add_minute(day));
        }
        pauses.add(days - 1, longest_ms);
        pauses
    }

    fn verdict(token_ms: u64, records: &[&Pauses]) -> TokenAdvice {
        let nodes: Vec<_> = records.iter().map(|pauses| (NodeName::from("n"), Some(*pauses))).collect();
        advise(token_ms, &nodes).verdict
    }

    #[test]
    fn a_shorter_timeout_is_advised_after_a_day_and_fits_the_longest_pause_of_all_nodes() {
        let (quiet, busy) = (record(14, 20), record(14, 61));
        assert_eq!(verdict(10_000, &[&quiet, &busy]), TokenAdvice::Shorter { token_ms: 700 });
        assert_eq!(verdict(700, &[&quiet, &busy]), TokenAdvice::Fits);
        assert_eq!(verdict(10_000, &[&quiet]), TokenAdvice::Shorter { token_ms: 500 });
        assert_eq!(verdict(10_000, &[&quiet, &quiet]), TokenAdvice::Shorter { token_ms: 500 });
        assert_eq!(verdict(10_000, &[&quiet, &quiet, &quiet]), TokenAdvice::Shorter { token_ms: 300 });
        let mut short = Pauses::default();
        short.add_minute(14);
        assert_eq!(verdict(10_000, &[&quiet, &short]), TokenAdvice::Wait { virtual_machines: false });
    }

    #[test]
    fn advice_says_when_it_would_turn_fast_detection_off() {
        for (agent, pause_ms, warns) in [("fence_apc", 90, true), ("fence_apc", 100, false), ("fence_scsi", 90, false)]
        {
            let conf = crate::conf::load_view(&format!(
                "<cluster name='c' config_version='1'><clusternodes><clusternode name='a' nodeid='1'><fence>\
                 <method name='m'><device name='d'/></method></fence></clusternode><clusternode name='b' nodeid='2'/>\
                 </clusternodes><fencedevices><fencedevice name='d' agent='{agent}'/></fencedevices></cluster>"
            ));
            let detection = Detection::new(&conf.unwrap(), &[("a".into(), Some(&record(14, pause_ms)))]);
            let advice = detection.explanation[2].as_str();
            assert_eq!(advice.contains("fast failure detection is disabled"), warns, "{advice}");
        }
    }

    #[test]
    fn histograms_cover_the_last_30_days() {
        let (mut pauses, mut sample) = (Pauses::default(), Delays::default());
        sample.link.add(20);
        (0..80).for_each(|half_day| pauses.add_delays(half_day / 2, sample));
        assert_eq!(pauses.summarized().delays[0].1.link.0, [0, 60, 0, 0, 0, 0]);
    }

    #[test]
    fn virtual_machines_are_observed_for_two_weeks() {
        let machine = |days| Pauses { virtual_machine: true, ..record(days, 10) };
        assert_eq!(verdict(3000, &[&machine(13)]), TokenAdvice::Wait { virtual_machines: true });
        assert_eq!(verdict(3000, &[&machine(14)]), TokenAdvice::Shorter { token_ms: 500 });
    }

    #[test]
    fn pauses_near_the_timeout_are_reported_at_once() {
        let mut pauses = Pauses::default();
        pauses.add(1, 400);
        assert_eq!(verdict(1000, &[&pauses]), TokenAdvice::TooShort { token_ms: 4000 });
    }

    #[test]
    fn a_month_is_kept_and_a_clock_that_was_set_back_discards_later_days() {
        let mut pauses = Pauses::default();
        (0..40).for_each(|day| assert!(pauses.add(day, day + 1)));
        assert_eq!(pauses.days.len(), DAYS_KEPT);
        assert_eq!(pauses.days[0].day, 10);
        assert!(!pauses.add(39, 5));
        pauses.add(20, 7);
        assert_eq!(pauses.days.last().map(|day| (day.day, day.longest_ms)), Some((20, 7)));
    }
}
