//! Group messages can be invalid because of a bug, another release or another program in the group.
//! `tests/fuzz/corpus/message` has a sample of every message kind. This test delivers the samples and their mutations
//! to members; `cargo xtask fuzz` does the same for longer.

use std::path::PathBuf;
use std::sync::LazyLock;

use engine::{Action, Event, ExitReason, Incarnation, MESSAGE_MAX_BYTES, Message};
use model::control_socket::PutConfResult;
use model::ids::{NodeId, RequestId, Time};
use model::status::{Command, Request};
use sim::nonsense::{Listener, MessageHarness, Situation, collect, deliver, kind_of, listeners, talk};
use sim::rng::Rng;

/// Enough to cover every message kind with every mutation. Use `NONSENSE=1000000` for an overnight run.
const TALKS: u64 = 6_000;

static LISTENERS: LazyLock<Vec<Listener>> = LazyLock::new(listeners);

fn listener(situation: Situation) -> &'static Listener {
    LISTENERS.iter().find(|listener| listener.situation == situation).unwrap()
}

fn folder() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../tests/fuzz/corpus/message")
}

fn kept() -> Vec<Vec<u8>> {
    let mut files: Vec<PathBuf> = std::fs::read_dir(folder()).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    files.into_iter().map(|file| std::fs::read(file).unwrap()).collect()
}

/// `UPDATE_EXPECT=1` regenerates the corpus.
#[test]
fn corpus_has_a_readable_sample_of_every_message_kind() {
    let seen = collect(0..400);
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        for (kind, bytes) in &seen {
            std::fs::write(folder().join(kind), bytes).unwrap();
        }
    }
    let kept = kept();
    let kinds: Vec<String> = kept.iter().map(|bytes| kind_of(bytes)).collect();
    for kind in seen.keys() {
        assert!(
            kinds.contains(kind),
            "no {kind} is kept in tests/fuzz/corpus/message; run this test with UPDATE_EXPECT=1"
        );
    }
    for (bytes, kind) in kept.iter().zip(&kinds) {
        assert!(
            deliver(&LISTENERS, bytes),
            "the kept {kind} can no longer be read: a running cluster could not be upgraded"
        );
    }
}

#[test]
fn member_drops_or_survives_any_message() {
    let (listeners, kept) = (&*LISTENERS, kept());
    let talks = std::env::var("NONSENSE").map_or(TALKS, |count| count.parse().unwrap());
    let mut rng = Rng::new(7);
    let (mut told, mut understood) = (0, 0);
    for _ in 0..talks {
        let (count, read) = talk(&listeners[rng.index(listeners.len())], &mut rng, &kept);
        (told, understood) = (told + count, understood + read);
    }
    assert!(
        understood > told / 2,
        "only {understood} of {told} messages could be read: this shows nothing of the engine"
    );
    assert!(understood < told, "nothing was ever dropped: this shows nothing of the decoder");
}

#[test]
fn message_above_the_corosync_size_limit_is_rejected() {
    let mut bytes = Message::Leaving { incarnation: Incarnation(1) }.encode();
    bytes.resize(MESSAGE_MAX_BYTES, b' ');
    assert!(Message::decode(&bytes).is_ok());
    bytes.push(b' ');
    assert!(Message::decode(&bytes).is_err());
}

#[test]
fn joiner_requests_the_state_again_after_overflow() {
    let mut talk = MessageHarness::with(listener(Situation::Joins));
    for _ in 0..10_001 {
        talk.tell(NodeId(1), &Message::Leaving { incarnation: Incarnation(1) });
    }
    let late = talk.state_for_it().unwrap();
    talk.tell(NodeId(1), &late);
    assert_eq!(talk.engine.replicated(), None, "something that it was told since its hello is missing");
    talk.wait(2_000);
    let hello = talk.hello.clone().unwrap();
    talk.tell(listener(Situation::Joins).me, &hello);
    let state = talk.state_for_it().unwrap();
    talk.tell(NodeId(1), &state);
    assert!(talk.engine.replicated().is_some());
}

#[test]
fn finished_requests_are_dropped_and_pending_ones_kept() {
    let listener = listener(Situation::Calm);
    let mut talk = MessageHarness::with(listener);
    let ask = |talk: &mut MessageHarness<'_>, id: &str, command| {
        let request = Request { id: RequestId(id.into()), command, origin: "nobody".into() };
        talk.tell(listener.me, &Message::Request { at: Time(1), request });
    };
    let state = talk.engine.replicated().unwrap();
    let running = state.services.iter().find(|(_, record)| record.owner.is_some() && record.order.is_none()).unwrap();
    let service = running.0.clone();
    ask(&mut talk, "under way", Command::Disable { service: service.clone() });
    for number in 0..400 {
        ask(&mut talk, &format!("request {number}"), Command::Unlock);
    }
    let known = |talk: &MessageHarness<'_>, id: &str| {
        talk.engine.replicated().unwrap().requests.iter().filter(|record| record.id.as_str() == id).count()
    };
    assert_eq!(talk.engine.replicated().unwrap().requests.len(), 256);
    assert_eq!((known(&talk, "under way"), known(&talk, "request 0"), known(&talk, "request 399")), (1, 0, 1));
    let epoch = |talk: &MessageHarness<'_>| talk.engine.replicated().unwrap().services[&service].epoch;
    let before = epoch(&talk);
    ask(&mut talk, "request 399", Command::Freeze { service: service.clone() });
    assert_eq!((known(&talk, "request 399"), epoch(&talk)), (1, before), "a known request was carried out again");
}

#[test]
fn unexpected_event_sends_no_fence_or_configuration_message() {
    let mut rng = Rng::new(7);
    for listener in &*LISTENERS {
        for event in MessageHarness::with(listener).unfitting(&mut rng) {
            let mut talk = MessageHarness::with(listener);
            let before = talk.engine.replicated().cloned();
            let actions = talk.happen(event.clone());
            let about = format!("{:?}: {event:?} brought {actions:?}", listener.situation);
            let told = |action: &Action| {
                let Action::Multicast(message) = action else { return false };
                matches!(**message, Message::FenceReport(_) | Message::ConfStored { .. } | Message::ConfOffer { .. })
            };
            assert!(!actions.iter().any(told), "{about}");
            let answered =
                |action: &Action| matches!(action, Action::AnswerConf { result: PutConfResult::Refused { .. }, .. });
            let ended = |action: &Action| {
                let Action::Exit { reason: ExitReason::ConfUnusable { findings } } = action else { return false };
                !findings.is_empty()
            };
            match event {
                Event::ConfOffered { .. } => assert!(actions.iter().any(answered), "{about}"),
                Event::Booted { .. } => assert!(actions.iter().any(ended), "{about}"),
                Event::MembershipChanged { .. } | Event::CorosyncLost => {}
                _ => assert_eq!(talk.engine.replicated(), before.as_ref(), "{about}"),
            }
        }
    }
}
