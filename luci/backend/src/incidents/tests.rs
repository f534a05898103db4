//! Events in, incidents out.

use model::status::ClusterStatus;
use serde_json::{Value, json};

use super::progress::QUIET_MS;
use super::*;
use crate::repo::history::events::EventData;

const TIMING: Timing = Timing { detection_ms: 3_000, fence_delay_ms: 0 };

/// One event per line: milliseconds, subject, kind, text, and a reason in brackets.
fn events(lines: &str) -> Vec<Event> {
    let lines = lines.lines().map(str::trim).filter(|line| !line.is_empty());
    let mut events: Vec<Event> = (1..)
        .zip(lines)
        .map(|(id, line)| {
            let mut words = line.splitn(4, ' ');
            let at = words.next().unwrap().parse().unwrap();
            let subject = words.next().unwrap();
            let kind = words.next().unwrap();
            let text = words.next().unwrap_or_default();
            let (text, reason) = match text.split_once(" [") {
                Some((text, reason)) => (text, Some(reason.trim_end_matches(']').to_owned())),
                None => (text, None),
            };
            let subject_kind = match subject {
                "-" => "cluster",
                name if name.contains(':') => "service",
                _ => "node",
            };
            let failed = matches!(kind, "resource-failed" | "service-failed" | "node-lost");
            Event {
                id,
                at,
                subject_kind: subject_kind.into(),
                subject: subject.trim_start_matches('-').into(),
                severity: if failed && !text.contains("; ") { "error" } else { "info" }.into(),
                kind: kind.into(),
                text: text.into(),
                reason,
                data: EventData::default(),
            }
        })
        .collect();
    events.reverse();
    events
}

/// `web 29000-37400: Noticed 3000, Fenced 2000, Started 400`, one line per outage; losses without one as `(n1 …)`.
fn line(incident: &Incident) -> String {
    let span = |from: i64, until: Option<i64>| match until {
        Some(until) => format!("{from}-{until}"),
        None => format!("{from}-"),
    };
    let outage = |one: &Outage| {
        let parts = one.parts.iter().map(|part| format!("{:?} {}", part.phase, part.until - part.from));
        format!("{} {}: {}", one.service, span(one.from, one.until), parts.collect::<Vec<_>>().join(", "))
    };
    match incident.outages.as_slice() {
        [] => format!("({} {})", incident.losses[0].node, span(incident.from, incident.until)),
        outages => outages.iter().map(outage).collect::<Vec<_>>().join("; "),
    }
}

fn told(events: &[Event], live: Option<&ClusterStatus>, now: i64) -> Vec<String> {
    incidents(events, TIMING, live, now).iter().map(line).collect()
}

#[test]
fn outage_begins_with_the_last_sign_of_life_and_its_parts_add_up() {
    let events = events(
        "1600 service:web service-started Service service:web is now running on n1
        35000 n1 node-lost n1 stopped responding; its services will be recovered once it is fenced
        35010 n1 fence-decided Fencing n1 from n2, attempt 1
        37000 n1 fenced n1 was fenced from n2 with method power
        37000 service:web service-recovering Service service:web is recovering, was on n1
        37000 service:web service-starting Starting service service:web on n2
        37400 service:web service-started Service service:web is now running on n2
        57200 n1 node-joined n1 joined the cluster",
    );
    assert_eq!(told(&events, None, 60_000), ["service:web 32000-37400: Noticed 3000, Fenced 2000, Started 400"]);
    // The same without the start, which is older than the stored events.
    assert_eq!(told(&events[..7], None, 60_000), told(&events, None, 60_000));
}

