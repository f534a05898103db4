//! Decides whether a standby can follow a source, from the timelines of both.
//!
//! A diverged standby starts and answers queries but never streams, and it could confirm positions of another history.
//! The comparison therefore comes before the first connection.

use engine::database::{Position, Timeline};
use model::ids::Time;

use super::session::{Row, lsn};
use crate::databases::server::FollowAbility;

/// The number of promotions that the data remembers.
pub(super) const PROMOTIONS_KEPT: usize = 100;

/// Begins a comment in a history file. A promotion copies the file of the previous timeline and adds its own line, so
/// the last comment before that line identifies the promotion on every copy that gets the timeline.
const MARK: &str = "# rgmanager promotion ";

/// Begins a comment with the timeline that a restore or an accepted loss has given up, and the time of that.
const DEPARTURE: &str = "# rgmanager left timeline ";

/// The reason of a promotion that has replayed all of its log.
const NO_TARGET: &str = "no recovery target specified";

/// Where the log of a server comes from.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct History {
    pub(super) system: String,
    pub(super) timeline: u64,
    pub(super) end: u64,
    /// The earlier timelines, each with the position at which the next one began. After an interrupted promotion,
    /// `timeline` is among them.
    pub(super) forks: Vec<(u64, u64)>,
    /// The `Timeline::mark` of each fork.
    pub(super) marks: Vec<u64>,
    /// A random word for each of the last promotions. Two promotions from one position get the same timeline and fork,
    /// which misleads `pg_rewind`. Earlier releases have only these words, and no marks.
    pub(super) promotions: Vec<String>,
}

/// What a source reports.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct SourceReport {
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

/// The timelines that the lines of a history file begin, without their numbers.
fn branches(text: &str) -> impl Iterator<Item = Timeline> {
    let mut mark = 0;
    text.lines().filter_map(move |line| {
        mark = line.strip_prefix(MARK).and_then(|word| word.parse().ok()).unwrap_or(mark);
        let (timeline, offset) = forks(line).pop()?;
        let fork = line.ends_with(NO_TARGET).then_some(Position { timeline, offset });
        Some(Timeline { number: 0, fork, mark: std::mem::take(&mut mark) })
    })
}

pub(super) fn marks(text: &str) -> Vec<u64> {
    branches(text).map(|timeline| timeline.mark).collect()
}

/// A timeline, from its history file. The first one has none.
pub(super) fn timeline(number: u64, text: &str) -> Timeline {
    Timeline { number, ..branches(text).last().unwrap_or_default() }
}

/// The history file of a timeline, in the data folder.
pub(super) fn file(timeline: u64) -> String {
    format!("pg_wal/{timeline:08X}.history")
}

/// The comment for the next promotion.
pub(super) fn new_mark() -> String {
    format!("\n{MARK}{}\n", (uuid::Uuid::new_v4().as_u64_pair().0 >> 16).max(1))
}

/// The comment for a history that does not continue the newest timeline.
pub(super) fn departure(left: u64, at: Time) -> String {
    format!("\n{DEPARTURE}{left} at {}\n", at.0)
}

/// The values of these comments in a history file.
pub(super) fn departures(text: &str) -> impl Iterator<Item = (u64, Time)> {
    text.lines().filter_map(|line| {
        let (left, at) = line.strip_prefix(DEPARTURE)?.split_once(" at ")?;
        Some((left.parse().ok()?, Time(at.parse().ok()?)))
    })
}

/// Whether no promotion has followed the last of them.
pub(super) fn has_just_departed(text: &str) -> bool {
    text.lines().rev().take_while(|line| forks(line).is_empty()).any(|line| line.starts_with(DEPARTURE))
}

/// The timeline and the start of a log file.
pub(super) fn segment(name: &str, segment_bytes: u64) -> Option<(u64, u64)> {
    let part = |at: usize| u32::from_str_radix(name.get(at..at + 8)?, 16).ok().map(u64::from);
    if name.len() != 24 {
        return None;
    }
    Some((part(0)?, (part(8)? << 32).checked_add(part(16)?.checked_mul(segment_bytes)?)?))
}

