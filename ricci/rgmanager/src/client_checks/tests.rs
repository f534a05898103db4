//! The rules of client checks, with two nodes and a stepped time.

use ClientCheckState::{ErrorAnswer, LoopbackOnly, NoAnswer, OwnerOnly, Passed, Waiting};
use model::sentence;
use model::status::{Gap, Reaction};
use node::client_checks::{FaultKind, RequestFault};

use super::tracker::{Sample, Tracker};
use super::*;

/// How the server treats a node: `None` is a good answer.
type Answer = Option<FaultKind>;
const SILENT: Answer = Some(FaultKind::Silent);
const REFUSED: Answer = Some(FaultKind::Refused);
const ERROR: Answer = Some(FaultKind::Error);

struct Story {
    names: [NodeName; 2],
    /// The owner and the observer, each with the start of its last request and whether the next is due at once.
    nodes: [(Tracker, Time, bool); 2],
    requests: [u32; 2],
    now: Time,
    is_at_limit: bool,
    /// Every state that was shown.
    states: Vec<ClientCheckState>,
    recovered: Option<Time>,
}

impl Story {
    fn new(attributes: &str) -> Self {
        let check = format!("<clientcheck type='http' address='192.0.2.1' {attributes}/>");
        let conf = model::conf::load_view(&format!("<cluster><rm><service name='s'>{check}</service></rm></cluster>"));
        let check = Arc::new(conf.unwrap().services.remove(0).checks.remove(0));
        let nodes = [Role::Owner, Role::Observer].map(|role| {
            let phase = Phase::Started { owner: "n1".into(), at: None };
            let duty = CheckAssignment {
                check: Arc::clone(&check),
                role,
                phase,
                is_suspended: false,
                peer_failing: None,
                is_only_address: false,
            };
            (Tracker::new(duty, Time(0)), Time(0), true)
        });
        let (names, states) = (["n1".into(), "n2".into()], Vec::new());
        Self { names, nodes, requests: [0; 2], now: Time(0), is_at_limit: false, states, recovered: None }
    }

    fn passing(attributes: &str) -> Self {
        let mut story = Self::new(attributes);
        assert_eq!(story.run(5, [None, None]).state, Passed);
        story
    }

    fn change(&mut self, change: impl Fn(&mut CheckAssignment)) {
        for (tracker, _, is_due) in &mut self.nodes {
            let mut duty = tracker.duty.clone();
            change(&mut duty);
            *is_due |= tracker.follow(duty, self.now);
        }
    }

    fn run(&mut self, seconds: u64, answers: [Answer; 2]) -> ClientCheckStatus {
        for _ in 0..seconds * 20 {
            self.now = self.now.plus_ms(50);
            for (node, answer) in answers.into_iter().enumerate() {
                self.step(node, answer);
            }
            let (status, must_recover) = self.judge();
            self.recovered = self.recovered.or(must_recover.then_some(self.now));
            self.states.push(status.state);
            self.states.dedup();
        }
        self.judge().0
    }

    fn step(&mut self, node: usize, answer: Answer) {
        let peer_failing = self.nodes[1 - node].0.report.failing_since;
        let (tracker, last, is_due) = &mut self.nodes[node];
        *is_due |= tracker.follow(CheckAssignment { peer_failing, ..tracker.duty.clone() }, self.now);
        let takes_ms = if answer == SILENT { tracker.duty.check.timeout_ms } else { 0 };
        let pause_ms = if *is_due { 0 } else { tracker.pause_ms(self.now, false) };
        let free = tracker.report.at.unwrap_or_default().max(last.plus_ms(pause_ms));
        if self.now >= free.plus_ms(takes_ms) {
            (*last, *is_due) = (Time(self.now.0 - takes_ms), false);
            let result =
                answer.map_or(Ok(()), |kind| Err(RequestFault { kind, text: sentence!("connection refused") }));
            tracker.take(Sample { begun: *last, ended: self.now, response_us: 300, result });
            self.requests[node] += 1;
        }
    }

