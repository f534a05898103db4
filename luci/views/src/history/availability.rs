//! The availability page and its export: each service's uptime as a chart and as numbers.

use askama::Template;
use backend::availability::{AvailabilityRecord, Month, TimeSpent, edges};
use backend::clock;
use backend::clock::seconds;
use backend::language::filters;
use model::ids::ServiceName;
use model::sentence::Text;

use crate::components::csv::cell;
use crate::layout::header::HeadPanel;
use crate::{Shell, time};

const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;
/// Maximum number of days in a file or an API response.
pub const DAYS_MAX: i64 = 400;

/// Height of a column in the strip.
pub const HEIGHT: i64 = 12;
/// Width of a column and the gap after it.
const STEP: i64 = 10;
/// Minimum height, so that a downtime of seconds is visible in a day's column.
const HEIGHT_MIN: i64 = 4;

/// One hour or one day.
#[derive(Debug, PartialEq, Eq)]
pub struct Column {
    pub from: String,
    /// Duration of the unplanned downtime; empty without one.
    pub down: Text,
    pub bars: Vec<Bar>,
}

#[derive(Debug, PartialEq, Eq)]
pub struct Bar {
    pub x: i64,
    pub y: i64,
    pub height: i64,
    pub class: &'static str,
}

/// A duration and its share of the known time.
#[derive(Debug, PartialEq, Eq)]
pub struct Share {
    pub time: Text,
    pub percent: String,
}

/// One service, or all of them.
#[derive(Debug)]
pub struct Row {
    /// Empty for the whole cluster.
    pub service: String,
    pub name: String,
    pub columns: Vec<Column>,
    /// `None` if nothing is known.
    pub available: Option<String>,
    pub unplanned: Option<Share>,
    pub planned: Option<Share>,
    pub unknown: Option<Text>,
}

/// The last hours or days.
#[derive(Debug)]
pub struct Period {
    pub title: &'static str,
    pub width: i64,
    /// The beginning, the middle and the end of the chart.
    pub axis: [&'static str; 3],
    pub rows: Vec<Row>,
}

#[derive(Debug, Template)]
#[template(path = "history/availability.html")]
pub struct AvailabilityPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub periods: Vec<Period>,
    /// When the planned work ends, and who started it.
    pub work: Option<(String, String)>,
}

/// The share in thousandths of a per cent; at least 1 for a non-zero time.
pub fn parts(ms: i64, of: i64) -> i64 {
    let parts = (i128::from(ms) * 100_000 + i128::from(of) / 2) / i128::from(of.max(1));
    i64::try_from(parts).unwrap_or(100_000).max(i64::from(ms > 0))
}

/// `99.988 %`.
pub fn percent(parts: i64) -> String {
    let text = format!("{}.{:03}", parts / 1000, parts % 1000);
    format!("{} %", text.trim_end_matches('0').trim_end_matches('.'))
}

fn column(place: i64, from: i64, spent: &TimeSpent) -> Column {
    // A column shows its known time at full height; the template draws a column without any in grey.
    let all = spent.known_ms();
    let share = |ms: i64| if all > 0 { ms * HEIGHT / all } else { 0 };
    let down = |ms: i64| if ms > 0 { share(ms).max(HEIGHT_MIN) } else { 0 };
    let unplanned = down(spent.unplanned_ms);
    let planned = down(spent.planned_ms);
    let planned = planned.min(HEIGHT - unplanned);
    let up = if spent.up_ms > 0 { HEIGHT - unplanned - planned } else { 0 };
    let mut y = HEIGHT;
    let bars = [("bad", unplanned), ("off", planned), ("ok", up)].into_iter().filter(|(_, height)| *height > 0);
    let bars = bars.map(|(class, height)| {
        y -= height;
        Bar { x: place * STEP, y, height, class }
    });
    Column {
        bars: bars.collect(),
        from: time(from),
        down: if spent.unplanned_ms > 0 { seconds(spent.unplanned_ms) } else { Text::default() },
    }
}

