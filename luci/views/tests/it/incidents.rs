//! Tests of `views::history::incidents`.

use backend::clock::seconds;
use backend::incidents::{Timing, incidents};
use backend::repo::history::events::{Event, event};
use views::history::incidents::{Bar, IncidentView, TimelineLane, axis};

/// node2 runs web and dies at 896,200, which the others notice at 900,000.
fn failover() -> Vec<Event> {
    vec![
        event(5, 901_500, "service:web", "service-started", "Service service:web is now running on node1"),
        event(4, 900_700, "service:web", "service-recovering", "Service service:web is recovering, was on node2"),
        event(3, 900_700, "node2", "fenced", "node2 was fenced from node1 with method power"),
        event(2, 900_000, "node2", "fence-decided", "Fencing node2 from node1, attempt 1"),
        event(1, 900_000, "node2", "node-lost", "node2 stopped responding"),
    ]
}

fn view(events: &[Event], now: i64) -> IncidentView {
    let timing = Timing { detection_ms: 3_800, ..Timing::default() };
    IncidentView::new(&incidents(events, timing, None, now)[0], now)
}

fn drawn(lane: &TimelineLane) -> String {
    let bar = |bar: &Bar| format!("{}+{} {}", bar.from, bar.width, bar.word);
    format!("{}: {}", lane.subject, lane.bars.iter().map(bar).collect::<Vec<_>>().join(", "))
}

#[test]
fn incident_says_how_long_the_service_was_down_and_why() {
    let view = view(&failover(), 1_000_000);
    assert_eq!((view.service.as_str(), view.time.as_str(), view.ongoing), ("web", "5.3 s", false));
    let parts: Vec<String> =
        view.legend().iter().map(|line| format!("{} {}", line.word, line.took.clone().unwrap())).collect();
    assert_eq!(parts, ["noticed 3.8 s", "fenced 0.7 s", "started 0.8 s"]);
    let starting = view.parts.last().expect("parts");
    assert_eq!((starting.from, starting.width), (798, 142), "the same place as in the service's lane");
    assert_eq!(view.name, "node2 failed");
}

#[test]
fn axis_has_round_ticks() {
    let ticks = |ms| axis(ms).iter().map(|(at, time)| format!("{time} at {at}")).collect::<Vec<_>>().join(", ");
    assert_eq!(ticks(450), "0.0 s at 0, 0.1 s at 20, 0.2 s at 41, 0.3 s at 62, 0.4 s at 83");
    assert_eq!(ticks(5_300), "0 s at 0, 2 s at 35, 4 s at 70");
    assert_eq!(ticks(189_000), "0 min at 0, 1 min at 29, 2 min at 59, 3 min at 89");
    assert_eq!(ticks(100 * 3_600_000), "0 h at 0, 48 h at 45, 96 h at 90");
}

#[test]
fn legend_adds_up_what_happened_several_times() {
    let mut view = view(&failover(), 1_000_000);
    view.parts.extend(view.parts.clone());
    let lines: Vec<String> =
        view.legend().iter().map(|line| format!("{} {}", line.word, line.took.clone().unwrap())).collect();
    assert_eq!(lines, ["noticed 7.6 s", "fenced 1.4 s", "started 1.6 s"]);
}

#[test]
fn lane_is_red_exactly_while_the_service_is_down() {
    let view = view(&failover(), 1_000_000);
    let lanes: Vec<String> = view.lanes.iter().map(drawn).collect();
    assert_eq!(
        lanes,
        ["node2: 0+798 not responding, 798+202 fenced", "service:web: 0+798 down, 798+142 starting, 940+60 running"]
    );
    // Fencing has not succeeded for 79 s.
    let mut waiting = failover().split_off(3);
    waiting.push(event(0, 1_000, "service:web", "service-started", "Service service:web is now running on node2"));
    let view = self::view(&waiting, 979_000);
    assert!(view.ongoing);
    assert_eq!(drawn(&view.lanes[1]), "service:web: 0+1000 down");
}

#[test]
fn short_durations_have_one_decimal() {
    assert_eq!([660, 5_349, 119_900, 185_000].map(seconds), ["0.7 s", "5.3 s", "119.9 s", "3 min 5 s"]);
}
