//! The target of a restore, as people type it or paste it from `clustat`, `date`, the journal or a log of PostgreSQL.
//! A text that can mean two times is refused.

use model::sentence;
use model::sentence::Sentence;

use super::period::{Clock, DAY_US, SECOND_US, age_us, time_text, zone_s};

const MONTHS: &str = "january february march april may june july august september october november december";
const WEEKDAYS: &str = "monday tuesday wednesday thursday friday saturday sunday";
/// Minutes east of UTC, and their abbreviations in the tz database. Some have several meanings.
const ZONES: [(i64, &str); 25] = [
    (-600, "hst"),
    (-540, "akst"),
    (-480, "pst akdt"),
    (-420, "mst pdt"),
    (-360, "cst mdt"),
    (-300, "est cdt"),
    (-240, "ast edt"),
    (-210, "nst"),
    (-180, "adt"),
    (-150, "ndt"),
    (0, "gmt wet"),
    (60, "cet west bst wat ist"),
    (120, "cest eet sast cat ist"),
    (180, "eest msk eat idt"),
    (300, "pkt"),
    (330, "ist"),
    (420, "wib"),
    (480, "cst hkt awst wita pst"),
    (540, "jst kst wit"),
    (570, "acst"),
    (600, "aest"),
    (630, "acdt"),
    (660, "aedt"),
    (720, "nzst"),
    (780, "nzdt"),
];

enum TimeError {
    Invalid,
    DayOrMonth,
    Zone,
    Repeated,
    Skipped,
}

#[derive(Default)]
struct Parts {
    year: Option<u64>,
    month: Option<u64>,
    day: Option<u64>,
    days_ago: Option<u64>,
    /// The hour, and the text after its colon.
    clock: Option<(u64, String)>,
    /// What the zone can mean; empty without one.
    offsets_s: Vec<i64>,
}

/// Microseconds since 1970. The error says what to enter.
pub fn read(text: &str, clock: Clock) -> Result<u64, Sentence> {
    let plain = text.to_ascii_lowercase().replace(['年', '月'], "-").replace(['日', ','], " ").replace('\u{ff1a}', ":");
    let plain = plain.split('[').next().unwrap_or_default().trim();
    let result = match plain == "now" || age_us(plain).is_some() || plain.parse::<u64>().is_ok() {
        true => clock.read(plain).ok_or(TimeError::Invalid),
        false => Parts::read(plain).and_then(|parts| parts.resolve(clock)),
    };
    result.map_err(|fault| match fault {
        TimeError::Invalid => sentence!("{text} is not a valid time; enter 2026-11-21 03:00:15+01:00, or latest", text),
        TimeError::DayOrMonth => sentence!("{text} is ambiguous; write the date as year-month-day", text),
        TimeError::Zone => {
            sentence!("{text} is ambiguous: several time zones have this name. Use an offset such as +08:00", text)
        }
        TimeError::Repeated => {
            sentence!("{text} is ambiguous: the clocks were set back. Add an offset such as +01:00", text)
        }
        TimeError::Skipped => sentence!("{text} does not exist: the clocks were set forward", text),
    })
}

fn number_in(names: &str, word: &str) -> Option<u64> {
    names.split(' ').zip(1..).find(|(name, _)| word.len() >= 3 && name.starts_with(word)).map(|(_, number)| number)
}

fn set<T>(part: &mut Option<T>, value: T) -> Result<(), TimeError> {
    part.replace(value).map_or(Ok(()), |_| Err(TimeError::Invalid))
}

impl Parts {
    fn read(text: &str) -> Result<Self, TimeError> {
        let mut parts = Self::default();
        for word in text.split_whitespace() {
            if !word.starts_with(|first: char| first.is_ascii_digit()) {
                parts.add_name(word)?;
            } else if let Some((date, clock)) = word.split_once('t').filter(|(date, _)| !date.contains(':')) {
                parts.add_date(date)?;
                parts.add_clock(clock)?;
            } else if word.contains(':') {
                parts.add_clock(word)?;
            } else {
                parts.add_date(word)?;
            }
        }
        Ok(parts)
    }

