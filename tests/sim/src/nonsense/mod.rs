//! Fuzzing of group messages: a member must either drop a message as unreadable or handle it and continue, and no
//! message may break the guarantees of the law. Used by the test of the corpus and its mutations, and by the fuzz
//! target in `tests/fuzz/`.
//!
//! Most random mutations fail the first validation (unknown service, wrong epoch, wrong view). Messages are therefore
//! sent to members with operations in progress (`listeners`) and first adapted to their state (`fitting`). The
//! resulting state is checked against the previous one (`verify`).

use std::collections::BTreeMap;

use engine::{Action, ConfText, Engine, Event, FenceId, GroupMember, Incarnation, Message, OfferId, RunId};
use model::ids::{BootId, ConfDigest, ConfVersion, NodeId, NodeName, RequestId, ResourceName, ServiceName, Time};
use model::placement::why::Assumption;
use model::status::{Command, Request};

use crate::rng::Rng;
use crate::sim::summary;

mod fitting;
mod listeners;
mod verify;

pub use listeners::{Listener, Situation, listeners};

use fitting::{MessageAdapter, STRANGER};

/// Longer than the cluster.conf that a member accepts.
const CONF_TOO_LONG: usize = 600_001;

/// Delivers the bytes to every member, both unchanged and adapted to its state. Returns `false` if they do not decode.
/// Panics if a member panics or reaches an invalid state.
pub fn deliver(listeners: &[Listener], bytes: &[u8]) -> bool {
    let Some(message) = read(bytes) else { return false };
    let seed = bytes.iter().fold(0, |seed: u64, byte| seed.rotate_left(7) ^ u64::from(*byte));
    for listener in listeners {
        let mut rng = Rng::new(seed);
        let mut talk = MessageHarness::with(listener);
        talk.tell(STRANGER, &message);
        talk.tell_fitting(&mut rng, message.clone());
        talk.look(&mut rng);
    }
    true
}

/// Sends a member a series of messages, mixed with unexpected events. Returns how many messages were sent and how many
/// could be decoded.
pub fn talk(listener: &Listener, rng: &mut Rng, kept: &[Vec<u8>]) -> (u64, u64) {
    let mut talk = MessageHarness::with(listener);
    let (count, mut understood) = (1 + rng.below(5), 0);
    if let Some(state) = talk.state_for_it().filter(|_| talk.engine.replicated().is_none() && rng.chance(500)) {
        // The next message reaches a member that has just received the state.
        talk.tell_fitting(rng, state);
    }
    for _ in 0..count {
        if rng.chance(150) {
            talk.befall(rng);
        }
        let bytes = if rng.chance(500) { spoil(rng, kept) } else { kept[rng.index(kept.len())].clone() };
        let Some(message) = read(&bytes) else { continue };
        understood += 1;
        if rng.chance(850) {
            talk.tell_fitting(rng, message);
        } else {
            talk.tell([NodeId(1), NodeId(2), STRANGER][rng.index(3)], &message);
        }
        if rng.chance(300) {
            talk.wait(rng.below(4_000));
        }
    }
    talk.look(rng);
    (count, understood)
}

fn read(bytes: &[u8]) -> Option<Message> {
    let message = Message::decode(bytes).ok()?;
    let again = Message::decode(&message.encode());
    assert!(again.is_ok_and(|again| again == message), "what was read is written otherwise");
    Some(message)
}

/// The member under test, and a twin with the same state that receives the same messages.
pub struct MessageHarness<'a> {
    listener: &'a Listener,
    pub engine: Engine,
    twin: Option<Engine>,
    now: Time,
    /// The input so far, for the failure report.
    told: Vec<String>,
    nonce: u64,
    view: engine::ViewTag,
    /// The hello that the member has sent since, if any.
    pub hello: Option<Message>,
}

impl<'a> MessageHarness<'a> {
    pub fn with(listener: &'a Listener) -> Self {
        Self {
            listener,
            engine: listener.engine.clone(),
            twin: listener.twin.clone(),
            now: listener.now,
            told: Vec::new(),
            nonce: listener.nonce,
            view: listener.view,
            hello: None,
        }
    }

    /// The snapshot that the member is waiting for, if any.
    pub fn state_for_it(&self) -> Option<Message> {
        let (to, nonce, view) = (self.listener.me, self.nonce, self.view);
        let state = Box::new(self.listener.group.clone()?);
        Some(Message::Snapshot { to, nonce, view, state })
    }

    fn tell_fitting(&mut self, rng: &mut Rng, message: Message) {
        let Some(state) = self.engine.replicated().or(self.listener.group.as_ref()).cloned() else {
            return self.tell(NodeId(1), &message);
        };
        let Listener { me, incarnation, .. } = *self.listener;
        let mut fitting = MessageAdapter { rng, me, incarnation, nonce: self.nonce, view: self.view, state: &state };
        for (from, message) in fitting.fit(message) {
            // It must survive encoding like any other message.
            assert!(read(&message.encode()).is_some(), "a message that fits cannot be read: {message:?}");
            self.tell(from, &message);
        }
    }

