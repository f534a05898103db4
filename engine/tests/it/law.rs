//! Tests that each rule of the law refuses exactly what it should. A correct policy never triggers most of these cases;
//! the law guards against a faulty one.

use std::collections::{BTreeMap, BTreeSet};

use engine::law::{Proposal, check};
use engine::{
    AfterStop, Branch, Claim, ConfText, Decide, Decision, Incarnation, Lost, Member, Offer, Order, Record, Replicated,
    ViewTag,
};
use shared::conf::model::Conf;
use shared::ids::{BootId, ConfDigest, ConfVersion, Epoch, NodeId, RequestId, ServiceName, Time};
use shared::status::{Command, Reason, Request};
use shared::text::ServiceState;

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const N3: NodeId = NodeId(3);

fn web() -> ServiceName {
    ServiceName::parse("web")
}

fn member() -> Member {
    Member {
        incarnation: Incarnation(1),
        boot: BootId("boot".into()),
        protocol: engine::PROTOCOL,
        has_state: true,
        clean: true,
        leaving: false,
        restarting: false,
        goodbye: false,
        claims: BTreeMap::new(),
        conf_version: ConfVersion(1),
        joined: 0,
    }
}

fn record(state: ServiceState, owner: Option<NodeId>) -> Record {
    Record { state, owner, ..Record::default() }
}

fn conf(version: u64, digest: &str) -> ConfText {
    ConfText { version: ConfVersion(version), digest: ConfDigest(digest.into()), text: String::new() }
}

/// Three clean members, and the service in this state.
fn cluster(state: ServiceState, owner: Option<NodeId>) -> Replicated {
    Replicated {
        branch: Branch(7),
        history: 1,
        inherited: (0, 0),
        decided: 0,
        intents_changed: 0,
        formed_at: Time(0),
        conf: conf(1, "one"),
        members: [N1, N2, N3].into_iter().map(|node| (node, member())).collect(),
        lost: BTreeMap::new(),
        services: BTreeMap::from([(web(), record(state, owner))]).into(),
        locked: false,
        standby: BTreeSet::new(),
        offer: None,
        leftovers: BTreeMap::new(),
        renamed: BTreeMap::new(),
        joins: 0,
        last_fenced: BTreeMap::new(),
        by_hand: BTreeMap::new(),
        proofs: BTreeMap::new(),
        requests: Vec::new(),
    }
}

/// The configuration of a state; without services if its text is empty.
fn view(state: &Replicated) -> Conf {
    let text = Some(state.conf.text.as_str()).filter(|text| !text.is_empty());
    shared::conf::load_view(text.unwrap_or("<cluster name='c' config_version='1'/>")).expect("a valid configuration")
}

fn with_services(mut state: Replicated, services: &str) -> Replicated {
    state.conf.text = format!("<cluster name='c' config_version='1'><rm>{services}</rm></cluster>");
    state
}

fn lost() -> Lost {
    Lost {
        boot: None,
        victim: true,
        startup: false,
        restarting: false,
        since: None,
        attempt: 0,
        running: None,
        unfenceable: false,
        last: None,
        unwitnessed: false,
        conf_version: ConfVersion(1),
    }
}

/// The rule that a decision of n1 breaks; 0: none.
fn broken(state: &Replicated, decision: Decision) -> u8 {
    broken_by(state, N1, state.branch, decision)
}

fn broken_by(state: &Replicated, from: NodeId, branch: Branch, decision: Decision) -> u8 {
    let decide = Decide { view: ViewTag(0), branch, at: Time(0), joins: 0, decision, reason: Reason::New };
    check(state, &view(state), Proposal::Decide(from, &decide)).map_or_else(|unlawful| unlawful.rule, |()| 0)
}

fn start(on: NodeId) -> Decision {
    Decision::Start { service: web(), epoch: Epoch(0), on }
}

fn migrate(to: NodeId) -> Decision {
    Decision::Migrate { service: web(), epoch: Epoch(0), to }
}

fn stop(after: AfterStop) -> Decision {
    Decision::Stop { service: web(), epoch: Epoch(0), after }
}

fn settle() -> Decision {
    Decision::Settle { service: web(), epoch: Epoch(0), state: ServiceState::Stopped }
}

fn goodbye(state: &Replicated, node: NodeId) -> u8 {
    check(state, &view(state), Proposal::Goodbye(node)).map_or_else(|unlawful| unlawful.rule, |()| 0)
}