    fn judge(&self) -> (ClientCheckStatus, bool) {
        let duty = &self.nodes[0].0.duty;
        let situation = Situation {
            owner: (duty.phase != Phase::Changing).then_some(&self.names[0]),
            observer: Some(&self.names[1]),
            is_suspended: duty.is_suspended,
            is_at_limit: self.is_at_limit,
        };
        verdict::judge(&duty.check, situation, &[0, 1].map(|node| (&self.names[node], &self.nodes[node].0.report)))
    }
}

#[test]
fn hanging_server_is_recovered_within_half_a_minute() {
    for answer in [SILENT, REFUSED] {
        let mut story = Story::passing("");
        let status = story.run(40, [answer, answer]);
        assert_eq!((status.state, status.reaction), (NoAnswer, Some(Reaction::Recover)));
        assert_eq!(status.cause.unwrap().as_str(), "192.0.2.1:80 from n1: connection refused");
        assert!((20_000..=35_000).contains(&story.recovered.unwrap().0), "{:?}", story.recovered);
        assert!(!story.states.contains(&OwnerOnly), "{:?}", story.states);
    }
}

#[test]
fn other_failures_are_only_reported() {
    let (denied, loopback) = (Some(FaultKind::Denied), Some(FaultKind::Loopback));
    for (attributes, answers, state) in [
        ("", [ERROR, ERROR], ErrorAnswer),
        ("", [None, denied], ErrorAnswer),
        ("", [None, SILENT], OwnerOnly),
        ("", [None, REFUSED], OwnerOnly),
        ("", [loopback, REFUSED], LoopbackOnly),
        ("on_failure='report'", [SILENT, SILENT], NoAnswer),
        ("on_failure='report' on_error='recover'", [ERROR, ERROR], ErrorAnswer),
    ] {
        let mut story = Story::passing(attributes);
        assert_eq!(story.run(30, answers).state, state, "{answers:?}");
        assert_eq!((story.run(300, answers).reaction, story.recovered), (Some(Reaction::Report), None), "{answers:?}");
        assert_eq!(story.run(11, [None, None]).state, Passed, "{answers:?}");
    }
}

#[test]
fn node_that_cannot_send_requests_says_nothing_about_the_server() {
    let unsent = Some(FaultKind::Unsent);
    for (answers, state, node) in
        [([None, unsent], Passed, "n2"), ([unsent, None], Passed, "n1"), ([unsent, unsent], Waiting, "n1")]
    {
        for mut story in [Story::new("on_error='recover'"), Story::passing("on_error='recover'")] {
            let status = story.run(60, answers);
            assert_eq!((status.state, status.cause, status.gap, story.recovered), (state, None, None, None));
            assert!(status.unsent.unwrap().as_str().contains(&format!(" from {node}: ")), "{answers:?}");
            let status = story.run(2, [None, None]);
            assert_eq!((status.state, status.unsent), (Passed, None), "{answers:?}");
            assert!(!story.states.iter().any(|state| state.is_failed()), "{:?}", story.states);
        }
    }
    let mut story = Story::passing("");
    assert_eq!(story.run(40, [SILENT, unsent]).state, NoAnswer);
    assert!(story.recovered.is_some());
    assert_eq!(Story::passing("").run(40, [unsent, SILENT]).state, NoAnswer);
}

#[test]
fn error_answer_recovers_if_the_check_says_so() {
    let mut story = Story::passing("on_error='recover'");
    story.run(40, [ERROR, ERROR]);
    assert!(story.recovered.is_some());
}

#[test]
fn service_that_serves_other_nodes_is_not_recovered() {
    let mut story = Story::passing("");
    assert_eq!((story.run(120, [SILENT, None]).state, story.recovered), (Passed, None));
}

