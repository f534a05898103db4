//! The one place where luci reads the wall clock.

use std::time::{SystemTime, UNIX_EPOCH};

use model::ids::Time;
use model::sentence;
use model::sentence::Text;
use time::macros::format_description;
use time::{OffsetDateTime, UtcOffset};

/// Milliseconds since the UNIX epoch.
pub fn now_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

/// A time of luci as a time of the cluster.
pub fn time(ms: i64) -> Time {
    Time(u64::try_from(ms).unwrap_or_default())
}

/// A time of the cluster as a time of luci.
pub fn ms(time: Time) -> i64 {
    i64::try_from(time.0).unwrap_or(i64::MAX)
}

/// The next occurrence of this minute of the day after `after`, in local time.
pub fn next_at_minute(after: i64, minute: i64) -> i64 {
    let moment = OffsetDateTime::from_unix_timestamp(after / 1000).unwrap_or(OffsetDateTime::UNIX_EPOCH);
    let offset = UtcOffset::local_offset_at(moment).unwrap_or(UtcOffset::UTC);
    next_with(after, minute, i64::from(offset.whole_seconds()) * 1000)
}

fn next_with(after: i64, minute: i64, offset_ms: i64) -> i64 {
    const DAY_MS: i64 = 24 * 3600 * 1000;
    let here = after + offset_ms;
    let today = here - here.rem_euclid(DAY_MS) + minute * 60_000;
    (if today > here { today } else { today + DAY_MS }) - offset_ms
}

/// `2026-11-21 01:52:09 UTC`; empty for an invalid time.
pub fn text(ms: i64) -> String {
    let format = format_description!("[year]-[month]-[day] [hour]:[minute]:[second] UTC");
    OffsetDateTime::from_unix_timestamp_nanos(i128::from(ms) * 1_000_000)
        .ok()
        .and_then(|at| at.format(&format).ok())
        .unwrap_or_default()
}

/// `2026-11-21`, in UTC.
pub fn date_text(ms: i64) -> String {
    text(ms).split(' ').next().unwrap_or_default().to_owned()
}

/// The last second of a day such as `2026-11-21`, in UTC.
pub fn end_of_date(date: &str) -> Option<i64> {
    let date = time::Date::parse(date, format_description!("[year]-[month]-[day]")).ok()?;
    Some(date.with_hms(23, 59, 59).ok()?.assume_utc().unix_timestamp() * 1000)
}

/// `2026-11-21T01:52:09.123Z`, for other programs; empty for an invalid time.
pub fn iso_text(ms: i64) -> String {
    let format = format_description!("[year]-[month]-[day]T[hour]:[minute]:[second].[subsecond digits:3]Z");
    OffsetDateTime::from_unix_timestamp_nanos(i128::from(ms) * 1_000_000)
        .ok()
        .and_then(|at| at.format(&format).ok())
        .unwrap_or_default()
}

/// `5.3 s`; from two minutes `3 min 5 s`.
pub fn seconds(ms: i64) -> Text {
    let tenths = (ms.max(0) + 50) / 100;
    let seconds = format!("{}.{}", tenths / 10, tenths % 10);
    if tenths < 1200 { sentence!("{seconds} s", seconds).into() } else { duration(ms) }
}

/// A duration in at most two units: `4 s`, `3 min 5 s`, `2 h 10 min`, `3 days`.
pub fn duration(ms: i64) -> Text {
    let seconds = ms.max(0) / 1000;
    match seconds {
        0..60 => sentence!("{seconds} s", seconds).into(),
        60..3600 => sentence!("{minutes} min {seconds} s", minutes = seconds / 60, seconds = seconds % 60).into(),
        3600..172_800 => {
            sentence!("{hours} h {minutes} min", hours = seconds / 3600, minutes = seconds % 3600 / 60).into()
        }
        _ => sentence!("{days} days", days = seconds / 86_400).into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_use_at_most_two_units() {
        assert_eq!(duration(4_900), "4 s");
        assert_eq!(duration(185_000), "3 min 5 s");
        assert_eq!(duration(7_800_000), "2 h 10 min");
        assert_eq!(duration(400_000_000), "4 days");
    }

    #[test]
    fn the_next_time_is_today_or_tomorrow_in_local_time() {
        let hour = |hours: i64| hours * 3_600_000;
        for (after, offset, expected) in [(0, 0, 2), (2, 0, 26), (3, 0, 26), (20, 8, 42), (17, 8, 18), (5, -5, 7)] {
            assert_eq!(next_with(hour(after), 120, hour(offset)), hour(expected), "{after} {offset}");
        }
    }

    #[test]
    fn a_time_is_written_in_utc() {
        assert_eq!(text(0), "1970-01-01 00:00:00 UTC");
    }
}