#[test]
fn incidents_do_not_depend_on_the_wording_of_events() {
    use model::status::Reason;
    let mut events = events(
        "1600 service:web service-started Service service:web is now running on n1
        1700 service:old service-started Service service:old is now running on n1
        1800 service:db service-started Service service:db is now running on n2
        9000 service:db resource-failed service:db: monitor failed [script:db failed its check on n2]
        9500 service:db service-disabled Service service:db is disabled [autostart is off]
        35000 n1 node-lost n1 stopped responding
        35010 n1 fence-decided Fencing n1 from n2, attempt 1
        37000 n1 fenced n1 was fenced from n2 with method power
        37000 service:old service-recovering Service service:old is disabled, was on n1
        37000 service:web service-recovering Service service:web is recovering, was on n1
        37400 service:web service-started Service service:web is now running on n2
        90000 - request-accepted Request fence by root was accepted
        90100 n2 fence-decided Fencing n2 from n1, attempt 1
        91000 n2 node-lost n2 stopped responding",
    );
    let before = told(&events, None, 95_000);
    for event in &mut events {
        event.data.detail = event.detail();
        event.data.because = event.is_intended().then_some(Reason::NoAutostart);
    }
    let reword = |event: &Event| Event {
        text: "other words".into(),
        reason: event.reason.as_ref().map(|_| "why".into()),
        ..event.clone()
    };
    let mut reworded = Vec::from_iter(events.iter().map(reword));
    assert_eq!(told(&reworded, None, 95_000), before);
    reworded.iter_mut().for_each(|event| event.data = EventData::default());
    assert_ne!(told(&reworded, None, 95_000), before);
}

#[test]
fn loss_says_how_it_was_detected_and_fenced_and_begins_with_the_failure() {
    use model::detection::fast_detection::{Detection, Evidence};
    let course = |evidence: Option<Evidence>, decided_at: i64| {
        let mut events = events(&format!(
            "1600 service:web service-started Service service:web is now running on n1
            35000 n1 node-lost n1 stopped responding
            {decided_at} n1 fence-decided Fencing n1 from n2, attempt 1
            47000 n1 fenced n1 was fenced from n2 with method sbd"
        ));
        events[2].data.sentence = evidence.map(|evidence| Detection { evidence, after_ms: 400 }.sentence(&"n1".into()));
        let loss = incidents(&events, TIMING, None, 60_000).remove(0).losses.remove(0);
        let course = loss.course();
        assert_eq!(course[1].as_str(), "n1 was fenced from n2 with method sbd");
        format!("{} {}", loss.from, course[0])
    };
    assert_eq!(course(None, 35_000), "32000 The failure of n1 was detected by corosync's timeout");
    assert_eq!(course(Some(Evidence::PowerOff), 35_000), "34600 The fence device reported that n1 was off");
    assert_eq!(course(Some(Evidence::CorosyncDied), 35_000), "34600 n1 reported that its corosync had died");
    assert_eq!(course(None, 45_000), "35000 rgmanager on n1 exited and did not restart in time");
}

/// web runs on n1, which is lost at 35 s. n2 takes over at `at` without fencing, and n1 returns at 200 s.
fn failover_without_fencing(at: i64) -> Vec<Event> {
    let mut events = events(&format!(
        "1600 service:web service-started Service service:web is now running on n1
        35000 n1 node-lost n1 stopped responding
        {at} service:web service-recovering Service service:web is recovering, was on n1
        {at} service:web service-starting Starting service service:web on n2
        {} service:web service-started Service service:web is now running on n2
        200000 n1 node-joined n1 joined the cluster",
        at + 400
    ));
    let why = model::status::AddressReason::OwnerSilent;
    events[3].data.because = Some(model::status::Reason::WithoutFencing { node: "n1".into(), why });
    events
}

#[test]
fn failover_without_fencing_is_over_before_the_node_returns() {
    let events = failover_without_fencing(35_200);
    for known in [&events[..], &events[1..]] {
        assert_eq!(told(known, None, 300_000), ["service:web 32000-35600: Noticed 3000, Probed 200, Started 400"]);
        let incident = incidents(known, TIMING, None, 300_000).remove(0);
        assert_eq!(incident.until, Some(35_600));
        assert!(incident.losses[0].course()[1].ends_with("moved without fencing"));
    }
}

#[test]
fn service_without_fencing_is_not_down_while_its_lost_owner_answers() {
    let events = failover_without_fencing(90_000);
    assert_eq!(told(&events, None, 300_000), ["service:web 90000-90400: Started 400", "(n1 32000-90000)"]);
    let web = json!({ "name": "service:web", "state": "recoverable", "frozen": false, "partial": false, "restarts": 0,
        "reason": { "code": "node-lost", "node": "n1" }, "resources": [],
        "waits_for": { "code": "without-fencing", "node": "n1", "why": "still-answers" } });
    let node = json!({ "id": 1, "name": "n1", "configured": true, "local": false, "online": false, "member": "lost" });
    let status = json!({ "cluster": "alpha", "at": 50_000, "local": 2, "phase": "member", "locked": false,
        "quorum": { "quorate": true }, "waits_for_fencing_of": ["n1"], "nodes": [node], "services": [web] });
    assert_eq!(told(&events[4..], Some(&serde_json::from_value(status).unwrap()), 50_000), ["(n1 32000-)"]);
}

