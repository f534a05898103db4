//! Decides whether a standby can follow a source, from the timelines of both.
//!
//! A diverged standby starts and answers queries but never streams, and it could confirm positions of another history.
//! The comparison therefore comes before the first connection.

use super::session::{Row, lsn};
use crate::databases::server::Fit;

/// The number of promotions that the data remembers.
pub(super) const PROMOTIONS_KEPT: usize = 100;

/// Where the log of a server comes from.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct History {
    pub(super) system: String,
    pub(super) timeline: u64,
    pub(super) end: u64,
    /// The earlier timelines, each with the position at which the next one began. After an interrupted promotion,
    /// `timeline` is among them.
    pub(super) forks: Vec<(u64, u64)>,
    /// A random word for each of the last promotions. Two promotions from one position get the same timeline and fork,
    /// which misleads `pg_rewind`.
    pub(super) promotions: Vec<String>,
}

/// What a source reports.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Source {
    pub(super) history: History,
    pub(super) is_standby: bool,
    pub(super) version: u64,
    /// The start of its oldest log file.
    pub(super) oldest: u64,
    pub(super) segment_bytes: u64,
}

/// Reads a timeline history file.
pub(super) fn forks(text: &str) -> Vec<(u64, u64)> {
    let fork = |line: &str| {
        let mut words = line.split_whitespace();
        Some((words.next()?.parse().ok()?, lsn(words.next()?)?))
    };
    text.lines().filter_map(fork).collect()
}

/// The timeline and the start of a log file.
pub(super) fn segment(name: &str, segment_bytes: u64) -> Option<(u64, u64)> {
    let part = |at: usize| u32::from_str_radix(name.get(at..at + 8)?, 16).ok().map(u64::from);
    (name.len() == 24).then_some(())?;
    Some((part(0)?, (part(8)? << 32).checked_add(part(16)?.checked_mul(segment_bytes)?)?))
}

impl Source {
    /// Reads the output of the query in `source`: one row, then the history file.
    pub(super) fn read(output: &str) -> Option<Self> {
        let (first, history) = output.split_once('\n')?;
        let row = Row(first.split('|').map(str::to_owned).collect());
        let segment_bytes = row.number(5)?;
        let history = History {
            system: row.text(0).to_owned(),
            timeline: row.number(1)?,
            end: row.lsn(2)?,
            forks: forks(history),
            promotions: row.text(7).split_whitespace().map(str::to_owned).collect(),
        };
        let oldest = segment(row.text(6), segment_bytes)?.1;
        Some(Self { history, is_standby: row.is_true(3), version: row.number(4)?, oldest, segment_bytes })
    }

    /// The end of a timeline in the history of the source.
    pub(super) fn end_of(&self, timeline: u64) -> Option<u64> {
        let History { forks, end, .. } = &self.history;
        let fork = forks.iter().find(|(earlier, _)| *earlier == timeline).map(|(_, at)| *at);
        fork.or((timeline == self.history.timeline).then_some(*end))
    }

    /// `behind` is left to the caller.
    pub(super) fn fit(&self, own: &History) -> Fit {
        let theirs = &self.history;
        let is_remembered = theirs.timeline < own.timeline + PROMOTIONS_KEPT as u64;
        // A source that is being promoted may not have replayed its last promotion yet.
        let is_other_promotion =
            is_remembered && own.promotions.last().is_some_and(|it| !theirs.promotions.contains(it));
        let is_related = own.system == theirs.system && theirs.forks.starts_with(&own.forks) && !is_other_promotion;
        let fit = match self.end_of(own.timeline).filter(|_| is_related) {
            None => Fit::NeedsCopy("its history differs from that of the primary".into()),
            Some(end) if own.end > end && own.timeline == theirs.timeline => {
                Fit::NeedsCopy("it is ahead of the primary".into())
            }
            Some(end) if own.end.min(end) < self.oldest => {
                Fit::NeedsCopy("the primary no longer has the log that it needs".into())
            }
            Some(end) if own.end > end => Fit::NeedsRewind,
            Some(_) => return Fit::Follows { behind: None },
        };
        if self.is_standby { Fit::Later("it is not promoted yet".into()) } else { fit }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OUTPUT: &str = "77|3|0/9000000|f|15|16777216|000000020000000000000002|a b\n\
        1\t0/1500000\tno recovery target specified\n\n2\t0/5000100\tno recovery target specified\n\n";

    fn own(timeline: u64, end: u64, promotions: &str) -> History {
        let forks = [(1, 0x150_0000), (2, 0x500_0100)].into_iter().filter(|fork| fork.0 < timeline).collect();
        let promotions = promotions.split_whitespace().map(str::to_owned).collect();
        History { system: "77".into(), timeline, end, forks, promotions }
    }

    fn word(source: &Source, own: &History) -> &'static str {
        match source.fit(own) {
            Fit::Follows { .. } => "follows",
            Fit::Later(_) => "later",
            Fit::NeedsRewind => "rewind",
            Fit::NeedsCopy(_) => "copy",
        }
    }

    #[test]
    fn standby_follows_only_a_source_that_continues_its_log() {
        let source = Source::read(OUTPUT).unwrap();
        for (case, own, expected) in [
            ("behind", own(3, 0x600_0000, "a b"), "follows"),
            ("at the fork", own(2, 0x500_0100, "a"), "follows"),
            ("past the fork", own(2, 0x500_0108, "a"), "rewind"),
            ("its log is gone", own(2, 0x1ff_ffff, "a"), "copy"),
            ("ahead", own(3, 0x900_0008, "a b"), "copy"),
            ("later timeline", own(4, 0x600_0000, "a b"), "copy"),
            ("same timeline from another promotion", own(3, 0x600_0000, "a c"), "copy"),
            ("other fork", History { forks: vec![(1, 8)], ..own(2, 0x300_0000, "a") }, "copy"),
            (
                "interrupted promotion",
                History { forks: vec![(1, 0x150_0000), (2, 8)], ..own(2, 0x300_0000, "a") },
                "copy",
            ),
            ("other data", History { system: "78".into(), ..own(3, 0x600_0000, "a b") }, "copy"),
        ] {
            assert_eq!(word(&source, &own), expected, "{case}");
            // Nothing is repaired from a source that is not the primary yet.
            let early = Source { is_standby: true, ..source.clone() };
            assert_eq!(word(&early, &own), if expected == "follows" { expected } else { "later" }, "{case}");
        }
    }
}
