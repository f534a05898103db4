//! Tests of `views::history::events`.

use backend::incidents::{Timing, incidents};
use backend::repo::history::events::event;
use views::history::events::EventsPanel;

#[test]
fn incident_is_the_same_whatever_events_are_selected() {
    let events = [
        event(4, 905_100, "service:web", "service-started", "Service service:web is now running on node1"),
        event(3, 904_200, "service:web", "service-recovering", "Service service:web is recovering, was on node2"),
        event(2, 904_200, "node2", "fenced", "node2 was fenced from node1 with method power"),
        event(1, 900_000, "node2", "node-lost", "node2 stopped responding"),
    ];
    let incidents = incidents(&events, Timing::default(), None, 1_000_000);
    let all = EventsPanel::new(&events, &incidents);
    assert_eq!(all.events[0].after.as_deref(), Some("+0.9 s"));
    let whole = all.events[0].incident.as_ref().expect("an incident");
    assert_eq!(whole.time, "5.1 s");
    for selected in [&events[1..], &events[3..], &events[..1]] {
        let panel = EventsPanel::new(selected, &incidents);
        assert_eq!(panel.events[0].incident.as_ref(), Some(whole));
        assert!(panel.events[1..].iter().all(|line| line.incident.is_none()));
    }
}