#[test]
fn missed_failover_without_fencing_ends_with_the_start_and_not_with_the_reboot() {
    let status = |at: i64, owner: &str, reason: Value, last_fenced: Value| -> ClusterStatus {
        let web = json!({ "name": "service:web", "state": "started", "frozen": false, "partial": false, "restarts": 0,
            "owner": owner, "reason": reason, "resources": [], "last_transition": 12_000,
            "evidence": { "skips_fencing": true } });
        let node = json!({ "id": 1, "name": "n1", "configured": true, "local": true, "online": true,
            "member": "member", "last_fenced": last_fenced });
        let all = json!({ "cluster": "alpha", "at": at, "local": 1, "phase": "member", "locked": false,
            "quorum": { "quorate": true }, "waits_for_fencing_of": [], "nodes": [node], "services": [web] });
        serde_json::from_value(all).unwrap()
    };
    let autostart = json!({ "code": "autostart" });
    let missed = |owner: &str, reason: Value| {
        let before = status(10_000, "n1", autostart.clone(), Value::Null);
        let rebooted = json!({ "at": 90_000, "how": { "how": "rebooted" }, "witnessed_gone": true });
        let facts =
            StreamGap::new(before, model::ids::Time(10_000), true).end(&status(91_000, owner, reason, rebooted));
        Vec::from_iter(facts.iter().map(|fact| format!("{} {:?}", fact.at.0, fact.kind)))
    };
    let taken = json!({ "code": "without-fencing", "node": "n1", "why": "owner-silent" });
    assert_eq!(missed("n2", taken), ["11999 NodeLost", "12000 ServiceRecovering", "12000 ServiceStarted"]);
    // After a failback, the time of the failover is unknown.
    assert_eq!(missed("n1", autostart.clone()), ["89999 NodeLost", "90000 NodeForgiven"]);
}

#[test]
fn service_is_down_while_fencing_its_owner_fails() {
    let events = events(
        "1600 service:web service-started Service service:web is now running on n1
        35000 n1 node-lost n1 stopped responding
        35000 n1 fence-decided Fencing n1 from n2, attempt 1
        40000 n1 fence-failed Fencing n1 from n2 with method power failed: Unable to login",
    );
    assert_eq!(told(&events, None, 111_000), ["service:web 32000-: Noticed 3000, Ongoing 76000"]);
}

#[test]
fn incidents_close_together_stay_apart_and_end_with_their_recovery() {
    let events = events(
        "1000 service:web service-started Service service:web is now running on n1
        1000 service:db service-started Service service:db is now running on n2
        50000 service:db resource-failed service:db: monitor on script \"db\" returned 7 [db failed its check on n2]
        50300 service:db service-recovering Service service:db is recovering [db failed its check on n2]
        50310 service:db service-starting Starting service service:db on n2
        51000 service:db service-started Service service:db is now running on n2
        60000 n1 node-lost n1 stopped responding
        60000 n1 fence-decided Fencing n1 from n2, attempt 1
        61000 n1 fenced n1 was fenced from n2 with method power
        61000 service:web service-recovering Service service:web is recovering, was on n1
        62000 service:web service-started Service service:web is now running on n2",
    );
    let expected = [
        "service:web 57000-62000: Noticed 3000, Fenced 1000, Started 1000",
        "service:db 50000-51000: Stopped 300, Started 700",
    ];
    assert_eq!(told(&events, None, 100_000), expected);
}

#[test]
fn service_that_fails_right_after_each_start_has_one_incident() {
    let attempt = |at: i64| {
        format!(
            "{at} service:db resource-failed service:db: monitor on script \"db\" returned 7 [db failed its check on n2]
            {} service:db service-started Service service:db is now running on n2\n",
            at + 1000
        )
    };
    let events = events(&[50_000, 52_000, 54_000, 80_000].map(attempt).concat());
    let spans: Vec<_> = incidents(&events, TIMING, None, 100_000).iter().map(|it| (it.from, it.until)).collect();
    assert_eq!(spans, [(80_000, Some(81_000)), (50_000, Some(55_000))]);
}

