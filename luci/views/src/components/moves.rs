//! Moves of services as the events record them: which events form one move, and how long a service is down for it.

use std::collections::BTreeMap;

use backend::clock::seconds;
use backend::repo::history::events::Event;
use model::ids::ServiceName;
use model::sentence;
use model::sentence::Text;

use super::named::bare;

/// A start that follows a stop later than this is not part of the same move.
const PAUSE_MAX_MS: i64 = 10_000;

/// A service that stopped and then started, without a failure in between.
#[derive(Debug)]
pub struct Move {
    /// Indices of its events, newest first.
    pub events: Vec<usize>,
    pub text: Text,
}

/// The complete moves among events that are sorted newest first.
pub fn moves(events: &[Event]) -> Vec<Move> {
    let by_service = by_service(events);
    let ends = by_service.values().flat_map(|own| (0..own.len()).map(move |end| &own[end..]));
    ends.filter_map(|own| move_ending(own, events)).collect()
}

/// The indices of each service's events.
fn by_service(events: &[Event]) -> BTreeMap<&str, Vec<usize>> {
    let mut all: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (index, event) in events.iter().enumerate() {
        if event.subject_kind == "service" {
            all.entry(&event.subject).or_default().push(index);
        }
    }
    all
}

/// The move that ends with the first of a service's events.
fn move_ending(own: &[usize], events: &[Event]) -> Option<Move> {
    let event = |place: usize| own.get(place).map(|&index| &events[index]);
    let started = event(0).filter(|event| event.kind == "service-started")?;
    let mut place = 1;
    let stopping = loop {
        let step = event(place)?;
        match step.kind.as_str() {
            "service-stopping" => break step,
            "service-starting" if place == 1 => {}
            "service-stopped" | "service-recovering" if event(place - 1)?.at - step.at <= PAUSE_MAX_MS => {}
            _ => return None,
        }
        place += 1;
    };
    if event(place + 1).is_some_and(|it| it.kind == "request-accepted" && stopping.at - it.at <= PAUSE_MAX_MS) {
        place += 1;
    }
    let from = node_in(&stopping.text)?;
    let to = node_in(&started.text)?;
    let service = bare(&started.subject);
    let time = seconds(started.at - stopping.at);
    let text = match from == to {
        true => sentence!("{service} restarted on {to} in {time}", service, to, time),
        false => sentence!("{service} moved from {from} to {to} in {time}", service, from, to, time),
    };
    Some(Move { events: own[..=place].to_vec(), text: text.into() })
}

/// Members of all releases end both texts with the node: `Stopping service service:web on node1`.
fn node_in(text: &str) -> Option<&str> {
    let mut words = text.trim_end_matches('.').rsplit(' ');
    words.next().filter(|_| words.next() == Some("on"))
}

/// How long the last stop and the last start of a service took.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cost {
    /// `None` if the service has not been stopped recently.
    stop_ms: Option<i64>,
    start_ms: i64,
}

impl Cost {
    /// The downtime of a move, if both of its parts were measured.
    pub fn total_ms(self) -> Option<i64> {
        Some(self.stop_ms? + self.start_ms)
    }

    /// A few words for a button.
    pub fn text(self) -> Text {
        match self.total_ms() {
            Some(ms) => sentence!("{time} down", time = seconds(ms)).into(),
            None => sentence!("≥ {time} down", time = seconds(self.start_ms)).into(),
        }
    }
}

/// The costs by service name, from events that are sorted newest first.
pub fn costs(events: &[Event]) -> BTreeMap<&str, Cost> {
    let cost = |own: &[usize]| {
        let own: Vec<&Event> =
            own.iter().map(|&index| &events[index]).filter(|it| it.kind.starts_with("service-")).collect();
        let took = |begin: &str, ends: &[&str]| {
            let pair = own.windows(2).find(|pair| pair[1].kind == begin && ends.contains(&pair[0].kind.as_str()))?;
            Some(pair[0].at - pair[1].at)
        };
        let stopped = ["service-stopped", "service-disabled", "service-recovering", "service-starting"];
        let start_ms = took("service-starting", &["service-started"])?;
        Some(Cost { stop_ms: took("service-stopping", &stopped), start_ms })
    };
    by_service(events).into_iter().filter_map(|(service, own)| Some((service, cost(&own)?))).collect()
}

/// The longest of the last starts of these services; `None` unless all were measured.
pub fn slowest_start_ms<'a>(events: &[Event], services: impl IntoIterator<Item = &'a ServiceName>) -> Option<i64> {
    let costs = costs(events);
    services.into_iter().try_fold(0, |most: i64, name| Some(most.max(costs.get(name.as_str())?.start_ms)))
}