    fn add_date(&mut self, word: &str) -> Result<(), TimeError> {
        let numbers: Option<Vec<u64>> = word.split_terminator(['-', '/', '.']).map(|it| it.parse().ok()).collect();
        let (year, month, day) = match numbers.unwrap_or_default()[..] {
            [year @ 1970..10_000] => return set(&mut self.year, year),
            [day] => return set(&mut self.day, day),
            [year @ 1970..10_000, month, day] => (year, month, day),
            [day, month, year @ 1970..10_000] if day > 12 || day == month || word.contains('.') => (year, month, day),
            [month, day @ 13..32, year @ 1970..10_000] => (year, month, day),
            [_, _, _] => return Err(TimeError::DayOrMonth),
            _ => return Err(TimeError::Invalid),
        };
        set(&mut self.year, year).and(set(&mut self.month, month)).and(set(&mut self.day, day))
    }

    fn add_clock(&mut self, word: &str) -> Result<(), TimeError> {
        let end = word.find(|letter| !matches!(letter, '0'..='9' | ':' | '.'));
        let (clock, name) = word.split_at(end.unwrap_or(word.len()));
        let (hour, rest) = clock.split_once(':').ok_or(TimeError::Invalid)?;
        set(&mut self.clock, (hour.parse().map_err(|_| TimeError::Invalid)?, rest.to_owned()))?;
        self.add_name(name)
    }

    fn add_name(&mut self, word: &str) -> Result<(), TimeError> {
        if let Some(month) = number_in(MONTHS, word) {
            return set(&mut self.month, month);
        }
        match (word, &mut self.clock) {
            ("" | "at", _) => {}
            ("today" | "yesterday", _) => set(&mut self.days_ago, u64::from(word == "yesterday"))?,
            ("am" | "pm", Some((hour @ 1..=12, _))) => *hour = *hour % 12 + if word == "pm" { 12 } else { 0 },
            // A weekday alone must not be taken for today.
            _ if number_in(WEEKDAYS, word).is_some() => set(&mut self.days_ago, u64::MAX)?,
            _ => {
                let named = ZONES.iter().filter(|(_, names)| names.split(' ').any(|name| name == word));
                let offset = zone_s(word).or_else(|| zone_s(word.strip_prefix("utc").or(word.strip_prefix("gmt"))?));
                let offsets_s: Vec<i64> = named.map(|(minutes, _)| minutes * 60).chain(offset).collect();
                if offsets_s.is_empty() || !self.offsets_s.is_empty() {
                    return Err(TimeError::Invalid);
                }
                self.offsets_s = offsets_s;
            }
        }
        Ok(())
    }

    /// The time, if its zone has this offset.
    fn at(&self, offset_s: i64, now_us: u64) -> Option<u64> {
        let offset_us = offset_s * SECOND_US.cast_signed();
        let today_us = now_us.checked_add_signed(offset_us)?;
        let (hour, rest) = self.clock.clone().or_else(|| self.day.map(|_| (0, "00".to_owned())))?;
        let on = |date: &str| Clock::utc(now_us).read(&format!("{date} {hour}:{rest}"))?.checked_add_signed(-offset_us);
        match (self.year, self.month, self.day) {
            (Some(year), Some(month), Some(day)) => on(&format!("{year}-{month}-{day}")),
            (None, Some(month), Some(day)) => {
                let year: u64 = time_text(today_us).get(..4)?.parse().ok()?;
                let mut times = [year, year - 1].into_iter().filter_map(|year| on(&format!("{year}-{month}-{day}")));
                times.find(|at_us| *at_us <= now_us + DAY_US)
            }
            (None, None, None) => {
                let day_us = today_us.checked_sub(self.days_ago.unwrap_or(0).checked_mul(DAY_US)?)?;
                on(time_text(day_us).get(..10)?)
            }
            _ => None,
        }
    }