#[test]
fn planned_moves_and_restarts_of_single_resources_are_no_incidents() {
    let events = events(
        "1000 service:web service-started Service service:web is now running on n1
        2000 service:web service-stopping Stopping service service:web on n1 [relocate was requested by anna]
        2500 service:web service-recovering Service service:web is recovering [relocate was requested by anna]
        2510 service:web service-starting Starting service service:web on n2 [relocate was requested by anna]
        3000 service:web service-started Service service:web is now running on n2
        4000 service:web resource-failed service:web: monitor returned 7; only script:a is restarted [a failed its check]
        4500 service:web part-restarted service:web: script:a was restarted on n2
        5000 service:web service-disabled Service service:web is disabled [disable was requested by anna]
        6000 - request-accepted Request fence by anna was accepted
        6000 n2 fence-decided Fencing n2 from n1, attempt 1
        8000 n2 fenced n2 was fenced from n1 with method power",
    );
    assert_eq!(told(&events, None, 100_000), Vec::<String>::new());
}

#[test]
fn requested_fencing_of_a_node_with_services_is_an_outage_from_the_request() {
    let before = "1000 service:web service-started Service service:web is now running on n1
        10000 - request-accepted Request fence by anna was accepted
        10000 n1 fence-decided Fencing n1 from n2, attempt 1";
    let after = "12000 n1 fenced n1 was fenced from n2 with method power
        12000 service:web service-recovering Service service:web is recovering, was on n1
        12400 service:web service-started Service service:web is now running on n2";
    for between in ["\n", "\n11000 n1 node-lost n1 stopped responding\n"] {
        let events = events(&[before, between, after].concat());
        assert_eq!(told(&events, None, 100_000), ["service:web 10000-12400: Fenced 2000, Started 400"]);
    }
}

#[test]
fn services_keep_running_while_only_rgmanager_is_away() {
    let returned = events(
        "1000 service:web service-started Service service:web is now running on n1
        32000 n1 node-lost n1 stopped responding
        35700 n1 node-forgiven n1 reconnected; no fencing needed",
    );
    assert_eq!(told(&returned, None, 100_000), ["(n1 32000-35700)"]);
    let fenced = events(
        "1000 service:web service-started Service service:web is now running on n1
        32000 n1 node-lost n1 stopped responding
        42000 n1 fence-decided Fencing n1 from n2, attempt 1
        46000 n1 fenced n1 was fenced from n2 with method power
        46000 service:web service-recovering Service service:web is recovering, was on n1
        46400 service:web service-started Service service:web is now running on n2",
    );
    assert_eq!(told(&fenced, None, 100_000), ["service:web 42000-46400: Fenced 4000, Started 400"]);
}

#[test]
fn all_services_are_down_without_quorum() {
    let events = events(
        "1000 service:web service-started Service service:web is now running on n1
        65800 n2 node-lost n2 stopped responding
        65800 n3 node-lost n3 stopped responding
        65800 - quorum-lost Quorum Dissolved: stopping services on this node
        96100 - quorum-regained Quorum Regained
        96100 n2 node-forgiven n2 reconnected; no fencing needed
        96100 n3 node-forgiven n3 reconnected; no fencing needed
        96100 service:web service-starting Starting service service:web on n1
        96700 service:web service-started Service service:web is now running on n1",
    );
    assert_eq!(told(&events, None, 100_000), ["service:web 65800-96700: Quorum 30300, Started 600"]);
}

#[test]
fn service_is_down_from_the_failure_of_its_node_also_if_that_ends_the_quorum() {
    let (node, quorum) = ("65800 n2 node-lost n2 stopped responding", "65800 - quorum-lost Quorum Dissolved");
    for (first, second) in [(node, quorum), (quorum, node)] {
        let events = events(&format!(
            "1000 service:web service-started Service service:web is now running on n2
            {first}
            {second}
            96100 - quorum-regained Quorum Regained
            96100 n2 node-joined n2 joined the cluster
            96700 service:web service-started Service service:web is now running on n1"
        ));
        let lines = told(&events, None, 100_000);
        assert!(lines.len() == 1 && lines[0].starts_with("service:web 62800-96700"), "{lines:?}");
    }
}

