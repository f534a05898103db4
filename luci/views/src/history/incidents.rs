//! An incident on a page: what was down and how long, one bar with a legend, and one lane for each node and service.

use askama::Template;
use backend::app::Principal;
use backend::clock::{self, seconds};
use backend::incidents::{Incident, Loss, Outage, Phase};
use backend::language::filters;
use backend::repo::accounts::users::Role;
use backend::repo::history::events::Event;
use model::ids::ServiceName;
use model::sentence;
use model::sentence::Text;

use super::events::EventLine;
use crate::time;

/// Width of a bar.
pub const WIDTH: i64 = 1000;
/// Margin after the end of an incident, so that the final state is visible.
const AFTERWARDS: i64 = 60;
/// How long the overview shows an incident after its end.
const SHOWN_MS: i64 = 24 * 3600 * 1000;
/// Maximum number of incidents on the overview.
const SHOWN: usize = 3;

#[derive(Debug, Clone, PartialEq, Eq, Template)]
#[template(path = "history/incident.html")]
pub struct IncidentView {
    /// The service that was down longest; empty if no service was.
    pub service: String,
    /// What failed.
    pub name: Text,
    /// Duration of the longest outage.
    pub time: Text,
    pub since: String,
    pub ongoing: bool,
    /// Other services with the durations of their outages.
    pub others: Text,
    /// What failed, if it was a resource or a client check.
    pub cause: Option<Text>,
    /// How the failures of nodes were detected, and how the nodes were fenced.
    pub course: Vec<Text>,
    pub parts: Vec<PartView>,
    /// One lane for each node and service; empty if there is only one.
    pub lanes: Vec<TimelineLane>,
    /// Round times since the beginning, each with its position in per cent.
    pub axis: Vec<(i64, Text)>,
    /// Start and end of the whole incident.
    pub period: (i64, Option<i64>),
    /// Address of its logs, if the user may read them.
    pub logs: Option<String>,
}

/// A part of the longest outage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartView {
    pub word: &'static str,
    pub class: &'static str,
    pub took_ms: i64,
    pub from: i64,
    pub width: i64,
}

/// The total duration of the bar's parts of one kind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LegendLine {
    pub word: &'static str,
    pub class: &'static str,
    /// `None` while such a part lasts.
    pub took: Option<Text>,
}

/// The states of one node or service during an incident.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TimelineLane {
    /// Empty for the cluster.
    pub subject: String,
    pub bars: Vec<Bar>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bar {
    pub from: i64,
    pub width: i64,
    pub class: &'static str,
    pub word: &'static str,
}

impl Bar {
    /// Bars differ in height as well as in color, for color-blind users.
    pub fn height(&self) -> i64 {
        match self.class {
            "bad" => 10,
            "warn" => 8,
            "busy" => 6,
            _ => 3,
        }
    }
}

/// The CSS class of a phase.
fn class(phase: Phase) -> &'static str {
    match phase {
        Phase::Noticed => "detect",
        Phase::Failed => "bad",
        Phase::Ongoing => "lasting",
        Phase::Stopped => "stopping",
        Phase::Waited | Phase::Disabled => "off",
        Phase::Fenced | Phase::Probed => "fence",
        Phase::Returned | Phase::Quorum | Phase::Answered => "warn",
        Phase::Started => "busy",
    }
}

fn bare(service: &str) -> String {
    ServiceName::parse(service).bare().to_owned()
}

impl IncidentView {
    pub fn new(incident: &Incident, now: i64) -> Self {
        let worst = incident.outages.first();
        let (from, until) = worst.map_or((incident.from, incident.until), |outage| (outage.from, outage.until));
        let others = incident.outages.iter().skip(1).map(|outage| match (bare(&outage.service), outage.until) {
            (service, None) => Text::from(service),
            (service, Some(_)) => {
                sentence!("{service} ({time})", service, time = seconds(outage.duration_ms(now))).into()
            }
        });
        Self {
            service: worst.map(|outage| bare(&outage.service)).unwrap_or_default(),
            name: what_failed(incident),
            time: seconds(until.unwrap_or(now) - from),
            since: time(incident.from),
            ongoing: incident.until.is_none(),
            others: Text::list(others),
            cause: incident.outages.iter().find_map(|outage| outage.failure.clone()),
            course: incident.losses.iter().flat_map(Loss::course).collect(),
            parts: worst.map(|outage| parts(outage, incident, now)).unwrap_or_default(),
            lanes: lanes(incident, now),
            period: (incident.from, incident.until),
            logs: None,
            // The chart is not redrawn every second, so its times would fall behind the clock of the headline.
            axis: if incident.until.is_some() { axis(duration_ms(incident, now)) } else { Vec::new() },
        }
    }