#[test]
fn owned_service_cannot_be_started_or_marked_stopped() {
    use ServiceState::{Recovering, Started, Starting, Stopped, Stopping};
    for state in [Started, Starting, Stopping] {
        let held = cluster(state, Some(N2));
        assert_eq!(
            [broken(&held, start(N2)), broken(&held, start(N3)), broken(&held, settle())],
            [1, 1, 1],
            "{state:?}"
        );
        assert_eq!(broken(&held, stop(AfterStop::Recover)), 0, "{state:?}");
    }
    for state in [Stopped, Recovering] {
        let free = cluster(state, None);
        assert_eq!([broken(&free, start(N3)), broken(&free, settle())], [0, 0], "{state:?}");
    }
}

#[test]
fn only_a_started_service_migrates() {
    assert_eq!(broken(&cluster(ServiceState::Started, Some(N1)), migrate(N2)), 0);
    for state in [ServiceState::Stopping, ServiceState::Migrating, ServiceState::Failed] {
        assert_eq!(broken(&cluster(state, Some(N1)), migrate(N2)), 1, "{state:?}");
    }
    assert_eq!(broken(&cluster(ServiceState::Stopped, None), migrate(N2)), 1);
}

#[test]
fn only_a_started_service_is_prepared_and_only_on_another_node() {
    let prepare = |on| Decision::Prepare { service: web(), epoch: Epoch(0), on };
    let mut started = cluster(ServiceState::Started, Some(N1));
    assert_eq!(broken(&started, prepare(Some(N2))), 0);
    assert_eq!(broken(&started, prepare(Some(N1))), 1);
    assert_eq!(broken(&cluster(ServiceState::Stopping, Some(N1)), prepare(Some(N2))), 1);
    assert_eq!(broken(&cluster(ServiceState::Stopped, None), prepare(Some(N2))), 1);
    started.lost.insert(NodeId(4), lost());
    assert_eq!(broken(&started, prepare(Some(N2))), 2);
    assert_eq!(broken(&started, prepare(None)), 0, "nothing starts by it");
}

#[test]
fn nothing_starts_while_a_lost_node_is_not_accounted_for() {
    let with_lost = |mut state: Replicated| {
        state.lost.insert(NodeId(4), lost());
        state
    };
    assert_eq!(broken(&with_lost(cluster(ServiceState::Recovering, None)), start(N2)), 2);
    let held = with_lost(cluster(ServiceState::Started, Some(N1)));
    assert_eq!([broken(&held, migrate(N2)), broken(&held, stop(AfterStop::Disabled))], [0, 0]);
    assert_eq!(broken(&with_lost(cluster(ServiceState::Stopped, None)), settle()), 0);
}

#[test]
fn unowned_service_cannot_be_stopped_and_settles_as_stopped_or_disabled() {
    let free = cluster(ServiceState::Recovering, None);
    assert_eq!(broken(&free, stop(AfterStop::Disabled)), 1);
    let settle = |state| broken(&free, Decision::Settle { service: web(), epoch: Epoch(0), state });
    use ServiceState::{Disabled, Failed, Started, Stopped, Stopping};
    assert_eq!([Stopped, Disabled].map(settle), [0, 0]);
    assert_eq!([Started, Stopping, Failed].map(settle), [1, 1, 1]);
}

#[test]
fn goodbye_requires_no_owned_arriving_or_running_services() {
    let mut state = cluster(ServiceState::Migrating, Some(N1));
    state.services.get_mut(&web()).unwrap().migration.arriving = Some(N2);
    assert_eq!([N1, N2, N3].map(|node| goodbye(&state, node)), [3, 3, 0]);
    state.members.get_mut(&N3).unwrap().claims.insert(web(), Claim::Part);
    assert_eq!(goodbye(&state, N3), 3);
}

#[test]
fn failed_service_stays_failed_until_disabled() {
    let with = |command: Option<Command>| {
        let mut state = cluster(ServiceState::Failed, Some(N1));
        let request = |command| Request { id: RequestId("r".into()), command, origin: "root".into() };
        state.services.get_mut(&web()).unwrap().order = command.map(|command| Order {
            request: request(command),
            asked_on: N1,
            since: Time(0),
            owner_before: Some(N1),
            begun: false,
            failure: None,
        });
        state
    };
    let decisions =
        || [start(N2), settle(), stop(AfterStop::Recover), stop(AfterStop::Stopped), stop(AfterStop::Disabled)];
    let refused = |state: &Replicated| decisions().map(|decision| broken(state, decision));
    assert_eq!(refused(&with(None)), [4; 5]);
    assert_eq!(refused(&with(Some(Command::Stop { service: web() }))), [4; 5]);
    assert_eq!(refused(&with(Some(Command::Disable { service: web() }))), [4, 4, 4, 4, 0]);
    // A failed service without an owner can be neither started nor stopped.
    assert_eq!(refused(&cluster(ServiceState::Failed, None)), [4, 4, 1, 1, 1]);
}

