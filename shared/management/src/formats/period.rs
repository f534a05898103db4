//! The period of a log or a support bundle, as people enter it. Times are microseconds since 1970, as in the journal.

use model::sentence;
use model::sentence::Text;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub const SECOND_US: u64 = 1_000_000;
pub const HOUR_US: u64 = 3600 * SECOND_US;
pub const DAY_US: u64 = 24 * HOUR_US;

/// The end of the year 9999.
const LAST_US: u64 = 253_402_300_800 * SECOND_US - 1;

/// Both ends belong to the period.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Period {
    /// In microseconds since 1970.
    pub since_us: u64,
    /// `None`: no end, so that a node whose clock is ahead loses nothing.
    pub until_us: Option<u64>,
}

/// Why a period is invalid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeriodError {
    /// `since` or `until`.
    pub field: &'static str,
    pub text: Text,
}

/// What entered times are relative to.
#[derive(Debug, Clone, Copy)]
pub struct Clock {
    pub now_us: u64,
    /// Seconds east of UTC at a Unix time, for times without a zone.
    pub offset_s: fn(i64) -> i64,
}

impl Clock {
    pub fn utc(now_us: u64) -> Self {
        Self { now_us, offset_s: |_| 0 }
    }

    /// Reads `90m`, `2 hours ago`, `2026-11-21 03:00`, RFC 3339, or milliseconds since 1970.
    pub fn read(self, text: &str) -> Option<u64> {
        let text = text.trim().trim_matches(['"', '\'']).to_ascii_lowercase();
        let digits = text.bytes().take_while(u8::is_ascii_digit).count();
        let at_us = if text == "now" {
            self.now_us
        } else if digits == text.len() && digits >= 12 {
            text.parse::<u64>().ok()?.checked_mul(1000)?
        } else if digits == 4 && text[digits..].starts_with('-') {
            self.read_date(&text)?
        } else {
            self.now_us.saturating_sub(age_us(&text)?)
        };
        (at_us <= LAST_US).then_some(at_us)
    }

    fn read_date(self, text: &str) -> Option<u64> {
        let (date, rest) = text.split_once([' ', 't']).unwrap_or((text, ""));
        let [year, month, day] = numbers(date, '-')?[..] else { return None };
        let days = days_of(year, month, day);
        if date_of(days) != (year, month, day) {
            return None;
        }
        let rest = rest.trim();
        let (clock, zone) = rest.split_at(rest.find([' ', 'z', 'u', '+', '-']).unwrap_or(rest.len()));
        let (clock, fraction) = clock.split_once('.').unwrap_or((clock, "0"));
        let parts = if clock.is_empty() { vec![0, 0] } else { numbers(clock, ':')? };
        let seconds = match parts[..] {
            [hour @ 0..24, minute @ 0..60] => hour * 3600 + minute * 60,
            [hour @ 0..24, minute @ 0..60, second @ 0..60] => hour * 3600 + minute * 60 + second,
            _ => return None,
        };
        let local_s = days * 86_400 + seconds;
        let offset_s = match zone.trim() {
            "" => (self.offset_s)(local_s - (self.offset_s)(local_s)),
            zone => zone_s(zone)?,
        };
        let micros: u64 = format!("{fraction:0<6}").get(..6)?.parse().ok()?;
        Some(u64::try_from(local_s - offset_s).ok()? * SECOND_US + micros)
    }
}

impl Period {
    /// An empty `until` means no end. An empty `since` means `length_us` before the end.
    pub fn parse(since: &str, until: &str, length_us: u64, clock: Clock) -> Result<Self, PeriodError> {
        let read = |field, text: &str| {
            let text = text.trim();
            let invalid = || PeriodError {
                field,
                text: sentence!(
                    "{text} is not a valid time; enter an age such as 30m, 2h or 3d, or 2026-11-21 03:00",
                    text
                )
                .into(),
            };
            (!text.is_empty()).then(|| clock.read(text).ok_or_else(invalid)).transpose()
        };
        let since_us = read("since", since)?;
        let until_us = read("until", until)?;
        let end_us = until_us.unwrap_or(clock.now_us);
        let since_us = since_us.unwrap_or(end_us.saturating_sub(length_us));
        if since_us > end_us {
            let text = sentence!("the period starts after it ends; enter an earlier start").into();
            return Err(PeriodError { field: "since", text });
        }
        Ok(Self { since_us, until_us })
    }

    pub fn contains(&self, at_us: u64) -> bool {
        at_us >= self.since_us && self.until_us.is_none_or(|until_us| at_us <= until_us)
    }
}

/// `2026-11-21T01:52:09.123456Z`.
pub fn time_text(at_us: u64) -> String {
    let seconds = at_us / SECOND_US % 86_400;
    let micros = at_us % SECOND_US;
    let (year, month, day) = date_of(i64::try_from(at_us / DAY_US).unwrap_or_default());
    let hour = seconds / 3600;
    let minute = seconds / 60 % 60;
    let second = seconds % 60;
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{micros:06}Z")
}