    pub(crate) fn link_logs(&mut self, cluster: &str, who: &Principal) {
        self.logs = who.may(Role::Operator).then(|| super::logs::around(cluster, self.period.0, self.period.1));
    }

    /// One line per kind of part, because a service that failed to start ten times has ten parts.
    pub fn legend(&self) -> Vec<LegendLine> {
        let mut kinds: Vec<(&PartView, i64)> = Vec::new();
        for part in &self.parts {
            match kinds.iter_mut().find(|(first, _)| first.word == part.word) {
                Some((_, took_ms)) => *took_ms += part.took_ms,
                None => kinds.push((part, part.took_ms)),
            }
        }
        let running = self.parts.last().filter(|_| self.ongoing).map(|part| part.word);
        let line = |(part, took_ms): (&PartView, i64)| LegendLine {
            word: part.word,
            class: part.class,
            took: (Some(part.word) != running).then(|| seconds(took_ms)),
        };
        kinds.into_iter().map(line).collect()
    }
}

/// The cause of an incident, as a heading.
fn what_failed(incident: &Incident) -> Text {
    let nodes: Vec<&Loss> = incident.losses.iter().filter(|loss| !loss.node.is_empty()).collect();
    let mut names: Vec<&str> = nodes.iter().map(|loss| loss.node.as_str()).collect();
    names.dedup();
    let name = names.join(", ");
    match incident.outages.first() {
        _ if incident.is_blackout() => sentence!("All nodes went down"),
        _ if nodes.len() < incident.losses.len() => sentence!("The cluster lost quorum"),
        Some(outage) if incident.is_drill && nodes.is_empty() => {
            sentence!("Drill of {name}", name = bare(&outage.service))
        }
        _ if incident.is_drill => sentence!("Drill of {name}", name),
        Some(outage) if nodes.is_empty() => sentence!("{name} failed", name = bare(&outage.service)),
        _ if nodes.iter().all(|loss| loss.requested) => sentence!("Requested fencing of {name}", name),
        _ if nodes.iter().all(|loss| loss.ended_by == Phase::Fenced) => sentence!("{name} failed", name),
        _ => sentence!("{name} stopped responding", name),
    }
    .into()
}

/// How long the incident lasted, and its cause and effect in one line.
pub(crate) fn summary(incident: &Incident, now: i64) -> (Text, Text) {
    let cause = what_failed(incident);
    let line = match incident.outages.as_slice() {
        _ if incident.losses.is_empty() => cause,
        [] => sentence!("{cause}; no service was down", cause).into(),
        [only] => sentence!("{cause}; {service} was down", cause, service = bare(&only.service)).into(),
        all => sentence!("{cause}; {count} services were down", cause, count = all.len()).into(),
    };
    let longest = incident.outages.first().map(|outage| outage.duration_ms(now));
    (seconds(longest.unwrap_or_else(|| duration_ms(incident, now))), line)
}

fn effect(incident: &Incident, now: i64) -> Text {
    let Some(longest) = incident.outages.first() else { return sentence!("No service was down").into() };
    let time = seconds(longest.duration_ms(now));
    match incident.outages.len() {
        1 => sentence!("{service} was down for {time}", service = bare(&longest.service), time).into(),
        count => sentence!("{count} services were down for up to {time}", count, time).into(),
    }
}

/// Whether the overview still shows an incident.
pub(crate) fn is_recent(incident: &Incident, now: i64) -> bool {
    incident.until.is_none_or(|until| now - until < SHOWN_MS)
}

/// At most five ticks, at multiples of a round time.
pub fn axis(total_ms: i64) -> Vec<(i64, Text)> {
    const MINUTE: i64 = 60_000;
    const HOUR: i64 = 60 * MINUTE;
    let short = [100, 200, 500, 1_000, 2_000, 5_000, 10_000, 15_000, 30_000].into_iter();
    let steps = short.chain([1, 2, 5, 10, 15, 30].map(|minutes| minutes * MINUTE));
    let mut steps = steps.chain([1, 2, 6, 12].map(|hours| hours * HOUR));
    let step = steps.find(|step| total_ms / step < 5).unwrap_or((total_ms / (96 * HOUR) + 1) * 24 * HOUR);
    let label = |ms: i64| match step {
        ..1_000 => seconds(ms),
        1_000..MINUTE => sentence!("{seconds} s", seconds = ms / 1_000).into(),
        MINUTE..HOUR => sentence!("{minutes} min", minutes = ms / MINUTE).into(),
        _ => sentence!("{hours} h", hours = ms / HOUR).into(),
    };
    let ticks = (0..=total_ms / step).map(|tick| tick * step);
    ticks.map(|ms| (ms * (WIDTH - AFTERWARDS) * 100 / WIDTH / total_ms, label(ms))).collect()
}

