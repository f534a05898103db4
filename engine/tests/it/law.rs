//! Tests that each rule of the law refuses exactly what it should. A correct policy never triggers most of these cases;
//! the law guards against a faulty one.

use std::collections::{BTreeMap, BTreeSet};

use engine::database::{Condition, Observation, Position, Roster, RosterVersion, StrayCopy, Timeline};
use engine::law::{Proposal, check};
use engine::{
    ActiveRequest, AfterStop, Branch, Claim, ConfText, CopyReport, Decision, DecisionMessage, Incarnation, JobPurpose,
    LostNode, Member, Offer, PrimaryVacancy, ReplicatedState, Replication, RosterChange, ServiceRecord, ViewTag,
};
use model::conf::types::Conf;
use model::ids::{BootId, ConfDigest, ConfVersion, Epoch, NodeId, RequestId, ServiceName, Time};
use model::rhel6_text::ServiceState;
use model::status::{Command, Reason, Request};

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

fn record(state: ServiceState, owner: Option<NodeId>) -> ServiceRecord {
    ServiceRecord { state, owner, ..ServiceRecord::default() }
}

fn conf(version: u64, digest: &str) -> ConfText {
    ConfText { version: ConfVersion(version), digest: ConfDigest(digest.into()), text: String::new() }
}

/// Three clean members, and the service in this state.
fn cluster(state: ServiceState, owner: Option<NodeId>) -> ReplicatedState {
    ReplicatedState {
        branch: Branch(7),
        history: 1,
        inherited: (0, 0),
        decided: 0,
        intents_changed: 0,
        formed_at: Time(0),
        conf: conf(1, "one"),
        voter: None,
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
        watchdogs: BTreeMap::new(),
        proofs: BTreeMap::new(),
        doubts: BTreeMap::new(),
        attributes: Default::default(),
        conf_conflict: None,
        conf_history: engine::ConfHistory::default(),
        power_off: Default::default(),
        is_alone: false,
        requests: Vec::new(),
    }
}

/// The configuration of a state; without services if its text is empty.
fn view(state: &ReplicatedState) -> Conf {
    let text = Some(state.conf.text.as_str()).filter(|text| !text.is_empty());
    model::conf::load_view(text.unwrap_or("<cluster name='c' config_version='1'/>")).expect("a valid configuration")
}

fn with_services(mut state: ReplicatedState, services: &str) -> ReplicatedState {
    state.conf.text = format!("<cluster name='c' config_version='1'><rm>{services}</rm></cluster>");
    state
}

fn lost() -> LostNode {
    LostNode {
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
        tested: false,
        ordered: false,
        guest: engine::GuestAnswers::default(),
        conf_version: ConfVersion(1),
    }
}

/// The rule that a decision of n1 breaks; 0: none.
fn broken(state: &ReplicatedState, decision: Decision) -> u8 {
    broken_by(state, N1, state.branch, decision)
}

