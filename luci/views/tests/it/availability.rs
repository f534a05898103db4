//! Tests of `views::history::availability`.

use backend::availability::AvailabilityRecord;
use backend::repo::history::availability::{Downtime, DowntimeKind, TrackedPeriod};
use views::history::availability::{csv, parts, percent};

const DAY_MS: i64 = 86_400_000;

#[test]
fn short_downtime_is_not_rounded_to_zero_or_full_availability() {
    let month = 30 * DAY_MS;
    assert_eq!(percent(parts(5_300, month)), "0.001 %");
    assert_eq!(percent(100_000 - parts(5_300, month)), "99.999 %");
    assert_eq!((percent(100_000), percent(parts(month / 10, month))), ("100 %".into(), "10 %".into()));
}

#[test]
fn file_has_each_day_and_no_formula() {
    let row = |service: &str| TrackedPeriod { service: service.into(), since_at: DAY_MS, until_at: None };
    let down = Downtime {
        service: "=web".into(),
        kind: DowntimeKind::Unplanned,
        from_at: DAY_MS + 1_000,
        until_at: Some(DAY_MS + 6_300),
    };
    let record = AvailabilityRecord {
        followed: vec![row(""), row("=web")],
        downtimes: vec![down],
        known_until: 2 * DAY_MS + 10_000,
    };
    let text = csv("alpha", &record, 2 * DAY_MS + 10_000);
    let lines: Vec<&str> = text.lines().collect();
    assert_eq!(lines[1], "1970-01-03,\"alpha\",\"\",10.000,0.000,0.000,0.000");
    assert_eq!(lines[4], "1970-01-02,\"alpha\",\"'=web\",86394.700,5.300,0.000,0.000");
}
