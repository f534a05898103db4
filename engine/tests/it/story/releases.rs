//! A node of an unsupported release meets this one. Its engine no longer exists, so only its messages are given.

use engine::{Claim, HELLO_AGAIN_MS, Hello, OLDEST_PROTOCOL};
use model::status::AlarmKind;

use super::*;

const OLD: NodeId = NodeId(3);
const UNSUPPORTED: u8 = OLDEST_PROTOCOL - 1;

/// node1 runs the service, node2 has this protocol, and node3 is off.
fn pair(protocol: u8) -> Bus {
    let mut bus = Bus::boot_speaking(2, 2, protocol);
    bus.wait_ms(10_000);
    assert_eq!(bus.owners(), [NodeId(1)]);
    bus
}

/// node3 joins the group with an unsupported release.
fn join_old_node(bus: &mut Bus, claims: BTreeMap<ServiceName, Claim>) -> Message {
    let member = GroupMember { node: OLD, pid: 103 };
    bus.group.push(member);
    bus.announce(Vec::new(), vec![member], true);
    bus.settle();
    let newest = bus.messages.iter().rev().find(|message| matches!(message, Message::Hello(_)));
    let Some(Message::Hello(newest)) = newest.cloned() else { panic!("the members have sent no hello") };
    let (incarnation, boot) = (Incarnation(3), BootId("boot-3".into()));
    let hello = Hello { incarnation, boot, protocol: UNSUPPORTED, state: None, partition: None, claims, ..*newest };
    let hello = Message::Hello(Box::new(hello));
    deliver(bus, OLD.0, &hello);
    hello
}

fn deliver(bus: &mut Bus, from: u32, message: &Message) {
    bus.everyone(&delivered(from, message));
    bus.settle();
}

fn remedy(bus: &Bus) -> String {
    let alarms = bus.engines[&NodeId(1)].status(bus.now).nodes.remove(2).alarms;
    let alarm = alarms.iter().find(|alarm| alarm.kind == AlarmKind::ReleaseTooOld).expect("an alarm about node3");
    alarm.remedy.text()
}

#[test]
fn members_of_this_release_turn_an_unsupported_node_away_and_keep_their_services() {
    let mut bus = pair(PROTOCOL);
    let hello = join_old_node(&mut bus, BTreeMap::new());
    deliver(&mut bus, OLD.0, &hello);
    bus.wait_ms(60_000);
    assert_eq!(bus.owners(), [NodeId(1)]);
    assert!(!bus.engines[&NodeId(1)].replicated().expect("a state").members.contains_key(&OLD));
    assert_eq!(bus.engines[&NodeId(1)].replicated(), bus.engines[&NodeId(2)].replicated());
    let refusals = bus.messages.iter().filter(|message| **message == Message::ReleaseUnsupported { node: OLD });
    assert_eq!(refusals.count(), 1);
    assert_eq!(remedy(&bus), "upgrade node3 to 0.6.0 first, or stop rgmanager there");
}

#[test]
fn lost_unsupported_node_is_fenced_only_if_it_runs_a_service() {
    for runs_service in [false, true] {
        let mut bus = Bus::boot(2);
        let claims = runs_service.then(|| (ServiceName::from("service:web"), Claim::Full));
        join_old_node(&mut bus, claims.into_iter().collect());
        assert_eq!(bus.owners().is_empty(), runs_service);
        bus.wait_ms(10_000);
        assert_eq!(bus.engines[&NodeId(1)].replicated().expect("a state").last_fenced.contains_key(&OLD), runs_service);
        assert_eq!(bus.owners(), [NodeId(1)]);
    }
}

#[test]
fn beside_the_previous_release_this_node_steps_aside_until_the_unsupported_node_is_gone() {
    let mut bus = pair(OLDEST_PROTOCOL);
    let state = bus.engines[&NodeId(2)].replicated().cloned().expect("a state");
    // The real node2 keeps its state, and admits node3.
    bus.still.insert(NodeId(2));
    join_old_node(&mut bus, BTreeMap::new());
    assert!(bus.engines[&NodeId(1)].replicated().is_none());
    assert_eq!(bus.owners(), []);
    assert_eq!(remedy(&bus), "upgrade node3 to 0.6.0 first, or stop rgmanager there");

    let answer_hello = |bus: &mut Bus, state: &engine::ReplicatedState| {
        bus.wait_ms(HELLO_AGAIN_MS);
        let Some(Message::Hello(hello)) = bus.messages.last().cloned() else { panic!("node1 repeats no hello") };
        assert!(hello.claims.is_empty(), "the members wait until it runs nothing");
        let state = Box::new(state.clone());
        deliver(bus, 2, &Message::Snapshot { to: NodeId(1), nonce: hello.nonce, view: hello.view, state });
        bus.engines[&NodeId(1)].replicated().is_some()
    };
    assert!(!answer_hello(&mut bus, &state), "the next hello of node3 would end its membership again");
    bus.lose(OLD);
    let mut with_old_member = state.clone();
    with_old_member.members.insert(OLD, engine::Member { protocol: UNSUPPORTED, ..state.members[&NodeId(2)].clone() });
    assert!(!answer_hello(&mut bus, &with_old_member));
    assert!(answer_hello(&mut bus, &state));
}

#[test]
fn cluster_is_formed_without_an_unsupported_node_and_never_with_one() {
    let now = Time(1_000_000);
    let [(mut one, first), (mut two, second), (_, mut third)] = group(now, |engine| engine);
    if let Message::Hello(hello) = &mut third {
        hello.protocol = UNSUPPORTED;
    }
    let mut proposed = Vec::new();
    for (id, hello) in [(1, &first), (2, &second), (3, &third)] {
        proposed = sent(&mut one, now, delivered(id, hello));
        two.handle(now, delivered(id, hello));
    }
    assert_eq!(proposed, [found(now, &[&first, &second])]);
    one.handle(now, delivered(1, &proposed[0]));
    assert_eq!(one.replicated().map(|state| state.members.len()), Some(2));

    two.handle(now, delivered(3, &found(now, &[&first, &second, &third])));
    assert!(two.replicated().is_none());
    two.handle(now, delivered(1, &proposed[0]));
    assert!(two.replicated().is_none(), "node3 has formed a cluster already");
}