fn broken_by(state: &ReplicatedState, from: NodeId, branch: Branch, decision: Decision) -> u8 {
    let decide = DecisionMessage { view: ViewTag(0), branch, at: Time(0), joins: 0, decision, reason: Reason::New };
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

fn goodbye(state: &ReplicatedState, node: NodeId) -> u8 {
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
    let with_lost = |mut state: ReplicatedState| {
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
        state.services.get_mut(&web()).unwrap().order = command.map(|command| ActiveRequest {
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
    let refused = |state: &ReplicatedState| decisions().map(|decision| broken(state, decision));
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

#[test]
fn watchdog_fences_only_an_armed_victim_after_the_whole_wait() {
    let text = include_str!("../../../tests/scenarios/conf/watchdogs.conf");
    let rule = |state: &ReplicatedState, text: &str, waited_ms| {
        let decision = Decision::Reset { victim: N3, waited_ms };
        let decide = DecisionMessage {
            view: ViewTag(0),
            branch: state.branch,
            at: Time(0),
            joins: 0,
            decision,
            reason: Reason::New,
        };
        let conf = model::conf::load_view(text).unwrap();
        check(state, &conf, Proposal::Decide(N1, &decide)).map_or_else(|unlawful| unlawful.rule, |()| 0)
    };
    let promise = |timeout_ms, lease_ms, restarting| engine::WatchdogPromise {
        device: engine::WatchdogDevice {
            path: "/dev/watchdog0".into(),
            driver: "test".into(),
            timeout_ms,
            ..Default::default()
        },
        lease_ms,
        stale_vote_ms: None,
        restarting,
        allows_early_start: false,
    };
    let mut state = cluster(ServiceState::Stopped, None);
    state.members.remove(&N3);
    state.lost.insert(N3, lost());
    assert_eq!(rule(&state, text, u64::MAX), 2, "not armed");
    // The longer of the promised and the configured times counts.
    for (promise, wait_ms) in [
        (promise(5000, 6600, false), 17_430),
        (promise(3000, 1000, false), 17_430),
        (promise(60_000, 6600, false), 132_930),
        (promise(5000, 10_000, false), 21_000),
        (promise(5000, 6600, true), 48_930),
    ] {
        state.watchdogs.insert(N3, promise);
        assert_eq!((rule(&state, text, wait_ms - 1), rule(&state, text, wait_ms)), (2, 0), "{wait_ms}");
    }
    let guests = include_str!("../../../tests/scenarios/conf/guests.conf");
    for (was_on, gone_for, broken) in [(false, vec![N1], 2), (true, vec![N1, N2], 2), (false, vec![N1, N2], 0)] {
        let (mut state, guest) =
            (state.clone(), engine::GuestAnswers { was_on, gone_for: BTreeSet::from_iter(gone_for) });
        state.lost.insert(N3, LostNode { guest, ..lost() });
        assert_eq!(rule(&state, guests, u64::MAX), broken, "{:?}", state.lost);
    }
    let two_node = text.replace("<fence_daemon/>", "<cman two_node=\"1\" expected_votes=\"1\"/>");
    assert_eq!(rule(&state, &two_node, u64::MAX), 2, "two quorums");
    let offer = Offer { conf: conf(2, "two"), origin: String::new(), stored_by: BTreeSet::new() };
    assert_eq!(
        rule(&ReplicatedState { offer: Some(offer), ..state.clone() }, text, u64::MAX),
        2,
        "a new configuration"
    );
    state.lost.insert(N3, LostNode { victim: false, ..lost() });
    assert_eq!(rule(&state, text, u64::MAX), 2, "not a victim yet");
}

#[test]
fn clean_leave_spares_only_a_node_that_has_never_joined_and_is_not_being_fenced() {
    let unseen = || LostNode { startup: true, victim: false, ..lost() };
    let rule = |lost: LostNode| {
        let mut state = cluster(ServiceState::Stopped, None);
        state.members.remove(&N3);
        state.lost.insert(N3, lost);
        broken(&state, Decision::LeftCleanly { node: N3 })
    };
    assert_eq!(rule(unseen()), 0);
    assert_eq!(rule(LostNode { victim: true, ..unseen() }), 2);
    let former_member = LostNode { startup: false, boot: Some(BootId("boot".into())), ..unseen() };
    assert_eq!(rule(former_member), 2);
}

/// n1 was promoted, and n2 and n3 are its guarantors.
fn roster() -> Roster {
    Roster {
        lineage: 1,
        round: 1,
        version: RosterVersion::default(),
        term: 1,
        primary: N1,
        guarantors: BTreeSet::from([N2, N3]),
        acknowledgers: BTreeSet::from([N2, N3]),
        is_synchronous: true,
        doubtful: BTreeSet::new(),
        timeline: Some(Timeline { number: 1, fork: None, mark: 7 }),
    }
}

fn with_database(state: ServiceState, owner: Option<NodeId>, replication: Replication) -> ReplicatedState {
    let mut cluster = cluster(state, owner);
    let nodes = [1, 2, 3].map(|id| format!("<clusternode name='n{id}' nodeid='{id}'/>")).concat();
    cluster.conf.text = format!(
        "<cluster name='c' config_version='1'><clusternodes>{nodes}</clusternodes><rm>\
         <service name='web'><database name='db' type='postgresql'/></service></rm></cluster>"
    );
    let replication = Replication { name: "db".into(), roster: Some(roster()), is_in_force: true, ..replication };
    cluster.services.get_mut(&web()).expect("the service exists").database = Some(Box::new(replication));
    cluster
}

fn report(purpose: JobPurpose, condition: Condition) -> CopyReport {
    CopyReport { term: 1, conf_version: ConfVersion(1), purpose, observation: condition.into() }
}

#[test]
fn copy_is_promoted_only_with_every_acknowledged_commit() {
    let vacant = |old_primary: CopyReport, offsets: &[(NodeId, u64)]| {
        let positions: BTreeMap<NodeId, Position> =
            offsets.iter().map(|&(node, offset)| (node, Position { timeline: 1, offset })).collect();
        let frozen = |position| report(JobPurpose::Freeze, Condition::Standby { position, is_complete: true });
        let mut reports = BTreeMap::from([(N1, old_primary)]);
        reports.extend(positions.iter().map(|(&node, &position)| (node, frozen(position))));
        let vacancy = Some(PrimaryVacancy { positions, ..PrimaryVacancy::default() });
        with_database(ServiceState::Recovering, None, Replication { vacancy, reports, ..Replication::default() })
    };
    let demoted = || report(JobPurpose::Demote, Condition::Stopped { position: None });
    let both = vacant(demoted(), &[(N2, 5), (N3, 7)]);
    assert_eq!([N1, N2, N3].map(|node| broken(&both, start(node))), [9, 9, 0]);
    assert_eq!(broken(&vacant(demoted(), &[(N3, 7)]), start(N3)), 9, "a guarantor has not reported");
    assert_eq!(broken(&vacant(demoted(), &[(N1, 7), (N3, 7)]), start(N3)), 0, "the old primary has reported");
    let still_runs = report(JobPurpose::Demote, Condition::Failed("it does not stop".into()));
    assert_eq!(broken(&vacant(still_runs, &[(N2, 5), (N3, 7)]), start(N3)), 9);
}

#[test]
fn history_that_the_cluster_did_not_create_is_promoted_only_by_an_operator_and_only_as_the_last_copy() {
    let at = |timeline, offset| Position { timeline, offset };
    let standby = |position| Observation::from(Condition::Standby { position, is_complete: true });
    let on =
        |number| Observation { timeline: Some(Timeline { number, fork: None, mark: 0 }), ..standby(at(number, 9)) };
    let stray = Some(StrayCopy { position: at(1, 9), is_complete: true });
    for (case, stray) in [
        ("a later timeline", on(2)),
        ("the same number from another promotion", on(1)),
        ("reported by its driver", Observation { stray, ..Condition::Diverged.into() }),
    ] {
        let vacant = |second: Observation, counted: &[NodeId], accepts_loss| {
            let frozen = |observation| CopyReport { observation, ..report(JobPurpose::Freeze, Condition::Empty) };
            let reports = [(N1, Condition::Empty.into()), (N2, second), (N3, stray.clone())];
            let reports = reports.into_iter().map(|(node, observation)| (node, frozen(observation))).collect();
            let positions = counted.iter().map(|node| (*node, at(1, 5))).collect();
            let vacancy = Some(PrimaryVacancy { positions, accepts_loss, ..PrimaryVacancy::default() });
            let replication = Replication { vacancy, reports, ..Replication::default() };
            let state = with_database(ServiceState::Recovering, None, replication);
            [N2, N3].map(|node| broken(&state, start(node)))
        };
        assert_eq!(vacant(standby(at(1, 5)), &[N2, N3], false), [0, 9], "{case}");
        assert_eq!(vacant(standby(at(1, 5)), &[N2], false), [9, 9], "{case}");
        assert_eq!(vacant(standby(at(1, 5)), &[N2], true), [0, 9], "{case}");
        assert_eq!(vacant(Condition::Empty.into(), &[N3], false), [9, 9], "{case}");
        assert_eq!(vacant(Condition::Empty.into(), &[N3], true), [9, 0], "{case}");
    }
}

#[test]
fn guarantor_is_dropped_only_when_another_has_everything() {
    let running = |is_settled| {
        let leads =
            report(JobPurpose::Lead(roster().version), Condition::Primary { is_settled, standbys: BTreeMap::new() });
        let replication = Replication { reports: BTreeMap::from([(N1, leads)]), ..Replication::default() };
        with_database(ServiceState::Started, Some(N1), replication)
    };
    let change = |guarantors: &[NodeId], acknowledgers: &[NodeId]| {
        let [guarantors, acknowledgers] = [guarantors, acknowledgers].map(|nodes| nodes.iter().copied().collect());
        let change = Box::new(RosterChange { guarantors, acknowledgers, ..RosterChange::none(&roster()) });
        Decision::Roster { service: web(), epoch: Epoch(0), change }
    };
    assert_eq!(broken(&running(false), change(&[N2, N3], &[N2])), 0);
    assert_eq!(broken(&running(false), change(&[N1], &[])), 0);
    assert_eq!(broken(&running(true), change(&[N2], &[N2])), 9, "n3 may have confirmed commits alone");
    assert_eq!(broken(&running(true), change(&[N1], &[N2])), 9, "n2 would confirm without being a guarantor");
    assert_eq!(broken(&running(true), change(&[N2, N3], &[])), 9, "the primary would acknowledge alone");
    let mut unfenced = running(true);
    unfenced.members.remove(&N3);
    unfenced.lost.insert(N3, lost());
    assert_eq!(broken(&unfenced, change(&[N1], &[])), 9);
}