    /// Of several offsets, the one counts that the local zone had at that time.
    fn resolve(&self, clock: Clock) -> Result<u64, TimeError> {
        let local_s = |at_us: u64| (clock.offset_s)((at_us / SECOND_US).cast_signed());
        let at = |offset_s| self.at(offset_s, clock.now_us);
        let near_us = at(0).ok_or(TimeError::Invalid)?;
        let (mut offsets_s, none) = match self.offsets_s[..] {
            [offset_s] => return at(offset_s).ok_or(TimeError::Invalid),
            [] => {
                (vec![local_s(near_us.saturating_sub(2 * DAY_US)), local_s(near_us + 2 * DAY_US)], TimeError::Skipped)
            }
            _ => (self.offsets_s.clone(), TimeError::Zone),
        };
        offsets_s.dedup();
        let mut times = offsets_s.into_iter().filter_map(|offset_s| at(offset_s).filter(|it| local_s(*it) == offset_s));
        let first = times.next().ok_or(none)?;
        times.next().map_or(Ok(first), |_| Err(TimeError::Repeated))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-11-05 10:00:00 UTC. Summer time lasted from March 29 to October 25.
    const BERLIN: Clock = Clock {
        now_us: 1_793_872_800 * SECOND_US,
        offset_s: |at_s| if (1_774_746_000..1_792_890_000).contains(&at_s) { 7200 } else { 3600 },
    };

    #[test]
    fn times_are_read_as_people_type_and_programs_print_them() {
        for (text, expected) in [
            ("Thu Nov  5 10:00:00 2026", "2026-11-05T09:00:00.000"),
            ("Thu Nov  5 12:30:00 AM UTC 2026", "2026-11-05T00:30:00.000"),
            ("2026-10-25 02:30:00.125 CEST [812] LOG:  statement", "2026-10-25T00:30:00.125"),
            ("2026-10-25 02:30:00+01", "2026-10-25T01:30:00.000"),
            ("2026-07-01T12:00:00Z", "2026-07-01T12:00:00.000"),
            ("2026-07-01", "2026-06-30T22:00:00.000"),
            ("Dec 24 18:00:01", "2025-12-24T17:00:01.000"),
            ("9:14", "2026-11-05T08:14:00.000"),
            ("yesterday at 2:05pm", "2026-11-04T13:05:00.000"),
            ("04.11.2026 14:05", "2026-11-04T13:05:00.000"),
            ("10/31/2026, 14:05 EDT", "2026-10-31T18:05:00.000"),
            ("2026年11月4日 14\u{ff1a}05 GMT+8", "2026-11-04T06:05:00.000"),
            ("10 minutes ago", "2026-11-05T09:50:00.000"),
        ] {
            assert_eq!(read(text, BERLIN).map(time_text), Ok(format!("{expected}000Z")), "{text}");
        }
        assert_eq!(read("2026-11-05 18:00 CST", Clock { offset_s: |_| 8 * 3600, ..BERLIN }), Ok(BERLIN.now_us));
    }

    #[test]
    fn ambiguous_times_are_refused_with_the_cause() {
        for (text, cause) in [
            ("2026-10-25 02:30", "ambiguous: the clocks were set back"),
            ("2026-03-29 02:30", "does not exist"),
            ("2026-11-05 08:00 CST", "ambiguous: several time zones"),
            ("04/11/2026 14:05", "ambiguous; write the date"),
            ("monday 14:05", "not a valid time"),
            ("yesterday", "not a valid time"),
            ("2026-11-05 08:00 to 2026-11-05 09:00", "not a valid time"),
        ] {
            assert!(read(text, BERLIN).is_err_and(|error| error.to_string().contains(cause)), "{text}");
        }
    }
}