pub(crate) fn age_us(text: &str) -> Option<u64> {
    let text = text.trim_start_matches('-').trim_end_matches("ago");
    let (count, unit) = text.split_at(text.find(|letter: char| !letter.is_ascii_digit())?);
    let unit_us = match unit.trim() {
        "s" | "sec" | "second" | "seconds" => SECOND_US,
        "m" | "min" | "minute" | "minutes" => 60 * SECOND_US,
        "h" | "hour" | "hours" => HOUR_US,
        "d" | "day" | "days" => DAY_US,
        "w" | "week" | "weeks" => 7 * DAY_US,
        _ => return None,
    };
    Some(count.parse::<u64>().ok()?.saturating_mul(unit_us))
}

pub(super) fn zone_s(zone: &str) -> Option<i64> {
    let (sign, digits) = match zone.split_at_checked(1)? {
        ("z", "") | ("u", "tc") => return Some(0),
        ("+", digits) => (1, digits),
        ("-", digits) => (-1, digits),
        _ => return None,
    };
    let (hours, minutes) = match numbers(digits, ':')?[..] {
        [both] if digits.len() == 4 => (both / 100, both % 100),
        [hours] => (hours, 0),
        [hours, minutes] => (hours, minutes),
        _ => return None,
    };
    (hours < 24 && minutes < 60).then_some(sign * (hours * 3600 + minutes * 60))
}

fn numbers(text: &str, between: char) -> Option<Vec<i64>> {
    text.split(between).map(|number| number.parse::<u16>().ok().map(i64::from)).collect()
}

/// Days since 1970. The year is counted from March, so that a leap day is its last day.
fn days_of(year: i64, month: i64, day: i64) -> i64 {
    let (year, month) = if month > 2 { (year, month - 3) } else { (year - 1, month + 9) };
    year * 365 + year / 4 - year / 100 + year / 400 + (153 * month + 2) / 5 + day - 719_469
}

fn date_of(days: i64) -> (i64, i64, i64) {
    let latest = 1970 + days / 365;
    let year = (0..=latest).rev().find(|year| days_of(*year, 1, 1) <= days).unwrap_or_default();
    let month = (1..=12).rev().find(|month| days_of(year, *month, 1) <= days).unwrap_or(1);
    (year, month, days - days_of(year, month, 1) + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-11-05 10:00:00 UTC.
    const NOW_US: u64 = 1_793_872_800 * SECOND_US;

    #[test]
    fn times_are_read_as_people_enter_them() {
        let clock = Clock { now_us: NOW_US, offset_s: |_| 8 * 3600 };
        for (text, expected) in [
            ("now", "2026-11-05T10:00:00.000000Z"),
            (" 90M ", "2026-11-05T08:30:00.000000Z"),
            ("'2 hours ago'", "2026-11-05T08:00:00.000000Z"),
            ("-3d", "2026-11-02T10:00:00.000000Z"),
            ("99999999w", "1970-01-01T00:00:00.000000Z"),
            ("1793872800123", "2026-11-05T10:00:00.123000Z"),
            ("2024-02-29", "2024-02-28T16:00:00.000000Z"),
            ("2026-01-01 03:00", "2025-12-31T19:00:00.000000Z"),
            ("2026-11-05 09:59:58.25 UTC", "2026-11-05T09:59:58.250000Z"),
            ("2026-11-05T09:59:58.123456Z", "2026-11-05T09:59:58.123456Z"),
            ("2026-11-05T04:00:00-05:30", "2026-11-05T09:30:00.000000Z"),
            ("2026-11-05 10:00 +0100", "2026-11-05T09:00:00.000000Z"),
        ] {
            assert_eq!(clock.read(text).map(time_text).as_deref(), Some(expected), "{text}");
        }
        for text in ["2", "soon", "1.5h", "2026-02-29", "2026-13-01", "2026-11-05 24:00", "2026-11-05 10:00 CET", "年"]
        {
            assert_eq!(clock.read(text), None, "{text}");
        }
    }

    #[test]
    fn period_has_defaults_and_must_start_before_it_ends() {
        let parse = |since, until| Period::parse(since, until, HOUR_US, Clock::utc(NOW_US));
        assert_eq!(parse("", " "), Ok(Period { since_us: NOW_US - HOUR_US, until_us: None }));
        assert_eq!(
            parse("", "2h"),
            Ok(Period { since_us: NOW_US - 3 * HOUR_US, until_us: Some(NOW_US - 2 * HOUR_US) })
        );
        assert_eq!(parse("1h", "2h").unwrap_err().field, "since");
        let error = parse("1h", "later").unwrap_err();
        assert!(error.field == "until" && error.text.starts_with("later is not a valid time"), "{error:?}");
    }
}