#[test]
fn service_that_an_operator_must_repair_does_not_join_later_incidents() {
    let events = events(
        "1000 service:db service-started Service service:db is now running on n2
        2000 service:web service-started Service service:web is now running on n1
        9000 n2 node-lost n2 stopped responding
        9000 n2 fence-decided Fencing n2 from n1, attempt 1
        10000 n2 fenced n2 was fenced from n1 with method power
        10000 service:db service-recovering Service service:db is recovering, was on n2
        11000 service:db service-failed Service service:db is failed: stop on ip \"10.0.0.10\" returned 1
        80000 n1 node-lost n1 stopped responding
        80000 n1 fence-decided Fencing n1 from n2, attempt 1
        81000 n1 fenced n1 was fenced from n2 with method power
        81000 service:web service-recovering Service service:web is recovering, was on n1
        82000 service:web service-started Service service:web is now running on n2",
    );
    let told = told(&events, None, 100_000);
    assert_eq!(told[0], "service:web 77000-82000: Noticed 3000, Fenced 1000, Started 1000");
    assert!(told[1].starts_with("service:db 6000-: Noticed 3000, Fenced 1000"), "{}", told[1]);
}

const FAILED_MOVE: &str = "1600 service:web service-started Service service:web is now running on n1
    10000 service:web service-stopping Stopping service service:web on n1 [relocate was requested by root]
    11000 service:web service-recovering Service service:web is recovering [relocate was requested by root]
    11000 service:web service-starting Starting service service:web on n2
    13900 service:web resource-failed start returned 1 [nginx failed to start on n2]
    14400 service:web service-recovering Service service:web is recovering
    14400 service:web service-starting Starting service service:web on n1
    15400 service:web service-started Service service:web is now running on n1";

#[test]
fn failed_move_is_one_outage_from_the_stop_to_the_return() {
    let events = events(FAILED_MOVE);
    let expected = "service:web 10000-15400: Stopped 1000, Failed 2900, Stopped 500, Started 1000";
    assert_eq!(told(&events, None, 99_000), [expected]);
}

#[test]
fn fencing_test_and_deleted_service_are_no_incidents() {
    let events = events(
        "1600 service:web service-started Service service:web is now running on n1
        5000 service:web service-stopping Stopping service service:web on n1 [it was removed from the configuration]
        5500 service:web service-stopped Service service:web is stopped [it was removed from the configuration]
        10000 - request-accepted Request fence by anna was accepted
        10010 n1 fence-decided Fencing n1 from n2, attempt 1
        14000 n1 node-lost n1 stopped responding; its services will be recovered once it is fenced
        15000 n1 fenced n1 was fenced from n2 with method power",
    );
    assert_eq!(told(&events, None, 99_000), [""; 0]);
}

#[test]
fn deleted_service_that_fails_to_stop_has_no_outage_until_it_is_created_again() {
    let events = events(
        "1600 service:web service-started Service service:web is now running on n1
        5000 service:web service-stopping Stopping service service:web on n1 [it was removed from the configuration]
        5500 service:web service-failed Service service:web is failed: stop returned 1
        14000 n1 node-lost n1 stopped responding
        15000 n1 fenced n1 was fenced from n2 with method power
        50000 service:web service-starting Starting service service:web on n2
        51000 service:web service-failed Service service:web is failed: stop returned 1",
    );
    assert_eq!(told(&events, None, 60_000), ["service:web 51000-: Ongoing 9000", "(n1 11000-15000)"]);
}

#[test]
fn move_whose_stop_fails_is_an_outage_from_the_stop() {
    let events = events(
        "1600 service:web service-started Service service:web is now running on n1
        10000 service:web service-stopping Stopping service service:web on n1 [relocate was requested by root]
        13000 service:web service-failed Service service:web is failed: stop returned 1",
    );
    assert_eq!(told(&events, None, 20_000), ["service:web 10000-: Ongoing 10000"]);
}

#[test]
fn loss_of_quorum_on_a_node_that_was_cut_off_ends_when_a_service_starts() {
    let events = events(
        "1000 service:db service-started Service service:db is now running on n2
        9000 - quorum-lost Quorum Dissolved
        20000 service:web service-starting Starting service service:web on n2
        900000 - quorum-regained Quorum Regained",
    );
    assert_eq!(told(&events, None, 999_000), ["( 9000-9000)"]);
}

/// Stands in for the database around `Progress`.
#[derive(Default)]
struct Store {
    progress: String,
    events: Vec<Event>,
    settled: Vec<Incident>,
    provisional: Vec<Incident>,
}

impl Store {
    fn add(&mut self, events: impl IntoIterator<Item = Event>) {
        for mut event in events {
            event.id = self.events.last().map_or(1, |last| last.id + 1);
            event.data.timing = Some(TIMING);
            self.events.push(event);
        }
    }