fn row(service: Option<&str>, edges: &[i64], spent: &[TimeSpent]) -> Row {
    let all = TimeSpent::sum(spent);
    let known = all.known_ms();
    let share = |ms: i64| (ms > 0).then(|| Share { time: seconds(ms), percent: percent(parts(ms, known)) });
    Row {
        service: service.unwrap_or_default().to_owned(),
        name: service.map(|service| ServiceName::parse(service).bare().to_owned()).unwrap_or_default(),
        columns: (0..).zip(edges).zip(spent).map(|((place, from), spent)| column(place, *from, spent)).collect(),
        available: (known > 0).then(|| percent(100_000 - parts(all.unplanned_ms, known))),
        unplanned: share(all.unplanned_ms),
        planned: share(all.planned_ms),
        unknown: (all.unknown_ms > 0).then(|| clock::duration(all.unknown_ms)),
    }
}

/// The last 24 hours and the last 30 days.
pub fn periods(record: &AvailabilityRecord, now: i64) -> Vec<Period> {
    let period = |title, unit, count, axis| {
        let edges = edges(now, unit, count);
        let services = record.services(edges[0]);
        let rows = [None].into_iter().chain(services.into_iter().map(Some));
        Period {
            title,
            axis,
            width: count * STEP,
            rows: rows.map(|service| row(service, &edges, &record.spent(service, &edges))).collect(),
        }
    };
    vec![
        period("Last 24 hours", HOUR_MS, 24, ["−24 h", "−12 h", "0"]),
        period("Last 30 days", DAY_MS, 30, ["−30 d", "−15 d", "0"]),
    ]
}

/// The whole cluster in the last 30 days.
pub fn month(month: &Month) -> Row {
    row(None, &month.edges, &month.cluster)
}

/// The days of one service in little space: an overview can have hundreds.
#[derive(Debug, Default, Hash)]
pub struct Days {
    /// The class and the SVG path of each run of equal days. A day is one unit wide.
    pub paths: Vec<(&'static str, String)>,
    /// The number of days with unplanned downtime.
    pub bad: usize,
}

impl Days {
    pub fn new(days: &[TimeSpent]) -> Self {
        let class = |day: &TimeSpent| match day {
            TimeSpent { unplanned_ms: 1.., .. } => "bad",
            TimeSpent { up_ms: 1.., .. } => "ok",
            TimeSpent { planned_ms: 1.., .. } => "off",
            _ => "",
        };
        let mut paths = Vec::new();
        let mut from = 0;
        for run in days.chunk_by(|one, next| class(one) == class(next)) {
            paths.push((class(&run[0]), format!("M{from} 1h{}", run.len())));
            from += run.len();
        }
        paths.retain(|(class, _)| !class.is_empty());
        Self { paths, bad: days.iter().filter(|day| day.unplanned_ms > 0).count() }
    }
}

/// The start of the earliest day in the period.
pub fn days_since(now: i64, days: i64) -> i64 {
    edges(now, DAY_MS, days)[0]
}

/// One line for each service and day, newest first. The lines without a service are about the cluster.
pub fn csv(cluster: &str, record: &AvailabilityRecord, now: i64) -> String {
    let first = record.followed.iter().map(|one| one.since_at).min().unwrap_or(now);
    let days = ((now - first) / DAY_MS + 2).clamp(1, DAYS_MAX);
    let edges = edges(now, DAY_MS, days);
    let seconds = |ms: i64| format!("{}.{:03}", ms / 1000, ms % 1000);
    let mut lines = Vec::new();
    for service in [None].into_iter().chain(record.services(edges[0]).into_iter().map(Some)) {
        for (from, spent) in edges.iter().zip(record.spent(service, &edges)) {
            let day: String = clock::iso_text(*from).chars().take(10).collect();
            let spent = [spent.up_ms, spent.unplanned_ms, spent.planned_ms, spent.unknown_ms].map(seconds).join(",");
            let cluster = cell(cluster);
            let name = cell(service.unwrap_or_default());
            lines.push((*from, format!("{day},{cluster},{name},{spent}\r\n")));
        }
    }
    lines.sort_by_key(|(from, _)| std::cmp::Reverse(*from));
    let head = "day,cluster,service,up_s,unplanned_s,planned_s,unknown_s\r\n".to_owned();
    lines.into_iter().fold(head, |text, (_, line)| text + line.as_str())
}