#[test]
fn start_requires_a_clean_member_that_is_not_leaving() {
    let state = cluster(ServiceState::Stopped, None);
    assert_eq!(broken(&state, start(NodeId(4))), 5);
    let change = |change: fn(&mut Member)| {
        let mut state = state.clone();
        change(state.members.get_mut(&N2).unwrap());
        [N2, N3].map(|node| broken(&state, start(node)))
    };
    assert_eq!(change(|member| member.clean = false), [5, 0]);
    assert_eq!(change(|member| member.goodbye = true), [5, 0]);
    let mut running = cluster(ServiceState::Started, Some(N1));
    running.members.get_mut(&N2).unwrap().clean = false;
    assert_eq!([N2, N3].map(|node| broken(&running, migrate(node))), [5, 0]);
}

#[test]
fn claimed_service_cannot_be_started() {
    let claimed = |name: &str| {
        let mut state = cluster(ServiceState::Stopped, None);
        state.members.get_mut(&N1).unwrap().claims.insert(ServiceName::parse(name), Claim::Full);
        broken(&state, start(N2))
    };
    assert_eq!([claimed("web"), claimed("mail")], [5, 0]);
}

#[test]
fn decision_requires_the_same_history_and_a_sender_with_state() {
    let mut state = cluster(ServiceState::Stopped, None);
    assert_eq!(broken_by(&state, N1, Branch(8), start(N2)), 6);
    assert_eq!(broken_by(&state, NodeId(4), Branch(7), start(N2)), 6);
    state.members.get_mut(&N1).unwrap().has_state = false;
    assert_eq!(broken_by(&state, N1, Branch(7), start(N2)), 6);
}

#[test]
fn configuration_switch_requires_a_newer_version_stored_by_all() {
    let offered = |version: u64, stored_by: &[NodeId]| {
        let mut state = cluster(ServiceState::Stopped, None);
        let stored_by = stored_by.iter().copied().collect();
        state.offer = Some(Offer { conf: conf(version, "two"), origin: "root".into(), stored_by });
        state
    };
    let switch =
        |version, digest: &str| Decision::Switch { version: ConfVersion(version), digest: ConfDigest(digest.into()) };
    let all = [N1, N2, N3];
    assert_eq!(broken(&offered(2, &all), switch(2, "two")), 0);
    assert_eq!(broken(&offered(2, &[N1, N3]), switch(2, "two")), 7);
    assert_eq!(broken(&offered(2, &all), switch(3, "two")), 7);
    assert_eq!(broken(&offered(2, &all), switch(2, "other")), 7);
    assert_eq!(broken(&offered(1, &all), switch(1, "two")), 7);
    assert_eq!(broken(&cluster(ServiceState::Stopped, None), switch(2, "two")), 7);
}

#[test]
fn service_does_not_start_while_another_one_uses_its_address() {
    let services =
        "<service name='web'><ip address='10.0.0.1'/></service><service name='old'><ip address='10.0.0.1'/></service>";
    let mut state = with_services(cluster(ServiceState::Stopped, None), services);
    assert_eq!(broken(&state, start(N1)), 0);
    let old = (ServiceName::parse("old"), record(ServiceState::Started, Some(N2)));
    state.services = BTreeMap::from([(web(), record(ServiceState::Stopped, None)), old]).into();
    assert_eq!(broken(&state, start(N1)), 8);
}

#[test]
fn only_a_service_with_copies_is_started_without_an_owner_and_it_gets_none() {
    let plain = cluster(ServiceState::Stopped, None);
    let copies = with_services(plain.clone(), "<service name='web' copies='all'/>");
    let settle = || Decision::Settle { service: web(), epoch: Epoch(0), state: ServiceState::Started };
    assert_eq!((broken(&plain, settle()), broken(&copies, settle())), (1, 0));
    assert_eq!((broken(&plain, start(N1)), broken(&copies, start(N1))), (0, 1));
}
