//! Tests of `views::components::moves`.

use backend::repo::history::events::{Event, event};
use views::components::moves::{costs, moves};

/// Lines of `time kind text`, oldest first, as events of `web`, newest first.
fn events(lines: &str) -> Vec<Event> {
    let read = |line: &str| {
        let words: Vec<&str> = line.trim().splitn(3, ' ').collect();
        event(0, words[0].parse().unwrap(), "service:web", words[1], words[2])
    };
    lines.lines().rev().map(read).collect()
}

const RELOCATION: &str = "1000 request-accepted Request relocate by root was accepted
    1000 service-stopping Stopping service service:web on n1
    1400 service-recovering Service service:web is recovering
    1400 service-starting Starting service service:web on n2
    2000 service-started Service service:web is now running on n2";

#[test]
fn only_an_uninterrupted_stop_and_start_is_a_move() {
    let found = |lines: &str| {
        moves(&events(lines)).into_iter().map(|it| (it.text.to_string(), it.events.len())).collect::<Vec<_>>()
    };
    assert_eq!(found(RELOCATION), [("web moved from n1 to n2 in 1.0 s".to_owned(), 5)]);
    assert_eq!(found(&RELOCATION.replace("n2", "n1")), [("web restarted on n1 in 1.0 s".to_owned(), 5)]);
    assert!(found(&RELOCATION.replace("service-recovering", "resource-failed")).is_empty());
    let later = RELOCATION.replace("1400 service-starting", "60000 service-starting").replace("2000", "61000");
    assert!(found(&later).is_empty());
    assert!(found(RELOCATION.split_once("on n1\n").unwrap().1).is_empty(), "its beginning is on the next page");
}

#[test]
fn cost_is_the_last_stop_and_start_or_a_lower_bound() {
    let cost = |lines: &str| costs(&events(lines)).get("service:web").map(|cost| cost.text().to_string());
    assert_eq!(cost(RELOCATION).as_deref(), Some("1.0 s down"));
    assert_eq!(cost(RELOCATION.split_once("on n1\n").unwrap().1).as_deref(), Some("≥ 0.6 s down"));
    assert_eq!(cost("1 service-started Service service:web is now running on n2"), None);
}