#[test]
fn short_failure_and_slow_start_are_not_reported() {
    let mut story = Story::new("interval='1'");
    story.run(6, [REFUSED, REFUSED]);
    story.run(3, [None, None]);
    story.run(1, [REFUSED, REFUSED]);
    story.run(3, [None, None]);
    assert_eq!(story.states, [Waiting, Passed]);
}

#[test]
fn check_that_has_not_passed_since_the_start_restarts_nothing() {
    let mut story = Story::passing("");
    story.change(|duty| duty.phase = Phase::Started { owner: "n1".into(), at: Some(Time(5_000)) });
    let status = story.run(300, [REFUSED, REFUSED]);
    assert_eq!((status.state, status.reaction, story.recovered), (NoAnswer, Some(Reaction::NeverPassed), None));
}

#[test]
fn address_leaves_a_hung_server_of_another_service_if_its_check_has_passed_before() {
    for (mut story, recovers) in [(Story::passing(""), true), (Story::new(""), false)] {
        story.change(|duty| duty.is_only_address = true);
        story.change(|duty| duty.phase = Phase::Started { owner: "n1".into(), at: Some(Time(5_000)) });
        story.run(60, [SILENT, SILENT]);
        assert_eq!(story.recovered.is_some(), recovers);
    }
}

#[test]
fn frozen_service_is_left_alone_and_gets_the_full_time_afterwards() {
    let mut story = Story::passing("");
    story.change(|duty| duty.is_suspended = true);
    assert_eq!((story.run(100, [REFUSED, REFUSED]).reaction, story.recovered), (Some(Reaction::Suspended), None));
    story.change(|duty| duty.is_suspended = false);
    story.run(14, [REFUSED, REFUSED]);
    assert_eq!(story.recovered, None);
    story.run(3, [REFUSED, REFUSED]);
    assert!(story.recovered.is_some());
}

#[test]
fn recoveries_end_at_the_limit() {
    let mut story = Story::passing("");
    story.is_at_limit = true;
    assert_eq!((story.run(100, [SILENT, SILENT]).reaction, story.recovered), (Some(Reaction::LimitReached), None));
}

#[test]
fn refused_login_is_never_repeated_quickly() {
    let mut story = Story::new("");
    story.run(60, [Some(FaultKind::Denied); 2]);
    assert!(story.requests.iter().all(|count| *count <= 8), "{:?}", story.requests);
}

#[test]
fn gap_of_a_move_is_measured_to_a_tenth_of_a_second() {
    let mut story = Story::passing("");
    story.change(|duty| duty.phase = Phase::Changing);
    story.run(1, [None, None]);
    story.run(2, [REFUSED, REFUSED]);
    story.change(|duty| duty.phase = Phase::Started { owner: "n1".into(), at: Some(Time(8_000)) });
    story.run(1, [None, REFUSED]);
    let Gap { last_answer, first_failure, first_answer } = story.run(60, [None, None]).gap.unwrap();
    assert!((5_900..=6_000).contains(&last_answer.unwrap().0), "{last_answer:?}");
    assert!((6_000..=6_100).contains(&first_failure.0), "{first_failure:?}");
    assert!((9_000..=9_100).contains(&first_answer.unwrap().0), "{first_answer:?}");
}

/// A change of the phase restarts the check, and a hang is then noticed without waiting for a request's timeout.
#[test]
fn lost_owner_is_a_change_and_an_unknown_holder_is_checked_like_an_owner() {
    let phase_in = |state: &str| {
        let waits_for = serde_json::json!({ "code": "without-fencing", "node": "node1", "why": "still-answers" });
        let web = serde_json::json!({ "name": "service:web", "state": state, "frozen": false, "partial": false,
            "restarts": 0, "reason": { "code": "autostart" }, "resources": [], "waits_for": waits_for });
        phase(&serde_json::from_value(web).unwrap())
    };
    assert_eq!(phase_in("recoverable"), Phase::Changing);
    assert_eq!(phase_in("stopped"), Phase::Started { owner: "node1".into(), at: None });
}