fn duration_ms(incident: &Incident, now: i64) -> i64 {
    (incident.until.unwrap_or(now) - incident.from).max(1)
}

/// The position of a time in the chart of an incident.
fn position(at: i64, incident: &Incident, now: i64) -> i64 {
    let total = duration_ms(incident, now);
    (at - incident.from).clamp(0, total) * (WIDTH - AFTERWARDS) / total
}

fn parts(outage: &Outage, incident: &Incident, now: i64) -> Vec<PartView> {
    let place = |at: i64| position(at, incident, now);
    let view = |part: &backend::incidents::OutagePart| {
        let word = part.phase.word();
        let class = class(part.phase);
        let from = place(part.from);
        PartView { word, class, took_ms: part.until - part.from, from, width: (place(part.until) - from).max(1) }
    };
    outage.parts.iter().map(view).collect()
}

/// The state history of each node and service. A service is shown as down only for the time it was actually down.
fn lanes(incident: &Incident, now: i64) -> Vec<TimelineLane> {
    let place = |at: i64| position(at, incident, now);
    let lane = |subject: &str, states: &[(i64, &'static str, &'static str)]| {
        let until = |next: usize| states.get(next).map_or(WIDTH, |(at, ..)| place(*at));
        let bars = states.iter().enumerate().map(|(number, &(at, word, class))| {
            let from = place(at);
            Bar { from, width: until(number + 1) - from, class, word }
        });
        TimelineLane { subject: subject.to_owned(), bars: bars.filter(|bar| bar.width > 0).collect() }
    };
    let of_loss = |loss: &Loss| {
        let mut states = vec![(loss.from, if loss.node.is_empty() { "no quorum" } else { "not responding" }, "bad")];
        states.extend(loss.until.map(|at| match loss.ended_by {
            Phase::Fenced => (at, "fenced", "off"),
            Phase::Probed => (at, "not responding", "off"),
            _ => (at, "available", "ok"),
        }));
        lane(&loss.node, &states)
    };
    let of_outage = |outage: &Outage| {
        let mut states = vec![(incident.from, "running", "ok"), (outage.from, "down", "bad")];
        let starting = outage.parts.iter().rfind(|part| part.phase != Phase::Answered);
        let starting = starting.filter(|part| part.phase == Phase::Started);
        states.extend(starting.map(|part| (part.from, "starting", "busy")));
        states.extend(outage.until.map(|at| match outage.parts.last().map(|part| part.phase) {
            Some(Phase::Disabled) => (at, "stopped", "off"),
            _ => (at, "running", "ok"),
        }));
        lane(&outage.service, &states)
    };
    let lanes: Vec<TimelineLane> =
        incident.losses.iter().map(of_loss).chain(incident.outages.iter().map(of_outage)).collect();
    if lanes.len() > 1 { lanes } else { Vec::new() }
}

/// An incident on the overview, with its events.
#[derive(Debug)]
pub struct Card {
    pub id: i64,
    pub incident: IncidentView,
    /// For the one line of a closed incident.
    pub effect: Text,
    pub events: Vec<EventLine>,
}

/// The current incidents and those of the last day; updated live.
#[derive(Debug, Template)]
#[template(path = "history/incidents.html")]
pub struct IncidentsPanel {
    pub cards: Vec<Card>,
}

impl IncidentsPanel {
    /// Links each incident to its logs.
    pub fn with_logs(mut self, cluster: &str, who: &Principal) -> Self {
        self.cards.iter_mut().for_each(|card| card.incident.link_logs(cluster, who));
        self
    }

    /// `events`: the latest, newest first.
    pub fn new(incidents: &[Incident], events: &[Event]) -> Self {
        let now = clock::now_ms();
        let card = |incident: &Incident| Card {
            id: incident.id(),
            incident: IncidentView::new(incident, now),
            effect: effect(incident, now),
            events: events.iter().filter(|event| incident.has(event)).map(EventLine::new).collect(),
        };
        let mut recent = Vec::from_iter(incidents.iter().filter(|incident| is_recent(incident, now)));
        recent.sort_by_key(|incident| incident.until.is_some());
        Self { cards: recent.into_iter().take(SHOWN).map(card).collect() }
    }
}