    /// Delivers a message and checks the result.
    pub fn tell(&mut self, from: NodeId, message: &Message) {
        self.told.push(format!("n{from}: {}", summary(message)));
        let before = self.engine.replicated().cloned();
        let event = Event::Delivered { from, message: Box::new(message.clone()) };
        if let Some(twin) = &mut self.twin {
            let actions = twin.handle(self.now, event.clone());
            let ends = actions.iter().any(|action| matches!(action, Action::Exit { .. }));
            self.twin = self.twin.take().filter(|_| !ends);
        }
        self.handle(event);
        let Some(after) = self.engine.replicated() else { return };
        let Some(before) = before else {
            let member = after.members.contains_key(&self.listener.me);
            if !member || model::conf::load_view(&after.conf.text).is_none() {
                self.fail("it has taken a state that it cannot go by");
            }
            return;
        };
        if let Err(wrong) = verify::verify(&before, after, from, message) {
            self.fail(&wrong);
        }
        if let Some(other) = self.twin.as_ref().and_then(Engine::replicated)
            && other != after
        {
            self.fail("two members with the same state have heard the same and differ");
        }
    }

    /// Passes an event to this member only; from then on it has no twin.
    pub fn happen(&mut self, event: Event) -> Vec<Action> {
        self.told.push(format!("{event:?}").chars().take(200).collect());
        if matches!(event, Event::MembershipChanged { .. }) {
            self.twin = None;
        }
        self.handle(event)
    }

    pub fn wait(&mut self, ms: u64) {
        self.now = self.now.plus_ms(ms);
        self.handle(Event::TimePassed);
    }

    fn handle(&mut self, event: Event) -> Vec<Action> {
        let actions = self.engine.handle(self.now, event);
        for action in &actions {
            if let Action::Multicast(message) = action
                && let Message::Hello(hello) = &**message
            {
                (self.nonce, self.view) = (hello.nonce, hello.view);
                self.hello = Some((**message).clone());
            }
            if let Action::Exit { .. } = action {
                self.twin = None;
            }
        }
        actions
    }

    /// An event that a driver would never send, or not at this point.
    fn befall(&mut self, rng: &mut Rng) {
        let events = self.unfitting(rng);
        let event = events[rng.index(events.len())].clone();
        let again = matches!(event, Event::RequestReceived { .. });
        self.happen(event.clone());
        if again {
            self.happen(event);
        }
    }

    /// Events that match no pending action of the member.
    pub fn unfitting(&self, rng: &mut Rng) -> Vec<Event> {
        let service = self.engine.replicated().and_then(|state| state.services.keys().next().cloned());
        let (service, nobodys) = (service.unwrap_or_default(), ServiceName::from("service:nobody"));
        let resource = ResourceName::from("script:nobody");
        let evidence = Some("it is gone".to_owned());
        let run = |id, code| Event::RunFinished { id: RunId(id), code, output: "nonsense".into() };
        let fence = |attempt| {
            let id = FenceId { victim: STRANGER, attempt };
            Event::FenceFinished { id, succeeded: true, devices: Vec::new() }
        };
        let offer =
            |text: &str| Event::ConfOffered { offer: OfferId(9), text: text.to_owned(), origin: "nobody".into() };
        // The configuration is otherwise valid.
        let long = self.engine.replicated().map_or(String::new(), |state| {
            let version = |number: u64| format!("config_version=\"{number}\"");
            let now = state.conf.version.0;
            state.conf.text.replace(&version(now), &version(now + 5)) + &" ".repeat(CONF_TOO_LONG)
        });
        let conf = ConfText { version: ConfVersion(1), digest: ConfDigest("0".into()), text: "<cluster".into() };
        let command = Command::Restart { service: service.clone() };
        let request = Request { id: RequestId(format!("own {}", rng.below(3))), command, origin: "nobody".into() };
        let (own, other) = (GroupMember { node: self.listener.me, pid: 9 }, GroupMember { node: STRANGER, pid: 9 });
        let group = |members| Event::MembershipChanged { members, left: Vec::new(), joined: vec![other] };
        vec![
            run(u64::MAX, Some(0)),
            run(1_000_000, None),
            fence(1),
            fence(u32::MAX),
            Event::Noticed { service: nobodys, resource: resource.clone(), evidence: evidence.clone() },
            Event::ClientCheckFailed { service: service.clone(), check: resource.clone(), cause: String::new() },
            Event::Noticed { service, resource, evidence },
            Event::ConfStored { version: ConfVersion(99), digest: ConfDigest("0".into()), stored: Ok(()) },
            offer(""),
            offer("no XML"),
            offer("<cluster name=\"c\" config_version=\"99\"><clusternodes/></cluster>"),
            offer(&long),
            Event::RequestReceived { request },
            group(vec![other]),
            group(vec![own, other]),
            Event::ServiceLinkChanged { works: false },
            Event::FoundOff { node: NodeId(2) },
            Event::FailureAnnounced { node: NodeId(2) },
            Event::LeaveRequested,
            Event::RestartRequested,
            Event::CorosyncLost,
            Event::Booted {
                node: NodeId(1),
                incarnation: Incarnation(1),
                boot: BootId::default(),
                conf,
                intents: None,
                started: BTreeMap::new(),
            },
        ]
    }