    fn happen(&mut self, lines: &str) {
        self.add(events(lines).into_iter().rev());
    }

    /// Records everything, and returns the outages, oldest first.
    fn pass(&mut self, live: Option<&ClusterStatus>, now: i64) -> Vec<String> {
        for _ in 0..20 {
            let mut progress: Progress = serde_json::from_str(&self.progress).unwrap_or_default();
            let new = self.events.iter().filter(|event| event.id > progress.last_event());
            let batch: Vec<Event> = new.take(BATCH).cloned().collect();
            let found = progress.advance(&batch, live, now);
            let is_done = batch.len() < BATCH && found.events.is_empty();
            (self.progress, self.provisional) = (serde_json::to_string(&progress).unwrap(), found.provisional);
            self.settled.extend(found.settled);
            self.add(found.events);
            if is_done {
                let mut all: Vec<Incident> = self.settled.iter().chain(&self.provisional).cloned().collect();
                all.sort_by_key(|incident| incident.from);
                return all.into_iter().map(|incident| line(&incident.as_of(now))).collect();
            }
        }
        panic!("the passes do not end: {:#?}", self.events.last());
    }
}

/// web on n2 with one client check. `gap`: the last answer, the first failure and the first answer.
fn checked(state: &str, check: &str, gap: Value) -> ClusterStatus {
    let gap = gap.get(1).map(|from| json!({ "last_answer": gap[0], "first_failure": from, "first_answer": gap[2] }));
    let check = json!({ "name": "http", "kind": "http", "target": "", "state": check, "gap": gap });
    let web = json!({ "name": "service:web", "state": state, "frozen": false, "partial": false, "owner": "n2",
        "restarts": 0, "reason": { "code": "autostart" }, "resources": [], "checks": [check] });
    let status = json!({ "cluster": "alpha", "at": 0, "local": 1, "phase": "member", "quorum": { "quorate": true },
        "locked": false, "nodes": [], "services": [web], "waits_for_fencing_of": [] });
    serde_json::from_value(status).unwrap()
}

/// n1 fails at `at` - 3,000, and web runs again at `at` + 2,400.
fn failover(at: i64) -> String {
    format!(
        "{at} n1 node-lost n1 stopped responding
        {0} n1 fenced n1 was fenced from n2 with method power
        {0} service:web service-recovering Service service:web is recovering, was on n1
        {1} service:web service-started Service service:web is now running on n2",
        at + 2_000,
        at + 2_400
    )
}

#[test]
fn incident_is_settled_once_after_a_quiet_minute_and_takes_late_events_until_then() {
    let (mut store, status) = (Store::default(), checked("started", "passed", Value::Null));
    let failover = failover(35_000);
    let (lost, rest) = failover.split_once('\n').unwrap();
    store.happen(rest);
    assert_eq!(store.pass(Some(&status), 40_000), ["service:web 37000-37400: Started 400"]);
    store.happen(lost);
    let whole = ["service:web 32000-37400: Noticed 3000, Fenced 2000, Started 400"];
    assert_eq!(store.pass(Some(&status), 50_000), whole);
    for (live, settled) in [(None, 0), (Some(&status), 1), (Some(&status), 1)] {
        assert_eq!(store.pass(live, 50_000 + QUIET_MS), whole);
        assert_eq!((store.settled.len(), store.provisional.len()), (settled, 1 - settled));
    }
}

#[test]
fn long_history_is_converted_in_batches_and_an_old_outage_stays_open() {
    let mut store = Store::default();
    store.happen(&failover(10_000));
    store.happen(
        "50000 n3 node-lost n3 stopped responding
        51000 n3 fenced n3 was fenced from n2 with method power
        51000 service:db service-recovering Service service:db is recovering, was on n3
        52000 service:db service-failed Service service:db is failed",
    );
    // One more event, so that batches end inside an incident.
    store.happen("60000 n3 node-joined n3 joined the cluster");
    (1..=1_200).for_each(|round| store.happen(&failover(round * 100_000)));
    let (now, mut all) = (200_000_000, store.events.clone());
    all.reverse();
    let mut at_once = told(&all, None, now);
    at_once.reverse();
    assert_eq!((at_once.len(), &store.pass(None, now)), (1_202, &at_once));
    assert!(at_once[1].starts_with("service:db 47000-: ") && store.settled.len() > 990, "{}", at_once[1]);
    assert!(store.progress.len() < 4_000, "{}", store.progress);
}

