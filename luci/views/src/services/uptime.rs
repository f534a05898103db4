//! The availability and the last outage of one service.

use askama::Template;
use backend::availability::AvailabilityRecord;
use backend::clock::seconds;
use backend::language::filters;
use backend::repo::history::availability::DowntimeKind;
use model::sentence;
use model::sentence::Text;

use crate::history::availability::{Period, periods};
use crate::time;

/// Updated live.
#[derive(Debug, Template)]
#[template(path = "services/uptime.html")]
pub struct UptimePanel {
    /// Path of the cluster.
    root: String,
    /// The last 30 days, with only this service's row.
    month: Option<Period>,
    last_outage: Text,
}

impl UptimePanel {
    pub fn new(root: String, service: &str, mut record: AvailabilityRecord, now: i64) -> Self {
        // Rows without a service say when the state of the cluster was known.
        record.followed.retain(|one| one.service.is_empty() || one.service == service);
        record.downtimes.retain(|one| one.service.is_empty() || one.service == service);
        let outages =
            record.downtimes.iter().filter(|one| one.service == service && one.kind == DowntimeKind::Unplanned);
        // Failed starts before the first run are no outage.
        let since = record.followed.iter().find(|one| one.service == service).map_or(0, |one| one.since_at);
        let outages = outages.filter(|one| one.until_at.is_none_or(|until| until > since));
        let last_outage = match outages.max_by_key(|one| one.from_at).map(|one| (one.from_at, one.until_at)) {
            None => sentence!("No outage"),
            Some((from, None)) => sentence!("Down since {at}", at = time(from)),
            Some((from, Some(until))) => {
                sentence!("Last outage: {time}, at {at}", time = seconds(until - from), at = time(from))
            }
        };
        let mut month = periods(&record, now).pop();
        if let Some(month) = &mut month {
            month.rows.retain(|row| row.service == service);
        }
        Self { root, month, last_outage: last_outage.into() }
    }
}
