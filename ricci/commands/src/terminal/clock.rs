//! Local time in the format of ctime(3): `Thu Nov  5 10:00:00 2026`.
//!
//! Used for output only. The `time` crate can read the local offset only while the process has a single thread, so
//! the current offset is read first and used as a fallback.

use model::ids::Time;
use time::macros::format_description;
use time::{OffsetDateTime, UtcOffset};

/// Time zone for output.
#[derive(Debug, Clone, Copy)]
pub enum Zone {
    /// The time zone of the node, with its current offset.
    Local(UtcOffset),
    Fixed(UtcOffset),
}

impl Zone {
    /// The zone of the node.
    pub fn local() -> Self {
        Self::Local(UtcOffset::current_local_offset().unwrap_or(UtcOffset::UTC))
    }

    fn offset_at(self, moment: OffsetDateTime) -> UtcOffset {
        match self {
            // The offset differs if daylight saving time has changed since.
            Self::Local(now) => UtcOffset::local_offset_at(moment).unwrap_or(now),
            Self::Fixed(offset) => offset,
        }
    }

    /// The time as ctime(3) writes it, without the newline.
    pub fn ctime(self, at: Time) -> String {
        let seconds = i64::try_from(at.0 / 1000).unwrap_or(i64::MAX);
        let Ok(moment) = OffsetDateTime::from_unix_timestamp(seconds) else { return format!("{seconds} s after 1970") };
        let format = format_description!(
            "[weekday repr:short] [month repr:short] [day padding:space] [hour]:[minute]:[second] [year]"
        );
        let local = moment.checked_to_offset(self.offset_at(moment)).unwrap_or(moment);
        local.format(&format).unwrap_or_else(|_| format!("{seconds} s after 1970"))
    }
}

impl Zone {
    /// The time as `2026-11-05 10:00:00`, as cman wrote it.
    pub fn date_and_time(self, at: Time) -> String {
        let seconds = i64::try_from(at.0 / 1000).unwrap_or(i64::MAX);
        let Ok(moment) = OffsetDateTime::from_unix_timestamp(seconds) else { return format!("{seconds} s after 1970") };
        let local = moment.checked_to_offset(self.offset_at(moment)).unwrap_or(moment);
        let format = format_description!("[year]-[month]-[day] [hour]:[minute]:[second]");
        local.format(&format).unwrap_or_else(|_| format!("{seconds} s after 1970"))
    }
}

/// Seconds east of UTC at a Unix time.
pub fn local_offset_s(unix_s: i64) -> i64 {
    let offset = OffsetDateTime::from_unix_timestamp(unix_s).ok().and_then(|at| UtcOffset::local_offset_at(at).ok());
    offset.map_or(0, |offset| offset.whole_seconds().into())
}

/// The current time.
pub fn now() -> Time {
    let since_1970 = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    Time(u64::try_from(since_1970.as_millis()).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_has_the_format_of_ctime() {
        let zone = Zone::Fixed(UtcOffset::UTC);
        assert_eq!(zone.ctime(Time(1_793_872_800_999)), "Thu Nov  5 10:00:00 2026");
        assert_eq!(zone.ctime(Time(1_794_823_200_000)), "Mon Nov 16 10:00:00 2026");
        assert_eq!(zone.ctime(Time(0)), "Thu Jan  1 00:00:00 1970");
        assert_eq!(zone.date_and_time(Time(1_793_872_800_999)), "2026-11-05 10:00:00");
        let east = Zone::Fixed(UtcOffset::from_hms(8, 0, 0).unwrap());
        assert_eq!(east.ctime(Time(0)), "Thu Jan  1 08:00:00 1970");
        assert!(zone.ctime(Time(u64::MAX)).ends_with("s after 1970"));
    }
}