#[test]
fn client_check_bounds_the_beginning_and_gives_the_end_of_a_failover() {
    for (last_answer, expected) in [
        (25_000, "service:web 32000-39000: Noticed 3000, Fenced 2000, Started 400, Answered 1600"),
        (32_500, "service:web 32500-39000: Noticed 2500, Fenced 2000, Started 400, Answered 1600"),
    ] {
        let mut store = Store::default();
        store.happen(&failover(35_000));
        let waiting = store.pass(Some(&checked("started", "waiting", json!([last_answer, 33_000]))), 38_000);
        assert!(waiting[0].ends_with("Started 400, Ongoing 600"), "{waiting:?}");
        let answered = checked("started", "passed", json!([last_answer, 33_000, 39_000]));
        assert_eq!(store.pass(Some(&answered), 40_000), [expected]);
        // Neither the end of the quiet time nor the gap of a planned move changes it.
        assert_eq!(store.pass(Some(&answered), 40_000 + QUIET_MS), [expected]);
        let moved = checked("started", "passed", json!([200_000, 200_100, 200_900]));
        assert_eq!((store.pass(Some(&moved), 201_000), store.settled.len()), (vec![expected.to_owned()], 1));
    }
}

#[test]
fn answers_during_a_failed_start_do_not_postpone_the_beginning() {
    for (gap, expected) in [([13_900, 14_000, 15_300], "10000-15300"), ([10_200, 10_300, 15_300], "10200-15300")] {
        let mut store = Store::default();
        store.happen(FAILED_MOVE);
        let told = store.pass(Some(&checked("started", "passed", json!(gap))), 16_000);
        assert!(told.len() == 1 && told[0].contains(expected), "{told:?}");
    }
}

#[test]
fn hanging_server_is_down_from_its_first_failed_check_in_one_incident() {
    let mut store = Store::default();
    let hangs = checked("started", "no-answer", json!([1_000, 11_000]));
    assert_eq!(store.pass(Some(&hangs), 16_000), ["service:web 11000-: Ongoing 5000"]);
    let id = store.provisional[0].id();
    assert!(store.provisional[0].is_only_of_clients());
    store.happen(
        "26000 service:web resource-failed client check http failed [http failed its check on n2]
        27000 service:web service-recovering Service service:web is recovering
        28000 service:web service-started Service service:web is now running on n2",
    );
    let answered = checked("started", "passed", json!([1_000, 11_000, 27_900]));
    assert_eq!(
        store.pass(Some(&answered), 30_000),
        ["service:web 11000-27900: Noticed 15000, Stopped 1000, Started 900"]
    );
    assert!(store.provisional[0].id() == id && !store.provisional[0].is_only_of_clients());
}

#[test]
fn check_that_never_passed_and_time_while_disabled_are_no_outage() {
    let mut store = Store::default();
    assert_eq!(store.pass(Some(&checked("started", "no-answer", json!([null, 1_000]))), 9_000), [""; 0]);
    store.happen("20000 service:web service-disabled Service service:web is disabled [disable was requested by anna]");
    let gap = json!([19_000, 19_500]);
    assert_eq!(store.pass(Some(&checked("disabled", "idle", gap.clone())), 30_000), [""; 0]);
    store.happen("500000 service:web service-started Service service:web is now running on n2");
    assert_eq!(store.pass(Some(&checked("started", "no-answer", gap)), 507_000), ["service:web 500000-: Ongoing 7000"]);
}

/// The status of n1. `web`: the fields of that service; without any, the node has not joined.
fn status_of_n1(at: i64, boot: Option<&str>, web: Option<Value>) -> ClusterStatus {
    let services = Vec::from_iter(web.map(|fields| {
        let mut web = json!({ "name": "service:web", "state": "started", "frozen": false, "partial": false,
            "owner": "n1", "restarts": 0, "reason": { "code": "autostart" }, "resources": [] });
        web.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        web
    }));
    let has_joined = !services.is_empty();
    let node = json!({ "id": 1, "name": "n1", "configured": true, "local": true, "online": true, "boot_id": boot,
        "member": if has_joined { "member" } else { "joining" } });
    let status = json!({ "cluster": "alpha", "at": at, "local": 1, "phase": if has_joined { "member" } else { "joining" },
        "quorum": { "quorate": has_joined }, "locked": false, "nodes": [node], "services": services,
        "waits_for_fencing_of": [] });
    serde_json::from_value(status).unwrap()
}

