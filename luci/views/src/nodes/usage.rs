//! How busy nodes are: the graphs of one node, the figures of all nodes, and the table of their links.

use std::fmt::Write as _;

use askama::Template;
use backend::language::filters;
use backend::repo::history::usage::{KEPT_MS, STEP_MS, UsagePoint};
use backend::watcher::{NodeObservation, Snapshot};
use management::wire::usage::{LinkLatency, Load, NodeUsage};
use model::conf::types::Conf;
use model::sentence;
use model::sentence::Text;

use crate::components::badge::{Badge, Kind};

const HOUR_MS: i64 = 3600 * 1000;
/// The ranges of the graphs in hours, with the minutes between their ticks.
const RANGES: [(i64, i64); 3] = [(1, 15), (6, 120), (KEPT_MS / HOUR_MS, 360)];
pub const HEIGHT: u64 = 100;

const DOWN: Badge = Badge { kind: Kind::Bad, word: "down" };

/// Name in the legend, and value.
type Measure = (&'static str, fn(&Load) -> u64);

/// A line of a graph.
#[derive(Debug)]
pub struct Series {
    /// Empty if the graph has only one.
    pub name: &'static str,
    /// The present value.
    pub now: String,
    /// The `d` attribute.
    pub path: String,
}

/// One measure.
#[derive(Debug)]
pub struct Graph {
    pub marker: &'static str,
    pub title: &'static str,
    /// What the whole is.
    pub note: Text,
    pub series: Vec<Series>,
    /// The values at the upper edge and in the middle.
    pub top: String,
    pub half: String,
    pub peak: String,
}

/// The graphs of a node.
#[derive(Debug, Template)]
#[template(path = "nodes/graphs.html")]
pub struct GraphsPanel {
    /// Empty without any data.
    pub graphs: Vec<Graph>,
    /// Start and width of the times without data.
    pub gaps: Vec<(i64, i64)>,
    /// Why the present values are unknown.
    pub why: Option<Text>,
    pub hours: i64,
    /// One unit for each stored mean, and one for the present.
    pub width: i64,
    /// The labels of the time axis, at equal distances.
    pub ticks: Vec<Text>,
}

impl GraphsPanel {
    /// Without a known range in `hours`, the shortest one that has all data.
    pub fn new(seen: Option<&NodeObservation>, history: &[UsagePoint], now: i64, hours: Option<i64>) -> Self {
        let usage = seen.and_then(NodeObservation::current_usage);
        let age = history.first().map_or(0, |oldest| now - oldest.at);
        let chosen = RANGES.into_iter().find(|range| Some(range.0) == hours);
        let (hours, tick) = chosen.or(RANGES.into_iter().find(|range| range.0 * HOUR_MS >= age)).unwrap_or(RANGES[2]);
        let last = hours * HOUR_MS / STEP_MS;
        let place = |at: i64| last - (now / STEP_MS - at / STEP_MS);
        let past = history.iter().map(|point| (place(point.at), point.load)).filter(|(x, _)| (0..last).contains(x));
        let points: Vec<(i64, Load)> = past.chain(usage.map(|usage| (last, usage.load))).collect();
        let label = |minutes: i64| match minutes {
            0 => Text::from("now"),
            _ if tick < 60 => sentence!("−{minutes} min", minutes).into(),
            _ => sentence!("−{hours} h", hours = minutes / 60).into(),
        };
        Self {
            graphs: if points.is_empty() && history.is_empty() { Vec::new() } else { graphs(&points, usage) },
            gaps: gaps(&points, last + 1),
            why: seen.and_then(|seen| seen.usage.clone()?.err()),
            hours,
            width: last + 1,
            ticks: (0..=hours * 60 / tick).rev().map(|number| label(number * tick)).collect(),
        }
    }

    /// The hours of each range, and whether it is shown.
    fn ranges(&self) -> [(i64, bool); 3] {
        RANGES.map(|(hours, _)| (hours, hours == self.hours))
    }
}

fn graphs(points: &[(i64, Load)], usage: Option<&NodeUsage>) -> Vec<Graph> {
    let note = |note: fn(&NodeUsage) -> Text| usage.map(note).unwrap_or_default();
    let graph = |marker, title, note, measures: &[Measure]| {
        let values = points.iter().flat_map(|(_, load)| measures.iter().map(move |(_, value)| value(load)));
        let peak = values.max().unwrap_or_default();
        // Shares have one series, rates two.
        let (top, shown): (u64, fn(u64) -> String) =
            if measures.len() == 1 { (1000, percent) } else { (scale(peak), rate) };
        let series = |&(name, value): &Measure| Series {
            name,
            now: usage.map_or_else(|| "–".to_owned(), |usage| shown(value(&usage.load))),
            path: path(points, value, top),
        };
        Graph {
            marker,
            title,
            note,
            series: measures.iter().map(series).collect(),
            top: shown(top),
            half: shown(top / 2),
            peak: shown(peak),
        }
    };
    let processors = note(|usage| match usage.processors {
        1 => sentence!("1 processor").into(),
        count => sentence!("{count} processors", count).into(),
    });
    let memory = note(|usage| sentence!("{size} in total", size = size(usage.memory_bytes)).into());
    let disk = note(|usage| {
        let folder = usage.disk.paths.iter().min_by_key(|path| path.len()).cloned().unwrap_or_default();
        sentence!("{size} free in {folder}", size = size(usage.disk.free_bytes), folder).into()
    });
    let disk_rates: [Measure; 2] = [("Read [rate]", |load| load.read_rate), ("Written", |load| load.write_rate)];
    let network: [Measure; 2] = [("Received", |load| load.receive_rate), ("Sent [rate]", |load| load.send_rate)];
    vec![
        graph("processor", "Processor", processors, &[("", |load| load.processor_permille)]),
        graph("memory", "Memory", memory, &[("", |load| load.memory_permille)]),
        graph("disk", "Disk space", disk, &[("", |load| load.disk_permille)]),
        graph("disk-traffic", "Disk traffic", Text::default(), &disk_rates),
        graph("network", "Network", Text::default(), &network),
    ]
}

/// Each point is a step one unit wide. The line breaks where data is missing.
fn path(points: &[(i64, Load)], value: fn(&Load) -> u64, top: u64) -> String {
    let mut path = String::new();
    let mut next = None;
    for (x, load) in points {
        let y = HEIGHT - value(load).min(top).saturating_mul(HEIGHT) / top;
        // Writing to a String cannot fail.
        let _ = if next == Some(*x) { write!(path, "V{y}h1") } else { write!(path, "M{x} {y}h1") };
        next = Some(x + 1);
    }
    path
}

fn gaps(points: &[(i64, Load)], width: i64) -> Vec<(i64, i64)> {
    let starts = std::iter::once(0).chain(points.iter().map(|(x, _)| x + 1));
    let ends = points.iter().map(|(x, _)| *x).chain([width]);
    starts.zip(ends).filter(|(start, end)| end > start).map(|(start, end)| (start, end - start)).collect()
}

/// The smallest of 1, 2, 5, 10, 20, … kB that is not below the peak.
fn scale(peak: u64) -> u64 {
    let mut steps = (3..18).flat_map(|power| [1, 2, 5].map(|digit| digit * 10_u64.pow(power)));
    steps.find(|step| *step >= peak).unwrap_or(peak)
}

fn percent(permille: u64) -> String {
    format!("{} %", whole_percent(permille))
}

fn whole_percent(permille: u64) -> u64 {
    (permille.min(1000) + 5) / 10
}

fn rate(bytes: u64) -> String {
    scaled(bytes, 1000.0, ["B/s", "kB/s", "MB/s", "GB/s", "TB/s"])
}

fn size(bytes: u64) -> String {
    scaled(bytes, 1024.0, ["B", "KiB", "MiB", "GiB", "TiB"])
}

fn scaled(bytes: u64, base: f64, units: [&str; 5]) -> String {
    let mut value = bytes as f64;
    let mut unit = 0;
    while value >= base && unit + 1 < units.len() {
        value /= base;
        unit += 1;
    }
    let number = if value < 10.0 { format!("{value:.1}") } else { format!("{value:.0}") };
    format!("{} {}", number.trim_end_matches(".0"), units[unit])
}

/// The present shares of a node, in percent.
#[derive(Debug, Clone, Copy, Hash)]
pub struct Meters {
    pub processor: u64,
    pub memory: u64,
}

impl Meters {
    pub fn of(seen: Option<&NodeObservation>) -> Option<Self> {
        let load = seen?.current_usage()?.load;
        Some(Self { processor: whole_percent(load.processor_permille), memory: whole_percent(load.memory_permille) })
    }
}

/// The present values of a node.
#[derive(Debug)]
pub struct Figures {
    pub meters: Meters,
    pub disk: u64,
    pub received: String,
    pub sent: String,
}

/// A link in a cell of the table.
#[derive(Debug)]
pub struct LinkView {
    /// `None` if the cluster has only one link.
    pub number: Option<u8>,
    pub down: Option<Badge>,
    pub latency: String,
}

/// A node in both tables.
#[derive(Debug)]
pub struct UsageRow {
    pub node: String,
    pub figures: Option<Figures>,
    /// To each node, in the order of the rows.
    pub links: Vec<Vec<LinkView>>,
}

/// The usage and the links of all nodes.
#[derive(Debug, Template)]
#[template(path = "nodes/usage.html")]
pub struct UsagePanel {
    pub rows: Vec<UsageRow>,
}

impl UsagePanel {
    pub fn new(snapshot: &Snapshot, conf: Option<&Conf>) -> Self {
        let links_of =
            |seen: &NodeObservation| seen.current_usage().map(|usage| usage.links.clone()).unwrap_or_default();
        let numbered = snapshot.nodes.values().flat_map(links_of).any(|link| link.number > 0);
        let view = |link: &LinkLatency| LinkView {
            number: numbered.then_some(link.number),
            down: (!link.connected).then_some(DOWN),
            latency: link.latency_us.map_or_else(|| "–".to_owned(), |us| format!("{:.2} ms", us as f64 / 1000.0)),
        };
        let ids: Vec<_> = snapshot.nodes.keys().map(|name| conf?.node(name).map(|node| node.id)).collect();
        let rows = snapshot.nodes.iter().map(|(name, seen)| {
            let links = links_of(seen);
            let figures = seen.current_usage().zip(Meters::of(Some(seen))).map(|(usage, meters)| Figures {
                meters,
                disk: whole_percent(usage.load.disk_permille),
                received: rate(usage.load.receive_rate),
                sent: rate(usage.load.send_rate),
            });
            let to = |id: &Option<_>| links.iter().filter(|link| Some(link.node_id) == *id).map(view).collect();
            UsageRow { node: name.to_string(), figures, links: ids.iter().map(to).collect() }
        });
        Self { rows: rows.collect() }
    }

    fn has_links(&self) -> bool {
        self.rows.iter().flat_map(|row| &row.links).any(|links| !links.is_empty())
    }
}