impl SourceReport {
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
            marks: marks(history),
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
    pub(super) fn fit(&self, own: &History) -> FollowAbility {
        let theirs = &self.history;
        let is_remembered = theirs.timeline < own.timeline + PROMOTIONS_KEPT as u64;
        // A source that is being promoted may not have replayed its last promotion yet.
        let is_other_promotion =
            is_remembered && own.promotions.last().is_some_and(|it| !theirs.promotions.contains(it));
        let has_same_forks = theirs.forks.starts_with(&own.forks) && theirs.marks.starts_with(&own.marks);
        let is_related = own.system == theirs.system && has_same_forks && !is_other_promotion;
        let is_interrupted = own.forks.iter().any(|(earlier, _)| *earlier == own.timeline);
        let fit = match self.end_of(own.timeline).filter(|_| is_related) {
            None if is_interrupted => FollowAbility::NeedsCopy("its history differs from that of the primary".into()),
            None => FollowAbility::Stray,
            Some(end) if own.end > end && own.timeline == theirs.timeline => FollowAbility::Stray,
            Some(end) if own.end.min(end) < self.oldest => {
                FollowAbility::NeedsCopy("the primary no longer has the log that it needs".into())
            }
            Some(end) if own.end > end => FollowAbility::NeedsRewind,
            Some(_) => return FollowAbility::Follows { behind: None },
        };
        if self.is_standby { FollowAbility::Later("it is not promoted yet".into()) } else { fit }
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
        History { system: "77".into(), timeline, end, forks, marks: Vec::new(), promotions }
    }

    fn word(source: &SourceReport, own: &History) -> &'static str {
        match source.fit(own) {
            FollowAbility::Follows { .. } => "follows",
            FollowAbility::Later(_) => "later",
            FollowAbility::NeedsRewind => "rewind",
            FollowAbility::NeedsCopy(_) => "copy",
            FollowAbility::Stray => "stray",
        }
    }

    #[test]
    fn timeline_has_the_mark_before_its_line_and_a_fork_only_if_no_log_was_left_out() {
        let text = format!("1\t0/10\tbefore 2026-01-01\n{MARK}4\n\n{MARK}5\n\n2\t0/20\t{NO_TARGET}\n{}", new_mark());
        assert_eq!(marks(&text), [0, 5]);
        let fork = Some(Position { timeline: 2, offset: 0x20 });
        assert_eq!(timeline(3, &text), Timeline { number: 3, fork, mark: 5 });
        assert_eq!(timeline(2, "1\t0/10\tbefore 2026-01-01\n"), Timeline { number: 2, fork: None, mark: 0 });
        assert_eq!(timeline(1, &new_mark()), Timeline { number: 1, fork: None, mark: 0 });
    }

    #[test]
    fn standby_follows_only_a_source_that_continues_its_log() {
        let source = SourceReport::read(OUTPUT).unwrap();
        for (case, own, expected) in [
            ("behind", own(3, 0x600_0000, "a b"), "follows"),
            ("at the fork", own(2, 0x500_0100, "a"), "follows"),
            ("past the fork", own(2, 0x500_0108, "a"), "rewind"),
            ("its log is gone", own(2, 0x1ff_ffff, "a"), "copy"),
            ("ahead", own(3, 0x900_0008, "a b"), "stray"),
            ("later timeline", own(4, 0x600_0000, "a b"), "stray"),
            ("same timeline from another promotion", own(3, 0x600_0000, "a c"), "stray"),
            ("same fork with another mark", History { marks: vec![0, 5], ..own(3, 0x600_0000, "a") }, "stray"),
            ("other fork", History { forks: vec![(1, 8)], ..own(2, 0x300_0000, "a") }, "stray"),
            (
                "interrupted promotion",
                History { forks: vec![(1, 0x150_0000), (2, 8)], ..own(2, 0x300_0000, "a") },
                "copy",
            ),
            ("other data", History { system: "78".into(), ..own(3, 0x600_0000, "a b") }, "stray"),
        ] {
            assert_eq!(word(&source, &own), expected, "{case}");
            // Nothing is repaired from a source that is not the primary yet.
            let early = SourceReport { is_standby: true, ..source.clone() };
            assert_eq!(word(&early, &own), if expected == "follows" { expected } else { "later" }, "{case}");
        }
    }
}