fn gap_since_10_s(was_watched: bool) -> StreamGap {
    StreamGap::new(status_of_n1(5_000, Some("a"), Some(json!({}))), model::ids::Time(10_000), was_watched)
}

/// The events of `lines` after that of a blackout, newest first.
fn after_blackout(fact: model::status::Fact, lines: &str) -> Vec<Event> {
    let mut all = events(&format!("{} - quorum-lost\n{lines}", fact.at.0));
    all.last_mut().unwrap().data.detail = fact.detail;
    all
}

#[test]
fn blackout_is_an_outage_while_one_node_waits_and_until_the_service_starts() {
    let (mut gap, alone) = (gap_since_10_s(true), status_of_n1(30_000, None, None));
    assert_eq!(gap.blackout_in(&alone, false), None, "the node may still find the others");
    let fact = gap.blackout_in(&alone, true).unwrap();
    assert_eq!(gap.blackout_in(&alone, true), None, "it is reported once");
    assert_eq!(told(&after_blackout(fact.clone(), ""), Some(&alone), 40_000), ["service:web 10001-: Ongoing 29999"]);
    let events = after_blackout(
        fact,
        "90000 - cluster-formed
        90100 service:web service-starting Starting service service:web on n1
        90500 service:web service-started Service service:web is now running on n1",
    );
    assert_eq!(told(&events, None, 99_000), ["service:web 10001-90500: Quorum 79999, Started 500"]);
    assert_eq!(incidents(&events, TIMING, None, 99_000)[0].losses[0].began_by, Some(30_000));
}

#[test]
fn blackout_that_luci_has_missed_begins_with_the_last_record_of_a_node() {
    use model::ids::Time;
    let mut back = status_of_n1(900_000, Some("b"), Some(json!({ "last_transition": 800_000 })));
    assert_eq!(gap_since_10_s(false).blackout_in(&back, false), None, "the cluster was stopped cleanly");
    back.nodes[0].interruption =
        Some(model::status::NodeInterruption { last_alive: Time(700_000), booted: Time(790_000) });
    assert_eq!(gap_since_10_s(false).blackout_in(&back, false).unwrap().at, Time(700_001));
}

#[test]
fn restart_of_the_cluster_without_a_reboot_is_no_blackout() {
    let back = status_of_n1(90_000, Some("a"), Some(json!({ "last_transition": 80_000 })));
    assert_eq!(gap_since_10_s(true).blackout_in(&back, true), None);
}

#[test]
fn database_that_finds_no_node_while_the_cluster_stops_has_not_failed() {
    for (stop, outages) in [("1000 - node-left The cluster is stopping on all nodes", 0), ("", 1)] {
        let mut all = events(&format!(
            "{stop}
            1100 service:db service-stopping Stopping service service:db on n2
            1500 service:db service-stopped Service service:db is stopped"
        ));
        all[0].severity = "error".into();
        assert_eq!(told(&all, None, 30_000).len(), outages);
    }
}

#[test]
fn blackout_is_withdrawn_if_the_service_has_kept_running() {
    let fact = gap_since_10_s(true).blackout_in(&status_of_n1(30_000, None, None), true).unwrap();
    let found =
        incidents(&after_blackout(fact, ""), TIMING, Some(&status_of_n1(50_000, Some("b"), Some(json!({})))), 50_000);
    assert!(found[0].outages.is_empty() && !found[0].is_blackout() && found[0].until.is_some(), "{found:?}");
}

#[test]
fn service_that_stays_down_without_an_event_becomes_an_incident_once() {
    let frozen = json!({ "state": "stopped", "frozen": true, "owner": null, "last_transition": 10_000,
        "waits_for": { "code": "frozen" } });
    let status = status_of_n1(10_000, Some("a"), Some(frozen));
    let mut progress = Progress::default();
    assert!(progress.advance(&[], Some(&status), 15_000).events.is_empty());
    let events =
        Vec::from_iter(progress.advance(&[], Some(&status), 31_000).events.into_iter().map(|it| Event { id: 1, ..it }));
    let found = progress.advance(&events, Some(&status), 32_000);
    assert!(found.events.is_empty());
    assert_eq!(Vec::from_iter(found.provisional.iter().map(|it| (it.from, it.until))), [(10_000, None)]);
}