    /// The member must still answer queries after any input.
    fn look(&mut self, rng: &mut Rng) {
        self.wait(1_000);
        let _ = self.engine.next_timeout(self.now);
        let status = self.engine.status(self.now);
        let known = self.engine.replicated().map_or(0, |state| state.services.len());
        if status.services.len() != known {
            self.fail("it does not show every service");
        }
        for service in status.services {
            if self.engine.explain(self.now, &service.name).is_none() {
                self.fail(&format!("it cannot say why {} is {}", service.name, service.state.name()));
            }
        }
        if rng.chance(900) {
            return;
        }
        let node = NodeName("n2".into());
        let command = Command::Standby { node: node.clone() };
        let text = self.engine.replicated().map(|state| state.conf.text.clone()).unwrap_or_default();
        let assumptions = [Assumption::NodeLost { node }, Assumption::Request { command }, Assumption::Conf { text }];
        let prediction = self.engine.predict(self.now, &assumptions[rng.index(3)]);
        if prediction.refused.is_none() && !self.engine.is_quorate() {
            self.fail("it predicts something without quorum");
        }
    }

    fn fail(&self, what: &str) -> ! {
        panic!("{what}; a member ({:?}) was told:\n{}", self.listener.situation, self.told.join("\n"))
    }
}

/// The kind of a message, e.g. `decide-start`, as used for corpus file names.
pub fn kind_of(bytes: &[u8]) -> String {
    // A snapshot is long, and its kind is at the start.
    let text = String::from_utf8_lossy(&bytes[bytes.len().min(1)..bytes.len().min(2_000)]).into_owned();
    let word_after = |mark: &str| {
        let rest = &text[text.find(mark)? + mark.len()..];
        let rest = rest.trim_start_matches(['{', '"']);
        Some(rest.split('"').next().unwrap_or_default().to_owned())
    };
    let outer = word_after("{").unwrap_or_default();
    let inner = match outer.as_str() {
        "decide" => word_after("\"decision\":"),
        "report" => word_after("\"outcome\":"),
        "request" => word_after("\"command\":\""),
        _ => None,
    };
    inner.map_or(outer.clone(), |inner| format!("{outer}-{inner}"))
}

/// The first message of each kind in the runs of these seeds.
pub fn collect(seeds: std::ops::Range<u64>) -> BTreeMap<String, Vec<u8>> {
    let mut kept = BTreeMap::new();
    for seed in seeds {
        for bytes in crate::random::messages_of(seed) {
            kept.entry(kind_of(&bytes)).or_insert(bytes);
        }
    }
    kept
}

/// A message mutated to imitate data corruption or a buggy sender.
pub fn spoil(rng: &mut Rng, kept: &[Vec<u8>]) -> Vec<u8> {
    let mut bytes = kept[rng.index(kept.len())].clone();
    for _ in 0..=rng.below(3) {
        if bytes.is_empty() {
            return bytes;
        }
        let at = rng.index(bytes.len());
        match rng.below(8) {
            0 => bytes.truncate(at),
            1 => bytes[at] ^= 1 << rng.below(8),
            2 => bytes.insert(at, u8::try_from(rng.below(256)).unwrap_or(0)),
            3 => {
                bytes.remove(at);
            }
            4..=5 => replace_number(rng, &mut bytes, at),
            6 => {
                // Splice the end of another message onto the start of this one.
                let other = &kept[rng.index(kept.len())];
                let from = rng.index(other.len().max(1));
                bytes.truncate(at);
                bytes.extend_from_slice(other.get(from..).unwrap_or_default());
            }
            _ => {
                let other = &kept[rng.index(kept.len())];
                replace_word(rng, &mut bytes, at, other);
            }
        }
    }
    bytes
}

/// Replaces the next number with a boundary value.
fn replace_number(rng: &mut Rng, bytes: &mut Vec<u8>, at: usize) {
    let Some(from) = bytes[at..].iter().position(u8::is_ascii_digit).map(|offset| at + offset) else { return };
    let to = bytes[from..].iter().position(|byte| !byte.is_ascii_digit()).map_or(bytes.len(), |offset| from + offset);
    let edges = ["0", "1", "255", "4294967295", "18446744073709551615", "9223372036854775808", "-1"];
    bytes.splice(from..to, edges[rng.index(edges.len())].bytes());
}

/// Replaces the next quoted word with one from another message.
fn replace_word(rng: &mut Rng, bytes: &mut Vec<u8>, at: usize, other: &[u8]) {
    let words: Vec<&[u8]> = other.split(|byte| *byte == b'"').skip(1).step_by(2).collect();
    if words.is_empty() {
        return;
    }
    let word = words[rng.index(words.len())].to_vec();
    let Some(from) = bytes[at..].iter().position(|byte| *byte == b'"').map(|offset| at + offset + 1) else { return };
    let Some(to) = bytes[from..].iter().position(|byte| *byte == b'"').map(|offset| from + offset) else { return };
    bytes.splice(from..to, word);
}
